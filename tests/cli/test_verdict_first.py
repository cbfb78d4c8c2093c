"""A run announces the tests of causes, counts their time, and names a halt."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.diagnosis import Diagnosis
from sim.analysis.diagnosis.repetitions import Repetitions
from sim.analysis.story.summary import failures
from sim.cli.main import app
from sim.record import machine
from tests.analysis.diagnosis.test_experiments import FOUR, crash
from tests.cli.test_glance import ran

ANNOUNCEMENT = "repeating the run to test the causes; --no-causes skips this"
HALTING = FOUR | {"duration": "1 s", "faults": [crash(0, 1)], "waive": []}


@pytest.fixture(autouse=True)
def _in_a_folder_of_its_own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.integration
def test_repetitions_are_announced_and_count_in_the_cpu_time(monkeypatch) -> None:
    """Each repetition prints a mark, and takes 100 s on the clock of CPU time."""
    marks = []
    repeat = Repetitions.shows

    def marked(*arguments):
        print("repetition")
        marks.append(100 * 10**9)
        return repeat(*arguments)

    monkeypatch.setattr(Repetitions, "shows", marked)
    monkeypatch.setattr(machine, "cpu_time_ns", lambda: sum(marks))
    lines = ran(HALTING)
    assert lines.count(ANNOUNCEMENT) == 1
    assert lines.index("repetition") == lines.index(ANNOUNCEMENT) + 1
    own_s = sim.open_run(lines[0]).manifest["cpu_ns"] / 1e9
    stated_s = float(re.findall(r"([\d.]+) s of CPU", " ".join(lines))[-1])
    assert stated_s >= 100 * len(marks) + own_s - 0.05


@pytest.mark.integration
def test_a_run_that_is_not_repeated_announces_nothing() -> None:
    lines = ran(FOUR | {"duration": "300 ms", "waive": []})
    assert ANNOUNCEMENT not in lines
    assert lines[-1] == "verdict: met"


@pytest.mark.integration
def test_a_suggested_command_is_whole_on_a_narrow_screen(monkeypatch) -> None:
    monkeypatch.setattr("sim.analysis.diagnosis.experiments._AUTOMATIC_S", 0.001)
    lines = ran(HALTING, columns=40)
    assert f"Next: creto-sim show {Path(lines[0]).with_name('latest')} --causes" in lines


@pytest.mark.integration
def test_a_halt_is_missed_even_if_only_safety_is_expected() -> None:
    lines = ran(HALTING | {"expect": [{"safety": "held"}]})
    assert sim.open_run(lines[0]).exit_code == 1
    assert lines[-1] == "verdict: missed"


@pytest.mark.integration
def test_met_never_stands_alone_below_a_halted_chain() -> None:
    expect = [{"metric": "halted_since", "at_most": "1 s"}]
    lines = ran(HALTING | {"expect": expect, "waive": ["chain"]})
    assert sim.open_run(lines[0]).exit_code == 0
    assert lines[-1] == "verdict: met, waiving chain"
    assert "Safety        held" in lines
    assert any(line.startswith("Liveness      halted ") for line in lines)


@pytest.mark.integration
def test_a_violation_of_liveness_is_not_reported_as_one_of_safety() -> None:
    lines = ran(HALTING | {"expect": [{"liveness": {"commit_within": "300 ms"}}]})
    assert {"verdict: violated", "Safety        held"} <= set(lines)
    run = sim.open_run(lines[0])
    diagnosis = Diagnosis(run, sim.open(run.path).scenario, run.results[0], test=False)
    assert failures(diagnosis) == {"Liveness": "halted"}


@pytest.mark.integration
@pytest.mark.parametrize("more", [[], ["--workers", "0"]])
def test_no_causes_repeats_nothing_and_says_how_to_test_the_suspects(more, monkeypatch) -> None:
    monkeypatch.delattr(Repetitions, "shows")
    Path("halting.yaml").write_text(sim.load_scenario(HALTING).to_yaml(), "utf-8")
    ended = CliRunner().invoke(app, ["run", "halting.yaml", "--no-causes", *more])
    assert ended.exit_code == 1
    assert ANNOUNCEMENT not in ended.output
    assert re.search(r"^Next: creto-sim show \S+ --causes$", ended.output, re.M)
    assert not list(Path("results").rglob("causes.json"))
