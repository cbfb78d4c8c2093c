"""Published deployments: their scenarios, and the authors' way of counting."""

from __future__ import annotations

from pathlib import Path

import pytest

from notebooks.evidence.published import FOLDER, deployments, measure
from sim import load_scenario, run


def test_every_deployment_is_a_scenario() -> None:
    for one in deployments():
        scenario = load_scenario(FOLDER / f"{one.system}.yaml", one.set)
        assert f"/{scenario.validators.count}" in one.name


@pytest.mark.integration
def test_batches_of_orphans_are_not_counted() -> None:
    dead = "faults=[{kind: crash, at: 0 s, nodes: {ids: [9]}}]"
    changes = [dead, "duration=10 s", "consensus.timer_base=1 s"]
    found = measure(load_scenario(FOLDER / "two_chain.yaml", changes))
    assert found["client"] < found["plain client"]
    assert found["block"] < found["plain block"]


@pytest.mark.slow
@pytest.mark.parametrize("file", sorted(FOLDER.glob("*.yaml")), ids=lambda file: file.stem)
def test_the_scenario_is_met(file: Path, tmp_path: Path) -> None:
    assert run(load_scenario(file), tmp_path).verdict.outcome == "met"
