"""A pooled percentile is that of the requests of all replicates together."""

from functools import partial

import numpy as np
import pytest

import sim
from sim.record.folder.runs import RunError
from sim.record.metrics import histogram
from sim.record.metrics.histogram import LatencyHistogram, bucket_edges, bucket_of
from sim.record.metrics.measures import SharedMetricData
from sim.record.metrics.pooled import pooled_ns
from sim.settings.quantities import AtLeast, range_of
from tests.support.simple import simple

SECOND = 10**9
NETWORK = simple(
    {
        "duration": "4 s",
        "protocol": {"kind": "simplex"},
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "signatures": {"kind": "ed25519"},
        "clients": {"rate": "200 /s"},
        "network": {"loss": "0 %", "delays": {"kind": "constant", "delay": "50 ms"}},
    }
)


def study_of(folder, **changes):
    scenario = sim.load_scenario(NETWORK | changes)
    return sim.run_study(scenario, out=folder, workers=0, progress=False)


@pytest.mark.integration
def test_it_is_the_percentile_of_all_recorded_latencies(tmp_path):
    study = study_of(tmp_path, replicates=3, clients={"rate": "200 /s", "spacing": "poisson"})
    rows = study.table("fine_latency").filter(kind="transaction").collect()
    for suffix, first in (("", 0), ("_after_2s", 2)):
        later = rows.filter(rows["second"] >= first)
        seconds = np.repeat(later["least_ns"].to_numpy(), later["count"].to_numpy()) / SECOND
        row = study.means([f"pooled_commit_latency_p90{suffix}"]).row(0, named=True)
        # Requests that wait at the end move the rank by less than one per cent.
        assert np.quantile(seconds, 0.89) <= row["mean"] <= np.quantile(seconds, 0.91)
        assert (row["replicates"], row["is_lower_bound"]) == (3, False)
    assert "pooled 90th percentile" in study.to_markdown(["pooled_commit_latency_p90"])
    with pytest.raises(RunError, match="one value per point"):
        study.frame(metrics=["pooled_commit_latency_p90"])


@pytest.mark.integration
def test_one_halted_replicate_makes_the_tail_a_lower_bound(tmp_path):
    crash = {"kind": "crash", "nodes": {"ids": [0, 1]}, "at": "1 s"}
    healthy, halted = study_of(tmp_path), study_of(tmp_path, faults=[crash])

    def data(run):
        tables = partial(run.table, point=0, replicate=0)
        return SharedMetricData(tables, run.results[0].metrics["halted_since_ns"])

    found = pooled_ns("commit_latency", 990_000, map(data, [healthy] * 3 + [halted]))
    # The slowest 32 of 3,200 were offered within 0.16 s of the last served one, at about 0.8 s.
    assert isinstance(found, AtLeast)
    assert found / SECOND == pytest.approx(4 - 0.8 - 0.16, abs=0.2)
    for name in ("commit_latency_p99", "honest_commit_latency_p50", "block_latency_p99"):
        for run in (healthy, halted):
            own, pooled = (
                run.means([name, f"pooled_{name}"]).select("mean", "is_lower_bound").rows()
            )
            assert pooled == own
    assert halted.means(["commit_latency_p50_after_2s"])["is_lower_bound"].item()


@pytest.mark.parametrize("most_exact", [0, 100])
def test_merging_joins_exact_values_with_the_bucket_that_holds_them(most_exact, monkeypatch):
    monkeypatch.setattr(histogram, "MOST_EXACT", most_exact)
    exact = LatencyHistogram.of_values({SECOND: 2, SECOND + 1: 1, 5 * SECOND: 1})
    both = exact.merged(LatencyHistogram.of_buckets({bucket_of(SECOND): 4}))
    assert both.counts.tolist() == [7, 1]
    assert range_of(both.quantile_ns(500_000)) == bucket_edges(bucket_of(SECOND))
    assert range_of(both.quantile_ns(10**6)) == pytest.approx((5 * SECOND,) * 2, rel=0.002)
