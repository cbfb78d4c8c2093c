"""Narwhal's certified DAG: Danezis et al., "Narwhal and Tusk", EuroSys 2022.

A validator broadcasts a header, collects a quorum of votes, and broadcasts the certificate. Only
certified blocks join the DAG, so no proposer has two blocks in a round. Bullshark and Tusk order
this DAG in the same way, and differ in when they commit an anchor and when they leave a round.
"""

from sim.protocol.dag_rules import DagRules
from sim.protocol.rules import Ballot, Block, BlockWord, Certificate, Word


class Header(BlockWord):
    """A block whose parents are certified and include a quorum of the previous round."""


class Vote(Ballot):
    """Sent to a header's proposer, whose id is the `height` of the vote."""


class Certified(Word):
    """The certificate of its sender's header."""

    holds = Certificate


class Narwhal(DagRules):
    block_phase = Header
    certified_by = Vote

    def upon(self) -> None:
        """Broadcast the certificate of this validator's block, if any, then run the DAG rules."""
        if certificate := self.said(Vote, self.view, self.me).certificate:
            self.say(Certified, self.view, certificate)
        super().upon()

    def received(self, block: Block) -> None:
        """Vote for a proposer's first valid header of a round. `say` refuses a second one."""
        if block.id not in self.dag.round(block.view).certificates:
            self.say(Vote, block.view, block.id, block.proposer, to=block.proposer)

    def leaders_of(self, view: int) -> list[int]:
        """Every even round has one leader, whose block is the anchor."""
        return [] if view % 2 else [self.leader(view // 2)]

    def anchor(self, view: int) -> Block | None:
        return self.dag.round(view).first.get(self.leader(view // 2))

    def is_supported(self, anchor: Block) -> bool:
        """Return whether more than f vote for an anchor, so that every later anchor reaches it."""
        return self.dag.votes(anchor.view, anchor.proposer).get(anchor.id, 0) >= self.more_than_f

    def commit_anchors(self, highest: int) -> None:
        """Commit the last supported anchor up to a round, after the earlier ones that it reaches.

        Each earlier anchor must be reachable from the one committed after it. If it is not, then
        no validator has committed it, and it is skipped.
        """
        chain: list[Block] = []
        for view in range(highest - highest % 2, self.final.view, -2):
            anchor = self.anchor(view)
            if anchor is None:
                continue
            if self.reaches(chain[-1], anchor) if chain else self.is_supported(anchor):
                chain.append(anchor)
        for anchor in reversed(chain):
            if not self.commit_leader(anchor):
                return

    def reaches(self, later: Block, anchor: Block) -> bool:
        return any(each.id == anchor.id for each in self.dag.ancestors(later, anchor.view))
