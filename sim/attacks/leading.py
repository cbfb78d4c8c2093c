"""Attacks by leaders: two proposals, late ones, and ones on the wrong block or with a chosen id."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Annotated, Any, Literal, cast

from sim.attacks.any_word import twin_of
from sim.attacks.base import Delayed, Edited, ValidatorAttack, message_of, with_blocks
from sim.protocol.baselines import hotstuff
from sim.protocol.effects import Broadcast, Send, TimeoutCertified, ViewChanged
from sim.protocol.messages import Proposal, proposed_block
from sim.protocol.pacemaker import delay_ns, leader
from sim.protocol.types import QC, Block, EpochParameters, Operation
from sim.protocol.words import Word
from sim.settings.fields import Count, duration, share
from sim.world.chance import mix

_LEAST_MARGIN = 32
"""The margin of a late proposal never falls below this part of a timer."""
_FIRST_MARGIN = 4
"""The margin that it starts with, as part of a timer."""
_FAR_NONCE = 1 << 32
"""No validator makes so many operations: one with this nonce has no effect but on the id."""


@dataclass(kw_only=True)
class Equivocate(ValidatorAttack):
    """As leaders, propose one block to some of the members and another to the rest.

    Friends are sent both. Halves are certified by nobody and seen together by nobody: the view is
    lost, and nobody can convict. With a smaller part misled the true block is certified, the misled
    fetch it and hold two signed proposals of one view.

    The second block lacks the payload, attendance and operations of the true one; a block that has
    none has no twin, and goes out unchanged.
    """

    kind: Literal["equivocate"]
    decides = ("proposals",)
    signs_twice = True
    twin_share_ppm: Annotated[int, share()] = 500_000
    """Share of the others who are sent the second block. Halves convict nobody: neither block is
    certified, and nobody sees both."""

    def change(self, me: int, effect: Edited, now_ns: int) -> list[Edited]:
        if not isinstance(effect, Broadcast) or not (block := proposed_block(effect.message)):
            return [effect]
        twin = replace(block, payload=(), attendance=(), operations=(), signature=b"")
        sides = [effect.message, Proposal(twin)]
        if isinstance(effect.message, Word):
            sides[1] = effect.message._replace(value=twin_of(twin))
        elif twin.id == block.id:
            return [effect]
        friends = [member for member in self.coalition.members if member != me]
        out: list[Edited] = [Send(to, side) for to in friends for side in sides]
        others = self.coalition.others()
        misled = len(others) * self.twin_share_ppm // 1_000_000
        for rank, to in enumerate(self.coalition.shuffled(others, block.view)):
            out.append(Send(to, sides[rank < misled]))
        return out


@dataclass(kw_only=True)
class DelayProposals(ValidatorAttack):
    """As leaders, propose late, just before the others' timers expire.

    Nothing signed is wrong, so nothing convicts. Without `amount`, a proposal leaves until just
    before the others' timers run out: they run since the others saw the parent, which is when the
    members saw it, so a proposal leaves a margin before that timer's end. The margin doubles when a
    view led by a member was lost all the same, and shrinks by an eighth with each that was not:
    that is as slow as the chain can be made without a single timeout. Costs latency, never safety;
    views led by others are as fast as ever.
    """

    kind: Literal["delay_proposals"]
    decides = ("proposals",)
    amount_ns: Annotated[int, duration("1 ms", "10 min")] | None = None
    """How long each proposal is held back; left out, as long as the others' timers allow, which the
    adversary learns."""

    def prepare(self) -> None:
        self._margin_ns = 0
        self._entered_ns: dict[int, int] = {}
        self._held: tuple[int, int] | None = None

    def change(self, me: int, effect: Edited, now_ns: int) -> list[Edited]:
        if isinstance(effect, TimeoutCertified):
            self._learn((effect.tc.epoch, effect.tc.view), lost=True)
        elif isinstance(effect, ViewChanged):
            self._entered_ns[me] = now_ns
            if effect.reason == "certificate":
                self._learn((effect.epoch, effect.view - 1), lost=False)
        elif isinstance(effect, Broadcast) and (block := proposed_block(effect.message)):
            return [Delayed(effect, self._hold_ns(me, (block.epoch, block.view), now_ns))]
        return [effect]

    def _hold_ns(self, me: int, view: tuple[int, int], now_ns: int) -> int:
        if self.amount_ns is not None:
            return self.amount_ns
        # The timers of the others run since they saw the parent: since the slowest member did.
        timer_ns = delay_ns(self.coalition.cores[me].parameters, 0)
        self._margin_ns = self._margin_ns or timer_ns // _FIRST_MARGIN
        self._held = view
        since_ns = min(self._entered_ns.values(), default=now_ns)
        return max(0, since_ns + timer_ns - self._margin_ns - now_ns)

    def _learn(self, view: tuple[int, int], *, lost: bool) -> None:
        if self._held != view:
            return
        self._held = None
        timer_ns = delay_ns(next(iter(self.coalition.cores.values())).parameters, 0)
        margin = self._margin_ns * 2 if lost else self._margin_ns - self._margin_ns // 8
        self._margin_ns = min(timer_ns, max(margin, timer_ns // _LEAST_MARGIN))


@dataclass(kw_only=True)
class StakeGrinding(ValidatorAttack):
    """As leaders of an epoch's last block, choose its id for the leaders of the next epoch.

    The beacon is the id of that block, and an operation without effect, signed by the member
    itself, makes as many ids as are wanted. Each try is scored by the views that members would
    lead in the next epoch, the one that closes it counting as all the others together: who leads
    that one grinds again. Gains the best of `tries` draws instead of one; costs an operation in a
    block, and convicts nobody. Rotation by turns leaves it the offset to choose, weighted draws
    every view.
    """

    kind: Literal["stake_grinding"]
    tries: Annotated[int, Count(1, 100_000)] = 64
    """Contents tried a block."""

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        return with_blocks(effects, me, lambda block: self._ground(me, block))

    def _ground(self, me: int, block: Block) -> Block:
        core = self.coalition.cores[me]
        ledger, length = core.ledger, core.ledger.parameters.epoch_blocks
        state = ledger.state(block.parent)
        room = len(block.operations) < core.parameters.max_block_operations
        if state.epoch != block.epoch or state.blocks != length - 1 or not room:
            return block
        ledger.apply(block)
        following = ledger.next_epoch(block).parameters
        best, chosen = self._score(following, block.id, core.parameters.leader), block
        for attempt in range(self.tries):
            nonce = _FAR_NONCE + mix(self.coalition.key, block.view, attempt) % _FAR_NONCE
            idle = Operation("unjail", me, 0, nonce)
            tried = replace(block, operations=(*block.operations, idle), signature=b"")
            score = self._score(following, tried.id, core.parameters.leader)
            if score > best:
                best, chosen = score, tried
        if chosen is block:
            return block
        signed = self.coalition.sign_operation(chosen.operations[-1])
        return replace(chosen, operations=(*block.operations, signed))

    def _score(self, epoch: EpochParameters, beacon: bytes, kind: str) -> int:
        """Count the views that members lead if all goes well, the closing one as all others."""
        trial = replace(epoch, root=beacon, beacon=beacon, memo={})
        length = next(iter(self.coalition.cores.values())).ledger.parameters.epoch_blocks
        led = [self.coalition.owns(leader(trial, view, kind)) for view in range(1, length + 1)]
        return sum(led) + length * led[-1]


@dataclass(kw_only=True)
class Forking(ValidatorAttack):
    """Lead from the lock instead of the highest certificate, and so overwrite what is above it.

    For HotStuff. Honest replicas vote for such a block, for it extends their lock: nothing that is
    signed breaks a rule, and nobody can prove it. In chained HotStuff the two blocks above the lock
    are lost each time, so with a share a of the leaders a chain keeps (1 - a)**2 of its blocks.
    Safety is not touched.

    Source: Gai et al., "Dissecting the Performance of Chained-BFT", arXiv:2103.00777.
    """

    kind: Literal["forking"]
    decides = ("proposals",)

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        # Scenarios are refused where the validators run anything else.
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
    """As leaders after a timeout, propose on an older certificate than the timeouts name.

    The proposal stands on the parent of the highest certificate's block. It carries the true
    timeout certificate, and a justification that is older than the highest one in it: the block in
    between would be forked off though it may be committed already. The rule of voting is there for
    exactly this, so honest validators reject it (`justification_below_tc`), the view is lost, and
    who votes for it is convicted. A view that follows a certificate gives the attack nothing to do.
    """

    kind: Literal["hide_certificate"]
    decides = ("proposals",)

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        return with_blocks(effects, me, lambda block: self._lowered(me, block))

    def _lowered(self, me: int, block: Block) -> Block:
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
