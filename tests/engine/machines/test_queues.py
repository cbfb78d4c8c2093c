"""Work waits at a whole machine as long as arithmetic says, however the run is computed."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest

import sim
from sim.analysis.diagnosis.limits import RunLimits
from sim.engine.build import Replicate
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.probe import Probe
from sim.engine.run import ReplicateIndex, StopRequest, replicate
from sim.scenario.model import Scenario
from tests.engine.worlds import simple_with

pytestmark = pytest.mark.integration

SECOND = 10**9
EUROPE = ["aws:eu-north-1", "aws:eu-south-1", "aws:eu-west-3", "aws:eu-west-1"]
TWO_CORES = {"machine": "aws:c6i.xlarge", "workers": {"consensus": 1, "agents": 1}}
SPIKE = {"kind": "overload_burst", "at": "2 s", "until": "4 s", "kinds": ["messages"]}


def poisson(per_s: float, size: str, **more: Any) -> dict[str, Any]:
    """Return a workload with which 1,000 agents together send `per_s` requests per second."""
    return {"arrivals": {"kind": "poisson", "rate": f"{per_s / 1000} /s"}, "size": size, **more}


def gateway(workload: dict[str, Any], factor: float, *changes: str) -> Scenario:
    """Return four validators on 100 Mbit/s, of which the first serves all agents."""
    sections = {
        "duration": "10 s",
        "network": {"bandwidth": "100 Mbit/s"},
        "signatures": {"kind": "ed25519"},
        "validators": {"count": 4, "placement": EUROPE[:1]},
        "consensus": {"min_block_interval": "250 ms"},
        "agents": {
            "count": 1000,
            "placement": EUROPE[:1],
            "gateways": {"ids": [0]},
            "workload": workload,
        },
        "faults": [SPIKE | {"factor": factor}],
        "expect": [{"metric": "delivery_latency_p99", "at_most": "5 s"}],
    }
    return simple_with(sections, changes)


def spike_on_the_link(*changes: str) -> Scenario:
    """500 x 12.5 kB per second are half of the link, and the spike makes that 150 %."""
    return gateway({"messages": poisson(500, "12500 B")}, 3, *changes)


def longest_waits_s(probe: Probe) -> dict[str, float]:
    rows = probe.tables("machine_queues").group_by("part").agg(pl.max("longest_wait_ns")).collect()
    return {part: wait_ns / SECOND for part, wait_ns in rows.iter_rows()}


def caught_up_s(probe: Probe) -> int:
    """Return the end of the last second in which any work waited."""
    return probe.tables("machine_queues").collect()["second"].max() + 1


def p99_s(probe: Probe, kind: str = "delivery") -> float:
    return probe.metrics[f"{kind}_latency_p99_ns"] / SECOND


def limits_of(probe: Probe) -> RunLimits:
    return RunLimits(MachineAccount(probe.world.scenario, probe.tables))


@pytest.fixture(scope="module")
def spiked() -> Probe:
    return Probe(spike_on_the_link()).run()


def test_a_spike_waits_for_the_downlink_and_is_worked_off(spiked: Probe) -> None:
    """2 s at 150 % leave 1 s of work, which the idle half of the link clears in 2 s."""
    waits_s = longest_waits_s(spiked)
    assert waits_s["downlink"] == pytest.approx(1, abs=0.12)
    # The uplink gets no more than the downlink lets in.
    assert waits_s.get("uplink", 0) < 0.3
    assert p99_s(spiked) == pytest.approx(1.1, abs=0.2)
    assert caught_up_s(spiked) in (6, 7)
    assert spiked.metrics["machine_overloaded_since_ns"] is None
    assert spiked.verdict.outcome == "met"


def test_a_link_carries_its_rate_while_the_account_shows_what_was_asked(spiked: Probe) -> None:
    (row,) = spiked.tables("machines").filter(second=3, node=0).collect().to_dicts()
    assert row["from_users_bytes"] + row["received_bytes"] == pytest.approx(12.5e6, rel=0.01)
    asked = limits_of(spiked).account.series("downlink", "whole", 0)
    assert asked[3] == pytest.approx(1.5, rel=0.07)


def test_agents_get_what_the_validators_leave_of_the_uplink() -> None:
    """Three copies of each transaction take 30 % of the uplink, and messages 10 %.

    In the spike the messages want 85 % of the 70 % that are left. That leaves 0.3 s of the whole
    link, or a wait of 0.43 s. The downlink has room for the messages and one copy.
    """
    workload = {"messages": poisson(250, "5 kB"), "transactions": poisson(250, "5 kB")}
    shares = "network.consensus_share=10 %", "network.dissemination_share=90 %"
    plain = "agents.compression.transactions=100 %", "agents.transaction_batch.age=20 ms"
    probe = Probe(gateway(workload, 8.5, *shares, *plain)).run()
    # The Poisson arrivals give the wait a standard deviation of about 0.055 s.
    assert longest_waits_s(probe) == {"uplink": pytest.approx(0.43, abs=0.2)}
    assert p99_s(probe) == pytest.approx(0.5, abs=0.2)
    assert p99_s(probe, "commit") < 1.2


@pytest.mark.parametrize(("ingress_us", "egress_us"), [(1_500, 500), (500, 1_500)])
def test_a_spike_waits_for_the_cores(ingress_us: int, egress_us: int) -> None:
    """500 x 2 ms per second are one of two cores. 2 s at 150 % leave 1 s of work for both.

    The 3,000 Poisson arrivals of the spike make that wait vary by about 0.06 s.
    """
    changes = [f"validators.{key}={value}" for key, value in TWO_CORES.items()]
    changes.append(f"agents.ingress={{servers: 8, service: {ingress_us} us}}")
    changes.append(f"agents.egress={{servers: 8, service: {egress_us} us}}")
    probe = Probe(gateway({"messages": poisson(500, "100 B")}, 3, *changes)).run()
    assert longest_waits_s(probe) == {"cpu": pytest.approx(1.05, abs=0.25)}
    assert p99_s(probe) == pytest.approx(1.1, abs=0.25)
    assert caught_up_s(probe) in (6, 7)
    assert probe.verdict.outcome == "met"


def test_a_backlog_clears_at_the_full_rate_when_a_throttle_ends() -> None:
    """For 2 s the link has 20 % and is asked for 50 %. What came at 2.8 s leaves at 4 s."""
    throttle = "{kind: throttle, nodes: {ids: [0]}, at: 2 s, until: 4 s, bandwidth_left: 20 %}"
    probe = Probe(spike_on_the_link(f"faults=[{throttle}]")).run()
    assert longest_waits_s(probe)["downlink"] == pytest.approx(1.2, abs=0.15)
    assert caught_up_s(probe) in (5, 6)
    assert probe.metrics["machine_overloaded_since_ns"] is None


def test_a_crash_loses_what_waits() -> None:
    burst = "{kind: overload_burst, at: 2 s, until: 4 s, factor: 3}"
    crash = "{kind: crash, nodes: {ids: [0]}, at: 4 s, until: 5 s}"
    probe = Probe(spike_on_the_link(f"faults=[{burst}, {crash}]")).run()
    lost = probe.tables("traffic").filter(kind="message", reason="crash").collect()
    assert lost["messages"].sum() == pytest.approx(1_050, rel=0.2)
    assert not probe.violations


def test_a_lasting_excess_is_an_overload_whose_wait_grows() -> None:
    """At 125 %, what passes at 10 s was sent at 8 s."""
    probe = Probe(gateway({"messages": poisson(1250, "12500 B")}, 1)).run()
    assert longest_waits_s(probe)["downlink"] == pytest.approx(2, abs=0.25)
    limits = limits_of(probe)
    assert (limits.limit.station, limits.limit.lane) == ("downlink", "whole")
    assert limits.limit.sustained_ppm == pytest.approx(1_250_000, rel=0.04)
    assert limits.overload.endswith("a longer run at this load would be worse")
    assert probe.metrics["machine_overloaded_since_ns"] == 0
    assert probe.verdict.outcome == "missed"


def test_a_machine_with_room_changes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    scenario = gateway({"messages": poisson(400, "12500 B")}, 2, "duration=5 s")
    settled = Probe(scenario).run()
    assert settled.world.machine_queues.settled_from_ns < SECOND
    monkeypatch.setattr("sim.engine.build.build_machine_queues", lambda *parts: None)
    assert Probe(scenario).run().table_digests == settled.table_digests


def sudden_spike() -> Scenario:
    """The link is so idle at first that the agents run ahead when the spike begins."""
    scenario = gateway({"messages": poisson(100, "12500 B")}, 15, "duration=7 s")
    return scenario.set({"faults.0.at": "2.35 s"})


def test_threads_and_step_lengths_change_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    whole = Probe(sudden_spike()).run()
    assert whole.world.machine_queues.settled_from_ns == 2_500_000_000
    assert whole.table_digests["machine_queues"].rows
    assert Probe(sudden_spike()).run(every_ns=37_000_001).table_digests == whole.table_digests
    monkeypatch.setattr(Replicate, "_solve_ahead", lambda *times: None)
    assert Probe(sudden_spike()).run().table_digests == whole.table_digests


def clients(tmp_path: Path, usual: int, peak: int, *changes: str) -> Scenario:
    """Return PBFT among four, whose clients submit `peak` per second from 2 s to 4 s."""
    load = tmp_path / "load.csv"
    load.write_text(f"duration,tps\n2 s,{usual}\n2 s,{peak}\n8 s,{usual}\n")
    sections = {
        "duration": "12 s",
        "protocol": {"kind": "pbft"},
        "network": {"bandwidth": "100 Mbit/s", "delays": {"kind": "constant", "delay": "10 ms"}},
        "signatures": {"kind": "ed25519"},
        "validators": {"count": 4, "placement": EUROPE[:1]},
        "consensus": {"leader": "round_robin", "timer_base": "20 s"},
        "clients": {"arrivals": {"kind": "table", "file": str(load)}, "size": "12500 B"},
    }
    return simple_with(sections, changes)


@pytest.mark.parametrize("kind", ["clients.mempool=1", "clients.size=12500 B"])
def test_the_transactions_of_clients_wait_for_the_downlink(tmp_path: Path, kind: str) -> None:
    """Each link takes 1,000 per second and gets 1,500 for 2 s, so the last of those waits for 1 s.

    The blocks are so small that consensus takes next to nothing.
    """
    small = "consensus.max_block_transactions=1", "consensus.min_block_interval=1 s"
    probe = Probe(clients(tmp_path, 2_000, 6_000, kind, *small)).run()
    assert longest_waits_s(probe) == {"downlink": pytest.approx(1, abs=0.03)}
    received = probe.tables("machines").filter(node=1).collect()["from_users_bytes"] / 12_500
    assert received[3:8].to_list() == pytest.approx([1_000, 1_000, 900, 500, 500], abs=101)
    assert received.sum() == pytest.approx(8_000)
    assert probe.metrics["machine_overloaded_since_ns"] is None


@pytest.mark.fixed_leaders
@pytest.mark.parametrize("kind", ["clients.costs={verify: 0 s}", "clients.size=12500 B"])
def test_a_transaction_is_not_proposed_before_it_has_arrived(tmp_path: Path, kind: str) -> None:
    """Each validator gets 10 per second. From 2 s on, the link of one carries at most 2.5."""
    throttle = "{kind: throttle, nodes: {ids: [3]}, at: 2 s, until: 4 s, bandwidth_left: 0.25 %}"
    paced = "consensus.min_block_interval=100 ms"
    scenario = clients(tmp_path, 40, 40, kind, paced, f"faults=[{throttle}]")
    probe = Probe(scenario)
    proposed = [0] * 4

    def note(block: Any, now_ns: int) -> None:
        for ref in block.payload:
            proposed[ref.gateway] = max(proposed[ref.gateway], ref.last + 1)

    probe.world.chain_rows.blocks.first_proposals.append(note)
    probe.run(to_ns=4 * SECOND)
    assert 20 <= proposed[3] <= 26 < 35 <= proposed[0]
    probe.run()
    assert min(proposed) >= 115


def spike_of_execution(tmp_path: Path) -> Scenario:
    changes = [f"validators.{key}={value}" for key, value in TWO_CORES.items()]
    costs = "clients.costs={verify: 300 us, execute: 700 us, execution_workers: 8}"
    return clients(tmp_path, 1_000, 3_000, *changes, costs, "clients.size=100 B")


def test_execution_waits_for_the_cores(tmp_path: Path) -> None:
    """1,000 x 1 ms per second are one of two cores. 2 s at 150 % leave 1 s of work for both."""
    probe = Probe(spike_of_execution(tmp_path)).run()
    assert longest_waits_s(probe) == {"cpu": pytest.approx(1.05, abs=0.15)}
    assert p99_s(probe, "commit") == pytest.approx(1.15, abs=0.2)
    assert caught_up_s(probe) in (6, 7)
    assert probe.metrics["machine_overloaded_since_ns"] is None


@pytest.mark.slow
def test_execution_workers_beyond_the_cores_do_not_help(tmp_path: Path) -> None:
    def latency_s(workers: int) -> float:
        changes = [f"validators.{key}={value}" for key, value in TWO_CORES.items()]
        changes += [f"clients.costs={{verify: 0 s, execute: 2 ms, execution_workers: {workers}}}"]
        return p99_s(Probe(clients(tmp_path, 400, 400, *changes)).run(), "commit")

    assert latency_s(1) > latency_s(2) == latency_s(8)


@pytest.mark.slow
@pytest.mark.parametrize("users", ["agents", "clients"])
def test_a_run_that_stops_while_work_waits_goes_on_alike(tmp_path: Path, users: str) -> None:
    scenario = sudden_spike() if users == "agents" else spike_of_execution(tmp_path)
    index = ReplicateIndex(0, 1, 0, 1)
    stop = StopRequest()

    def progress(reached: Any) -> None:
        stop.requested = reached.simulated_ns == 3_500_000_000

    saved = tmp_path / "checkpoints" / "0-0"
    first, _ = replicate(scenario, tmp_path / "first", index, progress, stop, saved=saved)
    assert 3 * SECOND < first.simulated_ns < 5 * SECOND
    assert saved.exists()
    rest, _ = replicate(scenario, tmp_path / "rest", index, None, StopRequest(), saved=saved)
    digests = Probe(scenario).run().table_digests
    assert {name: rest.tables[name] for name in digests} == digests


@pytest.mark.slow
def test_a_short_spike_does_not_cut_the_capacity(tmp_path: Path) -> None:
    """At x times the load, the spike asks for 1.33 x of the link for 3 s.

    The wait of 3 s x (1.33 x - 1) reaches the bound of 5 s at x = 2.
    """
    messages = poisson(200, "500 kB", destinations={"kind": "uniform", "locality": "95 %"})
    agents = {"count": 2000, "placement": EUROPE, "workload": {"messages": messages}}
    agents["retries"] = {"timeout": "10 s"}  # Earlier retries would add to the spike.
    sections = {
        "duration": "30 s",
        "request_deadline": "10 s",
        "validators": {"count": 4, "placement": EUROPE, **TWO_CORES},
        "consensus": {"min_block_interval": "250 ms"},
        "agents": agents,
        "faults": [{"kind": "overload_burst", "at": "10 s", "until": "13 s", "factor": 5}],
        "expect": [{"metric": "delivery_latency_p99", "at_most": "5 s"}],
    }
    scenario = simple_with(sections)
    found = sim.capacity(scenario, precision=15, out=tmp_path, workers=0, progress=False)
    assert 1_650 <= found.bracket.held <= 2_050
    assert 1_850 <= found.bracket.failed <= 2_350
