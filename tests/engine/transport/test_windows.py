"""Congestion control on every kind of traffic, its mitigations, and the paths that skip it."""

import random
from dataclasses import replace
from types import SimpleNamespace

import polars as pl
import pytest

from sim import load_scenario
from sim.engine.probe import Probe
from sim.engine.transport.broadcasts import Broadcasts
from sim.engine.transport.connections.windows import SenderWindows, _SentMessage
from sim.record.metrics.measures import completed_latencies
from sim.scenario.sections.connections import PLAIN, Retransmission, SlowStart
from sim.world.network.tcp import SEGMENT_BYTES, Connection
from tests.engine.transport.test_paths import (
    ONE_BLOCK,
    RECOVERY,
    THREE_REGIONS,
    arrivals_ms,
    probe_of,
)
from tests.engine.worlds import simple_with

MS = 10**6
OFF = dict.fromkeys(("retransmission", "reconnect", "slow_start", "congestion_control"))
CUBIC = OFF | {"retransmission": {}, "reconnect": {}, "congestion_control": "cubic"}
LINUX = CUBIC | {"slow_start": {}}
FAR = ["aws:us-east-1", "aws:eu-central-1", "aws:ap-northeast-1"]
CHAIN = {
    "duration": "3 s",
    "protocol": {"kind": "pbft"},
    "validators": {"count": 9, "placement": FAR},
    "signatures": {"kind": "ed25519"},
    "consensus": {"timer_base": "2 s"},
    "clients": {"rate": "20 /s", "size": "100 B"},
    "network": {"loss": "10 ppm"},
}
MESH = {"consensus.dissemination": {"kind": "mesh", "fanout": 3}}


def settings(**stated):
    return replace(PLAIN, **stated)


def lossy(probability, **more):
    return {"kind": "link_loss", "at": "0 s", "until": "60 s", "probability": probability, **more}


def calls_of(monkeypatch, owner, name):
    """Return a list that gets the arguments of each call of a method."""
    calls = []
    method = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *given: calls.append(given) or method(*given))
    return calls


@pytest.mark.parametrize(
    ("algorithm", "loss_ppb", "window_bytes"),
    [
        ("cubic", 10**7, 17_881),
        ("bbr", 10**7, 4 << 20),
        ("bbr", 15 * 10**7, 4 << 20),
        ("bbr", 2 * 10**8, 3_998),
    ],
)
@pytest.mark.parametrize("streams", [1, 8])
def test_the_window_of_each_algorithm_is_multiplied_by_the_streams(
    algorithm, loss_ppb, window_bytes, streams
):
    stated = settings(
        retransmission=Retransmission(), congestion_control=algorithm, streams=streams
    )
    assert stated.max_window_bytes(loss_ppb, 100 * MS) == streams * window_bytes


@pytest.mark.parametrize(
    ("size_bytes", "every_ms", "windows"),
    [
        (200, 50, [80] * 60),
        (200, 270, [80] * 12),
        (4_700, 200, [80] * 18),
        (30_000, 200, [80] * 16),
        (200, 400, [40, 20, 10, 10]),
        (200, 750, [20, 10]),
        (200, 1_050, [10]),
    ],
)
def test_only_silence_shrinks_a_window_as_in_linux(size_bytes, every_ms, windows):
    """The windows are `tcpi_snd_cwnd` of Linux 7.3 with CUBIC, whose timeout was 304 ms."""

    def leaves_at_once(messages, segments):
        connection = Connection(10, nagle=False)
        at = connection.send(0, (10 + 20 + 40) * SEGMENT_BYTES, 100 * MS, 0)
        for _ in range(messages):
            at = connection.send(at + every_ms * MS, size_bytes, 100 * MS, 0)
        at += 100 * MS
        return connection.send(at, segments * SEGMENT_BYTES, 100 * MS, 0) == at

    for messages, segments in enumerate(windows, 1):
        assert leaves_at_once(messages, segments)
        assert not leaves_at_once(messages, segments + 1)


@pytest.mark.parametrize(("algorithm", "round_trips"), [("cubic", 2), ("bbr", 0)])
def test_silence_does_not_shrink_the_window_of_bbr(algorithm, round_trips):
    connection = settings(slow_start=SlowStart(), congestion_control=algorithm).new_connection()
    connection.send(0, 100_000, 20 * MS, 0)
    assert connection.send(2_000 * MS, 100_000, 20 * MS, 0) == (2_000 + 20 * round_trips) * MS


NO_TIMEOUTS = {"message": "timeouts", "action": "drop"}
ROTATING = {
    "duration": "5 s",
    "signatures": {"kind": "ed25519"},
    "network": {"delays": {"kind": "constant", "delay": "50 ms"}, "loss": "0 %"},
    "validators": {"count": 4, "placement": ["aws:us-east-1"]},
    "consensus": {"leader": "round_robin", "timer_base": "300 ms"},
    "clients": {"rate": "200 /s"},
}


