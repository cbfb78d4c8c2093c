"""Streamlet with a planted bug."""

from sim.protocol.baselines.streamlet import Streamlet, Vote


class UnlinkedEpochs(Streamlet):
    """Finalizes on notarizations in three consecutive epochs that need not form one chain."""

    def upon(self):
        by_epoch = {each.view: each.value for each in self.certificates(Vote)}
        for epoch, value in sorted(by_epoch.items()):
            if epoch > self.final.view and epoch - 1 in by_epoch and epoch + 1 in by_epoch:
                self.commit(value)
        return super().upon()
