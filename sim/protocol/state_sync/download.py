"""Fetch a snapshot from peers, and verify each chunk before it is used.

A download asks all validators for their offers, and waits until enough of them confirm that this
validator is too far behind. It then fetches three parts in turn: the application's state, the
epochs with their proofs, and the ledger's state at the newest checkpoint. The large part comes
first, so that the checkpoint is still recent when the download ends.

A peer that sends a false chunk is not asked again. The chunk of a silent peer is requested from
another one after a timeout. Either way, a faulty peer only costs time.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from hashlib import sha256
from itertools import accumulate, chain, islice
from typing import Any, Final, NamedTuple

from sim.protocol.effects import Effect, FellBehind, Rejected, Send, SetTimer
from sim.protocol.gate import Gate, Refused
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.state_sync import trust
from sim.protocol.state_sync.encoding import decode
from sim.protocol.state_sync.messages import (
    APPLICATION,
    EPOCH,
    LEDGER,
    PARALLEL_CHUNKS,
    Checkpoint,
    Chunk,
    ChunkRequest,
    EpochStart,
    SnapshotOffer,
    SnapshotRequest,
)
from sim.protocol.state_sync.server import application_chunk, application_chunks
from sim.protocol.types import QC, Block, EpochParameters, ValidatorId, digest

TIMER = "(download)"
"""The purpose of the timer on which a download checks for silent peers."""
_RETRY_AFTER_TIMEOUTS: Final = 8
"""A silent peer is asked again after this many timeouts."""
_MAX_BACKOFF: Final = 64
"""The timeout doubles while no peer responds in time, up to this multiple of its first value."""


class FetchedSnapshot(NamedTuple):
    """A complete and verified snapshot."""

    epoch: EpochParameters
    starts: tuple[EpochStart, ...]
    """The epochs whose proofs were verified on the way to `epoch`, ascending and without a gap."""
    state: Any
    block: Block | None
    certificate: QC | None
    size_bytes: int
    """The size of the application's and the ledger's state together."""


class Download:
    """One attempt of a validator to fetch a snapshot. `height` is that of its last final block."""

    def __init__(
        self, me: ValidatorId, parameters: ConsensusParameters, epoch: EpochParameters, height: int
    ) -> None:
        self._me = me
        self._parameters = parameters
        self.height = height
        self._own = self._trusted = epoch
        self._starts: list[EpochStart] = []
        self._offers: trust.Offers = {}
        self._confirmed = False
        self._began_ns = 0
        self._timeout_ns = parameters.timer_max_ns + parameters.state_sync.queue_ns
        self._longest_ns = _MAX_BACKOFF * self._timeout_ns
        self._progressed = False
        """Whether a chunk was accepted since the offers were last requested."""
        self._idle: dict[ValidatorId, None] = {}
        """The peers that can be asked, in the order of their turns."""
        self.asked: dict[ValidatorId, tuple[ChunkRequest, int]] = {}
        """The one outstanding request to each peer, and when it was sent."""
        self._silent: dict[ValidatorId, tuple[ChunkRequest, int]] = {}
        """The requests that are overdue. A late answer is still accepted."""
        self._banned: set[ValidatorId] = set()
        self._unasked = 0
        """The first chunk of the application's state that was never requested."""
        self._missing: dict[int, None] = {}
        """The chunks of the application's state that were requested and have not arrived."""
        self._epochs: dict[int, tuple[ValidatorId, Chunk]] = {}
        """Epochs that have arrived, and wait until the ones before them are verified."""
        self._target: Checkpoint | None = None
        self._ledger: dict[int, Chunk] = {}

    def start(self, now_ns: int, out: list[Effect]) -> None:
        """Ask peers for snapshot offers, and set the download timer."""
        self._began_ns = now_ns
        self._request_offers(out)
        out.append(SetTimer((0, 0, TIMER), self._parameters.timer_base_ns))

    def on_offer(
        self, peer: ValidatorId, offer: SnapshotOffer, now_ns: int, out: list[Effect]
    ) -> None:
        """Store a peer's latest snapshot offer, and request the chunks that are now trusted."""
        if peer in self._banned:
            return
        self._offers[peer] = offer
        if peer not in self.asked and peer not in self._silent:
            self._idle[peer] = None
        if not self._confirmed and trust.is_behind(self._offers, self.height, self._own):
            self._confirmed = True
            out.append(FellBehind(self.height, now_ns - self._began_ns))
        self._request_chunks(now_ns, out)

    def on_chunk(
        self, peer: ValidatorId, chunk: Chunk, now_ns: int, out: list[Effect]
    ) -> FetchedSnapshot | None:
        """Verify and keep a chunk, and request the next. Return the snapshot if it is complete."""
        waiting = self.asked if peer in self.asked else self._silent
        if peer not in waiting or waiting[peer][0] != chunk.request:
            out.append(Rejected(peer, "chunk", "not_asked_for"))
            return None
        del waiting[peer]
        self._idle[peer] = None
        if chunk.data or chunk.request.part == APPLICATION:
            self._store_chunk(peer, chunk, out)
        else:
            # The peer has pruned what it offered, so it is not asked for that again.
            self._offers[peer] = self._offers[peer]._replace(epochs=(), checkpoints=())
        if self._target is not None and len(self._ledger) == len(self._target.chunks):
            return self._assemble_snapshot()
        self._request_chunks(now_ns, out)
        return None

    def on_timer(self, now_ns: int, out: list[Effect]) -> bool:
        """Replace silent peers. Return False if the validator turns out not to be behind."""
        behind = trust.is_behind(self._offers, self.height, self._own)
        # One honest offer is enough to confirm, so other peers may still have served the blocks.
        if not behind and (self._confirmed or now_ns - self._began_ns >= self._timeout_ns):
            return False
        for peer, (_, since_ns) in list(self._silent.items()):
            if now_ns - since_ns >= _RETRY_AFTER_TIMEOUTS * self._timeout_ns:
                del self._silent[peer]
                self._idle[peer] = None
        overdue = [p for p, each in self.asked.items() if now_ns - each[1] >= self._timeout_ns]
        for peer in overdue:
            self._silent[peer] = self.asked.pop(peer)
        lost = [self._silent[peer][0] for peer in overdue]
        if lost and not self.asked and not any(self._holds(p, r) for p in self._idle for r in lost):
            # No peer that has the chunks answers in time. The cause is more likely this validator's
            # own link, so all peers get another turn, and more time.
            self._timeout_ns = min(2 * self._timeout_ns, self._longest_ns)
            self._idle = self._idle | dict.fromkeys(self._silent)
            self._silent = {}
        self._request_chunks(now_ns, out)
        if self._confirmed and not self.asked:
            self._request_offers(out)
        out.append(SetTimer((0, 0, TIMER), self._parameters.timer_base_ns))
        return True

    # Requests

    def _request_offers(self, out: list[Effect]) -> None:
        """Ask all validators, because the members of later epochs are not known yet."""
        self._progressed = False
        request = SnapshotRequest(self._trusted.epoch, self.height)
        peers = range(len(self._own.weights.weights))
        out.extend(Send(p, request) for p in peers if p != self._me and p not in self._banned)

    def _request_chunks(self, now_ns: int, out: list[Effect]) -> None:
        """Request wanted chunks from idle peers, or new offers if the old ones lead no further."""
        if not self._confirmed:
            return
        self._verify_epochs(out)
        under_way = [request for request, _ in self.asked.values()]
        wanted = (request for request in self._next_requests() if request not in under_way)
        for request in islice(wanted, min(len(self._idle), PARALLEL_CHUNKS - len(under_way))):
            peer = self._choose_peer(request, now_ns)
            if peer is None:
                break
            del self._idle[peer]
            self.asked[peer] = (request, now_ns)
            if request.part == APPLICATION and request.position == self._unasked:
                self._missing[self._unasked] = None
                self._unasked += 1
            out.append(Send(peer, request))
        if self._progressed and not self.asked:
            self._request_offers(out)

    def _choose_peer(self, request: ChunkRequest, now_ns: int) -> ValidatorId | None:
        """Return the idle peer to ask for a chunk: the next in turn, or one drawn by weight."""
        holders = (peer for peer in self._idle if self._holds(peer, request))
        if not self._parameters.sync_by_weight:
            return next(holders, None)
        # Peers without weight cost nothing, and could take every request while members are busy.
        # They are asked only if no member that answers has the chunk.
        weights = self._own.weights.weights
        peers = list(holders)
        if any(weights[peer] and self._holds(peer, request) for peer in (*peers, *self.asked)):
            peers = [peer for peer in peers if weights[peer]]
        sums = list(accumulate([weights[peer] or 1 for peer in peers]))
        draw = int.from_bytes(digest("holder", self._me, now_ns, *request))
        return peers[bisect_right(sums, draw % sums[-1])] if peers else None

    def _next_requests(self) -> Iterator[ChunkRequest]:
        """Return the requests for the missing chunks of the first part that is incomplete."""
        offers = self._offers
        trusted = self._trusted
        rest = range(self._unasked, application_chunks(self._parameters.state_sync))
        if self._missing or rest:
            positions = chain(list(self._missing), rest)
            return (ChunkRequest(APPLICATION, 0, position) for position in positions)
        first = trust.next_epoch(offers, trusted)
        if first is not None:
            self._target = None
            numbers = (n for n in range(first, first + PARALLEL_CHUNKS) if n not in self._epochs)
            listed = (n for n in numbers if trust.epoch_digest(offers, n, trusted))
            return (ChunkRequest(EPOCH, number, 0) for number in listed)
        believed = [c for c in trust.checkpoints(offers, trusted) if c.height > self.height]
        if self._target not in believed:
            self._target = max(believed, default=None)
            self._ledger = {}
        target = self._target
        if target is None:
            return iter(())
        lacking = [each for each in range(len(target.chunks)) if each not in self._ledger]
        return (ChunkRequest(LEDGER, target.height, position) for position in lacking)

    def _holds(self, peer: ValidatorId, request: ChunkRequest) -> bool:
        """Return whether a peer has offered a chunk."""
        offer = self._offers[peer]
        if request.part == EPOCH:
            return trust.listed_epoch(offer, request.number) is not None
        return request.part == APPLICATION or self._target in offer.checkpoints

    # Verification

    def _store_chunk(self, peer: ValidatorId, chunk: Chunk, out: list[Effect]) -> None:
        """Keep a chunk that is genuine and still wanted, and exclude the sender of a false one."""
        (part, number, position) = chunk.request
        target = self._target
        if part == EPOCH:
            # It is verified in its turn, with the weights of the epoch before it.
            self._epochs.setdefault(number, (peer, chunk))
        elif part == APPLICATION:
            if chunk != application_chunk(position, self._parameters.state_sync):
                self._ban_peer(peer, "wrong_digest", out)
            elif position in self._missing:
                del self._missing[position]
                self._on_application_chunk()
        elif target is not None and target.height == number and position < len(target.chunks):
            reason = _ledger_flaw(chunk, target, self._trusted)
            if reason is None:
                self._ledger[position] = chunk
            else:
                self._ban_peer(peer, reason, out)

    def _on_application_chunk(self) -> None:
        """After the last chunk, discard the offered checkpoints, which have aged meanwhile."""
        if self._missing or self._unasked < application_chunks(self._parameters.state_sync):
            return
        self._progressed = True
        for peer, offer in self._offers.items():
            self._offers[peer] = offer._replace(epochs=(), checkpoints=())

    def _verify_epochs(self, out: list[Effect]) -> None:
        """Verify the received epochs in order, and advance the trusted epoch as far as possible."""
        while self._epochs:
            trusted = self._trusted
            self._epochs = {n: each for n, each in self._epochs.items() if n > trusted.epoch}
            number = trust.next_epoch(self._offers, trusted)
            if number is None or number not in self._epochs:
                return
            peer, chunk = self._epochs.pop(number)
            start = _epoch_start(chunk, trust.epoch_digest(self._offers, number, trusted), trusted)
            if isinstance(start, str):
                self._ban_peer(peer, start, out)
                return
            # After a gap the proof could not be checked, so it must not be served to others.
            self._starts = [*self._starts, start] if number == trusted.epoch + 1 else []
            self._trusted = start.parameters
            self._progressed = True
            self._target = None

    def _ban_peer(self, peer: ValidatorId, reason: str, out: list[Effect]) -> None:
        """Stop requesting chunks from a peer. Its offer stays, since none is trusted alone."""
        out.append(Rejected(peer, "chunk", reason))
        self._banned.add(peer)
        for known in (self._idle, self.asked, self._silent):
            known.pop(peer, None)
        self._epochs = {number: each for number, each in self._epochs.items() if each[0] != peer}

    def _assemble_snapshot(self) -> FetchedSnapshot:
        """Join and decode the downloaded ledger chunks into a snapshot."""
        data = b"".join([self._ledger[position].data for position in sorted(self._ledger)])
        size = len(data) + self._parameters.state_sync.application_bytes
        first = self._ledger[0]
        starts = tuple(self._starts)
        return FetchedSnapshot(
            self._trusted, starts, decode(data), first.block, first.certificate, size
        )


