"""`timeline`: what it prints and writes, and its exit codes."""

from __future__ import annotations

import re
from pathlib import Path

import polars as pl
import pytest
from typer.testing import CliRunner, Result

from sim.cli.main import app
from sim.engine.run import Progress, run
from sim.scenario.loading.load import load_scenario
from tests.attacks.effects import owned
from tests.engine.worlds import on_disk, scenario_text, written


def call(*args: object, columns: int = 80) -> Result:
    return CliRunner().invoke(app, [str(arg) for arg in args], env={"COLUMNS": str(columns)})


@pytest.mark.integration
def test_the_timeline_of_runs(tmp_path: Path) -> None:
    done = on_disk(
        tmp_path,
        name="silence",
        duration="8 s",
        validators={"count": 7},
        adversaries=[owned("silent", 1, 3, 5, start="2 s", end="6 s")],
    )
    told = call("timeline", done.run.path, "--file", tmp_path / "t.parquet")
    assert told.exit_code == 0, told.output
    (row,) = pl.read_parquet(tmp_path / "t.parquet").to_dicts()
    assert row["scenario"] == "silence"
    assert row["attack_ns"] == 2_000_000_000
    assert row["alerted_ns"] >= 0
    lines = [line for line in told.stdout.splitlines() if line.strip().startswith("silence")]
    assert len(lines) == 1
    assert f"{row['recovered_ns'] / 1e9:.2f}" in lines[0]
    assert max(len(ln) for ln in told.stdout.splitlines() if str(tmp_path) not in ln) <= 80
    wide = call("timeline", done.run.path, "--file", tmp_path / "u.parquet", columns=120)
    assert "first alerts" in wide.stdout
    assert re.search(r"first alerts +start +alert", wide.stdout)


@pytest.mark.integration
def test_no_timeline_of_a_run_that_was_stopped_at_once(tmp_path: Path) -> None:
    attack = [owned("silent", 1, start="500 ms", end="6 s")]
    path = written(tmp_path, scenario_text(duration="8 s", adversaries=attack), "stopped")

    def stop(progress: Progress) -> None:
        if progress.simulated_ns > 3_000_000_000:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        run(load_scenario(path), tmp_path / "out", progress=stop)
    told = call("timeline", tmp_path / "out" / "stopped" / "latest")
    assert told.exit_code == 2, told.output
    assert "no replicate has ended, the run is interrupted" in told.stderr


@pytest.mark.integration
def test_the_timeline_of_a_folder_runs_it_first(tmp_path: Path) -> None:
    folder = tmp_path / "threats"
    attack = [owned("silent", 3, start="500 ms")]
    good = scenario_text(duration="2 s", adversaries=attack)
    bad = scenario_text(
        duration="2 s",
        adversaries=attack,
        expect=[{"metric": "blocks_committed", "at_least": 1_000}],
    )
    written(folder, good, "one")
    written(folder, bad, "two")
    told = call("timeline", "--threats", folder, "--out", tmp_path / "results")
    assert told.exit_code == 1, told.output
    assert "expectations not met: two" in told.stdout
    table = pl.read_parquet(tmp_path / "results" / "timeline.parquet")
    assert table["scenario"].to_list() == ["one", "two"]
    assert (tmp_path / "results" / "one").is_dir()


@pytest.mark.parametrize(
    ("arguments", "words"),
    [((), "specify either runs or"), (("--threats", "."), "contains no scenarios")],
)
def test_what_has_no_timeline_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, arguments: tuple[str, ...], words: str
) -> None:
    monkeypatch.chdir(tmp_path)
    told = call("timeline", *arguments)
    assert told.exit_code == 2
    assert words in told.output
