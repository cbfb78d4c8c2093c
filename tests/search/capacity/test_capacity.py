"""Capacity: the search is right on known edges, and finds the edge of a world that theory knows."""

from __future__ import annotations

import math
import shutil
import sys
from dataclasses import replace
from pathlib import Path

import numpy as np
import polars as pl
import pytest

from sim import load_scenario, open_run
from sim.analysis.results import results_of
from sim.analysis.stats.lines import line_through
from sim.cli.main import main
from sim.engine.judging.machine_use import WARM_UP_SHARE
from sim.plots.style import save_figure
from sim.record.folder.runs import RunError
from sim.scenario.hardware import Hardware, hardware_of
from sim.scenario.model import Scenario
from sim.scenario.notes.offered import offered_requests
from sim.scenario.sections.checks import CountCheck, Safety, ShareCheck
from sim.search.capacity.edge import find_edge
from sim.search.capacity.plot import draw
from sim.search.capacity.resources import (
    Unworkable,
    amount_text,
    expectations,
    require_valid,
    trial_scenario,
    upgrade_of,
    with_amount,
)
from sim.search.capacity.search import (
    Capacity,
    CapacityRequest,
    capacity,
    open_capacity,
)
from sim.search.capacity.trials import predicted_limit
from sim.study.runner import WorkerPool
from tests.support.loads import class_loads
from tests.support.shortcuts import measure_capacity
from tests.support.simple import simple_scenario

SECOND = 1_000_000_000
HERE = WorkerPool(count=0)
SERVICE_MS = 4
AGENTS, RATE = 200, 2
SLOW = f"""\
title: Four gateways with one slow server each
question: How many messages a second does a gateway take?
duration: 5 s
network: {{bandwidth: 1 Gbit/s}}
validators: {{count: 4, placement: {{aws:us-gov-west-1: 2, aws:us-gov-east-1: 2}}}}
consensus: {{timer_base: 1 s, min_block_interval: 200 ms, epoch_blocks: 20}}
agents:
  count: {AGENTS}
  placement: {{aws:us-gov-west-1: 50 %, aws:us-gov-east-1: 50 %}}
  workload:
    messages: {{arrivals: {{kind: poisson, rate: {RATE} /s}}}}
  ingress: {{servers: 1, service: {SERVICE_MS} ms}}
expect:
  - safety: held
  - {{metric: messages_delivered, at_least: 1600}}
  - {{metric: delivery_latency_p99, at_most: 250 ms}}
  - {{metric: offenders_punished, at_least: 0}}
"""


@pytest.fixture(scope="module")
def slow(tmp_path_factory: pytest.TempPathFactory) -> Scenario:
    path = tmp_path_factory.mktemp("slow") / "slow.yaml"
    path.write_text(SLOW)
    return load_scenario(path)


# -- the search ---------------------------------------------------------------------------------


@pytest.mark.parametrize("edge", [1, 3, 99, 100, 101, 730, 4_096, 90_000])
@pytest.mark.parametrize("harder_is_more", [True, False])
def test_the_bracket_holds_the_edge(edge: int, harder_is_more: bool) -> None:
    tried: list[int] = []

    def holds(amount: int) -> bool:
        tried.append(amount)
        return amount <= edge if harder_is_more else amount >= edge

    found = find_edge(100, holds, harder_is_more=harder_is_more, precision_ppm=50_000, reach=2_000)
    assert len(tried) == len(set(tried)) <= 12 + 6
    if not harder_is_more and edge == 1:
        assert (found.held, found.failed) == (1, None)
        assert "smallest possible value" in found.why
        return
    assert found.held is not None
    assert found.failed is not None
    easy, hard = (found.held, found.failed) if harder_is_more else (found.failed, found.held)
    assert easy <= edge <= hard
    low, high = sorted((found.held, found.failed))
    assert high - low == 1 or high <= low * 1.05


