"""Every byte is in the table `traffic`, and every queue is in the table `stations`."""

from __future__ import annotations

import random

import polars as pl
import pytest

import sim
from sim.engine import build
from sim.record.folder.compare import check_digests
from sim.record.metrics.histogram import bucket_edges
from tests.engine.worlds import AGENTS, EAST, EUROPE, SECOND, WEST, crash, ran
from tests.tiers import slow_after

pytestmark = pytest.mark.integration

TRANSACTION_BYTES = 5_120
TRANSACTIONS = {"transactions": {"arrivals": {"kind": "poisson", "rate": "0.1 /s"}}}
ACROSS = pl.col("source_region") != pl.col("destination_region")


def total(run, column, *conditions, table="traffic", **where):
    return run.frame(table).filter(*conditions, **where)[column].sum()


def test_each_transaction_is_copied_to_every_other_validator(tmp_path):
    run = ran(
        tmp_path,
        network={"bandwidth": "10 Gbit/s"},
        validators={"count": 10, "placement": {WEST: 5, EAST: 5}},
        agents={"count": 10_000, "placement": [WEST, EAST], "workload": TRANSACTIONS},
    )
    one_copy = run.metric("transactions_offered") * TRANSACTION_BYTES
    sent = {"lane": "batches", "outcome": "offered"}
    # The batches that are open at the end, 2.5 % of five seconds, have not been sent.
    assert total(run, "bytes", ACROSS, **sent) == pytest.approx(5 * one_copy * 0.975, rel=0.02)
    assert total(run, "bytes", ~ACROSS, **sent) == pytest.approx(4 * one_copy * 0.975, rel=0.02)
    stations = run.frame("stations").rename({"class": "name"})
    for name, lane in (("uplink", "batches"), ("downlink", "batches"), ("cpu", "agents")):
        assert stations.filter(name=name, lane=lane)["station"].n_unique() == 10
    # The lane has a quarter of the link, so a byte takes 3.2 ns.
    busy_ns = stations.filter(name="uplink", lane="batches")["busy_ns"].sum()
    assert busy_ns == pytest.approx(3.2 * total(run, "bytes", **sent), rel=0.001)


def median_ns(run, region):
    rows = run.frame("latency").filter(kind="transaction", source_region=region).sort("bucket")
    below = rows.filter(pl.col("count").cum_sum() * 2 >= pl.col("count").sum())
    return bucket_edges(below["bucket"][0])[1]


def test_an_overloaded_gateway_delays_only_its_own_transactions(tmp_path):
    """The one gateway of the west is asked for 1.5 times the rate of its uplink's lane."""

    def with_bandwidth(name, bandwidth):
        return ran(
            tmp_path,
            name=name,
            duration="12 s",
            network={"bandwidth": bandwidth, "consensus_share": "60 %"},
            validators={"count": 10, "placement": {WEST: 1, EAST: 9}},
            consensus={"timer_base": "2 s", "min_block_interval": "200 ms", "epoch_blocks": 100},
            agents={"count": 16_000, "placement": [WEST, EAST], "workload": TRANSACTIONS},
        )

    jammed, free = with_bandwidth("jammed", "1 Gbit/s"), with_bandwidth("free", "10 Gbit/s")
    assert median_ns(jammed, WEST) > 3 * median_ns(free, WEST)
    assert median_ns(jammed, EAST) < 1.1 * median_ns(free, EAST)
    assert jammed.metric("timeouts") == 0
    uplink = (pl.col("class") == "uplink", pl.col("second") >= 2)
    busy_ns = total(jammed, "busy_ns", *uplink, table="stations", lane="batches", station=0)
    assert busy_ns == pytest.approx(10 * SECOND, rel=0.01)


@pytest.mark.parametrize("lost", ["copies", "batches"])
def test_the_monitor_notices_rows_that_are_not_recorded(tmp_path, monkeypatch, lost):
    record_rows = build.record_rows

    def forgetful(rows, *arguments, **keywords):
        but_one = {name: column[1:] for name, column in getattr(rows, lost).items()}
        record_rows(rows._replace(**{lost: but_one}), *arguments, **keywords)

    monkeypatch.setattr(build, "record_rows", forgetful)
    run = ran(tmp_path, duration="2 s", agents=AGENTS)
    assert run.verdict == "violated"
    assert [row["monitor"] for row in run.rows("violations")] == ["byte_conservation"]


def random_sections(seed):
    """Draw a small scenario whose agents fall silent, and whose faults end, well before its end."""
    rng = random.Random(seed)
    nodes = rng.randint(4, 7)
    faults = [
        crash([rng.randrange(nodes)], f"{rng.randint(300, 1500)} ms", "1800 ms"),
        {
            "kind": "partition",
            "groups": [{"regions": [EUROPE]}],
            "at": "700 ms",
            "until": "1300 ms",
        },
        {"kind": "throttle", "nodes": {"random": 1}, "at": "1 s", "until": "2 s"}
        | {"bandwidth_left": "5 %"},
    ]
    quiet = {"kind": "mass_disconnect", "at": "2 s", "share": "100 %", "until": "1 min"}
    agents = {
        **AGENTS,
        "placement": [WEST, EAST, EUROPE],
        "directory": {"replicas": rng.choice([1, 3])},
        "next_hop": {"kind": rng.choice(["direct", "entry_gateway"])},
    }
    if rng.random() < 0.5:
        agents["transaction_fanout"] = 2
    return {
        "seed": seed,
        "duration": "6 s",
        "network": {"loss": "1 %", "lanes": rng.choice(["isolated", "shared"])},
        "validators": {"count": nodes, "placement": [WEST, EAST, EUROPE]},
        "agents": agents,
        "faults": [*rng.sample(faults, 2), quiet],
        "record": {"batches": True, "step": rng.choice(["1 s", "2 s"])},
    }


