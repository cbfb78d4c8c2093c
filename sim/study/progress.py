"""Progress displays for runs, studies and searches.

A terminal shows one line that is redrawn in place; pipes and log files get a new line every few
seconds.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, cast

from rich.console import Console, Group, RenderableType
from rich.table import Table
from rich.text import Text

from sim.analysis.formatting import clock, compact, join, plural
from sim.world.kernels.status import Compilation

if TYPE_CHECKING:
    from sim.engine.lifecycle.phases import Phase
    from sim.engine.run import Progress
    from sim.study.schedule import StudyProgress

PLAIN_EVERY_S = 5.0
"""Wall-clock time between two plain progress lines, seconds."""

# Sparse progress lines come after ever longer waits, to leave the screen to the result.
_SPARSE_GROWTH = 3
_SPARSE_LONGEST_S = 600.0

_FRAMES_PER_S = 10
_WAITING = "waiting for workers"


class Pace:
    """The speed of the last seconds, and the time left at that speed. Times are wall clock.

    Earlier seconds do not count, because they may have been spent on compilation.
    """

    def __init__(self, window_s: float = 10.0, least_s: float = 0.5) -> None:
        """Measure over the last `window_s` seconds, as soon as `least_s` seconds have passed."""
        self._window_s = window_s
        self._least_s = least_s
        self._seen: deque[tuple[float, float]] = deque()

    def restart(self) -> None:
        """Forget all positions: the next part has a pace of its own."""
        self._seen.clear()

    def see(self, now_s: float, position: float) -> None:
        """Record a position. One that is lower than the last restarts the measurement."""
        if self._seen and position < self._seen[-1][1]:
            self._seen.clear()
        if self._seen and position == self._seen[-1][1]:
            return  # callers report more often than positions change
        self._seen.append((now_s, position))
        # Keep at least two positions, even if a step takes longer than the window.
        while len(self._seen) > 2 and self._seen[1][0] <= now_s - self._window_s:
            self._seen.popleft()

    def rate(self) -> float | None:
        """Return the progress per second, or None until enough time has passed."""
        # The display calls this from another thread, so take a snapshot.
        seen = tuple(self._seen)
        if len(seen) < 2 or seen[-1][0] - seen[0][0] < self._least_s:
            return None
        (began_s, first) = seen[0]
        (ended_s, last) = seen[-1]
        return (last - first) / (ended_s - began_s)

    def left_s(self, end: float) -> float | None:
        """Return the time until `end` is reached; None before there is a rate."""
        rate = self.rate()
        seen = tuple(self._seen)
        return None if rate is None or not seen else (end - seen[-1][1]) / rate


@contextmanager
def live_line(
    screen: Console,
    line: Callable[[], str],
    below: Callable[[], RenderableType] = Text,
    *,
    sparse: bool = False,
) -> Iterator[Callable[[str], None]]:
    """Display `line()` while the context lasts; yield a function that prints one more plain line.

    A terminal redraws it ten times per second, with `below()` under it. Elsewhere it is printed
    every few seconds or, if `sparse`, after ever longer waits.
    """
    if not screen.is_terminal or screen.is_dumb_terminal:
        with _plain_lines(screen, line, sparse) as print_line:
            yield print_line
        return
    from rich.live import Live
    from rich.spinner import Spinner

    spinner = Spinner("dots" if screen.encoding.startswith("utf") else "line")

    def frame() -> Group:
        head = Text.assemble(cast(Text, spinner.render(time.monotonic())), " ", line())
        head.no_wrap = True
        head.overflow = "ellipsis"
        under = below()
        return Group(head, *([under] if under else []))

    with Live(
        get_renderable=frame, console=screen, transient=True, refresh_per_second=_FRAMES_PER_S
    ):
        yield lambda line: None


@contextmanager
def _plain_lines(
    screen: Console, line: Callable[[], str], sparse: bool
) -> Iterator[Callable[[str], None]]:
    """Print `line()` whenever nothing was printed for `PLAIN_EVERY_S`; yield a print function.

    This serves pipes, files, and terminals that cannot move the cursor.
    """
    last_s = time.monotonic()
    ended = threading.Event()

    def print_line(text: str) -> None:
        nonlocal last_s
        last_s = time.monotonic()
        screen.out(text)

    def repeat() -> None:
        growth = _SPARSE_GROWTH if sparse else 1
        wait_s = PLAIN_EVERY_S * growth
        while not ended.wait(max(0.0, last_s + wait_s - time.monotonic())):
            if time.monotonic() - last_s >= wait_s:
                print_line(line())
                wait_s = min(wait_s * growth, _SPARSE_LONGEST_S)

    thread = threading.Thread(target=repeat, name="progress", daemon=True)
    thread.start()
    try:
        yield print_line
    finally:
        ended.set()
        thread.join()


def with_elapsed(what: str, seconds: float) -> str:
    """Return the label `what`, followed by the elapsed time if that is at least a second."""
    return f"{what}  {clock(seconds)}" if seconds >= 1 else what


def time_left(seconds: float | None) -> str:
    """Return a text such as `3:20 left`, or an empty one if the time is unknown."""
    return "" if seconds is None else f"{clock(seconds)} left"


class RunStatus:
    """The status of one run: its phase, simulated time and pace."""

    def __init__(self) -> None:
        self.ended: Callable[[str], None] = lambda line: None
        """Called with the last line of each replicate."""
        self._phase: Phase = "building"
        self._since_s = time.monotonic()
        self._progress: Progress | None = None
        self._pace = Pace()

    def phase(self, phase: Phase) -> None:
        """Note that a phase begins, or continues after compilation."""
        now_s = time.monotonic()
        if phase == "compiling":
            self._pace.restart()
        elif self._phase == "compiling" and self._progress is not None:
            self._pace.see(now_s, _simulated_s(self._progress))
        self._phase = phase
        self._since_s = now_s

    def __call__(self, progress: Progress) -> None:
        """Record how far the simulation has advanced."""
        self._progress = progress
        self._pace.see(time.monotonic(), _simulated_s(progress))
        if progress.simulated_ns >= progress.duration_ns and self._phase != "continuing":
            self.ended(run_line(progress, self._pace))

    @property
    def share(self) -> float | None:
        """The completed part of the work, from 0 to 1; None before the first report."""
        at = self._progress
        if at is None:
            return None
        return _simulated_s(at) * 1e9 / (at.points * at.replicates * at.duration_ns)

    def line(self) -> str:
        """Return the phase with the time that it has taken or, when simulating, has left."""
        now_s = time.monotonic()
        if self._phase == "compiling" and (share := Compilation.share):
            return with_elapsed(f"compiling  {share * 100:.0f} %", now_s - self._since_s)
        if self._phase == "simulating" and self._progress is not None:
            return run_line(self._progress, self._pace)
        return with_elapsed(self._phase, now_s - self._since_s)


@contextmanager
def run_progress(screen: Console, *, sparse: bool = False) -> Iterator[RunStatus]:
    """Display a run while the context lasts; yield the status that the run updates.

    With `sparse`, a pipe gets few lines and none at the end, where the run's result follows.
    """
    status = RunStatus()
    with live_line(screen, status.line, sparse=sparse) as print_line:
        if not sparse:
            status.ended = print_line
        yield status


def _replicates_before(progress: Progress) -> int:
    return progress.point * progress.replicates + progress.replicate


def _simulated_s(progress: Progress) -> float:
    """Return the simulated time of all replicates so far."""
    return (_replicates_before(progress) * progress.duration_ns + progress.simulated_ns) / 1e9


def run_line(progress: Progress, pace: Pace) -> str:
    """Return simulated time, pace, time left and counts of a run."""
    runs = progress.points * progress.replicates
    total_s = progress.duration_ns / 1e9
    rate = pace.rate()
    return join(
        "simulating",
        f"run {_replicates_before(progress) + 1}/{runs}" if runs > 1 else "",
        f"{progress.simulated_ns / 1e9:.1f} of {total_s:g} s",
        "" if rate is None else f"{rate:.1f}x",
        time_left(pace.left_s(runs * total_s)),
        f"{compact(progress.blocks)} blocks",
        f"{compact(progress.transactions)} tx",
        f"{compact(progress.messages)} msg",
    )


def _builds_alone(progress: StudyProgress) -> bool:
    """Return True while the only replicate may still jump ahead to its checkpoint."""
    return progress.units == 1 and not runs_done(progress)


class StudyStatus:
    """The status of a study: its replicates and their pace."""

    def __init__(self) -> None:
        self.ended: Callable[[str], None] = lambda line: None
        """Called with the last line."""
        self._since_s = time.monotonic()
        self._progress: StudyProgress | None = None
        # Replicates take seconds, so their pace needs a longer window than that of one run.
        self._pace = Pace(window_s=20.0, least_s=2.0)
        self._reached = 0.0

    def __call__(self, progress: StudyProgress) -> None:
        """Record how far the study has advanced."""
        self._progress = progress
        if phase_of(progress) in ("starting", "compiling", _WAITING) or _builds_alone(progress):
            self._pace.restart()
        # A replicate that has just ended, or whose worker died, reports nothing for a moment.
        self._reached = max(self._reached, runs_done(progress))
        if not _builds_alone(progress):
            self._pace.see(time.monotonic(), self._reached)
        if progress.ended >= progress.units:
            self.ended(self.line())

    @property
    def share(self) -> float | None:
        """The completed part of the work, from 0 to 1; None before the first report."""
        at = self._progress
        return None if at is None else runs_done(at) / max(1, at.units)

    def line(self) -> str:
        """Return one line that sums up all replicates."""
        progress = self._progress
        if progress is None:
            # Without workers, the first report comes only when the first replicate has ended.
            return with_elapsed("running", time.monotonic() - self._since_s)
        return study_line(progress, self._pace)

    def details(self) -> RenderableType:
        """Return a progress bar for the study, and a line for each running replicate."""
        from rich.padding import Padding
        from rich.progress_bar import ProgressBar

        progress = self._progress
        if progress is None:
            return Text()
        units = Table.grid(padding=(0, 2))
        for each in progress.in_hand:
            has, wanted = progress.by_point[each.point]
            share = f"{each.simulated_ns / 1e9:.1f} of {each.duration_ns / 1e9:g} s"
            units.add_row(
                f"point {each.point}, replicate {each.replicate}",
                share if each.phase == "simulating" else each.phase,
                f"{each.elapsed_s:.0f} s",
                Text(f"{has} of {wanted} runs done at this point", style="dim"),
            )
        bar = ProgressBar(total=max(1, progress.units), completed=runs_done(progress), width=60)
        return Group(Padding(bar), units)  # Padding ends the line of the bar.


class SearchStatus(StudyStatus):
    """The status of a search: what it is doing, and how far its current study is, if it has one."""

    def __init__(self) -> None:
        super().__init__()
        self._purpose = ""
        self._began_s = time.monotonic()

    def trying(self, purpose: str) -> None:
        """Label the status line with the search's next step, and restart its estimate of time."""
        self._purpose = f"{purpose}: "
        self._progress = None
        self._reached = 0.0
        self._pace.restart()

    def line(self) -> str:
        """Return the purpose with the progress of its study, or with the time of the search."""
        if self._progress is not None:
            return self._purpose + super().line()
        purpose = self._purpose.removesuffix(": ") or "starting"
        return with_elapsed(purpose, time.monotonic() - self._began_s)


