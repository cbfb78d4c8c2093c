"""Leader reputation in the baselines and the DAG protocols."""

from __future__ import annotations

from collections import Counter
from contextlib import nullcontext
from functools import partial

import pytest

import sim
from sim.engine.protocol_parameters import consensus_parameters
from sim.protocol.baselines.alpenglow import Alpenglow
from sim.protocol.baselines.autobahn import Autobahn
from sim.protocol.baselines.bullshark import Bullshark
from sim.protocol.baselines.mysticeti import Mysticeti
from sim.protocol.baselines.tusk import Tusk
from sim.protocol.effects import ViewChanged
from sim.protocol.rules import FaultModel
from tests.paper.test_dag_protocols import DELAY_NS, Timed
from tests.protocol.baselines import schedules
from tests.protocol.baselines.cluster import Cluster

ON = {"leader_window": 5}
OWN = {
    Autobahn: {"fast_path_wait_ns": 0},
    Alpenglow: {"model": FaultModel.declared(Alpenglow, {}, 0), "window": 1},
}
CHAINS = ("hotstuff", "simplex", "tendermint", Autobahn, Alpenglow)


def timeouts_after(cluster: Timed, delays: int) -> int:
    views = [e for at, who, e in cluster.log if who == 0 and at > delays * DELAY_NS]
    return sum(isinstance(each, ViewChanged) and each.reason == "timeout" for each in views)


@pytest.mark.integration
@pytest.mark.parametrize("rules", [*CHAINS, Mysticeti, Bullshark])
def test_a_crashed_leader_stops_costing_timers(rules):
    run = partial(Timed, rules, 150, 5, down=[4], timer_ms=100, **OWN.get(rules, {}))
    plain, skipping = run(), run(consensus=ON)
    assert timeouts_after(plain, 75) > 0
    assert timeouts_after(skipping, 75) == 0
    assert min(skipping.heights(range(4))) > min(plain.heights(range(4)))
    assert not skipping.conflicts()


@pytest.mark.parametrize(("rules", "length"), [("streamlet", 300), (Tusk, 100)])
def test_protocols_without_timeouts_lose_no_more_turns(rules, length):
    cluster = Timed(rules, length, 5, down=[4], timer_ms=50, consensus=ON)
    rules = cluster.validators[0].rules
    turn = rules.view // (1 if rules.chained else 2)
    assert 4 not in map(rules.leader, range(turn, turn + 10))


@pytest.mark.parametrize("rules", ["simplex", Mysticeti])
def test_nothing_changes_while_all_leaders_work(rules):
    assert Timed(rules, 30, consensus=ON).log == Timed(rules, 30).log


@pytest.mark.integration
def test_a_leader_of_a_chain_is_tried_again_after_a_hundred_of_its_turns():
    cluster = Timed("simplex", 900, down=[3], timer_ms=50, consensus=ON)
    first, second = [e.view for e in cluster.seen(ViewChanged, 0) if e.reason == "timeout"]
    assert second - first == 4 * 101


@pytest.mark.integration
def test_a_validator_of_a_dag_leads_again_when_it_is_back():
    cluster = Timed(Mysticeti, 2, timer_ms=50, consensus=ON)
    cluster.crash(3)
    cluster.run(60 * DELAY_NS)
    assert 3 not in map(cluster.leader, range(8))
    cluster.restart(3)
    cluster.run(120 * DELAY_NS)
    assert 3 in map(cluster.leader, range(8))


@pytest.mark.parametrize("rules", ["hotstuff", "tendermint", Autobahn, Mysticeti, Bullshark, Tusk])
def test_validators_agree_while_leaders_change_under_faults(rules, monkeypatch):
    monkeypatch.setattr(schedules, "Cluster", partial(Cluster, consensus={"leader_window": 1}))
    assert [schedules.play(rules, number, Counter()) for number in range(3)] == [None] * 3


@pytest.mark.parametrize(
    ("kind", "stated", "refusal"),
    [
        ("pbft", {}, "keeps its primary"),
        ("simplex", {"blocks": 9}, "counts failed turns"),
        ("simplex", {}, ""),
        ("tusk", {"blocks": 9}, ""),
    ],
)
def test_the_option_is_honoured_or_refused(kind, stated, refusal):
    plain = {"duration": "1 s", "validators": {"count": 4}, "protocol": {"kind": kind}}
    with pytest.raises(ValueError, match=refusal) if refusal else nullcontext():
        loaded = sim.load_scenario(plain | {"consensus": {"leader_reputation": stated}})
        assert consensus_parameters(loaded).leader_window == stated.get("blocks", 5)
