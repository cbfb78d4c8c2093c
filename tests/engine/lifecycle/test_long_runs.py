"""What makes long runs possible: sums by step, messages that expire, the day's scenario."""

from dataclasses import replace

import polars as pl
import pytest
from polars.testing import assert_frame_equal

import sim
from sim.analysis.message_trace import Stretch
from sim.analysis.replicate import RunData
from sim.analysis.series import utilisation
from sim.analysis.story.headlines import headlines
from sim.plots import run as figures
from sim.record.tables.definitions import table_of
from sim.record.tables.digests import canonical
from sim.record.tables.steps import STEPPED
from sim.scenario.notes.offered import offered_requests
from sim.study.replay import compare_replay, replay
from tests.support.loads import class_loads
from tests.support.paths import ROOT

SCENARIOS = ROOT / "scenarios"
SECOND = 10**9
BRIEF = ["duration=22s", "agents.store.ttl=2s", "record.detail=rounds", "record.batches=true"]


def pair(out, name, *settings):
    """Return a scenario's runs by second and by 4 s, each with its outcome."""
    found = []
    for step in ([], ["record.step=4s"]):
        scenario = sim.load_scenario(SCENARIOS / f"{name}.yaml", [*settings, *step])
        outcome = sim.run(scenario, out)
        found.append((RunData(sim.open_run(outcome.path), scenario), outcome))
    return found


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    return pair(tmp_path_factory.mktemp("steps"), "thousand_agents", *BRIEF)


@pytest.mark.integration
def test_a_step_changes_no_metric_and_sums_up_the_seconds(runs):
    (fine, one), (coarse, other) = runs
    # Within a step, the regions' replicas may peak in different seconds.
    peak = pytest.approx(one.results[0].metrics["replicas_bytes"], rel=0.01)
    assert other.results[0].metrics == {**one.results[0].metrics, "replicas_bytes": peak}
    assert one.verdict == other.verdict
    for name, digest in one.results[0].tables.items():
        if name in STEPPED:
            table = table_of(name)
            summed = canonical(table, fine.table(name).with_columns(pl.col("second") // 4 * 4))
            assert 0 < summed.height < digest.rows
            assert_frame_equal(coarse.table(name).select(table.names).collect(), summed)
        elif name == "fine_latency":
            second = pl.col("second")
            floored = pl.when(second >= 0).then(second // 4 * 4).otherwise(second)
            summed = canonical(table_of(name), fine.table(name).with_columns(floored))
            assert_frame_equal(coarse.table(name).select(summed.columns).collect(), summed)
        else:
            assert other.results[0].tables[name] == digest


@pytest.mark.integration
def test_the_backlog_of_clients_is_known_by_second_too(tmp_path):
    halt = "faults=[{kind: crash, nodes: {ids: [0, 1, 2, 3]}, at: 1 s}]"
    (_, one), (_, other) = pair(tmp_path, "live", "duration=10s", "clients={rate: 100 /s}", halt)
    assert one.results[0].metrics["commit_latency_p50_ns"] > SECOND
    assert one.results[0].metrics == other.results[0].metrics


@pytest.mark.integration
def test_rates_and_loads_are_still_those_of_a_second(runs):
    both = [data for data, _ in runs]
    fine, coarse = (d.by_second(d.table("traffic").collect(), "messages") for d in both)
    assert list(coarse) == [fine[at : at + 4].mean() for at in range(0, 22, 4)]
    fine, coarse = (utilisation(d).sort("class", "lane") for d in both)
    assert list(coarse["mean"]) == pytest.approx(list(fine["mean"]))
    assert coarse["largest"].is_between(fine["mean"], fine["largest"]).all()
    for one, other in zip(*(class_loads(d.run, d.scenario) for d in both), strict=True):
        assert one.sustained_ppm == other.sustained_ppm
        assert one.peak_ppm >= other.peak_ppm


@pytest.mark.integration
@pytest.mark.parametrize(("hours", "unit"), [(1, "min"), (24, "h")])
def test_long_runs_are_drawn_by_the_minute(runs, hours, unit):
    data = runs[0][0]
    long = replace(data, scenario=replace(data.scenario, duration_ns=hours * 3_600 * SECOND))
    assert len(long.edges) == 60 * hours + 1
    assert f"({unit}); 60 s means" in figures.throughput(long).axes[-1].get_xlabel()


@pytest.mark.integration
def test_a_replay_that_ends_inside_a_step_agrees(runs):
    run = runs[1][0].run
    again = replay(run, Stretch(point=0, replicate=0, from_ns=3 * SECOND, to_ns=6 * SECOND))
    compared = compare_replay(run, sim.open_run(again.path))
    assert compared.rows > 1_000
    assert not compared.different


@pytest.mark.integration
def test_messages_expire_though_their_agents_never_return(tmp_path):
    gone = ["agents.sessions.on_scale=1d", "agents.sessions.off_scale=1d", "duration=8s"]
    scenario = sim.load_scenario(SCENARIOS / "thousand_agents.yaml", [*BRIEF, *gone])
    outcome = sim.run(scenario, tmp_path)
    run = sim.open_run(outcome.path)
    rows = run.table("traffic").collect()
    stored = rows.filter(pl.col("second") < 6, outcome="stored")["messages"].sum()
    assert rows.filter(reason="expired")["messages"].sum() == stored > 1_000
    said = dict(headlines(run, scenario, outcome.results[0]))["messages"]
    assert any(line.startswith(f"{stored:,} (") and "expired" in line for line in said.split("\n"))


def test_a_step_is_whole_seconds():
    with pytest.raises(ValueError, match="must be a whole number of seconds"):
        sim.load_scenario(SCENARIOS / "smoke.yaml", ["record.step=1500ms"])


@pytest.mark.integration
def test_the_day_begins_in_the_american_evening(tmp_path):
    scenario = sim.load_scenario(SCENARIOS / "a_day.yaml", ["duration=3s", "agents.count=50000"])
    rows = sim.open_run(sim.run(scenario, tmp_path).path).table("traffic").collect()
    sent = rows.filter(kind="message", outcome="offered")
    assert sent["messages"].sum() == pytest.approx(offered_requests(scenario)["messages"], rel=0.03)
    west, europe = (
        sent.filter(source_region=name)["messages"].sum() / share
        for name, share in (("aws:us-gov-west-1", 15), ("aws:eu-central-1", 3))
    )
    # 16:01 in Oregon and 00:35 in Frankfurt, by the sun: 1.52 and 0.44 of the mean.
    assert west / europe == pytest.approx(1.52 / 0.44, rel=0.2)


def test_sessions_longer_than_their_tables_are_refused():
    with pytest.raises(ValueError, match="off_scale: durations up to 134 years"):
        sim.load_scenario(SCENARIOS / "a_day.yaml", ["agents.sessions.off_scale=365d"])