@pytest.mark.parametrize("error", [0.01, 0.5, 0.97, 1.0, 1.03, 1.1, 3.0, 1e6])
def test_a_good_prediction_saves_trials_and_a_bad_one_changes_no_answer(error: float) -> None:
    tried: list[int] = []

    def holds(amount: int) -> bool:
        tried.append(amount)
        return amount <= 4_080

    found = find_edge(1_000, holds, harder_is_more=True, predict=lambda _: 4_080 * error)
    assert found.held is not None
    assert found.failed is not None
    assert found.held <= 4_080 < found.failed <= found.held * 1.1
    assert len(tried) == len(set(tried)) <= (3 if abs(error - 1) < 0.05 else 12)
    assert max(tried) <= 8_000


def test_a_prediction_that_cannot_be_tried_gives_way_to_smaller_steps() -> None:
    def holds(amount: int) -> bool:
        if amount > 500:
            raise Unworkable("too large for this machine")
        return True

    found = find_edge(100, holds, harder_is_more=True, predict=lambda _: 790)
    assert (found.failed, found.why) == (None, "too large for this machine")
    assert 500 / 1.1 <= found.held <= 500


def test_a_search_that_meets_no_edge_says_so() -> None:
    assert find_edge(8, lambda _: True, harder_is_more=True, reach=4).held == 32
    assert "passed" in find_edge(8, lambda _: True, harder_is_more=True, reach=4).why
    nothing = find_edge(8, lambda _: False, harder_is_more=True, reach=4)
    assert (nothing.held, nothing.failed) == (None, 2)
    assert "failed" in nothing.why


def test_what_cannot_be_tried_bounds_the_search() -> None:
    def holds(amount: int) -> bool:
        if amount > 30:
            raise Unworkable("too large for this machine")
        return True

    found = find_edge(8, holds, harder_is_more=True)
    assert (found.held, found.failed, found.why) == (30, None, "too large for this machine")


@pytest.mark.parametrize(
    ("start", "harder_is_more", "edge", "expected"),
    [
        (5, False, 1, (4, None, "no 3")),
        (7, False, 5, (5, 4, "")),
        (7, False, 9, (9, 8, "")),
        (7, True, 9, (9, 10, "")),
        (7, True, 4, (4, 5, "")),
        (7, True, 1, (None, 4, "no 3")),
        (3, True, 9, (None, None, "no 3")),
    ],
)
def test_the_amounts_before_one_that_cannot_be_tried_are_searched(
    start, harder_is_more, edge, expected
) -> None:
    def holds(amount: int) -> bool:
        if not 4 <= amount <= 11:
            raise Unworkable(f"no {amount}")
        return amount <= edge if harder_is_more else amount >= edge

    found = find_edge(start, holds, harder_is_more=harder_is_more)
    assert (found.held, found.failed, found.why) == expected


# -- lines --------------------------------------------------------------------------------------


def test_a_line_is_carried_on_exactly() -> None:
    line = line_through([(x, 3 + 2 * x) for x in (1.0, 2.0, 4.0, 8.0)])
    assert line is not None
    ahead = line.at(1_000)
    assert ahead.estimate == pytest.approx(2_003)
    assert ahead.half_width == pytest.approx(0, abs=1e-6)
    assert line.rises()
    assert line_through([(1, 1), (2, 2)]) is None
    assert line_through([(1, 1), (1, 2), (1, 3)]) is None


def test_prediction_intervals_cover_the_next_run() -> None:
    """Nominal 0.95; 2,000 experiments have a standard error of 0.005."""
    rng = np.random.default_rng(7)
    x = [1.0, 2.0, 3.0, 4.0, 6.0]
    covered = 0
    for _ in range(2_000):
        line = line_through([(each, 1 + each + rng.normal(0, 0.3)) for each in x])
        assert line is not None
        covered += line.at(20.0).covers(21 + rng.normal(0, 0.3))
    assert covered / 2_000 == pytest.approx(0.95, abs=0.025)


def test_noise_without_a_slope_seldom_rises() -> None:
    rng = np.random.default_rng(8)
    noise = [[(float(x), rng.normal()) for x in range(6)] for _ in range(500)]
    rising = sum(line.rises() for each in noise if (line := line_through(each)) is not None)
    assert rising / 500 == pytest.approx(0.025, abs=0.03)


# -- what is turned -----------------------------------------------------------------------------


