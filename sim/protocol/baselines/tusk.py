"""Tusk: Danezis et al., "Narwhal and Tusk", EuroSys 2022, as its authors' code runs it.

No validator waits for a leader, because the leader of a round is revealed only later. More than f
votes in the next round commit its block.
"""

from sim.protocol.baselines.narwhal import Narwhal


class Tusk(Narwhal):
    def leaders_of(self, view: int) -> list[int]:
        """Return no leaders, because a round's leader is revealed only after the round."""
        return []

    def decide(self, changed: int) -> None:
        """Reveal a leader once a block arrives that is three rounds above its own."""
        top = self.dag.top
        self.commit_anchors(top + bool(self.dag.round(top + 1).blocks) - 3)
