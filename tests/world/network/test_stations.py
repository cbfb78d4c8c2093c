"""Stations: exact against a brute-force queue, and against closed forms of queueing theory."""

from __future__ import annotations

import math
from collections.abc import Callable

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.world.chance import Chance
from sim.world.network.stations import (
    Cpu,
    serialisation_ns,
)
from tests.paper.theory.closed_forms import wait_m_m_c

CUSTOMERS = 400_000
BATCHES = 40


def _poisson_arrivals(rng: np.random.Generator, mean_gap_ns: float) -> list[int]:
    times = np.cumsum(rng.exponential(mean_gap_ns, CUSTOMERS))
    return [int(t) for t in times]


def _assert_mean_wait(waits: list[int], expected_ns: float) -> None:
    """Compare with batch means: waits are correlated, batches of 10,000 nearly are not."""
    steady = np.array(waits[CUSTOMERS // 20 :], float)
    means = np.array([part.mean() for part in np.array_split(steady, BATCHES)])
    error = means.std(ddof=1) / math.sqrt(BATCHES)
    assert abs(means.mean() - expected_ns) < 4.5 * error
    # The band must be narrow enough to mean something.
    assert 4.5 * error < 0.25 * expected_ns


@pytest.mark.integration
@pytest.mark.parametrize(("workers", "utilisation"), [(1, 0.7), (3, 0.8), (8, 0.85)])
def test_cpu_waits_as_m_m_c_says(workers: int, utilisation: float) -> None:
    rng = Chance(11, workers).stream("test/mmc")
    service_ns = 1_000_000.0
    arrivals = _poisson_arrivals(rng, service_ns / (workers * utilisation))
    services = [int(s) for s in rng.exponential(service_ns, CUSTOMERS)]
    cpu = Cpu(workers)
    waits = [
        cpu.serve(now, service) - service - now
        for now, service in zip(arrivals, services, strict=True)
    ]
    _assert_mean_wait(waits, wait_m_m_c(workers, utilisation) * service_ns)
    assert cpu.served == CUSTOMERS
    assert cpu.busy_ns == sum(services)
    assert cpu.wait_ns == sum(waits)
    assert cpu.longest_wait_ns == max(waits)


def _brute_force(workers: int, jobs: list[tuple[int, int]]) -> list[int]:
    """Serve jobs one by one, asking at each start which worker was free first."""
    free = [0] * workers
    ends = []
    for arrival, service in jobs:
        worker = min(range(workers), key=lambda w: free[w])
        free[worker] = max(arrival, free[worker]) + service
        ends.append(free[worker])
    return ends


@pytest.mark.integration
@settings(max_examples=150, deadline=None, derandomize=True)
@given(
    st.integers(1, 5),
    st.lists(st.tuples(st.integers(0, 30), st.integers(0, 60)), min_size=1, max_size=60),
)
def test_cpu_equals_a_brute_force_queue(workers: int, gaps: list[tuple[int, int]]) -> None:
    jobs, now = [], 0
    for gap, service in gaps:
        now += gap
        jobs.append((now, service))
    cpu = Cpu(workers)
    assert [cpu.serve(*job) for job in jobs] == _brute_force(workers, jobs)


def test_serialisation_is_rounded_up() -> None:
    assert serialisation_ns(125, 10**9) == 1_000
    assert serialisation_ns(1, 3 * 10**9) == 3
    assert serialisation_ns(0, 10**9) == 0


def test_a_crash_loses_what_waits() -> None:
    cpu = Cpu(2)
    for _ in range(6):
        cpu.serve(0, 1_000)
    cpu.clear(500)
    assert cpu.busy_ns == 1_000
    assert cpu.serve(600, 1_000) == 1_600
    assert cpu.serve(600, 1_000) == 1_600
    assert cpu.backlog_ns(600) == 1_000


def test_a_slow_node_stretches_service() -> None:
    cpu = Cpu(1)
    cpu.set_slowdown(2_500_000)
    assert cpu.serve(0, 1_001) == 2_503
    cpu.set_slowdown(1_000_000)
    assert cpu.serve(0, 1_000) == 3_503


@pytest.mark.parametrize(
    ("make", "words"),
    [
        (lambda: Cpu(0), "workers"),
        (lambda: Cpu(1).set_slowdown(0), "slowdown"),
    ],
)
def test_impossible_stations_are_refused(make: Callable[[], object], words: str) -> None:
    with pytest.raises(ValueError, match=words):
        make()
