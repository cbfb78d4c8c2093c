"""The plane's accounts: sums of the running second, rows of the seconds that are over.

Owns: how sums become rows and totals. Must not know: how messages are solved.
"""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

from sim.world.agents import tables
from sim.world.agents.kernels.outcomes import OCTAVES, SUBS, count_waiting, take_latencies
from sim.world.agents.kernels.stations import sums_of
from sim.world.agents.kinds import KINDS, REASONS, STATIONS
from sim.world.agents.state import (
    DELIVERED_COLUMN,
    DROPPED_COLUMN,
    OFFERED_COLUMN,
    RETRIED_COLUMN,
    RETURNS,
    TRAFFIC_COLUMNS,
    Histogram,
    PlaneState,
    TrafficCounts,
)
from sim.world.agents.tables import Counters, Drained
from sim.world.chance import I64
from sim.world.kernels.slots import in_use

_REASONS = np.arange(1, len(REASONS) + 1)
_OUTCOME = np.repeat(np.arange(len(tables.OUTCOMES)), [1, 1, 1, len(REASONS), len(REASONS)])
_REASON = np.concatenate(([0, 0, 0], _REASONS, _REASONS))
"""By column of `TrafficCounts.traffic`."""


class TrafficRows:
    """Rows not yet handed out, and totals since the start."""

    def __init__(self, state: PlaneState) -> None:
        self.second = 0
        """The second that is being summed."""
        self.lost_writes = np.zeros(len(state.down), dtype=np.int64)
        """Acknowledged writes lost by node, up to the last second that was closed."""
        self._totals = np.zeros((len(KINDS), TRAFFIC_COLUMNS), dtype=np.int64)
        self._rows: tuple[list[I64], ...] = tuple([] for _ in Drained._fields)
        """By table: int64[columns, rows] of each second."""

    def close_second(self, state: PlaneState, second: int) -> None:
        """Turn the sums of `second` into rows and start again from zero."""
        if second < 0:
            return
        counts = state.counts
        traffic, latency, stations, samples, lookups, answered, events, batches = self._rows
        regions = counts.lookups.shape[1]
        latency.append(self._met(counts.latency, regions, second))
        (column, kind, source, target), sums = _taken(_by_flow(counts.traffic, regions))
        np.add.at(self._totals, (kind, column), sums[0])
        outcome, reason = _OUTCOME[column], _REASON[column]
        traffic.append(_rows(second, kind, source, target, outcome, reason, *sums))
        for place, name in enumerate(STATIONS):
            served = sums_of(getattr(state, name))
            busy, sums = _taken(served, np.any(served, axis=1))
            stations.append(_rows(second, place, *busy, *sums))
        count = int(counts.sampled[0])
        samples.append(counts.samples[:count].T.copy())
        counts.sampled[0] = 0
        _sum_lookups(counts, int(state.constants[0]["query_bytes"]))
        asked, sums = _taken(counts.lookups)
        lookups.append(_rows(second, *asked, *sums))
        answered.append(self._met(counts.answers, regions, second))
        self.lost_writes += counts.registry[:, tables.LOST_WRITE, 0]
        event, sums = _taken(counts.registry)
        events.append(_rows(second, *event, *sums))
        sent, sums = _taken(counts.batches)
        batches.append(_rows(second, *sent, *sums))
        self.second = second + 1

    def _met(self, histogram: Histogram, regions: int, second: int) -> I64:
        """Take the latencies of a second out of a histogram."""
        count_waiting(histogram)
        met = np.flatnonzero(histogram.met.view(np.bool_).reshape(OCTAVES, -1).T)
        rows = np.empty((len(tables.LATENCY), len(met) * SUBS), dtype=np.int64)
        rows = rows[:, : take_latencies(histogram, regions, met, rows)]
        rows[0] = second
        return rows

    def drain(self) -> Drained:
        """Hand out the rows of closed seconds and forget them."""
        rows, self._rows = self._rows, tuple([] for _ in Drained._fields)
        return Drained(*map(_table, tables.COLUMNS, rows))

    def counters(self, state: PlaneState) -> Counters:
        running = state.counts.traffic["messages"].reshape(TRAFFIC_COLUMNS, len(KINDS), -1)
        sums = self._totals + running.sum(axis=2).T
        offered, delivered = sums[:, OFFERED_COLUMN], sums[:, DELIVERED_COLUMN]
        dropped = sums[:, DROPPED_COLUMN + 1 :].sum(axis=1)
        stored = state.counts.kept
        messages = state.messages
        under_way = in_use(messages)
        pending = state.pending
        not_offered = pending.due[RETURNS, : int(pending.size[RETURNS])]["slot"]
        under_way[not_offered] = False
        kinds = messages.row["kind"][: len(under_way)]
        live = np.bincount(kinds[under_way], minlength=len(KINDS))
        return Counters(
            _ints(offered),
            _ints(delivered),
            _ints(stored),
            _ints(live),
            _ints(dropped),
            _ints(sums[:, DROPPED_COLUMN + 1 :].sum(axis=0)),
            int(sums[:, RETRIED_COLUMN + 1 : DROPPED_COLUMN + 1].sum()),
        )

    def memory_bytes(self) -> int:
        return sum(part.nbytes for table in self._rows for part in table)