@contextmanager
def study_progress(screen: Console) -> Iterator[StudyStatus]:
    """Display a study while the context lasts; yield the status that the study updates."""
    status = StudyStatus()
    with live_line(screen, status.line, status.details) as print_line:
        status.ended = print_line
        yield status


def study_line(progress: StudyProgress, pace: Pace) -> str:
    """Return phase, finished runs, time left, busy workers and failures of a study."""
    points = sum(has >= wanted for has, wanted in progress.by_point)
    return join(
        phase_of(progress),
        f"{progress.ended}/{progress.units} runs",
        *(
            f"{each.simulated_ns / 1e9:.0f} of {each.duration_ns / 1e9:g} s"
            for each in progress.in_hand
            if progress.units == 1 and each.simulated_ns
        ),
        f"{points}/{progress.points} points" if progress.points > 1 else "",
        time_left(pace.left_s(progress.units)),
        f"{len(progress.in_hand)}/{progress.workers} workers busy" if progress.workers else "",
        f"{progress.kept} reused" if progress.kept else "",
        f"{progress.failed} failed" if progress.failed else "",
        f"{progress.paused} paused" if progress.paused else "",
        f"{plural(progress.broken, 'worker')} lost" if progress.broken else "",
        f"{plural(progress.refused, 'worker')} rejected" if progress.refused else "",
    )


def phase_of(progress: StudyProgress) -> str:
    """Return the phase of a study: that of its first replicates, until one simulates."""
    if progress.ended >= progress.units:
        return "writing"
    if not progress.workers:
        return _WAITING
    phases = [each.phase for each in progress.in_hand]
    begun = progress.ended > progress.kept
    for phase in ("compiling", "simulating", "continuing", "writing", "building"):
        if phase in phases:
            return phase
    return "simulating" if begun else "starting"


def runs_done(progress: StudyProgress) -> float:
    """Return how many replicates have ended, plus the simulated fractions of running ones."""
    parts = (each.simulated_ns / each.duration_ns for each in progress.in_hand)
    return progress.ended + sum(parts)