@pytest.mark.integration
def test_load_multiplies_every_rate(slow: Scenario) -> None:
    loaded = with_amount(slow, "load", 2_500)
    assert loaded.agents is not None
    assert loaded.agents.workload.messages is not None
    assert loaded.agents.workload.messages.arrivals.rate_nhz == 5 * SECOND  # type: ignore[union-attr]
    assert replace(loaded, agents=None) == replace(slow, agents=None)
    assert with_amount(slow, "load", 1_000) == slow


@pytest.mark.integration
def test_validators_keep_their_shares_and_bandwidth_is_one_number(slow: Scenario) -> None:
    more = trial_scenario(slow, "validators", 10, duration_ns=5 * SECOND, replicates=3)
    assert more.validators.placement.amounts == (5, 5)
    assert more.replicates == 3
    assert with_amount(slow, "bandwidth", 7).network.bandwidth_bits_per_s == 7


@pytest.mark.parametrize("count", [14, 37, 300])
def test_named_validators_keep_their_regions_and_candidates_stay_candidates(count: int) -> None:
    job = load_scenario("million_agents")
    made = trial_scenario(job, "validators", count, duration_ns=job.duration_ns, replicates=1)
    before, after = job.validators.regions(), made.validators.regions()
    assert set(after[:count]) == set(before)
    assert [each.validator for each in made.operations[:2]] == [count, count + 1]
    for old, new in zip(job.operations, made.operations, strict=True):
        assert before[old.validator] == after[new.validator]


@pytest.mark.integration
def test_a_table_of_load_grows_with_the_number_of_agents(slow: Scenario, tmp_path: Path) -> None:
    (table := tmp_path / "load.csv").write_text(
        "time,value\n2024-01-01 00:00:00,100\n2024-01-01 00:00:05,100\n"
    )
    arrivals = {"kind": "table", "file": str(table), "unit": "/s"}
    agents = {
        "count": 10,
        "placement": ["aws:us-gov-west-1"],
        "workload": {"messages": {"arrivals": arrivals}},
    }
    few = load_scenario({"duration": "5 s", "validators": {"count": 4}, "agents": agents})
    assert offered_requests(with_amount(few, "agents", 30)) == {"messages": 3 * 500}
    assert offered_requests(with_amount(slow, "agents", 3 * AGENTS)) == {
        "messages": 3 * AGENTS * RATE * 5
    }


def test_validators_that_become_one_are_named_once() -> None:
    crash = {"kind": "crash", "nodes": {"ids": [0, 1, 10]}, "at": "1 s"}
    wide = load_scenario({"validators": {"count": 25}, "faults": [crash]})
    assert with_amount(wide, "validators", 5).faults[0].nodes.ids == (0, 2)


@pytest.mark.integration
def test_an_expected_utilisation_lowers_the_predicted_knee(found: Capacity) -> None:
    bound = ShareCheck(metric="gateway_utilisation", at_most_ppm=500_000)
    other = ShareCheck(metric="cpu_utilisation", at_most_ppm=400_000)
    assert predicted_limit(found.trials[0], found.scenario) == pytest.approx(2_500, rel=0.15)
    bounded = replace(found.scenario, expect=(bound, other))
    assert predicted_limit(found.trials[0], bounded) == pytest.approx(1_250, rel=0.15)


@pytest.mark.integration
def test_latency_is_stored_and_drawn_against_the_load(found: Capacity) -> None:
    again = open_capacity(found.path)
    rows = again.frame().filter(pl.col("doubled").is_null()).sort("load")
    latencies = rows["delivery_latency_p99_s"].to_list()
    assert latencies[0] < 0.25 < latencies[-1]
    assert list(again.plot().axes[1].lines[0].get_ydata()) == latencies


