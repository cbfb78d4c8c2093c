"""Parse a table of latencies, which is a square matrix or a list of pairs, and its places."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from numpy.typing import NDArray

from sim.inputs.glued_words import separate_words
from sim.inputs.source import TableFile
from sim.inputs.units import BRACKETS, header_unit, notation
from sim.readers.table.files import CellTable, choose, read_table
from sim.readers.table.rows import flow_text, is_summary
from sim.readers.table.settings import STATISTIC_COLUMNS, check_one_setting, statistic_in
from sim.settings.quantities import BANDWIDTH, DURATION, Dimension
from sim.settings.spellings import NO, YES, folded
from sim.world.network.jitter import FIXED_POINT_BITS, shape_table
from sim.world.network.latencies import (
    LOSS,
    Latencies,
    LatencyTable,
    Measures,
    Places,
    TailTable,
    p99_from_ns,
    place_key,
    place_name,
)
from sim.world.network.paths import F64, usual_p99_ns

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


def parse_latencies(file: TableFile, source: LatencyTable) -> Latencies:
    """Return the latencies in a file, whose meaning `source` gives. Raises TableErrors."""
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
    keys = {place_key(place_name(name)) for name in sources if name}
    shared = {column for column in columns if place_key(place_name(_bare(column))) in keys}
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
            stated_ns = p99_from_ns(p50_ns, values, high[0])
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
        numbers[text] = names.setdefault(place_key(name), (len(names), name))[0]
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


def parse_places(source: TableFile) -> tuple[Places, bool]:
    """Return the places in a file, and whether it holds nothing else. Raises TableErrors."""
    table = read_table(source, PLACE_ROLES)
    column = table.need("name")
    found: dict[str, tuple[int, int]] = {}
    for row, (name, at) in enumerate(zip(table.texts(column), coordinates(table), strict=True)):
        if name and at and found.setdefault(place_key(place_name(name)), at) != at:
            table.complain(row, column, f"`{name}` has different coordinates in an earlier row")
    table.check()
    return found, table.is_whole()
