"""The command `targets`: its scorecard, its exit code, its page, and the runs that it makes."""

import shutil
import sys

import polars as pl
import pytest
from markupsafe import escape
from rich.console import Console

import sim
from sim.cli.answers import print_card
from sim.cli.main import main
from sim.experiments.scorecard import timed
from sim.experiments.scorecard.answer import Scorecard, targets_answer
from sim.experiments.scorecard.catalogue import TARGETS, limits_of
from sim.experiments.scorecard.verdicts import Figure, judge_all
from tests.support.paths import ROOT

MINE = """\
title: Ours <b>& theirs</b>
duration: 10 s
validators: {count: 4, placement: [aws:eu-north-1]}
consensus: {min_block_interval: 500 ms}
agents:
  count: 200
  workload:
    transactions: {arrivals: {kind: poisson, rate: 0.01 /s}}
    lookups: {by_id: {arrivals: {kind: poisson, rate: 0.1 /s}}}
"""
ONLY_RUNS = {
    key: "off" for key in TARGETS if key not in ("agents", "agent_query", "consensus_round")
}


@pytest.fixture(autouse=True)
def in_a_folder_with_quick_timings(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.yaml").write_text(MINE)
    monkeypatch.setattr(timed, "TIMINGS", {timed.block_tree_figures: ("fork_detection",)})


def exit_code_of(words, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["creto-sim", "targets", *words.split()])
    with pytest.raises(SystemExit) as ended:
        main()
    return ended.value.code


def scorecard(values, limits=None):
    chosen = limits_of(limits)
    figures = [Figure(key=key, part="", value=value) for key, value in values.items()]
    return Scorecard(sim.load_scenario("mine.yaml"), chosen, judge_all(figures, chosen))


def test_the_exit_code_follows_the_targets_that_count():
    met = {"agent_query": 1, "message_routing": 10**9}
    assert scorecard(met).exit_code == 0
    assert scorecard(met, {"message_routing": "10 ms"}).exit_code == 1
    assert scorecard(met | {"recovery_time": None}).exit_code == 3
    assert scorecard({"agent_query": 10**9, "recovery_time": None}).exit_code == 1


def test_the_headline_names_the_targets_that_are_not_met_and_adds_nothing_up():
    found = scorecard({"agent_query": 10**9, "recovery_time": None, "recovery_point": 1})
    assert found.headline == (
        "Missed in simulation: Agent query. Unclear: Recovery time (RTO). "
        "All other Phase 7 targets are met."
    )


def test_the_headline_does_not_claim_targets_that_were_not_checked():
    found = scorecard({"agent_query": 1}, {"agents": "off"})
    assert found.headline == "The checked Phase 7 targets are met. Not checked: Agents served."


@pytest.mark.parametrize(("served", "shown"), [(993_620, "fewer"), (900_000, "900,000")])
def test_a_miss_is_not_shown_beside_a_count_that_would_pass(served, shown):
    figure = Figure(key="agents", part="", value=served, agents=10**6, failure="overloaded")
    (row,) = judge_all([figure], limits_of())
    assert scorecard({}).cells(row)[3] == shown


def test_each_target_has_one_row_that_fits_the_terminal(capsys):
    figures = [
        Figure(key=key, part="", value=each.limit * 37 // 31, headroom=4.2, is_of_this_machine=True)
        for key, each in TARGETS.items()
    ]
    figures.append(Figure(key="agent_query", part="own region", value=1, is_main=False))
    found = Scorecard(sim.load_scenario("mine.yaml"), limits_of(), judge_all(figures, limits_of()))
    print_card(Console(width=80, highlight=False), targets_answer(found).card())
    lines = capsys.readouterr().out.splitlines()
    for target in TARGETS.values():
        (row,) = (line for line in lines if line.startswith(f" {target.title}  "))
        assert row.rstrip().endswith("benchmarked")


@pytest.mark.slow
def test_a_users_scenario_is_judged_by_their_limits(monkeypatch, capsys, tmp_path):
    own = "--limit agents=200 --limit recovery-time=off --limit Recovery_Point=off --workers 0"
    own += " --limit fork_detection=1min"
    assert exit_code_of(f"mine.yaml {own}", monkeypatch) == 0
    said = capsys.readouterr().out
    assert "The checked targets meet your limits. Not checked: Recovery" in said
    rows = pl.read_parquet("results/targets/scorecard.parquet").filter("counts")
    assert rows["key"].to_list() == ["agents", "agent_query", "fork_detection"]
    page = (tmp_path / "results/targets/targets.html").read_text("utf-8")
    assert "Ours &lt;b&gt;&amp; theirs&lt;/b&gt;" in page
    assert "<b>& theirs" not in page
    assert f"${sim.cost('results/mine/latest').total_usd:,.0f} per month" in page
    assert "for agents at p99, including their access links" in page
    assert escape(TARGETS["fork_detection"].reading) in page

    assert exit_code_of(f"mine.yaml {own} --limit agent_query=1us", monkeypatch) == 1
    assert len(list(tmp_path.glob("results/mine/2*"))) == 1


@pytest.mark.slow
def test_the_regions_that_are_lost_are_the_scenarios_own():
    found = sim.targets("mine.yaml", workers=0, progress=False)
    recovery = found.frame().filter(target="multi-region recovery")
    assert recovery.filter("is_main")["verdict"].to_list() == ["missed", "missed"]
    assert recovery.filter("is_main")["basis"].to_list() == ["assumed", "assumed"]
    assert found.scorecard.headline.startswith("In simulation, the chain halts if one ")
    assert "Missed under the scenario's assumptions: Recovery time" in found.scorecard.headline
    assert recovery.filter(is_main=False).height == 3
    assert recovery["note"].str.ends_with("mine").all()
    assert found.exit_code == sim.open("results/targets").exit_code == 1


@pytest.mark.integration
def test_the_card_leads_with_what_agents_experience():
    link = {"share": "100 %", "delay": "40 ms", "spread": "0 ms"}
    scenario = sim.load_scenario(
        "mine.yaml", {"agents.access": [link], "request_deadline": "0.5 s"}
    )
    found = sim.targets(scenario, limits=ONLY_RUNS, workers=0, progress=False)
    values = found.values()
    gateway_ns = found.frame("scorecard").filter(key="agent_query")["value"].item()
    assert values["lookup_latency_p99_ns"] - gateway_ns == pytest.approx(80e6, rel=0.05)
    assert values["transactions_served_in_time_ppm"] == 0 < values["served_in_time_ppm"]
    (_, lookups), (_, served), (label, _) = found.card().lines
    assert ("at the gateway" in lookups, served[:19], label) == (
        True,
        "0 % of transactions",
        "cost",
    )


@pytest.mark.slow
def test_a_run_that_was_deleted_is_made_again():
    def judged():
        found = sim.targets("mine.yaml", limits=ONLY_RUNS, workers=0, progress=False)
        return found.frame("scorecard")

    before = judged()
    shutil.rmtree("results/mine")
    assert judged().equals(before)


@pytest.mark.integration
def test_stored_runs_are_judged_and_a_second_one_only_adds_readings(monkeypatch):
    one_hop = sim.load_scenario("mine.yaml", {"agents.directory.routing": {"kind": "one_hop"}})
    first, second = (sim.run(each, progress=False).path for each in (one_hop, "mine.yaml"))
    words = f"--run {first} --dht-run {second} --limit recovery_time=off --limit recovery_point=off"
    assert exit_code_of(f"{words} --limit fork_detection=off", monkeypatch) == 3
    rows = pl.read_parquet("results/targets/targets.parquet").filter(target="agent capacity")
    assert rows.select("part", "is_main").rows() == [
        ("4 validators, one hop", True),
        ("4 validators, DHT", False),
    ]


@pytest.mark.slow
def test_without_agents_their_targets_stay_open(monkeypatch, tmp_path):
    assert exit_code_of("--scenario mine.yaml --skip-agents --workers 0", monkeypatch) == 1
    rows = pl.read_parquet("results/targets/scorecard.parquet")
    assert rows.filter(verdict="open", counts=True)["key"].to_list() == ["agents", "agent_query"]
    assert not (tmp_path / "results/mine").exists()


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ("--skip-agents --run .", "cannot be combined with"),
        ("--skip-agents --dht-run .", "cannot be combined with"),
        ("--dht-scenario smoke --dht-run .", "cannot be combined with"),
        ("smoke --scenario smoke", "cannot be combined with"),
        ("smoke --run .", "cannot be combined with"),
        ("--run . --seed 0", "cannot be combined with"),
        ("smoke --limit agents", "expected TARGET=LIMIT"),
        ("smoke --limit rto=5min", "unknown limit `rto`"),
    ],
)
def test_wrong_options_are_refused_before_any_work(options, said, monkeypatch, capsys, tmp_path):
    assert exit_code_of(options, monkeypatch) == 2
    assert said in capsys.readouterr().err
    assert not (tmp_path / "results").exists()


