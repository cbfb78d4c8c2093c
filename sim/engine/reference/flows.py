"""The reference model's limit on each flow between two nodes."""

from __future__ import annotations

from collections import defaultdict


class FlowsReference:
    """One queue for each lane and pair of nodes. `bits_per_s` is empty if no limit binds."""

    def __init__(self, bits_per_s: list[list[int]]) -> None:
        self._bits_per_s = bits_per_s
        self._free_ns: defaultdict[tuple[str, int, int], int] = defaultdict(int)

    def late_ns(self, flow: tuple[str, int, int], size_bytes: int, span: tuple[int, int]) -> int:
        """Queue a batch on a rate-limited flow; return its delay beyond the uplink's `span`."""
        if not self._bits_per_s:
            return 0
        _, source, target = flow
        work_ns = -(-size_bytes * 8 * 10**9 // self._bits_per_s[source][target])
        self._free_ns[flow] = max(self._free_ns[flow], span[0]) + work_ns
        return max(0, self._free_ns[flow] - span[1])
