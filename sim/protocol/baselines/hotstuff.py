"""Chained HotStuff: Yin et al., arXiv:1803.05069, algorithm 3.

The paper leaves the pacemaker open. Here views end as in LibraBFT and Bamboo (Gai et al.,
arXiv:2103.00777): timeouts are broadcast, more than f of them make other replicas join in, and a
quorum of them ends the view.
"""

from sim.protocol.rules import Ballot, BlockWord, Rules


class Proposal(BlockWord):
    """The leader's block, which extends the highest certificate that the leader knows."""


class Vote(Ballot):
    """A vote for the block of a view, sent to the next leader."""


class Timeout(Ballot):
    """The sender gives up the view."""


class NewView(Ballot):
    """Sent to the next leader after a timeout, with the sender's highest certificate."""


class HotStuff(Rules):
    reign: int = 1
    """Number of consecutive views that each leader keeps."""
    repeat_votes: bool = True
    """Whether a replica that times out broadcasts the vote that the failed leader should have
    collected. Without this, a commit needs four consecutive leaders that are up."""
    leave_on_vote: bool = True
    """Whether voting ends the voter's view. If not, a crashed leader also costs the view before its
    own."""

    def start(self) -> None:
        """Lock the final block, and enter view 1."""
        self.locked = self.final
        self.decided_by = 0
        self.enter(1)

    def turn(self, view: int, height: int = 0) -> int:
        return view // self.reign

    def upon(self) -> None:
        """Commit on a three-chain, advance the view, propose if leading, vote, and time out."""
        high = self.high(Vote)
        ended = self.high(Timeout).view
        # Decide: a three-chain of consecutive views makes its first block final.
        if high.view > self.decided_by and (third := self.block(high.value)):
            second = self.parent(third)
            self.decided_by = high.view
            first = self.parent(second)
            if third.view == second.view + 1 == first.view + 2:
                self.commit(first.id)
        # Pacemaker: a view ends with a certificate, or with a quorum of timeouts.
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
        # As a leader: propose with the previous view's certificate, or n - f new-view messages.
        if leader == self.me and (high.view == view - 1 or self.said(NewView, view).value):
            self.propose(Proposal, view, high.value, proof=[high])
        # As a replica (safeNode): vote if the block's certificate is at least as high as the lock.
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
        """Broadcast a Timeout for `view`, after repeating the previous vote if `repeat_votes`."""
        if self.repeat_votes:
            self.repeat(Vote, view - 1)
        self.say(Timeout, view)
