"""A DHT's records in whole runs: their placement, their loss and repair, and their price."""

from __future__ import annotations

import polars as pl
import pytest

import sim

pytestmark = pytest.mark.integration

REGIONS = ["aws:us-east-1", "aws:eu-central-1", "aws:us-west-2"]
AGENT_NODES = {"kind": "kademlia", "nodes": {"kind": "agents"}, "style": "iterative"}
ROUTERS = {"kind": "hierarchical", "nodes": {"kind": "routers", "per_region": 20}}
RECORD_BYTES = 7_552


def poisson(rate):
    return {"arrivals": {"kind": "poisson", "rate": f"{rate} /s"}}


def scenario(directory, *, agents=300, lookups=2, renewals=0, validators=6, **parts):
    workload = {"lookups": {"by_id": poisson(lookups)}}
    workload |= {"renewals": poisson(renewals)} if renewals else {}
    return sim.load_scenario(
        {
            "duration": "1 s",
            "further_runs": False,
            "validators": {"count": validators, "placement": REGIONS},
            "consensus": {"min_block_interval": "500 ms"},
            "agents": {
                "count": agents,
                "placement": REGIONS,
                "workload": workload,
                "directory": {"cache_slots": 0, **directory},
                "retries": {"limit": 0},
                "failover": None,
            },
            **parts,
        }
    )


def success(run, *conditions):
    rows = run.frame("lookups").filter(*conditions, kind="lookup_id")
    return rows.filter(outcome="found")["lookups"].sum() / rows["lookups"].sum()


@pytest.mark.parametrize("replicas", [5, 20])
def test_every_lookup_is_local_if_every_node_is_a_replica(replicas, tmp_path):
    run = sim.run(scenario({"replicas": replicas}, validators=5), tmp_path)
    assert run.frame("lookup_latency")["latency_to_s"].max() < 0.001
    assert run.frame("lookup_hops")["hops"].unique().to_list() == [0]
    assert run.frame()["lookup_hops"].item() == 0
    assert run.frame()["replicas_bytes"].item() == 300 * 5 * RECORD_BYTES


def test_twenty_replicas_need_a_dht_but_no_twenty_regions(tmp_path):
    run = sim.run(scenario({"replicas": 20, "routing": AGENT_NODES}, renewals=1), tmp_path)
    assert run.frame("dht_records")["replicas"].sum() == 300 * 20
    assert run.frame("registry").filter(event="no_quorum").is_empty()
    with pytest.raises(sim.ScenarioErrors, match="or use a DHT"):
        scenario({"replicas": 20, "routing": {"kind": "one_hop"}})


@pytest.mark.parametrize("republish", ["1 h", "3 s"])
def test_a_mass_departure_loses_records_until_they_are_republished(republish, tmp_path):
    routing = AGENT_NODES | {"alpha": 10, "refresh": "1 s", "republish": republish}
    departure = {"kind": "mass_disconnect", "at": "500 ms", "until": "6 s", "share": "80 %"}
    directory = {"replicas": 3, "routing": routing, "timeout": "10 s"}
    run = sim.run(scenario(directory, agents=2000, duration="6 s", faults=[departure]), tmp_path)
    metrics = run.frame().row(0, named=True)
    late = success(run, pl.col("second") >= 3)
    last = run.frame("dht_records").filter(second=4)
    if republish == "1 h":
        assert late == pytest.approx(1 - 0.8**3, abs=0.1)
        assert last["unreachable"].sum() / 2000 == pytest.approx(1 - late, abs=0.06)
        assert last["longest_s"].max() == 5
    else:
        assert late > 0.99
        assert last["unreachable"].sum() == 0
        assert metrics["records_unreachable"] > 500
        assert metrics["longest_unreachable_s"] == 2
        assert last["republished"].sum() == pytest.approx(3 * 2000 / 3, rel=0.15)


