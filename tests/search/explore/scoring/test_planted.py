"""Each planted bug works without faults, and a scripted attack breaks it but not its parent."""

import csv
from pathlib import Path

import pytest

import sim
from sim.engine.probe import Probe

PLANTED = Path(__file__).with_name("planted")
BUGS = list(csv.DictReader((PLANTED / "bugs.csv").read_text("utf-8").splitlines()))


def outcomes(scenario, kind):
    """Return the outcomes of the expectations on safety and on liveness."""
    changed = sim.load_scenario(PLANTED / scenario).set({"protocol": {"kind": kind}})
    safety, liveness, *_ = Probe(changed).run().verdict.lines
    return {"safety": safety.outcome, "liveness": liveness.outcome}


@pytest.mark.slow
@pytest.mark.replay
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug["name"])
def test_a_planted_bug_is_real(bug):
    flawed = str(PLANTED / bug["target"])
    parent = bug["name"].split("_")[0]
    if bug["name"].startswith("two_chain"):
        parent = str(PLANTED / "two_chain.py:TwoChain")
    met = {"safety": "met", "liveness": "met"}
    assert outcomes("attacks/no_attack.yaml", flawed) == met
    assert outcomes(bug["attack"], flawed)[bug["kind"]] == "violated"
    assert outcomes(bug["attack"], parent) == met
