"""Availability, recovery and alerts follow the outcomes of requests, whatever the gateways do."""

from __future__ import annotations

from typing import Any

import polars as pl
import pytest

import sim
from sim.engine.probe import Probe
from sim.settings.quantities import AtLeast, range_of
from tests.engine.agents.test_clients import SECOND, THREE, network, poisson, run, total
from tests.engine.clouds.lost_regions import EAST, lost, sections
from tests.engine.worlds import on_disk
from tests.support.shortcuts import course
from tests.support.simple import simple_scenario

pytestmark = pytest.mark.integration

MESSAGES = {"messages": poisson("1 /s")}
LOOKUPS = {"lookups": {"by_id": poisson("1 /s")}}


def under_a_liar(liar: int, **directory: Any) -> dict[str, Any]:
    directory |= {"cache_slots": 0}
    settings = network(6, THREE, "4 s", count=1_500, workload=LOOKUPS, directory=directory)
    lie = {"kind": "lying_host", "hosts": {"ids": [liar]}, "lie": "deny"}
    return dict(run(settings | {"adversaries": [lie]}).metrics)


@pytest.mark.parametrize(("liar", "share_ppm"), [(5, 1_000_000), (0, 0)])
def test_a_lying_host_harms_those_who_read_from_it(liar: int, share_ppm: int) -> None:
    metrics = under_a_liar(liar, shards=1)
    assert metrics["agent_availability_ppm"] == share_ppm
    assert metrics["worst_region_availability_ppm"] == share_ppm


def test_a_liar_with_a_third_of_the_records_harms_all_regions_alike() -> None:
    metrics = under_a_liar(0, shards=3)
    served_ppm = metrics["served_in_time_ppm"]
    assert 600_000 < served_ppm < 750_000
    assert metrics["agent_availability_ppm"] == pytest.approx(served_ppm, abs=30_000)
    assert metrics["worst_region_availability_ppm"] > 550_000
    assert isinstance(metrics["agent_recovery_time_ns"], AtLeast)


ROUTINGS = [{"kind": "one_hop"}, {"kind": "hierarchical", "replicas_per_region": 1}]


def reading(reads: str, routing: Any, *adversaries: Any, **more: Any) -> Probe:
    directory = {"cache_slots": 0, "replicas": 3, "reads": reads, "routing": routing} | more
    failover = {"detection": "200 ms", "jitter": "0 s"}
    workload = LOOKUPS | {"registrations": poisson("0.001 /s")}
    agents = {"count": 1_500, "workload": workload, "directory": directory, "failover": failover}
    return run(network(6, THREE, "3 s", **agents) | {"adversaries": list(adversaries)})


@pytest.mark.parametrize("routing", ROUTINGS, ids=["one hop", "DHT"])
@pytest.mark.parametrize(
    ("lie", "fooled", "safe"),
    [("deny", "nearest", "first_found"), ("stale", "first_found", "best_of_two")],
)
def test_asking_other_replicas_overrules_a_lie(
    lie: str, fooled: str, safe: str, routing: Any
) -> None:
    # The liar's own agents leave it, so their previous records name a wrong gateway.
    liar = {"kind": "lying_host", "hosts": {"ids": [0]}, "lie": lie}
    runs = [reading(reads, routing, liar) for reads in (fooled, safe)]
    assert all(total(done, "registry", "count", event="stale", node=0) > 0 for done in runs)
    # A true answer can be outdated on arrival while they move, in the first second.
    later = pl.col("second") >= 1
    believed, overruled = (
        total(done, "traffic", "messages", later, reason="false_answer") for done in runs
    )
    assert believed > 5
    assert overruled == 0


@pytest.mark.parametrize(("reads", "if_found"), [("first_found", 1), ("best_of_two", 2)])
def test_a_lookup_of_a_missing_agent_ends_after_asking_every_replica(
    reads: str, if_found: int
) -> None:
    once, in_turn = (reading(each, ROUTINGS[0], registered="50 %") for each in ("nearest", reads))
    lookups = total(once, "registry", "count", event="read")
    assert total(in_turn, "registry", "count", event="read") == pytest.approx(
        lookups * (if_found + 3) / 2, rel=0.08
    )
    assert in_turn.metrics["lookups_failed"] == 0
    assert in_turn.metrics["lookups_served"] > 0.9 * once.metrics["lookups_served"]
    assert (
        in_turn.metrics["directory_latency_p99_ns"] > 10 * once.metrics["directory_latency_p99_ns"]
    )
    for kind in ("directory_lookup", "directory_answer"):
        sent = [total(done, "traffic", "bytes", kind=kind) for done in (once, in_turn)]
        assert sent[1] > 2 * sent[0]


