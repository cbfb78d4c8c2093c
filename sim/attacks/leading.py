"""Attacks by leaders: equivocation, late proposals, stale parents and grinding of block ids."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Annotated, Any, Literal, cast

from sim.attacks.any_word import twin_of
from sim.attacks.base import Delayed, Edited, ValidatorAttack, message_of, with_blocks
from sim.protocol.baselines import hotstuff
from sim.protocol.effects import Broadcast, Committed, Send, TimeoutCertified, ViewChanged
from sim.protocol.events import Event, MessageReceived
from sim.protocol.messages import Proposal, VoteMessage, proposed_block
from sim.protocol.pacemaker import delay_ns, leader
from sim.protocol.types import QC, Block, EpochParameters, Operation
from sim.protocol.words import Word
from sim.settings.fields import Count, duration, share
from sim.world.chance import mix

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

_LEAST_MARGIN = 32
"""The safety margin of a late proposal is at least the view timer divided by this number."""
_FIRST_MARGIN = 4
"""The initial safety margin is the view timer divided by this number."""
_FAR_NONCE = 1 << 32
"""A nonce that no validator reaches. An operation with it changes only the block's id."""


@dataclass(kw_only=True)
class Equivocate(ValidatorAttack):
    """Byzantine leaders propose one block to some validators and a conflicting block to the rest.

    Fellow attackers receive the original block. If it lacks a quorum, neither block is certified
    and no honest validator sees both: the view is lost and the leader is not convicted. If fewer
    validators are misled, the original block is certified. The misled validators then fetch it,
    hold two signed proposals for one view, and convict the leader.

    The second block is the original without its payload, attendance and operations. A block that
    has none of these is sent unchanged.
    """

    kind: Literal["equivocate"]
    decides = ("proposals",)
    signs_twice = True
    twin_share_ppm: Annotated[int, share()] = 500_000
    """Share of the non-attackers that receive the second block, rounded down."""

    def change(self, me: int, effect: Edited, now_ns: int) -> list[Edited]:
        """Send a conflicting proposal to a share of the honest peers, and the real to the rest."""
        if not isinstance(effect, Broadcast) or not (block := proposed_block(effect.message)):
            return [effect]
        twin = replace(block, payload=(), attendance=(), operations=(), signature=b"")
        sides = [effect.message, Proposal(twin)]
        if isinstance(effect.message, Word):
            sides[1] = effect.message._replace(value=twin_of(twin))
        elif twin.id == block.id:
            return [effect]
        others = self.coalition.others()
        misled = len(others) * self.twin_share_ppm // 1_000_000
        if not misled:
            return [effect]
        # An accomplice runs the honest protocol, and would convict the leader if it held both.
        friends = [member for member in self.coalition.members if member != me]
        out: list[Edited] = [Send(to, effect.message) for to in friends]
        for rank, to in enumerate(self.coalition.shuffled(others, block.view)):
            out.append(Send(to, sides[rank < misled]))
        return out


class CautiousDelay:
    """Delays proposals under leader reputation, where the attackers must not lose a view.

    A leader that ignores the votes gets their certificate from the last proposer, as the others do.
    Its own timer then tells it their deadline.
    """

    def __init__(self) -> None:
        self._margin_ns = 0
        self._entered_ns: dict[int, int] = {}
        self._undecided: list[tuple[int, int]] = []
        """The epoch and view of each delayed block that the committed chain has not yet passed."""

    def ignores(self, event: Event) -> bool:
        """Return whether an event is a vote for a block that no attacker has proposed."""
        if not isinstance(event, MessageReceived) or not isinstance(event.message, VoteMessage):
            return False
        vote = event.message.vote
        return (vote.epoch, vote.view) not in self._undecided

    def changed(self, validator: Validator, effect: Edited, now_ns: int) -> Edited:
        """Return an effect of an attacker, delayed if it sends a proposal to the others."""
        if isinstance(effect, ViewChanged):
            self._entered_ns[validator.me] = now_ns
        elif isinstance(effect, Committed):
            self._learn(effect)
        elif isinstance(effect, Broadcast) and (block := proposed_block(effect.message)):
            self._undecided.append((block.epoch, block.view))
            self._margin_ns = self._margin_ns or delay_ns(validator.parameters, 0) // _FIRST_MARGIN
            entered_ns = self._entered_ns.get(validator.me, now_ns)
            deadline_ns = entered_ns + validator.pacemaker.delay_ns()
            return Delayed(effect, max(0, deadline_ns - self._margin_ns - now_ns))
        return effect

    def _learn(self, committed: Committed) -> None:
        """Widen the margin by a quarter if the chain has skipped a delayed block."""
        reached = committed.epoch, committed.view
        # The blocks after an epoch's last one are never committed, and count against nobody.
        if any(each[0] == committed.epoch and each < reached for each in self._undecided):
            self._margin_ns += self._margin_ns // 4
        self._undecided = [each for each in self._undecided if each > reached]


