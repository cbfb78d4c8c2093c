"""Mysticeti-C: Babel et al., "Mysticeti: Reaching the Limits of Latency with Uncertified DAGs".

Every round has leaders, and a leader in a round is a slot. A block votes for a leader's block of
the previous round by naming it as a parent. A block whose parents hold a quorum of such votes is a
certificate. There are no other messages, so a Byzantine leader may have several blocks in its slot.
"""

from sim.protocol.dag_rules import DagRules
from sim.protocol.rules import NIL, Block, BlockWord

SKIP = NIL
"""The decision to skip a slot. A slot to commit has its block, and an undecided one None."""


class Vertex(BlockWord):
    """A block whose parents include a quorum of the previous round."""


class Mysticeti(DagRules):
    block_phase = Vertex
    leaders: int = 2
    wait_for_votes: bool = True
    suspect_after: int = 0

    def start(self) -> None:
        self.slot = (1, 0)
        """The first undecided slot: its round, and its place among that round's leaders."""

    def after_snapshot(self) -> None:
        self.resume()

    def resume(self) -> None:
        """Go on after the last committed leader, whose commit may have changed the leaders."""
        view = self.final.view
        last = self.final.proposer
        leaders = self.leaders_of(view)
        self.slot = (view, leaders.index(last) + 1) if last in leaders else (view + 1, 0)

    def leaders_of(self, view: int) -> list[int]:
        turns = range(view, view + min(self.leaders, self.n))
        return list(dict.fromkeys(map(self.leader, turns)))

    # Leaving a round

    def may_leave(self, view: int) -> bool:
        """Wait for this round's leaders, and for the votes on those of the previous round."""
        delivered = self.dag.round(view).first
        if any(who not in delivered and self.is_awaited(who) for who in self.leaders_of(view)):
            return False
        if not self.wait_for_votes or view - 1 < self.slot[0]:
            return True
        return all(self.is_voted_on(view - 1, who) for who in self.leaders_of(view - 1))

    def is_awaited(self, leader: int) -> bool:
        """Return False for a leader without a block in the last `suspect_after` rounds."""
        top = self.dag.top
        rounds = self.suspect_after
        if not rounds:
            return True
        return any(leader in self.dag.round(view).first for view in range(top - rounds, top))

    def is_voted_on(self, view: int, leader: int) -> bool:
        """Return whether a block of the slot has a quorum of votes, or none can get one."""
        votes = self.dag.votes(view, leader)
        most = max([weight for choice, weight in votes.items() if choice], default=0)
        return most >= self.quorum or self.dag.round(view + 1).weight - most >= self.more_than_f

    def highest_round(self) -> int:
        """Return the highest round to jump to without skipping an open slot's certificates."""
        return self.slot[0] + 2

    # The commit rule

    def decide(self, changed: int) -> None:
        """Decide slots from the latest to the earliest, then commit up to the first open one."""
        if changed > self.dag.top:
            # Both direct rules need a quorum of blocks in a round.
            return
        first, place = self.slot
        decisions: list[tuple[int, int, Block | bytes | None]] = []
        for view in range(self.dag.top - 1, first - 1, -1):
            leaders = self.leaders_of(view)
            for at in reversed(range(place if view == first else 0, len(leaders))):
                decision = self.decide_directly(view, leaders[at])
                if decision is None:
                    later = (each for above, _, each in reversed(decisions) if above > view + 2)
                    anchor = next((each for each in later if each is not SKIP), None)
                    if isinstance(anchor, Block):
                        decision = self.decide_indirectly(view, leaders[at], anchor)
                decisions.append((view, at, decision))
        for view, at, decision in reversed(decisions):
            if decision is None:
                return
            if isinstance(decision, Block) and not self.commit_leader(decision):
                self.resume()
                return
            self.slot = (view, at + 1) if at + 1 < len(self.leaders_of(view)) else (view + 1, 0)

    def decide_directly(self, view: int, leader: int) -> Block | bytes | None:
        """Commit a block with a quorum of certificates. Skip if a quorum votes for no block."""
        if view + 2 <= self.dag.top:
            for block_id, weight in self.dag.tally(view + 2, self.certified, leader).items():
                if block_id and weight >= self.quorum:
                    return self.block(block_id)
        return SKIP if self.dag.votes(view, leader).get(None, 0) >= self.quorum else None

    def decide_indirectly(self, view: int, leader: int, anchor: Block) -> Block | bytes | None:
        """Commit the block for which the anchor reaches a certificate. Skip if there is none.

        The anchor is the first slot after the certificates' round that is not skipped.
        """
        for block in self.dag.ancestors(anchor, view + 2):
            if block_id := self.certified(block, leader):
                return self.block(block_id)
        return SKIP

    def certified(self, block: Block, leader: int) -> bytes | None:
        """Return the leader's block, two rounds earlier, for which `block` is a certificate."""
        links = self.dag.links(block)
        if leader not in links.derived:
            voters: dict[bytes | None, list[int]] = {}
            for vote in links.previous:
                voters.setdefault(self.dag.vote(vote, leader), []).append(vote.proposer)
            chosen = [each for each in voters if each and self.weight(voters[each]) >= self.quorum]
            links.derived[leader] = chosen[0] if chosen else None
        block_id: bytes | None = links.derived[leader]
        return block_id
