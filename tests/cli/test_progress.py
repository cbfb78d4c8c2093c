"""What is shown while something goes on: phases by name, the pace of the last seconds, one line."""

from __future__ import annotations

import io
import re
from dataclasses import replace
from pathlib import Path

import pytest
from rich.console import Console

from sim.engine.lifecycle.phases import Phase, phases
from sim.engine.run import Progress, run
from sim.scenario.loading.load import load_scenario
from sim.study import progress
from sim.study.progress import Pace
from sim.world.kernels.status import WATCHER, Compilation
from tests.study.studies import wait_until

ROOT = Path(__file__).parents[2]
PROGRESS = Progress(
    point=0,
    points=1,
    replicate=1,
    replicates=4,
    simulated_ns=15_000_000_000,
    duration_ns=60_000_000_000,
    blocks=153,
    transactions=123_456,
    messages=12_345_678,
)
COUNTS = "153 blocks  123k tx  12.3M msg"


class Clock:
    """A monotonic clock that stands until it is moved."""

    now_s = 100.0

    def monotonic(self) -> float:
        return self.now_s


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    made = Clock()
    monkeypatch.setattr(progress, "time", made)
    return made


def _console(width: int, *, terminal: bool) -> tuple[Console, io.StringIO]:
    text = io.StringIO()
    made = Console(file=text, width=width, force_terminal=terminal, color_system=None)
    return made, text


def _at(seconds: float) -> Progress:
    return replace(PROGRESS, simulated_ns=round(seconds * 1e9))


# -- pace -----------------------------------------------------------------------------------------


def test_the_pace_is_that_of_the_last_seconds() -> None:
    pace = Pace(window_s=10, least_s=0.5)
    assert (pace.rate(), pace.left_s(100)) == (None, None)
    pace.see(0, 0)
    pace.see(60, 1)  # a minute of something else
    for second in range(1, 21):
        pace.see(60 + second, 1 + 2 * second)
    assert pace.rate() == pytest.approx(2)
    assert pace.left_s(101) == pytest.approx(30)


def test_there_is_no_pace_before_there_is_one() -> None:
    pace = Pace(window_s=10, least_s=0.5)
    pace.see(0, 5)
    assert pace.rate() is None
    pace.see(0.4, 6)
    assert pace.rate() is None
    pace.see(0.5, 7)
    assert pace.rate() == 4
    pace.see(0.6, 0)  # the next one began
    assert pace.rate() is None
    pace.see(9, 1)
    pace.restart()
    assert pace.rate() is None


def test_steps_longer_than_the_window_still_have_a_pace() -> None:
    pace = Pace(window_s=10, least_s=0.5)
    for step in range(5):
        pace.see(30 * step, step)
        pace.see(30 * step + 1, step)  # seen again, no further
    assert pace.rate() == pytest.approx(1 / 30)


# -- the line of a run ----------------------------------------------------------------------------


def test_the_line_names_each_phase_and_leaves_compilation_out_of_the_pace(
    clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    status = progress.RunStatus()
    status.phase("building")
    clock.now_s += 3
    assert status.line() == "building  3 s"
    status.phase("simulating")
    status(_at(0))
    assert status.line() == f"simulating  run 2/4  0.0 of 60 s  {COUNTS}"
    status.phase("compiling")
    clock.now_s += 40
    assert status.line() == "compiling  40 s"
    monkeypatch.setattr(Compilation, "share", 0.428)
    assert status.line() == "compiling  43 %  40 s"
    status.phase("simulating")
    clock.now_s += 1
    status(_at(3))
    # 3 s in the second since the last kernel; 57 s of this replicate are to go, and two more.
    assert status.line() == f"simulating  run 2/4  3.0 of 60 s  3.0x  59 s left  {COUNTS}"
    status.phase("writing")
    clock.now_s += 2
    assert status.line() == "writing  2 s"


def test_the_line_is_one_line_however_long() -> None:
    made, text = _console(40, terminal=True)
    with progress.run_progress(made) as report:
        report.phase("simulating")
        report(PROGRESS)
        wait_until(lambda: "run 2/4" in text.getvalue())
    shown = [line for line in text.getvalue().splitlines() if "run 2/4" in line]
    assert shown
    # Spinner, space, text cut to the width; colours and cursor moves take no columns.
    plain = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", shown[0]).replace("\r", "")
    assert len(plain) <= 40


@pytest.mark.integration
def test_a_terminal_moves_while_nothing_is_heard() -> None:
    made, text = _console(80, terminal=True)
    with progress.run_progress(made) as report:
        report.phase("compiling")
        wait_until(lambda: re.search(r"compiling  \d+ s", text.getvalue()))
    assert "\x1b" in text.getvalue()


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["no terminal", "dumb"])
def test_where_nothing_moves_there_is_a_plain_line_now_and_then(
    kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TERM", "dumb" if kind == "dumb" else "xterm")
    monkeypatch.setattr(progress, "PLAIN_EVERY_S", 0.2)
    made, text = _console(80, terminal=kind == "dumb")
    with progress.run_progress(made) as report:
        report.phase("compiling")
        wait_until(lambda: "compiling" in text.getvalue())
        report.phase("simulating")
        report(_at(60))
    assert "\x1b" not in text.getvalue()
    lines = text.getvalue().splitlines()
    assert lines[0].startswith("compiling")
    assert lines[-1] == f"simulating  run 2/4  60.0 of 60 s  {COUNTS}"


@pytest.mark.parametrize(
    ("count", "text"),
    [
        (0, "0"),
        (999, "999"),
        (1_000, "1k"),
        (99_949, "99.9k"),
        (123_456, "123k"),
        (10**10, "10G"),
    ],
)
def test_counts_are_compact(count: int, text: str) -> None:
    assert progress.compact(count) == text


@pytest.mark.parametrize(
    ("seconds", "text"), [(0, "0 s"), (59.4, "59 s"), (200, "3:20"), (7_500, "2:05:00")]
)
def test_times_left(seconds: float, text: str) -> None:
    assert progress.clock(seconds) == text


# -- what the engine tells ------------------------------------------------------------------------


def test_compilation_interrupts_a_phase_exactly_while_it_lasts() -> None:
    told: list[Phase] = []
    with phases(told.append) as begin:
        begin("simulating")
        WATCHER.get()(True)
        assert told[-1] == "compiling"
        WATCHER.get()(False)
        assert told == ["simulating", "compiling", "simulating"]
    WATCHER.get()(True)
    assert len(told) == 3


def test_a_run_tells_its_phases_beside_its_progress(tmp_path: Path) -> None:
    changes = ["duration=1 s", "faults=[]", "expect=[{safety: held}]"]
    scenario = load_scenario(ROOT / "scenarios" / "seven_nodes.yaml", changes)
    told: list[Phase] = []
    seen: list[int] = []
    run(scenario, tmp_path, phase=told.append, progress=lambda p: seen.append(p.simulated_ns))
    assert told == ["building", "simulating", "writing"]
    assert seen == [250_000_000 * tick for tick in range(5)]
