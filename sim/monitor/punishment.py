"""Monitors of punishment: an offence is detected, proposed, and costs the offender vote and stake.

There is one monitor for each step. They use observations, proposals, and the messages that
Byzantine validators send to honest ones, but not the internals of a validator.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeAlias

from sim.monitor.base import NOBODY, Monitor, MonitorContext, OffenceRules, first, remember
from sim.protocol.effects import Accused, Certified, Committed, Dropped, Rejected, ViewChanged
from sim.protocol.evidence import has_room
from sim.protocol.messages import Message, VoteMessage
from sim.protocol.stake_manager import StakeState
from sim.protocol.types import Block, BlockId, Vote
from sim.protocol.units import PPM

OffenceKey: TypeAlias = tuple[str, int, int, int]
"""Identifies an offence: (kind, offender, epoch, view)."""

# Views around its own for which a collector is certain to accept votes. Its limits are 8 and 64.
_BEHIND = 4
_AHEAD = 32


class OffenceMonitor(Monitor):
    """Base of the monitors of punishment, which apply if the ledger punishes offences."""

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._rules = context.offence_rules or OffenceRules(0, 0)
        self._punished: dict[OffenceKey, None] = {}

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        judged = context.offence_rules is not None and context.knows_blocks
        return judged and not context.baseline

    def _take_new_block(self, block_id: BlockId) -> Block | None:
        """Return a committed block, or None if it was already seen or is no longer known."""
        if block_id in self._shown:
            return None
        remember(self._shown, block_id, None)
        return self._context.block(block_id)


class DoubleVotersConvicted(OffenceMonitor):
    """A vote collector that receives two conflicting votes from one voter accuses that voter.

    This is checked for honest collectors that stayed up and in the same epoch between the two
    votes, and that formed the view's certificate, which proves that they were its collector. An
    accusation by any honest validator suffices. The check is skipped after a violation of
    agreement, because validators then halt, and for a collector whose evidence pool was full.

    With leader reputation or secret leaders, a validator may learn only shortly before a view that
    it is the collector. A vote that it has rejected until then was never counted, and is ignored.
    """

    name = "conviction"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        validators = context.validators
        self._places = [(0, 0)] * validators
        self._votes: list[dict[tuple[int, int, int], BlockId]] = [{} for _ in range(validators)]
        self._collected: dict[tuple[int, int, int], None] = {}
        self._due: dict[OffenceKey, tuple[int, int]] = {}
        self._convicted: dict[OffenceKey, None] = {}
        self._full = 0
        self._latest: tuple[int, int, Vote] | None = None
        """The receiver and the time of the last vote that was recorded, and that vote."""

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        liars = context.turncoats or context.honest != (1 << context.validators) - 1
        return OffenceMonitor.applies(context) and liars

    def on_restart(self, node: int) -> None:
        # A restart loses the votes that the validator had collected.
        self._votes[node].clear()
        self._places[node] = (0, 0)

    def on_received(self, node: int, now_ns: int, message: Message) -> None:
        if type(message) is VoteMessage:
            self._record_vote(node, now_ns, message.vote)

    def _record_vote(self, node: int, now_ns: int, vote: Vote) -> None:
        """Note a vote that `node` has received, and whether it proves a double vote."""
        epoch, view = self._places[node]
        if vote.epoch != epoch or not view - _BEHIND <= vote.view <= view + _AHEAD:
            return
        votes = self._votes[node]
        place = (vote.epoch, vote.view, vote.voter)
        self._latest = None if place in votes else (node, now_ns, vote)
        if first(votes, place, vote.block) == vote.block:
            return
        pinned = self._context.epoch(epoch)
        if pinned is not None and pinned.weights.weights[vote.voter]:
            key = ("double_vote", vote.voter, vote.epoch, vote.view)
            first(self._due, key, (node, now_ns))

    def _on_rejected(self, node: int, now_ns: int, seen: Rejected) -> None:
        """Forget a vote that its receiver rejected as not its to collect, if leaders can vary."""
        latest = self._latest
        if seen.reason != "not_the_collector" or latest is None or latest[:2] != (node, now_ns):
            return
        ledger = self._context.ledger
        # Under a fixed schedule, a collector knows its turn for the whole epoch.
        if ledger and (ledger.parameters.leader_window or ledger.parameters.secret_leaders):
            vote = latest[2]
            self._votes[node].pop((vote.epoch, vote.view, vote.voter), None)

    def _on_accused(self, node: int, now_ns: int, seen: Accused) -> None:
        self._convicted[seen.evidence.key()] = None

    def _on_certified(self, node: int, now_ns: int, seen: Certified) -> None:
        remember(self._collected, (node, seen.qc.epoch, seen.qc.view), None)

    def _on_dropped(self, node: int, now_ns: int, seen: Dropped) -> None:
        if seen.queue == "evidence":
            self._full |= 1 << node

    def _on_view_changed(self, node: int, now_ns: int, seen: ViewChanged) -> None:
        """Track the validator's epoch and view, and forget its collected votes at a new epoch."""
        if seen.epoch != self._places[node][0]:
            self._votes[node].clear()
        self._places[node] = (seen.epoch, seen.view)

    def finish(self, now_ns: int) -> None:
        """Report double votes that a collector saw but nobody accused, unless after a fork."""
        if self._context.conflict_ns is not None:
            return
        for key, (node, since_ns) in self._due.items():
            _, offender, epoch, view = key
            collected = (node, epoch, view) in self._collected
            if collected and key not in self._convicted and not self._full >> node & 1:
                self._fire(
                    node,
                    since_ns,
                    since_ns,
                    offender=offender,
                    epoch=epoch,
                    view=view,
                    why="two votes of one view, and nobody accuses",
                )


