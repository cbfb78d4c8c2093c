"""One owner for the path: every carrier meets the same rules, tunnels and regions."""

import ast
import math
from pathlib import Path

import polars as pl
import pytest

import sim
from sim.engine.probe import Probe
from sim.engine.transport.paths import NetworkPaths
from sim.world.chance import mix
from sim.world.network.links import LinkRule, NodeGroup
from sim.world.network.tables import uniform_tables
from tests.engine.worlds import simple_with

SOURCES = Path(sim.__file__).parent
ONE_BLOCK = {  # Consensus gets 100 Mbit/s, so one copy of the megabyte takes 80 ms.
    "duration": "4 s",
    "protocol": {"kind": f"{Path(__file__).with_name('one_block.py')}:OneBlock"},
    "validators": {"count": 4, "placement": ["aws:us-east-1"]},
    "signatures": {"kind": "ed25519"},
    "consensus": {"timer_base": "60 s", "max_block_transactions": 1000},
    "clients": {"rate": "1000 /s", "size": "1000 B"},
    "network": {
        "bandwidth": "200 Mbit/s",
        "loss": "0 %",
        "delays": {"kind": "constant", "delay": "50 ms"},
    },
    "record": {"detail": "messages"},
}
WEST = "aws:us-gov-west-1"
EAST = "aws:us-gov-east-1"
SITE = "az:usgovvirginia"
SECOND = {"kind": "fixed", "value": "1 s"}
RECOVERY = {
    "standby": "warm",
    "sites": {WEST: SITE},
    "checks_every": "1 s",
    "checks_failed": 2,
    "decision": SECOND,
    "promotion": SECOND,
    "routing_ttl": "0 s",
}
THREE_REGIONS = {
    "validators": {"count": 7, "placement": {WEST: 3, EAST: 2, SITE: 2}},
    "signatures": {"kind": "ed25519"},
    "consensus": {"timer_base": "1 s", "timer_max": "2 s", "min_block_interval": "300 ms"},
    "quorum": {"adaptive": False},
}


def probe_of(base, changes):
    return Probe(simple_with(base, changes)).run()


def arrivals_ms(probe):
    rows = probe.tables("commits").collect().select("node", "time_ns").rows()
    return {node: round(ns / 1e6 - 2_000) for node, ns in rows}


def withholding(**rule):
    rules = [{"message": "proposals", "to": {"ids": [3]}, **rule}]
    return [{"kind": "message_rules", "nodes": {"ids": [0]}, "rules": rules}]


@pytest.mark.integration
def test_only_paths_judges_a_message_or_crosses_a_tunnel():
    callers = {
        path.relative_to(SOURCES).as_posix()
        for folder in ("engine", "live", "world/network")
        for path in (SOURCES / folder).rglob("*.py")
        for node in ast.walk(ast.parse(path.read_text("utf-8")))
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute)
        if (node.func.attr, len(node.args)) in (("judge", 4), ("cross", 6))
    }
    assert callers == {"engine/transport/paths.py"}


def test_a_message_loses_a_packet_with_the_stated_probability():
    paths = NetworkPaths([], uniform_tables([WEST], delay_ns=1, loss_ppb=10**7), (), [])
    count = 20_000
    delays_ns = [paths.wire_ns((0, 1), (0, 0), 2 * 1_460, 10, mix(1, n), 0) for n in range(count)]
    assert set(delays_ns) == {10, 30}
    assert abs(delays_ns.count(30) - 0.02 * count) < 5 * math.sqrt(0.02 * count)


@pytest.mark.parametrize(("both_ways", "expected_ns"), [(True, 230), (False, 130)])
def test_the_round_trip_of_a_lost_packet_includes_the_delay_of_link_rules(both_ways, expected_ns):
    rule = LinkRule("delay", NodeGroup(nodes=(0,)), delay_ns=100, both_ways=both_ways)
    tables = uniform_tables([WEST], delay_ns=10, loss_ppb=10**8)
    paths = NetworkPaths([], tables, [rule], [WEST, WEST])
    assert paths.wire_ns((0, 1), (0, 0), 10 * 1_460, 10, 0, 0) == expected_ns


@pytest.mark.integration
def test_a_block_reaches_the_living_as_if_the_dead_did_not_exist():
    dead = {"kind": "crash", "nodes": {"ids": [7, 8, 9]}, "at": "0 s"}
    found = arrivals_ms(probe_of(ONE_BLOCK, {"validators.count": 10, "faults": [dead]}))
    assert found[1] == pytest.approx(6 * 80 + 50, abs=2)


@pytest.mark.parametrize(
    ("rule", "expected_ms"),
    [({"action": "drop"}, 390), ({"action": "delay", "amount": "100 ms"}, 230)],
)
def test_honest_peers_relay_a_block_that_its_leader_withholds(tmp_path, rule, expected_ms):
    ring = tmp_path / "ring.csv"
    ring.write_text("from,to\n0,1\n1,2\n2,3\n3,0\n")
    mesh = {"kind": "mesh", "graph": {"file": str(ring)}}
    changes = {"consensus.dissemination": mesh, "adversaries": withholding(**rule)}
    found = arrivals_ms(probe_of(ONE_BLOCK, changes))
    assert (found[1], found[3]) == (130, expected_ms)


@pytest.mark.integration
@pytest.mark.parametrize(
    "dissemination",
    [{"kind": "mesh", "fanout": 3}, {"kind": "gossip", "fanout": 6}, {"kind": "coded"}],
    ids=lambda each: each["kind"],
)
def test_a_rule_takes_only_the_attackers_own_hop_out_of_a_broadcast(dissemination):
    changes = {"validators.count": 7, "consensus.dissemination": dissemination}
    probe = probe_of(ONE_BLOCK, changes | {"adversaries": withholding(action="drop")})
    assert set(arrivals_ms(probe)) >= set(range(1, 7))
    messages = probe.tables("messages").collect().filter(pl.col("size_bytes") > 0)
    assert ("coded_chunk" in messages["kind"]) == (dissemination["kind"] == "coded")
    assert messages.filter(source=0, destination=3).is_empty()


