"""PBFT without empty or overlapping blocks, and the wait of any protocol for a transaction."""

from __future__ import annotations

from itertools import pairwise

import polars as pl
import pytest
import yaml

import sim
from sim.analysis.diagnosis import Cause, diagnose
from sim.engine.probe import Probe
from sim.live.deployed import deployable
from sim.live.plan import LiveError, obstacles
from sim.record.folder.runs import open_run
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import Step
from sim.search.fuzz.around import draw_around
from sim.search.probe import probe
from sim.search.worst.networks import full_network
from sim.study.survival.losses import without_load
from tests.support.shortcuts import course
from tests.support.simple import simple

MS = 1_000_000
SECOND = 1_000 * MS
DELAY = 20 * MS
ON_DEMAND = {"kind": "pbft", "empty_blocks": False}
BASE = {
    "duration": "9 s",
    "protocol": ON_DEMAND,
    "signatures": {"kind": "ed25519"},
    "validators": {"count": 4, "placement": ["aws:us-east-1"]},
    "network": {"loss": "0 %", "delays": {"kind": "constant", "delay": "20 ms"}},
    "consensus": {"timer_base": "300 ms", "leader": "round_robin", "first_leader": {"ids": [0]}},
    "expect": [{"safety": "held"}, {"liveness": {"commit_within": "1 s"}}],
}
RARE = {"rate": "0.25 /s"}
"""Validator 0 gets a transaction at 4 s, and validator 1 one at 8 s."""
OWN = """
from sim.protocol.baselines.pbft import Pbft
from sim.protocol.rules import Rules


class Watcher(Rules):
    empty_blocks = False

    def start(self):
        self.calls = []

    def upon(self):
        self.calls.append((self.now_ns, self.has_transactions(self.final.id)))
        self.commit(self.final.id)


class Inherited(Pbft):
    pass
"""


def scenario_of(folder, **sections):
    (folder / "own.py").write_text(OWN)
    (folder / "s.yaml").write_text(yaml.safe_dump(simple(BASE | sections)))
    return sim.load_scenario(folder / "s.yaml")


def ran(folder, **sections):
    return Probe(scenario_of(folder, **sections)).run()


def table(done, name):
    return done.tables(name).collect()


def crash(node, at, **more):
    return {"kind": "crash", "nodes": {"ids": [node]}, "at": at, **more}


def assert_calm(done):
    assert done.verdict.outcome == "met"
    assert (done.metrics["stalled_since_ns"], done.metrics["timeouts"]) == (None, 0)
    assert table(done, "alerts").is_empty()
    assert table(done, "pauses").is_empty()
    assert (table(done, "blocks")["transactions"] > 0).all()


@pytest.mark.integration
def test_a_chain_without_load_is_idle_and_not_stalled(tmp_path):
    done = ran(tmp_path)
    assert_calm(done)
    assert (done.metrics["blocks_committed"], done.metrics["longest_commit_gap_ns"]) == (0, 0)
    assert table(done, "idle").rows() == [(0, 9 * SECOND)]


def test_a_run_without_load_does_not_warn_that_it_has_no_block(tmp_path, caplog):
    assert sim.run(scenario_of(tmp_path, duration="2 s"), tmp_path).verdict.outcome == "met"
    assert "no block" not in caplog.text


