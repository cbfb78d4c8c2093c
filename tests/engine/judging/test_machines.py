"""One account holds all that a machine uses, and an overloaded machine is never called healthy."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.diagnosis.limits import RunLimits
from sim.cli.main import app
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.probe import Probe
from sim.engine.stations.servers import Servers
from sim.record.tables.closed import ClosedTables
from sim.scenario.model import Scenario
from sim.search.capacity.resources import upgrade_of
from tests.engine.judging.networks import ONE_REGION, line_of, probe, unmet
from tests.engine.worlds import WEST, on_disk, simple_with
from tests.support.loads import class_loads

US = ["aws:us-east-1", "aws:us-east-2", "aws:us-west-1", "aws:us-west-2"]
SECOND = 10**9


def gateways(*changes: str) -> Scenario:
    """Return four gateways that each receive and deliver 250 x 1 MB per second: 2 Gbit/s."""
    messages = {
        "arrivals": {"kind": "poisson", "rate": "5 /s"},
        "size": "1 MB",
        "destinations": {"kind": "uniform", "locality": "95 %"},
    }
    validators = {"machine": "aws:c6i.xlarge", "workers": {"consensus": 1, "agents": 1}}
    sections = {
        "duration": "4 s",
        "validators": {"count": 4, "placement": US, **validators},
        "consensus": {"timer_base": "1 s", "min_block_interval": "250 ms"},
        "agents": {"count": 200, "placement": US, "workload": {"messages": messages}},
        "expect": [
            {"safety": "held"},
            {"metric": "utilisation", "at_most": "70 %"},
            {"metric": "delivery_latency_p50", "at_most": "1 s"},
        ],
        "waive": [],
    }
    return simple_with(sections, changes)


def clients(protocol: str, *changes: str, **sections: Any) -> Scenario:
    whole = {
        "duration": "4 s",
        "protocol": {"kind": protocol},
        "network": {"bandwidth": "200 Mbit/s", "delays": {"kind": "constant", "delay": "20 ms"}},
        "signatures": {"kind": "ed25519"},
        "validators": {"count": 4, "placement": US[:1]},
        "consensus": {"leader": "round_robin", "timer_base": "5 s"},
        "clients": {"rate": "1000 /s", "size": "512 B"},
    }
    return simple_with(whole | sections, changes)


def limits_of(scenario: Scenario) -> RunLimits:
    return RunLimits(MachineAccount(scenario, Probe(scenario).run().tables))


@pytest.fixture(scope="module")
def overloaded(tmp_path_factory: pytest.TempPathFactory):
    return sim.run(gateways(), tmp_path_factory.mktemp("overloaded"), progress=False)


@pytest.mark.integration
def test_the_traffic_with_agents_loads_the_link(overloaded) -> None:
    """2 Gbit/s with agents and 5 % of that with peers are 134 % of 1.562 Gbit/s."""
    (result,) = overloaded.results
    assert result.metrics["utilisation_ppm"] == pytest.approx(1_344_000, rel=0.1)
    assert result.metrics["machine_overloaded_since_ns"] == 0
    outcomes = [line.outcome for line in overloaded.verdict.lines[:3]]
    assert outcomes == ["met", "missed", "not tested"]
    assert line_of(overloaded.verdict, "load").outcome == "missed"
    limits = RunLimits.of(sim.open_run(overloaded.path), gateways(), result)
    assert limits.limit.resource.endswith("link (all traffic together)")
    assert "one of 4 overloaded machines" in limits.overload
    assert limits.needed.users_bits_per_s == pytest.approx(2e9, rel=0.1)
    assert limits.needed.connections == 50 + 3


@pytest.mark.integration
def test_the_same_traffic_fits_a_larger_machine() -> None:
    run = Probe(gateways("validators.machine=aws:c6i.4xlarge")).run()
    assert run.verdict.outcome == "met"
    assert run.metrics["utilisation_ppm"] == pytest.approx(1_344_000 / 4, rel=0.1)


@pytest.mark.parametrize(("machine", "lines"), [("large", {"limits": "missed"}), ("xlarge", {})])
def test_a_machine_needs_enough_memory(machine, lines) -> None:
    validators = {"count": 4, "placement": ONE_REGION, "machine": f"aws:c6i.{machine}"}
    agents = {"count": 1000, "directory": {"record_size": "1 MB"}}
    changes = {"duration": "1 s", "validators": validators, "agents": agents, "waive": ["service"]}
    assert unmet(probe(changes).verdict) == lines


@pytest.mark.integration
def test_cost_and_export_warn_of_an_overloaded_machine(overloaded, tmp_path: Path) -> None:
    assert sim.cost(overloaded).warnings[0].startswith("This deployment is overloaded: from the")
    scenario = str(overloaded.path / "scenario.yaml")
    for number, more in enumerate(([], ["--run", str(overloaded.path)])):
        done = CliRunner().invoke(app, ["export", scenario, "--out", f"{tmp_path}/{number}", *more])
        assert done.exit_code == 0
        assert "Overloaded: from the start" in " ".join(done.output.split())
    other = ["export", "--out", f"{tmp_path}/other", "--run", str(overloaded.path)]
    assert CliRunner().invoke(app, other).exit_code == 2


@pytest.mark.integration
def test_a_bill_lacks_no_traffic_if_the_run_did_not_slow_down(tmp_path: Path) -> None:
    scenario = clients("pbft", "validators.max_connections=2")
    path = sim.run(scenario, tmp_path, progress=False).path
    run = sim.open_run(path)
    warning = sim.cost(run).warnings[0]
    assert warning == f"This deployment is overloaded: {run.diagnosis().limits.overload}."
    assert warning.endswith("the results are too optimistic.")


@pytest.mark.slow
def test_an_overloaded_gateway_has_no_headroom(tmp_path: Path) -> None:
    """The link is full at 1 / 1.34 of the load, whatever the scenario expects."""
    scenario = gateways("expect=[{safety: held}]")
    found = sim.capacity(scenario, precision=20, out=tmp_path, workers=0, progress=False)
    assert found.trials[0].missed[0].startswith("load: ")
    assert found.bracket.held == pytest.approx(700, rel=0.15)
    assert (found.confirmed, found.bottleneck.lane) == (True, "whole")


@pytest.mark.integration
def test_all_cores_count_together() -> None:
    """A gateway's ingress and egress each keep 250 x 5 ms = 1.25 cores busy, of the machine's 2."""
    slow = [f"agents.{stage}={{servers: 4, service: 5 ms}}" for stage in ("ingress", "egress")]
    small = "agents.workload.messages.size=100 B"
    stated = limits_of(gateways(small, *slow))
    assert stated.limit.resource == "CPU (all cores together)"
    assert stated.limit.sustained_ppm == pytest.approx(1_250_000, rel=0.1)
    assert stated.overload
    unstated = limits_of(gateways(small, *slow, "validators.machine=null"))
    assert (unstated.limit, unstated.overload) == (None, "")
    assert unstated.needed.cores == pytest.approx(2.5, rel=0.1)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("change", "resource", "used_ppm"),
    [
        ("validators.disk={write_per_second: 256 kB}", "disk's write rate", 2_000_000),
        ("validators.max_connections=2", "connection limit", 1_500_000),
    ],
)
def test_disks_and_connections_are_limited_if_stated(change, resource, used_ppm) -> None:
    """Each validator writes 1,000 x 512 B per second, and has three peers."""
    limits = limits_of(clients("pbft", change))
    assert limits.limit.resource == resource
    assert limits.limit.sustained_ppm == pytest.approx(used_ppm, rel=0.05)
    assert resource in limits.overload
    doubled = upgrade_of(limits.account.scenario, limits.limit.station, limits.limit.lane)
    assert limits_of(doubled.scenario).busiest.sustained_ppm == limits.limit.sustained_ppm // 2


def link_account(*percent: int) -> MachineAccount:
    """Return the account of one uplink that is asked for some share of itself in each second."""
    zeros = dict.fromkeys(("node", "received_bytes", "from_users_bytes", "sent_bytes", "agents"), 0)
    rows = [
        zeros | {"second": second, "link_bytes": 100, "to_users_bytes": used}
        for second, used in enumerate(percent)
    ]
    tables = ClosedTables({"machines": pl.DataFrame(rows)}, {})
    return MachineAccount(clients("pbft"), tables, len(percent) * SECOND)


@pytest.mark.parametrize(
    ("percent", "expected"),
    [
        ((50, 105, 50, 50, 50), []),
        ((50, 100, 100, 100, 100), []),
        ((50, 50, 150, 130, 10, 10), [(2 * SECOND, 4 * SECOND, 1_400_000)]),
        ((50, 106, 106, 50, 50), [(SECOND, 3 * SECOND, 1_060_000)]),
        ((101, 101, 101, 101, 101), [(0, 5 * SECOND, 1_010_000)]),
    ],
)
def test_an_overload_is_a_lasting_excess_or_a_long_burst(percent, expected) -> None:
    assert [each[2:5] for each in link_account(*percent).overloads] == expected


@pytest.mark.integration
def test_a_throttle_lowers_the_capacity_of_a_link() -> None:
    throttle = {"kind": "throttle", "nodes": {"ids": [0]}, "bandwidth_left": "10 %"}
    scenario = clients("pbft", faults=[throttle | {"at": "1.5 s", "until": "3 s"}])
    rows = Probe(scenario).run().tables("machines").filter(node=0).collect()
    assert rows["link_bytes"].to_list() == [25_000_000, 13_750_000, 2_500_000, 25_000_000]
    assert rows["from_users_bytes"].to_list() == [250 * 512] * 4


@pytest.mark.integration
def test_a_leaders_uplink_is_seen_although_each_leads_rarely() -> None:
    """A leader sends 15 x 1,500 x 512 B per second of its views: 92 % of its lane of 100 Mbit/s."""
    sections = {"duration": "12 s", "clients": {"rate": "1500 /s", "costs": {"verify": "0 s"}}}
    limits = limits_of(clients("hotstuff", "validators.count=16", **sections))
    loads = {load.name: load.sustained_ppm for load in limits.loads}
    assert loads["uplink, leader"] == pytest.approx(920_000, rel=0.08)
    assert loads["uplink, consensus"] < 200_000
    assert limits.busiest.located == "leader's uplink during its own views"


@pytest.mark.slow
def test_a_curve_names_the_leaders_uplink(tmp_path: Path) -> None:
    scenario = clients(
        "hotstuff", "validators.count=16", "clients.costs={}", "duration=12 s", "waive=[]"
    )
    curves = sim.curve(scenario, points=3, replicates=1, workers=0, out=tmp_path, progress=False)
    ((_, text),) = curves.summary()
    assert "The bottleneck is the leader's uplink during its own views" in text


@pytest.mark.integration
def test_a_lane_that_limits_an_idle_link_is_named_with_its_share() -> None:
    """Each of four sends 3 x 10,000 x 512 B per second: 123 Mbit/s, on a lane of 100."""
    batches = {"rate": "40000 /s", "batches": {"size": "500 kB", "age": "50 ms"}}
    summary = limits_of(clients("bullshark", clients=batches)).summary
    assert "link for transaction batches" in summary
    assert summary.endswith(
        "spare capacity, but this traffic is capped at 50 % (`network.consensus_share`)"
    )
    wide = limits_of(clients("bullshark", "network.consensus_share=10 %", clients=batches))
    assert wide.limit is None


@pytest.mark.integration
def test_a_flow_limit_is_not_taken_for_the_size_of_blocks() -> None:
    """A leader sends each peer 4 Mbit/s of transactions through a flow of 2 Mbit/s."""
    narrow = clients("pbft", "network.flow_limit=2 Mbit/s", "consensus.max_block_transactions=100")
    limits = limits_of(narrow)
    assert limits.limit.station == "flow"
    assert upgrade_of(narrow, "flow", limits.limit.lane).after == "4 Mbit/s"


@pytest.mark.slow
def test_an_unlimited_link_between_clouds_is_named_with_its_rate(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two validators at AWS each send 2 x 2,500 x 512 B per second to the two at Azure."""
    clouds = "validators.placement=[aws:us-east-1, az:eastus]"
    sections = {"clients": {"rate": "10000 /s", "batches": {"size": "500 kB", "age": "50 ms"}}}
    scenario = clients("pbft", clouds, **sections)
    limits = limits_of(scenario)
    assert limits.account.between_clouds_bits_per_s() == pytest.approx(40.96e6, rel=0.03)
    assert not limits.unlimited  # That fits a tunnel thirty times over.
    far = gateways(clouds, "agents.workload.messages.destinations.locality=0 %")
    (sentence,) = limits_of(far).unlimited
    assert sentence.startswith("The link between AWS and Azure is uncapped")
    assert "network.between_clouds" in sentence
    assert not limits_of(far.set({"clouds.tunnels": {}})).unlimited
    assert not limits_of(clients("pbft", **sections)).unlimited
    found = sim.capacity(scenario, precision=100, out=tmp_path, workers=0, progress=False)
    assert "unlimited" not in dict(sim.open_capacity(found.path).facts())
    monkeypatch.setattr("sim.search.capacity.answer.NOTABLE_LINK_BITS_PER_S", 40 * 10**6)
    assert "uncapped" in dict(sim.open_capacity(found.path).facts())["unlimited"]


