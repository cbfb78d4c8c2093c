"""A protocol's declared fault model, as `check`, the verdict and `fuzz` honour it."""

import shutil

import pytest

import sim
from sim.engine.probe import Probe
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.rules import FaultModel, Rules
from sim.scenario.model import validate
from sim.scenario.notes.fault_model import excesses
from sim.scenario.notes.warnings import warnings_of
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.fuzz.around import draw_around
from sim.search.probe import probe
from sim.search.protocols import parts_of
from sim.settings.errors import ScenarioErrors
from sim.settings.fields import to_plain
from tests.support.paths import ROOT

FOLDER = ROOT / "scenarios/flaws"
RAFT = f"{FOLDER}/raft_term.py:Mended"


@pytest.fixture
def variant(tmp_path):
    """Return a function that gives a subclass of `ThreePhases` with a body, as a kind."""
    shutil.copy(FOLDER / "three_phases.py", tmp_path)

    def write(*lines):
        head = "from three_phases import Prepare, ThreePhases\nclass Mine(ThreePhases):"
        (tmp_path / "mine.py").write_text("\n    ".join([head, *lines]))
        return f"{tmp_path}/mine.py:Mine"

    return write


def scenario_of(kind, **changes):
    plain = {"protocol": {"kind": kind}, "duration": "2 s", "expect": [{"safety": "held"}]}
    return sim.load_scenario(FOLDER / "no_attack.yaml").set(plain | changes)


@pytest.mark.parametrize(
    ("declared", "model"),
    [
        ({}, (3, True, None)),
        ({"resilience": 2}, (2, False, None)),
        ({"byzantine": False}, (3, False, None)),
        ({"resilience": 2, "synchrony": "timer_base"}, (2, True, 7)),
        ({"synchrony": "delta_ns"}, (3, True, 5)),
    ],
)
def test_the_model_follows_from_the_class(declared, model):
    found = FaultModel.declared(type("Mine", (Rules,), declared), {"delta_ns": 5}, 7)
    assert found == FaultModel(*model)


@pytest.mark.parametrize(
    ("lines", "count", "faults", "quorum"),
    [
        (("resilience = 5", "crash_percent = 20"), 6, 1, 4),
        (("resilience = 5", "crash_percent = 20"), 100, 19, 61),
        (("crash_percent = 17", "crash_resilience = 2"), 6, 1, 4),
        (("crash_percent = 17", "crash_resilience = 2"), 12, 2, 8),
    ],
)
def test_the_quorum_leaves_room_for_declared_crashes(variant, lines, count, faults, quorum):
    rules = SmallNetwork(parts_of(variant(*lines))["protocol"], 6, 1).rules
    electorate = Electorate([1] * count, 0, "round_robin", FaultModel.of(rules))
    assert (rules.f, rules.quorum) == (1, 4)
    assert (electorate.faults, electorate.quorum) == (faults, quorum)


@pytest.mark.integration
def test_correct_raft_is_not_blamed_for_a_byzantine_leader():
    twin = {"phase": ["Append", "Stored"], "from": [1], "to": [3, 4], "does": "replace"}
    script = [twin | {"value": "twin"}, {"from": [0, 2], "to": [3, 4], "does": "drop"}]
    attack = {"lockstep.script": script, "lockstep.byzantine": [1], "validators.count": 5}
    scenario = scenario_of(RAFT, **attack)
    ran = Probe(scenario).run()
    assert "agreement" in [each.monitor for each in ran.violations]
    assert ran.verdict.outcome == "not tested"
    assert "lockstep.byzantine is Byzantine, but the protocol" in ran.verdict.evidence[0]
    assert any("tolerates only crashes" in each for each in warnings_of(scenario))
    assert not probe(to_plain(scenario)).breaches
    assert Probe(scenario.set(expect=[{"safety": "violated"}])).run().verdict.lines[0][1] == "met"


def test_a_fault_outside_the_model_does_not_excuse_an_earlier_violation():
    late = [{"round": 60, "node": 3, "does": "stale"}]
    scenario = sim.load_scenario(FOLDER / "raft_term.yaml").set({"lockstep.deeds": late})
    assert [each.from_ns for each in excesses(scenario)] == [6 * 10**9]
    assert Probe(scenario).run(to_ns=7 * 10**9).verdict.outcome == "violated"


ALL, ONE = {"ids": [0, 1, 2, 3]}, {"ids": [1]}
ATTACK = {"adversaries": [{"kind": "double_vote", "nodes": ONE}]}


@pytest.mark.parametrize(
    ("changes", "keys"),
    [
        ({}, []),
        ({"network.delays.delay": "301 ms"}, ["network"]),
        ({"network.rules": [{"kind": "delay", "from": ALL, "amount": "220 ms"}]}, []),
        (
            {"network.rules": [{"kind": "delay", "from": ALL, "amount": "221 ms"}]},
            ["network.rules.0 (delay)"],
        ),
        ({"network.rules": [{"kind": "drop", "from": ONE}]}, ["network.rules.0 (drop)"]),
        ({"network.rules": [{"kind": "drop", "from": ONE}], **ATTACK}, []),
        ({"faults": [{"kind": "crash", "nodes": ONE, "at": "1 s"}]}, []),
        (
            {"faults": [{"kind": "crash", "nodes": ONE, "at": "0 s", "until": "1 s"}]},
            ["faults.0 (crash)"],
        ),
        ({"adversaries": [{"kind": "twins", "nodes": ONE}]}, ["adversaries.0 (twins)"]),
    ],
)
def test_what_breaks_a_synchrony_bound(variant, changes, keys):
    scenario = scenario_of(variant('synchrony = "timer_base"'), lockstep=None, **changes)
    assert [each.key for each in excesses(scenario)] == keys


@pytest.mark.integration
def test_fuzz_draws_only_faults_within_the_model(variant):
    for kind in (RAFT, variant("resilience = 2", 'synchrony = "timer_base"')):
        drawn = [draw_around(parts_of(kind), 1, number) for number in range(15)]
        assert not [found for each in drawn for found in excesses(validate(each)[0])]
        assert any("adversaries" in each for each in drawn) == (kind != RAFT)


@pytest.mark.parametrize("forgets", ["()", '("prepared", Prepare)'])
def test_a_restart_loses_what_the_protocol_forgets(variant, forgets):
    restart = {"kind": "crash", "nodes": {"ids": [0]}, "at": "390 ms", "until": "395 ms"}
    cut = [{"round": {"from": 3}, "does": "drop"}]
    kind = variant("prepared = None", f"forgets = {forgets}")
    ran = Probe(scenario_of(kind, faults=[restart], **{"lockstep.script": cut})).run()
    core = ran.world.nodes[0].validator.core
    votes = [tally for slot, tally in core.heard.slots.items() if slot[0].__name__ == "Prepare"]
    kept = forgets == "()"
    assert (core.rules.prepared is not None, votes[0].weight >= 3) == (kept, kept)


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ('synchrony = "delta"', 'must specify the delay bound: "timer_base"'),
        ('forgets = "prepared"', "must be a tuple"),
        ('forgets = ("lock",)', "must define its reset value"),
        ("resilience = 0", "must be a positive integer"),
        ("crash_percent = 0.2", "must be an integer from 0 to 49"),
        ("crash_resilience = -1", "such as 2 for n >= 3f"),
    ],
)
def test_a_wrong_declaration_is_refused(variant, line, error):
    with pytest.raises(ScenarioErrors, match=error):
        scenario_of(variant(line))
