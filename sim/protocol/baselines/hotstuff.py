"""Chained HotStuff: Yin et al., arXiv:1803.05069, algorithm 3.

The paper leaves the pacemaker open. Here views end as in LibraBFT and Bamboo (Gai et al.,
arXiv:2103.00777): timeouts go to all, more than f make others join, and a quorum ends the view.
"""

from sim.protocol.rules import Ballot, BlockWord, Rules


class Proposal(BlockWord):
    """The leader's block, on the highest certificate that it knows."""


class Vote(Ballot):
    """For the block of a view, to the next leader."""


class Timeout(Ballot):
    """The view is given up."""


class NewView(Ballot):
    """To the leader of a view after a timeout, with the highest certificate."""


class HotStuff(Rules):
    symmetric = True
    reign: int = 1
    """Views in a row that one leader keeps."""
    repeat_votes: bool = True
    """Whether who gives a view up tells everybody the vote that its leader was to collect. Without
    that, a commit takes four leaders in a row who are up."""
    leave_on_vote: bool = True
    """Whether a vote ends the voter's view. Else a dead leader costs the view before its own."""

    def start(self) -> None:
        self.locked, self.decided_by = self.final, 0
        self.enter(1)

    def upon(self) -> None:
        high, ended = self.high(Vote), self.high(Timeout).view
        # Decide: a three-chain of consecutive views makes its first block final.
        if high.view > self.decided_by and (third := self.block(high.value)):
            self.decided_by, second = high.view, self.parent(third)
            first = self.parent(second)
            if third.view == second.view + 1 == first.view + 2:
                self.commit(first.id)
        # Pacemaker: a certificate ends a view, or a quorum that has given it up.
        if ended > high.view:
            self.say(NewView, ended + 1, proof=[high], to=self.leader((ended + 1) // self.reign))
        else:
            ended = high.view
        if ended >= self.view:
            self.enter(ended + 1, timeout=ended > high.view)
        if joined := self.ahead(Timeout, ended):
            self.give_up(joined)
        view = self.view
        leader = self.leader(view // self.reign)
        # As a leader: propose upon the last view's certificate, or upon n - f new-view messages.
        if leader == self.me and (high.view == view - 1 or self.said(NewView, view).value):
            self.propose(Proposal, view, high.value, proof=[high])
        # As a replica, safeNode: the block's certificate is that of the lock, or a higher one.
        if block := self.proposal(Proposal, leader, view):
            parent = self.parent(block)
            if self.locked.view <= parent.view < view and self.certificate(Vote, parent):
                # A two-chain locks its first block.
                if (first := self.parent(parent)).view > self.locked.view:
                    self.locked = first
                self.say(Vote, view, block.id, to=self.leader((view + 1) // self.reign))
                if self.leave_on_vote:
                    return self.enter(view + 1)
        # The nextView interrupt.
        if self.timer("view", self.patience(view - high.view - 2), view):
            self.give_up(view)

    def give_up(self, view: int) -> None:
        if self.repeat_votes:
            self.repeat(Vote, view - 1)
        self.say(Timeout, view)