def slow_messages(tmp_path, protocol, changes):
    """Return the messages of a chain with one transaction, which takes 4.2 s on a flow."""
    load = tmp_path / "load.csv"
    load.write_text("time (s),tps\n0,1\n1,0\n1000,0\n")
    timers = {"timer_base": "1 s", "timer_backoff": 1.2, "timer_max": "10 min"}
    scenario = {
        "duration": "40 s",
        "protocol": {"kind": protocol},
        "signatures": {"kind": "ed25519"},
        "network": {"flow_limit": "2 Mbit/s"},
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": timers | {"leader": "reshuffled", "min_block_interval": "500 ms"},
        "clients": {"size": "1 MiB", "arrivals": {"kind": "table", "file": str(load)}},
        "record": {"detail": "messages"},
    }
    return probe_of(scenario, changes).tables("messages").collect()


@pytest.mark.integration
@pytest.mark.parametrize("protocol", ["simplex", "alpenglow"])
@pytest.mark.parametrize(
    ("dissemination", "copies"),
    [({"kind": "tree", "fanout": 2}, 3), ({"kind": "coded", "chunks": 8}, 3 + 3 * 2)],
)
def test_a_slow_block_is_not_sent_again_while_relays_pass_it_on(
    tmp_path, protocol, dissemination, copies
):
    """A tree has one copy for each peer. Three relays each get chunks, and serve two peers."""
    changes = {"consensus.dissemination": dissemination, "consensus.timer_base": "7 s"}
    messages = slow_messages(tmp_path, protocol, changes | {"duration": "14 s"})
    assert messages.filter(pl.col("size_bytes") > 10**5).height == copies


@pytest.mark.integration
@pytest.mark.parametrize("protocol", ["tendermint", "pbft"])
def test_a_slow_block_is_not_sent_again_while_it_is_on_its_way(tmp_path, protocol):
    large = slow_messages(tmp_path, protocol, {}).filter(pl.col("size_bytes") > 10**6)
    assert large.height > 3
    assert not large.filter(pl.col("kind").is_in(["again", "blocks_response"])).height


@pytest.mark.integration
def test_replication_is_no_faster_than_its_tunnel_and_starves_nobody():
    recovery = RECOVERY | {"records": [{"at": "0 s", "rate": "100 Mbit/s"}]}
    changes = {
        "duration": "20 s",
        "clouds": {"tunnels": {"bandwidth": "1 Mbit/s"}, "recovery": recovery},
        "faults": [{"kind": "region_outage", "regions": [WEST], "at": "12 s"}],
    }
    probe = probe_of(THREE_REGIONS, changes)
    arrived_bytes = probe.tables("replication").collect()["arrived_bytes"].sum()
    assert 0.5 < arrived_bytes / (12 * 10**6 / 8) <= 1
    assert probe.metrics["recovery_point_ns"] > 10 * 10**9
    early = probe.tables("blocks").filter(pl.col("committed_ns").is_between(0, 12 * 10**9))
    assert early.collect().height > 20


BATCHES = {"size": "50 kB", "age": "200 ms"}
TRANSACTIONS = {"transactions": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}


@pytest.mark.integration
@pytest.mark.parametrize(
    "load",
    [
        {"clients": {"rate": "100 /s"}},
        {"clients": {"rate": "100 /s", "batches": BATCHES}},
        {"clients": {"rate": "100 /s", "batches": BATCHES | {"certificates": {}}}},
    ],
    ids=["clients", "batches", "certificates"],
)
def test_promoted_standbys_are_no_longer_behind_the_partition_of_their_region(load):
    faults = [
        {"kind": "region_outage", "regions": [WEST], "at": "3 s"},
        {"kind": "partition", "groups": [{"regions": [WEST]}], "at": "3 s", "until": "29 s"},
    ]
    changes = {"duration": "25 s", "clouds": {"recovery": RECOVERY}, "faults": faults}
    blocks = probe_of(THREE_REGIONS | load, changes).tables("blocks").collect()
    late = blocks.filter(pl.col("committed_ns") > 15 * 10**9, status="committed")
    assert late["transactions"].sum() == pytest.approx(1_000, rel=0.2)


@pytest.mark.integration
@pytest.mark.parametrize(
    "load",
    [
        {"clients": {"rate": "100 /s", "batches": BATCHES}},
        {"clients": {"rate": "100 /s", "batches": BATCHES | {"certificates": {}}}},
        {"agents": {"count": 100, "placement": [WEST, EAST], "workload": TRANSACTIONS}},
    ],
    ids=["batches", "certificates", "agents"],
)
def test_every_carrier_waits_for_the_backoff_and_then_resumes(load):
    """Timeouts of about 0.26 s double, so a connection resumes about 8.5 s after the cut."""
    cut = {"kind": "partition", "groups": [{"regions": [WEST]}], "at": "1 s", "until": "6 s"}
    changes = {"duration": "16 s", "faults": [cut], "network.connections": {"retransmission": {}}}
    probe = probe_of(THREE_REGIONS | load, changes)
    crossing = (pl.col("source_region") == WEST) != (pl.col("destination_region") == WEST)
    delivered = probe.tables("traffic").filter(crossing, lane="batches", outcome="delivered")
    seconds = set(delivered.collect()["second"])
    assert not seconds & set(range(2, 9))
    assert 12 in seconds
    assert probe.metrics["transactions_committed"] > 900
