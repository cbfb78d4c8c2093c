"""Published deployments: their scenarios, the authors' way of counting, the command, its page."""

from __future__ import annotations

from pathlib import Path

import pytest
from typer.testing import CliRunner

from sim import load_scenario, run
from sim.cli.main import app
from sim.study.validation.published import deployments, measure

FOLDER = Path(__file__).parents[2] / "scenarios" / "published"


def test_every_deployment_is_a_scenario() -> None:
    for one in deployments():
        scenario = load_scenario(FOLDER / f"{one.system}.yaml", one.set)
        assert f"/{scenario.validators.count}" in one.name


def test_batches_of_orphans_are_not_counted() -> None:
    dead = "faults=[{kind: crash, at: 0 s, nodes: {ids: [9]}}]"
    changes = [dead, "duration=10 s", "consensus.timer_base=1 s"]
    found = measure(load_scenario(FOLDER / "two_chain.yaml", changes))
    assert found["client"] < found["plain client"]
    assert found["block"] < found["plain block"]


@pytest.mark.parametrize("name", ["comet/10", pytest.param("2-chain/10", marks=pytest.mark.slow)])
def test_the_page_shows_what_the_command_prints(name: str) -> None:
    result = CliRunner().invoke(app, ["published", name, "--causes"])
    assert result.exit_code == 0
    lines, page = result.output.splitlines(), (FOLDER / "README.md").read_text("utf-8")
    assert max(map(len, lines)) <= 80
    assert name in result.output
    assert [line for line in lines if line not in page and "within" not in line] == []


@pytest.mark.parametrize(
    ("words", "said"),
    [(["comet/11"], "comet/175"), (["comet/10", "--set", "duration=1 s"], "too few")],
)
def test_what_cannot_be_compared_is_refused(words: list[str], said: str) -> None:
    result = CliRunner().invoke(app, ["published", *words])
    assert result.exit_code == 2
    assert said in result.output


@pytest.mark.slow
@pytest.mark.parametrize("file", sorted(FOLDER.glob("*.yaml")), ids=lambda file: file.stem)
def test_the_scenario_is_met(file: Path, tmp_path: Path) -> None:
    assert run(load_scenario(file), tmp_path).verdict.outcome == "met"
