"""A load that changes with time is sized at its peaks and billed at its mean."""

from __future__ import annotations

import math
import re
from pathlib import Path
from typing import Any

import polars as pl
import pytest

import sim
from sim.analysis.cost.bill import price_usage
from sim.analysis.cost.usage import Usage
from sim.engine.judging.machine_use import MachineAccount
from sim.export.deploy.measured import measured_use, pilot_limits, stored_limits
from sim.scenario import demand, sizing
from sim.scenario.notes.offered import longitude_udeg
from sim.search.plan.request import request_of
from sim.search.plan.search import scenarios_for
from sim.search.plan.variants import at_mean_load
from tests.tiers import slow_after

PER_MONTH = 730 * 3600 / 2**30
CLOUDS, COASTS = ["aws:us-east-1", "az:eastus"], ["aws:us-east-1", "aws:us-west-2"]
WORLD = ["aws:us-east-1", "aws:us-east-2", "aws:eu-west-1", "aws:ap-northeast-1"]
QUICK = {"survive": "none", "keep_validators": True, "replicates": 1}


def daily(peak: str = "12 h", rate: str = "5 /s", **more: Any) -> dict[str, Any]:
    return {"kind": "diurnal", "rate": rate, "amplitude": "80 %", "peak": peak} | more


def network(arrivals: Any, regions: Any = CLOUDS, agents: int = 2000, **more: Any) -> Any:
    workload = {"transactions": {"arrivals": arrivals}}
    settings = {
        "duration": "4 s",
        "validators": {"count": 4, "placement": regions},
        "consensus": {"timer_base": "1 s", "min_block_interval": "250 ms"},
        "agents": {"count": agents, "placement": regions, "workload": workload},
    }
    return sim.load_scenario(settings | more)


def table(folder: Path) -> dict[str, Any]:
    """Return a load of 100, 900 and 200 per second for an hour each, which is 400 on average."""
    (folder / "load.csv").write_text("time (s),value\n0,100\n3600,900\n7200,200\n")
    return {"kind": "table", "file": str(folder / "load.csv"), "unit": "/s"}


def bill_of(scenario: Any, folder: Path) -> Any:
    return sim.cost(sim.run(scenario, folder, progress=False))


def test_each_kind_of_profile_has_its_mean_its_peak_and_a_named_time(tmp_path: Path) -> None:
    bursts = {
        "kind": "bursts",
        "rate": "1 /s",
        "burst_rate": "11 /s",
        "calm": "9 h",
        "burst": "1 h",
    }
    for arrivals, mean, peak, when in (
        (daily(), 10_000, 18_000, "at 12:00"),
        (bursts, 4_000, 22_000, "during a burst"),
        (table(tmp_path), 400, 900, "1 h into the window of load.csv"),
    ):
        scenario = network(arrivals)
        (busiest,) = demand.busiest_times(scenario)
        assert demand.rates(demand.at_mean(scenario)) == pytest.approx({"transaction": mean})
        assert demand.rates(busiest.scenario) == pytest.approx({"transaction": peak})
        assert busiest.when.endswith(when)


def test_a_disk_holds_the_busiest_period_that_is_as_long_as_its_history(tmp_path: Path) -> None:
    """The busiest day of the week has 1 + 0.8 sin(pi / 7) / (pi / 7) = 1.773 times the mean."""
    bursts = {"kind": "bursts", "rate": "1 /s", "burst_rate": "5 /s", "calm": "18 h"}
    for arrivals, hours, rate in (
        (daily(), 48, 10_000),
        (daily(period="7 d"), 24, 17_734),
        (bursts | {"burst": "6 h"}, 24, 4_000 + (10_000 - 4_000) / 4),
        (table(tmp_path), 26, (8 * 1_200 + 900 + 200) / 26),
    ):
        fullest = demand.at_fullest(network(arrivals), hours * 3600 * 10**9)
        assert demand.rates(fullest) == pytest.approx({"transaction": rate}, rel=1e-4)
    weekly = network(daily(period="7 d")).set({"validators.disk.retention": "1 d"})
    needed_gib = 17_734 * 5_120 * 86_400 / 2**30
    assert sizing.volume_gib(weekly) == pytest.approx(1.25 * needed_gib, rel=0.01)