@pytest.mark.integration
def test_the_code_in_a_stored_run_needs_consent_before_its_regions_are_lost(monkeypatch, capsys):
    own = ROOT / "scenarios/own/minimmit.yaml"
    run = sim.run(sim.load_scenario(own, {"duration": "1 s"}), progress=False)
    assert exit_code_of(f"--run {run.path} --no-code", monkeypatch) == 2
    assert "refused by --no-code, because this would execute" in capsys.readouterr().err


@pytest.mark.integration
def test_a_daily_cycle_is_judged_at_its_peak_and_billed_at_its_mean():
    """Each gateway serves 100 messages per second, and gets 14 at midnight and 126 at noon."""
    day = {"kind": "diurnal", "rate": "1.4 /s", "amplitude": "80 %", "peak": "12 h"}
    slow = {"servers": 1, "service": "10 ms"}
    changes = {"agents.workload": {"messages": {"arrivals": day}}, "agents.ingress": slow}
    scenario = sim.load_scenario("mine.yaml", changes)
    limits = ONLY_RUNS | {"agents": 200}
    found = sim.targets(scenario, limits=limits, workers=0, progress=False)
    assert found.frame("scorecard").filter(key="agents")["verdict"].item() == "missed"
    assert found.values()["monthly_usd"] == sim.cost("results/mine/latest").total_usd
    at_midnight = sim.targets("results/mine/latest", limits=limits, workers=0, progress=False)
    row = at_midnight.frame("scorecard").row(0, named=True)
    assert (row["verdict"], "peak" in row["reason"]) == ("missed", True)


@pytest.mark.integration
def test_the_title_shows_that_settings_were_changed(monkeypatch, capsys):
    off = "--limit recovery_time=off --limit recovery_point=off"
    exit_code_of(f"mine.yaml --set validators.count=5 --skip-agents {off}", monkeypatch)
    said = capsys.readouterr().out
    assert "theirs</b> (modified)" in said
    assert "your limits" not in said


@pytest.mark.integration
def test_a_load_on_local_time_gets_a_verdict_at_its_peaks():
    day = {
        "kind": "diurnal",
        "rate": "0.5 /s",
        "amplitude": "80 %",
        "peak": "12 h",
        "clock": "local",
    }
    places = {"validators.placement": ["aws:eu-north-1", "aws:us-east-1"]}
    changes = places | {"agents.workload": {"messages": {"arrivals": day}}}
    scenario = sim.load_scenario("mine.yaml", changes)
    found = sim.targets(scenario, limits=ONLY_RUNS | {"agents": 200}, workers=0, progress=False)
    assert found.frame("scorecard").filter(key="agents")["verdict"].item() == "met"
