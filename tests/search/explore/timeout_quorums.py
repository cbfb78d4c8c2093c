"""A chain with two-block commits, whose views end with quorums of timeouts that report a lock."""

from sim.protocol.rules import Ballot, BlockWord, Certificate, Rules, Word


class Proposal(BlockWord):
    """A block."""


class Vote(Ballot):
    """A vote for a block."""


class Timeout(Word):
    """The end of a view, with the sender's highest certificate."""

    holds = Certificate


class VotesAfterItsTimeout(Rules):
    """It forks, because a validator still votes in a view after it has reported its lock."""

    timeout_ns: int = 300_000_000

    def upon(self):
        view, high = self.view, self.high(Vote)
        for certificate in self.certificates(Vote):
            child = self.block(certificate.value)
            if child and child.height > self.final.height + 1:
                parent = self.parent(child)
                if parent.view + 1 == child.view:
                    self.commit(parent.id)
        if high.view >= view:
            self.enter(high.view + 1)
        elif self.said(Timeout, view).weight >= self.quorum:
            self.enter(view + 1, timeout=True)
        else:
            self.act(view, high)

    def act(self, view, high):
        if self.timer("view", self.timeout_ns, view):
            self.say(Timeout, view, high)
        reports = self.said(Timeout, view - 1).by
        if self.leader(view) == self.me:
            self.propose(Proposal, view, high.value, proof=[high, *reports.values()])
        if block := self.proposal(Proposal, self.leader(view), view):
            parent = self.parent(block)
            lower = [who for who, word in reports.items() if word.value.view <= parent.view]
            is_justified = parent.view == view - 1 or self.weight(lower) >= self.quorum
            if self.certificate(Vote, parent) and is_justified:
                self.say(Vote, view, block.id)