@pytest.mark.integration
def test_a_short_run_overloads_a_disk_that_is_a_tenth_too_slow(tmp_path: Path) -> None:
    """1,000 transactions per second and their blocks are 5.17 MB, but the first commit is late."""
    slow = {"consensus.min_block_interval": "500 ms", "validators.disk.write_per_second": "4700 kB"}
    scenario = network({"kind": "poisson", "rate": "10 /s"}, agents=100, duration="8 s").set(slow)
    account = MachineAccount(scenario, sim.run(scenario, tmp_path, progress=False).table)
    (disk,) = (use for use in account.uses() if use.station == "disk")
    assert disk.used_ppm == pytest.approx(1_100_000, rel=0.07)
    assert [each.station for each in account.overloads] == ["disk"]


@pytest.mark.slow
def test_export_measures_the_machines_at_the_peak(tmp_path: Path) -> None:
    scenario = network(table(tmp_path), agents=100).set(duration="2 s")
    offered = pilot_limits(scenario).account.tables("traffic").collect()
    offered = offered.filter(lane="agents", kind="transaction", outcome="offered")
    assert offered["messages"].sum() == pytest.approx(2 * 900, rel=0.1)
    limits = stored_limits(scenario, sim.run(scenario, tmp_path, progress=False))
    assert (
        "Its load may be below the peak 1 h into"
        in measured_use(scenario, limits)["utilisation"][0]
    )


def test_every_region_is_tested_within_two_per_cent_of_its_own_peak() -> None:
    scenario = network(daily("20 h", clock="local"), WORLD)
    times = demand.busiest_times(scenario)
    # Tokyo is 139.65 degrees east, which is 9 h 19 min ahead of UTC.
    assert (times[-1].places, times[-1].when) == ("aws:ap-northeast-1", "at 10:41 UTC")
    assert len(times) < 1 + len(WORLD), "Virginia and Ohio share a time"
    held = [each.scenario.agents.workload.transactions.arrivals for each in times]

    def load(region: str, turn: float) -> float:
        return 1 + 0.8 * math.cos(math.radians(longitude_udeg(scenario, region) / 1e6) - turn)

    turns = [math.tau * each.peak_ns / each.period_ns for each in held]
    for region in WORLD:
        assert max(load(region, turn) for turn in turns) >= 0.98 * 1.8
    highest = max(sum(load(at, math.radians(degree)) for at in WORLD) for degree in range(360))
    assert demand.rates(times[0].scenario)["transaction"] == pytest.approx(2_500 * highest, 1e-3)


@pytest.mark.integration
@pytest.mark.parametrize("clock", [{}, {"clock": "local"}])
def test_moving_the_peak_changes_none_of_the_scenarios_that_a_plan_runs(clock: Any) -> None:
    found = set()
    for hour in (0, 5, 12, 19):
        scenario = network(daily(f"{hour} h", **clock), WORLD, agents=20_000)
        request = request_of(
            scenario, {"expected": None}, headroom="50%", min_validators=None, **QUICK
        )
        usual, design = scenarios_for(scenario, request, "expected")
        found.add((design.digest, at_mean_load(usual).digest, sizing.volume_gib(usual)))
    assert len(found) == 1


