"""A user's table of latencies: its keys, its extract, and how its missing pairs are filled.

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

from sim.inputs.cache import remembered
from sim.inputs.extracts import ExtractForm, Reading, extract_account
from sim.inputs.source import TableFile
from sim.inputs.units import BYTE_RATES, notation
from sim.settings.document import Scalar
from sim.settings.fields import OneOf, decimal, settings
from sim.settings.quantities import BANDWIDTH, FINE_SHARE
from sim.settings.spellings import folded, one_of
from sim.world.network import regions
from sim.world.network.jitter import SIGMA_PERMILLE, standard_quantile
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
        return {key: row for row, name in enumerate(self.names) for key in (place_key(name), name)}

    def row(self, text: str) -> int:
        """Return the row of the place that a text names in any spelling, or -1."""
        return self._rows.get(text, self._rows.get(place_key(place_name(text)), -1))


def place_name(text: str) -> str:
    """Return the built-in region that a text names, or else the text as the name of a region.

    `us-east-1`, `EU (Ireland) eu-west-1` and `East US` are built-in regions. A city is not, since
    several regions may be in it.
    """
    last = re.split(r"[ (]", text.lower().rstrip(")"))[-1]
    names = last, f"aws:{last}", f"gcp:{last}", f"az:{folded(text)}", f"az:{last}"
    return next((name for name in names if name in regions.known_regions()), text.replace("/", "-"))


def place_key(name: str) -> str:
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


Places: TypeAlias = dict[str, tuple[int, int]]
_OF_DELAYS = ExtractForm(
    "latencies", _StoredLatencies, ("measures", "unit", "loss_unit", "bandwidth_unit")
)
_OF_PLACES = ExtractForm("places", Places)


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
    p99_ns = p99_from_ns(found.p50_ns, high_ns, source.tail.percentile_micro / 1e6)
    p99_ns = np.where(np.isnan(p99_ns), found.p99_ns, p99_ns)
    return replace(found, p99_ns=p99_ns, account=found.account + tail.account)


def read_places(source: TableFile) -> Mapping[str, tuple[int, int]]:
    """Return the coordinates of places in microdegrees, by `place_key`. Raises TableErrors."""
    return _read_places(source)[0]


@remembered
def _read_places(source: TableFile) -> tuple[Places, bool]:
    """Return the places of a table, and whether it holds nothing else."""
    if (stored := _OF_PLACES.stored(source)) is not None:
        return stored, False
    from sim.world.network.latency_reading import parse_places

    return parse_places(source)


def locate_place(source: LatencyTable, name: str) -> Region | None:
    """Return a place with the coordinates that `places` gives it, or None."""
    at = read_places(source.places).get(place_key(name)) if source.places else None
    return None if at is None else regions.custom_region(name, *at)


def _read(file: TableFile, source: LatencyTable) -> Latencies:
    """Read latencies from a stored extract, a list of pairs or a matrix. Raises TableErrors."""
    if (stored := _OF_DELAYS.stored(file, source)) is not None:
        matrices: dict[str, Any] = {k: np.array(v, float) for k, v in stored.matrices.items()}
        matrices |= {"repeated": stored.repeated, "account": extract_account(file)}
        return Latencies(stored.names, stored.measures, **matrices)
    from sim.world.network.latency_reading import parse_latencies

    return parse_latencies(file, source)


def p99_from_ns(p50_ns: F64, high_ns: F64, percentile: float) -> F64:
    """Return the p99 of the jitter's distribution, given its median and another percentile."""
    spreads = standard_quantile(percentile / 100, SIGMA_PERMILLE / 1000)
    return np.asarray(np.rint(p50_ns + np.maximum(high_ns - p50_ns, 0) / spreads))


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
