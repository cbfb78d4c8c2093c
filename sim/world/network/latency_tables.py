"""A user's table of latencies: its keys, how it is read, and how its missing pairs are filled.

The table is a square matrix or a list of pairs. Its places become regions of the scenario.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Annotated, Any, Literal, NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.readers.table.extracts import ExtractForm, Reading, extract_account
from sim.readers.table.files import CellTable, TableFile, choose, folded, read_table, remembered
from sim.readers.table.glued_words import separate_words
from sim.readers.table.rows import flow_text, is_summary
from sim.readers.table.settings import STATISTIC_COLUMNS, check_one_setting, statistic_in
from sim.readers.table.units import BRACKETS, BYTE_RATES, header_unit, notation
from sim.settings.document import Scalar
from sim.settings.fields import OneOf, decimal, settings
from sim.settings.quantities import BANDWIDTH, DURATION, FINE_SHARE, Dimension
from sim.settings.spellings import NO, YES, one_of
from sim.world.network import regions
from sim.world.network.jitter import (
    FIXED_POINT_BITS,
    SIGMA_PERMILLE,
    shape_table,
    standard_quantile,
)
from sim.world.network.paths import (
    F64,
    LATEST_EDITION,
    PlaceMatrix,
    built_in,
    nearest,
    usual_p99_ns,
)
from sim.world.network.regions import Region

Measures: TypeAlias = Literal["round_trip", "one_way"]

MAX_PLACES = 2_000
LONGEST_NS = 600 * 10**9
_DELAY = ("rtt", "round trip", "round trip time", "one way", "one way delay", "latency", "delay")
_PERCENTILES = (99, 95, 90)


def delay_names(*words: str) -> tuple[str, ...]:
    """Return the usual names of a statistic of delays, such as `p50`, `rtt_p50` and `p50 rtt`."""
    forms = (name for word in words for of in _DELAY for name in (f"{of} {word}", f"{word} {of}"))
    return (*words, *forms)


ROLES = {
    "from": ("from", "source", "src", "origin", "from region", "source region", "src region"),
    "to": (
        *("to", "destination", "dst", "dest", "target"),
        *("to region", "destination region", "dst region"),
    ),
    "delay": (
        *delay_names("p50", "median"),
        *_DELAY,
        *delay_names("avg", "mean", "average"),
        "ping",
    ),
    **{f"p{percent}": delay_names(f"p{percent}") for percent in _PERCENTILES},
    "jitter": delay_names("jitter", "stddev", "stdev", "std", "mdev"),
    "loss": ("loss", "packet loss", "loss rate"),
    "bandwidth": ("bandwidth", "throughput", "bw"),
}
PLACE_ROLES = {
    "name": ("name", "place", "region", "city", "location", "id"),
    "latitude": ("latitude", "lat"),
    "longitude": ("longitude", "lon", "lng", "long"),
}
_PATTERNS: dict[Measures, str] = {
    "round_trip": r"(?<![a-z])(rt[td]s?|round.?trip(?:s|times?)?"
    r"|(?:(?:two|2).?way|rt).?(?:delay|latency)|(?:delay|latency).?(?:(?:two|2).?way|rt))(?![a-z])",
    "one_way": r"(?<![a-z])(owd|one.?way|1.?way)(?![a-z])",
}
LOSS = replace(FINE_SHARE, units={**FINE_SHARE.units, "fraction": FINE_SHARE.units["%"] * 100})


class _BandwidthUnit(OneOf):
    """A unit of bits or bytes per second. Letter case matters: `Mb/s` is not `MB/s`."""

    def minds_case(self) -> bool:
        return True

    def spelled(self, value: Scalar) -> Scalar:
        """Return the canonical name of a bandwidth unit, or the value itself if it is unknown."""
        if not isinstance(value, str):
            return value
        stated = notation(one_of(value, BANDWIDTH.units))
        scale = None if stated.nouns else stated.scale(BANDWIDTH)
        return next((it for it in self.names if notation(it).scale(BANDWIDTH) == scale), value)


BANDWIDTH_UNIT = _BandwidthUnit((*BANDWIDTH.units, *BYTE_RATES), "unit of bandwidth")


@settings
class TailTable(TableFile):
    """A second table of the same kind and unit, with a high percentile of each delay."""

    percentile_micro: Annotated[int, decimal("60", "99.9")]
    """The percentile that the table holds, such as 90."""


@settings
class LatencyTable(TableFile):
    """Delays from a custom table: a square matrix, or a list of pairs with the columns `from`, `to`
    and `delay`, and optionally `p90`, `p95`, `p99` or `jitter`, `loss` and `bandwidth`."""

    kind: Literal["table"]
    measures: Measures | None = None
    """Whether the values are round-trip times or one-way delays. Default: taken from a word such as
    `rtt` in the header, title or file name, and never guessed."""
    unit: Literal["s", "ms", "us", "ns"] | None = None
    """Unit of the delays. Default: the unit in the cells, the header or the title."""
    loss_unit: Annotated[str, OneOf(tuple(LOSS.units), "unit of loss")] | None = None
    """Unit of the `loss` column. Default: the unit in the cells or the header."""
    bandwidth_unit: Annotated[str, BANDWIDTH_UNIT] | None = None
    """Unit of the `bandwidth` column. Default: the unit in the cells or the header."""
    tail: TailTable | None = None
    """A second table with a high percentile, which sets the jitter. Default: the columns of the
    table, or else a p99 of 1.051 times the median."""
    places: TableFile | None = None
    """A table with the `name`, `latitude` and `longitude` of places. Default: only built-in regions
    and those in `network.regions` have coordinates."""
    missing: Literal["fill", "refuse"] | None = None
    """What to do if the table lacks a required pair in both directions. `fill` takes the built-in
    value, or else the shortest path through a third location. Default: `fill`."""


@dataclass(frozen=True, eq=False)
class Latencies:
    """The content of a table by [source, destination], as round trips, with NaN where it has none.

    `repeated` counts the pairs that a list has several times. They get the median of their rows.
    """

    names: tuple[str, ...]
    measures: Measures
    p50_ns: F64
    p99_ns: F64
    loss_ppb: F64 | None = None
    bits_per_s: F64 | None = None
    repeated: int = 0
    account: tuple[str, ...] = ()
    is_whole: bool = False
    """Whether the file holds nothing else."""

    @cached_property
    def _rows(self) -> Mapping[str, int]:
        return {key: row for row, name in enumerate(self.names) for key in (_key(name), name)}

    def row(self, text: str) -> int:
        """Return the row of the place that a text names in any spelling, or -1."""
        return self._rows.get(text, self._rows.get(_key(place_name(text)), -1))


def place_name(text: str) -> str:
    """Return the built-in region that a text names, or else the text as the name of a region.

    `us-east-1`, `EU (Ireland) eu-west-1` and `East US` are built-in regions. A city is not, since
    several regions may be in it.
    """
    last = re.split(r"[ (]", text.lower().rstrip(")"))[-1]
    names = last, f"aws:{last}", f"gcp:{last}", f"az:{folded(text)}", f"az:{last}"
    return next((name for name in names if name in regions.known_regions()), text.replace("/", "-"))


def _key(name: str) -> str:
    """Return the normalised lookup key of a place name. `us-east-1` is not `us-east1`."""
    return name if name in regions.known_regions() else folded(name) or name


class _StoredLatencies(NamedTuple):
    """`Latencies` as an extract holds them: each matrix by its field, with None for NaN."""

    names: tuple[str, ...]
    measures: Measures
    matrices: dict[str, list[list[float | None]]]
    repeated: int

    @classmethod
    def of(cls, found: Latencies, _: object) -> _StoredLatencies:
        """Return latencies in storable form: nested lists, with None in place of NaN."""
        matrices = {
            name: np.where(np.isnan(values), np.array(None), values).tolist()
            for name in ("p50_ns", "p99_ns", "loss_ppb", "bits_per_s")
            if (values := getattr(found, name)) is not None
        }
        return cls(found.names, found.measures, matrices, found.repeated)


class _Reads(NamedTuple):
    """A file of delays, and the table whose keys give their meaning."""

    delays: TableFile
    keyed: LatencyTable


_Places: TypeAlias = dict[str, tuple[int, int]]
_OF_DELAYS = ExtractForm(
    "latencies", _StoredLatencies, ("measures", "unit", "loss_unit", "bandwidth_unit")
)
_OF_PLACES = ExtractForm("places", _Places)


def latency_readings(source: LatencyTable) -> Iterator[Reading]:
    """Yield the records that a result stores of a latency table, its `tail` and its `places`."""
    for reads, found in _read_files(source):
        stored = partial(_StoredLatencies.of, found)
        yield _OF_DELAYS.reading(reads.delays, stored, is_whole=found.is_whole, keyed=reads.keyed)
    if source.places is not None:
        places, is_whole = _read_places(source.places)
        yield _OF_PLACES.reading(source.places, lambda _: places, is_whole=is_whole)


@remembered
def _read_files(source: LatencyTable) -> list[tuple[_Reads, Latencies]]:
    """Return the content of a table, followed by that of its `tail` if it has one."""
    files = [(_Reads(source, source), found := _read(source, source))]
    if source.tail is not None:
        reads = _Reads(source.tail, replace(source, measures=found.measures))
        files.append((reads, _read(*reads)))
    return files


@remembered
def read_latencies(source: LatencyTable) -> Latencies:
    """Return the content of a table of latencies. Raises TableErrors."""
    found, *tails = (each for _, each in _read_files(source))
    if source.tail is None:
        return found
    (tail,) = tails
    rows = np.array([tail.row(name) for name in found.names])
    high_ns = _submatrix(tail.p50_ns, rows)
    p99_ns = _p99_ns(found.p50_ns, high_ns, source.tail.percentile_micro / 1e6)
    p99_ns = np.where(np.isnan(p99_ns), found.p99_ns, p99_ns)
    return replace(found, p99_ns=p99_ns, account=found.account + tail.account)


def read_places(source: TableFile) -> Mapping[str, tuple[int, int]]:
    """Return the coordinates of places in microdegrees, by `_key`. Raises TableErrors."""
    return _read_places(source)[0]


@remembered
def _read_places(source: TableFile) -> tuple[_Places, bool]:
    """Return the places of a table, and whether it holds nothing else."""
    if (stored := _OF_PLACES.stored(source)) is not None:
        return stored, False
    table = read_table(source, PLACE_ROLES)
    column = table.need("name")
    found: dict[str, tuple[int, int]] = {}
    for row, (name, at) in enumerate(zip(table.texts(column), coordinates(table), strict=True)):
        if name and at and found.setdefault(_key(place_name(name)), at) != at:
            table.complain(row, column, f"`{name}` has different coordinates in an earlier row")
    table.check()
    return found, table.is_whole()


def coordinates(table: CellTable, advice: str = "") -> list[tuple[int, int] | None]:
    """Return the latitude and longitude of each row in microdegrees, or None if it has none."""
    degrees = []
    for role, most in (("latitude", 90), ("longitude", 180)):
        column = table.need(role)
        degrees.append(table.floats(column))
        table.complain_all(column, abs(degrees[-1]) > most, f"is beyond {most} degrees{advice}")
    # Databases of addresses put unknown places at 0, 0.
    return [
        (round(north * 1e6), round(east * 1e6))
        if np.isfinite(north + east) and (north or east)
        else None
        for north, east in zip(*degrees, strict=True)
    ]


def locate_place(source: LatencyTable, name: str) -> Region | None:
    """Return a place with the coordinates that `places` gives it, or None."""
    at = read_places(source.places).get(_key(name)) if source.places else None
    return None if at is None else regions.custom_region(name, *at)


def _read(file: TableFile, source: LatencyTable) -> Latencies:
    """Read latencies from a stored extract, a list of pairs or a matrix. Raises TableErrors."""
    if (stored := _OF_DELAYS.stored(file, source)) is not None:
        matrices: dict[str, Any] = {k: np.array(v, float) for k, v in stored.matrices.items()}
        matrices |= {"repeated": stored.repeated, "account": extract_account(file)}
        return Latencies(stored.names, stored.measures, **matrices)
    table = read_table(file, ROLES)
    is_list = table.find("from") and table.find("to")
    found = _read_pairs(table, source) if is_list or file.columns else _read_matrix(table, source)
    if np.isnan(found.p50_ns).all():
        table.check()
        table.fail("no delay is above zero")
    table.check()
    remarks = table.unused() if is_list or file.columns else []
    is_whole = found.is_whole or table.is_whole()
    return replace(found, account=table.account(*remarks), is_whole=is_whole)


def _read_matrix(table: CellTable, source: LatencyTable) -> Latencies:
    """Read a matrix, whose rows are the sources. Its column of names is the first or the last."""
    words = {at: table.words(table.headers[at]) for at in (0, -1)}
    corner = table.headers[0 if words[0] >= words[-1] else -1]
    extremes = (
        at for at, name in enumerate(table.texts(corner)) if folded(name or "") in ("min", "max")
    )
    table.leave_out(extremes, "of totals")
    table.check_known(corner)
    sources = table.texts(corner)
    columns = [each for each in table.headers if each != corner]
    keys = {_key(place_name(name)) for name in sources if name}
    shared = {column for column in columns if _key(place_name(_bare(column))) in keys}
    # A column of remarks is not a place.
    columns = [each for each in columns if each in shared or not table.has_only_words(each)]
    columns = [each for each in columns if not (is_summary(each) or folded(each) in ("min", "max"))]
    if not shared and (len(keys) > 1 or not columns or table.find("delay")):
        table.fail(
            "expected a matrix with the same places in its header and its first column, or a list "
            "of pairs with the columns `from`, `to` and `delay`, which you can map with `columns`"
        )
    names, (rows, ends) = _index_places(table, sources, list(map(_bare, columns)))
    for row in np.setdiff1d(np.arange(len(rows)), np.unique(rows, return_index=True)[1]).tolist():
        if sources[row]:
            table.complain(row, corner, f"duplicate row for `{sources[row]}`")
    table.complain_all(corner, rows < 0, "")
    if len(np.unique(ends)) < len(ends):
        twice = np.bincount(ends).argmax()
        table.fail(f"the header has `{names[twice]}` twice")
    measures = _measures(table, source, corner)
    above = f"{table.title}; {corner}"
    _check_usual(table, table.stated_unit("delay") or above, "units: {delay: ms}")
    units = {notation(each, is_header=True).of for each in columns if _bare(each) != each}
    if len(units) > 1:
        table.fail("the columns have different units; write the unit in each cell")
    above = f"({columns[0].removeprefix(_bare(columns[0]))})" if units else above
    p50_ns = np.full((len(names), len(names)), np.nan)
    unit = table.stated_unit("delay") or source.unit
    values = _delays_ns(table, columns, unit, above, 1 + (measures == "one_way"))
    p50_ns[np.ix_(rows, ends)] = values.reshape(len(columns), -1).T
    if re.search(r"(?i)\b(?:to|dst|dest\w*|target) ?[\\/] ?(?:from|src|source)\b", corner):
        table.remarks.append("rows are read as destinations, following the corner cell")
        p50_ns = p50_ns.T.copy()
    is_whole = table.is_whole(corner, *columns)
    return Latencies(names, measures, p50_ns, usual_p99_ns(p50_ns), is_whole=is_whole)


def _read_pairs(table: CellTable, source: LatencyTable) -> Latencies:
    """Read a list of pairs."""
    ends = table.need("from"), table.need("to")
    names, (rows, columns) = _index_places(table, *map(table.texts, ends))
    for end, numbers in zip(ends, (rows, columns), strict=True):
        table.complain_all(end, numbers < 0, "")
    high = next(((p, found) for p in _PERCENTILES if (found := table.find(f"p{p}"))), None)
    jitter, loss, bandwidth = (table.find(role) for role in ("jitter", "loss", "bandwidth"))
    only = table.others()[0] if len(table.headers) == 3 and table.others() else None
    delay = table.find("delay") or (only and table.take("delay", only)) or table.need("delay")
    if table.has_only_words(delay):
        for other in (each for each in table.others() if not table.words(each)):
            table.fail(f"`{delay}` has no numbers; {choose('delay', other)}")
    if "delay" not in (table.source.columns or {}):
        kinds = (each for each in table.others() if folded(each) in STATISTIC_COLUMNS)
        named = {cell for each in kinds if each not in table.filtered for cell in table.texts(each)}
        of_all = statistic_in(named.pop() or "") if len(named) == 1 else ""
        text = f"{table.title}; {delay}; {of_all}"
        _check_usual(table, text, f"columns: {{delay: {flow_text(delay)}}}")
    measures, trips = _measures_by_row(table, source, delay)
    p50_ns = _delays_ns(table, delay, source.unit, table.title, trips)
    p99_ns = usual_p99_ns(p50_ns)
    if column := high[1] if high else jitter:
        unit = None if table.heading(column).has_unit else table.stated_unit(delay) or source.unit
        usual = header_unit(delay, DURATION) or table.title
        own = None if source.measures else measures_in(column)
        trips = trips if own is None else np.full(len(table), 1 + (own == "one_way"))
        values = _delays_ns(table, column, unit, f"({usual})", trips, 0)
        if high:
            table.complain_all(column, values < p50_ns, f"is less than `{delay}`")
            stated_ns = _p99_ns(p50_ns, values, high[0])
        else:
            stated_ns = np.rint(p50_ns + values * (1 << FIXED_POINT_BITS) / np.std(shape_table()))
        p99_ns = np.where(np.isnan(stated_ns), p99_ns, stated_ns)
    cells = np.maximum(rows, 0) * len(names) + np.maximum(columns, 0)
    losses = _read_in_range(table, loss, LOSS, source.loss_unit, "loss_unit", ("0 %", "50 %"))
    limits = ("1 kbit/s", "1000 Tbit/s")
    rates = _read_in_range(
        table, bandwidth, BANDWIDTH, source.bandwidth_unit, "bandwidth_unit", limits
    )
    table.suspect("loss", r"(?<![a-z])loss(?![a-z])")
    table.suspect("bandwidth", "bandwidth|[kmg](?:bps|bit)")
    check_one_setting(table, cells.tolist(), "pair")
    return Latencies(
        names,
        measures,
        _medians(cells, p50_ns, len(names)),
        _medians(cells, np.where(np.isnan(p50_ns), np.nan, p99_ns), len(names)),
        None if losses is None else _medians(cells, losses, len(names)),
        None if rates is None else _medians(cells, rates, len(names)),
        repeated=int((np.bincount(cells) > 1).sum()),
    )


def _index_places(
    table: CellTable, *columns: Sequence[str | None]
) -> tuple[tuple[str, ...], list[NDArray[np.int64]]]:
    """Return the places that some columns name, and the number of each cell's place or -1."""
    names: dict[str, tuple[int, str]] = {}
    numbers: dict[str | None, int] = {None: -1}
    for text in dict.fromkeys(text for column in columns for text in column if text):
        name = place_name(text)
        numbers[text] = names.setdefault(_key(name), (len(names), name))[0]
        if len(names) > MAX_PLACES:
            table.fail(f"more than {MAX_PLACES:,} places")
    if not names:
        table.fail("no place has a name")
    numbered = [np.array([numbers[text] for text in column], np.int64) for column in columns]
    return tuple(name for _, name in names.values()), numbered


