"""Latency buckets: exact edges, stated error, quantiles."""

from __future__ import annotations

from collections import Counter
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sim.record.metrics.histogram import (
    BUCKETS,
    LatencyHistogram,
    bucket_edges,
    bucket_of,
    edges_of,
    quantile_ns,
)
from sim.settings.quantities import range_of
from sim.world.latency_buckets import FINE_BITS, fine_bucket_of

VALUES = st.integers(0, 2**63 - 1)


@given(VALUES)
def test_a_value_lies_in_its_bucket_within_the_stated_error(value: int) -> None:
    low, high = bucket_edges(bucket_of(value))
    assert low <= value <= high
    assert 32 * (high - value) < max(value, 1) or high == value


def test_buckets_cover_every_value_once() -> None:
    edges = [bucket_edges(bucket) for bucket in range(BUCKETS)]
    assert edges[0][0] == 0
    assert edges[-1][1] == 2**63 - 1
    assert all(after[0] == before[1] + 1 for before, after in pairwise(edges))
    assert [edges[b] for b in (31, 63, 64, 95, 96)] == [
        (31, 31),
        (63, 63),
        (64, 65),
        (126, 127),
        (128, 131),
    ]


def test_the_bucket_of_every_edge_is_its_own() -> None:
    for bucket in range(BUCKETS):
        assert [bucket_of(edge) for edge in bucket_edges(bucket)] == [bucket, bucket]


def test_no_negative_latency() -> None:
    with pytest.raises(ValueError, match="cannot be negative, got -1 ns"):
        bucket_of(-1)


@pytest.mark.integration
@given(st.lists(st.integers(0, 10**12), min_size=1), st.integers(0, 1_000_000))
def test_a_quantile_has_the_exact_one_in_its_range(values: list[int], ppm: int) -> None:
    exact = sorted(values)[max(1, -(-len(values) * ppm // 1_000_000)) - 1]
    found = quantile_ns(Counter(map(bucket_of, values)), ppm)
    assert found is not None
    least, most = range_of(found)
    assert (least, most) == bucket_edges(bucket_of(exact))
    assert least <= found <= most
    singly = LatencyHistogram.of_values(Counter(values)).quantile_ns(ppm)
    assert singly == exact
    assert type(singly) is int


def test_a_quantile_of_evenly_spread_values_is_interpolated() -> None:
    values = range(300_000_000, 400_000_000, 10_000)
    found = quantile_ns(Counter(map(bucket_of, values)), 500_000)
    assert found == pytest.approx(350_000_000, abs=20_000)


@given(VALUES)
def test_a_value_lies_in_its_fine_bucket(value: int) -> None:
    least, most = edges_of(fine_bucket_of(value), FINE_BITS)
    assert least <= value <= most
    assert 512 * (most - least) <= value


def test_a_limit_inside_a_bucket_leaves_a_range_of_counts() -> None:
    latencies = LatencyHistogram.of_buckets({bucket_of(10): 5, bucket_of(1_024): 8})
    found = latencies.count_within(1_031)
    assert (found, *range_of(found)) == (7, 5, 13)
    assert [range_of(latencies.count_within(n)) for n in (1_023, 1_055)] == [(5, 5), (13, 13)]


def test_no_quantile_of_nothing() -> None:
    assert quantile_ns({}, 500_000) is None
