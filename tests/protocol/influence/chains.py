"""Play an epoch on a real ledger, with the blocks that a plan asks for."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from sim.protocol.evidence import vote_rule
from sim.protocol.gate import Gate, Refused
from sim.protocol.ledger import Ledger
from sim.protocol.multi_signature import members
from sim.protocol.pacemaker import leader
from sim.protocol.types import (
    QC,
    TC,
    Block,
    BlockId,
    EpochParameters,
    Evidence,
    Operation,
    PayloadRef,
    Timeout,
    ValidatorId,
    Vote,
)
from tests.protocol.influence.situations import Roles, Situation

BYTES_PER_TRANSACTION = 100


class IllegalPlanError(Exception):
    """Honest validators would not vote for a block of the plan."""


class Content(NamedTuple):
    """What the proposer of one block chooses. Sets of validators are bitmaps."""

    signers: int
    late_voters: int = 0
    late_depth: int = 1
    """The ancestor for which the late votes are: 1 is the parent."""
    tc_signers: int = 0
    """If not 0, the block carries a TC of these signers, even if it needs none."""
    transactions: int = 0
    operations: tuple[Operation, ...] = ()
    evidence: tuple[Evidence, ...] = ()


class Plan(NamedTuple):
    """All choices for one epoch."""

    contents: tuple[Content, ...]
    """One for each block, whoever proposes it."""
    failed_views: frozenset[int] = frozenset()
    """A leader of the coalition proposes nothing in these views."""
    abandoned: tuple[tuple[int, int], ...] = ()
    """Pairs of a view and the number of blocks that a leader of the coalition then abandons."""


def bitmap(validators: Iterable[ValidatorId]) -> int:
    return sum(1 << who for who in validators)


class Player:
    """Builds the chains of one ledger. It asks who leads, and knows no rule for that."""

    def __init__(self, situation: Situation, roles: Roles, seed: int) -> None:
        self.ledger: Ledger = situation.ledger_type(situation.parameters(), roles.accounts, seed)
        self.roles = roles
        self._has_backup = situation.has_backup

    def epoch_after(self, root: Block) -> EpochParameters:
        return self.ledger.next_epoch(root).parameters

    def voters(self, epoch: EpochParameters) -> list[ValidatorId]:
        """Return the members that are up."""
        weights = epoch.weights.weights
        return [who for who, weight in enumerate(weights) if weight and who not in self.roles.dead]

    def leader(self, epoch: EpochParameters, view: int, final: BlockId) -> ValidatorId:
        """Return the leader of a view, as `Validator.leader` does."""
        scheduled = leader(epoch, view, self.ledger.parameters.leader)
        return self.ledger.elected(scheduled, view, epoch, final)

    def calm_plan(self, root: Block) -> Plan:
        """Return the plan of empty blocks whose QCs hold the votes of all who are up."""
        content = Content(bitmap(self.voters(self.epoch_after(root))))
        return Plan((content,) * self.ledger.parameters.epoch_blocks)

    def play_calmly(self, root: Block) -> list[Block]:
        return self.play(root, self.calm_plan(root))

    def play(self, root: Block, plan: Plan) -> list[Block]:
        """Return the blocks of the epoch after `root`, or raise `IllegalPlanError`."""
        epoch = self.epoch_after(root)
        abandoned = dict(plan.abandoned)
        chain = [root]
        view = 0
        while len(chain) <= len(plan.contents):
            view += 1
            proposer = self.leader(epoch, view, _final(chain))
            is_own = proposer in self.roles.coalition
            if proposer in self.roles.dead or (is_own and view in plan.failed_views):
                continue
            abandons = is_own and view in abandoned
            named = self._named_by_timeouts(chain, view, abandons=abandons)
            if abandons:
                chain = chain[: max(1, len(chain) - abandoned[view])]
                if self.leader(epoch, view, _final(chain)) != proposer:
                    raise IllegalPlanError("not_the_leader")
            content = plan.contents[len(chain) - 1]
            block = self._block(epoch, chain, view, proposer, content, named)
            self._check(epoch, block)
            self.ledger.apply(block)
            chain.append(block)
        return chain[1:]

    def _named_by_timeouts(self, chain: list[Block], view: int, *, abandons: bool) -> Block:
        """Return the block whose QC the honest timeouts in a TC of the previous view name."""
        last = chain[-1]
        if len(chain) == 1 or last.view < view - 1:
            return last
        if abandons and self._has_backup and last.proposer not in self.roles.coalition:
            # No honest validator times out without this QC, so the voting rule refuses the block.
            return last
        # The coalition has kept the last QC to itself until the others timed out.
        return chain[-2]

    def _block(
        self,
        epoch: EpochParameters,
        chain: list[Block],
        view: int,
        proposer: ValidatorId,
        content: Content,
        named: Block,
    ) -> Block:
        """Return a child of the chain's last block. The timeouts of its TC name `named`."""
        parent = chain[-1]
        qc = QC(epoch.epoch, 0, parent.id, 0)
        if len(chain) > 1:
            signatures = (b"",) * content.signers.bit_count()
            qc = QC(epoch.epoch, parent.view, parent.id, content.signers, signatures)
        tc = None
        if view > 1 and (content.tc_signers or qc.view != view - 1):
            signers = members(content.tc_signers) or self.voters(epoch)
            high = (named.view if named.epoch == epoch.epoch else 0, named.id)
            timeouts = tuple(Timeout(epoch.epoch, view - 1, *high, who) for who in signers)
            tc = TC(epoch.epoch, view - 1, timeouts)
        payload = ()
        if content.transactions:
            first = self.ledger.state(parent.id).next_tx[proposer]
            size = content.transactions * BYTES_PER_TRANSACTION
            payload = (PayloadRef(proposer, first, first + content.transactions - 1, size),)
        voted = chain[max(0, len(chain) - content.late_depth)]
        late = tuple(
            Vote(voted.epoch, voted.view, voted.id, who) for who in members(content.late_voters)
        )
        place = (epoch.epoch, view, parent.height + 1, proposer)
        return Block(*place, parent.id, qc, tc, payload, content.operations, late, content.evidence)

    def _check(self, epoch: EpochParameters, block: Block) -> None:
        verdict = Gate(epoch).block(block)
        if isinstance(verdict, Refused):
            raise IllegalPlanError(verdict.reason)
        if reason := vote_rule(block) or self.ledger.check_content(block):
            raise IllegalPlanError(reason)


def _final(chain: list[Block]) -> BlockId:
    """Return the last final block of a chain of certified blocks that starts with its root."""
    for at in range(len(chain) - 2, 0, -1):
        if chain[at + 1].view == chain[at].view + 1:
            return chain[at].id
    return chain[0].id
