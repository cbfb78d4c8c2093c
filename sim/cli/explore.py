"""The command `explore`: try every schedule of a few faults in a small network."""

from __future__ import annotations

import os
import time
from functools import lru_cache
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console
from rich.table import Table
from rich.text import Text

from sim.cli.exit_codes import (
    FAILED,
    INCONCLUSIVE,
    INTERRUPTED,
    MET,
    UsageError,
    command_line,
    invocation,
    with_exit_code,
)
from sim.cli.scenarios import parts_of
from sim.cli.terminal import console, join, plural
from sim.compiled.cache import SWITCH
from sim.study.progress import live_line

if TYPE_CHECKING:
    from sim.search.explore.network import SmallNetwork
    from sim.search.explore.search import Exploration

app = typer.Typer()

Paced = Annotated[
    bool, typer.Option("--paced", help="Leaders wait for a timer before they propose.")
]
Monitored = Annotated[
    bool,
    typer.Option("--monitors", help="Also check each schedule with all monitors (far slower)."),
]
EpochBlocks = Annotated[
    int | None,
    typer.Option(min=3, max=11, help="Blocks per epoch of core; must be less than --views."),
]
ProtocolName = Annotated[
    str, typer.Argument(help="Protocol: core, pbft, ..., FILE.py:Class, or a scenario file.")
]
Views = Annotated[
    int,
    typer.Option(
        min=1, max=12, help="Inject faults for the time that this many fault-free views take."
    ),
]
Minutes = Annotated[
    float | None, typer.Option(min=0.01, help="Time limit. Default: none, or 1 with --random.")
]
Seed = Annotated[int, typer.Option(min=0, help="Seed for the order of leaders and for --random.")]


@app.command(epilog="Example: creto-sim explore pbft --faults 1")
@with_exit_code
def explore(
    protocol: ProtocolName = "core",
    nodes: Annotated[int, typer.Option(min=4, max=7, help="Number of validators.")] = 4,
    faults: Annotated[int, typer.Option(min=0, max=20, help="Most faults per schedule.")] = 2,
    views: Views = 3,
    random: Annotated[
        bool, typer.Option("--random", help="Try random schedules instead of all.")
    ] = False,
    paced: Paced = False,
    monitors: Monitored = False,
    epoch_blocks: EpochBlocks = None,
    minutes: Minutes = None,
    seed: Seed = 1,
    out: Annotated[Path, typer.Option(metavar="DIR", help="Folder for a counterexample.")] = Path(
        "results/explore"
    ),
) -> int:
    """Try every schedule of a few faults in a small network, shortest first.

    The faults are partitions, restarts, crashes, early timers and Byzantine actions. The search
    checks whether conflicting blocks become final, and whether the network stalls after it has
    healed. One fault takes seconds, two take a minute, and three take up to an hour. The exit code
    is 1 if there is a counterexample, which is shown as text and saved as a picture and a
    scenario. It is 3 if time or memory ran out.
    """
    if protocol.lower() in ("core", "creto") or not protocol.isalpha():
        os.environ[SWITCH] = "0"  # The search may pickle these, which needs interpreted classes.
    from sim.engine.run import graceful
    from sim.search.explore.network import SmallNetwork
    from sim.search.explore.search import Explorer

    screen, chosen = console(), parts_of(protocol)["protocol"]
    if epoch_blocks is not None:
        _check_epochs(chosen["kind"], epoch_blocks, views)
    try:
        network = SmallNetwork(
            chosen, nodes, views, seed, paced=paced, monitors=monitors, epoch_blocks=epoch_blocks
        )
    except ValueError as error:
        raise UsageError(f"{'--paced: ' * paced}{error}") from None
    screen.print(
        f"{nodes} validators, of which {network.tolerated} may be Byzantine or crash. Faults are "
        f"injected in rounds 1 to {network.last_fault}. Partitions and Byzantine behaviour end "
        f"after round {network.healed - 1}."
    )
    begun_s, cpu_s = time.monotonic(), time.process_time()
    end_s = begun_s + 60 * (minutes or (1 if random else float("inf")))
    with graceful() as stop:
        explorer = Explorer(network, lambda _: stop.requested or _is_spent(end_s))
        with live_line(screen, lambda: _line(explorer.found, network)):
            found = explorer.wander(faults) if random else explorer.exhaust(faults)
    screen.out(_counts(found, time.process_time() - cpu_s), style="dim")
    if found.broke:
        _show_counterexample(screen, network, found, out)
        return FAILED
    if random:
        screen.print(
            f"no counterexample among these random schedules of up to {plural(faults, 'fault')}"
        )
    elif found.complete == faults:
        screen.out(f"nothing up to {plural(faults, 'fault')}", style="bold green")
    else:
        why = "" if stop.requested or time.monotonic() > end_s else ": memory ran short"
        unfinished = f"the search with {plural(found.complete + 1, 'fault')} did not finish{why}"
        screen.print(join(_complete(found), unfinished, by="; "))
    done = random or found.complete == faults
    return INTERRUPTED if stop.requested else MET if done else INCONCLUSIVE


