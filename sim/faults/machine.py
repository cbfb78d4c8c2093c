"""A validator's disk and local clock, which faults can impair.

The disk decides how long a write of consensus state takes and whether it succeeds. A vote is sent
only after it has been persisted, and a failed write is repeated as soon as possible. The engine
decides when faults start and what is written.
"""

from __future__ import annotations

from sim.protocol.units import PPM
from sim.world.chance import mix


class FaultyDisk:
    """The disk of one validator. `key` seeds the random numbers that decide which writes fail."""

    __slots__ = ("_failing", "_filled", "_free_ns", "_key", "_slow", "_writes", "has_failed")

    def __init__(self, key: int) -> None:
        self._key = key
        self._slow: list[int] = []
        self._failing: list[int] = []
        self._filled = 0
        self._free_ns = 0
        self._writes = 0
        self.has_failed = False
        """Whether any write has failed."""

    @property
    def sound(self) -> bool:
        """Whether no disk fault is active."""
        return not (self._slow or self._failing or self._filled)

    @property
    def full(self) -> bool:
        return self._filled > 0

    @property
    def never_writes(self) -> bool:
        """Whether every write fails."""
        return self._filled > 0 or PPM in self._failing

    def slow(self, write_ns: float, *, on: bool) -> None:
        """Make every write take `write_ns`, or undo that. The slowest active fault applies."""
        switch(self._slow, round(write_ns), on)

    def fail(self, share_ppm: int, *, on: bool) -> None:
        """Make a share of the writes fail, or undo that. The largest active share applies."""
        switch(self._failing, share_ppm, on)

    def fill(self, *, on: bool) -> None:
        """Make every write fail because the disk is full, or undo that."""
        self._filled += 1 if on else -1

    def write(self, now_ns: int) -> int | None:
        """Submit a write. Return the time at which it is durable, or None if it fails."""
        self._writes += 1
        share = max(self._failing, default=0)
        if self._filled or (share and (mix(self._key, self._writes) >> 32) * PPM >> 32 < share):
            self.has_failed = True
            return None
        self._free_ns = max(now_ns, self._free_ns) + max(self._slow, default=0)
        return self._free_ns

    def durable_ns(self, now_ns: int) -> int:
        """Return the time at which all submitted writes are durable."""
        return max(now_ns, self._free_ns)

    def crash(self, now_ns: int) -> None:
        """Discard the writes in progress, because the validator has crashed."""
        self._free_ns = min(self._free_ns, now_ns)


def switch(in_force: list[int], value: int, on: bool) -> None:
    """Add a fault's value to the list of active ones if `on` is True, or else remove it."""
    if on:
        in_force.append(value)
    else:
        in_force.remove(value)


class LocalClock:
    """A validator's local clock, which may be offset from true time and may drift.

    Times are integer nanoseconds. The clock gains `rate_ppm` nanoseconds per million. A skew is
    identified by its step and rate, which must be given again to end it.
    """

    __slots__ = ("_in_force", "_local_ns", "_since_ns", "rate_ppm")

    def __init__(self) -> None:
        self._since_ns = 0
        self._local_ns = 0
        self.rate_ppm = 0
        self._in_force: list[tuple[int, int]] = []

    @property
    def true(self) -> bool:
        """Whether the clock shows the true time, because no skew is active."""
        return not self._in_force

    def local_ns(self, now_ns: int) -> int:
        """Return the clock's reading at a true time that is not before its last change."""
        passed = now_ns - self._since_ns
        return self._local_ns + passed + passed * self.rate_ppm // PPM

    def true_ns(self, local_ns: int) -> int:
        """Return the first true time at which the clock reads `local_ns`, at its current rate."""
        ahead = local_ns - self._local_ns
        return self._since_ns + -(-ahead * PPM // (PPM + self.rate_ppm))

    def change(self, now_ns: int, step_ns: int, rate_ppm: int, *, on: bool) -> None:
        """Start or end a skew at `now_ns`. When the last skew ends, the clock shows true time."""
        shown = self.local_ns(now_ns)
        terms = (step_ns, rate_ppm)
        if on:
            self._in_force.append(terms)
            shown += step_ns
        else:
            self._in_force.remove(terms)
            shown -= step_ns
        self._since_ns = now_ns
        self._local_ns = shown if self._in_force else now_ns
        self.rate_ppm = max(1 - PPM, sum(rate for _, rate in self._in_force))
