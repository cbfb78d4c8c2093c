"""A plan can be bought: it keeps to limits and rules of placement, and has a range of prices."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any

import pytest

import sim
from sim.analysis.cost.prices import price_table
from sim.analysis.cost.usage import Usage
from sim.engine.probe import Probe
from sim.scenario import sizing
from sim.search.plan import search
from sim.search.plan.candidates import Catalogue
from sim.search.plan.connections import ConnectionNeeds
from sim.search.plan.costs import at_pace
from sim.search.plan.loads import MachineWork
from sim.search.plan.records import rough_ends
from sim.search.plan.request import request_of
from sim.search.plan.search import scenarios_for
from sim.search.plan.sizing import Candidate, _bits_to_a_quorum, ample, as_stated
from sim.search.plan.variants import at_mean_load
from tests.support.simple import simple_scenario

QUICK = {"headroom": "0", "survive": "none", "keep_validators": True, "replicates": 1}
RATE = "agents.workload.transactions.arrivals.rate"


def network(regions: list[str], agents: int, rate: str, kind: str = "transactions") -> Any:
    workload = {kind: {"arrivals": {"kind": "poisson", "rate": rate}}}
    settings = {
        "duration": "3 s",
        "validators": {"count": 4, "placement": regions},
        "consensus": {"timer_base": "1 s", "min_block_interval": "250 ms"},
        "agents": {"count": agents, "placement": regions, "workload": workload},
        "waive": [],
    }
    return simple_scenario(settings)


def on_validators(retention: str) -> dict[str, Any]:
    """Return settings that keep the history on the validators: a plan respects a stated layout."""
    history = {"retention": "1 d", "object_storage": 1}
    return {"validators.disk.retention": retention, "clouds": {"history": history}}


def planned(scenario: Any, folder: Any, **options: Any) -> Any:
    plan = sim.plan(scenario, out=folder, workers=0, progress=False, **(QUICK | options))
    if plan.best is not None:
        assert max(limit.used for test in plan.best.evidence for limit in test.limits) < 1
        assert not sizing.shortfalls(plan.best_scenario())
    return plan


def asked(scenario: Any, **options: Any) -> Any:
    usual = QUICK | {"survive": "region", "keep_validators": False, "min_validators": None}
    return request_of(scenario, {"expected": None}, **(usual | options))


@pytest.mark.integration
def test_rules_of_placement_raise_the_fewest_validators() -> None:
    """The smallest regions have 5 of 150 validators, and those of the government 15 or 20."""
    job = sim.load_scenario("million_agents")
    fewest = asked(job, min_per_region=3).validators[0]
    assert 75 < fewest <= 90
    request = asked(job, keep_government=True)
    assert 19 <= request.validators[0] <= 30
    for scenario in scenarios_for(job, request, "expected"):
        assert len(regions := scenario.agents.failover.regions) == 5
        assert all("gov" in region for region in regions)
    with pytest.raises(
        ValueError, match="150 validators are too few for 6 in aws:ca-central-1 and"
    ):
        asked(job, min_per_region=6, keep_validators=True)
    with pytest.raises(ValueError, match="agents in at least two"):
        asked(network(["az:eastus"], 10, "1 /s"), keep_government=True)


def test_all_mistakes_of_ranges_are_named_at_once() -> None:
    ranges = {"seed": "1..2", "assumed_prices": "1..2", RATE: "1 /s..fast", "size": "2 kB"}
    ranges["agents.workload.messages.size"] = "1 kB..2 kB"
    with pytest.raises(ValueError, match="range of") as raised:
        asked(network(["az:eastus"], 10, "1 /s"), ranges=ranges)
    assert all(f"range of {key}: " in str(raised.value) for key in ranges)


def test_disks_are_as_large_as_the_mean_needs_and_as_fast_as_the_peak_with_its_headroom() -> None:
    """The mean is 102 MB/s, which is 10,300 GiB per day with the margin. The peak is twice that."""
    daily = {"kind": "diurnal", "rate": "10 /s", "amplitude": "100 %"}
    changes = {"agents.workload.transactions.arrivals": daily, "validators.disk.retention": "1 d"}
    scenario = network(["aws:us-east-1"], 2_000, "1 /s").set(changes)
    usual, design = scenarios_for(scenario, asked(scenario, headroom="50%"), "expected")
    assert sizing.volume_gib(design) == pytest.approx(1.5 * 10_300, rel=0.01)
    assert sizing.write_bytes_per_s(usual) == pytest.approx(1.25 * 1.5 * 2 * 102.4e6, rel=0.01)
    assert sizing.volumes(at_mean_load(usual)) == sizing.volumes(usual)
    assert design.validators.disk.retention_ns is None, "a day at the peak would overfill the disk"


@pytest.mark.integration
def test_a_history_that_no_machine_can_attach_has_no_plan(tmp_path) -> None:
    scenario = network(["az:eastus"], 3_000, "10 /s")
    plan = planned(scenario.set(on_validators("90 d")), tmp_path)
    assert "a machine on az attaches at most 32 volumes" in plan.answer()[1]
    assert plan.demands["expected"].obstacle == "validators.disk.retention"
    assert plan.demands["expected"].nearest.is_untested


@pytest.mark.slow
def test_four_machines_of_azure_cannot_hold_six_million_connections(tmp_path) -> None:
    plan = planned(network(["az:eastus"], 6_000_000, "0.00025 /s"), tmp_path)
    assert plan.best is None
    (largest,) = plan.demands["expected"].rejected
    assert "limit of 1,000,000 connections per machine in az:eastus: 150 %" in largest.reason
    assert "connections per machine in az:eastus" in plan.answer()[1]
    assert "--edge-gateways" in plan.answer()[2]


@pytest.mark.slow
@pytest.mark.parametrize(("agents", "vcpus"), [(800_000, 8), (3_400_000, 64)])
def test_a_plan_takes_the_smallest_machine_that_holds_its_connections(agents, vcpus, tmp_path):
    plan = planned(network(["az:eastus"], agents, "0.0001 /s"), tmp_path)
    assert plan.best.fleet == {f"az:Standard_D{vcpus}ls_v5": 4}
    assert "connections per machine" in plan.wording().binds()


def test_edge_gateways_are_added_only_beside_machines_that_need_them() -> None:
    """Each validator has 600,000 agents. One edge gateway is as large as a `D16s_v5`."""
    scenario = network(["az:eastus"], 2_400_000, "0.0001 /s")
    pilot = [MachineWork("ingress", "agents", 0, "az:eastus", 0, 0, 1, agents=600_000)]

    def fitted(vcpus: int, *, may_add_edges: bool) -> Candidate:
        machines = (("az", f"az:Standard_D{vcpus}s_v5"),)
        servers = (("ingress", 4), ("egress", 4))
        own = replace(as_stated(scenario), machines=machines, servers=servers)
        needs = ConnectionNeeds(scenario, [pilot], price_table(), may_add_edges=may_add_edges)
        return needs.fitted(Candidate(own, 0, 0, 0, 0, ""))

    assert "too few connections" in fitted(8, may_add_edges=False).shortage
    large = fitted(16, may_add_edges=True)
    assert (large.deployment.edges, large.usd, large.shortage) == ((), 0, "")
    small = fitted(8, may_add_edges=True)
    assert (small.deployment.edges, small.shortage) == ((("az:eastus", 1),), "")
    assert small.usd == pytest.approx(4 * 730 * 0.768, rel=0.1)


@pytest.mark.slow
def test_two_edge_gateways_for_each_validator_hold_three_million_connections(tmp_path) -> None:
    plan = planned(network(["az:eastus"], 3_000_000, "0.0005 /s"), tmp_path, edge_gateways=True)
    assert plan.best.deployment.edges == (("az:eastus", 2),)
    assert plan.answer()[0].endswith(" uses 12 machines.")
    assert plan.wording().binds().startswith("limit of 500,000 connections per machine")
    assert plan.best.evidence[-1].metrics["connections"] == pytest.approx(375_000, rel=0.01)
    assert plan.best.cost.items["edge gateways"] == pytest.approx(8 * 730 * 0.384)
    assert sim.open_plan(plan.path).best_scenario().agents.edges_in("az:eastus") == 2


@pytest.mark.slow
def test_edge_gateways_meet_a_stated_limit_and_the_page_says_what_they_omit(tmp_path) -> None:
    """Each validator has 250 agents, and an edge gateway takes 90 of them."""
    scenario = network(["az:eastus"], 1_000, "0.1 /s").set({"validators.max_connections": 100})
    assert "--edge-gateways" in planned(scenario, tmp_path).answer()[2]
    plan = planned(scenario, tmp_path, edge_gateways=True)
    assert plan.best.deployment.edges == (("az:eastus", 3),)
    assert ("edge gateways", "12", "12", "12") in plan.wording().options().rows
    page = (plan.path / "report.html").read_text(encoding="utf-8")
    assert sizing.EDGES_ASSUMED in page.replace("<code>", "`").replace("</code>", "`")


@pytest.mark.slow
def test_a_range_includes_the_price_and_the_headroom_needs_larger_disks(tmp_path) -> None:
    """A day of 100 transactions per second is 41 GiB, and of two blocks per second 3.7 GiB."""
    scenario = network(["aws:us-east-1"], 100, "1 /s").set(on_validators("10 d"))
    ranges = {"validators.disk.retention": "60 d..90 d"}
    plan = planned(scenario, tmp_path, headroom="50%", ranges=ranges)
    together, history, _ = plan.best.cost.ranges
    assert together[1] <= plan.best.cost.usd < history[1]
    cautions = " ".join(plan.wording().cautions())
    assert "includes 600 GiB" in cautions
    assert "would require 900 GiB" in cautions


@pytest.mark.slow
def test_a_plan_quotes_no_limit_above_a_rehearsal_that_failed(tmp_path) -> None:
    """The plan uses relays, so it takes 240,000 agents to make a resource worth a rehearsal."""
    asia = ["northeast-1", "northeast-2", "southeast-1", "southeast-2", "south-1"]
    scenario = network([f"aws:ap-{name}" for name in asia], 40_000, "0.01 /s").set(
        {
            "duration": "10 s",
            "validators.count": 10,
            "validators.machine": "aws:m6i.2xlarge",
            "consensus.min_block_interval": "500 ms",
            "agents.workload.transactions.size": "30 kB",
        }
    )
    plan = planned(scenario, tmp_path, agents=240_000)
    test = plan.best.binding_test
    quoted = re.search(r"(?:about|below) ([\d,]+) agents", plan.wording().binds())[1]
    assert test.has_held is False
    assert int(quoted.replace(",", "")) <= test.agents


def test_slower_blocks_also_write_fewer_certificates() -> None:
    usage = Usage({("consensus", "a", "b"): 8.0}, 1.0, sizing.Growth(12, 600, 1_000))
    assert at_pace(usage, 1 / 4).growth == sizing.Growth(3, 150, 1_000)


@pytest.mark.parametrize(("validators", "per"), [(6, None), (8, "zone")])
def test_zones_get_relays_if_one_has_several_validators(validators: int, per: Any) -> None:
    scenario = network(["aws:us-east-2", "az:eastus"], 20, "1 /s")
    assert ample(scenario, validators, relays=True).agents.transaction_relays.per == per
    assert ample(scenario, validators, relays=False).agents.transaction_relays is None


@pytest.mark.slow
def test_what_binds_first_must_be_bought(tmp_path) -> None:
    sizes = {"agents.workload.messages.size": "128 B..2 kB"}
    plan = planned(network(["aws:us-east-1"], 2_000, "25 /s", "messages"), tmp_path, ranges=sizes)
    # Only the larger messages reach a tier of the internet that has an assumed price.
    together, size, prices = plan.best.cost.ranges
    assert prices[1] == prices[2]
    assert together[1] == size[1] < size[2] < together[2]
    assert plan.wording().binds().startswith("CPU (all cores together) in aws:us-east-1: 20 %")
    assert plan.wording().binds().endswith("so it would saturate at about 10,000 agents")
    assert "the number of cores" in dict(plan.wording().facts())["limit confirmed"]


@pytest.mark.slow
def test_the_ends_of_a_range_are_the_bills_of_runs_and_the_page_opens_with_them(tmp_path) -> None:
    scenario = network(["aws:us-east-1", "az:westus2"], 200, "5 /s").set(duration="6 s")
    plan = planned(scenario, tmp_path, ranges={RATE: "10 /s..2 /s"})
    together, rate, prices = plan.best.cost.ranges
    assert rate[0] == f"{RATE}: 10 /s to 2 /s"
    for value, usd in zip(("2 /s", "10 /s"), rate[1:], strict=True):
        run = sim.run(plan.best_scenario().set({RATE: value}), tmp_path, progress=False)
        assert usd == pytest.approx(sim.cost(run).total_usd, rel=0.05)
    assumed = sim.cost(plan.path / "runs/bill-200/latest").assumed_usd
    assert prices[2] - prices[1] == pytest.approx(assumed / 2)
    assert together[1] < rate[1] < plan.best.cost.usd < rate[2] < together[2]
    opening = (
        (plan.path / "report.html").read_text(encoding="utf-8").partition("<h2>Options compared")[0]
    )
    for words in ("18,000 transactions of 5.12 kB per hour", "retention", "bottleneck"):
        assert words in opening
    assert f"range {plan.wording().price_range()}" in opening


@pytest.mark.slow
def test_a_plan_without_candidates_tries_the_scenario_as_it_is(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(Catalogue, "cheapest", lambda *_: None)
    plan = planned(network(["aws:us-east-1"], 20, "1 /s"), tmp_path)
    assert plan.best.fleet == {"aws:m6i.8xlarge": 4}
    assert [key for key, _, _ in plan.demands["expected"].changes] == ["validators.machine"]


@pytest.mark.slow
def test_slow_blocks_that_pause_too_long_do_not_rule_out_faster_ones(tmp_path, monkeypatch) -> None:
    """Blocks of 1 s are the cheapest, and their rehearsal is made to fail as after a long pause."""
    record = search._PlanSearch._record

    def pausing(self: Any, found: Any, evidence: Any) -> bool:
        if found.deployment.block_interval_ns == 10**9:
            evidence = [replace(each, lost="it", missed=("a pause",)) for each in evidence]
        return record(self, found, evidence)

    monkeypatch.setattr(search._PlanSearch, "_record", pausing)
    scenario = network(["aws:us-east-1", "az:eastus"], 20, "1 /s", "messages")
    changes = {"consensus.timer_base": "2 s", "validators.count": 16, "duration": "6 s"}
    plan = planned(scenario.set(changes), tmp_path)
    assert {each.deployment.block_interval_ns for each in plan.demands["expected"].failed} == {
        10**9
    }
    assert plan.best.deployment.block_interval_ns < 10**9
    assert plan.best.fleet["aws:c6i.xlarge"] == 8


@pytest.mark.slow
def test_the_design_as_specified_pauses_too_long_after_a_lost_region(tmp_path) -> None:
    changes = {"seed": 900, "duration": "120 s", "adversaries": [], "operations": []}
    changes |= {"agents.count": 3_000, "expect": [{"liveness": {"commit_within": "10 s"}}]}
    changes["faults"] = [{"kind": "region_outage", "regions": ["aws:us-gov-west-1"], "at": "10 s"}]
    run = sim.run(sim.load_scenario("million_agents", changes), tmp_path, progress=False)
    assert run.results[0].metrics["longest_commit_gap_ns"] > 10**10


@pytest.mark.slow
def test_the_number_of_volumes_can_bind_first(tmp_path) -> None:
    """5.12 MB per second for 400 days are 201 TiB with the margin: 7 of the 8 disks of a D4."""
    scenario = network(["az:eastus"], 200, "5 /s").set(on_validators("400 d"))
    words = planned(scenario, tmp_path).wording()
    assert words.binds().startswith("number of volumes in az:eastus: 88 %")
    assert "rather than simulated" in dict(words.facts())["limit untested"]


@pytest.mark.integration
def test_a_plan_expects_the_view_that_a_run_of_its_machines_has() -> None:
    """With too short an estimate, the view timer leaves no room for the voters' wait."""
    changes = {"agents": None, "adversaries": [], "operations": [], "expect": [], "duration": "3 s"}
    slow = sim.load_scenario("million_agents", changes)
    fast = slow.set({"network.bandwidth": "1000 Gbit/s", "duration": "1 s"})

    def view_s(scenario: Any) -> float:
        proposed = Probe(scenario).run().tables("blocks").collect()["proposed_ns"].sort()
        return proposed.diff()[2:].mean() / 1e9

    lane = slow.network.bandwidth_bits_per_s * slow.network.consensus_share_ppm / 1e6
    assert view_s(fast) + _bits_to_a_quorum(slow) / lane == pytest.approx(view_s(slow), rel=0.25)


def test_a_price_is_printed_as_a_range_only_if_its_ends_differ_meaningfully() -> None:
    assert rough_ends(9_700, 9_760) == ["$9,700"]
    assert rough_ends(9_700, 9_900) == ["$9,700", "$9,900"]
