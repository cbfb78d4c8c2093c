"""Published deployments: their scenarios, the authors' way of counting, and the command."""

from __future__ import annotations

from pathlib import Path
from statistics import fmean

import pytest
from typer.testing import CliRunner

from notebooks.evidence.catalogue import MEASUREMENTS
from sim import load_scenario, run
from sim.cli.main import app
from sim.experiments.published import deployments, measure, model
from sim.experiments.published_quirks import QUIRKS
from tests.support.figures import unless_outdated
from tests.support.paths import ROOT

FOLDER = ROOT / "scenarios" / "published"
NAMED = {one.name: one for one in deployments()}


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


@pytest.mark.integration
@pytest.mark.parametrize("name", ["2-chain/10", "3-chain/10"])
def test_the_model_without_quirks_agrees_with_the_engine(name: str) -> None:
    scenario = load_scenario(FOLDER / f"{NAMED[name].system}.yaml")
    modelled, simulated = model(NAMED[name], scenario, ()), measure(scenario)
    assert modelled.pop("lost %") == 0
    assert modelled == pytest.approx({each: simulated[each] for each in modelled}, rel=0.1)


@pytest.mark.integration
def test_repeated_proposals_lose_the_backlog_of_a_timeout() -> None:
    one = NAMED["3-chain/20-1"]
    scenario = load_scenario(FOLDER / "three_chain.yaml", one.set)
    assert model(one, scenario, QUIRKS[:-1])["lost %"] < 10 < model(one, scenario)["lost %"]


@pytest.mark.slow
def test_doubled_delays_give_the_published_latencies_of_ten_with_a_crash() -> None:
    one = NAMED["2-chain/10-1"]
    runs = [model(one, each, stretch=2) for each in one.scenarios(FOLDER, len(one.causes))]
    for figure, published_ms in one.ms.items():
        modelled_ms = fmean(run[figure] for run in runs)
        assert modelled_ms == pytest.approx(fmean(published_ms), rel=0.1)


def printed_rows(name: str, out: Path, *options: str) -> list[list[str]]:
    """Return the words of a deployment's rows: first its latencies, and then what causes add."""
    words = ["published", name, "--causes", *options, "--workers=0", f"--out={out}"]
    result = CliRunner().invoke(app, words)
    assert result.exit_code == 0
    return [line.split() for line in result.output.splitlines() if line.strip().startswith(name)]


@pytest.mark.replay
@unless_outdated("published")
@pytest.mark.slow
@pytest.mark.parametrize("name", ["comet/10", "2-chain/10"])
def test_the_command_prints_the_stored_latencies(name: str, tmp_path: Path) -> None:
    stored = MEASUREMENTS["published"].stored().filter(deployment=name).to_dicts()
    printed = printed_rows(name, tmp_path)
    assert stored
    for row, cells, added in zip(stored, printed, printed[len(stored) :], strict=False):
        times_ms = [row["published_ms"], row["bare_ms"], row["simulated_ms"]]
        assert [int(cell) for cell in cells if cell.isdigit()] == times_ms
        assert sum(map(int, added[2:])) == row["published_ms"] - row["bare_ms"]
    assert len(printed) == 2 * len(stored)


@pytest.mark.slow
def test_the_quirks_explain_the_miss_of_twenty_with_a_crash(tmp_path: Path) -> None:
    block, client, lost, added_to_block, *_ = printed_rows("3-chain/20-1", tmp_path, "--quirks")
    assert "miss" not in [*block, *client, *lost]
    added_ms = [*map(int, added_to_block[2:-1])]
    assert QUIRKS[added_ms.index(max(added_ms))] == "repeats"


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["comet/11"], "comet/175"),
        (["comet/10", "--set", "duration=1 s"], "too few"),
        (["comet/10", "--quirks"], "no quirks model"),
        (["--quirks", "--set", "seed=2"], "cannot be used with --set"),
    ],
)
def test_what_cannot_be_compared_is_refused(words: list[str], said: str, tmp_path: Path) -> None:
    result = CliRunner().invoke(app, ["published", *words, "--workers=0", f"--out={tmp_path}"])
    assert result.exit_code == 2
    assert said in result.output


@pytest.mark.slow
@pytest.mark.parametrize("file", sorted(FOLDER.glob("*.yaml")), ids=lambda file: file.stem)
def test_the_scenario_is_met(file: Path, tmp_path: Path) -> None:
    assert run(load_scenario(file), tmp_path).verdict.outcome == "met"