def test_a_denial_is_not_believed_while_another_replica_is_silent() -> None:
    liar = {"kind": "lying_host", "hosts": {"ids": [0, 1]}, "lie": "deny"}
    directory = {"cache_slots": 0, "replicas": 2, "reads": "first_found"}
    outage = {"kind": "region_outage", "regions": THREE[1:2], "at": "0 s", "cut_off": True}
    settings = network(
        4, THREE[:2], "3 s", outage, count=100, workload=LOOKUPS, directory=directory
    )
    done = run(settings | {"adversaries": [liar]})
    assert total(done, "traffic", "messages", reason="false_answer") == 0
    assert total(done, "traffic", "messages", reason="lookup_failed") > 0


def reconnecting(burst: int) -> dict[str, Any]:
    """Return 500 agents that register again at 2 s, at 4 s, at 8 s and at 16 s, until admitted."""
    storm = {"kind": "mass_disconnect", "at": "1 s", "until": "2 s", "register": True}
    limits = {"registration_limits": {"rate": f"{burst // 2} /s", "burst": burst}}
    limits["cache_slots"] = 0  # A cached "not found" would outlast the registration.
    workload = {"messages": poisson("0.2 /s")}
    settings = network(6, THREE, "22 s", storm, count=500, directory=limits, workload=workload)
    return settings | {"expect": [{"metric": "agent_recovery_time", "at_most": "10 s"}]}


def test_agents_that_stay_locked_out_have_not_recovered() -> None:
    done = run(reconnecting(burst=24))
    recovery_ns = done.metrics["agent_recovery_time_ns"]
    assert isinstance(recovery_ns, AtLeast)
    assert recovery_ns == pytest.approx(20 * SECOND, abs=0.2 * SECOND)
    assert done.verdict.outcome == "missed"
    assert done.metrics["agent_availability_ppm"] < 200_000
    fired = done.tables("alerts").filter(rule="agent_messages_dropped").collect()
    assert fired["fired_ns"].min() <= 5 * SECOND


def test_agents_recover_with_the_last_wave_of_registrations() -> None:
    done = run(reconnecting(burst=180))
    assert done.metrics["agent_recovery_time_ns"] == pytest.approx(6 * SECOND, abs=0.5 * SECOND)
    assert done.verdict.outcome == "met"


def test_agents_that_come_and_go_are_served_all_the_time() -> None:
    sessions = {"kind": "weibull", "on_scale": "5 s", "off_scale": "5 s"}
    settings = network(4, THREE[:1], "12 s", count=100, workload=MESSAGES, sessions=sessions)
    metrics = run(settings).metrics
    assert metrics["delivery_latency_p99_ns"] > 5 * SECOND
    assert (metrics["agent_availability_ppm"], metrics["agent_recovery_time_ns"]) == (10**6, 0)


def test_agents_without_requests_have_no_availability() -> None:
    silent = {"messages": poisson("0.000001 /s")}
    metrics = run(network(4, THREE[:1], "1 s", count=10, workload=silent)).metrics
    assert metrics["agent_availability_ppm"] is metrics["agent_recovery_time_ns"] is None


@pytest.mark.parametrize(
    ("away", "down", "share_ppm"),
    [(("1 s", "12 s"), ("13 s", "20 s"), 500_000), (("3 s", "14900 ms"), ("1 s", "3 s"), 320_000)],
)
def test_offline_agents_count_neither_as_served_nor_as_unserved(
    away: tuple[str, str], down: tuple[str, str], share_ppm: int
) -> None:
    """The agents are online for 4 s or 3.1 s, and their gateways are down for about 2 s of it."""
    absence = {"kind": "mass_disconnect", "at": away[0], "until": away[1]}
    crash = {"kind": "crash", "nodes": {"ids": [0, 1, 2, 3]}, "at": down[0], "until": down[1]}
    agents = {"count": 300, "workload": MESSAGES, "retries": {"limit": 0}, "failover": None}
    metrics = run(network(4, THREE[:1], "15 s", absence, crash, **agents)).metrics
    assert metrics["agent_availability_ppm"] == pytest.approx(share_ppm, abs=30_000)
    assert metrics["agent_minutes_lost"] in (10, 11)


def transacting(duration: str, *faults: Any, **agents: Any) -> dict[str, Any]:
    workload = {"transactions": poisson("1 /s")}
    expect = [
        {"metric": "agent_availability", "at_least": "99.9 %"},
        {"metric": "agent_recovery_time", "at_most": "1 s"},
        {"metric": "agent_availability", "region": THREE[0], "at_least": "99.9 %"},
    ]
    settings = network(4, THREE[:1], duration, *faults, count=300, workload=workload, **agents)
    return settings | {"expect": expect}


def outcomes(done: Probe) -> list[str]:
    return [line.outcome for line in done.verdict.lines[: len(done.world.scenario.expect)]]


