"""Attacks on single steps of the argument in `sim/docs/model/liveness.md`."""

from dataclasses import replace

from sim.attacks.base import Alarm, Delayed, ValidatorAttack, message_of, own_vote
from sim.protocol.effects import Broadcast, Send
from sim.protocol.evidence import double_vote
from sim.protocol.mempool import EVIDENCE_PER_OFFENDER
from sim.protocol.messages import (
    BlocksRequest,
    BlocksResponse,
    CertificateRequest,
    CertificateResponse,
    EvidenceMessage,
    LateVotes,
    Proposal,
    TimeoutCertificateMessage,
    TimeoutMessage,
    VoteMessage,
)
from sim.protocol.pacemaker import VIEWS_AHEAD
from sim.protocol.state_sync.messages import Chunk, ChunkRequest, SnapshotOffer, SnapshotRequest
from sim.protocol.state_sync.of_chain import ChainSource
from sim.protocol.state_sync.server import offer
from sim.protocol.sync import serve_blocks
from sim.protocol.types import QC, TC, Block, Operation, Timeout, Vote, digest
from sim.world.crypto.signer import FORGED

FALSE_CLAIM = CertificateResponse(QC(10**6, 0, bytes(32), 0))
"""A message without signatures, by which its sender claims to be in a far epoch."""


def received(event):
    """Return the message that an event delivers, or None."""
    return getattr(event, "message", None)


def double_votes(coalition, me, epoch, view):
    """Return two signed votes of an attacker for different blocks in one view."""
    votes = [Vote(epoch, view, digest(name), me) for name in ("one", "other")]
    return tuple(coalition.sign(me, VoteMessage(vote)).vote for vote in votes)


