"""A validator's disk and clock, which faults can impair.

Owns: what a write of the validator's own state costs and whether it succeeds; what the validator
takes for the time. A validator persists what it votes before the vote may leave; state that could
not be written is written as soon as it can be. Must not know: when faults begin, what the state
means, the event loop.
"""

from __future__ import annotations

from sim.protocol.units import PPM
from sim.world.chance import mix


class Disk:
    """The disk of one validator. `key`: of the draws that decide which writes fail."""

    __slots__ = ("_failing", "_filled", "_free_ns", "_key", "_slow", "_writes")

    def __init__(self, key: int) -> None:
        self._key = key
        self._slow: list[int] = []
        self._failing: list[int] = []
        self._filled = 0
        self._free_ns = 0
        self._writes = 0

    @property
    def sound(self) -> bool:
        """Whether no fault is on and nothing waits for it."""
        return not (self._slow or self._failing or self._filled)

    @property
    def full(self) -> bool:
        return self._filled > 0

    @property
    def never_writes(self) -> bool:
        """Whether every write fails."""
        return self._filled > 0 or PPM in self._failing

    def slow(self, write_ns: int, *, on: bool) -> None:
        """Make every write take `write_ns`, or end that; the slowest of those in force holds."""
        switch(self._slow, write_ns, on)

    def fail(self, share_ppm: int, *, on: bool) -> None:
        """Make a share of the writes fail, or end that; the largest of those in force holds."""
        switch(self._failing, share_ppm, on)

    def fill(self, *, on: bool) -> None:
        """Make every write fail, or end that."""
        self._filled += 1 if on else -1

    def write(self, now_ns: int) -> int | None:
        """Return when a write that is handed in now is durable; None where it fails."""
        self._writes += 1
        if self._filled:
            return None
        share = max(self._failing, default=0)
        if share and (mix(self._key, self._writes) >> 32) * PPM >> 32 < share:
            return None
        self._free_ns = max(now_ns, self._free_ns) + max(self._slow, default=0)
        return self._free_ns

    def durable_ns(self, now_ns: int) -> int:
        """Return when all that has been handed in is durable."""
        return max(now_ns, self._free_ns)

    def crash(self, now_ns: int) -> None:
        """Lose the writes that are under way: their validator has crashed."""
        self._free_ns = min(self._free_ns, now_ns)


def switch(in_force: list[int], value: int, on: bool) -> None:
    """Add the strength of a fault that begins to those in force, or remove it."""
    if on:
        in_force.append(value)
    else:
        in_force.remove(value)


class LocalClock:
    """What a validator takes for the time: true time, offset, and a rate since the last change.

    All in integer ns; `rate_ppm` is what it gains in 10**6 ns. A skew ends by its step and rate.
    """

    __slots__ = ("_in_force", "_local_ns", "_since_ns", "rate_ppm")

    def __init__(self) -> None:
        self._since_ns = 0
        self._local_ns = 0
        self.rate_ppm = 0
        self._in_force: list[tuple[int, int]] = []

    @property
    def true(self) -> bool:
        """Whether it shows the true time and keeps it."""
        return not self._in_force

    def local_ns(self, now_ns: int) -> int:
        """Return what it shows at a true time not before its last change."""
        passed = now_ns - self._since_ns
        return self._local_ns + passed + passed * self.rate_ppm // PPM

    def true_ns(self, local_ns: int) -> int:
        """Return the first true time at which it shows `local_ns` or more, as it runs now."""
        ahead = local_ns - self._local_ns
        return self._since_ns + -(-ahead * PPM // (PPM + self.rate_ppm))

    def change(self, now_ns: int, step_ns: int, rate_ppm: int, *, on: bool) -> None:
        """Begin or end a skew at `now_ns`; the end of the last one sets the clock right."""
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
