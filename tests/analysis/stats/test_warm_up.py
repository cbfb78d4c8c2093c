"""A study warns of latencies that drift, and its metrics can leave out a warm-up."""

import numpy as np
import polars as pl
import pytest

import sim
from sim.analysis.results import results_of
from sim.analysis.story import drift
from sim.record.folder.runs import RunError
from sim.record.metrics.histogram import buckets_of
from tests.support.simple import simple

SECOND = 10**9
MEDIAN = "commit_latency_p50"
SETTLED = simple(
    {
        "duration": "6 s",
        "replicates": 2,
        "protocol": {"kind": "simplex"},
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "signatures": {"kind": "ed25519"},
        "clients": {"rate": "200 /s"},
        "network": {"loss": "0 %", "delays": {"kind": "constant", "delay": "50 ms"}},
    }
)
SLOW_AT_FIRST = {
    "kind": "link_delay",
    "from": {"ids": [0, 1, 2, 3]},
    "amount": "100 ms",
    "at": "0 s",
    "until": "3 s",
}
COLD = {
    "duration": "10 s",
    "replicates": 2,
    "protocol": {"kind": "simplex"},
    "validators": {"count": 10},
    "signatures": {"kind": "ed25519"},
    "clients": {"rate": "1000 /s"},
    "network": {"delays": {"kind": "constant", "delay": "50 ms"}},
}


def study_of(values, folder):
    return sim.run_study(sim.load_scenario(values), out=folder, workers=0, progress=False)


@pytest.fixture(scope="module")
def disturbed(tmp_path_factory):
    """Links take 150 ms for three seconds, and 50 ms afterwards."""
    changes = {"faults": [SLOW_AT_FIRST], "request_deadline": "400 ms"}
    return study_of(SETTLED | changes, tmp_path_factory.mktemp("disturbed"))


def mean_of(study, metric):
    return study.means([metric])["mean"].item()


@pytest.mark.integration
def test_growing_congestion_windows_are_reported_wherever_means_are(tmp_path):
    study = study_of(COLD, tmp_path)
    with pytest.warns(UserWarning, match="have not settled") as caught:
        study.means([MEDIAN])
    text = str(caught[0].message)
    assert "_latency_p50_after_5s" in text
    assert text in str(study.card().text())
    assert "have not settled" in study.to_markdown()
    assert "have not settled" in study.report().read_text(encoding="utf-8")


@pytest.mark.integration
def test_a_settled_study_and_drift_by_a_fault_give_no_warning(disturbed, tmp_path):
    for study in (study_of(SETTLED, tmp_path), disturbed):
        assert drift.drift_warning(study, results_of(study), [MEDIAN]) == ""


def _drift(latencies_ms):
    """Test one request in each of ten seconds, for a row of latencies per replicate."""
    replicate, second = (each.ravel() for each in np.indices(latencies_ms.shape))
    bucket = buckets_of((latencies_ms.ravel() * 1e6).astype(np.int64))
    rows = pl.DataFrame({"replicate": replicate, "second": second, "bucket": bucket})
    return list(drift._drift(rows.with_columns(slice="second", middle=5, count=1), 0.005))


def test_a_trend_gives_the_medians_of_both_halves_and_noise_gives_nothing():
    ((early_ns, late_ns, middle),) = _drift(np.array([np.arange(1000, 0, -100)]))
    assert (early_ns, late_ns, middle) == pytest.approx((800e6, 300e6, 5), rel=0.02)
    assert not _drift(np.array([np.arange(1000, 950, -5)]))
    noise = np.random.default_rng(0).lognormal(5, 0.5, (40, 2, 10))
    assert sum(bool(_drift(each)) for each in noise) <= 1


@pytest.mark.integration
def test_a_period_has_the_figures_of_the_undisturbed_network(disturbed):
    # Simplex proposes every two delays, and commits three delays later.
    assert mean_of(disturbed, "block_latency_p99_after_4s") == pytest.approx(0.15, rel=0.03)
    assert mean_of(disturbed, "block_latency_p99") > 0.4
    assert mean_of(disturbed, "block_rate_after_4s") == pytest.approx(10, abs=0.5)
    assert mean_of(disturbed, "throughput_after_4s") == pytest.approx(200, rel=0.06)
    assert mean_of(disturbed, "served_in_time_after_4s") == 100
    assert mean_of(disturbed, "served_in_time") < 60
    rows = disturbed.table("fine_latency").filter(pl.col("second") >= 4, kind="transaction")
    exact = rows.group_by("replicate").agg(pl.col("least_ns").dot("count") / pl.sum("count"))
    expected = exact.collect()["least_ns"].mean() / SECOND
    assert mean_of(disturbed, "commit_latency_mean_after_4s") == pytest.approx(expected)
    assert disturbed.frame(metrics=["block_rate_after_4s"]).schema["block_rate_after_4s_per_s"] == (
        pl.Float64
    )


@pytest.mark.integration
@pytest.mark.parametrize(
    ("name", "error"),
    [
        ("commit_latency_p50_after_6s", "before the end of the run"),
        ("timeouts_after_2s", "only to latencies, shares of requests and rates"),
        ("pooled_served_in_time", "only latency percentiles"),
    ],
)
def test_what_cannot_be_measured_is_refused(disturbed, name, error):
    with pytest.raises(RunError, match=error):
        disturbed.means([name])
