"""A protocol in which validator 0 sends one block at 2 s, and everybody commits it on arrival."""

from sim.protocol.rules import BlockWord, Rules


class OnlyProposal(BlockWord):
    """The block."""


class OneBlock(Rules):
    def upon(self):
        if self.me == 0 and self.timer("go", 2 * 10**9, 0):
            self.propose(OnlyProposal, 1, self.final.id)
        if block := self.proposal(OnlyProposal, 0, 1):
            self.commit(block.id)
