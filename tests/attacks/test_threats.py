"""The threat scenarios run to the answers they expect, survive a round trip, and are listed."""

from __future__ import annotations

from functools import cache
from pathlib import Path

import pytest

from sim import load_scenario
from sim.scenario.model import Scenario
from tests.shared_runs import shared_run
from tests.support.paths import ROOT

THREATS = ROOT / "scenarios" / "threats"
FILES = sorted(THREATS.glob("*.yaml"))
COMMENT = "# yaml-language-server: $schema=../../sim/scenario/schema.json"


@cache
def threats() -> tuple[Scenario, ...]:
    """Load all of them, once a process."""
    return tuple(map(load_scenario, FILES))


@pytest.mark.replay
@pytest.mark.slow
@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_the_threat_has_the_expected_answer(path: Path) -> None:
    outcome = shared_run(path)
    assert outcome.verdict.outcome == "met", outcome.verdict.evidence


@pytest.mark.integration
@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_the_threat_survives_a_round_trip(path: Path, tmp_path: Path) -> None:
    scenario = load_scenario(path)
    again = tmp_path / path.name
    again.write_text(scenario.to_yaml(), encoding="utf-8")
    assert load_scenario(again) == scenario
    text = path.read_text(encoding="utf-8")
    assert text.splitlines()[0] == COMMENT
    assert "?" in scenario.question
    assert "Expected: " in scenario.question