def test_a_halt_within_the_last_deadline_is_an_outage() -> None:
    silence = {"kind": "silent", "nodes": {"ids": [0, 1]}, "start": "10 s"}
    done = run(transacting("14 s") | {"adversaries": [silence]})
    served_ppm = done.metrics["served_in_time_ppm"]
    assert served_ppm == pytest.approx(680_000, abs=30_000)
    assert done.metrics["agent_availability_ppm"] == pytest.approx(served_ppm, abs=30_000)
    assert done.metrics["agent_recovery_time_ns"] > 4 * SECOND
    assert outcomes(done)[:2] == ["missed", "missed"]
    assert "met" not in outcomes(done)


SLOW = {"ingress": {"servers": 1, "service": "20 ms"}, "retries": {"limit": 0, "timeout": "30 s"}}
PAUSE = {"kind": "partition", "groups": [{"ids": [0, 1]}], "at": "10 s", "until": "14500 ms"}


@pytest.mark.parametrize("settings", [transacting("8 s", **SLOW), transacting("14 s", PAUSE)])
def test_growing_waits_leave_the_availability_open(settings: dict[str, Any]) -> None:
    done = run(settings | {"further_runs": False})
    least_ppm, most_ppm = range_of(done.metrics["agent_availability_ppm"])
    assert least_ppm == pytest.approx(done.metrics["served_in_time_ppm"], abs=30_000)
    assert least_ppm < 750_000 < most_ppm
    assert done.metrics["worst_region_availability_ppm"] == least_ppm
    assert outcomes(done)[:3] == ["not tested"] * 3


@pytest.mark.parametrize("duration", ["500 ms", "3 s"])
def test_the_requests_that_a_healthy_run_cuts_off_are_no_loss(duration: str) -> None:
    done = run(transacting(duration) | {"further_runs": False})
    assert done.metrics["agent_availability_ppm"] == 1_000_000
    assert outcomes(done)[1] == "met"


def light_region_lost(**outage: str) -> dict[str, Any]:
    """Return a network whose chain does not notice the loss of a third of the agents' gateways."""
    settings = network(
        6, THREE, "10 s", lost(THREE[2], at="2 s", **outage), count=150, workload=MESSAGES
    )
    stake = {"kind": "listed", "amounts": [2_000_000] * 4 + [100_000] * 2}
    return settings | {
        "validators": {"count": 6, "placement": dict.fromkeys(THREE, 2), "stake": stake},
        "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"},
        "quorum": {"adaptive": False},
        "consensus": {
            "timer_base": "300 ms",
            "min_block_interval": "100 ms",
            "leader_reputation": {},
        },
    }


@pytest.mark.parametrize(("outage", "recovered_s"), [({}, None), ({"until": "6 s"}, 4.5)])
def test_the_timeline_recovers_with_the_agents(
    outage: dict[str, str], recovered_s: float | None, tmp_path: Any
) -> None:
    done = sim.run(simple_scenario(light_region_lost(**outage)), out=tmp_path, progress=False)
    row = done.timeline().row(0, named=True)
    assert row["longest_gap_s"] < 1
    # A lookup that was sent just before the return still takes its timeout of 1 s to fail.
    assert row["recovered_s"] == pytest.approx(recovered_s, abs=0.6)


@pytest.mark.parametrize(("outage", "rto_s"), [({}, None), ({"until": "25 s"}, 15)])
def test_the_rto_and_the_timeline_wait_for_the_clients(
    outage: dict[str, str], rto_s: int | None, tmp_path: Any
) -> None:
    """The chain goes on without the region, so no standby takes its clients."""
    asked = sections() | {"duration": "35 s", "clients": {"rate": "50 /s"}, "expect": None}
    asked["quorum"] = {"adaptive": False, "liveness_guard": None}
    asked["faults"] = [lost(EAST, **outage)]
    asked["consensus"] |= {"leader_reputation": {}}
    done = on_disk(tmp_path, **asked)
    chain_ns = done.frame("recovery").filter(step="back")["value_ns"].item()
    rto_ns = done.metrics()["recovery_time_ns"]
    assert chain_ns < 11 * SECOND
    assert isinstance(rto_ns, AtLeast) == (rto_s is None)
    assert rto_ns == pytest.approx((rto_s or 25) * SECOND, abs=2 * SECOND)
    recovered_ns = course(done.run, budget_s=0).recovered_ns
    assert recovered_ns == pytest.approx(rto_s and rto_ns, abs=SECOND)


