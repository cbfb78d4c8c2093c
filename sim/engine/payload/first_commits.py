"""Track which transactions are committed, so that a batch on two branches counts only once."""

from __future__ import annotations

from sim.protocol.types import PayloadRef


class FirstCommits:
    """The transactions of each gateway that any branch has committed."""

    def __init__(self, gateways: int) -> None:
        self.next_tx = [0] * gateways
        """By gateway: the number that follows the last committed transaction."""
        self.skipped: list[list[range]] = [[] for _ in range(gateways)]
        """By gateway: the transactions that later ones have overtaken, as a DAG allows."""

    def has_passed(self, ref: PayloadRef) -> bool:
        """Return whether a batch, or a later one of the same gateway, is committed."""
        return 0 <= ref.gateway < len(self.next_tx) and ref.last < self.next_tx[ref.gateway]

    def add(self, ref: PayloadRef) -> bool:
        """Mark a batch as committed; return False if it was committed before."""
        gateway = ref.gateway
        skipped = self.skipped[gateway]
        if ref.first >= self.next_tx[gateway]:
            if ref.first > self.next_tx[gateway]:
                skipped.append(range(self.next_tx[gateway], ref.first))
            self.next_tx[gateway] = ref.last + 1
            return True
        for place, gap in enumerate(skipped):
            if ref.first in gap and ref.last in gap:
                rest = range(gap.start, ref.first), range(ref.last + 1, gap.stop)
                skipped[place : place + 1] = filter(None, rest)
                return True
        return False