def _sum_lookups(counts: TrafficCounts, query_bytes: int) -> None:
    """Enter what was asked without a DHT: a hop, a round, a call and a message for each question,
    but none where a gateway's own host answers."""
    sums = counts.lookups[..., tables.ROUTE_FOUND, :]
    asked = _by_flow(counts.asked, sums.shape[1])
    sent = asked[..., 0] - asked[..., 1]
    sums[..., tables.LOOKUP_SUMS.index("lookups")] += asked[..., 0]
    for column in ("depth", "rounds", "rpcs", "messages"):
        sums[..., tables.LOOKUP_SUMS.index(column)] += sent
    sums[..., tables.LOOKUP_SUMS.index("bytes")] += sent * query_bytes
    between = ~np.eye(sent.shape[1], dtype=np.bool_)
    sums[..., tables.LOOKUP_SUMS.index("crossings")] += sent * between
    asked[:] = 0


def _by_flow(sums: NDArray[Any], regions: int) -> I64:
    """Return a view of rows of two sums, int64[.., kind, source region, target region, sum]."""
    return np.asarray(sums).view(np.int64).reshape(*sums.shape[:-1], -1, regions, regions, 2)


def _taken(table: I64, met: NDArray[Any] | None = None) -> tuple[tuple[NDArray[np.intp], ...], I64]:
    """Take what is not zero out of a table of sums, int64[.., sums].

    `met`: by entry, whether any sum is; if not given the first sum tells. Returns the entries'
    indices, and int64[sums, entries].
    """
    flat = table.reshape(-1, table.shape[-1])
    places = np.flatnonzero(flat[:, 0] if met is None else met)
    sums = np.ascontiguousarray(flat[places].T)
    flat[places] = 0
    return np.unravel_index(places, table.shape[:-1]), sums


def _rows(second: int, *columns: Any) -> I64:
    count = max((len(c) for c in columns if isinstance(c, np.ndarray)), default=0)
    table = np.empty((len(columns) + 1, count), dtype=np.int64)
    for row, column in zip(table, (second, *columns), strict=True):
        row[:] = column
    return table


def _table(names: tuple[str, ...], parts: list[I64]) -> dict[str, I64]:
    if not parts:
        return {name: np.empty(0, dtype=np.int64) for name in names}
    whole = parts[0] if len(parts) == 1 else np.concatenate(parts, axis=1)
    return dict(zip(names, whole, strict=True))


def _ints(values: NDArray[Any]) -> tuple[int, ...]:
    return tuple(int(v) for v in values)