def _bare(header: str) -> str:
    """Return the place in the header of a matrix, which may be followed by a unit: `Oslo (ms)`."""
    has_unit = any(
        notation(text).scale(DURATION) for text in BRACKETS.findall(header) if text != "US"
    )
    return BRACKETS.sub("", header).strip() if has_unit else header


def _check_usual(table: CellTable, text: str, advice: str) -> None:
    """Note an error if the delays are a statistic other than the median or the mean."""
    statistic = notation(text, is_header=True).statistic
    if statistic not in ("", "p50", "mean") and not isinstance(table.source, TailTable):
        table.complain_of_file(
            f"the delays are the {statistic}, not the median or the mean; provide those too, or "
            f"add `{advice}` to use these as the typical delays"
        )


def measures_in(text: str) -> Measures | None:
    """Return whether a text names round trips or one-way delays; None for neither or both."""
    text = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", separate_words(text)).lower()
    text = re.sub(r"half[ _-](?:rtt|round.?trip)|rtt(?: ?\(\w+\))? ?/ ?2\b", "one way", text)
    stated = [measures for measures, pattern in _PATTERNS.items() if re.search(pattern, text)]
    return stated[0] if len(stated) == 1 else None


def _measures_by_row(table: CellTable, source: LatencyTable, delay: str) -> tuple[Measures, F64]:
    """Return what a list measures, and the factor that makes each row a round trip."""
    for column in table.others():
        cells = table.texts(column)
        words = dict.fromkeys(cells if table.words(column) else ())
        stated = {cell: measures_in(cell or "") for cell in words}
        are_flags = {(cell or "").lower() for cell in cells} <= {*YES, *NO}
        if are_flags and (kind := measures_in(column)):
            other: Measures = "one_way" if kind == "round_trip" else "round_trip"
            stated = {cell: kind if (cell or "").lower() in YES else other for cell in cells}
        if any(stated.values()):
            table.describe(column, "round trip or one way")
            rows = [stated[cell] or source.measures or measures_in(delay) for cell in cells]
            is_unknown = np.array([each is None for each in rows])
            table.complain_all(column, is_unknown, "is neither `round trip` nor `one way`")
            trips = np.array([1.0 + (each == "one_way") for each in rows])
            return "one_way" if trips.min() == 2 else "round_trip", trips
    measures = _measures(table, source, delay)
    return measures, np.full(len(table), 1.0 + (measures == "one_way"))