def test_a_relief_doubles_each_machines_own_lane() -> None:
    """The lane of agents' messages is a quarter of 3.125 Gbit/s at AWS, and of 12.5 at Azure."""
    machines = "validators.machine={aws: 'aws:m6i.2xlarge', az: 'az:Standard_D8s_v5'}"
    mixed = gateways(machines, "validators.placement=[aws:us-east-1, az:eastus]")
    wider = upgrade_of(mixed, "uplink", "agents", 0)
    assert (wider.before, wider.after) == ("781.2 Mbit/s", "1.562 Gbit/s")
    old, new = (Servers(each) for each in (mixed, wider.scenario))
    for node in (0, 3):
        for lane, factor in (("agents", 2), ("batches", 1), ("consensus", 1)):
            before = old.bits_per_s("uplink", lane, node)
            assert new.bits_per_s("uplink", lane, node) == pytest.approx(factor * before, rel=1e-5)


@pytest.mark.integration
def test_a_resource_that_fills_up_late_or_briefly_is_named() -> None:
    """The executor is asked for 250 % of its time, from the first commit on."""
    costs = {"rate": "2500 /s", "costs": {"verify": "0 s", "execute": "1 ms"}}
    late = limits_of(clients("pbft", "consensus.min_block_interval=500 ms", clients=costs))
    assert late.summary.startswith("from 1 s, the bottleneck is the CPU for executing transactions")
    throttle = {"kind": "throttle", "nodes": {"ids": [3]}, "bandwidth_left": "3 %"}
    brief = limits_of(
        clients("pbft", duration="8 s", faults=[throttle | {"at": "3 s", "until": "5 s"}])
    )
    assert brief.limit is None
    assert "for consensus on validator 3 (aws:us-east-1) is saturated from 3 s to " in brief.summary


