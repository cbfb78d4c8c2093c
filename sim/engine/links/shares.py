"""Divide the rate of one lane among its running transfers, by max-min fairness.

Each connection gets an equal share. One that is limited to less gets its limit, and the others
divide the rest. Connections with the same limit therefore have the same rate, and one count of
their progress serves all of them, as the virtual time of fair queueing does. Amounts are in
nanobits, so that a rate in bits per second is also one per nanosecond.
"""

from __future__ import annotations

from heapq import heappop, heappush
from typing import Final

from sim.engine.links.transfers import UNLIMITED, Transfer

NANOBITS: Final = 8_000_000_000
"""The nanobits of a byte."""
NEVER: Final = 1 << 61
"""A time that no run reaches."""


class _Group:
    """The running transfers whose connections have the same limit."""

    __slots__ = ("bits_per_s", "connections", "ends", "limit_bits_per_s", "progress", "sharers")

    def __init__(self, limit_bits_per_s: int) -> None:
        self.limit_bits_per_s = limit_bits_per_s
        self.connections = 0
        self.progress = 0
        """What each connection has carried since the group was formed."""
        self.ends: list[tuple[int, int, Transfer]] = []
        """A heap of the transfers, each with the `progress` at which it ends and its number."""
        self.bits_per_s = 1
        self.sharers = 1
        """The rate of each connection is `bits_per_s / sharers`."""


class Shares:
    """The transfers that run on one lane, and their progress up to `at_ns`."""

    __slots__ = ("_groups", "at_ns", "next_end_ns", "used_bits_per_s")

    def __init__(self) -> None:
        self._groups: list[_Group] = []
        """In the order of their limits."""
        self.at_ns = 0
        self.next_end_ns = NEVER
        self.used_bits_per_s = 0

    def add(self, transfer: Transfer, nanobits: int, limit_bits_per_s: int) -> None:
        """Start a transfer at `at_ns`. It ends when each of its copies has carried `nanobits`."""
        groups = self._groups
        place = 0
        while place < len(groups) and groups[place].limit_bits_per_s < limit_bits_per_s:
            place += 1
        if place == len(groups) or groups[place].limit_bits_per_s != limit_bits_per_s:
            groups.insert(place, _Group(limit_bits_per_s))
        group = groups[place]
        group.connections += len(transfer.connections)
        heappush(group.ends, (group.progress + nanobits, transfer.number, transfer))

    def divide(self, bits_per_s: int) -> None:
        """Divide the lane's rate anew. Call this after every change, before time passes."""
        sharers = 0
        for group in self._groups:
            sharers += group.connections
        left = bits_per_s
        self.used_bits_per_s = 0
        self.next_end_ns = NEVER
        for group in self._groups:
            if group.limit_bits_per_s <= left // sharers:
                group.bits_per_s = group.limit_bits_per_s
                group.sharers = 1
                left -= group.limit_bits_per_s * group.connections
                sharers -= group.connections
                self.used_bits_per_s = bits_per_s - left
            else:
                group.bits_per_s = left
                group.sharers = sharers
                self.used_bits_per_s = bits_per_s
            missing = (group.ends[0][0] - group.progress) * group.sharers
            end_ns = self.at_ns + (-(-missing // group.bits_per_s) if missing > 0 else 0)
            if end_ns < self.next_end_ns:
                self.next_end_ns = end_ns

    def run_until(self, until_ns: int) -> list[Transfer]:
        """Advance time, to `next_end_ns` at most. Remove and return the transfers that end."""
        span_ns = until_ns - self.at_ns
        self.at_ns = until_ns
        if span_ns:
            for group in self._groups:
                group.progress += span_ns * group.bits_per_s // group.sharers
        ended: list[Transfer] = []
        if until_ns < self.next_end_ns:
            return ended
        for group in self._groups:
            while group.ends and group.ends[0][0] <= group.progress:
                ended.append(heappop(group.ends)[2])
                group.connections -= len(ended[-1].connections)
        if not all(group.ends for group in self._groups):
            self._groups = [group for group in self._groups if group.ends]
        return ended

    def remaining_work(self, now_ns: int) -> list[tuple[Transfer, int]]:
        """Return the running transfers, each with the amount that a copy still has to carry."""
        found: list[tuple[Transfer, int]] = []
        for group in self._groups:
            progress = group.progress + (now_ns - self.at_ns) * group.bits_per_s // group.sharers
            found += [(entry[2], max(0, entry[0] - progress)) for entry in sorted(group.ends)]
        return found

    def progress_of(self, transfer: Transfer, now_ns: int) -> tuple[int, int] | None:
        """Return the remaining work and the rate of one copy, or None if it is not running."""
        for group in self._groups:
            for entry in group.ends:
                if entry[2] is transfer:
                    since = (now_ns - self.at_ns) * group.bits_per_s // group.sharers
                    left = max(0, entry[0] - group.progress - since)
                    return left, group.bits_per_s // group.sharers or 1
        return None

    def fair_share_bits_per_s(self) -> int:
        """Return the rate of the connections that the lane itself limits, or else UNLIMITED."""
        for group in self._groups:
            if group.bits_per_s != group.limit_bits_per_s or group.sharers > 1:
                return group.bits_per_s // group.sharers or 1
        return UNLIMITED

    def clear(self) -> None:
        """Remove all transfers."""
        self._groups = []
        self.next_end_ns = NEVER
        self.used_bits_per_s = 0
