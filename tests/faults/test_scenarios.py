"""The fault scenarios run to the answers they expect, survive a round trip, and are listed."""

from __future__ import annotations

from pathlib import Path

import pytest

from sim import load_scenario
from tests.shared_runs import shared_run
from tests.support.paths import ROOT

SCENARIOS = ROOT / "scenarios"
FAULTS = sorted((SCENARIOS / "faults").glob("*.yaml"))
FILES = [*FAULTS, *sorted((SCENARIOS / "threats").glob("*.yaml"))]
COMMENT = "# yaml-language-server: $schema=../../sim/scenario/schema.json"


@pytest.mark.slow
@pytest.mark.replay
@pytest.mark.parametrize("path", FAULTS, ids=lambda path: path.stem)
def test_the_question_has_the_expected_answer(path: Path) -> None:
    outcome = shared_run(path)
    assert outcome.verdict.outcome == "met", outcome.verdict.evidence


@pytest.mark.integration
@pytest.mark.parametrize("path", FAULTS, ids=lambda path: path.stem)
def test_the_scenario_survives_a_round_trip(path: Path, tmp_path: Path) -> None:
    scenario = load_scenario(path)
    again = tmp_path / path.name
    again.write_text(scenario.to_yaml(), encoding="utf-8")
    assert load_scenario(again) == scenario
    assert path.read_text(encoding="utf-8").splitlines()[0] == COMMENT
    assert "?" in scenario.question
    assert "Expected: " in scenario.question
