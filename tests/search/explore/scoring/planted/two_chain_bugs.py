"""The two-chain protocol with planted bugs, one per class."""

from two_chain import Timeout, TwoChain


class StaleBest(TwoChain):
    """Discards a certificate as outdated if its view has already ended by timeout."""

    def adopt(self, high):
        if high.view >= self.view:
            self.best = high


class OldTimeoutProof(TwoChain):
    """Justifies a gap with the last view change, without checking that it led to this view."""

    def may_extend(self, parent):
        last_change = self.high(Timeout).view + 1
        return super().may_extend(parent) or bool(self.reports(last_change, parent.view))
