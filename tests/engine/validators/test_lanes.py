"""A batch wakes the rules that wait for it, and the events of lanes leave consensus alone."""

from __future__ import annotations

from collections import Counter

import pytest

from sim import load_scenario
from sim.engine.probe import Probe
from sim.protocol.baselines.autobahn import Autobahn
from sim.protocol.baselines.autobahn_lanes import Car
from sim.protocol.hosting.replica import Replica
from tests.engine.worlds import MS, SECOND, crash, scenario

OWN = "tests.engine.validators.lane_protocols"
SOURCES = {
    "even stream": {},
    "mempool": {"mempool": 1000},
    "batches": {"batches": {"size": "100 B", "age": "1 s"}},
    "acknowledged batches": {"batches": {"size": "100 B", "age": "1 s", "acknowledged": True}},
}


def probe(path, kind="autobahn", source="even stream", rate="16 /s", **sections):
    base = {
        "protocol": {"kind": kind},
        "duration": "1 s",
        "quorum": None,
        "signatures": {"kind": "ed25519"},
        "network": {"delays": {"kind": "constant", "delay": "5 ms"}, "loss": "0 %"},
        "consensus": {"epoch_blocks": None},
        "clients": {"rate": rate, "size": "100 B", **SOURCES[source]},
    }
    return Probe(scenario(path, **base | sections))


def counted(patch, owner, name):
    """Return a list that gets the first argument of every call of a method."""
    calls = []
    method = getattr(owner, name)

    def counting(self, *arguments):
        calls.append(self)
        return method(self, *arguments)

    patch.setattr(owner, name, counting)
    return calls


def cars_of(replica: Replica) -> list[Car]:
    return [word for word in replica.mine.values() if type(word) is Car and word.value]


@pytest.mark.integration
@pytest.mark.parametrize("source", SOURCES)
def test_a_car_leaves_when_its_batch_is_ready_and_no_lane_polls(tmp_path, source):
    running = probe(tmp_path, source=source).run(to_ns=1)
    payload = running.world.driver.payload
    replica = running.world.driver.nodes[2].validator
    now_ns = 1
    while not any(ref.gateway == 2 for ref in payload.new_refs(2, now_ns)):
        assert not cars_of(replica)
        now_ns += MS // 2
        running.run(to_ns=now_ns)
    running.run(to_ns=now_ns + 2)
    assert len(cars_of(replica)) == 1
    running.run()
    assert "(lane)" not in replica.timers
    assert running.metrics["transactions_committed"] >= 8


@pytest.mark.integration
def test_a_lane_goes_on_after_a_restart(tmp_path):
    done = probe(tmp_path, faults=[crash([2], "100 ms", "300 ms")], duration="2 s").run()
    replica = done.world.driver.nodes[2].validator
    assert replica.blocks.tip.next_tx[2] >= 7


def test_an_attacker_that_drops_its_transactions_polls_for_them(tmp_path):
    rule = {"action": "drop", "message": "transactions"}
    attack = {"kind": "message_rules", "nodes": {"ids": [2]}, "rules": [rule], "end": "500 ms"}
    running = probe(tmp_path, adversaries=[attack]).run(to_ns=500 * MS)
    peer = running.world.driver.nodes[0].validator
    assert peer.rules.tips[2] == 0
    running.run()
    assert peer.rules.tips[2] >= 3


@pytest.mark.slow
@pytest.mark.parametrize("optimistic", [False, True])
@pytest.mark.parametrize("source", ["even stream", "acknowledged batches"])
def test_leaving_consensus_alone_changes_no_result(tmp_path, monkeypatch, source, optimistic):
    cut = {"kind": "partition", "groups": [{"ids": [0]}], "at": "100 ms", "until": "300 ms"}
    calls = counted(monkeypatch, Autobahn, "upon")
    digests = set()
    for protocol in (
        {"kind": "autobahn", "optimistic_tips": optimistic},
        {"kind": f"{OWN}:AutobahnUponEveryEvent", "settings": {"optimistic_tips": optimistic}},
    ):
        sections = {"protocol": protocol, "faults": [cut], "duration": "700 ms"}
        done = probe(tmp_path, source=source, rate="200 /s", **sections).run()
        digests.add(tuple(done.table_digests[name] for name in ("blocks", "traffic", "latency")))
        assert done.metrics["transactions_committed"] > 20
    assert len(digests) == 1
    by_class = Counter(type(rules).__name__ for rules in calls)
    assert by_class["Autobahn"] < by_class["AutobahnUponEveryEvent"] / 2


def test_a_car_is_examined_when_it_arrives_and_when_its_batches_do(tmp_path, monkeypatch):
    looks = counted(monkeypatch, Autobahn, "_continues")
    # Checking the transactions takes long enough for other events to come between.
    clients = {"rate": "2000 /s", "size": "100 B", "costs": {"verify": "2 ms"}}
    nodes = probe(tmp_path, clients=clients, duration="100 ms").run().world.driver.nodes
    cars = sum(len(cars_of(node.validator)) for node in nodes)
    assert 0 < len(looks) <= 2 * cars * len(nodes)


def test_a_protocol_of_ones_own_proposes_when_a_batch_is_ready(tmp_path):
    consensus = {"epoch_blocks": None, "min_block_interval": None, "timer_base": "2 s"}
    done = probe(tmp_path, f"{OWN}:SimplexWithoutEmptyBlocks", consensus=consensus).run()
    blocks = done.tables("blocks").collect().filter(status="committed").sort("height")
    # The first transaction of validator i comes after (i + 1) / 16 s.
    submitted_ns = (blocks["proposer"][0] + 1) * SECOND // 16
    assert 0 <= blocks["proposed_ns"][0] - submitted_ns < MS // 10
    assert len(blocks) > 4


@pytest.mark.parametrize(
    ("body", "error"),
    [
        ("lane_phases = Finalize", "must be a tuple of phases"),
        ("lane_phases = ('Finalize',)", "must be a tuple of phases"),
        ("lane_phases = (Finalize,)", "requires rules for these phases in `upon_lanes`"),
        ("def upon_lanes(self): pass", "`Mine.upon_lanes` is never called"),
    ],
)
def test_lanes_that_are_declared_wrongly_are_refused(tmp_path, body, error):
    (tmp_path / "mine.py").write_text(
        "from sim.protocol.baselines.simplex import Finalize, Simplex\n"
        f"class Mine(Simplex):\n    {body}\n"
    )
    (tmp_path / "mine.yaml").write_text(
        "duration: 1 s\nvalidators: {count: 4}\nprotocol: {kind: 'mine.py:Mine'}\n"
    )
    with pytest.raises(ValueError, match=error):
        load_scenario(tmp_path / "mine.yaml")
