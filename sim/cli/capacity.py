"""The `capacity` command, which searches for a scenario's capacity and prints a summary."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, cast

import typer
from rich.console import Console
from rich.table import Column, Table
from rich.text import Text

from sim.cli.data_files import write_figure
from sim.cli.exit_codes import (
    FAILED,
    INCONCLUSIVE,
    INTERRUPTED,
    MET,
    UsageError,
    print_error,
    with_exit_code,
)
from sim.cli.options import (
    Attempts,
    Out,
    Overrides,
    ScenarioFile,
    Scheduler,
    TimeLimit,
    WorkerCount,
    duration_ns,
    workers_of,
)
from sim.cli.scenarios import find, label, load, print_found
from sim.cli.terminal import console, figures, interval, percent, print_hanging, table
from sim.study.progress import SearchStatus, study_progress

if TYPE_CHECKING:
    from sim.search.capacity.answer import Capacity
    from sim.search.capacity.resources import Resource
    from sim.search.capacity.result import Forecast

app = typer.Typer()

_STATIONS = 9
"""The page shows this many resources, the busiest first."""
_TIMES = 10
"""From this multiple of the capacity on, a utilisation is printed as a factor."""
_FURTHEST = 1_000
"""No forecast is printed for a population of more than this many times the largest trial."""
_UNITS = {"memory_bytes": "bytes", "cpu_s_per_simulated_s": "count"}


@app.command(epilog="Example: creto-sim capacity million_agents --of load --duration '20 s'")
@with_exit_code
def capacity(
    scenario: ScenarioFile,
    of: Annotated[
        str,
        typer.Option(
            metavar="RESOURCE",
            help="What to vary. For load or agents, find the largest amount that the network "
            "sustains. For validators or bandwidth, find the smallest that suffices.",
        ),
    ] = "load",
    set_: Overrides = None,
    duration: Annotated[
        str | None,
        typer.Option(
            metavar="TIME",
            help="Simulated time of each trial, such as '20 s'; at most the scenario's duration. "
            "Counts under `expect` are scaled down in proportion, and faults, attacks and "
            "operations that would come too late are left out.",
        ),
    ] = None,
    replicates: Annotated[int, typer.Option(min=1, help="Number of runs in each trial.")] = 1,
    precision: Annotated[
        float, typer.Option(min=0.1, max=100.0, help="Precision of the capacity, in per cent.")
    ] = 10.0,
    out: Out = Path("results"),
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
    time_limit: TimeLimit = None,
    attempts: Attempts = 3,
) -> int:
    """Find the highest load that a scenario sustains, and the resource that limits it.

    The knee is the point at which the scenario stops meeting its expectations or a backlog starts
    to grow. A first run predicts it, and further runs on both sides confirm it. At k times the
    load, the expected counts of traffic are also multiplied by k.

    A bottleneck is confirmed only if doubling that resource moves the knee. Up to three resources
    are tried, the busiest first.

    Repeat the command to continue an interrupted search. It exits with 0 if the unchanged scenario
    is within its capacity.
    """
    from sim.search.capacity import search

    pool = workers_of(workers, scheduler, time_limit, attempts)
    if duration is not None:
        duration_ns("--duration", duration)
    call = partial(
        search.capacity, load(scenario, set_), of, duration=duration, replicates=replicates,
        precision=precision, out=out, workers=pool,
    )  # fmt: skip
    return _search(scenario, cast("Resource", of), call)


def _search(scenario: str, of: Resource, search: Callable[..., Capacity]) -> int:
    """Call the search with a progress display, print its answer, and return the exit code."""
    from sim.search.capacity.search import SearchCallbacks, SearchInterrupted
    from sim.search.errors import Unworkable
    from sim.study.workers import ExecutorLost

    screen = console()
    print_found(screen, scenario)
    try:
        # Without a terminal that can redraw a line, one line for each trial is enough.
        moves = screen.is_terminal and not screen.is_dumb_terminal
        with study_progress(screen) if moves else nullcontext(SearchStatus()) as status:
            callbacks = SearchCallbacks(
                started=screen.out,
                tried=lambda t: print_hanging(screen, "  ", t.describe(of), "dim"),
                trying=status.trying,
                progress=status,
            )
            found = search(progress=callbacks)
    except Unworkable as error:
        raise UsageError(f"{label(find(scenario))}: {error}") from None
    except ExecutorLost as error:
        raise UsageError(f"{error}; repeat the command to continue") from None
    except SearchInterrupted as error:
        print_error(f"creto-sim: interrupted; repeat the command to continue the search in {error}")
        return INTERRUPTED
    show(screen, found)
    write_figure(screen, found.plot, found.path, "capacity")
    screen.out(found.path)
    own = found.trial(found.own)
    if own is None or own.verdict in ("inconclusive", "not tested"):
        return INCONCLUSIVE
    return MET if own.held else FAILED


def show(screen: Console, found: Capacity) -> None:
    """Print the findings, the utilisation of each resource, and the extrapolation."""
    screen.print(Text(found.title, style="bold"))
    screen.print(Text(" ".join(found.answer())))
    facts = Table.grid(padding=(0, 2))
    facts.add_column(no_wrap=True, style="dim")
    facts.add_column()
    for name, text in found.facts():
        facts.add_row(name, Text(text))
    screen.print(facts)
    _print_stations(screen, found)
    _print_forecasts(screen, found)


def _print_stations(screen: Console, found: Capacity) -> None:
    """Print the sustained utilisation of each resource at a few amounts, with the knee."""
    from sim.search.capacity.resources import amount_text

    of, edge = found.plan.of, found.bracket
    plain = sorted((t for t in found.trials if not t.setting), key=lambda t: t.amount)
    wanted = [found.own, edge.held, edge.failed]
    shown = [t for t in plain if t.amount in wanted]
    below = [t for t in plain if t not in shown and t.held]
    shown = sorted([*below[:1], *shown], key=lambda t: t.amount)
    top = found.at_limit or shown[0]
    heads = []
    for trial in shown:
        mark = {edge.held: "knee", edge.failed: "fails"}.get(trial.amount, "")
        heads.append(f"{amount_text(of, trial.amount).removesuffix(f' {of}')}\n{mark}")
    stations = table(
        Column("busiest of each resource", overflow="fold"),
        *figures(*heads),
        Column("validator", overflow="fold"),
    )
    for station in top.loads[:_STATIONS]:
        cells = []
        for trial in shown:
            same = [each for each in trial.loads if each.name == station.name]
            cells.append(f"{same[0].sustained_ppm / 1e4:.1f} %" if same else "-")
        where = f"{station.node} {station.region}" if station.node >= 0 else "-"
        stations.add_row(station.resource, *cells, where)
    screen.print(stations)


def _print_forecasts(screen: Console, found: Capacity) -> None:
    """Print figures for larger populations, extrapolated from the trials below the knee."""
    forecasts = found.forecasts
    if not forecasts or forecasts[0].agents > _FURTHEST * forecasts[0].run_up_to:
        return
    words = {
        "memory_bytes": "simulator memory",
        "cpu_s_per_simulated_s": "simulator CPU-s per simulated s",
    }
    words |= {load.name: load.resource for trial in found.trials for load in trial.loads}
    first = forecasts[0]
    populations = list(dict.fromkeys(each.agents for each in forecasts))
    heads = figures(*(f"{agents // 10**6} M agents" for agents in populations))
    extrapolated = table(Column("extrapolated", no_wrap=True), *heads)
    rising = [each for each in forecasts if each.line.rises()]
    for name in dict.fromkeys(each.figure for each in rising):
        row = [each for each in rising if each.figure == name]
        extrapolated.add_row(words[name], *(_forecast(each) for each in row))
    screen.print(extrapolated)
    flat = dict.fromkeys(words[each.figure] for each in forecasts if not each.line.rises())
    note = (
        f"These values extend a straight line through {first.line.n} runs of up to "
        f"{first.run_up_to:,} agents, with its {percent(first.value.confidence)} prediction "
        "interval. A resource above 100 % has to grow by that factor. Effects that are not linear "
        "are not included."
    )
    if found.plan.of == "load":
        note += " More load is counted as more agents who send at the scenario's rates."
    if flat:
        note += f" These do not clearly rise: {'; '.join(flat)}."
    screen.print(Text(note, style="dim"))


def _forecast(each: Forecast) -> str:
    if each.figure == "memory_bytes":
        return interval(each.value, "bytes")
    if each.figure in _UNITS:
        return f"{_plain(each.value.estimate)} ± {_plain(each.value.half_width)}"
    value, half = each.value.estimate, each.value.half_width
    if value >= _TIMES:
        return f"{_plain(value)} times ± {_plain(half)}"
    return f"{_plain(value * 100)} % ± {_plain(half * 100)}"


def _plain(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 10 else f"{value:.2g}"
