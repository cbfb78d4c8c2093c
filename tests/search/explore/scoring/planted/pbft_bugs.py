"""PBFT with planted bugs, one per class."""

from sim.protocol.baselines.pbft import Commit, NewView, Pbft, Prepare


class RestartEndsViewChange(Pbft):
    """Stores its view but not that a view change is pending, so it restarts in the normal case."""

    def restart(self):
        super().restart()
        self.active = True


class TrustsCommittedStart(Pbft):
    """Checks no view-change messages if the new view starts from a commit certificate."""

    def change_view(self):
        requested = super().change_view()
        new = self.said(NewView, self.view).by.get(self.leader(self.view))
        if new and not self.active:
            first = new.value[0]
            if first.phase is Commit and first.view < self.view:
                self.first = first
                self.active = True
                self.order()
        return requested


class CommitsDuringViewChange(Pbft):
    """Still answers a prepare quorum of the old view after it has sent its view change."""

    def change_view(self):
        old, height = self.view - 1, self.final.height + 1
        prepared = self.said(Prepare, old, height).certificate
        if prepared and self.spoke(Prepare, old, height):
            self.prepared = prepared
            self.say(Commit, old, prepared.value, height)
        return super().change_view()


class TimerAwaitsNewView(Pbft):
    """Starts a view's timer on the new-view message instead of on a quorum of view changes."""

    def change_view(self):
        super().change_view()
        return self.active