class EvidenceProposed(OffenceMonitor):
    """A validator that has accused an offender proposes the evidence until it is committed.

    When a block of an honest proposer is committed, all evidence that the proposer held must be in
    that block or in an earlier one. Exceptions are a full block, an offence that is too old or was
    repeated in another epoch, and evidence that was lost in a restart.
    """

    name = "evidence_proposed"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._held: list[dict[OffenceKey, int]] = [{} for _ in range(context.validators)]
        self._due: dict[BlockId, list[tuple[OffenceKey, int]]] = {}
        self._made: dict[BlockId, None] = {}

    def on_restart(self, node: int) -> None:
        # A restart loses the validator's evidence pool.
        self._held[node].clear()

    def on_proposed(self, block: Block, now_ns: int) -> None:
        """Note the evidence that a new block's proposer held and omitted despite having room."""
        # Use the time at which the block is built, because a slow disk can delay sending it.
        held = self._held[block.proposer]
        if block.id in self._made:
            return
        remember(self._made, block.id, None)
        if not held:
            return
        here = {evidence.key() for evidence in block.evidence}
        oldest = block.epoch - self._rules.evidence_epochs + 1
        due = [
            (key, since_ns)
            for key, since_ns in held.items()
            if key not in here and key not in self._punished and oldest <= key[2] <= block.epoch
            if has_room(block.evidence, key[0], self._rules.max_block_evidence)
        ]
        for key in [key for key in held if key in self._punished]:
            del held[key]
        if due:
            remember(self._due, block.id, due)

    def _on_accused(self, node: int, now_ns: int, seen: Accused) -> None:
        """Note the accuser's evidence, replacing that of the same offence in other epochs."""
        held = self._held[node]
        key = seen.evidence.key()
        first(held, key, now_ns)
        # In a full pool, this may replace the same offence of another epoch.
        for other in [each for each in held if each[:2] == key[:2] and each[2] != key[2]]:
            del held[other]

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Report a committed block whose proposer left out evidence that is still uncommitted."""
        block = self._take_new_block(seen.block)
        if block is None:
            return
        for evidence in block.evidence:
            remember(self._punished, evidence.key(), None)
        for key, since_ns in self._due.pop(seen.block, ()):
            if key not in self._punished:
                kind, offender, epoch, view = key
                self._fire(
                    block.proposer,
                    now_ns,
                    since_ns,
                    height=seen.height,
                    offence=kind,
                    offender=offender,
                    epoch=epoch,
                    view=view,
                    why="its proposer had the evidence and left it out",
                )


class Jail(OffenceMonitor):
    """A validator that a committed block convicts has no voting weight in the next epoch.

    Exceptions are an offence that was too old or already punished, and an epoch that keeps the
    previous weights, which the ledger does if too few members would remain. So is an offence for
    which the ledger's rules have no jail.
    """

    name = "jail"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._due: dict[int, dict[int, int]] = {}
        """For each epoch, the validators that must have no vote, and when each was convicted."""

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Check the jailings that are due, and expect the block's offenders jailed next epoch."""
        for epoch in [epoch for epoch in self._due if epoch <= seen.epoch]:
            self._check_due(epoch, self._due.pop(epoch), now_ns)
        block = self._take_new_block(seen.block)
        if block is None:
            return
        oldest = block.epoch - self._rules.evidence_epochs + 1
        ledger = self._context.ledger
        for evidence in block.evidence:
            key = evidence.key()
            if ledger is not None and not ledger.parameters.stake.jails(evidence.kind):
                continue
            if key not in self._punished and oldest <= evidence.epoch <= block.epoch:
                self._due.setdefault(block.epoch + 1, {}).setdefault(evidence.offender, now_ns)
            remember(self._punished, key, None)

    def _check_due(self, epoch: int, due: Mapping[int, int], now_ns: int) -> None:
        """Report each offender that must be jailed in this epoch but still has weight."""
        before, pinned = (self._context.agreed_epoch(number) for number in (epoch - 1, epoch))
        if pinned is None or before is None or pinned.weights == before.weights:
            return
        for offender, since_ns in due.items():
            weight = pinned.weights.weights[offender]
            if weight:
                self._fire(
                    NOBODY,
                    now_ns,
                    since_ns,
                    epoch=epoch,
                    offender=offender,
                    weight=weight,
                    why="convicted in the epoch before, and votes",
                )


