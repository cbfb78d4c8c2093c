"""A user's table of load over time: its keys, how it is read, and the rates that a run replays."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate, pairwise
from typing import Annotated, Literal

import numpy as np
from numpy.typing import NDArray

from sim.settings.fields import Text, decimal, rate, settings
from sim.settings.quantities import DURATION, RATE, plural
from sim.settings.table_files import CellTable, folded, read_table, remembered
from sim.settings.table_numbers import header_unit
from sim.settings.table_times import DatedFile, TimeReader

NS_NHZ = 10**18
"""The product of a time in nanoseconds and a rate in nanohertz that equals one arrival."""
MOST_NHZ = 10**7 * 10**9
ROLES = {
    "time": ("time", "timestamp", "date time", "date", "ts", "t", "elapsed", "start"),
    "value": (
        *("value", "rate", "count", "load", "requests", "transactions", "messages"),
        *("rps", "tps", "qps"),
    ),
    "series": ("series",),
}
_FOREVER_NS = 1 << 62


@settings
class LoadTable(DatedFile):
    """Arrivals at the rates of a table with the columns `time` and `value`, a Grafana export or the
    result of a Prometheus range query. A value is the load of all senders together, and holds from
    its time to the next."""

    kind: Literal["table"]
    unit: Literal["/s", "/min", "/h", "/d", "count", "counter"] | None = None
    """What a value is: a rate, the `count` of arrivals in its interval, or the reading of a
    `counter` that only grows. Default: what the cells or the header say. It is never guessed."""
    end: Annotated[str, Text(60, what="a time")] | None = None
    """The time in the table at which the window ends. A longer run repeats the window. Default: the
    end of the table's last interval."""
    peak_nhz: Annotated[int, rate("0.001 /s", "10000000 /s")] | None = None
    """Scales the window so that this is its highest rate. Default: the rates of the table."""
    scale_micro: Annotated[int, decimal("0.000001", "1000000000")] | None = None
    """Factor by which all rates are multiplied, after `peak`. Default: 1."""
    repeated: Literal["sum", "mean"] | None = None
    """How rows with the same time are combined. Default: they are refused."""


class LoadProfile:
    """A rate that is constant between `edges_ns`, which begin at 0. After the last, it repeats.

    All arithmetic is in integers. `origin` says in words where the rates come from.
    """

    def __init__(self, edges_ns: Sequence[int], rates_nhz: Sequence[int], origin: str = "") -> None:
        self.edges_ns, self.rates_nhz, self.origin = edges_ns, rates_nhz, origin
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

    def highest_nhz(self, end_ns: int) -> int:
        """Return the highest rate before a time."""
        return max(self.rates_nhz[: bisect_left(self.edges_ns, end_ns)])


@dataclass(frozen=True, slots=True)
class _Steps:
    """Rates that hold between `edges_ns`, in the time of the table."""

    edges_ns: NDArray[np.int64]
    rates_nhz: NDArray[np.float64]
    gaps: int = 0

    def at(self, times_ns: NDArray[np.int64]) -> NDArray[np.float64]:
        """Return the rate at each time, which is 0 outside the edges."""
        return np.pad(self.rates_nhz, 1)[np.searchsorted(self.edges_ns, times_ns, "right")]


@remembered
def read_load(source: LoadTable) -> LoadProfile:
    """Return the rates of a table's window in simulated time. Raises TableErrors."""
    table = read_table(source, ROLES)
    column = table.need("time")
    clock = TimeReader(table, source, [column])
    series = _series(table, source, column, clock)
    edges_ns = np.unique(np.concatenate([each.edges_ns for each in series]))
    first_ns, last_ns = int(edges_ns[0]), int(edges_ns[-1])
    start_ns = clock.stated_ns("start", source.start, first_ns)
    end_ns = clock.stated_ns("end", source.end, last_ns)
    window = f"from {clock.text(start_ns)} to {clock.text(end_ns)}"
    if not first_ns <= start_ns < end_ns <= last_ns:
        whole = f"from {clock.text(first_ns)} to {clock.text(last_ns)}"
        table.fail(f"the window {window} is empty or not within the table, which lasts {whole}")
    begins_ns = np.append(start_ns, edges_ns[(edges_ns > start_ns) & (edges_ns < end_ns)])
    rates_nhz = np.zeros(len(begins_ns))
    for each in series:
        rates_nhz += each.at(begins_ns)
    if source.peak_nhz and rates_nhz.any():
        rates_nhz *= source.peak_nhz / rates_nhz.max()
    rates_nhz = np.rint(rates_nhz * ((source.scale_micro or 10**6) / 10**6))
    if rates_nhz.max() > MOST_NHZ:
        table.fail(f"the rate reaches {rates_nhz.max() / 1e9:,.0f} /s; at most 10,000,000 /s")
    origin = f"{source.short_name} {window}" + (
        f", the sum of {len(series)} series" if len(series) > 1 else ""
    )
    if gaps := sum(each.gaps for each in series):
        origin += f" (the rate before a gap holds through it; the table has {plural(gaps, 'gap')})"
    times_ns = [source.simulated_ns(each - start_ns) for each in (*begins_ns.tolist(), end_ns)]
    profile = LoadProfile(times_ns, rates_nhz.astype(np.int64).tolist(), origin)
    if not times_ns[-1] or not profile.integral(times_ns[-1]):
        table.fail(f"there is no load {window}")
    return profile