@pytest.mark.integration
def test_a_predicted_overload_is_shown_by_a_short_run(slow: Scenario, tmp_path: Path) -> None:
    """At twice the load, the servers are 80 % in use; at four times, they are overloaded."""
    busy = replace(with_amount(slow, "load", 2_000), duration_ns=30 * SECOND)
    busy = replace(busy, agents=replace(busy.agents, count=20), expect=(Safety(safety="held"),))
    ingress = replace(busy.agents.ingress, service_ns=40_000_000)
    busy = replace(busy, agents=replace(busy.agents, ingress=ingress))
    busy = replace(busy, consensus=replace(busy.consensus, min_block_interval_ns=SECOND // 2))
    plan = CapacityRequest(
        of="load", replicates=1, duration_ns=30 * SECOND, precision_ppm=10**6, reach=2
    )
    found = measure_capacity(busy, plan, tmp_path, workers=HERE)
    assert (found.bracket.held, found.bracket.failed) == (1_000, 2_000)
    assert found.trial(2_000).missed[0].startswith("load: the backlog of messages grows")
    assert found.trial(2_000).is_short(plan.duration_ns)
    assert not found.trial(1_000).is_short(plan.duration_ns)
    facts = dict(open_capacity(found.path).facts())
    said, _, predicted = facts["confirmed"].partition("; its utilisations predict ")
    assert said.endswith("from 1 to 2 improves the capacity beyond 2x")
    assert float(predicted.removesuffix("x")) == pytest.approx(2.5, rel=0.15)


def test_relief_doubles_what_a_machine_type_provides() -> None:
    typed = load_scenario({"validators": {"count": 4, "machine": "aws:m6i.4xlarge"}})
    wider, faster = upgrade_of(typed, "uplink", "consensus"), upgrade_of(typed, "cpu", "consensus")
    assert (wider.before, wider.after) == ("3.125 Gbit/s", "6.25 Gbit/s")
    (hardware,) = set(hardware_of(faster.scenario.network, faster.scenario.validators))
    assert hardware == Hardware(6_250_000_000, 8, 4, hardware.machine, 16)
    with pytest.raises(Unworkable, match="instance types"):
        capacity(typed, "bandwidth")


@pytest.mark.integration
def test_expected_traffic_grows_with_load_and_shrinks_with_time(slow: Scenario) -> None:
    checks = expectations(slow, 2.0, slow.duration_ns).checks
    assert [c.at_least for c in checks if isinstance(c, CountCheck)] == [3_200, 0]
    shorter = expectations(slow, 2.0, slow.duration_ns // 5)
    assert [c.at_least for c in shorter.checks if isinstance(c, CountCheck)] == [640]
    assert shorter.set_aside == ("offenders_punished at least 0",)


@pytest.mark.integration
def test_what_cannot_be_turned_is_refused_in_words(slow: Scenario) -> None:
    with pytest.raises(Unworkable, match=r"at 3 validators: .* Byzantine agreement"):
        trial_scenario(slow, "validators", 3, duration_ns=SECOND, replicates=1)
    with pytest.raises(Unworkable, match="has no agents"):
        trial_scenario(replace(slow, agents=None), "load", 1_000, duration_ns=SECOND, replicates=1)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("station", "lane", "setting"),
    [
        ("uplink", "agents", "bandwidth for agents' messages"),
        ("cpu", "agents", "validators.workers.agents"),
        ("block", "batches", "consensus.max_block_refs"),
        ("ingress", "agents", "agents.ingress.servers"),
        ("shard", "agents", "agents.directory.servers"),
    ],
)
def test_relief_doubles_what_a_station_has(
    slow: Scenario, station: str, lane: str, setting: str
) -> None:
    found = upgrade_of(slow, station, lane)
    assert found is not None
    assert found.setting == setting
    assert found.scenario != slow
    assert upgrade_of(slow, "ledger", lane) is None


@pytest.mark.integration
@pytest.mark.parametrize(
    ("lane", "expected_mbit"),
    [("consensus", (1_000, 250, 250)), ("batches", (500, 500, 250)), ("agents", (500, 250, 500))],
)
def test_relieving_a_link_doubles_one_lane_and_no_other(
    slow: Scenario, lane: str, expected_mbit: tuple[int, ...]
) -> None:
    found = upgrade_of(slow, "downlink", lane)
    assert found is not None
    network = require_valid(found.scenario, lane).network
    whole = hardware_of(network, found.scenario.validators)[0].bandwidth_bits_per_s / 1e6
    consensus = whole * network.consensus_share_ppm / 1e6
    batches = (whole - consensus) * network.dissemination_share_ppm / 1e6
    assert (consensus, batches, whole - consensus - batches) == pytest.approx(expected_mbit, 1e-5)


# -- a world whose edge is known ----------------------------------------------------------------


@pytest.fixture(scope="module")
def found(slow: Scenario, tmp_path_factory: pytest.TempPathFactory) -> Capacity:
    out = tmp_path_factory.mktemp("capacity")
    plan = CapacityRequest(
        of="load", replicates=1, duration_ns=slow.duration_ns, precision_ppm=200_000
    )
    seen: list[str] = []

    def stop_early(line: str) -> None:
        seen.append(line)
        if len(seen) == 2:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        measure_capacity(slow, plan, out, workers=HERE, callbacks=stop_early)
    return measure_capacity(slow, plan, out, workers=HERE)


@pytest.mark.integration
def test_the_knee_is_where_the_servers_saturate(found: Capacity) -> None:
    """One server of 4 ms takes 250 a second; its gateway gets a quarter of 400 a second."""
    saturation = 1_000 / SERVICE_MS / (AGENTS * RATE / 4)
    held, failed = found.bracket.held, found.bracket.failed
    assert held is not None
    assert failed is not None
    assert held / 1_000 <= saturation * 1.01
    assert failed / 1_000 >= saturation * 0.8
    assert failed <= held * 1.2
    assert found.headroom == held / 1_000 - 1
    assert found.bottleneck is not None
    assert found.bottleneck.name == "ingress, agents"
    assert found.bottleneck.where.startswith("validator ")
    assert 0.75e6 <= found.bottleneck.sustained_ppm <= 1.05e6
    assert not found.odd


@pytest.mark.slow
def test_a_load_that_meets_all_and_grows_a_backlog_does_not_hold(
    slow: Scenario, tmp_path: Path
) -> None:
    """The servers saturate at 2.5 times the load."""
    lax = replace(with_amount(slow, "load", 2_900), expect=(Safety(safety="held"),))
    plan = CapacityRequest(of="load", replicates=1, duration_ns=3 * SECOND, reach=1)
    found = measure_capacity(lax, plan, tmp_path, workers=HERE)
    trial = open_capacity(found.path).trials[0]
    (stored,) = results_of(open_run(found.path / trial.folder)).by_place.values()
    assert [text for text, outcome, _ in stored.lines if outcome != "met"] == ["load"]
    assert (found.bracket.held, trial.verdict) == (None, "missed")
    assert trial.missed[0].startswith("load: the backlog of messages grows")


@pytest.mark.integration
def test_relieving_the_bottleneck_moves_the_knee(found: Capacity) -> None:
    assert found.relieved is not None
    assert found.relieved.relief.setting == "agents.ingress.servers"
    assert (found.confirmed, found.reliefs) == (True, (found.relieved,))
    held, before = found.relieved.bracket.held, found.bracket.held
    assert held is not None
    assert before is not None
    # Twice the servers carry twice the load, each end known to a fifth.
    assert 1.6 <= held / before <= 2.6


@pytest.mark.integration
def test_the_line_below_the_knee_is_the_offered_work(found: Capacity) -> None:
    """Utilisation is arrivals a second times service time, so 10 M agents need that many times."""
    ahead = [f for f in found.forecasts if f.figure == "ingress, agents" and f.agents == 10**7]
    (forecast,) = ahead
    expected = 10**7 * RATE / 4 * SERVICE_MS / 1_000
    assert forecast.value.estimate == pytest.approx(expected, rel=0.25)
    assert forecast.run_up_to <= AGENTS * 4


@pytest.mark.slow
def test_an_interrupted_search_keeps_what_was_whole(found: Capacity, slow: Scenario) -> None:
    runs = sorted(found.path.glob("trials/*/*/DONE"))
    runs = [path for path in runs if not path.parent.is_symlink()]
    assert len(runs) >= len(found.trials)
    before = {path: path.stat().st_mtime_ns for path in runs}
    again = measure_capacity(slow, found.plan, found.path.parent.parent, workers=HERE)
    assert again.path == found.path
    assert again.bracket == found.bracket
    assert {path: path.stat().st_mtime_ns for path in runs} == before


@pytest.mark.integration
def test_a_search_is_read_back_from_its_tables(found: Capacity) -> None:
    again = open_capacity(found.path)
    assert again.bracket == found.bracket
    assert again.forecasts == found.forecasts
    assert again.bottleneck == found.bottleneck
    assert again.headroom == found.headroom
    assert again.reliefs == found.reliefs
    told = [(t.setting, t.amount, t.verdict, t.missed, t.loads) for t in found.trials]
    assert [(t.setting, t.amount, t.verdict, t.missed, t.loads) for t in again.trials] == told
    with pytest.raises(RunError, match="not a capacity search"):
        open_capacity(found.path / "trials")


@pytest.mark.integration
def test_the_stored_tables_describe_the_search(found: Capacity) -> None:
    trials = pl.read_parquet(found.path / "trials.parquet")
    assert trials.height == len(found.trials)
    missed = trials.filter(pl.col("verdict") == "missed")
    assert missed.height
    assert (missed["missed"] != "").all()
    stations = pl.read_parquet(found.path / "stations.parquet")
    assert set(stations["station"]) >= {"ingress", "egress", "cpu", "uplink", "downlink"}
    assert (found.path / "DONE").exists()
    for file in save_figure(draw(found), found.path, "capacity"):
        assert file.stat().st_size > 5_000


@pytest.mark.integration
def test_sustained_load_is_busy_time_after_the_warm_up(found: Capacity) -> None:
    trial = found.trials[0]
    tried = open_run(found.path / trial.folder)
    loads = {load.name: load for load in class_loads(tried, found.scenario)}
    rows = tried.table("stations").filter(pl.col("class") == "ingress").collect()
    settled = rows.filter(pl.col("second") >= math.floor(5 * WARM_UP_SHARE))
    busiest = settled.group_by("station").agg(pl.col("busy_ns").sum())["busy_ns"].to_numpy().max()
    assert loads["ingress, agents"].sustained_ppm == int(busiest) * 10**6 // (4 * SECOND)
    by_region = dict(loads["ingress, agents"].by_region)
    assert max(by_region.values()) == loads["ingress, agents"].sustained_ppm
    assert sorted(by_region) == ["aws:us-gov-east-1", "aws:us-gov-west-1"]


# -- the command --------------------------------------------------------------------------------


def command(monkeypatch: pytest.MonkeyPatch, *words: object) -> int:
    monkeypatch.setattr(sys, "argv", ["creto-sim", *map(str, words)])
    with pytest.raises(SystemExit) as ended:
        main()
    assert isinstance(ended.value.code, int)
    return ended.value.code


@pytest.mark.integration
@pytest.mark.parametrize("columns", [80, 120])
def test_the_page_fits_the_terminal(
    slow: Scenario,
    found: Capacity,
    columns: int,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    from rich.console import Console

    from sim.cli.answers import print_card

    monkeypatch.setenv("COLUMNS", str(columns))
    print_card(Console(width=columns, highlight=False), found.card())
    page = capsys.readouterr().out
    assert not [line for line in page.splitlines() if len(line.rstrip()) > columns]
    assert len(page.splitlines()) <= 50, page
    assert "…" not in page
    assert found.bracket.held is not None
    for said in ("capacity", "headroom", "bottleneck", "confirmed"):
        assert said in page
    assert "extrapolated" not in page
    assert amount_text("load", found.bracket.held) in page


@pytest.mark.integration
def test_the_command_searches_the_fewest_validators(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "slow.yaml"
    path.write_text(SLOW)
    out = tmp_path / "results"
    asked = ("capacity", path, "--of", "validators", "--duration", "2 s", "--workers", 0)
    assert command(monkeypatch, *asked, "--out", out) == 0
    said = " ".join(capsys.readouterr().out.split())
    assert "Byzantine agreement needs" in said  # two are too few
    assert "capacity at most 4 validators" in said
    assert "validators penalised at least 0 (the trials are too short)" in said


@pytest.mark.slow
@pytest.mark.parametrize("shorter", [("--duration", "2 s"), ("--set", "duration=2 s")])
def test_short_trials_set_late_events_aside(
    shorter: tuple[str, str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    path = tmp_path / "late.yaml"
    path.write_text(
        SLOW
        + "  - liveness: {commit_within: 3 s}\n"
        + "operations:\n"
        + "  - {kind: top_up, validator: 1, amount: 5, at: 2 s}\n"
        + "  - {kind: top_up, validator: 2, amount: 7, at: 1 s}\n"
        + "faults: [{kind: crash, nodes: {ids: [0]}, at: 4 s}]\n"
    )
    asked = ("capacity", path, "--of", "validators", *shorter, "--workers", 0)
    assert command(monkeypatch, *asked, "--out", tmp_path / "out") == 0
    said = " ".join(capsys.readouterr().out.split())
    assert "skipped expect.4; faults.0 (crash); operations.0 (top_up); validators" in said
    tried = open_run(next(tmp_path.glob("out/late/capacity-*/trials/validators-4/latest")))
    assert tried.table("operations").collect()["amount"].unique().to_list() == [7]


@pytest.mark.integration
def test_what_cannot_be_searched_is_a_usage_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "swept.yaml"
    path.write_text(SLOW + "sweep: {grid: {seed: [1, 2]}}\n".replace("seed", "agents.count"))
    assert command(monkeypatch, "capacity", path, "--out", tmp_path) == 2
    assert "agents.count" in capsys.readouterr().err
    path.write_text(SLOW + "sweep: {grid: {agents.count: [100, 200]}}\n")
    assert command(monkeypatch, "capacity", path, "--out", tmp_path) == 2
    assert "remove `sweep` and `until`" in capsys.readouterr().err
    assert command(monkeypatch, "capacity", path, "--of", "money") == 2
    assert "one of load, agents, validators, bandwidth" in capsys.readouterr().err
    assert command(monkeypatch, "capacity", path, "--duration", "1 h") == 2
    assert "scenario's 5 s" in capsys.readouterr().err


@pytest.mark.slow
def test_the_notebook_function_finds_the_stored_search_and_says_what_it_tried(
    found: Capacity, slow: Scenario, capsys: pytest.CaptureFixture[str]
) -> None:
    again = capacity(slow, precision=20, out=found.path.parent.parent, workers=0)
    assert (again.path, again.bracket) == (found.path, found.bracket)
    assert capsys.readouterr().out.startswith("1x: met\n2.")
    assert again.frame()["load"].to_list()[:2] == [1, pytest.approx(2.5 / 1.2**0.5, rel=0.15)]
    with pytest.raises(ValueError, match="precision between"):
        capacity(slow, precision=0)


@pytest.mark.integration
def test_a_damaged_search_is_named(found: Capacity, tmp_path: Path) -> None:
    shutil.copytree(found.path, copy := tmp_path / "copy", ignore=shutil.ignore_patterns("trials"))
    (copy / "trials.parquet").write_bytes(b"PAR1")
    with pytest.raises(RunError, match="missing or corrupt"):
        open_capacity(copy)
    (copy / "DONE").unlink()
    with pytest.raises(RunError, match="has not finished"):
        open_capacity(copy)


@pytest.mark.integration
def test_the_steady_latency_of_blocks_is_five_message_delays(tmp_path: Path) -> None:
    network = {"delays": {"kind": "constant", "delay": "10 ms"}, "loss": "0 %"}
    asked = simple_scenario({"duration": "4 s", "validators": {"count": 4}, "network": network})
    plan = CapacityRequest(of="bandwidth", replicates=1, duration_ns=4 * SECOND, reach=1)
    found = open_capacity(measure_capacity(asked, plan, tmp_path, workers=HERE).path)
    (run,) = found.trials[0].runs
    assert run.block_latency_ns == pytest.approx(52e6, abs=3e6)
    assert 0 < (run.block_latency_doubt_ns or 0) < 1e6
    assert "ms ± " in dict(found.facts())["block latency"]
