"""The reference model's link meter, which sums transmissions per time step (cell) on demand.

It keeps each transmission on an uplink or downlink as an interval of time.
"""

from __future__ import annotations

from dataclasses import dataclass

from sim.world.agents.kinds import GRID_NS, NEVER

UP, DOWN = range(2)


@dataclass(eq=False, slots=True)
class MeteredTransmission:
    """A transmission on one link from `start_ns` to `end_ns`, which a crash ends at `cut_ns`.

    Bits that would be sent after the time step `last_cell` are counted in that step.
    """

    way: int
    node: int
    start_ns: int
    end_ns: int
    bits: int
    last_cell: int = NEVER
    cut_ns: int = NEVER

    def bits_in(self, cell: int) -> int:
        """Return the bits that are sent in a time step, rounded up."""
        begin_ns = cell * GRID_NS
        end_ns = (cell + 1) * GRID_NS
        if begin_ns >= self.cut_ns or cell > self.last_cell:
            return 0
        if cell == self.last_cell:
            booked = sum(self._prorated_bits(c) for c in range(self.start_ns // GRID_NS, cell))
            return max(0, self.bits - booked)
        return self._prorated_bits(cell, min(end_ns, self.cut_ns))

    def _prorated_bits(self, cell: int, until_ns: int = NEVER) -> int:
        begin_ns = max(self.start_ns, cell * GRID_NS)
        end_ns = min(self.end_ns, (cell + 1) * GRID_NS, until_ns)
        return max(0, -(-self.bits * (end_ns - begin_ns) // (self.end_ns - self.start_ns)))


class MeterReference:
    """The transmissions that may still contribute to a future time step."""

    def __init__(self, nodes: int) -> None:
        self.nodes = nodes
        self.transmissions: list[MeteredTransmission] = []

    def add(self, each: MeteredTransmission) -> None:
        self.transmissions.append(each)

    def crash(self, node: int, now_ns: int) -> None:
        """End a node's transmissions. Those reserved ahead count until the end of the step."""
        edge_ns = -(-now_ns // GRID_NS) * GRID_NS
        for each in self.transmissions:
            if each.node == node:
                cut_ns = now_ns if each.last_cell == NEVER else edge_ns
                each.cut_ns = min(each.cut_ns, cut_ns)

    def take(self, now_ns: int) -> list[list[int]]:
        """Return the bits per direction and node in the time step that ends now."""
        cell = now_ns // GRID_NS - 1
        found = [[0] * self.nodes, [0] * self.nodes]
        for each in self.transmissions:
            found[each.way][each.node] += each.bits_in(cell)
        # Keep the transmissions that end later, whether or not they have a `last_cell`.
        self.transmissions = [each for each in self.transmissions if each.end_ns > now_ns]
        return found
