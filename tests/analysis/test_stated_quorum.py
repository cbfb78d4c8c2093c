"""A quorum is stated by its protocol's rule, and not by the whole stakes that reach it."""

from __future__ import annotations

import pytest

import sim
from sim.analysis import series
from sim.analysis.replicate import RunData
from sim.analysis.stated_quorum import StatedQuorum
from sim.scenario.sections.protocols import CRETO, AlpenglowSettings, OwnProtocol, ProgramSettings
from sim.study.survival.losses import Loss
from sim.study.survival.trials import Trials

FIVE = {
    "duration": "3 s",
    "protocol": {"kind": "tendermint"},
    "signatures": {"kind": "ed25519"},
    "validators": {"count": 5, "placement": ["aws:us-east-1"]},
    "consensus": {"timer_base": "300 ms", "min_block_interval": "100 ms"},
}


def flat(text: object) -> str:
    return " ".join(str(text).split())


@pytest.mark.integration
def test_a_run_of_five_equal_stakes_states_two_thirds_everywhere(tmp_path):
    halted = sim.load_scenario(FIVE).with_fault("crash", nodes={"ids": [3, 4]}, at="1 s")
    run = sim.run(halted, tmp_path, progress=False)
    assert "can still vote together, and the quorum is more than two thirds" in flat(run)
    (incident,) = run.diagnosis().incidents
    assert "a certificate needs more than two thirds" in " ".join(incident.sentences)
    assert "80 %" not in flat([run, incident.sentences])
    assert series.quorums(RunData.of(run))["quorum_percent"].round(1).to_list() == [66.7]
    assert run.results[0].metrics["quorum_weight_ppm"] == 800_000


@pytest.mark.integration
def test_the_answers_about_losses_state_two_thirds():
    scenario = sim.load_scenario(FIVE)
    trials = Trials(scenario)
    loss = Loss("two", frozenset({3, 4}))
    for found in (trials.prediction(loss), trials.survives(loss)):
        assert "is left, and the quorum is more than two thirds" in found.reason()
    halts = dict(sim.resilience(scenario, simulate=False).card().lines)["halts"]
    assert halts == "when a third or more of the voting weight is lost"


OWN = OwnProtocol(kind="absent.py:NeverLoaded")


@pytest.mark.parametrize(
    ("protocol", "quorum", "total", "text"),
    [
        (CRETO, 82, 100, "as recorded"),
        (AlpenglowSettings(kind="alpenglow"), 5, 7, "60 %"),
        (ProgramSettings(kind="program", command=("raft",), resilience=2), 3, 4, "more than half"),
        (ProgramSettings(kind="program", command=("bft",), resilience=5), 5, 6, "more than 80 %"),
        (OWN, 4, 5, "more than two thirds"),
        (OWN, 3, 5, "more than half"),
        (OWN, 9, 11, "as recorded"),
    ],
)
def test_each_protocol_has_its_own_rule(protocol, quorum, total, text):
    assert StatedQuorum.of(protocol, quorum, total).text(quorum / total, "as recorded") == text