def test_a_mesh_loads_the_uplinks_with_what_it_delivers() -> None:
    mesh = clients("pbft", "consensus.dissemination={kind: mesh, fanout: 3}", duration="1 s")
    sums = Probe(mesh).run().tables("machines").sum().collect()
    assert sums["sent_bytes"].item() == pytest.approx(sums["received_bytes"].item(), rel=0.1)


def test_a_mempool_that_refuses_transactions_is_the_limit() -> None:
    """Four mempools of 10 hold 40 transactions, which take about 0.1 s: 400 of 1,000 per second."""
    limits = limits_of(clients("pbft", "clients.mempool=10", duration="2 s"))
    assert limits.summary == "the bottleneck is the space in the mempool: 100.0 % utilisation"
    assert upgrade_of(limits.account.scenario, "block", limits.limit.lane).after == "20"


def test_an_uplink_sends_no_more_than_its_flows_carry() -> None:
    """A stable leader has 4 Mbit/s for each of three peers, whose flows carry 2 Mbit/s."""
    narrow = clients("pbft", "network.flow_limit=2 Mbit/s", duration="3 s")
    most = Probe(narrow).run().tables("machines").collect()["sent_bytes"].max()
    assert 700_000 < most <= 750_000  # It waits for the votes between two blocks.


@pytest.mark.integration
def test_the_flow_limit_binds_the_messages_of_agents(tmp_path: Path) -> None:
    """Of 200 messages of 100 kB a second, 50 stay at their gateway and 12 flows carry 15."""
    messages = {"arrivals": {"kind": "poisson", "rate": "5 /s"}, "size": "100 kB"}
    agents = {"count": 40, "placement": [WEST], "workload": {"messages": messages}}
    agents["retries"] = {"limit": 0}  # A retry at another gateway may be delivered locally.
    run = on_disk(tmp_path, network={"flow_limit": "1 Mbit/s"}, agents=agents)
    assert run.metric("messages_delivered") == pytest.approx(5 * 65, rel=0.2)
    busiest = class_loads(run.run, sim.load_scenario(tmp_path / "case.yaml"))[0]
    assert (busiest.name, busiest.sustained_ppm) == ("flow, agents", 1_000_000)
