"""The keys of a table of load, and the rates that a run replays."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import Annotated, Literal, NamedTuple

import numpy as np

from sim.inputs.source import DatedFile
from sim.settings.fields import Flag, Text, decimal, duration, rate, settings

NS_NHZ = 10**18
"""The product of a time in nanoseconds and a rate in nanohertz that equals one arrival."""
_FOREVER_NS = 1 << 62


@settings
class LoadFile(DatedFile):
    """The keys that say what the rows of a table of load mean."""

    unit: Literal["/s", "/min", "/h", "/d", "count", "counter", "request"] | None = None
    """What each value represents: a rate, the `count` of arrivals in its interval, or the reading
    of a monotonic `counter`. With `request`, each row is one arrival. Default: taken from the
    cells, header or format, and never guessed."""
    repeated: Literal["sum", "mean"] | None = None
    """How rows with the same timestamp are combined. Default: they are rejected."""
    interval_ns: Annotated[int, duration("1 ms", "366 d")] | None = None
    """The interval that each row covers, or the bin width for individual requests. Default: the
    typical spacing of the rows, or 1 s for requests."""
    gaps: Literal["hold", "zero", "spread"] | None = None
    """How to fill missing rows: hold the previous rate, assume no load, or spread the previous
    count over the gap. Default: `zero` for CloudWatch and wherever other series have rows,
    otherwise `hold`."""
    interpolation: Literal["step", "linear"] | None = None
    """Whether a rate holds until the next row, or ramps to that row's rate. Default: `step`."""


@settings
class LoadTable(LoadFile):
    """Arrival rates from a table with `time` and `value` columns, or from a Grafana, Prometheus,
    CloudWatch, Locust, JMeter or k6 export. Each value is the total load of all senders, and
    applies until the next timestamp."""

    kind: Literal["table"]
    end: Annotated[str, Text(60, what="a time")] | None = None
    """Timestamp in the table at which the window ends. Default: the end of the last interval."""
    repeat: Annotated[bool, Flag()] | None = None
    """Whether a run that is longer than the window repeats it. Default: such a run is rejected."""
    peak_nhz: Annotated[int, rate("0.001 /s", "10000000 /s")] | None = None
    """Scales the window to this peak rate. Default: the table's own rates."""
    scale_micro: Annotated[int, decimal("0.000001", "1000000000")] | None = None
    """Factor by which all rates are multiplied, after `peak`. Default: 1."""


class LoadProfile:
    """A rate that is constant between `edges_ns`, which begin at 0. After the last, it repeats.

    All arithmetic is in integers. `origin` says in words where the rates come from, and `account`
    how their table was read.
    """

    def __init__(
        self, edges_ns: Sequence[int], rates_nhz: Sequence[int], origin: str = "", *account: str
    ) -> None:
        self.edges_ns = edges_ns
        self.rates_nhz = rates_nhz
        self.origin = origin
        self.account = account
        lengths_ns = (end - begin for begin, end in pairwise(edges_ns))
        self._sums = [0, *accumulate(map(int.__mul__, lengths_ns, rates_nhz))]

    @classmethod
    def constant(cls, rate_nhz: int) -> LoadProfile:
        """Return the profile of an even stream."""
        return cls((0, _FOREVER_NS), (rate_nhz,))

    def integral(self, time_ns: int) -> int:
        """Return the arrivals up to a time, times `NS_NHZ`."""
        turns, time_ns = divmod(time_ns, self.edges_ns[-1])
        at = bisect_right(self.edges_ns, time_ns) - 1
        within = (time_ns - self.edges_ns[at]) * self.rates_nhz[at]
        return turns * self._sums[-1] + self._sums[at] + within

    def time_ns(self, integral: int) -> int:
        """Return the time, rounded down, at which `integral` reaches a value above 0."""
        turns, rest = divmod(integral - 1, self._sums[-1])
        at = bisect_left(self._sums, rest + 1) - 1
        within_ns = (rest + 1 - self._sums[at]) // self.rates_nhz[at]
        return turns * self.edges_ns[-1] + self.edges_ns[at] + within_ns

    def step_after(self, integral: int) -> tuple[int, int]:
        """Return the rate just after `integral` reaches a value, and the value at its next step."""
        turns, rest = divmod(integral, self._sums[-1])
        at = bisect_right(self._sums, rest) - 1
        return self.rates_nhz[at], turns * self._sums[-1] + self._sums[at + 1]

    def mean_nhz(self, begin_ns: int, end_ns: int) -> float:
        """Return the mean rate between two times."""
        return (self.integral(end_ns) - self.integral(begin_ns)) / (end_ns - begin_ns)

    def highest_mean_nhz(self, span_ns: int) -> float:
        """Return the highest mean of any period of this length. It begins or ends at an edge."""
        edges = np.array(self.edges_ns, float)
        sums = np.array(self._sums, float)
        begins = np.concatenate([edges, edges - span_ns])
        turns, within = np.divmod([begins, begins + span_ns], edges[-1])
        before, after = turns * sums[-1] + np.interp(within, edges, sums)
        return float((after - before).max() / span_ns)

    def highest_nhz(self, end_ns: int) -> int:
        """Return the highest rate before a time."""
        return max(self.rates_nhz[: bisect_left(self.edges_ns, end_ns)])


class LoadWindow(NamedTuple):
    """The unscaled rates between `edges_ns`, in the table's time since the start of the window."""

    edges_ns: list[int]
    rates_nhz: list[float]
    text: str
