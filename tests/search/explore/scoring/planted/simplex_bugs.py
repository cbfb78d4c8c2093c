"""Simplex with planted bugs, one per class."""

from sim.protocol.baselines.simplex import Finalize, Simplex, Skip, Vote


class LastSkipOnly(Simplex):
    """Accepts a gap below a block if the view just before the block was skipped."""

    def on_notarized_chain(self, block):
        parent = self.parent(block)
        if parent.view >= block.view or not self.certificate(Vote, parent):
            return False
        return parent.view == block.view - 1 or bool(self.said(Skip, block.view - 1).value)


class VoteStopsTimer(Simplex):
    """Treats the timer as a wait for the proposal, and so cancels it on voting."""

    def upon(self):
        view = self.view
        is_open = max(self.high(Vote).view, self.high(Skip).view) < view
        if is_open and self.spoke(Vote, view):
            self.commit(self.high(Finalize).value)
        else:
            super().upon()
