"""Users' code may use floats, lists and NumPy integers, and gets the same errors in both builds.

The group `compiled` of CI runs these tests again on compiled validators.
"""

from __future__ import annotations

import pickle
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest

import sim
from sim.engine.probe import Probe
from sim.protocol.events import Started
from sim.protocol.rules import AuthorError
from sim.search.explore.rounds.network import SmallNetwork

IMPORTS = """\
import numpy as np
from sim.attacks.base import Alarm, Delayed, ValidatorAttack
from sim.faults.base import ValidatorFault
from sim.protocol.baselines.mysticeti import Mysticeti
from sim.protocol.baselines.simplex import Proposal, Simplex, Skip, Vote
from sim.protocol.effects import Broadcast, Send
from sim.protocol.invariant import Invariant
from sim.protocol.messages import BlocksRequest
from sim.protocol.rules import Word
"""
NETWORK = {
    "duration": "500 ms",
    "validators": {"count": 4, "placement": ["aws:us-gov-west-1"]},
    "network": {"delays": {"kind": "constant", "delay": "20 ms"}},
    "consensus": {"timer_base": "150 ms"},
    "clients": {"rate": "100 /s"},
}
EXACT = "N = int; F = round; L = tuple; B = bool\n"
LOOSE = "N = np.int64; F = float; L = list; B = int\n"
"""How the classes below make their integers, durations, sequences and flags."""

CHAIN = """
class Note(Word):
    durable = B(0)
    max_bytes = F(2e6)

class Mine(Simplex):
    chained = B(1)
    forgets = L([Skip])
    lane_phases = L([Note])

    def quorum_of(self, phase):
        return F(2.6)

    def upon_lanes(self):
        self.said(Note, N(self.view), N(0))

    def upon(self):
        view = N(self.view)
        leader = N(self.leader(view + 1))
        self.commit(view < 0 and self.final.id)
        self.has_transactions(None)
        self.propose(Proposal, view + 1, None)
        self.proposal(Proposal, leader, view)
        self.own_batches(N(0))
        self.ahead(Vote, view)
        if self.weight([leader]) and not self.spoke(Note, view):
            self.say(Note, self.view, to=leader)
        if self.timer(("repeat", 1), self.patience(N(1)) // 9, self.view):
            self.repeat(Note, view)
        if view == 3:
            self.enter(view + 1, timeout=B(1))
        super().upon()
"""
DAG = """
def names(block, parent):
    return parent in block.parents

class Mine(Mysticeti):
    def leaders_of(self, view):
        return [N(each) for each in super().leaders_of(view)]

    def may_leave(self, view):
        self.dag.ancestors(self.final, N(self.final.view - 1))
        weights = self.dag.tally(N(view), names, self.final.id)
        return sum(weights.values()) == self.dag.round(N(view)).weight
"""
ATTACK = """
class Mine(ValidatorAttack):
    def begin(self, me, now_ns):
        self.coalition.copy(N(me))
        return [Alarm([0.5], F(1e8))]

    def on_alarm(self, me, token, now_ns):
        assert token == [0.5]
        peers = self.coalition.shuffled(map(N, range(3)), N(1))
        return [Send(N(to), BlocksRequest(b"", N(0), N(1))) for to in peers]

    def change(self, me, effect, now_ns):
        if isinstance(effect, Broadcast):
            effect = Broadcast(effect.message, L([L([N(0), F(5e6)])]))
        yield Delayed(effect, F(1e7 / 3))
"""
FAULT = """
class Mine(ValidatorFault):
    on_machines = True

    def switch_node(self, system, node, *, on):
        system.slow(N(node), F(2.5e6), on=on)
        system.throttle(node, left_ppm=F(1e6 / 3), on=on)
        system.skew(node, F(1e8), N(1_000), on=on)
        system.disk(node).slow(F(1e6), on=on)
        system.limit_signing(L([node]), F(1e12), N(2), F(1e6), on=on)
"""
INVARIANT = """
class Mine(Invariant):
    def committed(self, node, now_ns, block):
        return block.height > 3 and "too high"
"""


