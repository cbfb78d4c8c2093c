"""Decide which peers are asked for the certificates and blocks that a validator lacks.

Only peers that claim to hold something are asked for it; see `claims`. Each peer has one claim,
which only its own statements replace. No peer can therefore use up the requests to another.

**Near claims** have small answers. The first after a quiet period is served at once, and so is
that of a leader whose proposal waits. The others are served on the next tick of a timer, until the
peers that were asked have more weight than the faulty validators can have. That is about n / 3
answers, which cost a downlink as much as one proposal costs the uplink of a leader.

**Far claims** have large answers, so the validator asks one source at a time, and draws it by
weight for each answer. If an answer is overdue, it draws a further source. Its timeout follows the
fastest recent answer. The draw is only among the peers that have claimed so far, which may all be
faulty, and a source that was overdue can be drawn again if it repeats its claim.

Aptos also asks the peer that named a block first, and several others after an interval
(consensus/src/block_storage/block_retriever.rs in aptos-labs/aptos-core).
"""

from __future__ import annotations

from bisect import bisect_right
from itertools import accumulate
from typing import TYPE_CHECKING, Final, NamedTuple

from sim.protocol.duties.claims import (
    FAR_AHEAD,
    Claim,
    final_height,
    is_near,
    is_open,
    needs_no_block,
    weight_of,
)
from sim.protocol.effects import Effect, RequestBlocks, Send, SetTimer
from sim.protocol.messages import BlocksResponse, CertificateRequest
from sim.protocol.multi_signature import members
from sim.protocol.sync import ANYTHING
from sim.protocol.types import QC, BlockId, CertificateRef, ValidatorId, digest

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

FETCH_TIMER: Final = "sync"
"""The purpose of the timer on whose ticks the claims are served."""
SOURCE_TIMER: Final = "source"
"""The purpose of the timer after which the answer of a download's source is overdue."""
TICKS_PER_TIMER: Final = 8
"""The number of ticks in one `timer_base`."""
_TIMEOUT_IN_RESPONSES: Final = 3
"""A source may take this many times as long as the fastest answer since one was overdue."""
_TIMEOUT_BACKOFF: Final = 4
"""The factor by which an overdue response lengthens the timeout."""


class PendingFetch(NamedTuple):
    """An outstanding request for blocks."""

    wanted: BlockId
    above_height: int
    epoch: int
    since_ns: int
    final_height: int
    news: int
    """The value of `Fetching.news` when the request was sent."""