def _measures(table: CellTable, source: LatencyTable, header: str) -> Measures:
    """Return whether a table holds round trips or one-way delays. Note an error if in doubt."""
    stated = source.measures or measures_in(f"{header} {table.title} {table.source.short_name}")
    if measures_in(f"{header} {table.title}") not in (None, stated):
        table.remarks.append(f"the stated `{stated}` overrides what the table calls its delays")
    if stated is None:
        table.complain_of_file(
            "the table does not specify whether its delays are round-trip or one-way, which differ "
            "by a factor of two; add `measures: round_trip` or `measures: one_way`"
        )
    return stated or "round_trip"


def _delays_ns(
    table: CellTable,
    columns: str | list[str],
    unit: str | None,
    default: str,
    trips: F64 | int,
    least_ns: int = 2,
) -> F64:
    """Return delays as round trips. Tools write 0 or -1 where they have no measurement."""
    values = table.amounts(columns, DURATION, unit, "unit", default=default) * trips
    table.complain_all(columns, values > LONGEST_NS, "implies a round trip of more than 10 min")
    return np.where(values >= least_ns, np.rint(values), np.nan)


def _read_in_range(
    table: CellTable,
    column: str | None,
    dimension: Dimension,
    unit: str | None,
    key: str,
    limits: tuple[str, str],
) -> F64 | None:
    """Parse a column into base units and record errors outside `limits`; None if no column."""
    if column is None:
        return None
    values = table.amounts(column, dimension, unit, key)
    low, high = map(dimension.parse, limits)
    table.complain_all(
        column, (values < low) | (values > high), "is not from {} to {}".format(*limits)
    )
    return values


