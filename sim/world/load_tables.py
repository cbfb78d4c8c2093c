"""A user's table of load over time: its keys, its extract, and the rates that a run replays."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import Annotated, Literal, NamedTuple

import numpy as np

from sim.inputs.cache import remembered
from sim.inputs.errors import TableErrors, error_at
from sim.inputs.extracts import ExtractForm, Reading, extract_account
from sim.inputs.source import LoadFile
from sim.settings.fields import Flag, Text, decimal, rate, settings
from sim.settings.quantities import DURATION

NS_NHZ = 10**18
"""The product of a time in nanoseconds and a rate in nanohertz that equals one arrival."""
MOST_NHZ = 10**7 * 10**9
_FOREVER_NS = 1 << 62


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


_KEYS = ("start", "end", "time_zone", "dates", "unit", "repeated", "interval_ns", "gaps")
_EXTRACT = ExtractForm("load", LoadWindow, (*_KEYS, "interpolation"))


@remembered
def read_load(source: LoadTable) -> LoadProfile:
    """Return the rates of a table's window in simulated time. Raises TableErrors."""
    window, account, _ = _read_window(source)
    rates_nhz = np.array(window.rates_nhz)
    if source.peak_nhz and rates_nhz.any():
        rates_nhz *= source.peak_nhz / rates_nhz.max()
    rates_nhz = np.rint(rates_nhz * ((source.scale_micro or 10**6) / 10**6))
    if rates_nhz.max() > MOST_NHZ:
        problem = f"the rate reaches {rates_nhz.max() / 1e9:,.0f} /s; the limit is 10,000,000 /s"
        raise TableErrors([error_at(source, 0, 0, problem)])
    times_ns = list(map(source.simulated_ns, window.edges_ns))
    origin = f"{source.short_name} {window.text}"
    profile = LoadProfile(times_ns, rates_nhz.astype(np.int64).tolist(), origin, *account)
    if not times_ns[-1] or not profile.integral(times_ns[-1]):
        raise TableErrors([error_at(source, 0, 0, f"there is no load {window.text}")])
    return profile


def load_reading(source: LoadTable) -> Reading:
    """Return what a result keeps of a table of load."""
    window, _, is_whole = _read_window(source)
    return _EXTRACT.reading(source, lambda _: window, is_whole=is_whole)


@remembered
def _read_window(source: LoadTable) -> tuple[LoadWindow, tuple[str, ...], bool]:
    """Return the window of a table, its account, and whether the file holds nothing else."""
    if (stored := _EXTRACT.stored(source)) is not None:
        return stored, extract_account(source), False
    from sim.world.load_reading import parse_window

    return parse_window(source)


def load_text(profile: LoadProfile, duration_ns: int) -> str:
    """Return what a run of some duration takes from a table, in one sentence."""
    rates_nhz = profile.mean_nhz(0, duration_ns), profile.highest_nhz(duration_ns)
    length = DURATION.approximate(profile.edges_ns[-1], 3)
    if duration_ns > profile.edges_ns[-1]:
        use = f"repeats it every {length}"
    elif duration_ns <= profile.edges_ns[1]:
        use = "ends within the first interval (raise `speed` to replay more)"
    else:
        use = f"covers {100 * duration_ns / profile.edges_ns[-1]:.3g} % of it"
    mean, most = (f"{float(f'{nhz / 1e9:.4g}'):,.12g} /s" for nhz in rates_nhz)
    return f"{profile.origin}; the run {use}, with a mean of {mean} and a peak of {most}"
