"""Poisson arrivals of clients: their statistics, and their way through every kind of payload."""

from __future__ import annotations

import pickle
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from sim.engine.clients.submissions import PoissonArrivals
from sim.engine.probe import Probe
from sim.inputs.load import LoadProfile
from sim.world.chance import Chance
from tests.engine.worlds import MS, SECOND, scenario

PER_S = 10**9


def test_gaps_are_exponential_and_counts_vary_as_much_as_their_mean() -> None:
    arrivals = PoissonArrivals(LoadProfile.constant(1_000 * PER_S), Chance(1, 0))
    gaps_ms = np.diff([arrivals.time_ns(count) for count in range(1, 20_001)]) / MS
    assert (gaps_ms.mean(), gaps_ms.std()) == pytest.approx((1, 1), abs=0.04)
    for window_ns in (10 * MS, 10 * SECOND):
        counts = np.diff([arrivals.count(turn * window_ns) for turn in range(2_001)])
        assert counts.var() / counts.mean() == pytest.approx(1, abs=0.15)


def test_counts_and_times_agree_and_follow_a_table() -> None:
    profile = LoadProfile((0, SECOND, 2 * SECOND, 3 * SECOND), (1_000 * PER_S, 0, 9_000 * PER_S))
    arrivals = PoissonArrivals(profile, Chance(1, 0))
    for count in (1, 999, 4_095, 4_096, 4_097, 30_000):
        time_ns = arrivals.time_ns(count)
        assert arrivals.count(time_ns - 1) < count <= arrivals.count(time_ns + 1)
    counts = np.diff([arrivals.count(second * SECOND) for second in range(4)]).tolist()
    assert counts == [pytest.approx(1_000, abs=130), 0, pytest.approx(9_000, abs=380)]
    parts = arrivals.submissions(0, sum(counts), 1)
    assert [part.transactions for part in parts] == [counts[0], counts[2]]
    assert arrivals.rate_after(0) == (1_000 * PER_S, counts[0] + 1)


def test_times_depend_on_the_seed_but_not_on_queries_or_a_checkpoint() -> None:
    profile = LoadProfile.constant(100_000 * PER_S)
    first, again, *others = (
        PoissonArrivals(profile, Chance(*each)) for each in ((1, 0), (1, 0), (1, 1), (2, 0))
    )
    again.count(SECOND)
    again = pickle.loads(pickle.dumps(again))
    assert first.time_ns(10**6) == again.time_ns(10**6)
    assert len({each.time_ns(10**6) for each in (first, *others)}) == 3


@pytest.mark.parametrize(
    "clients", [{"costs": None}, {"costs": {}}, {"batches": {"size": "5 kB", "age": "20 ms"}}]
)
def test_replicates_differ_and_keep_up(tmp_path: Path, clients: dict[str, Any]) -> None:
    stated = {"rate": "500 /s", "spacing": "poisson", **clients}
    made = scenario(tmp_path, duration="3 s", clients=stated)
    offered = set()
    for replicate in range(2):
        rows = Probe(made, replicate).run().tables("traffic").filter(kind="transaction").collect()
        sums = dict(rows.select("outcome", "messages").group_by("outcome").sum().iter_rows())
        assert 0.7 * sums["offered"] < sums["delivered"] <= sums["offered"]
        offered.add(sums["offered"])
    assert len(offered) == 2