def run(folder: Path, source: str) -> Probe:
    """Run the class `Mine` of a source in the place that its base class calls for."""
    file = folder / "mine.py"
    file.write_text(IMPORTS + source, encoding="utf-8")
    mine = {"kind": f"{file}:Mine"}
    last = mine | {"nodes": {"ids": [3]}}
    places = {
        "ValidatorAttack": {"adversaries": [last]},
        "ValidatorFault": {"faults": [last | {"at": "100 ms", "until": "300 ms"}]},
        "Invariant": {"monitors": [mine]},
    }
    place: Any = next((v for k, v in places.items() if f"Mine({k})" in source), {"protocol": mine})
    return Probe(sim.load_scenario(NETWORK | place)).run()


@pytest.mark.integration
@pytest.mark.parametrize(
    "source", [CHAIN, DAG, ATTACK, FAULT], ids=["chain", "dag", "attack", "fault"]
)
def test_loose_types_give_the_run_of_exact_ones(source: str, tmp_path: Path) -> None:
    exact = run(tmp_path, EXACT + source).metrics
    assert exact["blocks_committed"] > 0
    assert run(tmp_path, LOOSE + source).metrics == exact


def test_an_invariant_may_return_false(tmp_path: Path) -> None:
    (violation,) = run(tmp_path, INVARIANT).violations
    assert violation.proof["why"] == "too high"


@pytest.mark.parametrize(
    ("call", "error"),
    [
        ("self.timer('view', 1e9, 1)", "a timer needs a positive integer of nanoseconds"),
        ("self.say(Vote, self.final.id, 1)", "view and height must be integers"),
        ("self.commit(self.high(Vote))", "expected the id of a block, not a Certificate"),
        ("self.propose(Proposal, 1, self.final)", "expected the id of a block, not a Block"),
        ("self.certificate(Vote, self.final.id)", "'bytes' object has no attribute 'height'"),
        ("self.parent(None)", "'NoneType' object has no attribute 'parent'"),
        ("self.enter(1.5)", "'float' object cannot be interpreted as an integer"),
    ],
)
def test_a_mistake_in_a_protocol_is_explained(call: str, error: str, tmp_path: Path) -> None:
    with pytest.raises(AuthorError, match=rf"mine\.py:\d+:\d+: \w+: {error}"):
        run(tmp_path, f"class Mine(Simplex):\n    def start(self):\n        {call}\n")


@pytest.mark.parametrize(
    ("effect", "error"),
    [
        ("Alarm(0, '1 s')", "`Alarm.delay_ns` must be a number, not str"),
        ("Alarm(0, float('inf'))", "cannot convert float infinity to integer"),
        ("Send(0, BlocksRequest('', 0, 1))", "`BlocksRequest.wanted` must be bytes, not str"),
    ],
)
def test_a_mistake_in_an_attack_is_explained(effect: str, error: str, tmp_path: Path) -> None:
    source = (
        f"class Mine(ValidatorAttack):\n    def begin(self, me, now_ns):\n        yield {effect}"
    )
    with pytest.raises(AuthorError, match=rf"mine\.py:\d+:1: `begin` returned .*{error}"):
        run(tmp_path, source)


@pytest.mark.parametrize("protocol", ["creto", "pbft", "mysticeti"])
@pytest.mark.parametrize("copy", [deepcopy, lambda core: pickle.loads(pickle.dumps(core))])
def test_a_copy_of_a_validator_acts_as_it_does_and_apart_from_it(protocol: str, copy: Any) -> None:
    node = SmallNetwork({"kind": protocol}, 4, 1).nodes()[1]
    sent = copy(node.core).handle(Started(), 0)
    assert len(sent) > 1
    assert node.core.handle(Started(), 0) == sent