def _check_epochs(kind: str, blocks: int, views: int) -> None:
    """Raise UsageError unless an epoch of `blocks` blocks ends while faults are injected."""
    if kind != "creto":
        raise UsageError(f"--epoch-blocks is for core only: {kind} has no epochs")
    if views <= blocks:
        raise UsageError(
            f"--epoch-blocks {blocks} needs --views {blocks + 1} or more, "
            "so that an epoch ends while faults are injected"
        )


def _counts(found: Exploration, cpu_s: float) -> str:
    alarms = plural(found.false_alarms, "false alarm") if found.false_alarms else ""
    states = f"{found.states:,} states, {plural(found.healed, 'schedule')} completed"
    return join(states, alarms, f"{cpu_s:,.1f} s of CPU", by=", ")


def _is_spent(end_s: float) -> bool:
    now_s = time.monotonic()
    return now_s > end_s or _memory_is_short(int(now_s))


@lru_cache(maxsize=1)
def _memory_is_short(second: int) -> bool:
    """Return True if less than 5 % of the memory is available; checked once per `second`."""
    import psutil  # type: ignore[import-untyped]

    memory = psutil.virtual_memory()
    return bool(memory.available < memory.total // 20)


def _complete(found: Exploration) -> str:
    return f"nothing up to {plural(found.complete, 'fault')}" if found.complete >= 0 else ""


def _line(found: Exploration, network: SmallNetwork) -> str:
    depth = f"round {found.round} of {network.last_fault}"
    if not 0 < found.round <= network.last_fault:
        total = f" of {found.to_heal:,}" if found.to_heal else ""
        depth = f"{found.healed:,}{total} schedules completed"
    return join(f"{found.states:,} states", depth, _complete(found))


def _show_counterexample(
    screen: Console, network: SmallNetwork, found: Exploration, out: Path
) -> None:
    """Print a counterexample, save it as a scenario, run that scenario, and draw the run."""
    from sim.engine.run import run
    from sim.plots.style import save_figure
    from sim.record.runs import open_run
    from sim.search.explore.counterexample import HEADLINES, Telling
    from sim.search.explore.watched import STANDSTILL

    told = Telling(network, found.story)
    screen.print(f"{plural(len(found.story), 'fault')}: {HEADLINES[told.broke]}", style="bold red")
    story, before = Table("round", "validators: event", box=None, pad_edge=False), 0
    for number, is_fault, text in told.lines:
        line = Text(f"! {text}", "bold") if is_fault else Text(text)
        story.add_row(f"{number:>5}" * (number != before), line)
        before = number
    screen.print(story)
    if told.broke == STANDSTILL:
        screen.print(f"No further block becomes final. At the end, {told.standing()}.")
    for breach in told.breaches:
        screen.print(Text(breach.text))
    name = f"{network.protocol['kind'].rpartition(':')[2].lower()}_{told.broke}"
    names = (name + f"_{number}" * (number > 1) for number in count(1))
    name = next(each for each in names if not (out / f"{each}.yaml").exists())
    told.save(file := out / f"{name}.yaml")
    outcome = run(file, out, command=invocation())
    screen.out(f"{command_line('run', file)} repeats it: {outcome.verdict.outcome}")
    try:
        figure = told.figure(open_run(outcome.path))
    except ModuleNotFoundError as error:
        screen.out(f"no picture: {error}")
        return
    for picture in save_figure(figure, out, name, png=True):
        screen.out(f"wrote {picture}")