def test_a_transaction_is_proposed_when_it_arrives_and_final_three_delays_later(tmp_path):
    done = ran(tmp_path, clients=RARE)
    assert_calm(done)
    blocks = table(done, "blocks").sort("height")
    assert (blocks["proposed_ns"] // MS).to_list() == [4_000, 8_000]
    assert 3 * DELAY < done.metrics["longest_commit_gap_ns"] < 3 * DELAY + 2 * MS
    assert table(done, "idle").sort("from_ns")["from_ns"].to_list() == [0, *blocks["committed_ns"]]


@pytest.mark.parametrize(
    ("clients", "closed_within_ms"),
    [
        ({"costs": {"verify": "300 us"}}, 1),
        ({"mempool": 1}, 1),
        ({"batches": {"size": "10 kB", "age": "50 ms"}}, 50 + 22),
        ({"batches": {"size": "10 kB", "age": "50 ms", "acknowledged": True}}, 50 + 42),
    ],
)
def test_the_primary_waits_for_every_kind_of_client(clients, closed_within_ms, tmp_path):
    done = ran(tmp_path, clients=RARE | clients)
    assert_calm(done)
    proposed_ms = table(done, "blocks").sort("height")["proposed_ns"] // MS
    assert [at // 4_000 for at in proposed_ms] == [1, 2]
    assert (proposed_ms % 4_000).max() < closed_within_ms


@pytest.mark.integration
def test_the_primary_waits_for_the_batches_of_agents(tmp_path):
    flow = {"arrivals": {"kind": "poisson", "rate": "0.1 /s"}}
    agents = {"count": 8, "placement": ["aws:us-east-1"], "workload": {"transactions": flow}}
    done = ran(tmp_path, agents=agents, duration="5 s")
    assert_calm(done)
    assert done.metrics["transactions_committed"] > 1
    # A batch closes after 250 ms, travels for one delay, and is final after three more.
    assert done.metrics["commit_latency_p99_ns"] < 250 * MS + 4 * DELAY + 60 * MS


def test_a_transaction_that_a_link_delays_is_proposed_when_it_reaches_the_primary(tmp_path):
    late = {"kind": "link_delay", "from": {"ids": [1]}, "amount": "70 ms", "at": "0 s"}
    blocks = table(ran(tmp_path, clients=RARE, faults=[late]), "blocks").sort("height")
    assert (blocks["proposed_ns"] // MS).to_list() == [4_000, 8_070]


@pytest.mark.integration
def test_a_transaction_at_a_crashed_backup_waits_in_an_idle_chain(tmp_path):
    done = ran(tmp_path, clients=RARE, faults=[crash(1, "7 s", until="10 s")], duration="11 s")
    assert (done.verdict.outcome, done.metrics["timeouts"]) == ("met", 0)
    assert 10 * SECOND <= table(done, "blocks")["proposed_ns"].max() < 10 * SECOND + 50 * MS


def test_a_dead_primary_is_replaced_only_once_a_transaction_waits(tmp_path):
    done = ran(tmp_path, clients=RARE, faults=[crash(0, "5 s")], duration="11 s")
    assert done.verdict.outcome == "met"
    last = table(done, "blocks").sort("height").row(-1, named=True)
    assert last["proposer"] != 0
    assert 8_300 * MS < last["proposed_ns"] < 8_300 * MS + 2 * DELAY
    assert {node.validator.view for node in done.world.nodes[1:]} == {1}


def test_a_partition_of_an_idle_chain_changes_no_view(tmp_path):
    cut = {"kind": "partition", "groups": [{"ids": [0, 1]}], "at": "4500 ms", "until": "7500 ms"}
    done = ran(tmp_path, clients=RARE, faults=[cut])
    assert done.verdict.outcome == "met"
    assert (done.metrics["blocks_committed"], done.metrics["timeouts"]) == (2, 0)


@pytest.mark.integration
def test_a_transaction_that_waits_in_vain_is_a_stall_with_a_cause(tmp_path):
    down = {"kind": "crash", "nodes": {"ids": [2, 3]}, "at": "7 s", "until": "20 s"}
    decoy = {"kind": "slow_node", "nodes": {"ids": [1]}, "factor": 1.05, "at": "1 s"}
    scenario = scenario_of(tmp_path, clients=RARE, faults=[decoy, down], duration="11 s")
    run = sim.run(scenario, tmp_path)
    assert run.verdict.outcome == "violated"
    assert run.results[0].metrics["longest_commit_gap_ns"] == 4 * SECOND
    (incident,) = diagnose(open_run(run.path)).incidents
    assert (incident.kind, incident.causes) == ("stall", (Cause("faults", 1, "crash"),))


@pytest.mark.parametrize(("one_at_a_time", "delays"), [(False, 2), (True, 3)])
def test_one_block_at_a_time_takes_three_delays_for_each(one_at_a_time, delays, tmp_path):
    protocol = {"kind": "pbft", "one_at_a_time": one_at_a_time}
    blocks = table(ran(tmp_path, protocol=protocol, duration="1 s"), "blocks").sort("height")
    assert {(b - a) // DELAY for a, b in pairwise(blocks["proposed_ns"])} == {delays}


@pytest.mark.integration
def test_a_users_protocol_is_called_when_a_transaction_arrives_and_does_not_poll(tmp_path):
    consensus = {"timer_base": "1 min"}
    done = ran(tmp_path, protocol={"kind": "own.py:Watcher"}, clients=RARE, consensus=consensus)
    calls = done.world.nodes[2].validator.rules.calls
    assert list(dict.fromkeys((at // MS, has) for at, has in calls)) == [(0, False), (4_000, True)]
    # It never proposes, and cannot pass for idle while the transaction waits.
    assert done.verdict.outcome == "violated"
    assert table(done, "idle").select(pl.all() // MS).rows() == [(0, 4_000)]


def test_a_subclass_of_pbft_has_its_options_as_settings(tmp_path):
    protocol = {"kind": "own.py:Inherited", "settings": {"empty_blocks": False}}
    assert_calm(ran(tmp_path, protocol=protocol, clients=RARE))


@pytest.mark.integration
def test_the_timeline_of_a_fault_takes_idle_time_for_no_gap(tmp_path):
    run = sim.run(scenario_of(tmp_path, clients=RARE, faults=[crash(3, "5 s")]), tmp_path)
    seen = course(open_run(run.path))
    assert (seen.longest_gap_ns // DELAY, seen.recovered_ns) == (3, 0)


@pytest.mark.parametrize("has_batches", [False, True])
def test_explore_takes_an_idle_chain_for_no_standstill(has_batches):
    network = SmallNetwork(ON_DEMAND | {"one_at_a_time": True}, 4, 3, has_batches=has_batches)
    for schedule in ((), (Step(2, "down", (network.first_leader,)),)):
        execution = network.execution(schedule)
        assert network.finish(execution) == ""
        assert len(execution.chain) >= 2


@pytest.mark.integration
def test_fuzz_gives_the_protocol_transactions_and_finds_nothing():
    drawn = draw_around({"protocol": ON_DEMAND}, 1, 0)
    assert "clients" in drawn
    assert probe(drawn).monitors == ()


@pytest.mark.integration
def test_commands_that_drop_the_load_keep_the_chain_going(tmp_path):
    scenario = scenario_of(tmp_path)
    for calm in (without_load(scenario), full_network(scenario).baseline):
        assert Probe(calm).run(to_ns=300 * MS).world.chain_rows.height > 2


def test_real_validators_refuse_a_protocol_that_idles(tmp_path):
    scenario = scenario_of(tmp_path)
    assert "`empty_blocks` must be true" in next(obstacles(scenario))
    with pytest.raises(LiveError, match="`empty_blocks` must be true"):
        deployable(scenario)
