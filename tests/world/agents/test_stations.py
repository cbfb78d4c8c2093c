"""Shared kernels: against simple twins, and stations against closed forms of queueing theory."""

from __future__ import annotations

import heapq
import math
from typing import Any

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.world.agents.kernels.offered import alias_table
from sim.world.agents.kernels.outcomes import bucket64
from sim.world.agents.kernels.stations import Completions, Stations, idle_stations
from sim.world.agents.kernels.stations import serve as serve_slice
from sim.world.agents.kernels.transit import wire_bytes
from sim.world.agents.kernels.ways import delay_all
from sim.world.agents.state.links import timing_of
from sim.world.agents.state.rows import MESSAGE_ROW, empty_block
from sim.world.chance import interpolate, mix
from sim.world.kernels import events
from sim.world.kernels import shared as kernels
from sim.world.kernels.compiler import entry_kernel
from sim.world.kernels.events import empty_pending, orders
from sim.world.network.jitter import shape_table
from tests.paper.theory.closed_forms import wait_m_d_1, wait_m_m_c
from tests.world.agents.reference.arithmetic import capped_bucket, jittered_ns

ENDS, REFUSED = range(2)
compiled = entry_kernel(cached=False, _nrt=False)


@compiled
def solve_station(
    keys: Any, t0: int, t1: int, stations: Any, row: Any, pending: Any, ends: Any, room: Any
) -> int:
    """Run one slice of one station; return how many completions of services `ends` holds."""
    completions = Completions(ends, room, pending, ENDS, REFUSED, 0, t0, t1)
    n = events.take_due(pending, ENDS, t0, t1, ends)
    return int(serve_slice(stations.state[0], stations.free_ns[0], row, keys, 0, completions, n))


def serve(
    arrivals: list[int],
    works: list[int],
    servers: int,
    limit: int,
    cut_ns: tuple[int, ...],
    same_work: bool = False,
) -> tuple[list[int | None], Stations]:
    """Run jobs through one station in slices that end at `cut_ns`; return each job's end.

    Those of one instant are handed over youngest first.
    """
    count = len(arrivals)
    row = np.zeros(count, dtype=MESSAGE_ROW)
    row["ident"], row["work_ns"] = np.arange(count), works
    stations = idle_stations(1, servers, limit, works[0] if same_work else 0)
    pending, (ends, room) = empty_pending(2, count + 1), np.zeros((2, count + 1), dtype=np.int64)
    shift, slots = events.TIME_SHIFT, events.SLOT
    order = sorted(range(count), key=lambda i: (arrivals[i], -i))
    completions: list[int | None] = [None] * count
    t0 = 0
    for t1 in cut_ns:
        keys = [(arrivals[i] - t0) << shift | i for i in order if t0 < arrivals[i] <= t1]
        n = solve_station(np.array(keys, np.int64), t0, t1, stations, row, pending, ends, room)
        for key in ends[:n].tolist():
            completions[key & slots] = t0 + (key >> shift)
        t0 = t1
    return completions, stations


def simple_station(
    arrivals: list[int], works: list[int], servers: int, limit: int
) -> list[int | None]:
    """The same station, job by job with a heap of servers and a list of start times."""
    free = [0] * servers
    starts: list[int] = []
    completions: list[int | None] = []
    for arrival, work in sorted(zip(arrivals, works, strict=True), key=lambda job: job[0]):
        waiting = sum(start > arrival for start in starts)
        start = max(arrival, free[0])
        if start > arrival and waiting >= limit:
            completions.append(None)
            continue
        heapq.heapreplace(free, start + work)
        starts.append(start)
        completions.append(start + work)
    return completions


@pytest.mark.slow
@settings(max_examples=300, derandomize=True, deadline=None, database=None)
@given(
    st.lists(
        st.tuples(st.integers(1, 900), st.integers(1, 120), st.sampled_from([1, 1, 2, 7])),
        min_size=1,
        max_size=20,
    ),
    st.integers(1, 5),
    st.integers(0, 8),
    st.sets(st.integers(1, 1_500), max_size=4),
    st.booleans(),
)
def test_station_equals_its_simple_twin(
    bursts: list[tuple[int, int, int]], servers: int, limit: int, cuts: set[int], same_work: bool
) -> None:
    jobs = [(at, work + i) for at, work, count in sorted(bursts) for i in range(count)]
    arrivals, works = [j[0] for j in jobs], [jobs[0][1] if same_work else j[1] for j in jobs]
    completions, state = serve(arrivals, works, servers, limit, (*sorted(cuts), 99_000), same_work)
    expected = simple_station(arrivals, works, servers, limit)
    assert completions == expected
    served = [job for job in zip(arrivals, works, expected, strict=True) if job[2] is not None]
    sums = state.state[0]
    assert (sums["served"], sums["dropped"]) == (len(served), len(expected) - len(served))
    assert sums["busy_ns"] == sum(work for _, work, _ in served)
    assert sums["waited_ns"] == sum(end - work - at for at, work, end in served)


