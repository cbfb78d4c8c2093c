"""Count the latencies of the clients' transactions for the tables `latency` and `fine_latency`.

Transactions that were submitted at even intervals and are answered together have evenly spaced
latencies. The work for such a group grows with the buckets that it covers, and not with its size.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from sim.engine.events.row_stream import RowStream
from sim.engine.payload.fine_latency import bucket_columns, exact_columns
from sim.record.metrics.histogram import buckets_of, edges_of
from sim.world.chance import I64
from sim.world.latency_buckets import FINE_BITS, MOST_EXACT

Served = tuple[int, int, int, int]
"""A gateway, and the least, the largest and the number of some evenly spaced latencies."""
_OF_CLIENTS = {"histogram": "latency", "kind": "transaction"}


class CountedLatencies(NamedTuple):
    """The columns of rows that each count some transactions of one gateway."""

    gateway: I64
    latency_ns: I64
    """Their latency, or one in the same fine bucket."""
    counts: I64


class ClientLatencies:
    """The latencies since the start: exact while they are few, and then in fine buckets."""

    def __init__(self, regions: Sequence[str]) -> None:
        self._regions = regions
        """The region of each gateway."""
        self.exact: list[tuple[int, CountedLatencies]] = []
        """The latencies of each second. It is empty once there are too many."""
        self.by_bucket = Counter[int]()
        self._total = 0
        self._region_names, self._region_of = np.unique(regions, return_inverse=True)

    def add(self, second: int, served: Sequence[Served]) -> dict[tuple[str, int], int]:
        """Add the transactions of one second, and count them by region and bucket of `latency`."""
        if not served:
            return {}
        gateways, least_ns, most_ns, counts = np.array(served, np.int64).T
        self._total += int(counts.sum())
        if self._total <= MOST_EXACT:
            found = _expand(gateways, least_ns, most_ns, counts)
            self.exact.append((second, found))
            return self._count_by_region_and_bucket(found)
        found = _in_fine_buckets(gateways, least_ns, most_ns, counts)
        for each in (*(earlier for _, earlier in self.exact), found):
            self.by_bucket.update(_sums(buckets_of(each.latency_ns, FINE_BITS), each.counts))
        self.exact.clear()
        return self._count_by_region_and_bucket(found)

    def write(self, rows: RowStream, step_s: int) -> None:
        """Write the table `fine_latency`. `step_s` is `record.step` in seconds."""
        if self.exact:
            seconds = np.concatenate(
                [np.full_like(each.counts, second) for second, each in self.exact]
            )
            columns = zip(*(each for _, each in self.exact), strict=True)
            gateways, latencies_ns, counts = map(np.concatenate, columns)
            regions = np.array(self._regions, object)[gateways].tolist()
            places = {"source_region": regions, "destination_region": regions}
            exact = exact_columns(seconds, latencies_ns, step_s)
            rows.append("fine_latency", {**_OF_CLIENTS, **places, **exact, "count": counts})
        elif self.by_bucket:
            buckets, totals = np.array(list(self.by_bucket.items())).T
            rows.append("fine_latency", {**_OF_CLIENTS, **bucket_columns(buckets), "count": totals})

    def _count_by_region_and_bucket(self, found: CountedLatencies) -> dict[tuple[str, int], int]:
        """Return transaction counts by (gateway's region name, latency bucket)."""
        names = self._region_names
        keys = buckets_of(found.latency_ns) * len(names) + self._region_of[found.gateway]
        sums = _sums(keys, found.counts)
        return {(str(names[key % len(names)]), key // len(names)): sums[key] for key in sums}


def _sums(keys: I64, counts: I64) -> dict[int, int]:
    """Return the sum of the counts for each key that has any."""
    sums = np.bincount(keys, counts).astype(np.int64)
    used = np.flatnonzero(sums)
    return dict(zip(used.tolist(), sums[used].tolist(), strict=True))


def _group_indices(sizes: I64) -> tuple[I64, I64]:
    """Return the group of each member, and its place there, for groups of these sizes."""
    group = np.repeat(np.arange(len(sizes)), sizes)
    return group, np.arange(len(group)) - (sizes.cumsum() - sizes)[group]


def _expand(gateways: I64, least_ns: I64, most_ns: I64, counts: I64) -> CountedLatencies:
    """Expand groups of evenly spaced latencies into one row per transaction."""
    group, place = _group_indices(counts)
    intervals = np.maximum(1, counts - 1)[group]
    spread_ns = (most_ns - least_ns)[group]
    latencies_ns = least_ns[group] + (2 * place * spread_ns + intervals) // (2 * intervals)
    return CountedLatencies(gateways[group], latencies_ns, np.ones_like(group))


def _in_fine_buckets(gateways: I64, least_ns: I64, most_ns: I64, counts: I64) -> CountedLatencies:
    """Return a row for each fine bucket of a group, or for each transaction if those are fewer."""
    lowest = buckets_of(least_ns, FINE_BITS)
    covered = buckets_of(most_ns, FINE_BITS) - lowest + 1
    is_sparse = counts < covered
    sparse = _expand(*(each[is_sparse] for each in (gateways, least_ns, most_ns, counts)))
    group, place = _group_indices(np.where(is_sparse, 0, covered))
    _, edges_ns = edges_of(lowest[group] + place, FINE_BITS)
    # A latency is rounded to the nanosecond, so a bucket reaches half of one beyond its edge.
    reach = (edges_ns - least_ns[group] + 0.5) * (counts - 1)[group]
    up_to = np.ceil(reach / np.maximum(1, most_ns - least_ns)[group]).astype(np.int64)
    up_to = np.where(edges_ns >= most_ns[group], counts[group], np.minimum(up_to, counts[group]))
    inside = up_to - np.where(place == 0, 0, np.roll(up_to, 1))
    dense = gateways[group], edges_ns, inside
    return CountedLatencies(*map(np.concatenate, zip(sparse, dense, strict=True)))