def test_a_node_that_returns_gets_the_records_that_it_missed(tmp_path):
    crash = {"kind": "crash", "nodes": {"ids": [0]}, "at": "100 ms", "until": "2500 ms"}
    routing = {"kind": "kademlia", "refresh": "1 s"}
    directory = {"replicas": 2, "routing": routing}
    run = sim.run(scenario(directory, renewals=1, duration="4 s", faults=[crash]), tmp_path)
    moved = run.frame("registry").filter(event="moved_in")
    assert moved.select("second", "node").rows() == [(2, 0)]
    assert moved["bytes"].item() == moved["count"].item() * RECORD_BYTES
    assert run.frame()["records_unreachable"].item() == 0


@pytest.mark.parametrize("then", ["drop", "misroute"])
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_two_malicious_nodes_do_not_hide_three_replicas(seed, then, tmp_path):
    eclipse = {"kind": "eclipse", "nodes": {"random": 2}, "victims": {"ids": [7]}, "then": then}
    parts = {"agents": 12, "lookups": 20, "validators": 12, "seed": seed, "adversaries": [eclipse]}
    assert success(sim.run(scenario({"replicas": 3}, **parts), tmp_path)) == 1


def test_quorums_are_taken_among_the_replicas_that_an_eclipse_attacks(tmp_path):
    directory = {"replicas": 3, "reads": "quorum", "routing": ROUTERS}
    failed = []
    for nodes in (1, 2):
        eclipse = {"kind": "eclipse", "nodes": {"random": nodes}, "victims": {"ids": [7]}}
        run = sim.run(scenario(directory, agents=12, lookups=20, adversaries=[eclipse]), tmp_path)
        failed.append(run.frame("registry").filter(event="no_quorum")["count"].sum())
    assert failed[0] == 0 < failed[1]


def test_replicas_in_every_region_trade_traffic_memory_and_freshness_for_latency(tmp_path):
    def measured(**placement):
        directory = {"replicas": 2, "replication_lag": "300 ms", "routing": ROUTERS | placement}
        run = sim.run(scenario(directory, renewals=1, duration="2 s"), tmp_path)
        reads = run.frame("lookup_latency").filter(kind="lookup_id")
        written = run.frame("traffic").filter(kind="directory_record")["bytes"].sum()
        metrics = run.frame().row(0, named=True)
        return metrics | {"slowest_s": reads["latency_to_s"].max(), "written": written}

    at_home, everywhere = measured(), measured(replicas_per_region=2)
    assert everywhere["slowest_s"] < 0.01 < at_home["slowest_s"]
    assert everywhere["replicas_bytes"] == 300 * 3 * 2 * RECORD_BYTES
    for price in ("written", "replicas_bytes", "stale_answers_percent"):
        assert everywhere[price] > at_home[price] > 0


def test_the_hop_counts_add_up_to_the_lookups(tmp_path):
    run = sim.run(scenario({"routing": ROUTERS}), tmp_path)
    hops = run.frame("lookup_hops").select(pl.col("hops").repeat_by("count").explode())["hops"]
    lookups = run.frame("lookups")
    assert (len(hops), hops.sum()) == (lookups["lookups"].sum(), lookups["depth"].sum())
    metrics = run.frame().row(0, named=True)
    assert metrics["lookup_hops_p50"] == hops.quantile(0.5, "lower") < metrics["lookup_hops_p99"]


@pytest.mark.slow
def test_hiding_an_agent_takes_an_identity_for_each_replica(tmp_path):
    routing = {"kind": "kademlia", "nodes": ROUTERS["nodes"], "disjoint_paths": 3}
    network = scenario({"replicas": 3, "routing": routing, "timeout": "1 s"})
    found = sim.worst(
        network, "isolate", grant=["dht=20"], trials=1, seeds=1, workers=0, out=tmp_path
    )
    (attack,) = found.values()["adversaries"][:1]
    assert (attack["kind"], attack["nodes"]) == ("eclipse", {"random": 3})
