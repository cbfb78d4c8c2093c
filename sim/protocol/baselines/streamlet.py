"""Streamlet: Chan and Shi, AFT 2020 (eprint 2020/088), section 3.

An epoch is a view, and lasts `timer_base`. The paper echoes every message. Here messages are only
retransmitted to a validator that has stalled.
"""

from sim.protocol.rules import Ballot, BlockWord, Rules


class Proposal(BlockWord):
    """The leader's block, which extends a longest notarized chain."""


class Vote(Ballot):
    """A vote for the block of an epoch. A quorum of votes notarizes it."""


class Streamlet(Rules):
    synchronous_clocks = True

    def start(self) -> None:
        self.longest = self.final
        self.ends_ns = 0

    def upon(self) -> None:
        """Advance the epoch by the clock, commit on three consecutive epochs, propose and vote."""
        # Epochs follow the clock, so they start at the same time for all validators.
        if self.now_ns >= self.ends_ns or self.timer(
            "epoch", self.ends_ns - self.now_ns, self.view
        ):
            epoch = max(self.view, self.now_ns // self.patience()) + 1
            self.ends_ns = epoch * self.patience()
            return self.enter(epoch, timeout=self.longest.view < epoch - 1)
        epoch = self.view
        for notarization in self.certificates(Vote):
            third = notarization.value != self.longest.id and self.block(notarization.value)
            if third and third.height > self.longest.height:
                second = self.parent(third)
                self.longest = third
                # Finalize: of three notarized blocks of consecutive epochs, the second is final.
                if third.view == second.view + 1 == self.parent(second).view + 2:
                    self.commit(second.id)
        if self.spoke(Vote, epoch):
            return None
        # Propose: the epoch's leader extends a longest notarized chain.
        leader = self.leader(epoch)
        longest = self.longest
        if leader == self.me:
            self.propose(Proposal, epoch, longest.id, proof=[self.certificate(Vote, longest)])
        # Vote for the leader's first proposal if it extends a longest notarized chain.
        block = self.proposal(Proposal, leader, epoch)
        if block and block.height > longest.height:
            parent = self.parent(block)
            if parent.view < epoch and self.certificate(Vote, parent):
                self.say(Vote, epoch, block.id)
