"""Turn the agent model's running sums into table rows after each second, and keep totals."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Any, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.world.agents import tables
from sim.world.agents.kernels.outcomes import SUBS
from sim.world.agents.kernels.stations import SUMS
from sim.world.agents.kernels.sums import (
    count_running,
    list_entries,
    list_octaves,
    take_entries,
    take_latencies,
)
from sim.world.agents.kinds import KINDS, REASONS, STATIONS
from sim.world.agents.service.demand import DemandMeter
from sim.world.agents.service.setbacks import SetbackJudge
from sim.world.agents.state import codes
from sim.world.agents.state.counts import Histogram, TrafficCounts
from sim.world.agents.state.model import AgentModelState
from sim.world.agents.tables import Counters, DrainedTables
from sim.world.chance import I64
from sim.world.kernels.precompile import KernelCall

_REASONS = np.arange(1, len(REASONS) + 1)
_COLUMNS = ("offered", "delivered", "stored", "released", "retried", "dropped")
_OUTCOME = np.repeat([*map(tables.OUTCOMES.index, _COLUMNS)], [1] * 4 + [len(REASONS)] * 2)
_REASON = np.concatenate(([0, 0, 0, 0], _REASONS, _REASONS))
"""`_OUTCOME` and `_REASON` give the codes for each column of `TrafficCounts.traffic`."""


Rows: TypeAlias = dict[str, I64]
"""One second's rows by table, each as int64[columns, rows]. Traffic rows still hold the column
index of `TrafficCounts.traffic` in place of outcome and reason."""


class TrafficRows:
    """Rows that have not been collected yet, and totals since the start.

    One thread may close seconds while another takes their rows.
    """

    def __init__(self, state: AgentModelState, judge: SetbackJudge) -> None:
        self._judge = judge
        self.demand = DemandMeter(state.online)
        self._dht = bool(state.constants[0]["dht"])
        self._query_bytes = int(state.constants[0]["query_bytes"])
        self._answer_bytes = int(state.constants[0]["answer_bytes"])
        self._lost_writes = np.zeros(len(state.down), dtype=np.int64)
        self._totals = np.zeros((len(KINDS), codes.TRAFFIC_COLUMNS), dtype=np.int64)
        self._between = np.zeros((2, *state.counts.records.shape[:2]), dtype=np.int64)
        """The result of `_sent_between` for all closed seconds."""
        self._closed: deque[tuple[int, Rows]] = deque()

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that turns sums into rows."""
        table = self._totals
        int64s = self._lost_writes
        places = np.empty(0, np.int32)
        yield count_running, state, table, int64s
        yield list_entries, table, 0, 0, places
        yield take_entries, table, 0, places, 0, int64s, table
        yield list_octaves, state.counts.latency, places
        yield take_latencies, state.counts.latency, places, 0, 0, table

    def close_second(self, state: AgentModelState, second: int) -> None:
        """Turn the running sums into table rows for `second`, and reset them."""
        counts = state.counts
        regions = state.counts.lookups.shape[1]
        self._between += self._sent_between(counts)
        rows = take_message_rows(counts, second, self._totals)
        rows["demand"] = self.demand.take()
        rows["setbacks"] = self._judge.take_ended(state, counts, second)
        stations = []
        for place, name in enumerate(STATIONS):
            int64s = np.asarray(getattr(state, name).state).view(np.int64)
            stations.append(take_sums(int64s.reshape(1, len(state.down), -1), second, SUMS))
            stations[-1][1] = place
        rows["stations"] = np.concatenate(stations, axis=1)
        self._lost_writes += counts.registry[:, tables.LOST_WRITE, 0]
        rows["lookup_latency"] = _take_latency_rows(counts.answers, regions, second)
        rows["registry"] = take_sums(counts.registry, second)
        rows["batches"] = take_sums(counts.batches, second)
        rows["machines"] = take_sums(counts.machines, second, range(len(tables.MACHINE_SUMS)))
        rows["blame"] = take_sums(counts.blame, second, range(len(tables.BLAME_SUMS)))
        rows["records"] = take_sums(counts.records, second, range(counts.records.shape[-1]))
        rows["lookups"] = take_sums(
            counts.lookups if self._dht else _by_flow(counts.asked, regions), second
        )
        if self._dht:
            rows["lookup_hops"] = take_sums(counts.hops, second)
            rows["dht_records"] = take_sums(counts.dht_records, second)
        self._closed.append((second, rows))

    def take(self, before: int) -> list[Rows]:
        """Remove and return the rows of the closed seconds earlier than `before`."""
        seconds = []
        while self._closed and self._closed[0][0] < before:
            _, rows = self._closed.popleft()
            if not self._dht:
                rows["lookups"] = _as_lookups(rows["lookups"], self._query_bytes)
            seconds.append(rows)
        return seconds

    def bytes_between(self, state: AgentModelState, record_bytes: int) -> I64:
        """Return the bytes that gateways have sent each other so far, by pair of regions."""
        size_bytes, records = self._between + self._sent_between(state.counts)
        return np.asarray(size_bytes + records * record_bytes)

    def _sent_between(self, counts: TrafficCounts) -> I64:
        """Return this second's bytes of batches and lookups, and its records, by region pair."""
        if self._dht:
            queries = counts.lookups[..., tables.LOOKUP_SUMS.index("bytes")].sum(axis=(0, 3))
        else:
            asked = _by_flow(counts.asked, len(counts.records)).sum(axis=0)
            queries = (asked[..., 0] - asked[..., 1]) * self._query_bytes
        queries += counts.records[..., tables.REQUESTS] * self._query_bytes
        queries += counts.records[..., 1] * self._answer_bytes
        queries += counts.records[..., tables.MAINTENANCE + 1]
        return np.stack((counts.batches[..., -1].sum(axis=0) + queries, counts.records[..., 0]))

    def lost_writes(self, state: AgentModelState) -> I64:
        """Return the acknowledged writes lost since the start, by node."""
        return np.asarray(self._lost_writes + state.counts.registry[:, tables.LOST_WRITE, 0])

    def counters(self, state: AgentModelState) -> Counters:
        """Return the totals since the start. Every request that has a row counts as in flight."""
        sums = self._totals.copy()
        in_flight = np.zeros(len(KINDS), dtype=np.int64)
        count_running(state, sums, in_flight)
        return Counters(
            _ints(sums[:, codes.OFFERED_COLUMN]),
            _ints(sums[:, codes.DELIVERED_COLUMN]),
            _ints(state.counts.kept),
            _ints(in_flight),
            _ints(sums[:, codes.DROPPED_COLUMN + 1 :].sum(axis=1)),
            _ints(sums[:, codes.DROPPED_COLUMN + 1 :].sum(axis=0)),
            int(sums[:, codes.RETRIED_COLUMN + 1 : codes.DROPPED_COLUMN + 1].sum()),
        )

    def memory_bytes(self) -> int:
        return sum(part.nbytes for _, rows in self._closed for part in rows.values())