def _p99_ns(p50_ns: F64, high_ns: F64, percentile: float) -> F64:
    """Return the p99 of the jitter's distribution, given its median and another percentile."""
    spreads = standard_quantile(percentile / 100, SIGMA_PERMILLE / 1000)
    return np.asarray(np.rint(p50_ns + np.maximum(high_ns - p50_ns, 0) / spreads))


def _medians(cells: NDArray[np.int64], values: F64, places: int) -> F64:
    """Return a square matrix with the median of `values` for each flat index in `cells`."""
    cells = cells[~np.isnan(values)]
    values = values[~np.isnan(values)]
    order = np.lexsort((values, cells))
    filled, first, count = np.unique(cells[order], return_index=True, return_counts=True)
    matrix = np.full(places * places, np.nan)
    middle = values[order[first + (count - 1) // 2]] + values[order[first + count // 2]]
    matrix[filled] = np.rint(middle / 2)
    return matrix.reshape(places, places)


def _submatrix(matrix: F64, rows: NDArray[Any]) -> F64:
    """Return the matrix among some of its places, with NaN for those whose row is -1."""
    return np.asarray(np.pad(matrix, (0, 1), constant_values=np.nan)[np.ix_(rows, rows)])


def _mirror_gaps(matrix: F64) -> F64:
    return np.where(np.isnan(matrix), matrix.T, matrix)


def filled_paths(
    table: Latencies, names: Sequence[str], places: Mapping[str, Region | None]
) -> PlaceMatrix:
    """Return the paths between the regions `names`. `places` locates them and the table's places.

    A pair takes the first value that exists: the table's, that of the opposite direction, that of
    the table's places nearby, the built-in one, or the shortest path through a third place.
    """
    ours = [places[name] for name in names]
    paths = built_in(ours, LATEST_EDITION)
    own = np.array(
        [table.row(p.city if p and "@" in n else n) for n, p in zip(names, ours, strict=True)]
    )
    rows = np.where(own < 0, nearest(ours, [places[name] for name in table.names]), own)
    # Two places that share a row are neighbours, so their distance says more than its diagonal.
    usable = (rows[:, None] != rows) | np.isnan(paths.light_ns) | np.diag(own >= 0)
    both_ns = _mirror_gaps(table.p50_ns)
    p50_ns = _submatrix(both_ns, rows)
    p99_ns = _submatrix(_mirror_gaps(table.p99_ns), rows)
    found = usable & ~np.isnan(p50_ns)
    is_own = (own >= 0)[:, None] & (own >= 0)
    is_given = found & ~np.isnan(_submatrix(table.p50_ns, own))
    for kind, where in (("nearby", found), ("mirrored", found & is_own), ("given", is_given)):
        paths.put(where, kind, p50_ns[where], p99_ns[where])
    gaps = np.isnan(paths.p50_ns) & (rows >= 0)
    for i in np.flatnonzero(gaps.any(axis=1) & (rows >= 0)).tolist():
        ends = np.flatnonzero(gaps[i])
        thirds = np.flatnonzero(~np.isnan(both_ns[rows[i]]))
        sums_ns = both_ns[rows[i], thirds, None] + both_ns[np.ix_(thirds, rows[ends])]
        best_ns = np.fmin.reduce(sums_ns, initial=np.nan)
        ends = ends[~np.isnan(best_ns)]
        best_ns = best_ns[~np.isnan(best_ns)]
        paths.put((i, ends), "relayed", best_ns, usual_p99_ns(best_ns))
    loss_ppb, bits_per_s = (
        None if each is None else _submatrix(_mirror_gaps(each), rows)
        for each in (table.loss_ppb, table.bits_per_s)
    )
    return replace(paths, loss_ppb=loss_ppb, bits_per_s=bits_per_s)
