"""Bullshark and Tusk with planted bugs, one per class."""

from sim.protocol.baselines.bullshark import Bullshark
from sim.protocol.baselines.tusk import Tusk


def commit_in_order(rules, chain):
    """Commit anchors that are listed from the latest to the earliest."""
    for anchor in reversed(chain):
        if not rules.commit_leader(anchor):
            return


class EarlierNeedsSupport(Bullshark):
    """Requires an earlier anchor to have enough votes as well as a path to it."""

    def reaches(self, later, anchor):
        return self.is_supported(anchor) and super().reaches(later, anchor)


class CountsHeaders(Bullshark):
    """Counts a header as a vote for the anchor on receipt, before it is certified."""

    def start(self):
        self.voters = {}

    def received(self, block):
        super().received(block)
        anchor = self.anchor(block.view - 1) if block.view % 2 else None
        if anchor and anchor.id in block.parents and anchor.view > self.final.view:
            self.voters = {key: who for key, who in self.voters.items() if key > self.final.view}
            self.voters[anchor.view] = (*self.voters.get(anchor.view, ()), block.proposer)
            self.commit_anchors(block.view)

    def is_supported(self, anchor):
        early = self.weight(sorted(set(self.voters.get(anchor.view, ()))))
        return early >= self.more_than_f or super().is_supported(anchor)


class PathFromNewest(Tusk):
    """Looks for a path from the newest anchor, not from the one that is committed next."""

    def commit_anchors(self, highest):
        chain = []
        for view in range(highest - highest % 2, self.final.view, -2):
            anchor = self.anchor(view)
            if anchor and (self.reaches(chain[0], anchor) if chain else self.is_supported(anchor)):
                chain.append(anchor)
        commit_in_order(self, chain)


class WalkStopsAtGap(Tusk):
    """Ends the walk through earlier anchors at the first one to which there is no path."""

    def commit_anchors(self, highest):
        chain = []
        for view in range(highest - highest % 2, self.final.view, -2):
            anchor = self.anchor(view)
            if anchor and (self.reaches(chain[-1], anchor) if chain else self.is_supported(anchor)):
                chain.append(anchor)
            elif chain:
                break
        commit_in_order(self, chain)
