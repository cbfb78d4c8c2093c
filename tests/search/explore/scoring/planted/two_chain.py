"""A correct protocol in the style of Jolteon, which commits on two consecutive certified blocks."""

from sim.protocol.rules import Ballot, BlockWord, Certificate, Rules, Word


class Proposal(BlockWord):
    """The leader's block."""


class Vote(Ballot):
    """A vote, sent to the next leader."""


class Timeout(Ballot):
    """The sender votes no more in this view."""


class Status(Word):
    """The sender's highest certificate on entering a view after a timeout."""

    holds = Certificate


class TwoChain(Rules):
    def start(self):
        self.best = self.high(Vote)
        self.enter(1)

    def upon(self):
        high, failed = self.high(Vote), self.high(Timeout).view
        if (child := self.block(high.value)) and self.parent(child).view + 1 == child.view:
            self.commit(child.parent)
        self.adopt(high)
        if max(high.view, failed) >= self.view:
            self.enter(max(high.view, failed) + 1, timeout=failed > high.view)
        view = self.view
        leader = self.leader(view)
        best = self.best
        if failed == view - 1 > 0:
            self.say(Status, view, best, proof=[self.high(Timeout)])
        if later := self.ahead(Timeout, view - 1):
            self.say(Timeout, later)
        if leader == self.me:
            reports = self.reports(view, best.view)
            if reports or best.view == view - 1:
                self.propose(Proposal, view, best.value, proof=[best, *reports])
        block = self.proposal(Proposal, leader, view)
        if block and not self.spoke(Timeout, view):
            parent = self.parent(block)
            if parent.view < view and self.certificate(Vote, parent) and self.may_extend(parent):
                self.say(Vote, view, block.id, to=self.leader(view + 1))
        if self.timer("view", self.patience(view - high.view - 1), view):
            self.say(Timeout, view, proof=[best])

    def adopt(self, high):
        """Record the highest certificate, which this validator reports and extends."""
        self.best = high

    def reports(self, view, at_most):
        """Return a quorum of a view's reports with no certificate above `at_most`, or nothing."""
        words = [word for _, word in sorted(self.said(Status, view).by.items())]
        lower = [word for word in words if word.value.view <= at_most]
        return lower if self.weight(word.by for word in lower) >= self.quorum else []

    def may_extend(self, parent):
        return parent.view == self.view - 1 or bool(self.reports(self.view, parent.view))
