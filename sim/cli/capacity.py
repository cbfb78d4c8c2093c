"""`capacity`: search how much a scenario carries and print it on one page."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console
from rich.table import Column, Table
from rich.text import Text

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
from sim.cli.progress import StudyStatus, study_progress
from sim.cli.scenarios import find, label, load, print_found
from sim.cli.terminal import console, figures, interval, percent, plural, print_hanging, table

if TYPE_CHECKING:
    from sim.scenario.model import Scenario
    from sim.search.capacity.search import Capacity, CapacityRequest, Forecast, Relieved, Trial
    from sim.study.runner import WorkerPool

app = typer.Typer()

_STATIONS = 9
"""Stations that the page shows, the nearest to saturation first."""
_MISSED = 2
"""Missed expectations that the page names for a trial; the datasets have all."""
_TIMES = 10
"""Utilisation from which on it is printed as times of the capacity, not in per cent."""
_UNITS = {"memory_bytes": "bytes", "cpu_s_per_simulated_s": "count"}


@app.command(epilog="Example: creto-sim capacity million_agents --of load --duration '20 s'")
@with_exit_code
def capacity(
    scenario: ScenarioFile,
    of: Annotated[
        str,
        typer.Option(
            metavar="RESOURCE",
            help="load, agents: the most that holds; validators, bandwidth: the least.",
        ),
    ] = "load",
    set_: Overrides = None,
    duration: Annotated[
        str | None,
        typer.Option(
            metavar="TIME",
            help="Simulated time of a trial, at most the scenario's: '20 s'. Expected counts "
            "shrink with it, and later events are set aside.",
        ),
    ] = None,
    replicates: Annotated[int, typer.Option(min=1, help="Runs of each trial.")] = 1,
    precision: Annotated[
        float, typer.Option(min=0.1, max=100.0, help="Width of the knee, in per cent.")
    ] = 10.0,
    out: Out = Path("results"),
    workers: WorkerCount = None,
    scheduler: Scheduler = None,
    time_limit: TimeLimit = None,
    attempts: Attempts = 3,
) -> int:
    """Find how much a scenario carries: its knee, its headroom and its bottleneck.

    Tries amounts until all expectations hold at one and fail a little beyond; each trial is a study
    of its own. At k times the load, expected counts of traffic are k times as many. An amount holds
    only if no backlog grows; a trial that is too short to tell is run again for longer.

    The bottleneck is a resource of one validator. It is confirmed only if doubling it moves the
    knee; otherwise the next busiest resource is tried, up to three.

    The same command continues a search that ended early. Exits with 0 if the scenario holds as it
    stands.
    """
    from sim.search.capacity.resources import RESOURCES
    from sim.search.capacity.search import CapacityRequest

    asked = workers_of(workers, scheduler, time_limit, attempts)
    resource = next((name for name in RESOURCES if name == of), None)
    if resource is None:
        raise UsageError(f"--of {of}: one of {', '.join(RESOURCES)}")
    loaded = load(scenario, set_)
    plan = CapacityRequest(
        of=resource,
        replicates=replicates,
        duration_ns=_trial_ns(duration, loaded.duration_ns),
        precision_ppm=round(precision * 10_000),
    )
    return _search(scenario, loaded, plan, out, asked)


def _search(
    scenario: str, loaded: Scenario, plan: CapacityRequest, out: Path, workers: WorkerPool
) -> int:
    """Search the knee, print the page, return the exit code."""
    from sim.search.capacity.resources import Unworkable
    from sim.search.capacity.search import Interrupted, SearchCallbacks, measure_capacity
    from sim.study.workers import ExecutorLost

    screen = console()
    print_found(screen, scenario)
    try:
        # Where no line can move, one for each trial is enough.
        moves = screen.is_terminal and not screen.is_dumb_terminal
        with study_progress(screen) if moves else nullcontext(StudyStatus()) as progress:
            found = measure_capacity(
                loaded,
                plan,
                out,
                workers=workers,
                callbacks=SearchCallbacks(
                    started=screen.out,
                    tried=lambda trial: _print_trial(screen, trial, plan),
                    trying=progress.trying,
                    progress=progress,
                ),
            )
    except Unworkable as error:
        raise UsageError(f"{label(find(scenario))}: {error}") from None
    except ExecutorLost as error:
        raise UsageError(f"{error}; the same command goes on") from None
    except Interrupted as error:
        print_error(f"creto-sim: interrupted; the same command goes on with what {error} has")
        return INTERRUPTED
    show(screen, found)
    _draw(screen, found)
    screen.out(found.path)
    own = found.trial(found.own)
    if own is None or own.verdict in ("inconclusive", "not tested"):
        return INCONCLUSIVE
    return MET if own.held else FAILED


def _trial_ns(text: str | None, own_ns: int) -> int:
    """Return the simulated time of a trial; without the option, that of the scenario."""
    from sim.settings.quantities import DURATION

    if text is None:
        return own_ns
    asked = duration_ns("--duration", text)
    if not 100_000_000 <= asked <= own_ns:
        raise UsageError(
            f"--duration {text}: from 100 ms to the scenario's own {DURATION.format(own_ns)}; "
            "for longer trials, --set duration='...'"
        )
    return asked


def _print_trial(screen: Console, trial: Trial, plan: CapacityRequest) -> None:
    """Print the result of a trial."""
    from sim.search.capacity.resources import amount_text

    words = amount_text(plan.of, trial.amount)
    if trial.setting:
        words += f" with {trial.setting} doubled"
    why = "" if trial.held else f": {'; '.join(trial.missed[:_MISSED])}"
    print_hanging(screen, "  ", f"{words}: {trial.verdict}{why}", "dim")


def show(screen: Console, found: Capacity) -> None:
    """Print the page: knee, headroom, bottleneck, relief, stations, extrapolation."""
    from sim.settings.quantities import DURATION

    plan = found.plan
    runs = f"{plural(plan.replicates, 'run')} of {DURATION.format(plan.duration_ns)} a trial"
    screen.print(Text(f"{found.scenario.title}: {plan.of}, {runs}", style="bold"))
    facts = Table.grid(padding=(0, 2))
    facts.add_column(no_wrap=True, style="dim")
    facts.add_column()
    for name, text in _facts(found):
        facts.add_row(name, Text(text))
    screen.print(facts)
    _print_stations(screen, found)
    _print_forecasts(screen, found)


def _facts(found: Capacity) -> list[tuple[str, str]]:
    """Return (name, text) of what the search found."""
    from sim.search.capacity.resources import amount_text, grows

    of, edge = found.plan.of, found.bracket
    facts = []
    if edge.held is not None and edge.failed is not None:
        held, failed = amount_text(of, edge.held), amount_text(of, edge.failed)
        facts.append(("knee", f"{held} holds, {failed} does not"))
    elif edge.held is not None:
        bound = "at least" if grows(of) else "at most"
        facts.append(("knee", f"{bound} {amount_text(of, edge.held)} holds: {edge.why}"))
    else:
        facts.append(("knee", f"nothing held: {edge.why}"))
    own = amount_text(of, found.own)
    if found.headroom is not None:
        more = "at least " if edge.failed is None else ""
        facts.append(("headroom", f"{more}{found.headroom * 100:+.0f} % of the scenario's {own}"))
    failed_trial = found.trial(edge.failed)
    if failed_trial is not None:
        facts.append(("fails by", "; ".join(failed_trial.missed[:_MISSED])))
    facts += _bottleneck(found)
    if found.set_aside:
        facts.append(("set aside", f"{'; '.join(found.set_aside)} (shorter than the scenario)"))
    facts += [("odd", f"{amount_text(of, t.amount)} missed below the knee") for t in found.odd]
    return facts


def _bottleneck(found: Capacity) -> Iterator[tuple[str, str]]:
    """Yield the bottleneck, each resource that was ruled out, and what relieving them changed."""
    if found.bottleneck is None:
        return
    if found.confirmed:
        yield "bottleneck", found.bottleneck.description
        yield "confirmed", _relief(found, found.reliefs[-1])
    elif found.bracket.failed is None:
        yield "bottleneck", "unknown, because no trial failed"
        yield "busiest", found.bottleneck.description
    else:
        yield "bottleneck", "none confirmed: no relief that was tried moved the knee"
    for each in found.reliefs:
        if not each.moved:
            label = "not tried" if each.bracket.why else "ruled out"
            yield label, f"{each.load.description}; {_relief(found, each)}"


def _relief(found: Capacity, relieved: Relieved) -> str:
    """Describe how doubling one resource moved the knee."""
    from sim.search.capacity.resources import amount_text, grows

    relief, old, new, of = relieved.relief, found.bracket, relieved.bracket, found.plan.of
    if not relieved.moved and new.why:
        return new.why
    step = f"raising {relief.setting} from {relief.before} to {relief.after}"
    if not relieved.moved or new.held is None:
        return f"{step} does not move the knee"
    bound = "" if new.failed is not None else "at least " if grows(of) else "at most "
    gain = ""
    if old.held is not None:
        gain = f" ({(new.held / old.held - 1) * 100:+.0f} %)"
    return f"{step} moves the knee to {bound}{amount_text(of, new.held)}{gain}"


def _print_stations(screen: Console, found: Capacity) -> None:
    """Print sustained utilisation by class at a few amounts, the knee among them."""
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
    if not forecasts:
        return
    words = {each.figure: each.figure.replace("_", " ") for each in forecasts}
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
        f"run: up to {first.run_up_to:,} agents, {first.line.n} runs that held; beyond, the line "
        f"through them, ± half of its {percent(first.value.confidence)} prediction interval. "
        "A station above 100 % must be that many times larger; what is not linear is not in it."
    )
    if found.plan.of == "load":
        note += " Agents: as many as would offer that load at the scenario's rates a head."
    if flat:
        note += f" Without a clear rise: {'; '.join(flat)}."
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


def _draw(screen: Console, found: Capacity) -> None:
    try:
        from sim.plots.style import save_figure
        from sim.search.capacity.plot import draw

        files = save_figure(draw(found), found.path, "capacity")
    except ModuleNotFoundError as error:
        screen.out(f"no picture: {error}")
        return
    for file in files:
        screen.out(f"wrote {file}")
