"""`run`, `resume`, `show`, `compare` of studies: what they print, their exit codes, bad input."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from rich.console import Console
from typer.testing import CliRunner, Result

import sim
from sim.analysis.compare import compare
from sim.analysis.formatting import amount
from sim.cli.main import app
from sim.cli.results import supervision_line
from sim.engine.run import Progress, ReplicateIndex
from sim.record.folder.runs import RunError, open_run
from sim.study import units
from sim.study.progress import Pace, StudyStatus, phase_of, runs_done, study_line, study_progress
from sim.study.runner import StudyProgress, WorkerPool, run_study
from sim.study.schedule import RunningReplicate
from tests.study.studies import silent_address, study, study_file

GRID = {"grid": {"validators.count": [4, 7]}}
SERIAL = ("--workers", 0)


@pytest.fixture
def call() -> Callable[..., Result]:
    """Call the command line."""
    return lambda *args: CliRunner().invoke(app, [str(arg) for arg in args])


def ran(folder: Path, out: str, **sections: Any) -> Path:
    return run_study(study(folder, **sections), folder / out, workers=WorkerPool(count=0)).path


@pytest.mark.integration
def test_a_sweep_runs_to_one_verdict_and_a_table(
    call: Callable[..., Result], tmp_path: Path
) -> None:
    path = study_file(tmp_path, replicates=2, sweep=GRID)
    result = call("run", path, "--out", tmp_path / "out", *SERIAL)
    assert result.exit_code == 0, result.output
    lines = result.stdout.splitlines()
    assert lines[-1] == "verdict: met, waiving chain, load, service"
    assert result.stdout.count(lines[0]) == 1
    assert open_run(lines[0]).state == "complete"
    assert "4/4 runs  2/2 points" in result.stdout
    assert result.stdout.count("2 of 2 runs passed") == 2
    assert "points: 2 met" in result.stdout
    assert re.search(r"1 worker, busy \d+\.\d % of the time, 4 runs simulated\n", result.stdout)
    assert re.search(r"1 +count 7 +2 met +2 +\d+ \(same\)", result.stdout)


@pytest.mark.integration
def test_quiet_prints_the_path_only(call: Callable[..., Result], tmp_path: Path) -> None:
    path = study_file(tmp_path, duration="200 ms", replicates=2)
    quiet = call("run", path, "--out", tmp_path / "out", "--quiet", *SERIAL)
    assert len(quiet.stdout.splitlines()) == 1
    assert open_run(quiet.stdout.strip()).state == "complete"


@pytest.mark.integration
def test_show_tells_what_a_study_came_to_and_what_is_missing(
    call: Callable[..., Result], tmp_path: Path
) -> None:
    path = ran(tmp_path, "out", replicates=3, sweep=GRID)
    whole = call("show", path, "--metric", "block_latency_p50", "--metric", "forks")
    assert whole.exit_code == 0, whole.output
    assert "complete, met" in whole.stdout
    assert re.search(r"0 +count 4 +3 met +3 +[\d.]+ ms ± [\d.]+ \w+ +0 \(same\)", whole.stdout)
    assert "95 % confidence interval" in whole.stdout
    assert "90 % confidence interval" in call("show", path, "--confidence", 0.9).stdout

    (path / "DONE").unlink()
    (path / "point=001" / "replicate=002" / "result.json").unlink()
    dead = call("show", path)
    assert dead.exit_code == 0
    assert ": died, " in dead.stdout
    assert re.search(r"1 +count 7 +2 met +2 \(-1\)", dead.stdout)
    assert "point 1, replicate 2 is left out: " in dead.stdout
    assert f"to finish it, run creto-sim resume {path}" in dead.stdout
    resumed = call("resume", path, *SERIAL)
    assert resumed.exit_code == 0, resumed.output
    assert "5 reused" in resumed.stdout
    assert "nothing to resume" in call("resume", path, *SERIAL).stderr


@pytest.mark.integration
def test_show_names_the_metrics_that_there_are(call: Callable[..., Result], tmp_path: Path) -> None:
    result = call("show", ran(tmp_path, "out", replicates=2), "--metric", "speed")
    assert result.exit_code == 2
    assert "no metric 'speed'; `creto-sim explain metrics` lists all" in result.stderr


@pytest.mark.integration
def test_compare_shows_paired_differences(call: Callable[..., Result], tmp_path: Path) -> None:
    left = ran(tmp_path, "a", replicates=3, sweep=GRID)
    slower = {"min_block_interval": "80 ms"}
    right = ran(tmp_path, "b", replicates=4, sweep=GRID, consensus=slower)
    result = call("compare", left, right, "--metric", "blocks_committed", "--metric", "forks")
    assert result.exit_code == 0, result.output
    assert re.search(
        r"(?s)count 7\n.* blocks committed( \*)? +3 +\d+ +\d+ +-\d+ \(same\) +-\d+", result.stdout
    )
    assert "6 pairs of replicates with common random numbers" in result.stdout
    assert "2 metrics are equal in every pair and not shown" in result.stdout
    assert "2 replicates are complete on one side only" in result.stdout
    found = compare(open_run(left), open_run(right), ["blocks_committed"])
    means = {}
    for path in (left, right):
        rows = open_run(path).summary["replicates"]
        means[path] = [r["metrics"]["blocks_committed"] for r in rows if r["point"] == 0][:3]
    expected = sum(b - a for a, b in zip(means[left], means[right], strict=True)) / 3
    assert found.differences[0].difference.estimate == pytest.approx(expected)
    assert found.differences[0].clear == (found.differences[0].difference.upper < 0)


@pytest.mark.integration
def test_runs_without_a_sweep_compare_too(call: Callable[..., Result], tmp_path: Path) -> None:
    left = ran(tmp_path, "a", duration="300 ms")
    right = ran(tmp_path, "b", duration="600 ms")
    result = call("compare", left, right)
    assert result.exit_code == 0
    assert "a single pair has no interval" in result.stdout
    assert "blocks committed" in result.stdout
    assert "simulate different lengths of time" in result.stdout
    same = call("compare", left, left)
    assert "different" not in same.stdout
    assert compare(open_run(left), open_run(left)).caveats == []
    older = open_run(left)
    older.manifest["versions"]["source"] = "0"
    assert "different versions" in compare(older, open_run(left)).caveats[0]
    assert same.exit_code == 0
    assert re.search(r"\d+ metrics are equal in every pair", same.stdout)


@pytest.mark.integration
def test_what_makes_no_pairs_is_refused(tmp_path: Path, call: Callable[..., Result]) -> None:
    left = ran(tmp_path, "a", duration="200 ms")
    other_seed = ran(tmp_path, "b", duration="200 ms", seed=2)
    result = call("compare", left, other_seed)
    assert result.exit_code == 2
    assert "seeds 1 and 2: the replicates use different random numbers" in result.stderr
    swept = ran(tmp_path, "c", duration="200 ms", sweep=GRID)
    with pytest.raises(
        RunError, match=r"no point in common: no sweep against validators\.count = 4"
    ):
        compare(open_run(left), open_run(swept))
    for file in swept.glob("**/result.json"):
        file.unlink()
    (swept / "DONE").unlink()
    with pytest.raises(RunError, match="no replicate is complete on both sides"):
        compare(open_run(swept), open_run(swept))
    assert "no such directory" in call("compare", left, tmp_path / "nowhere").stderr


@pytest.mark.integration
def test_verify_names_a_damaged_table(call: Callable[..., Result], tmp_path: Path) -> None:
    path = ran(tmp_path, "out", replicates=2)
    table = path / "replicate=001" / "blocks.parquet"
    table.write_bytes(table.read_bytes()[:100])
    result = call("verify", path)
    assert result.exit_code == 1
    assert "replicate 1, table 'blocks': the file cannot be read" in result.stdout
    # The magic is there, the inside is not.
    table.write_bytes(b"PAR1" + bytes(200) + b"PAR1")
    assert "table 'blocks': the file cannot be read" in call("verify", path).stdout


@pytest.mark.parametrize(
    ("sections", "said"),
    [
        ({"sweep": {"grid": {"validators.cuont": [4]}}}, "did you mean `count`?"),
        ({"sweep": {"grid": {}}}, "a list of values for each setting"),
        ({"sweep": {"grid": {"validators.count": []}}}, "expected a list of values"),
        ({"sweep": {"grid": {"record.detail": ["rounds"]}}}, "cannot vary `record.detail`"),
        (
            {"until": {"metric": "forks", "relative_width": "5 %", "max_replicates": 40}},
            "at least 30 pilot replicates",
        ),
    ],
)
def test_bad_studies_are_refused_before_anything_is_written(
    call: Callable[..., Result], tmp_path: Path, sections: dict[str, Any], said: str
) -> None:
    path = study_file(tmp_path, **sections)
    result = call("run", path, "--out", tmp_path / "out")
    assert result.exit_code == 2
    assert said in result.stderr
    assert re.search(r"study\.yaml:\d+:\d+: ", result.stderr)
    assert not (tmp_path / "out").exists()


@pytest.mark.parametrize(
    ("options", "said"),
    [
        (["--time-limit", "5"], "--time-limit 5: "),
        (["--time-limit", "0 s"], "the limit must be above zero"),
        (["--workers", "1", "--scheduler", "ADDRESS"], "--scheduler and --workers"),
    ],
)
def test_bad_options_are_reported(
    call: Callable[..., Result], tmp_path: Path, options: list[str], said: str
) -> None:
    path = study_file(tmp_path, replicates=2)
    with silent_address() as address:
        given = [address if option == "ADDRESS" else option for option in options]
        result = call("run", path, "--out", tmp_path / "out", *given)
    assert result.exit_code == 2
    assert said in result.stderr
    assert not (tmp_path / "out").exists()


@pytest.mark.slow
def test_a_paused_unit_shows_in_the_exit_code(call: Callable[..., Result], tmp_path: Path) -> None:
    path = study_file(tmp_path, sweep={"grid": {"duration": ["200 ms", "2 h"]}})
    out = ("--out", tmp_path / "out")
    result = call("run", path, *out, *SERIAL, "--time-limit", "2 s")
    assert result.exit_code == 3
    assert "verdict: inconclusive (the run is paused)" in result.stdout
    assert "not finished: point 1, replicate 0: paused at " in result.stdout
    run, *_, hint, _ = result.stdout.splitlines()
    assert hint == f"to continue: creto-sim resume {run} --workers 0 --time-limit '2 s'"


@pytest.mark.integration
def test_a_single_run_has_a_time_limit_too(call: Callable[..., Result], tmp_path: Path) -> None:
    path = study_file(tmp_path, duration="2 h")
    result = call("run", path, "--out", tmp_path / "out", *SERIAL, "--time-limit", "500 ms")
    assert result.exit_code == 3
    assert "of simulated time by the 0.5 s time limit" in result.stdout
    shown = call("show", result.stdout.splitlines()[0]).stdout
    assert "1 checkpoint to resume from" in shown
    assert "verdicts" not in shown


@pytest.mark.integration
def test_a_single_run_on_a_worker_is_not_printed_as_a_study(
    call: Callable[..., Result], tmp_path: Path
) -> None:
    result = call("run", study_file(tmp_path), "--out", tmp_path / "out", *SERIAL)
    assert "verdict: met" in result.stdout
    assert "Student's t" not in result.stdout
    assert "worker," not in result.stdout


@pytest.mark.integration
def test_the_api_has_studies(tmp_path: Path) -> None:
    outcome = sim.run_study(study(tmp_path, replicates=2), tmp_path, workers=WorkerPool(count=0))
    assert json.loads((outcome.path / "summary.json").read_text())["verdict"] == "met"
    assert sim.resume_study is not None


def _progress(**changes: Any) -> StudyProgress:
    values: dict[str, Any] = {
        "points": 2,
        "units": 40,
        "done": 10,
        "failed": 1,
        "kept": 4,
        "by_point": ((20, 20), (1, 20)),
        "in_hand": [RunningReplicate(1, 1, 2_000_000_000, 10_000_000_000, 3.0)],
        "workers": 2,
        "broken": 1,
    }
    return StudyProgress(**(values | changes))


def test_the_progress_line_tells_time_left_from_the_pace_of_the_last_seconds() -> None:
    line = "simulating  11/40 runs  1/2 points  {}1/2 workers busy  4 reused  1 failed  {}"
    pace = Pace()
    assert study_line(_progress(), pace) == line.format("", "1 worker lost")
    # A run in ten seconds, and a fifth of one is in hand: 28.8 take 288 s.
    pace.see(0, 10.2)
    pace.see(10, runs_done(_progress()))
    shown = study_line(_progress(broken=2), pace)
    assert shown == line.format("4:48 left  ", "2 workers lost")


def test_a_study_is_running_before_its_first_report() -> None:
    assert StudyStatus().line().startswith("running")


def test_a_study_says_what_its_units_are_busy_with() -> None:
    def phase(*phases: str, **changes: Any) -> str:
        return phase_of(
            _progress(in_hand=[RunningReplicate(0, 0, 0, 1, 1.0, p) for p in phases], **changes)
        )

    assert phase("starting", done=4, failed=0) == "starting"
    assert phase("starting") == "simulating"  # between two units
    assert phase("building", "simulating") == "simulating"
    assert phase("simulating", "compiling") == "compiling"
    assert phase(done=39) == phase(done=38, paused=1) == "writing"


def test_the_progress_line_of_a_cluster_without_usable_workers() -> None:
    line = study_line(_progress(workers=0, in_hand=[], refused=2, kept=0, failed=0), Pace())
    assert line == "waiting for workers  10/40 runs  1/2 points  1 worker lost  2 workers rejected"


def test_a_terminal_shows_what_each_worker_has_in_hand() -> None:
    screen = Console(force_terminal=True, width=100, record=True, color_system=None)
    with study_progress(screen) as show:
        show(_progress())
    text = screen.export_text()
    assert [line for line in text.splitlines() if line.startswith("point 1, replicate 1")]
    assert "2.0 of 10 s" in text
    assert "1 of 20 runs done" in text


def test_the_last_line_on_workers_tells_what_they_cost() -> None:
    spent = {
        "workers": 2,
        "occupancy_ppm": 997_127,
        "units_run": 1_500,
        "units_kept": 30,
        "workers_died": 1,
        "units_overdue": 2,
    }
    assert supervision_line(spent) == (
        "2 workers, busy 99.7 % of the time, 1,500 runs simulated, 30 reused, "
        "1 worker lost, 2 over the time limit"
    )


def test_amounts_read_well() -> None:
    assert amount(142_606_336, "ns") == "142.6 ms"
    assert amount(-4_500_000_000, "ns", 2) == "-4.5 s"
    assert amount(0, "ns") == "0 ns"
    assert amount(467_000, "bytes") == "467 kB"
    assert amount(1_234_567, "count") == "1,234,567"
    assert amount(0.25, "count") == "0.25"


def test_a_worker_says_at_once_what_its_unit_is_busy_with(tmp_path: Path) -> None:
    place = ReplicateIndex(0, 1, 0, 1)
    asked = units.StudyTask(study(tmp_path), place, units.Session(tmp_path), tmp_path / "unit")
    asked.session.open()
    assert units.state_of(asked) == ("starting", 0)
    attempt = units._Attempt(asked)
    asked.claim_file.write_text(attempt.id)
    attempt.phase("simulating")
    attempt.progress(Progress(*place, 250_000_000, 10**9, 0, 0, 0))
    assert units.state_of(asked) == ("simulating", 0)  # Once per second is enough.
    attempt.phase("compiling")
    assert units.state_of(asked) == ("compiling", 250_000_000)
    attempt.phase("simulating")
    attempt._reported_s -= 2
    attempt.progress(Progress(*place, 500_000_000, 10**9, 0, 0, 0))
    assert units.state_of(asked) == ("simulating", 500_000_000)
