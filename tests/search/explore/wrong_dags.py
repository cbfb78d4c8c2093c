"""Mysticeti and Bullshark, each with one bug in a commit rule, for searches to find."""

from sim.protocol.baselines.bullshark import Bullshark
from sim.protocol.baselines.mysticeti import SKIP, Mysticeti
from sim.protocol.baselines.narwhal import Header, Vote
from sim.protocol.dag_rules import DagRules


class CommitsOnOneCertificate(Mysticeti):
    """Commits directly without a quorum of certificates."""

    def decide_directly(self, view, leader):
        for block_id in self.dag.tally(view + 2, self.certified, leader):
            if block_id:
                return self.block(block_id)
        return super().decide_directly(view, leader)


class SkipsOnOneBlame(Mysticeti):
    """Skips directly as soon as one block does not vote for the leader."""

    def decide_directly(self, view, leader):
        decision = super().decide_directly(view, leader)
        return SKIP if decision is None and None in self.dag.votes(view, leader) else decision


class AnchorAlwaysSkips(Mysticeti):
    """Never commits indirectly."""

    def decide_indirectly(self, view, leader, anchor):
        return SKIP


class AnchorNeedsNoCertificate(Mysticeti):
    """Commits indirectly any block of the slot that the anchor reaches."""

    def decide_indirectly(self, view, leader, anchor):
        reached = self.dag.ancestors(anchor, view)
        return next((block for block in reached if block.proposer == leader), SKIP)


class VotesForAnyTwin(Mysticeti):
    """Counts a vote for any block of a leader as a vote for the one that it received first."""

    def decide_directly(self, view, leader):
        votes = self.dag.votes(view, leader)
        voted = sum(weight for block_id, weight in votes.items() if block_id)
        if view + 2 <= self.dag.top and voted == self.dag.round(view + 1).weight:
            return self.dag.round(view).first[leader]
        return super().decide_directly(view, leader)


class CommitsOnOneVote(Bullshark):
    """Commits an anchor with f votes instead of f + 1, among four validators."""

    def is_supported(self, anchor):
        return anchor.id in self.dag.votes(anchor.view, anchor.proposer)


class SkipsEarlierAnchors(Bullshark):
    """Never commits an anchor indirectly."""

    def reaches(self, later, anchor):
        return False


class NeedsNoPath(Bullshark):
    """Commits every earlier anchor that it holds, whether or not the next one reaches it."""

    def reaches(self, later, anchor):
        return True


class ReachedFromTheNewest(Bullshark):
    """Tests each earlier anchor against the newest one, and not against the next that it orders."""

    def commit_anchors(self, highest):
        self.newest = None
        super().commit_anchors(highest)

    def reaches(self, later, anchor):
        self.newest = self.newest or later
        return super().reaches(self.newest, anchor)


PLANTED = (
    CommitsOnOneCertificate,
    SkipsOnOneBlame,
    AnchorAlwaysSkips,
    AnchorNeedsNoCertificate,
    VotesForAnyTwin,
    CommitsOnOneVote,
    SkipsEarlierAnchors,
    NeedsNoPath,
)


class NeverVotes(DagRules):
    """Declares certificates, but delivers each block without one."""

    block_phase = Header
    certified_by = Vote