def mean_latency_ms(changes):
    tables = Probe(load_scenario(ROTATING).set(changes)).run().tables
    return completed_latencies("commit_latency", tables).mean_ns() / MS


def test_votes_keep_the_windows_of_rotating_leaders_open():
    """A transaction takes five delays and half a block interval, and seldom waits for a window.

    A model of Linux's sender that follows each segment also gives 330 ms.
    """
    assert mean_latency_ms({"network.connections.slow_start": None}) == pytest.approx(300, abs=15)
    assert mean_latency_ms({}) == pytest.approx(330, abs=15)


@pytest.mark.parametrize(
    "changes",
    [
        MESH,
        {"adversaries": [{"kind": "message_rules", "nodes": {"ids": [0]}, "rules": [NO_TIMEOUTS]}]},
    ],
    ids=["computed mesh", "attacker"],
)
def test_votes_that_bypass_the_windows_keep_them_open_too(changes):
    """A leader's proposals are further apart than the timeout, and its votes fill the gaps."""
    changes = changes | {"protocol.kind": "tendermint", "consensus.timer_base": "20 s"}
    never_shrinking = changes | {"network.connections.slow_start.after_idle": False}
    assert mean_latency_ms(changes) == mean_latency_ms(never_shrinking)


def test_large_messages_keep_a_window_open():
    connection = Connection(10, nagle=False)
    left_ms = [connection.send(ms * MS, 100_000, 20 * MS, 0) // MS for ms in (0, 200, 400)]
    assert left_ms == [40, 200, 400]


@pytest.mark.parametrize(
    ("changed", "round_trips"), [({}, 4), ({"streams": 2}, 2), ({"congestion_control": "bbr"}, 0)]
)
def test_a_fault_that_loses_messages_lowers_the_window_of_a_block(changed, round_trips):
    """At 0.015 % loss and a round trip of 100 ms, CUBIC's window is 202 kB."""
    changes = {
        "network.connections": CUBIC | changed,
        "network.bandwidth": "100 Gbit/s",
        "faults": [lossy("0.015 %", **{"from": {"ids": [0]}, "to": {"ids": [1]}})],
    }
    arrived = arrivals_ms(probe_of(ONE_BLOCK, changes))
    assert [arrived[1], arrived[2]] == pytest.approx([50 + 100 * round_trips, 50], abs=8)


AGENTS = {
    "count": 20,
    "workload": {
        "transactions": {"arrivals": {"kind": "poisson", "rate": "1 /s"}, "size": "60 kB"}
    },
}
LOADS = {
    "clients": {"clients": {"rate": "20 /s", "size": "60 kB", "batches": {"size": "500 kB"}}},
    "agents": {"agents": AGENTS},
}


@pytest.mark.integration
@pytest.mark.parametrize("load", LOADS.values(), ids=LOADS)
def test_batches_get_the_window_that_a_fault_leaves(load):
    base = {"duration": "6 s", "validators": {"count": 4, "placement": FAR}} | load
    base |= {"signatures": {"kind": "ed25519"}, "consensus": {"timer_base": "3 s"}}
    fault = lossy("1 %", **{"from": {"providers": ["aws"]}}) | {"at": "500 ms"}

    def committed(**changed):
        probe = probe_of(base, {"network.connections": CUBIC | changed, "faults": [fault]})
        return probe.metrics["transactions_committed"]

    assert 1.5 * committed() < min(committed(streams=32), committed(congestion_control="bbr"))


@pytest.mark.integration
def test_the_stream_to_a_standby_gets_the_window_of_its_connections():
    recovery = RECOVERY | {"records": [{"at": "0 s", "rate": "900 Mbit/s"}]}
    base = THREE_REGIONS | {"duration": "4 s", "clouds": {"recovery": recovery, "tunnels": None}}

    def arrived(faults=(), **changed):
        changes = {"network.connections": CUBIC | changed, "network.loss": "10 ppm"}
        rows = probe_of(base, changes | {"faults": list(faults)}).tables("replication")
        rows = rows.filter(second=2, source_region="aws:us-gov-west-1")
        return rows.select(pl.sum("arrived_bytes")).collect().item()

    one = arrived()
    assert arrived(streams=3) == pytest.approx(3 * one, rel=0.15)
    assert arrived(congestion_control="bbr") > 3 * one
    assert arrived([lossy("0.1 %", **{"from": {"providers": ["aws"]}})]) < one / 5


def random_changes(rng):
    """Return a network in which windows bind at some times and on some links."""
    one = {"ids": [rng.randrange(9)]}
    span = {"at": f"{rng.randrange(1_000)} ms", "until": f"{rng.randrange(1_200, 2_000)} ms"}
    faults = [
        lossy(rng.choice(["2 %", "20 %"]), to=one) | span,
        {"kind": "link_delay", "from": one, "amount": "150 ms"} | span,
        {"kind": "partition", "groups": [one]} | span,
        {"kind": "crash", "nodes": one} | span,
    ]
    start = rng.choice([None, {}, {"initial_window": 2}, {"after_idle": False}])
    return {
        "seed": rng.randrange(1_000),
        "protocol.kind": rng.choice(["pbft", "tendermint", "creto"]),
        "signatures": rng.choice([{"kind": "ed25519"}, {"kind": "ml-dsa-87"}]),
        "clients.size": rng.choice(["100 B", "2 kB", "20 kB"]),
        "network.loss": rng.choice(["10 ppm", "1 %", "10 %"]),
        "network.bandwidth": rng.choice(["10 Mbit/s", "10 Gbit/s"]),
        "network.connections": CUBIC | {"slow_start": start, "streams": rng.choice([1, 2])},
        "faults": rng.sample(faults, rng.randrange(3)),
    }


@pytest.mark.interpreted
@pytest.mark.parametrize("seed", range(12))
def test_skipping_windows_changes_no_result(seed, monkeypatch):
    changes = random_changes(random.Random(seed))
    skipping = probe_of(CHAIN, changes).table_digests
    monkeypatch.setattr(SenderWindows, "skips", lambda *_: False)
    assert probe_of(CHAIN, changes).table_digests == skipping


@pytest.mark.interpreted
@pytest.mark.parametrize("seed", range(10))
def test_skipped_votes_keep_the_same_windows_open_as_entered_ones(seed):
    rng = random.Random(seed)
    trips_ns = [0, 2 * MS, 20 * MS, 100 * MS, 250 * MS]
    skipping, entering = (SenderWindows(settings(slow_start=SlowStart())) for _ in range(2))
    for sender in (skipping, entering):
        sender.set_paths(0, trips_ns, [1 << 20] * 5, {3} if seed % 2 else set())
    now_ns = skipped = 0
    for _ in range(1_000):
        size_bytes = 100_000 if rng.random() < 0.1 else 200
        sent = SimpleNamespace(connection=5 * (rng.random() < 0.1), size_bytes=size_bytes)
        targets = rng.sample([1, 2, 3, 4], rng.choice([1, 2, 4, 4]))
        started_ns = now_ns + rng.choice([0, 50, 150, 199, 210, 300, 500]) * MS
        now_ns = started_ns + rng.choice([0, 20]) * MS
        departure = SimpleNamespace(targets=targets, sent=sent, started_ns=started_ns)
        flight = _SentMessage(departure, now_ns, skipping.longest_trip_ns)
        is_skipped = skipping.skips(flight, True)
        skipped += is_skipped
        for to in targets:
            is_entered = not is_skipped or to in skipping.ruled
            left_ns = skipping.enter(flight, to) if is_entered else now_ns
            assert left_ns == entering.enter(flight, to)
    assert skipped > 300


@pytest.mark.interpreted
@pytest.mark.parametrize("connections", [CUBIC, LINUX], ids=["cubic", "slow start"])
def test_only_the_links_of_a_fault_are_followed_and_only_while_it_lasts(connections, monkeypatch):
    entered = calls_of(monkeypatch, SenderWindows, "enter")
    fault = lossy("30 %", to={"ids": [8]}) | {"until": "1500 ms"}
    probe_of(CHAIN, {"network.connections": connections, "faults": [fault]})
    assert {to for _, flight, to in entered if flight.started_ns < 1_000 * MS} == {8}
    assert not [flight for _, flight, _ in entered if flight.started_ns > 2_200 * MS]


@pytest.mark.interpreted
def test_a_random_mesh_stays_computed_with_the_results_of_plain_connections(monkeypatch):
    relayed = calls_of(monkeypatch, Broadcasts, "relay")
    plain, linux = (
        probe_of(CHAIN, MESH | {"network.connections": each, "network.loss": "0 %"})
        for each in (OFF, LINUX)
    )
    assert linux.metrics["blocks_committed"] > 3
    assert linux.table_digests["commits"] == plain.table_digests["commits"]
    assert not relayed


@pytest.mark.interpreted
@pytest.mark.parametrize(
    "changes",
    [
        {
            "network.loss": "2 %",
            "consensus.timer_base": "10 s",
            "signatures": {"kind": "ml-dsa-87"},
        },
        {"faults": [{"kind": "partition", "groups": [{"ids": [0, 1, 2, 3]}], "at": "1 s"}]},
    ],
    ids=["windows", "partition"],
)
def test_a_computed_mesh_commits_about_as_often_as_one_of_single_hops(changes, monkeypatch):
    changes = changes | MESH | {"network.connections": CUBIC, "duration": "12 s"}
    changes["faults"] = [fault | {"until": "2500 ms"} for fault in changes.get("faults", ())]
    scenario = simple_with(CHAIN, changes)
    computed = Probe(scenario).run().metrics["blocks_committed"]
    monkeypatch.setattr(Broadcasts, "_is_computed", lambda *_: False)
    by_hops = Probe(scenario).run().metrics["blocks_committed"]
    assert by_hops > 2
    assert computed == pytest.approx(by_hops, rel=0.2, abs=1)
