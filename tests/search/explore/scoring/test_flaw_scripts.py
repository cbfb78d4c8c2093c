"""Every flaw of the benchmark is real: its script breaks it, but not its mended twin."""

import csv

import pytest

import sim
from sim.engine.probe import Probe
from sim.scenario.notes.fault_model import excesses
from sim.search.fuzz.generate import heals_in_time
from sim.settings.fields import to_plain
from tests.support.paths import ROOT

FOLDER = ROOT / "scenarios/flaws"
FLAWS = list(csv.DictReader((FOLDER / "flaws.csv").read_text("utf-8").splitlines()))
EACH_FLAW = pytest.mark.parametrize("flaw", FLAWS, ids=[flaw["name"] for flaw in FLAWS])


def attacked(name, twin="Flawed"):
    return sim.load_scenario(FOLDER / f"{name}.yaml", [f"protocol.kind={FOLDER / name}.py:{twin}"])


@pytest.mark.integration
@EACH_FLAW
def test_the_script_breaks_the_flawed_protocol(flaw):
    scenario = attacked(flaw["name"])
    is_fork = flaw["effect"] == "fork"
    ran = Probe(scenario).run(to_ns=5 * 10**9 if is_fork else None)
    broken = [violation.monitor for violation in ran.violations]
    assert "agreement" in broken if is_fork else broken == ["liveness"]
    assert ran.verdict.outcome == "violated"
    assert not excesses(scenario)
    assert len(scenario.lockstep.byzantine or ()) <= ran.world.nodes[0].validator.core.rules.f
    if not is_fork:
        # Only Byzantine validators go on after the heal, apart from one that may have crashed.
        assert heals_in_time(to_plain(scenario) | {"faults": []})


@pytest.mark.integration
@EACH_FLAW
def test_the_mended_twin_withstands_the_script(flaw):
    ran = Probe(attacked(flaw["name"], "Mended")).run()
    assert ran.verdict.outcome == "met", ran.verdict.evidence


@EACH_FLAW
def test_each_flaw_states_its_origin_and_what_was_read(flaw):
    text = (FOLDER / f"{flaw['name']}.py").read_text("utf-8")
    assert {"published": "\nPublished flaw", "known kind": "\nKnown kind"}[flaw["origin"]] in text
    assert "\nChecked against: " in text


def test_every_flaw_is_listed():
    scripts = {file.stem for file in FOLDER.glob("*.yaml")} - {"no_attack"}
    assert scripts == {flaw["name"] for flaw in FLAWS}


def test_a_stall_names_the_locks_and_the_short_quorum():
    evidence = Probe(attacked("ibft_lock")).run().verdict.evidence[0]
    first, second = (
        evidence.partition(f"validator {me} is locked on ")[2].partition(";")[0] for me in (1, 2)
    )
    assert first.endswith("(`prepared`: Prepare certificate of view 1)")
    assert second.endswith("(`prepared`: Prepare certificate of view 2)")
    assert first[:14] != second[:14]
    assert "needs weight 3 for one block and has weight 2 for block" in evidence


def test_a_stall_says_when_no_leader_can_propose():
    evidence = Probe(attacked("fab")).run().verdict.evidence[0]
    assert evidence.endswith("no honest leader has proposed a block since view 2")


def test_a_stall_of_the_main_protocol_compares_the_weight_with_the_quorum():
    crash = {"kind": "crash", "nodes": {"ids": [0, 1]}, "at": "0 s"}
    live = {"liveness": {"commit_within": "1 s"}}
    scenario = sim.load_scenario(FOLDER / "no_attack.yaml").set(
        protocol={"kind": "creto"}, lockstep=None, duration="2 s", faults=[crash], expect=[live]
    )
    evidence = Probe(scenario).run().verdict.evidence[0]
    assert "validators 2, 3 are in view 1 of epoch" in evidence
    assert evidence.endswith("the honest validators in view 1 have 50 %")
