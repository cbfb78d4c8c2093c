"""Protocols that wait for batches, or that use the lanes of Autobahn without declaring them."""

from sim.protocol.baselines.autobahn import Autobahn
from sim.protocol.baselines.simplex import Finalize, Proposal, Simplex


class SimplexWithoutEmptyBlocks(Simplex):
    """A leader takes no step until it has a batch of its own."""

    def upon(self):
        self.commit(self.high(Finalize).value)
        is_due = self.leader(self.view) == self.me and not self.spoke(Proposal, self.view)
        if not is_due or self.own_batches():
            super().upon()


class AutobahnUponEveryEvent(Autobahn):
    """It does not repeat `lane_phases`, so `upon` is called after every event."""