def take_message_rows(counts: TrafficCounts, second: int, totals: I64) -> Rows:
    """Move traffic, latencies and samples from `counts` into rows, and add to `totals`."""
    regions = counts.lookups.shape[1]
    traffic = take_sums(_by_flow(counts.traffic, regions), second)
    np.add.at(totals, (traffic[2], traffic[1]), traffic[5])
    samples = counts.samples[: counts.sampled.item()].T.copy()
    counts.sampled[0] = 0
    latency = _take_latency_rows(counts.latency, regions, second)
    rows = {"traffic": traffic, "latency": latency, "samples": samples}
    rows["duplicates"] = take_sums(counts.duplicates, second)
    if counts.attack_traffic.size:
        rows["attack_traffic"] = take_sums(_by_flow(counts.attack_traffic, regions), second)
        rows["attack_latency"] = _take_latency_rows(counts.attack_latency, regions, second)
    return rows


def combine_seconds(seconds: list[Rows]) -> DrainedTables:
    """Combine the rows of several seconds into tables."""
    parts = {
        name: [rows[name] for rows in seconds if name in rows] for name in DrainedTables._fields
    }
    for name in ("traffic", "copies", "attack_traffic"):
        parts[name] = [
            np.stack((second, *flow, _OUTCOME[column], _REASON[column], messages, size))
            for second, column, *flow, messages, size in parts[name]
        ]
    return DrainedTables(*map(_concatenate_rows, tables.COLUMNS, parts.values()))


def _take_latency_rows(histogram: Histogram, regions: int, second: int) -> I64:
    """Return the non-empty buckets of a histogram as rows for `second`, and reset them."""
    histogram.single["second"][histogram.dated.item() : histogram.counted.item()] = second
    histogram.dated[:] = histogram.counted
    places = np.empty(len(histogram.met), dtype=np.int32)
    places = places[: list_octaves(histogram, places)]
    rows = np.empty((len(tables.LATENCY), len(places) * SUBS), dtype=np.int64)
    return rows[:, : take_latencies(histogram, places, second, regions, rows)]


def _as_lookups(asked: I64, query_bytes: int) -> I64:
    """Convert one-hop query counts into rows of the `lookups` table.

    Each query counts as one hop, round, RPC and message, unless the gateway answers it itself.
    """
    second, kind, source, target, queries, own = asked
    sent = queries - own
    none = np.zeros_like(own)
    sums = dict.fromkeys(("depth", "rounds", "rpcs", "messages"), sent) | {
        "lookups": queries,
        "bytes": sent * query_bytes,
        "crossings": sent * (source != target),
        "timeouts": none,
    }
    flow = (second, kind, source, target, none + tables.ROUTE_FOUND)
    return np.array((*flow, *map(sums.get, tables.LOOKUP_SUMS)))


def _by_flow(sums: NDArray[Any], regions: int) -> I64:
    """View pairs of sums as int64[..., kind, source region, target region, sum]."""
    return np.asarray(sums).view(np.int64).reshape(*sums.shape[:-1], -1, regions, regions, 2)


def take_sums(table: I64, second: int, columns: range | None = None) -> I64:
    """Return the non-zero entries of int64[..., sums] as (second, indices, sums), and reset them.

    `columns` says which columns are sums. By default all are, and an entry counts as non-zero if
    its first sum is.
    """
    int64s = table.reshape(-1, table.shape[-1])
    shape = np.array(table.shape[:-1])
    first, count = (columns.start, len(columns)) if columns else (0, int64s.shape[1])
    places = np.empty(len(int64s), dtype=np.int32)
    places = places[: list_entries(int64s, first, count if columns else 1, places)]
    rows = np.empty((1 + len(shape) + count, len(places)), dtype=np.int64)
    take_entries(int64s, first, places, second, shape, rows)
    return rows


def _concatenate_rows(names: tuple[str, ...], parts: list[I64]) -> dict[str, I64]:
    """Join blocks of shape [column, row] into one table with the columns `names`."""
    if not parts:
        return {name: np.empty(0, dtype=np.int64) for name in names}
    whole = parts[0] if len(parts) == 1 else np.concatenate(parts, axis=1)
    return dict(zip(names, whole, strict=True))


def _ints(values: NDArray[Any]) -> tuple[int, ...]:
    return tuple(int(v) for v in values)