@pytest.mark.slow
@pytest.mark.parametrize(("servers", "rho"), [(1, 0.6), (2, 0.7), (4, 0.8)])
@pytest.mark.parametrize("law", ["exponential", "constant"])
def test_mean_wait_meets_the_closed_form(servers: int, rho: float, law: str) -> None:
    """M/M/c by Erlang C; M/D/1 by Pollaczek and Khinchine (Kleinrock, Queueing Systems I)."""
    if law == "constant" and servers > 1:
        servers = 1
    mean_work = 100_000
    rng = np.random.default_rng(7)
    gap = mean_work / (servers * rho)
    if law == "constant":
        expected = wait_m_d_1(rho) * mean_work
    else:
        expected = wait_m_m_c(servers, rho) * mean_work
    waits = []
    for _ in range(30):
        arrivals = np.cumsum(np.maximum(rng.exponential(gap, 12_000), 1)).astype(np.int64)
        works = np.full(12_000, mean_work)
        if law == "exponential":
            works = np.maximum(rng.exponential(mean_work, 12_000), 1).astype(np.int64)
        completions, _ = serve(arrivals.tolist(), works.tolist(), servers, 1 << 40, _cuts(arrivals))
        wait = np.array(completions, dtype=np.int64) - works - arrivals
        waits.append(wait[2_000:].mean())
    error = np.std(waits, ddof=1) / math.sqrt(len(waits))
    assert abs(np.mean(waits) - expected) < 4.5 * error
    # The band is narrow enough to tell this station from a wrong one.
    assert error < 0.06 * expected


def _cuts(arrivals: np.ndarray) -> tuple[int, ...]:
    """Slices of a grid cell, and some after the last arrival."""
    return tuple(range(10**8, int(arrivals[-1]) + 10**9, 10**8))


@compiled
def ordered(pending: Any, row: Any, t0: int, t1: int, stations: int, order: Any) -> int:
    return int(events.take_by_station(pending, 0, row, t0, t1, stations, order))


ENTRY = st.tuples(
    # A few times, so that many coincide; then any.
    st.one_of(st.integers(6, 9), st.integers(6, 10**8 + 50)),
    st.integers(0, 2),
    st.integers(0, 3),
    st.integers(0, 2),
)


@pytest.mark.slow
@settings(max_examples=150, derandomize=True, deadline=None, database=None)
@given(st.lists(ENTRY, max_size=300), st.integers(0, 200))
def test_what_is_due_comes_by_station_time_ident_and_attempt(
    jobs: list[tuple[int, int, int, int]], together: int
) -> None:
    """`together` more jobs of one instant and station, youngest first, need the heap."""
    jobs = jobs + [(7, 1, 10**6 - i, 0) for i in range(together)]
    row = np.zeros(len(jobs) + 1, dtype=MESSAGE_ROW)
    pending = empty_pending(1, len(jobs) + 1)
    for slot, (time_ns, station, ident, attempt) in enumerate(jobs):
        row[slot]["ident"], row[slot]["attempt"] = ident, attempt
        entry = pending.due[0, slot]
        entry["time_ns"], entry["slot"] = time_ns, slot
        entry["note"], entry["station"] = slot % 3, station
    pending.size[0] = len(jobs)
    t0, t1 = 5, 10**8
    (order,) = orders(3, len(jobs) + 1, 1)
    count = ordered(pending, row, t0, t1, 3, order)
    found = [(job, job[0] <= t1) for job in jobs]
    for station in range(3):
        keys = order.keys[order.first[station] : order.first[station + 1]].tolist()
        slots = [key & events.SLOT for key in keys]
        assert [jobs[slot] for slot in slots] == sorted(
            job for job, due in found if due and job[1] == station
        )
        for key, slot in zip(keys, slots, strict=True):
            assert t0 + (key >> events.TIME_SHIFT) == jobs[slot][0]
            assert (key >> events.NOTE_SHIFT) & events.NOTES == slot % 3
    assert order.first[3] == count == sum(due for _, due in found)
    left = [int(entry["slot"]) for entry in pending.due[0, : pending.size[0]]]
    assert [jobs[slot] for slot in left] == [job for job, due in found if not due]


@compiled
def hashed(key: Any, a: int, b: int) -> Any:
    return kernels.mix64(key, a, b)


@compiled
def interpolated(table: Any, bits: Any) -> Any:
    return kernels.interpolate64(table, bits)


@pytest.mark.integration
@settings(max_examples=200, derandomize=True, deadline=None, database=None)
@given(st.integers(0, 2**64 - 1), st.integers(0, 2**62), st.integers(0, 2**40))
def test_compiled_hash_equals_chance(key: int, a: int, b: int) -> None:
    bits = hashed(np.uint64(key), a, b)
    assert int(bits) == mix(key, a, b)
    with np.errstate(over="ignore"):
        # `np.uint64` of a Python integer: the interpreted twin, wrapping as C does.
        assert int(kernels.mix64.py_func(np.uint64(key), a, b)) == mix(key, a, b)
    shape = np.array(shape_table(), dtype=np.int64)
    assert interpolated(shape, np.uint64(bits)) == interpolate(shape.tolist(), int(bits))