@pytest.mark.integration
@pytest.mark.parametrize("clock", slow_after(1, [{}, {"clock": "local"}]))
def test_moving_the_peak_changes_no_bill(clock: Any, tmp_path: Path) -> None:
    """The mean is 1,000 transactions of 5,120 B per second. Each goes to two of the other cloud."""
    regions = ["aws:ap-northeast-1", "az:eastus"]
    bills = [
        bill_of(network(daily(peak, **clock), regions, agents=200, duration="8 s"), tmp_path)
        for peak in ("0 s", "12 h")
    ]
    for bill in bills:
        crossing = bill.frame().filter(item="egress between clouds", detail="transaction batches")
        by_hand = 500 * 5_120 * 2 * PER_MONTH
        # The batches that are open at either end of the run are up to 250 ms of its last 7 s.
        assert crossing["quantity"].to_list() == pytest.approx([by_hand] * 2, rel=0.04)
        assert bill.usage.transactions_per_s == pytest.approx(1_000, rel=0.05)
        assert not bill.warnings
        assert any("priced at its mean" in note for note in bill.notes)
    assert bills[0].total_usd == pytest.approx(bills[1].total_usd, rel=0.02)


@pytest.mark.slow
@pytest.mark.parametrize("batches", [{}, {"batches": {"size": "100 kB"}}])
def test_clients_of_a_table_are_billed_at_its_mean(batches: Any, tmp_path: Path) -> None:
    loads = ({"arrivals": table(tmp_path)}, {"rate": "400 /s"})
    plain = {"duration": "4 s", "validators": {"count": 4, "placement": CLOUDS}}
    plain["consensus"] = {"min_block_interval": "200 ms"}
    more = batches | {"size": "9 kB", "spacing": "even"}
    changing, steady = (
        bill_of(sim.load_scenario(plain | {"clients": each | more}), tmp_path) for each in loads
    )
    clouds = "egress between clouds"
    assert changing.by_item()[clouds] == pytest.approx(steady.by_item()[clouds], rel=0.05)


@pytest.mark.integration
def test_a_run_without_load_says_that_it_cannot_be_scaled(tmp_path: Path) -> None:
    night = network(daily(amplitude="100 %"), agents=20, duration="1 s")
    assert "may be far too low" in bill_of(night, tmp_path).warnings[0]


@pytest.mark.integration
def test_a_bill_from_few_requests_warns_of_chance(tmp_path: Path) -> None:
    run = sim.run(network({"kind": "poisson", "rate": "0.1 /s"}, agents=50), tmp_path)
    count = run.frame(metrics=["transactions_offered"])["transactions_offered"].item()
    warning = sim.cost(run).warnings[-1]
    assert f"only {count} transactions" in warning
    assert f"error of about {200 / math.sqrt(count):.0f} %" in warning


@pytest.mark.slow
def test_a_run_says_which_share_of_the_peak_it_reached(tmp_path: Path) -> None:
    def said(arrivals):
        return sim.run(network(arrivals, agents=100), tmp_path).card().answer

    bursts = {"kind": "bursts", "rate": "1 /s", "burst_rate": "9 /s", "calm": "1 d", "burst": "1 s"}
    # Each of these loads starts at a ninth of its peak.
    for arrivals in (daily(), bursts, table(tmp_path)):
        found = re.search(r"only (\d+) % of the peak load of 900 transactions", said(arrivals))
        assert 9 <= int(found[1]) <= 14
    assert "peak" not in said(daily("0 s"))
    assert "peak" not in said(daily("1 s", period="2 s"))


@pytest.mark.integration
def test_a_bill_says_first_that_its_run_was_saturated_or_had_faults(tmp_path: Path) -> None:
    workload = {"messages": {"arrivals": {"kind": "poisson", "rate": "4 /s"}}}
    agents = {"count": 80, "workload": workload, "ingress": {"servers": 1, "service": "20 ms"}}
    scenario = {
        "duration": "2 s",
        "validators": {"count": 4, "placement": ["gcp:us-east1"]},
        "consensus": {"min_block_interval": "500 ms"},
        "agents": agents,
        "faults": [{"kind": "crash", "nodes": {"ids": [0]}, "at": "1900 ms"}],
    }
    first, second, *others = bill_of(sim.load_scenario(scenario), tmp_path).warnings
    assert first.startswith("This deployment is saturated at the ingress servers")
    assert second.startswith("The run has faults,")
    assert any("unpriced" in text for text in others)