class HideBehindJoiners(ValidatorAttack):
    """During a partition, show a TC to `holder` alone, and make others join its view without it.

    The joiners are the validators from `first_joiner` up to `holder`. The attackers make the
    highest claims to the rest and answer nothing, so that only joiners are asked for the TC.
    """

    first_joiner: int
    holder: int

    def prepare(self):
        self.joiners = range(self.first_joiner, self.holder)
        self.timeouts = {}
        self.tc = None

    def change(self, me, effect, now_ns):
        if message_of(effect) is None:
            yield effect

    def receive(self, me, event, now_ns):
        message = received(event)
        if self.tc is not None:
            return []
        if not isinstance(message, TimeoutMessage):
            return None
        timeout = message.timeout
        known = self.timeouts.setdefault(timeout.view, {})
        known[timeout.signer] = timeout
        for member in self.coalition.members:
            known[member] = self.signed_timeout(member, timeout.view).timeout
        epoch = self.coalition.cores[me].chain.epoch
        if sum(epoch.weights.weights[signer] for signer in known) < epoch.quorum:
            return []
        self.tc = TC(timeout.epoch, timeout.view, tuple(known[each] for each in sorted(known)))
        return [Send(self.holder, TimeoutCertificateMessage(self.tc))]

    def begin(self, me, now_ns):
        return [Alarm("claim", 1)]

    def on_alarm(self, me, token, now_ns):
        again = Alarm("claim", self.coalition.timer_ns // 4)
        if self.tc is None:
            return [again]
        join = self.signed_timeout(me, self.tc.view + 1)
        # A claim that changes never expires.
        claim = self.signed_timeout(me, self.tc.view + 5 + now_ns // again.delay_ns % 2)
        others = [who for who in self.coalition.others() if who != self.holder]
        return [*(Send(who, join if who in self.joiners else claim) for who in others), again]

    def signed_timeout(self, member, view):
        """Return a member's timeout for `view`, which names the member's highest QC."""
        qc = self.coalition.cores[member].chain.high_qc
        timeout = Timeout(qc.epoch, view, qc.view, qc.block, member)
        return self.coalition.sign(member, TimeoutMessage(timeout))


class ClaimAndStaySilent(ValidatorAttack):
    """Claim to be far ahead of `victim`, and answer none of its requests."""

    victim: int = 0

    def begin(self, me, now_ns):
        return [Alarm("claim", 1)]

    def on_alarm(self, me, token, now_ns):
        return [Send(self.victim, FALSE_CLAIM), Alarm("claim", self.coalition.timer_ns // 16)]

    def receive(self, me, event, now_ns):
        is_request = isinstance(received(event), BlocksRequest | CertificateRequest)
        return [] if is_request and event.sender == self.victim else None


class KeepBehind(ClaimAndStaySilent):
    """Also withhold the attackers' own proposals from `victim`, and fall silent at `silent_ns`."""

    silent_ns: int = 10**18

    def change(self, me, effect, now_ns):
        message = message_of(effect)
        if message is not None and now_ns >= self.silent_ns:
            return
        if isinstance(effect, Broadcast) and isinstance(message, Proposal):
            others = set(range(self.coalition.identities)) - {me, self.victim}
            yield from (Send(who, message) for who in sorted(others))
        elif not (isinstance(effect, Send) and effect.to == self.victim):
            yield effect


class VoteOnlyLate(ValidatorAttack):
    """Send every vote as a late vote to all, so that it takes a place in the next blocks."""

    def change(self, me, effect, now_ns):
        if (vote := own_vote(effect, me)) is None:
            yield effect
            return
        late = LateVotes((self.coalition.sign(me, VoteMessage(vote)).vote,))
        yield Send(me, late)
        yield Broadcast(late)


class ServeJustInTime(ClaimAndStaySilent):
    """Make false claims until `serving_ns`, and then answer each request as late as is allowed.

    The claims raise the patience of `victim` to `timer_max`. Each answer takes a sixteenth off it.
    """

    serving_ns: int

    def prepare(self):
        self.answers = 0

    def receive(self, me, event, now_ns):
        request = received(event)
        if not isinstance(request, BlocksRequest) or event.sender != self.victim:
            return None
        if now_ns < self.serving_ns:
            return []
        core = self.coalition.cores[me]
        patience_ns = core.parameters.timer_max_ns * (15 / 16) ** self.answers
        self.answers += 1
        return [Alarm(request, int(0.95 * patience_ns))]

    def on_alarm(self, me, token, now_ns):
        if not isinstance(token, BlocksRequest):
            return super().on_alarm(me, token, now_ns)
        core = self.coalition.cores[me]
        return [Send(self.victim, serve_blocks(core.chain, token, core.parameters.sync_blocks))]


class SitOnChunks(ValidatorAttack):
    """Offer `victim` a snapshot, and say just in time that the requested chunk is pruned.

    The attackers offer it again at once, so they count neither as silent nor as liars. They claim
    to have pruned every block, and send nothing else from `silent_ns` on.
    """

    victim: int = 0
    silent_ns: int = 10**18

    def prepare(self):
        self.offers = {}

    def change(self, me, effect, now_ns):
        if message_of(effect) is None or now_ns < self.silent_ns:
            yield effect

    def receive(self, me, event, now_ns):
        request = received(event)
        if request is None or event.sender != self.victim:
            return None
        core = self.coalition.cores[me]
        if isinstance(request, BlocksRequest | SnapshotRequest):
            genuine = offer(ChainSource(core.chain), request.epoch, core.parameters)
            self.offers[me] = Send(self.victim, genuine._replace(lowest_height=10**9))
            return [self.offers[me]]
        if not isinstance(request, ChunkRequest):
            return None
        delay_ns = core.parameters.timer_max_ns * 19 // 20
        pruned = Send(self.victim, Chunk(request, b""))
        return [Delayed(pruned, delay_ns), Delayed(self.offers[me], delay_ns)]


class AccuseThemselvesBeforeGenesis(ValidatorAttack):
    """Send evidence of the attackers' own double votes in epoch 0, which had no members."""

    def begin(self, me, now_ns):
        return [Alarm(1, 1)]

    def on_alarm(self, me, view, now_ns):
        evidence = EvidenceMessage(double_vote(*double_votes(self.coalition, me, 0, view)))
        return [Broadcast(evidence), Alarm(view + 1, self.coalition.timer_ns // 100)]


class LureIntoSnapshot(SitOnChunks):
    """Tell `victim` unasked that its next block is pruned, so that it asks all for their offers."""

    def begin(self, me, now_ns):
        return [Send(self.victim, SnapshotOffer(10**9, 0, (), ()))]


class ShowDoubleVotesToAll(ValidatorAttack):
    """Send conflicting late votes to all, so that each takes itself for the only witness."""

    def begin(self, me, now_ns):
        epoch = self.coalition.cores[me].epoch
        views = range(1000, 1000 + EVIDENCE_PER_OFFENDER)
        pairs = [double_votes(self.coalition, me, epoch, view) for view in views]
        return [Broadcast(LateVotes(pair)) for pair in pairs]


class ForgeInFetchedBlocks(ValidatorAttack):
    """Serve blocks whose late votes have forged signatures, which a block's id does not cover."""

    def change(self, me, effect, now_ns):
        message = message_of(effect)
        if isinstance(message, BlocksResponse):
            blocks = tuple(with_forged_attendance(block) for block in message.blocks)
            effect = effect._replace(message=message._replace(blocks=blocks))
        yield effect


def with_forged_attendance(block):
    """Return a copy of a block with the same id, in which no late vote verifies."""
    forged = tuple(vote._replace(signature=FORGED) for vote in block.attendance)
    return replace(block, attendance=forged)


class AnswerWithNothing(KeepBehind):
    """Answer each request of `victim` in time but without blocks, and claim to be ahead again.

    Two attackers take turns as the source, and neither is ever overdue. From `silent_ns` on, they
    take no part in the consensus.
    """

    delay_ns: int = 20_000_000

    def change(self, me, effect, now_ns):
        if message_of(effect) is None or now_ns < self.silent_ns:
            yield effect

    def receive(self, me, event, now_ns):
        request = received(event)
        if not isinstance(request, BlocksRequest) or event.sender != self.victim:
            return None
        nothing = [Send(self.victim, BlocksResponse(())), Send(self.victim, FALSE_CLAIM)]
        return [Delayed(each, self.delay_ns) for each in nothing]


class OutrunHonestSources(AnswerWithNothing):
    """Until `serving_ns`, also serve one request at once in every `pace_ns`.

    The quick answers make distant honest sources overdue, and turn their answers into duplicates.
    """

    serving_ns: int
    pace_ns: int = 50_000_000

    def prepare(self):
        self.next_answer_ns = 0

    def receive(self, me, event, now_ns):
        nothing = super().receive(me, event, now_ns)
        if nothing is None or not self.next_answer_ns <= now_ns < self.serving_ns:
            return nothing
        self.next_answer_ns = now_ns + self.pace_ns
        return None


class VoteForPaddedBlocks(ValidatorAttack):
    """Show collectors a vote for a block that lacks its TC, and whose outline is too large.

    The padding is the name of an operation, which does not count towards the size of the block.
    """

    def prepare(self):
        self.epochs = {}

    def edit(self, me, effects, now_ns):
        core = self.coalition.cores[me]
        if self.epochs.get(me) == core.epoch:
            return effects
        self.epochs[me] = core.epoch
        # The epoch ends before these views, so the attacker signs nothing else in them.
        views = range(VIEWS_AHEAD // 2, VIEWS_AHEAD)
        own = [view for view in views if core.leader(view) == me != core.leader(view + 1)]
        return [*effects, *(each for view in own for each in self.offence(core, view))]

    def offence(self, core, view):
        """Return the effects that send a padded block and a vote for it to the view's collector."""
        padding = self.coalition.sign_operation(Operation("x" * 300_000, core.me, 0, 0))
        qc = core.chain.high_qc
        block = Block(core.epoch, view, 1, core.me, qc.block, qc, operations=(padding,))
        vote = VoteMessage(Vote(core.epoch, view, block.id, core.me))
        collector = core.leader(view + 1)
        later_ns = self.coalition.timer_ns // 100
        return [Send(collector, Proposal(block)), Delayed(Send(collector, vote), later_ns)]