@pytest.mark.parametrize("seed", slow_after(1, range(5)))
def test_bytes_add_up_in_random_scenarios(tmp_path, seed):
    run = ran(tmp_path, **random_sections(seed))
    assert "byte_conservation" not in [row["monitor"] for row in run.rows("violations")]
    offered, delivered, dropped = (
        total(run, "bytes", lane="batches", outcome=outcome)
        for outcome in ("offered", "delivered", "dropped")
    )
    assert offered == delivered + dropped
    assert dropped > 0
    between_gateways = total(run, "bytes", kind="message_batch")
    assert between_gateways == total(run, "bytes", table="batches") > 0
    assert total(run, "bytes", kind="directory_lookup") == total(run, "bytes", table="lookups") > 0


def test_the_answers_of_a_one_hop_directory_load_links_on_their_way_back(tmp_path):
    def run_with(answer):
        workload = {"lookups": {"by_id": {"arrivals": {"kind": "poisson", "rate": "5 /s"}}}}
        directory = {"shards": 1, "cache_slots": 0, "answer_size": answer}
        agents = {**AGENTS, "placement": [EAST], "workload": workload, "directory": directory}
        validators = {"count": 4, "placement": [WEST, EAST]}
        return ran(tmp_path, duration="2 s", validators=validators, agents=agents)

    run = run_with("1 kB")
    answers = total(run, "messages", kind="directory_answer")
    assert answers == total(run, "count", table="registry", event="read") > 500
    back = {"source_region": WEST, "destination_region": EAST}
    assert total(run, "bytes", kind="directory_answer", **back) == 1_000 * answers
    free = run_with("0 B")
    for column in ("sent_bytes", "received_bytes"):
        added = total(run, column, table="machines") - total(free, column, table="machines")
        assert added == 1_000 * answers
    billed = run.metric("cross_region_bytes") - free.metric("cross_region_bytes")
    assert billed == 1_000 * answers


def test_the_lookups_of_a_dht_overload_narrow_links(tmp_path):
    def overloaded_since_ns(routing):
        workload = {"lookups": {"by_id": {"arrivals": {"kind": "poisson", "rate": "5 /s"}}}}
        directory = {"cache_slots": 0, "routing": routing}
        agents = {**AGENTS, "workload": workload, "directory": directory}
        run = ran(tmp_path, duration="2 s", network={"bandwidth": "20 Mbit/s"}, agents=agents)
        return run.metrics()["machine_overloaded_since_ns"]

    dht = {"kind": "kademlia", "style": "iterative"}
    assert overloaded_since_ns(dht) is None
    assert overloaded_since_ns(dht | {"rpc_size": "30 kB"}) is not None


def test_a_written_record_goes_to_each_replica(tmp_path):
    workload = {"registrations": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}
    run = ran(
        tmp_path,
        duration="2 s",
        validators={"count": 6, "placement": [WEST, EAST, EUROPE]},
        agents={**AGENTS, "workload": workload, "directory": {"replicas": 3}},
    )
    writes = total(run, "count", table="registry", event="write")
    assert total(run, "messages", ACROSS, kind="directory_record") == 2 * writes > 100
    assert total(run, "bytes", ACROSS, kind="directory_record") == 2 * writes * 7_552


def test_batches_of_clients_are_recorded(tmp_path):
    clients = {"rate": "1000 /s", "size": "500 B", "batches": {"size": "10 kB"}}
    run = ran(tmp_path, duration="2 s", clients=clients)
    assert run.verdict == "met"
    for outcome in ("offered", "delivered"):
        copies = total(run, "bytes", lane="batches", outcome=outcome)
        assert copies == pytest.approx(2_000 * 500 * 3, rel=0.05)
    # Each copy passes one uplink and one downlink.
    assert total(run, "served", table="stations", lane="batches") == pytest.approx(
        total(run, "messages", lane="batches"), abs=12
    )


def test_overloaded_uplinks_record_no_more_batches_of_clients_than_they_carry(tmp_path):
    clients = {"rate": "10000 /s", "size": "500 B", "batches": {"size": "10 kB"}}
    network = {"bandwidth": "16 Mbit/s", "consensus_share": "50 %"}
    run = ran(tmp_path, duration="4 s", clients=clients, network=network)
    assert run.frame("violations").is_empty()
    # Four lanes of 1 MB/s for four seconds; the clients ask for 60 MB.
    assert 0.98 * 16e6 < total(run, "bytes", lane="batches", outcome="offered") <= 16e6


@pytest.mark.parametrize(
    ("name", "kind"),
    [("clouds/lose_a_region", "replication"), ("compliance/revocation_race", "compliance")],
)
def test_services_beside_consensus_are_recorded(tmp_path, name, kind):
    scenario = sim.load_scenario(f"scenarios/{name}.yaml", ["duration=4s"])
    run = sim.open_run(sim.run(scenario, tmp_path).path)
    assert run.table("violations").collect().is_empty()
    assert run.table("traffic").filter(lane="services", kind=kind).collect()["bytes"].sum() > 0


def test_a_run_of_the_last_release_opens_with_the_new_lanes_and_keeps_its_digests():
    run = sim.open_run("tests/release/stored/smoke")
    lanes = run.table("traffic").select("lane").unique().collect()["lane"]
    assert set(lanes) == {"consensus", "agents"}
    assert run.table("stations").filter(lane="batches").collect().is_empty()
    assert check_digests(run) == []