@dataclass(kw_only=True)
class DelayProposals(ValidatorAttack):
    """Byzantine leaders propose late, just before the other validators' timers expire.

    With `amount`, each proposal is delayed by a fixed time. Without it, the attackers estimate the
    others' deadline from when they entered the view, and propose a safety margin before it. This
    margin doubles when such a view times out, and shrinks by an eighth when it succeeds. This makes
    the chain about as slow as it can be without timeouts.

    With `consensus.leader_reputation`, the others can enter a view without its leader, and then
    start new timers. Without `amount`, the attackers therefore first ignore the votes for an honest
    block until that has happened. A failed turn would cost them their next turns, so their margin
    never shrinks.

    The attack raises latency only in the views that attackers lead. It never affects safety, and no
    attacker is convicted, because everything they sign is valid.
    """

    kind: Literal["delay_proposals"]
    decides = ("proposals",)
    amount_ns: Annotated[int, duration("1 ms", "10 min")] | None = None
    """Delay of each proposal. Default: as long as the other validators' timers allow, which the
    attackers learn during the run."""

    def prepare(self) -> None:
        self._margin_ns = 0
        self._entered_ns: dict[int, int] = {}
        self._held: tuple[int, int] | None = None
        self._cautious = CautiousDelay()

    def _avoids_timeouts(self, me: int) -> bool:
        return self.amount_ns is None and self.coalition.cores[me].has_reputation

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        return [] if self._avoids_timeouts(me) and self._cautious.ignores(event) else None

    def change(self, me: int, effect: Edited, now_ns: int) -> list[Edited]:
        """Delay the attacker's proposals, and adapt the delay to how earlier views ended."""
        if self._avoids_timeouts(me):
            return [self._cautious.changed(self.coalition.cores[me], effect, now_ns)]
        if isinstance(effect, TimeoutCertified):
            self._learn((effect.tc.epoch, effect.tc.view), lost=True)
        elif isinstance(effect, ViewChanged):
            self._entered_ns[me] = now_ns
            if effect.reason == "certificate":
                self._learn((effect.epoch, effect.view - 1), lost=False)
        elif isinstance(effect, Broadcast) and (block := proposed_block(effect.message)):
            return [Delayed(effect, self._proposal_delay_ns(me, (block.epoch, block.view), now_ns))]
        return [effect]

    def _proposal_delay_ns(self, me: int, view: tuple[int, int], now_ns: int) -> int:
        """Return `amount`, or else the delay that ends just before the view's timeout.

        Without `amount`, this also records the (epoch, view) for `_learn`.
        """
        if self.amount_ns is not None:
            return self.amount_ns
        # The others started their timers on entering the view. Estimate that time by the earliest
        # of the attackers' latest view changes.
        timer_ns = delay_ns(self.coalition.cores[me].parameters, 0)
        self._margin_ns = self._margin_ns or timer_ns // _FIRST_MARGIN
        self._held = view
        since_ns = min(self._entered_ns.values(), default=now_ns)
        return max(0, since_ns + timer_ns - self._margin_ns - now_ns)

    def _learn(self, view: tuple[int, int], *, lost: bool) -> None:
        """Double the safety margin if the delayed view timed out (`lost`), or else shrink it."""
        if self._held != view:
            return
        self._held = None
        timer_ns = delay_ns(next(iter(self.coalition.cores.values())).parameters, 0)
        margin = self._margin_ns * 2 if lost else self._margin_ns - self._margin_ns // 8
        self._margin_ns = min(timer_ns, max(margin, timer_ns // _LEAST_MARGIN))


@dataclass(kw_only=True)
class StakeGrinding(ValidatorAttack):
    """An attacker that proposes an epoch's last block grinds its id to lead more of the next epoch.

    By default, the id of that block seeds the next leader schedule. By adding a no-op, the attacker
    can produce as many ids as it likes. It scores each id by the number of views that attackers
    would lead. The closing view counts as much as all others combined, because its leader can grind
    again. The attackers thus get the best of `tries` schedules, at the cost of one operation in a
    block, and are not convicted. Under `round_robin` they can choose the offset of the rotation;
    under `weighted` the id affects every view. With `consensus.leader_seed: vrf`, no block affects
    the seed, and the attack gains nothing.
    """

    kind: Literal["stake_grinding"]
    tries: Annotated[int, Count(1, 100_000)] = 64
    """Number of candidate blocks that the leader tries."""

    def prepare(self) -> None:
        self.has_acted = False
        """Whether a leader has tried candidates, even if none of them was better."""

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        return with_blocks(effects, me, lambda block: self._grind_block(me, block))

    def _grind_block(self, me: int, block: Block) -> Block:
        """Add to an epoch's last block the no-op whose beacon best favours attackers as leaders.

        Return the block unchanged if it is not the last, is full, or no attempt scores better.
        """
        validator = self.coalition.cores[me]
        ledger = validator.ledger
        length = validator.ledger.parameters.epoch_blocks
        state = ledger.state(block.parent)
        room = len(block.operations) < validator.parameters.max_block_operations
        if state.epoch != block.epoch or state.blocks != length - 1 or not room:
            return block
        self.has_acted = True
        ledger.apply(block)
        following = ledger.next_epoch(block).parameters
        best = self._score(following, following.beacon, validator.parameters.leader)
        chosen = block
        for attempt in range(self.tries):
            nonce = _FAR_NONCE + mix(self.coalition.key, block.view, attempt) % _FAR_NONCE
            idle = Operation("unjail", me, 0, nonce)
            tried = replace(block, operations=(*block.operations, idle), signature=b"")
            score = self._score(following, ledger.beacon(tried), validator.parameters.leader)
            if score > best:
                best = score
                chosen = tried
        if chosen is block:
            return block
        signed = self.coalition.sign_operation(chosen.operations[-1])
        return replace(chosen, operations=(*block.operations, signed))

    def _score(self, epoch: EpochParameters, beacon: bytes, kind: str) -> int:
        """Count the views that attackers would lead; add the epoch length for its last view."""
        trial = replace(epoch, beacon=beacon, memo={})
        length = next(iter(self.coalition.cores.values())).ledger.parameters.epoch_blocks
        led = [self.coalition.owns(leader(trial, view, kind)) for view in range(1, length + 1)]
        return sum(led) + length * led[-1]


@dataclass(kw_only=True)
class Forking(ValidatorAttack):
    """Byzantine HotStuff leaders extend the locked block, orphaning the blocks above it.

    An honest leader would extend the highest certificate. Honest replicas still vote for the
    attacker's block, because it extends their lock, so no signed message breaks a rule and the
    attack cannot be proven. In chained HotStuff, the two blocks above the lock are lost each time.
    If attackers lead a share a of the views, the chain keeps (1 - a)**2 of its blocks. Safety is
    not affected. This attack applies to HotStuff only.

    Source: Gai et al., "Dissecting the Performance of Chained-BFT", arXiv:2103.00777.
    """

    kind: Literal["forking"]
    decides = ("proposals",)

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Replace the attacker's proposal with an empty one that extends its locked block."""
        # The cast is safe: a scenario that uses this attack with another protocol is rejected.
        rules: hotstuff.HotStuff = cast("Any", self.coalition.cores[me]).rules
        honest = next((m for m in map(message_of, effects) if type(m) is hotstuff.Proposal), None)
        lock = rules.locked
        if honest is None or lock.height + 1 >= honest.value.height:
            return effects
        on = QC(0, lock.view, lock.id, 0)
        place: dict[str, Any] = {"parent": lock.id, "height": lock.height + 1, "justify": on}
        proof = tuple(filter(None, [rules.certificate(hotstuff.Vote, lock)]))
        fork = honest._replace(value=replace(honest.value, payload=(), **place), proof=proof)
        return [
            e._replace(message=fork)
            if isinstance(e, Send | Broadcast) and e.message is honest
            else e
            for e in effects
        ]


@dataclass(kw_only=True)
class HideCertificate(ValidatorAttack):
    """After a timeout, Byzantine leaders extend an older certificate than the timeouts report.

    The proposal carries the real timeout certificate but extends the parent of the highest
    certified block, which would orphan a block that may already be committed. The voting rule
    prevents this: honest validators reject the proposal (`justification_below_tc`), the view is
    lost, and any validator that votes for it is convicted. The attack does nothing in a view that
    follows a quorum certificate.
    """

    kind: Literal["hide_certificate"]
    decides = ("proposals",)

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        return with_blocks(effects, me, lambda block: self._with_older_qc(me, block))

    def _with_older_qc(self, me: int, block: Block) -> Block:
        """Return an empty sibling of a post-timeout block's parent, hiding the parent's QC.

        Return the block unchanged if that is not possible.
        """
        hidden = self.coalition.cores[me].chain.tree.get(block.parent)
        if block.tc is None or hidden is None or hidden.epoch != block.epoch:
            return block
        older = hidden.justify
        if older.view >= block.tc.high_qc_view:
            return block
        return replace(
            block,
            height=hidden.height,
            parent=older.block,
            justify=older,
            payload=(),
            operations=(),
            attendance=(),
            evidence=(),
            signature=b"",
        )