class Penalty(OffenceMonitor):
    """An offender is slashed on all stake that it had at the offence, whether bonded or unbonding.

    This is checked when the epoch of its first conviction closes. By then it must have lost at
    least the offence's fraction of what it had bonded when the epoch of the offence began, and of
    the remainder the correlation penalty that follows from the stake convicted with it.
    """

    name = "penalty"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._convicted = 0
        self._due: dict[int, tuple[int, int, int, int]] = {}
        """For each offender of this epoch: holdings, stake at risk, fine, and time."""
        self._bonded: list[tuple[int, tuple[int, ...]]] = []
        """Each epoch that began with other bonded stakes than the one before, and those stakes."""

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Compute the penalties for the block's evidence, and check them at an epoch's end."""
        block = self._take_new_block(seen.block)
        ledger = self._context.ledger
        if block is None or ledger is None or self._context.conflict_ns is not None:
            return
        if not ledger.knows(block.parent):
            return
        terms = ledger.parameters.stake
        before = ledger.state(block.parent).books.stake
        if ledger.is_root(block.parent):
            self._open_epoch(block.epoch, before.bonded)
        for evidence in block.evidence:
            who = evidence.offender
            age = block.epoch - evidence.epoch
            if 0 <= age < self._rules.evidence_epochs and not self._convicted >> who & 1:
                self._convicted |= 1 << who
                at_stake = _stake_of(before, who, evidence.epoch + terms.unbonding_epochs)
                owned = _stake_of(before, who) + before.free[who]
                bonded = [0] + [row[who] for first, row in self._bonded if first <= evidence.epoch]
                fine = min(at_stake, bonded[-1] * terms.slash_ppm(evidence.kind) // PPM)
                self._due[who] = (owned, at_stake, fine, now_ns)
        if self._due and ledger.is_root(block.id):
            total = sum(_stake_of(before, who) for who in range(len(before.free)))
            total += sum(max(0, operation.amount) for operation in block.operations)
            guilty = terms.correlation_multiplier * sum(due[1] for due in self._due.values())
            share_ppm = min(PPM, guilty * PPM // max(1, total))
            self._check_due(ledger.state(block.id).books.stake, share_ppm, block.epoch, now_ns)

    def _open_epoch(self, epoch: int, bonded: tuple[int, ...]) -> None:
        """Remember an epoch's bonded stakes for as long as its offences can be punished."""
        known = self._bonded
        if not known or known[-1][1] != bonded:
            known.append((epoch, bonded))
        while len(known) > 1 and known[1][0] <= epoch - self._rules.evidence_epochs:
            del known[0]

    def _check_due(self, after: StakeState, share_ppm: int, epoch: int, now_ns: int) -> None:
        """Report each convicted validator that lost less stake than it owes; clear the dues."""
        for who, (owned, at_stake, fine, since_ns) in self._due.items():
            owed = fine + (at_stake - fine) * share_ppm // PPM
            paid = owned - _stake_of(after, who) - after.free[who]
            # Allow for rounding: both penalties round down once for the bonded stake and once for
            # each epoch's unbonding stake.
            if paid < owed - 2 * (min(self._rules.evidence_epochs, epoch) + 2):
                why = "an offender kept stake that it had at the offence"
                self._fire(NOBODY, now_ns, since_ns, offender=who, owed=owed, paid=paid, why=why)
        self._due.clear()


def _stake_of(stake: StakeState, who: int, released_from: int = 0) -> int:
    """Return a validator's bonded stake, plus unbonding stake due in `released_from` or later."""
    leaving = [e for e in stake.unbonding if e.validator == who]
    return stake.bonded[who] + sum(e.amount for e in leaving if e.release_epoch >= released_from)
