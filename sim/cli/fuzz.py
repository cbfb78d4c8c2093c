"""The commands `fuzz` and `shrink`: find a scenario that breaks an invariant, and minimise it."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.console import Console

from sim.cli.exit_codes import (
    FAILED,
    INCONCLUSIVE,
    INTERRUPTED,
    MET,
    UsageError,
    command_line,
    with_exit_code,
)
from sim.cli.options import ScenarioFile
from sim.cli.scenarios import find, label, parts_of, ships
from sim.cli.terminal import console, join, plural, print_data
from sim.study.progress import Pace, live_line, time_left, with_elapsed

if TYPE_CHECKING:
    from sim.search.fuzz.campaign import Failure, FuzzProgress, Search

app = typer.Typer()

ProtocolOption = Annotated[
    str | None,
    typer.Option(
        metavar="KIND",
        help="Protocol to test: pbft, simplex, ..., or FILE.py:Class. A scenario file gives its "
        "protocol and its user-defined attacks, faults and monitors. Default: the main protocol.",
    ),
]


@app.command(epilog="Example: creto-sim fuzz --runs 1000 --seed 7")
@with_exit_code
def fuzz(
    runs: Annotated[int | None, typer.Option(min=1, help="Number of scenarios to run.")] = None,
    minutes: Annotated[
        float | None, typer.Option(min=0.01, help="Wall-clock time to spend, in minutes.")
    ] = None,
    seed: Annotated[int, typer.Option(min=0, help="Seed of the random scenarios.")] = 1,
    first: Annotated[int, typer.Option(min=0, help="Number of the first scenario.")] = 0,
    workers: Annotated[
        int | None,
        typer.Option(
            min=0, help="Worker processes; 0 runs everything here. Default: one per core."
        ),
    ] = None,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Folder for the failing scenarios.")
    ] = Path("results/fuzz"),
    most_failures: Annotated[
        int, typer.Option(min=1, help="Stop once this many different monitors have failed.")
    ] = 5,
    show: Annotated[
        int | None,
        typer.Option(metavar="K", min=0, help="Print scenario K of the seed and run nothing."),
    ] = None,
    protocol: ProtocolOption = None,
) -> int:
    """Run random scenarios until an invariant breaks, and shrink each failure to a few lines.

    In the first phase of each scenario, any faults and attacks may occur. In the second, all are
    healed and the chain must commit again. Scenario K of a seed is always the same. A failure is
    saved as a scenario file that `creto-sim run` reproduces. The exit code is 1 if an invariant
    broke, and 3 if a worker failed.
    """
    from sim.search.fuzz.campaign import get_ready, search
    from sim.study.runner import warm_up
    from sim.study.workers import ExecutorLost

    parts = None if protocol is None else parts_of(protocol)
    if show is not None:
        return _show(parts, seed, show)
    if runs is None and minutes is None:
        raise UsageError("give the search a budget, such as --runs 1000 or --minutes 5")
    screen = console()
    try:
        with _fuzz_progress(screen, minutes) as progress:
            found = search(
                seed,
                runs=runs,
                minutes=minutes,
                first=first,
                workers=workers,
                most_failures=most_failures,
                out=out,
                parts=parts,
                warm=get_ready if parts is None else warm_up,
                progress=progress,
            )
    except ExecutorLost as error:
        raise UsageError(str(error)) from None
    _print_search(screen, found)
    if found.tally.failed:
        return FAILED
    if found.interrupted:
        return INTERRUPTED
    return INCONCLUSIVE if found.errors or not found.tally.runs else MET


def _show(parts: dict[str, Any] | None, seed: int, number: int) -> int:
    from sim.search.fuzz.around import draw_around
    from sim.search.text import scenario_text

    print_data(scenario_text(draw_around(parts, seed, number)))
    return MET


@contextmanager
def _fuzz_progress(
    screen: Console, minutes: float | None
) -> Iterator[Callable[[FuzzProgress], None]]:
    """Display a search while the context lasts; yield a function that takes its progress."""
    began_s, pace = time.monotonic(), Pace()
    last: FuzzProgress | None = None

    def update(progress: FuzzProgress) -> None:
        nonlocal last
        last = progress
        pace.see(time.monotonic(), progress.tally.runs)

    def line() -> str:
        if last is None or not last.tally.runs:
            # Each worker runs a warm-up scenario before its first task.
            return with_elapsed("starting", time.monotonic() - began_s)
        return _search_line(last, minutes, pace)

    with live_line(screen, line):
        yield update


def _search_line(progress: FuzzProgress, minutes: float | None, pace: Pace) -> str:
    """Return the status line of a search: scenarios, rate, time left and failures."""
    tally, rate, left_s = progress.tally, pace.rate(), None
    if progress.runs is not None:
        left_s = pace.left_s(progress.runs)
    elif minutes is not None:
        left_s = 60 * minutes - progress.elapsed_s
    budget = "" if progress.runs is None else f"/{progress.runs:,}"
    return join(
        f"{tally.runs:,}{budget} scenarios",
        "" if rate is None else f"{rate:.1f}/s",
        time_left(left_s),
        f"{progress.workers} workers" if progress.workers > 1 else "",
        f"{tally.over} above the limits",
        f"{tally.failed or 'none'} failed",
        "shrinking" if progress.shrinking else "",
    )


def _print_search(screen: Console, found: Search) -> None:
    """Print the failures, the errors, and the confidence bound on the share of failures."""
    tally = found.tally
    for failure in found.failures:
        _print_failure(screen, failure)
    for error in found.errors:
        screen.out(f"no result: {error}", style="magenta")
    if tally.below:
        bounds = found.interval_ppm if tally.failed_below else (found.bound_ppm,)
        shares = " to ".join(f"{ppm / 10_000:.3g} %" for ppm in bounds)
        screen.out(
            f"{tally.failed_below:,} of {tally.below:,} scenarios below the limits violated an "
            f"invariant: {'' if tally.failed_below else 'below '}{shares} at 95 % confidence "
            "(exact binomial)",
            style="bold red" if tally.failed_below else "bold green",
        )
    if tally.over:
        screen.out(
            f"{tally.over:,} above the limits: {tally.conflicts:,} with conflicting commits, "
            f"{tally.failed - tally.failed_below:,} with another violation"
        )
    rate = f"{tally.runs_per_cpu_minute:,.0f} scenarios per CPU-minute"
    screen.out(f"seed {found.seed}, {found.wall_s:,.1f} s wall clock, {rate}", style="dim")


def _print_failure(screen: Console, failure: Failure) -> None:
    others = [breach.monitor for breach in failure.breaches if breach.monitor != failure.monitor]
    also = f" (also {', '.join(others)})" if others else ""
    screen.out(f"scenario {failure.number}: {failure.monitor}{also}", style="bold red")
    for breach in failure.breaches[:1]:
        screen.out(f"  {breach.text}")
    if failure.probes:
        size = plural(failure.lines, "line")
        screen.out(f"  shrunk to {size} in {plural(failure.probes, 'run')}")
    if failure.path is not None:
        screen.out(f"  {command_line('run', failure.path)}")


@app.command(epilog="Example: creto-sim shrink failing.yaml --out smallest.yaml")
@with_exit_code
def shrink(
    scenario: ScenarioFile,
    out: Annotated[
        Path | None,
        typer.Option(
            "--out",
            "-o",
            metavar="FILE",
            help="File to write. Default: beside the scenario, or in the working folder for a "
            "shipped scenario.",
        ),
    ] = None,
    monitor: Annotated[
        str | None,
        typer.Option(help="Monitor that must keep failing. Default: the first that fails."),
    ] = None,
) -> None:
    """Minimise a scenario that breaks an invariant, by delta debugging."""
    from sim.scenario.loading.load import load_scenario
    from sim.search.fuzz.campaign import failure_of, reduced, save
    from sim.search.fuzz.shrink import MOST_PROBES

    file = find(scenario)
    loaded, screen, tried = load_scenario(file), console(), list[None]()
    try:
        failure = failure_of(loaded, monitor)
    except ValueError as error:
        raise UsageError(f"{label(file)}: {error}") from None
    with live_line(screen, lambda: f"shrinking: {len(tried)} of at most {MOST_PROBES} runs"):
        small = reduced(failure, lambda: tried.append(None))
    folder = Path() if ships(file) else file.parent
    path = save(small, out or folder / f"{file.stem}_small.yaml")
    screen.out(f"{small.monitor}: {plural(small.lines, 'line')}, found in {small.probes} runs")
    screen.out(path)
