"""The reference model's limit on each flow between two nodes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from sim.world.network.stations import serialisation_ns
from sim.world.network.tcp import window_bits_per_s
from tests.world.agents.reference.parts import ReferenceLinks


class FlowsReference:
    """One queue for each lane and pair of nodes. `bits_per_s` is empty if no limit binds."""

    def __init__(
        self,
        bits_per_s: list[list[int]],
        window_bytes: Sequence[Sequence[int]],
        links: ReferenceLinks,
    ) -> None:
        self._bits_per_s = bits_per_s
        self._window_bytes = window_bytes
        self._links = links
        self._free_ns: defaultdict[tuple[str, int, int], int] = defaultdict(int)
        self._acked_ns: defaultdict[tuple[str, int, int], int] = defaultdict(int)

    def late_ns(self, flow: tuple[str, int, int], size_bytes: int, span: tuple[int, int]) -> int:
        """Queue a batch on a rate-limited flow; return its delay beyond the uplink's `span`."""
        if not self._bits_per_s:
            return 0
        _, source, target = flow
        work_ns = serialisation_ns(size_bytes, self._bits_per_s[source][target])
        left_ns = self._free_ns[flow] = max(self._free_ns[flow], span[0]) + work_ns
        if self._window_bytes:
            change = self._links.changed.get((source, target))
            windows = change.window_bytes if change and change.window_bytes else self._window_bytes
            window = windows[self._links.region[source]][self._links.region[target]]
            trip_ns = self._links.round_trip_ns(source, target)
            work_ns = serialisation_ns(size_bytes, window_bits_per_s(window, trip_ns))
            self._acked_ns[flow] = max(self._acked_ns[flow], span[0]) + work_ns
            left_ns = max(left_ns, self._acked_ns[flow] - trip_ns)
        return max(0, left_ns - span[1])
