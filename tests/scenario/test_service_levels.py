"""Expectations that name a utilisation, any percentile or a region."""

from __future__ import annotations

import polars as pl
import pytest

import sim
from sim.analysis.results import metric_of, results_of
from sim.engine.judging.utilisation import station_loads
from sim.engine.probe import Probe
from sim.record.folder.runs import RunError, open_run
from sim.record.metrics.derived import DERIVED
from sim.scenario.model import validate

EAST, EUROPE = "aws:us-east-1", "aws:eu-central-1"
BASE = {
    "name": "levels",
    "duration": "3 s",
    "validators": {"count": 4, "placement": {EAST: 3, EUROPE: 1}},
    "consensus": {"min_block_interval": "100 ms"},
}
RATES = ("throughput_per_s", "message_rate_per_s", "block_rate_per_s", "lookup_hops")
EXPECT = [
    {"metric": "utilisation", "at_most": "0.01 %"},
    {"metric": "cpu_utilisation", "region": EUROPE, "at_most": "50 %"},
    {"metric": "commit_latency_p10", "at_most": "2 s"},
    {"metric": "block_latency_p75.5", "at_most": "2 s"},
    *(
        {"metric": metric, "region": region, **bound}
        for region in (EAST, EUROPE)
        for metric, bound in (
            ("transactions_committed", {"at_least": 1}),
            ("consensus_bytes", {"at_least": "1 B"}),
            ("commit_share", {"at_least": "50 %"}),
            ("commit_latency_p50", {"at_most": "2 s"}),
        )
    ),
]


@pytest.fixture(scope="module")
def ran(tmp_path_factory):
    scenario, findings = validate(BASE | {"clients": {"rate": "1000 /s"}, "expect": EXPECT})
    assert not findings
    run = open_run(sim.run(scenario, tmp_path_factory.mktemp("levels")).path)
    return scenario, run, results_of(run).by_place[0, 0]


@pytest.mark.integration
def test_utilisation_is_that_of_the_busiest_station(ran):
    scenario, run, stored = ran
    loads, metrics = station_loads(run, scenario), stored.result.metrics
    assert metrics["utilisation_ppm"] == loads[0].sustained_ppm > 100
    cpu = next(load for load in loads if load.station == "cpu")
    assert metrics[f"cpu_utilisation_in_{EUROPE}_ppm"] == dict(cpu.by_region)[EUROPE]
    assert [outcome for _, outcome, _ in stored.lines[: len(EXPECT)]] == ["missed"] + ["met"] * (
        len(EXPECT) - 1
    )
    assert stored.lines[1][0] == f"cpu_utilisation in {EUROPE} at most 50 %"


@pytest.mark.integration
def test_a_label_selects_the_validators_whose_utilisation_counts(tmp_path):
    rows = [f"{EAST},1000000,{cores},{hoster}" for cores, hoster in ((2, "a"), *[(8, "b")] * 3)]
    (file := tmp_path / "v.csv").write_text("\n".join(["region,stake,cores,hoster", *rows]))
    expect = [{"metric": "cpu_utilisation", "label": {"hoster": h}, "at_most": "9 %"} for h in "ab"]
    scenario = sim.load_scenario(BASE | {"validators": {"file": str(file)}, "expect": expect})
    metrics = Probe(scenario).run().metrics
    small, large = (metrics[f"cpu_utilisation_in_hoster={name}_ppm"] for name in "ab")
    assert small == pytest.approx(4 * large, rel=0.4)


@pytest.mark.integration
def test_percentiles_lie_in_order(ran):
    metrics = ran[2].result.metrics
    assert 0 < metrics["commit_latency_p10_ns"] < metrics["commit_latency_p50_ns"]
    blocks = [metrics[f"block_latency_p{rank}_ns"] for rank in (50, 75.5, 99)]
    assert blocks == sorted(blocks)