@pytest.mark.parametrize(("factor", "recovery"), [(1.1, (0, "")), (3, (None, "waiting"))])
def test_the_timeline_claims_no_recovery_while_the_waits_of_agents_grow(
    factor: float, recovery: tuple[int | None, str], tmp_path: Any
) -> None:
    """The gateways take 500 requests per second, and 300 are offered before the spike."""
    spike = {"kind": "overload_burst", "at": "7 s", "until": "20 s", "factor": factor}
    gateways = SLOW | {"ingress": {"servers": 1, "service": "8 ms"}}
    scenario = simple_scenario(transacting("10 s", spike, **gateways))
    found = course(sim.run(scenario, out=tmp_path, progress=False), budget_s=0)
    assert (found.recovered_ns, found.recovery_unknown) == recovery


@pytest.mark.parametrize(("delay", "recovery"), [("1 ms", (0, "")), ("40 ms", (None, "waiting"))])
def test_the_timeline_claims_no_recovery_while_the_waits_of_clients_grow(
    delay: str, recovery: tuple[int | None, str], tmp_path: Any
) -> None:
    """Blocks take 200 transactions per second, but only 125 with the longer delay."""
    slower = {"kind": "link_delay", "from": {"providers": ["aws"]}, "amount": delay, "at": "2 s"}
    consensus = {"max_block_transactions": 10, "epoch_blocks": 20}
    done = on_disk(
        tmp_path, duration="8 s", consensus=consensus, clients={"rate": "160 /s"}, faults=[slower]
    )
    found = course(done.run, budget_s=0)
    assert (found.recovered_ns, found.recovery_unknown) == recovery


@pytest.mark.parametrize(("delay", "is_bound"), [("1 ms", False), ("500 ms", True)])
def test_the_rto_is_a_lower_bound_while_waits_grow(
    delay: str, is_bound: bool, tmp_path: Any
) -> None:
    """The run is shorter than the deadline, so no transaction is known to be late."""
    everyone = {"ids": list(range(10))}
    slower = {"kind": "link_delay", "from": everyone, "amount": delay, "at": "15 s"}
    settings = sections() | {"duration": "40 s", "request_deadline": "60 s"}
    settings |= {"clients": {"rate": "20 /s"}, "faults": [lost(at="2 s"), slower]}
    settings["consensus"]["max_block_transactions"] = 15
    found_ns = on_disk(tmp_path, **settings).metrics()["recovery_time_ns"]
    assert found_ns < 15 * SECOND
    assert isinstance(found_ns, AtLeast) == is_bound


def test_the_alert_on_rate_limits_does_not_wait_for_the_last_retry() -> None:
    admission = {"rate": "50 /s", "burst": 50}
    settings = network(4, THREE[:1], "4 s", count=60, workload=MESSAGES, admission=admission)
    spam = {"kind": "agent_spam", "agents": {"random": 4}, "rate": "100 /s", "start": "1 s"}
    done = run(settings | {"adversaries": [spam]})
    assert done.metrics["messages_refused"] == 0
    fired = done.tables("alerts").filter(rule="agents_rate_limited").collect()
    assert fired["fired_ns"].min() <= 3 * SECOND


def lookup_success(replicas: int, attacks: list[dict[str, Any]], **routing: Any) -> float:
    """Return the share of the lookups that find a holder among 180 routers."""
    routing |= {"kind": "kademlia", "nodes": {"kind": "routers", "per_region": 60}}
    directory = {"cache_slots": 0, "replicas": replicas, "routing": routing}
    is_eclipse = attacks[0]["kind"] == "eclipse"
    workload = {"lookups": {"by_id": poisson("0.000001 /s" if is_eclipse else "1 /s")}}
    settings = network(6, THREE, "1 s", count=300, workload=workload, directory=directory)
    return int(run(settings | {"adversaries": attacks}).metrics["lookup_success_ppm"]) / 10**6


@pytest.mark.parametrize("style", ["recursive", "iterative"])
def test_replicas_help_against_nodes_that_misroute(style: str) -> None:
    attack = {"kind": "lookup_misroute", "nodes": {"share": "20 %"}}
    one, three = (lookup_success(r, [attack], style=style, disjoint_paths=4) for r in (1, 3))
    assert 0.65 < one < 0.85
    assert three > 0.93


@pytest.mark.parametrize("style", ["recursive", "iterative"])
@pytest.mark.parametrize("then", ["misroute", "drop"])
@pytest.mark.parametrize(("replicas", "identities"), [(1, 1), (3, 1), (3, 2), (3, 3)])
def test_hiding_a_record_takes_an_identity_for_each_replica(
    replicas: int, identities: int, then: str, style: str
) -> None:
    victim = {"ids": [0]}
    eclipse = {"kind": "eclipse", "nodes": {"random": identities}, "victims": victim, "then": then}
    asking = {"kind": "agent_spam", "what": "lookups", "agents": {"random": 20}, "rate": "1 /s"}
    attacks = [eclipse, asking | {"to": victim}]
    found = lookup_success(replicas, attacks, style=style, rpc_timeout="100 ms")
    assert found == (identities < replicas)
