"""Mysticeti with planted bugs, one per class."""

from sim.protocol.baselines.mysticeti import SKIP, Mysticeti
from sim.protocol.rules import Block


def decide_with(rules, changed, choose_anchor):
    """Run Mysticeti's commit rule with another choice among the decisions of later slots."""
    if changed > rules.dag.top:
        return
    first, place = rules.slot
    decisions = []
    for view in range(rules.dag.top - 1, first - 1, -1):
        leaders = rules.leaders_of(view)
        for at in reversed(range(place if view == first else 0, len(leaders))):
            decision = rules.decide_directly(view, leaders[at])
            if decision is None:
                later = (each for above, _, each in reversed(decisions) if above > view + 2)
                anchor = choose_anchor(later)
                if isinstance(anchor, Block):
                    decision = rules.decide_indirectly(view, leaders[at], anchor)
            decisions.append((view, at, decision))
    for view, at, decision in reversed(decisions):
        if decision is None:
            return
        if isinstance(decision, Block) and not rules.commit_leader(decision):
            rules.resume()
            return
        rules.slot = (view, at + 1) if at + 1 < len(rules.leaders_of(view)) else (view + 1, 0)


class AnchorPassesUndecided(Mysticeti):
    """Takes the first committed later slot as the anchor, even past an undecided slot."""

    def decide(self, changed):
        def first_committed(later):
            return next((each for each in later if isinstance(each, Block)), None)

        decide_with(self, changed, first_committed)


class FixedAnchorSlot(Mysticeti):
    """Considers only the first slot of the next wave as the anchor, even if it is skipped."""

    def decide(self, changed):
        decide_with(self, changed, lambda later: next(later, None))


class LocalCertificate(Mysticeti):
    """Looks for a certificate in its whole DAG, not only in the history of the anchor."""

    def decide_indirectly(self, view, leader, anchor):
        for block in self.dag.round(view + 2).blocks:
            if block_id := self.certified(block, leader):
                return self.block(block_id)
        return SKIP


class BlamesFirstBlock(Mysticeti):
    """Skips a slot if a quorum does not vote for the leader's block that arrived here first."""

    def decide_directly(self, view, leader):
        if block := self.dag.round(view).first.get(leader):
            voters = self.dag.round(view + 1).first.items()
            against = [who for who, each in voters if self.dag.vote(each, leader) != block.id]
            if self.weight(against) >= self.quorum:
                return SKIP
        return super().decide_directly(view, leader)


class IndirectByVotes(Mysticeti):
    """Commits indirectly on more than f votes below the anchor, in place of a certificate."""

    def decide_indirectly(self, view, leader, anchor):
        voters = {}
        for block in self.dag.ancestors(anchor, view + 1):
            if block_id := self.dag.vote(block, leader):
                voters.setdefault(block_id, set()).add(block.proposer)
        weights = {block_id: self.weight(sorted(who)) for block_id, who in voters.items()}
        best = max(sorted(weights), key=weights.get, default=None)
        return self.block(best) if best and weights[best] >= self.more_than_f else SKIP