class Fetching:
    """The claims of one validator's peers, and its outstanding requests to them."""

    def __init__(self) -> None:
        self.claims: dict[ValidatorId, Claim] = {}
        self.news = 0
        """The number of responses that have brought new blocks."""
        self._requests: dict[ValidatorId, PendingFetch] = {}
        self._is_ticking = False
        self._source: ValidatorId | None = None
        self.is_delivering = False
        """Whether the source's last answer has brought more new blocks than a near claim can."""
        self._timeout_ns = 0
        """The time after which the source's answer is overdue."""
        self._position = (0, 0)
        """The validator's epoch and view when it last asked a source."""

    def on_claim(
        self,
        validator: Validator,
        peer: ValidatorId,
        ref: CertificateRef,
        out: list[Effect],
        *,
        at_once: bool = True,
    ) -> None:
        """Note that `peer` claims to hold `ref`, and ask for it now or on the next tick.

        `at_once` is False if the missing part is probably on its way already.
        """
        if peer == validator.me:
            # A validator receives its own messages too, but cannot fetch anything from itself.
            return
        known = self.claims.get(peer)
        if known is None or known.ref != ref or not is_open(validator, known):
            # The claim is new, or the last one is no longer open. A mere repetition keeps the time
            # of its request, so that the peer is not asked again while its answer is on the way.
            self.claims[peer] = Claim(ref)
        if at_once and not is_near(validator, ref):
            # The answer will be large. Such answers would share the downlink and bring the same
            # blocks, so the peer only becomes a candidate for the source of the download.
            source = self._source
            is_stakeless = source is not None and not weight_of(validator, source)
            if is_stakeless and weight_of(validator, peer):
                # An identity that costs nothing must not make a member's claim wait.
                self._source = None
                self.is_delivering = False
            self._serve_far(validator, out)
        elif not self._is_ticking:
            # This is the first claim after a quiet period. Later near claims wait for the tick, by
            # which time the first answer may have settled them without further requests.
            if at_once:
                self._serve_near(validator, out)
            self._start_tick(validator, out)

    def poll(self, validator: Validator, peer: ValidatorId, out: list[Effect]) -> None:
        """Treat a peer that has claimed nothing as far ahead, so that it may be asked."""
        known = self.claims.get(peer)
        ref = known.ref if known and is_open(validator, known) else FAR_AHEAD
        self.on_claim(validator, peer, ref, out)

    def on_tick(self, validator: Validator, out: list[Effect]) -> None:
        """Request what peers claim to hold, and tick again while a near claim is unrequested."""
        self._is_ticking = False
        self._serve_near(validator, out)
        self._serve_far(validator, out)
        self._tick_if_claims_wait(validator, out)

    def _tick_if_claims_wait(self, validator: Validator, out: list[Effect]) -> None:
        """Start the fetch timer if it is off and a nearby claim has not been requested yet."""
        waiting = [claim for claim in self.claims.values() if claim.asked_ns is None]
        if not self._is_ticking and any(is_near(validator, claim.ref) for claim in waiting):
            self._start_tick(validator, out)

    def _start_tick(self, validator: Validator, out: list[Effect]) -> None:
        self._is_ticking = True
        out.append(SetTimer((0, 0, FETCH_TIMER), _tick_ns(validator)))

    def _claimants(self, validator: Validator, *, near: bool) -> list[ValidatorId]:
        """Drop stale claims, and return the peers that are slightly ahead if `near`, else far."""
        self.claims = {peer: each for peer, each in self.claims.items() if is_open(validator, each)}
        return [peer for peer, each in self.claims.items() if is_near(validator, each.ref) == near]

    # Near claims

    def _serve_near(self, validator: Validator, out: list[Effect]) -> None:
        """Ask the peers with the highest claims, until one that has been asked must be honest."""
        epoch = validator.chain.epoch
        identities = len(epoch.weights.weights)
        ranked = []
        for peer in self._claimants(validator, near=True):
            ref = self.claims[peer].ref
            # Equal claims are taken in another order by each validator, which spreads the load.
            ranked.append((-ref.epoch, -ref.view, (peer - validator.me) % identities, peer))
        asked_weight = 0
        for *_, peer in sorted(ranked):
            if asked_weight > epoch.join:
                # No quorum can do without all the peers so far. If the honest validators form a
                # quorum, one of these peers is honest, and further answers are not needed.
                return
            asked_weight += weight_of(validator, peer)
            self.ask_now(validator, peer, out)

    def ask_now(self, validator: Validator, peer: ValidatorId, out: list[Effect]) -> None:
        """Request the certificate or blocks of a peer's near claim, unless already requested."""
        claim = self.claims.get(peer)
        if claim is None or claim.asked_ns is not None or not is_near(validator, claim.ref):
            return
        if self.is_delivering:
            # The download is about to bring these blocks, and further answers would slow it.
            return
        self.claims[peer] = Claim(claim.ref, validator.now_ns)
        if needs_no_block(validator, claim.ref):
            # The block is here, or the claim names none, so a request for blocks would be wasted.
            out.append(Send(peer, CertificateRequest(claim.ref)))
        else:
            # The answer holds the certificate of its last block too.
            wanted = validator.voting.missing_ancestor(claim.ref.block)
            self.ask_blocks(validator, peer, wanted, final_height(validator), out)

    def ask_a_signer(self, validator: Validator, qc: QC, out: list[Effect]) -> None:
        """Ask one signer of a QC, drawn by weight, for the block for which it has voted.

        A leader is busy with its proposal when the voters need that block's parent.
        """
        if qc.view > validator.chain.high_qc.view + 2:
            # More than that block is missing. The link may be slow, and copies would slow it more.
            return
        if signers := [who for who in members(qc.signers) if who != validator.me]:
            peer = _sample_peer(validator, signers)
            self.on_claim(validator, peer, qc.ref, out, at_once=False)
            self.ask_now(validator, peer, out)

    # Requests for blocks

    def ask_blocks(
        self,
        validator: Validator,
        peer: ValidatorId,
        wanted: BlockId,
        above: int,
        out: list[Effect],
    ) -> None:
        """Request `wanted` and its ancestors above a height. This uses only that peer's budget."""
        final = final_height(validator)
        self._requests[peer] = PendingFetch(
            wanted, above, validator.epoch, validator.now_ns, final, self.news
        )
        out.append(RequestBlocks(peer, wanted, above, validator.epoch))

    def pop_request(self, peer: ValidatorId, response: BlocksResponse) -> PendingFetch | None:
        """Pop the request that a response matches; None if unsolicited or repeated."""
        request = self._requests.get(peer)
        if request is None or (
            response.blocks and response.blocks[0].height != request.above_height + 1
        ):
            # Nothing was asked, or the blocks do not start at the requested height. An outstanding
            # request is kept, since its own answer may still come.
            return None
        return self._requests.pop(peer)

    # Far claims

    def is_far_behind(self, validator: Validator) -> bool:
        """Return whether the peers that claim to be far ahead must include an honest one."""
        far = self._claimants(validator, near=False) if self.claims else []
        # A peer that is only polled has claimed nothing. If it counted, a validator that is up to
        # date could take itself to be behind, and withhold its timeouts.
        stated = [peer for peer in far if self.claims[peer].ref != FAR_AHEAD]
        return sum([weight_of(validator, peer) for peer in stated]) > validator.chain.epoch.join

    def _serve_far(self, validator: Validator, out: list[Effect]) -> None:
        """Start a download from a random peer that claims to be far ahead, unless one runs."""
        if self._source is not None:
            return
        if (validator.epoch, validator.view) != self._position:
            # The validator has moved on without a source, so this is a new download. False claims
            # may have inflated the timeout in order to delay this one.
            self._timeout_ns = _tick_ns(validator)
        if far := self._claimants(validator, near=False):
            source = _sample_peer(validator, far)
            self._download_from(validator, source, final_height(validator), out)

    def _download_from(
        self, validator: Validator, peer: ValidatorId, above: int, out: list[Effect]
    ) -> None:
        """Start downloading the blocks above height `above` from `peer`, with a timeout."""
        self._source = peer
        self._position = (validator.epoch, validator.view)
        claim = self.claims.get(peer)
        # A peer whose last answer has settled its claim is asked for whatever else it holds.
        self.ask_blocks(validator, peer, ANYTHING if claim is None else claim.ref.block, above, out)
        out.append(SetTimer((0, 0, SOURCE_TIMER), self._timeout_ns))

    def on_overdue(self, validator: Validator, out: list[Effect]) -> None:
        """Switch the download to another peer. The last one's late response is still accepted.

        The timeout grows, since the cause may be this validator's own link, which each further
        answer would have to share.
        """
        if self._source is not None:
            longer_ns = _TIMEOUT_BACKOFF * self._timeout_ns
            self._timeout_ns = min(longer_ns, validator.parameters.timer_max_ns)
            self.release_peer(validator, self._source, out)

    def continue_from(
        self,
        validator: Validator,
        peer: ValidatorId,
        request: PendingFetch | None,
        above: int,
        out: list[Effect],
    ) -> None:
        """Request the blocks that follow those which `peer` has brought, from a source drawn anew.

        If the source were kept, a faulty one could answer just in time for ever. It is kept only
        while nothing has become final, since other peers may not be on its branch.
        """
        took_ns = 0 if request is None else validator.now_ns - request.since_ns
        enough_ns = _TIMEOUT_IN_RESPONSES * took_ns or _tick_ns(validator)
        self._timeout_ns = min(self._timeout_ns or _tick_ns(validator), enough_ns)
        peers = [peer]
        if request is None or final_height(validator) > request.final_height:
            # Blocks have become final, so other peers can continue from them. An answer that nobody
            # asked for leads to a draw too, so that its sender cannot simply displace the
            # claimants.
            peers += [each for each in self._claimants(validator, near=False) if each != peer]
        self._download_from(validator, _sample_peer(validator, peers), above, out)

    def release_peer(self, validator: Validator, peer: ValidatorId, out: list[Effect]) -> None:
        """If the download comes from `peer`, which has no more blocks, move on to another peer."""
        if peer == self._source:
            # The source's claim is forgotten, so that it is not drawn again unless it claims anew.
            # Any other peer's answer leaves the download as it is.
            self._source = None
            self.is_delivering = False
            self.claims.pop(peer, None)
            self._serve_far(validator, out)
            self._tick_if_claims_wait(validator, out)


def _tick_ns(validator: Validator) -> int:
    return max(1, validator.parameters.timer_base_ns // TICKS_PER_TIMER)


def _sample_peer(validator: Validator, peers: list[ValidatorId]) -> ValidatorId:
    """Draw one of `peers` by weight. One without weight counts as 1, as it may have joined since.

    Nothing but weight may count. A faulty peer can always look prompter than an honest one.
    A digest of the local clock stands for the private random numbers of a real validator.
    """
    sums = list(accumulate([weight_of(validator, peer) or 1 for peer in peers]))
    draw = int.from_bytes(digest("source", validator.me, validator.now_ns))
    return peers[bisect_right(sums, draw % sums[-1])]