def _series(table: CellTable, source: LoadTable, column: str, clock: TimeReader) -> list[_Steps]:
    """Return the rates of each series of a table."""
    times_ns = np.array([-1 if time is None else time for time in clock.times_ns(column)], np.int64)
    named = table.find("series")
    values, unit = _values(table, source)
    is_blank = np.array([text is None for text in table.texts(column)])
    table.complain_all(column, is_blank & ~np.isnan(values), "")
    table.check()
    members: dict[str | None, list[int]] = {}
    names = table.texts(named) if named else [None] * len(table)
    for row in np.flatnonzero(~np.isnan(values)).tolist():
        members.setdefault(names[row], []).append(row)
    found = []
    for rows in members.values():
        stamps_ns, at, counts = np.unique(times_ns[rows], return_inverse=True, return_counts=True)
        if counts.max() > 1 and source.repeated is None:
            row = rows[np.flatnonzero(at == np.argmax(counts > 1))[1]]
            advice = "add `repeated: sum` or `repeated: mean`"
            table.complain(row, column, f"an earlier row has this time too; {advice}")
            table.check()
        merged = np.bincount(at, values[rows]) / (counts if source.repeated == "mean" else 1)
        found += [_steps(stamps_ns, merged, unit)] if len(stamps_ns) > 1 else []
    if not found:
        table.fail("a load needs values at two times or more")
    return found


def _values(table: CellTable, source: LoadTable) -> tuple[NDArray[np.float64], str | None]:
    """Return the values, with rates in nanohertz, and their `unit`."""
    column = table.find("value")
    if column is None:
        numeric = [each for each in table.others() if table.words(each) <= len(table) // 2]
        column = numeric[0] if len(numeric) == 1 else table.need("value")
    unit: str | None = source.unit or ("count" if folded(column) == "count" else None)
    if unit in ("count", "counter"):
        values = table.floats(column)
    else:
        unit = unit or header_unit(column, RATE) or header_unit(table.title, RATE)
        advice = "add `unit: /s` for rates, or `unit: count` for the arrivals in each interval"
        values = table.amounts(column, RATE, unit, advice=advice)
    table.complain_all(column, values < 0, "is negative")
    return values, unit


def _steps(stamps_ns: NDArray[np.int64], values: NDArray[np.float64], unit: str | None) -> _Steps:
    """Return the rates of one series. The usual interval is the median of the intervals."""
    lengths_ns = np.diff(stamps_ns)
    if unit == "counter":
        # A counter that falls was reset, and has counted from 0 since.
        counts = np.where(np.diff(values) < 0, values[1:], np.diff(values))
        return _Steps(stamps_ns, counts * 1e18 / lengths_ns)
    usual_ns = int(np.sort(lengths_ns)[(len(lengths_ns) - 1) // 2])
    lengths_ns = np.append(lengths_ns, usual_ns)
    is_gap = lengths_ns > 1.5 * usual_ns
    if unit == "count":
        values = values * 1e18 / np.where(is_gap, usual_ns, lengths_ns)
    return _Steps(np.append(stamps_ns, stamps_ns[-1] + usual_ns), values, int(is_gap.sum()))


def load_text(profile: LoadProfile, duration_ns: int) -> str:
    """Return what a run of some duration takes from a table, in one sentence."""
    rates_nhz = profile.mean_nhz(0, duration_ns), profile.highest_nhz(duration_ns)
    length = DURATION.approximate(profile.edges_ns[-1], 3)
    if duration_ns > profile.edges_ns[-1]:
        use = f"repeats every {length}"
    elif duration_ns <= profile.edges_ns[1]:
        use = "ends within the first interval (`speed` replays more)"
    else:
        use = f"covers {100 * duration_ns / profile.edges_ns[-1]:.3g} % of it"
    mean, most = (f"{float(f'{nhz / 1e9:.4g}'):,.12g} /s" for nhz in rates_nhz)
    return f"{profile.origin}; the run {use}, at {mean} on average and {most} at most"