def test_deliveries_are_billed_to_the_region_whose_gateways_serve_the_agents() -> None:
    """10,240 GiB at $0.15, 40,960 at $0.138 and the rest at $0.126, all in Sao Paulo."""
    validators = {"count": 4, "placement": {"aws:us-east-1": 3, "aws:sa-east-1": 1}}
    scenario = network(daily(), ["az:brazilsouth"], validators=validators)
    flows = {("agents", "az:brazilsouth", "az:brazilsouth"): 96_758 / PER_MONTH}
    bill = price_usage(scenario, Usage(flows, 0, sizing.Growth(4, 0, 0)))
    (line,) = (line for line in bill.lines if line.item == "egress to agents")
    assert (line.region, line.usd) == ("aws:sa-east-1", pytest.approx(12_930, rel=1e-3))


@pytest.mark.slow
def test_the_capacity_is_that_of_the_busiest_region_at_its_own_peak(tmp_path: Path) -> None:
    """A gateway serves 50 per second, and gets 20 x 1.8 = 36 at its peak, so twice is too much."""
    regions = ["aws:us-east-1", "aws:ap-southeast-1"]
    messages = {"arrivals": daily(rate="1 /s", clock="local"), "destinations": {"kind": "uniform"}}
    agents = {"count": 80, "placement": regions, "workload": {"messages": messages}}
    scenario = {
        "duration": "5 s",
        "validators": {"count": 4, "placement": regions},
        "consensus": {"min_block_interval": "500 ms"},
        "agents": agents | {"ingress": {"servers": 1, "service": "20 ms"}},
        "expect": [{"metric": "delivery_latency_p99", "at_most": "1 s"}],
    }
    options = {"precision": 100, "out": tmp_path, "workers": 0, "progress": False}
    found = sim.capacity(sim.load_scenario(scenario), **options)
    assert 1_000 <= found.bracket.held < 1_000 * 50 / 36 < found.bracket.failed
    assert (
        "aws:us-east-1 at 17:09 UTC" in dict(sim.open_capacity(found.path).facts())["busiest time"]
    )


@pytest.mark.slow
def test_a_plan_holds_through_a_whole_day_and_has_its_bill(tmp_path: Path) -> None:
    """The peak and the headroom are 27,000 per second, which keep 4.3 cores busy at 159 us each.

    The day is shortened to a minute. Its bill is added up from all of its bytes, without scaling.
    """
    expect = [{"safety": "held"}, {"metric": "commit_latency_p99", "at_most": "3 s"}]
    scenario = network(daily(), COASTS, duration="6 s", expect=expect)
    scenario = scenario.set({"network.connections": None, "agents.execution.service": "0 s"})
    plan = sim.plan(scenario, out=tmp_path, workers=0, progress=False, **QUICK)
    assert plan.best.deployment.agent_workers >= 5
    assert "the network at 12:00" in str(plan)
    arrivals = "agents.workload.transactions.arrivals"
    short = {"duration": "60 s", f"{arrivals}.period": "60 s", f"{arrivals}.peak": "30 s"}
    day = sim.load_scenario(plan.path / "best.yaml", short)
    run = sim.run(day, tmp_path, progress=False)
    assert run.verdict == "met"
    traffic = run.table("traffic")
    sent = traffic.filter(pl.col("lane") != "agents", outcome="offered")
    sums = sent.group_by("lane", "source_region", "destination_region").agg(pl.sum("bytes") / 60)
    flows = {tuple(row[:3]): row[3] for row in sums.collect().iter_rows()}
    whole = price_usage(day, Usage(flows, 10_000, sizing.expected_growth(day)))
    assert plan.best.cost.usd == pytest.approx(whole.total_usd, rel=0.05)
    fuller = sim.run(day.set(**{"agents.count": 3_000}), tmp_path, progress=False)
    assert fuller.verdict == "met"
