"""Simplex: Chan and Pass, "Simplex Consensus", TCC 2023 (eprint 2023/463), section 2.

An iteration is a view, and `timer_base` takes the place of 3 delta. The timer never grows.
"""

from sim.protocol.rules import Ballot, Block, BlockWord, Rules


class Proposal(BlockWord):
    """The leader's block, which extends a notarized block."""


class Vote(Ballot):
    """A vote for the block of an iteration. A quorum of votes notarizes it."""


class Skip(Ballot):
    """A vote for the dummy block of an iteration."""


class Finalize(Ballot):
    """Sent for a notarized block by a validator that has not voted for the dummy block."""


class Simplex(Rules):
    def upon(self) -> None:
        """Commit, leave a notarized or skipped view, or else propose, time out and vote in it."""
        view = self.view
        notarized = self.high(Vote)
        skipped = self.high(Skip)
        leader = self.leader(view)
        # Finalization: a quorum of finalize messages makes a block and its ancestors final.
        self.commit(self.high(Finalize).value)
        # Next iteration: on a notarized block, send finalize with the notarization, unless the
        # timer has fired, and move on.
        if notarized.view >= view:
            if not self.spoke(Skip, notarized.view):
                self.say(Finalize, notarized.view, notarized.value, proof=[notarized])
            return self.enter(notarized.view + 1)
        if skipped.view >= view:
            return self.enter(skipped.view + 1, timeout=True)
        # Leader proposal: extend the highest notarized block.
        if leader == self.me:
            proof = [notarized, skipped] if skipped.view > notarized.view else [notarized]
            self.propose(Proposal, view, notarized.value, proof=proof)
        # Dummy blocks: vote for one when the timer fires.
        if self.timer("iteration", self.patience(), view):
            self.say(Skip, view)
        # Notarizing: vote for the leader's first proposal if it extends a notarized chain.
        block = self.proposal(Proposal, leader, view)
        if block and self.on_notarized_chain(block):
            self.say(Vote, view, block.id)

    def on_notarized_chain(self, block: Block) -> bool:
        """Return whether the parent is notarized, as is a dummy block of each later iteration."""
        parent = self.parent(block)
        if parent.view >= block.view or not self.certificate(Vote, parent):
            return False
        return all(self.said(Skip, view).value for view in range(parent.view + 1, block.view))