@pytest.mark.integration
def test_regions_add_up_to_the_whole(ran):
    _, run, stored = ran
    metrics = stored.result.metrics
    east, europe = (metrics[f"transactions_committed_in_{name}"] for name in (EAST, EUROPE))
    assert east + europe == metrics["transactions_served"]
    assert east == pytest.approx(3 * europe, rel=0.1)
    sent = (metrics[f"consensus_bytes_in_{name}_bytes"] for name in (EAST, EUROPE))
    assert sum(sent) == metrics["consensus_bytes"]
    offered = run.table("traffic").filter(lane="agents", outcome="offered", source_region=EUROPE)
    total = offered.select(pl.col("messages").sum()).collect().item()
    assert metrics[f"commit_share_in_{EUROPE}_ppm"] == europe * 10**6 // total


@pytest.mark.slow
def test_frames_and_the_report_show_what_was_asked_for(ran, tmp_path):
    run = sim.open_run(ran[1].path)
    assert run.frame()["commit_latency_p10_s"][0] > 0
    assert f"commit_share_in_{EUROPE}_percent" in run.frame().columns
    page = sim.report(run, tmp_path / "report.html").read_text(encoding="utf-8")
    assert "percentile 75.5 of the time" in page


@pytest.mark.parametrize("unit", ["", "_s", "_ns"])
@pytest.mark.parametrize("stem", ["commit_latency_p99.9", f"commit_latency_p50_in_{EAST}"])
def test_a_metric_is_found_by_each_of_its_names(stem, unit):
    assert metric_of(stem + unit).name == f"{stem}_ns"


@pytest.mark.parametrize("name", ["commit_latency_p0", "utilisation_ns", "epochs_in_x", "forks_x"])
def test_other_names_are_no_metrics(name):
    with pytest.raises(RunError, match="there is no metric"):
        metric_of(name)


@pytest.mark.parametrize(
    ("check", "message"),
    [
        ({"metric": "epochs", "region": EAST, "at_least": 1}, "only for the whole network"),
        ({"metric": "utilisation", "region": "aws:us-east-2", "at_most": "1 %"}, "no validators"),
        ({"metric": "delivery_latency_p95", "at_most": "1 s"}, "requires an `agents` section"),
        ({"metric": "gateway_utilisation", "at_most": "1 %"}, "requires an `agents` section"),
        ({"metric": "block_latency_p101", "at_most": 1}, "unknown metric"),
        ({"metric": "utilisation", "label": {"a": "b"}, "at_most": "1 %"}, "have no labels"),
        ({"metric": "quorum_weight", "label": {"a": "b"}, "at_most": "1 %"}, "only to utilisation"),
        ({"metric": "utilization", "at_most": 1}, "utilisation"),
        ({"metric": "my_score", "at_most": 1}, "only built-in metrics"),
    ],
)
def test_what_cannot_be_measured_is_refused(check, message):
    _, findings = validate(BASE | {"expect": [check]})
    assert [why for _, why in findings if message in why], findings


@pytest.mark.parametrize("bound", ["2 s", "99 %", "1 GB", 3])
def test_a_misspelt_metric_gets_no_second_error_about_its_bound(bound):
    _, findings = validate(BASE | {"expect": [{"metric": "comit_share", "at_most": bound}]})
    assert [why for _, why in findings] == [
        "unknown metric `comit_share`; did you mean `commit_share`?"
    ]


@pytest.mark.parametrize("name", [metric.name for metric in DERIVED if metric.name not in RATES])
def test_means_and_costs_per_decision_can_be_expected(name):
    bound = "1 s" if name.endswith("_ns") else "1 kB" if "bytes" in name else 1
    check = {"metric": name.removesuffix("_ns"), "at_most": bound}
    _, findings = validate(BASE | {"expect": [check]})
    needs_agents = name.endswith("_ns") and not name.startswith("block")
    assert ["requires an `agents` section" in why for _, why in findings] == [True] * needs_agents


@pytest.mark.parametrize("name", RATES)
def test_another_derived_metric_is_refused_with_one_to_use_instead(name):
    check = {"metric": name, "at_most": 1}
    _, [(path, why)] = validate(BASE | {"expect": [check]})
    assert (path[-1], "is a derived metric" in why) == ("metric", True)
    usable = check | {"metric": why.split("`")[-2]}
    _, findings = validate(BASE | {"expect": [usable]})
    assert all("requires an `agents` section" in why for _, why in findings)
