"""`show` fits a screen unless it is asked for more, and never leaves out what went wrong."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest
from rich.console import Console
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.cli.screenful import SCREEN_LINES, OutputPart, print_parts

SMALL = {"duration": "200 ms", "validators": {"count": 4, "placement": ["aws:us-east-1"]}}


def shown(*words: object) -> list[str]:
    result = CliRunner().invoke(app, ["show", *map(str, words)], env={"COLUMNS": "80"})
    assert result.exit_code == 0, result.output
    return result.stdout.splitlines()


def starting(lines: Sequence[str], start: str) -> list[str]:
    return [line for line in lines if line.startswith(start)]


@pytest.mark.parametrize(("fixed", "first", "second"), [(10, 15, 15), (11, 13, 15), (45, 0, 0)])
def test_parts_get_room_by_their_rank(fixed: int, first: int, second: int) -> None:
    screen = Console(width=80)

    def lines(word: str, count: int) -> None:
        for _ in range(count):
            screen.out(word)

    parts = [
        OutputPart(lambda count: lines("first", count), 15, lambda n: f"{n} first", rank=1),
        OutputPart.fixed(lambda: lines("fixed", fixed)),
        OutputPart(lambda count: lines("second", count), 15, lambda n: f"{n} second", rank=0),
    ]
    with screen.capture() as captured:
        print_parts(screen, parts, in_full=False)
    printed = captured.get().splitlines()
    assert printed[: first + fixed + second] == (
        ["first"] * first + ["fixed"] * fixed + ["second"] * second
    )
    assert printed[-1].startswith(f"Add --all to see {15 - first} first") == (first < 15)


@pytest.mark.integration
def test_met_expectations_make_room_and_missed_ones_never_do(tmp_path: Path) -> None:
    met = [{"metric": "blocks_committed", "at_most": 1_000 + n} for n in range(50)]
    missed = [{"metric": "blocks_committed", "at_least": 1_000 + n} for n in range(50)]
    run = sim.run(SMALL | {"expect": met + missed}, tmp_path, progress=False)
    lines = shown(run.path)
    assert len(starting(lines, "missed: ")) == 50
    assert lines[-1] == "Add --all to see 54 met checks."
    assert len(starting(shown(run.path, "--all"), "met: ")) == 54


@pytest.mark.slow
def test_a_sweep_fits_a_screen_and_names_every_point_that_missed(tmp_path: Path) -> None:
    intervals = [f"{ms} ms" for ms in (*range(20, 32), *range(100, 130))]
    sweep = {"grid": {"consensus.min_block_interval": intervals}}
    expect = [{"metric": "blocks_committed", "at_least": 3}]
    scenario = SMALL | {"sweep": sweep, "expect": expect}
    study = sim.run_study(scenario, out=tmp_path, workers=0, progress=False)
    lines = shown(study.path)
    assert len(lines) <= SCREEN_LINES
    assert starting(lines, "missed: ") == [
        "missed: blocks committed at least 3: in 30 of 42 runs, at points 12 to 41"
    ]
    assert lines[-1].endswith("more points.")
    everything = shown(study.path, "--all")
    assert len(starting(everything, "missed: point ")) == 30
    assert starting(everything, " 41 ")


def test_a_name_that_is_no_scenario_means_its_latest_run(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    run = sim.run({**SMALL, "name": "brief"})
    assert shown("brief") == shown(run.path.relative_to(tmp_path))
    Path("brief.yaml").write_text("duration: 1 s\nvalidators: {count: 4}")
    told = CliRunner().invoke(app, ["show", "brief"])
    assert "duration: 1 s" in told.stdout
    assert f"creto-sim show {run.path.relative_to(tmp_path)}" in told.stderr
