"""The command `explore`: search a small network for schedules of faults that break a protocol."""

from __future__ import annotations

import time
from functools import lru_cache
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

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
from sim.compiled.finder import prefer_interpreted
from sim.study.progress import live_line

if TYPE_CHECKING:
    from sim.search.explore.counterexample import Telling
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
    float | None,
    typer.Option(
        min=0.01,
        help="Time limit, which all strategies share unless an option selects one. Default: none, "
        "or 1 with --random.",
    ),
]
Seed = Annotated[
    int, typer.Option(min=0, help="Seed for the order of leaders and for drawn schedules.")
]
Nodes = Annotated[
    int,
    typer.Option(min=4, max=7, help="Number of validators. If not given, --minutes tries several."),
]
Jobs = Annotated[
    int | None,
    typer.Option(min=1, help="Cores to use when all strategies share --minutes. Default: all."),
]
_OF_ONE_STRATEGY = ("faults", "views", "random", "monitors", "epoch_blocks")
"""The options that select the exhaustive or the random search alone."""
SYMMETRIC = ("hotstuff", "pbft", "simplex", "streamlet", "tendermint")
"""The shipped protocols whose validators the exhaustive search can copy even if they are compiled.
They are named here, because importing a protocol to ask it would load the machine code."""


@app.command(epilog="Example: creto-sim explore pbft --minutes 2")
@with_exit_code
def explore(
    context: typer.Context,
    protocol: ProtocolName = "core",
    minutes: Minutes = None,
    nodes: Nodes = 4,
    faults: Annotated[int, typer.Option(min=0, max=20, help="Most faults per schedule.")] = 2,
    views: Views = 3,
    random: Annotated[
        bool, typer.Option("--random", help="Try random schedules instead of all.")
    ] = False,
    paced: Paced = False,
    monitors: Monitored = False,
    epoch_blocks: EpochBlocks = None,
    seed: Seed = 1,
    jobs: Jobs = None,
    out: Annotated[Path, typer.Option(metavar="DIR", help="Folder for a counterexample.")] = Path(
        "results/explore"
    ),
) -> int:
    """Search a protocol for forks, stalls and livelocks in a small network.

    Start with --minutes 2. That time is divided among four strategies on all cores: exhaustive,
    random, timed by the protocol's events, and guided by new states. The faults are partitions,
    lost and late messages, restarts, crashes, early timers and Byzantine validators, as far as the
    protocol claims to tolerate them.

    Without --minutes, or with --faults, --views, --monitors or --epoch-blocks, the search tries
    every schedule of a few faults, shortest first. One fault takes seconds, two take a minute, and
    three take up to an hour.

    The exit code is 1 if there is a counterexample, which is shown as text and saved as a picture
    and a scenario. It is 3 if the time ended before the first schedule, or if the exhaustive
    search alone ran out of time or memory.
    """
    given = {name for name in context.params if _is_given(context, name)}
    is_portfolio = minutes is not None and given.isdisjoint(_OF_ONE_STRATEGY)
    if jobs is not None and not is_portfolio:
        raise UsageError("--jobs needs --minutes, without an option that selects one strategy")
    if protocol.lower() not in SYMMETRIC:
        prefer_interpreted()
    chosen = parts_of(protocol)["protocol"]
    if minutes is not None and is_portfolio:
        size = nodes if "nodes" in given else None
        return _with_all(chosen, minutes, out, seed=seed, nodes=size, paced=paced, workers=jobs)
    from sim.search.explore.network import SmallNetwork

    if epoch_blocks is not None:
        _check_epochs(chosen["kind"], epoch_blocks, views)
    try:
        network = SmallNetwork(
            chosen, nodes, views, seed, paced=paced, monitors=monitors, epoch_blocks=epoch_blocks
        )
    except ValueError as error:
        raise UsageError(f"{'--paced: ' if paced else ''}{error}") from None
    return _with_one(network, faults, minutes or (1 if random else inf), out, random=random)


def _is_given(context: typer.Context, name: str) -> bool:
    source = context.get_parameter_source(name)
    return source is not None and source.name != "DEFAULT"


def _with_all(protocol: dict[str, Any], minutes: float, out: Path, **options: Any) -> int:
    """Search with all strategies, print the verdict, and return the exit code."""
    from sim.search.explore.portfolio import explore as search
    from sim.search.explore.result import model_text

    screen = console()
    try:
        found = search(protocol, minutes, progress=screen, **options)
    except ValueError as error:
        raise UsageError(f"{'--paced: ' if options['paced'] else ''}{error}") from None
    screen.print(model_text(found.model))
    screen.print(found.effort())
    if found.counterexample is not None:
        _show_counterexample(screen, found.counterexample, out)
        return FAILED
    screen.out(found.headline(), style="bold green" if found.schedules else "bold")
    for line in found.coverage():
        screen.print(Text(line))
    return INTERRUPTED if found.interrupted else MET if found.schedules else INCONCLUSIVE


def _with_one(
    network: SmallNetwork, faults: int, minutes: float, out: Path, *, random: bool
) -> int:
    """Search exhaustively or at random, print the verdict, and return the exit code."""
    from sim.engine.stopping import graceful
    from sim.search.explore.counterexample import Telling
    from sim.search.explore.result import NO_PROOF
    from sim.search.explore.search import Explorer, can_copy

    if not random and not can_copy(network):
        raise UsageError(f"the exhaustive search cannot copy compiled validators: set {SWITCH}=0")
    screen, faulty = console(), "be Byzantine or crash" if network.model.byzantine else "crash"
    screen.print(
        f"{network.size} validators, of which {network.tolerated} may {faulty}. Faults are "
        f"injected in rounds 1 to {network.last_fault}, and all but crashes end after round "
        f"{network.healed - 1}."
    )
    cpu_s, end_s = time.process_time(), time.monotonic() + 60 * minutes
    with graceful() as stop:
        explorer = Explorer(network, lambda _: stop.requested or _is_spent(end_s))
        with live_line(screen, lambda: _line(explorer.found, network)):
            found = explorer.wander(faults) if random else explorer.exhaust(faults)
    screen.out(_counts(found, time.process_time() - cpu_s), style="dim")
    if found.broke:
        _show_counterexample(screen, Telling(network, found.story), out)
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
    screen.print(
        f"{NO_PROOF}, timed by the protocol's events, and often false view changes. "
        "`--minutes 2`, with no other option, searches for those."
    )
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


def _show_counterexample(screen: Console, told: Telling, out: Path) -> None:
    """Print a counterexample, and save it as a scenario and a picture."""
    screen.print(told.headline(), style="bold red")
    story, before = Table("round", "validators: event", box=None, pad_edge=False), 0
    for number, is_fault, text in told.lines:
        line = Text(f"! {text}", "bold") if is_fault else Text(text)
        story.add_row((f"{number:>5}" if number != before else ""), line)
        before = number
    screen.print(story)
    for sentence in told.conclusion():
        screen.print(Text(sentence))
    (file, *pictures), outcome, no_picture = told.store(out, invocation())
    screen.out(f"{command_line('run', file)} repeats it: {outcome}")
    if no_picture:
        screen.out(f"no picture: {no_picture}")
    for picture in pictures:
        screen.out(f"wrote {picture}")
