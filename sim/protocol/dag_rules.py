"""The base class of protocols in which every validator adds a block to a DAG in every round.

`DagRules` builds the DAG: it proposes blocks, advances rounds and fetches missing parents. A
subclass says when to leave a round and what to commit. `sim/docs/reference/rules.md` lists
its methods. The module is never compiled, because authors subclass `DagRules`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, ClassVar

from sim.protocol.hosting.rounds import RoundStore
from sim.protocol.hosting.substitutes import DagSchedule
from sim.protocol.rules import Rules
from sim.protocol.types import Block, BlockId, ValidatorId
from sim.protocol.words import Phase

if TYPE_CHECKING:
    from sim.protocol.hosting.replica import Replica

_CHECKS_PER_TIMER = 8
"""How often per view timer a validator looks for parents that are still missing."""


class DagRules(Rules):
    """One validator of a round-based DAG. `view` is the round of its latest block."""

    chained = False
    block_phase: ClassVar[Phase]
    """The `BlockWord` that carries the blocks."""
    certified_by: ClassVar[Phase | None] = None
    """The `Ballot` of which a block needs a certificate before it joins the DAG, if any."""
    gc_depth: int = 50
    """A commit leaves out the blocks that are this many rounds below the previous commit."""

    def __init__(self, replica: Replica) -> None:
        super().__init__(replica)
        assert isinstance(replica.blocks, RoundStore)
        self.dag = replica.blocks
        self.more_than_f = replica.electorate.faults + 1
        """The least weight that includes an honest validator."""
        self._has_payload = replica.transactions.has_payload
        self._fetch = replica.catch_up.fetch
        self._size = replica.electorate.size
        self._schedule = None
        if rounds := replica.parameters.leader_window:
            self._schedule = DagSchedule(self.dag, replica.electorate, rounds)
            self.leader = self._schedule.leader
        self._mine: list[Block] = []
        """The chain of its own blocks below its latest one, from the first that is not final."""
        self._timeouts = 0
        self._checks = 0
        self._missing: dict[BlockId, int] = {}
        """For each missing ancestor, the number of checks that have found it missing."""

    # What a protocol defines

    def leaders_of(self, view: int) -> list[ValidatorId]:
        """Return the validators whose blocks of a round the commit rule may choose."""
        raise NotImplementedError

    def decide(self, changed: int) -> None:
        """Apply the commit rule, after blocks of round `changed` or above have been delivered."""
        raise NotImplementedError

    def may_leave(self, view: int) -> bool:
        """Return whether to leave a round that has a quorum of blocks, without a timeout."""
        return True

    def received(self, block: Block) -> None:
        """Handle a well-formed block once its parents and its transactions are here."""
        self.dag.deliver(block, self.now_ns)

    def highest_round(self) -> int:
        """Return the highest round to which a lagging validator may jump."""
        return self.dag.top + 1

    def commit_leader(self, block: Block) -> bool:
        """Commit a leader's block, and return whether the later leaders are still the same.

        If leader reputation has changed them, `decide` must return. It is then called again.
        """
        before = self._schedule and self._schedule.active()
        self.commit(block.id)
        if self._schedule is None or self._schedule.active() == before:
            return True
        self.dag.changed = 1
        return False

    # Building the DAG

    def start(self) -> None:
        """Do nothing: the validator enters round 1 when it proposes its first block."""

    def upon(self) -> None:
        """Add arrived blocks to the DAG, commit what they decide, advance, and fetch parents."""
        dag = self.dag
        if dag.arrived:
            self._receive()
        while dag.changed:
            final = self.final
            changed = dag.changed
            dag.changed = 0
            self.decide(changed)
            if self.final is not final:
                self._timeouts = 0
                # The commit has raised the floor, which may have released blocks.
                self._receive()
        if dag.top >= self.view and dag.top >= self.final.view:
            self._advance()
        if dag.waiting:
            self._fetch_parents()

    def _receive(self) -> None:
        """Pass on the blocks that have become held, as soon as their transactions are here."""
        dag = self.dag
        incomplete = []
        # Delivering a block appends the children that have waited for it.
        for block in dag.arrived:
            if not dag.is_open(block):
                continue
            if self._has_payload(block):
                self.received(block)
            else:
                incomplete.append(block)
        dag.arrived = incomplete

    def _advance(self) -> None:
        """Propose the next block, unless there is a reason to wait and no timer has expired."""
        top = self.dag.top
        view = max(self.view + 1, min(top + 1, self.highest_round()))
        if self.view < top < view and self.me in self.leaders_of(top):
            # The others are waiting for this leader's block, so it does not jump over its round.
            view = top
        latest = self.dag.round(self.view).first.get(self.me)
        # Without this wait, a distant validator might never get a block certified.
        is_uncertified = latest is None and self.view
        if is_uncertified and not self.timer("own", self.reply_patience(), self.view):
            return
        late = view > top > 0 and not self.may_leave(top)
        if late and not self.timer("round", self.patience(self._timeouts), top):
            return
        mine = self._own_chain(view, latest)
        parent, *others = self._parents(view, mine)
        if self.propose(self.block_phase, view, parent, others=others):
            self._mine = mine
            self._timeouts += late
            self.enter(view, timeout=late)

    def _own_chain(self, view: int, latest: Block | None) -> list[Block]:
        """Return its own blocks that the next one continues, from the first that is not final.

        If they are about to become garbage, return none, so that their content is proposed again.
        """
        dag = self.dag
        mine = self._mine if latest is None else [*self._mine, latest]
        mine = [each for each in mine[:-1] if not dag.is_final(each)] + mine[-1:]
        if not mine or mine[0].view < self.final.view - dag.depth // 2:
            return []
        return mine if mine[-1].view >= view - dag.depth else []

    def _parents(self, view: int, mine: list[Block]) -> list[BlockId]:
        """Choose a new block's parents. It continues the transactions of the first of them."""
        dag = self.dag
        previous = dag.round(view - 1)
        parents = [each for each in previous.first.values() if each.proposer != self.me]
        if self.me in previous.first and (
            mine or previous.weight - self.weight([self.me]) < self.quorum
        ):
            parents.append(previous.first[self.me])
        parents += [each for each in dag.tips(view) if each.proposer != self.me][: self._size]
        if mine or self.final.view >= view - dag.depth:
            parents.insert(0, mine[-1] if mine else self.final)
        return list({each.id: None for each in parents})

    def _fetch_parents(self) -> None:
        """Request the ancestors that two checks find missing, and again after each view timer.

        Most missing parents are on their way, and a request at once would double their traffic.
        """
        pause_ns = max(1, self.reply_patience() // _CHECKS_PER_TIMER)
        if not self.timer("fetch", pause_ns, self._checks):
            return
        self._checks += 1
        self.timer("fetch", pause_ns, self._checks)
        waiting = self.dag.waiting
        self._missing = {each: checks for each, checks in self._missing.items() if each in waiting}
        for place, block_id in enumerate(self.dag.missing(self._checks)):
            checks = self._missing[block_id] = self._missing.get(block_id, 0) + 1
            attempt, since = divmod(checks - 2, _CHECKS_PER_TIMER)
            if since:
                continue
            turn = place + attempt // 2
            children = waiting[block_id]
            child = children[turn % len(children)]
            # A child's proposer has the parent, unless it is faulty. Others are asked in turn.
            peer = child.proposer
            if attempt % 2 or peer == self.me:
                peer = (self.me + 1 + turn % (self._size - 1)) % self._size
            # The ancestors of a block that is already late lie below the last commit.
            below = self.dag.depth if child.view <= self.final.view else 0
            self._fetch(block_id, peer, max(0, self.final.view - below))