def _epoch_start(chunk: Chunk, believed: bytes | None, before: EpochParameters) -> EpochStart | str:
    """Return the epoch in a chunk if it is genuine, or else the reason why it is not."""
    if sha256(chunk.data).digest() != believed:
        return "wrong_digest"
    epoch: EpochParameters = decode(chunk.data)
    if chunk.proof is None or chunk.proof.root.id != epoch.root:
        return "not_the_root"
    if epoch.epoch == before.epoch + 1:
        verdict = Gate(before).proof(chunk.proof)
        if isinstance(verdict, Refused):
            return verdict.reason
    return EpochStart(chunk.proof, epoch)


def _ledger_flaw(chunk: Chunk, target: Checkpoint, epoch: EpochParameters) -> str | None:
    """Return why a chunk is not part of the checkpoint's snapshot, or None if it is."""
    position = chunk.request.position
    block = chunk.block
    qc = chunk.certificate
    if sha256(chunk.data).digest() != target.chunks[position]:
        return "wrong_digest"
    if position or not epoch.epoch:
        # Only the main protocol, whose epochs start at 1, attaches the block to the first chunk.
        return None
    if block is None or qc is None or block.id != target.block:
        return "wrong_block"
    if (qc.block, qc.view) != (block.id, block.view):
        return "uncertified"
    gate = Gate(epoch)
    verdicts = (gate.block(block), gate.certificate(qc))
    return next((each.reason for each in verdicts if isinstance(each, Refused)), None)
