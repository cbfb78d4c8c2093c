"""The command `live`: run a scenario as real processes, and compare it with its simulation."""

from __future__ import annotations

import time
from collections.abc import Iterator
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console

from sim.cli import options
from sim.cli.exit_codes import (
    FAILED,
    INCONCLUSIVE,
    MET,
    USAGE,
    UsageError,
    command_line,
    print_error,
    with_exit_code,
)
from sim.cli.scenarios import load
from sim.cli.terminal import amount, console, figures, plural, table
from sim.study.progress import live_line

if TYPE_CHECKING:
    from sim.live.comparison import SideBySide

app = typer.Typer()
_BUSY = 0.15


class LinkMode(StrEnum):
    EMULATED = "emulated"
    NONE = "none"
    REAL = "real"


Links = Annotated[
    LinkMode,
    typer.Option(
        metavar="HOW",
        help="Where the scenario's link delays apply. emulated: in the processes and in the "
        "simulation. none: in neither. real: only in the simulation, for machines whose own "
        "links have these delays.",
    ),
]
Hosts = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        help="File with one line per machine: its address, then the command that starts Python "
        "there. Default: this machine, on loopback.",
    ),
]


@app.command(epilog="Example: creto-sim live live --set protocol.kind=pbft")
@with_exit_code
def live(
    scenario: options.ScenarioFile,
    set_: options.Overrides = None,
    seed: options.Seed = None,
    links: Links = LinkMode.EMULATED,
    hosts: Hosts = None,
    save: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Save the scenario with the measured process costs."),
    ] = None,
) -> int:
    """Run a scenario as real processes, and compare the results with its simulation.

    Each validator is a process with real sockets and signatures, and runs for the duration of the
    scenario. The exit code is 1 if the processes commit conflicting blocks, and 3 if they commit
    none or lose messages at a limit.
    """
    from sim.live.comparison import compare, without_links
    from sim.live.plan import LiveError, LivePlan, Machine, read_machines
    from sim.scenario.own import seen_from
    from sim.settings.document import written
    from sim.settings.fields import to_plain

    screen, loaded = console(), load(scenario, set_, seed)
    if save and (save.exists() or not save.parent.is_dir()):
        raise UsageError(f"--save {save}: name a new file in a folder that exists")
    if links is LinkMode.REAL and not hosts:
        raise UsageError("--links real: name the machines with --hosts")
    loaded = without_links(loaded) if links is LinkMode.NONE else loaded
    phases = [("starting processes", 0, 0)]

    def line() -> str:
        name, length_ns, began_ns = phases[-1]
        done_s = min(length_ns, time.monotonic_ns() - began_ns) / 1e9
        return f"{name}: {done_s:.0f} of {length_ns / 1e9:g} s" if length_ns else name

    try:
        machines = read_machines(hosts) if hosts else (Machine(),)
        plan = LivePlan(loaded, machines[: loaded.validators.count], links is LinkMode.EMULATED)
        with live_line(screen, line):
            both = compare(plan, lambda name, ns: phases.append((name, ns, time.monotonic_ns())))
    except LiveError as error:
        for reason in str(error).splitlines():
            print_error(f"creto-sim: {reason}")
        return USAGE
    if both.conflict is not None:
        screen.print(
            f"real validators committed conflicting blocks at height {both.conflict}",
            style="bold red",
        )
        screen.print("Use creto-sim run or explore to look for this conflict in a simulation.")
        return FAILED
    _print(screen, both, links)
    for warning in _warnings(both):
        screen.print(f"warning: {warning}", style="yellow")
    if save:
        save.write_text(written(seen_from(save.parent, to_plain(both.twin))), encoding="utf-8")
        screen.out(f"{command_line('run', save)} repeats the column `simulated`")
    return MET if both.blocks and not both.refused else INCONCLUSIVE


def _warnings(both: SideBySide) -> Iterator[str]:
    if not both.blocks:
        yield "the real validators committed nothing"
    if lost := [each for each in both.twin.fallen_away() if not each.startswith("expect")]:
        yield f"the run ended too early for {', '.join(lost)}"
    if both.others > _BUSY:
        yield f"other programs took {both.others:.0%} of the CPU, which may distort the real run"
    for reason, count in both.refused.items():
        remedy = "; a frame holds at most 32 MiB, so lower consensus.max_block_transactions"
        lost_frames = f"{plural(count, 'real message')} lost ({reason}), unlike in the simulation"
        yield lost_frames + remedy * (reason == "too_large")


def _cell(value: float | None, unit: str) -> str:
    from sim.settings.quantities import AtLeast

    return "none" if value is None else "> " * isinstance(value, AtLeast) + amount(value, unit, 3)


def _print(screen: Console, both: SideBySide, links: LinkMode) -> None:
    from sim.settings.fields import to_plain

    validators = both.twin.validators
    costs = to_plain(validators.process)
    cores = plural(min(costs.pop("cores"), validators.count), "core")
    screen.print(both.twin.title, style="bold")
    size = f"{validators.count} processes on {cores}, {amount(both.twin.duration_ns, 'ns')}"
    screen.print(f"{both.twin.protocol.kind}, {size}, links: {links}")
    steps = table("pilot run", *figures(*costs))
    steps.add_row("time per step", *("none" if each[0] == "0" else each for each in costs.values()))
    screen.print(steps)
    shown = table("", *figures("real", "simulated", "ratio", "paced", "ratio"))
    for (name, unit), real in both.real.items():
        cells = [_cell(real, unit)]
        for model in (both.simulated, both.paced):
            ratio = both.ratio((name, unit), paced=model is both.paced)
            cells += [_cell(model[name, unit], unit), "" if ratio is None else f"{ratio:.2f}"]
        shown.add_row(name, *cells)
    screen.print(shown)
    screen.print(
        "ratio: real / simulated. paced: simulated at the real cores' varying speed.", style="dim"
    )
    if both.blocks:
        screen.print(f"real validators committed {plural(both.blocks, 'block')}, without conflict")
