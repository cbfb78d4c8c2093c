"""When the clients' transactions were submitted, without a record for each of them."""

from __future__ import annotations

from array import array
from bisect import bisect_right

import numpy as np

from sim.engine.payload.base import Submissions
from sim.inputs.load import NS_NHZ, LoadProfile
from sim.world.chance import Chance

_RUN = 4_096
"""The number of consecutive Poisson arrivals whose total length is sampled at once."""
_PATTERNS = 32
_FINE_BITS = 48
_AHEAD = 1 << 16
"""`rate_after` looks ahead by at most this many transactions."""


class EvenArrivals:
    """Transactions that arrive whenever the integral of the rate reaches a whole number.

    A *load* is a value of that integral, times `NS_NHZ`.
    """

    def __init__(self, profile: LoadProfile) -> None:
        self.profile = profile

    def _load_at(self, count: int) -> int:
        """Return the load at which `count` transactions have arrived."""
        return count * NS_NHZ

    def _count_at(self, load: int) -> int:
        """Return how many transactions have arrived by a load."""
        return load // NS_NHZ

    def count(self, time_ns: int) -> int:
        """Return how many transactions have arrived by a time."""
        return self._count_at(self.profile.integral(time_ns))

    def time_ns(self, count: int) -> int:
        """Return the time, rounded down, by which `count` transactions have arrived."""
        return self.profile.time_ns(self._load_at(count))

    def rate_after(self, count: int) -> tuple[int, int]:
        """Return the rate after `count` transactions, and a higher count up to which it holds."""
        load = self._load_at(count)
        rate_nhz, until = self.profile.step_after(load)
        return rate_nhz, self._count_at(min(until, load + _AHEAD * NS_NHZ) - 1) + 1

    def submissions(self, first: int, count: int, step: int) -> list[Submissions]:
        """Return the times of `count` transactions: number `first` of all, and every `step`-th.

        There is one entry for each rate that the profile has meanwhile.
        """
        profile = self.profile
        found: list[Submissions] = []
        while count:
            begun = self._load_at(first + 1)
            first_ns = profile.time_ns(begun)
            if count == 1:
                return [*found, Submissions(first_ns, first_ns, 1)]
            _, next_rate_from = profile.step_after(begun - 1)
            taken = count
            if (ended := self._load_at(first + 1 + (count - 1) * step)) > next_rate_from:
                taken = (self._count_at(next_rate_from) - first - 1) // step + 1
                ended = self._load_at(first + 1 + (taken - 1) * step)
            found.append(Submissions(first_ns, profile.time_ns(ended), taken))
            first += taken * step
            count -= taken
        return found


class PoissonArrivals(EvenArrivals):
    """A Poisson process whose queries take the same time at any rate.

    The length of a run of `_RUN` arrivals has a gamma distribution. Given that length, the arrivals
    within it are sorted uniform samples, so every run can scale one of a few such patterns. For the
    same reason, the even spacing of a `Submissions` gives each transaction its expected time.
    """

    def __init__(self, profile: LoadProfile, chance: Chance) -> None:
        super().__init__(profile)
        self._random = random = chance.stream("clients/arrivals")
        inner = np.sort(random.integers(1, 1 << _FINE_BITS, (_PATTERNS, _RUN - 1)))
        self._patterns = [array("q", bytes(8) + row.tobytes()) for row in inner]
        """The places of a run's arrivals, from 0 to below 2**`_FINE_BITS`."""
        self._starts = [0]
        """The load at which each run begins."""
        self._runs: list[array[int]] = []
        """The pattern of each run."""

    def _add_run(self) -> None:
        self._starts.append(self._starts[-1] + int(self._random.gamma(_RUN) * NS_NHZ))
        self._runs.append(self._patterns[self._random.integers(_PATTERNS)])

    def _load_at(self, count: int) -> int:
        """Return the cumulative load at which arrival number `count` occurs."""
        run, place = divmod(count, _RUN)
        starts = self._starts
        while len(starts) <= run + 1:
            self._add_run()
        share = self._runs[run][place]
        return starts[run] - ((starts[run] - starts[run + 1]) * share >> _FINE_BITS)

    def _count_at(self, load: int) -> int:
        """Return the number of arrivals up to the cumulative load `load`."""
        starts = self._starts
        while starts[-1] <= load:
            self._add_run()
        run = bisect_right(starts, load) - 1
        share = ((load - starts[run]) << _FINE_BITS) // (starts[run + 1] - starts[run])
        return run * _RUN + bisect_right(self._runs[run], share) - 1