@settings(max_examples=30, derandomize=True, deadline=None, database=None)
@given(st.lists(st.integers(1, 1_000), min_size=1, max_size=60))
def test_alias_table_holds_the_distribution(weights: list[int]) -> None:
    probabilities = np.array(weights, dtype=np.float64) / sum(weights)
    table = alias_table(probabilities)
    share = np.zeros(len(weights))
    for column, entry in enumerate(table.tolist()):
        threshold, alias = entry >> 31, entry & ((1 << 31) - 1)
        share[column] += threshold / 2**32
        share[alias] += 1 - threshold / 2**32
    assert np.allclose(share / len(weights), probabilities, atol=1e-8)


@compiled
def pushed(pending: Any, keys: Any) -> int:
    for time_ns, slot in ((50, 1), (10, 2), (99, 3), (30, 4)):
        events.schedule(pending, 1, time_ns, slot, 7, slot)
    return int(events.take_due(pending, 1, 5, 50, keys))


def test_pending_that_are_due_leave_in_place_what_is_not() -> None:
    pending = empty_pending(2, 8)
    keys = np.zeros(8, dtype=np.int64)
    assert pushed(pending, keys) == 3
    found = [(k >> events.TIME_SHIFT, k & events.SLOT) for k in keys[:3].tolist()]
    assert found == [(45, 1), (5, 2), (25, 4)]
    assert pending.size.tolist() == [0, 1]
    left = pending.due[1, 0]
    assert [left[name] for name in ("time_ns", "slot", "station", "note")] == [99, 3, 7, 3]


@compiled
def bucketed(value: int) -> int:
    return int(bucket64(value))


@pytest.mark.parametrize("top", range(62))
def test_compiled_buckets_equal_plain_ones(top: int) -> None:
    for value in (1 << top, (1 << top) - 1, (1 << top) + (1 << top >> 3) + 1):
        assert bucketed(value) == capped_bucket(value)


@pytest.mark.integration
@pytest.mark.parametrize(("servers", "same_work"), [(1, False), (1, True), (2, True), (4, True)])
def test_long_calm_stretches_between_crowds_equal_the_twin(servers: int, same_work: bool) -> None:
    rng = np.random.default_rng(servers)
    arrivals = sorted(rng.integers(1, 90_000, 3_000).tolist())
    works = [4 * servers**2] * 3_000 if same_work else rng.integers(1, 9, 3_000).tolist()
    completions, state = serve(arrivals, works, servers, 50, (30_000, 60_001, 99_000), same_work)
    assert completions == simple_station(arrivals, works, servers, 50)
    assert state.state["busy_ns"][0] == sum(works)
    assert 0 < state.state["waited_ns"][0] < sum(works)


@compiled
def delays_of(block: Any, count: int, timing: Any) -> None:
    delay_all(block, count, timing, 0, block.to)


@pytest.mark.parametrize(
    ("median_ns", "spread_ns", "stretch", "packed"),
    [
        (0, 5_000_000, 1, True),
        (2**31 - 1, 2**31 - 1, 1, True),
        (2**31, 1, 1, False),
        (1_000, 60 * 10**9, 1, False),
        (1_000, 1_000, 1_000, False),
    ],
)
def test_delays_are_exact_whether_or_not_their_tables_fit_half_words(
    median_ns: int, spread_ns: int, stretch: int, packed: bool
) -> None:
    shape, block = np.array(shape_table(), np.int64) * stretch, empty_block()
    timing = timing_of(np.array([7, median_ns]), np.array([0, spread_ns]), shape)
    draws = [0, 2**64 - 1, *(mix(1, i) for i in range(99))]
    for j, bits in enumerate(draws):
        block.to[j], (block.cell[j], block.fraction[j]) = 1, kernels.place_of(np.uint64(bits))
    delays_of(block, len(draws), timing)
    assert bool(len(timing.steps)) == packed
    expected = [jittered_ns(median_ns, spread_ns, shape.tolist(), bits) for bits in draws]
    assert block.delay[: len(draws)].tolist() == expected


@pytest.mark.integration
@settings(max_examples=300, derandomize=True, deadline=None, database=None)
@given(st.integers(0, 2**31 - 1), st.integers(1, 10**6))
def test_bytes_on_the_wire_are_rounded_up_as_by_integers(size: int, ratio_ppm: int) -> None:
    for body in (size, size // 10**6 * 10**6 + 1):
        assert wire_bytes(body + 64, 64, ratio_ppm) == -(-body * ratio_ppm // 10**6) + 64
