"""A user's table of latencies: its extract, and how its missing pairs are filled.

The table is a square matrix or a list of pairs. Its places become regions of the scenario.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.inputs.cache import remembered
from sim.inputs.extracts import ExtractForm, Reading, extract_account
from sim.inputs.source import TableFile
from sim.world.network import regions
from sim.world.network.latencies import (
    Latencies,
    LatencyTable,
    Measures,
    Places,
    p99_from_ns,
    place_key,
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
