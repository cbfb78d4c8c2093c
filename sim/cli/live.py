"""The command `live`: run validators as real processes, and compare them with a simulation."""

from __future__ import annotations

import logging
import os
import signal
import sys
import time
from collections.abc import Iterator
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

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
    invocation,
    print_error,
    with_exit_code,
)
from sim.cli.scenarios import find, load
from sim.cli.terminal import amount, console, figures, plural, table
from sim.study.progress import live_line

if TYPE_CHECKING:
    from sim.live.comparison import SideBySide
    from sim.scenario.model import Scenario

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
Save = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="Save the scenario with the measured process costs."),
]
_DEPLOYED = "One validator per process"


def _deployed(metavar: str, text: str) -> Any:
    return typer.Option(metavar=metavar, help=text, rich_help_panel=_DEPLOYED)


Validator = Annotated[
    str | None,
    _deployed(
        "N", "Run only this validator, until SIGTERM or Ctrl-C. Give its number, or its host."
    ),
]
Peers = Annotated[
    Path | None,
    _deployed(
        "FILE",
        "File with one line per validator: HOST or HOST:PORT. Default: all on loopback, with "
        "ports from 7000 on, and metrics from 9464 on.",
    ),
]
Listen = Annotated[
    str | None, _deployed("ADDRESS", "Listen on this IP address. Default: 127.0.0.1.")
]
Data = Annotated[
    Path | None,
    _deployed(
        "DIR", "Folder for the validator's state and record. Default: validators/SCENARIO/N."
    ),
]
Collect = Annotated[
    Path | None,
    _deployed("DIR", "Turn the validators' records below this folder into a run, for `compare`."),
]
Out = Annotated[Path | None, _deployed("DIR", "Folder for the collected run. Default: results.")]


@app.command(epilog="Example: creto-sim live live --set protocol.kind=pbft")
@with_exit_code
def live(
    scenario: options.ScenarioFile,
    set_: options.Overrides = None,
    seed: options.Seed = None,
    links: Links = LinkMode.EMULATED,
    hosts: Hosts = None,
    save: Save = None,
    validator: Validator = None,
    peers: Peers = None,
    listen: Listen = None,
    data: Data = None,
    collect: Collect = None,
    out: Out = None,
) -> int:
    """Run a scenario as real processes, and compare the results with its simulation.

    Each validator is a process with real sockets and signatures, and runs for the duration of the
    scenario. The exit code is 1 if the processes commit conflicting blocks, and 3 if they commit
    none or lose messages at a limit.

    With --validator, this process is one validator of a deployed network. It keeps its state on
    disk, and serves /metrics, /healthz and /readyz. It is a test bed: its keys follow from the
    seed.
    """
    from sim.live.plan import LiveError
    from sim.scenario.loading.load import load_scenario

    if os.name != "posix":
        raise UsageError("real processes need Linux or macOS")
    mode = "--validator" if validator is not None else collect and "--collect"
    by_mode: dict[str | None, dict[str, object]] = {
        None: {"--links": links is not LinkMode.EMULATED or None, "--hosts": hosts, "--save": save},
        "--validator": {"--peers": peers, "--listen": listen, "--data": data},
        "--collect": {"--collect": collect, "--out": out},
    }
    for needed, given in by_mode.items():
        if needed != mode and (names := ", ".join(name for name in given if given[name])):
            raise UsageError(f"{names}: " + (f"not with {mode}" if mode else f"only with {needed}"))
    # `load` also estimates a simulation's memory, for which it imports Numba.
    loaded = load_scenario(find(scenario), set_ or (), seed) if mode else load(scenario, set_, seed)
    try:
        if validator is not None:
            return _serve(loaded, validator, peers, listen, data)
        if collect is not None:
            return _collect(loaded, collect, out or Path("results"))
        return _compare(loaded, links, hosts, save)
    except LiveError as error:
        for reason in str(error).splitlines():
            print_error(f"creto-sim: {reason}")
        return USAGE


def _serve(
    scenario: Scenario, name: str, file: Path | None, listen: str | None, data: Path | None
) -> int:
    # The first process of a container ignores SIGTERM unless it has a handler.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(MET))
    from sim.live import service
    from sim.live.deployed import addresses, number_of

    peers = addresses(scenario, file)
    me = number_of(name, peers)
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter("%(asctime)s %(message)s", "%Y-%m-%dT%H:%M:%S%z"))
    service.log.handlers, service.log.propagate = [handler], False
    service.log.setLevel(logging.INFO)
    service.serve(scenario, me, peers, data or Path("validators", scenario.name, str(me)), listen)
    return MET


def _collect(scenario: Scenario, folder: Path, out: Path) -> int:
    from sim.live.collect import collect

    outcome, screen = collect(scenario, folder, out, invocation()), console()
    covered_ns = outcome.results[0].simulated_ns
    screen.print(scenario.title, style="bold")
    size = plural(scenario.validators.count, "real validator")
    screen.print(f"{size}, recorded for {amount(covered_ns, 'ns')}")
    for line in outcome.verdict.lines:
        screen.print(str(line), style=None if line.outcome == "met" else "bold red")
    screen.out(f"wrote {outcome.path}")
    screen.out("to set it beside a simulation of the same scenario and length:")
    again = ("--set", f"name={scenario.name[:50]}-simulated", "--out", out)
    screen.out(f"  {command_line('run', outcome.path / 'scenario.yaml', *again)}")
    simulated = out / f"{scenario.name[:50]}-simulated" / "latest"
    screen.out(f"  {command_line('compare', simulated, outcome.path)}")
    return outcome.exit_code


def _compare(loaded: Scenario, links: LinkMode, hosts: Path | None, save: Path | None) -> int:
    from sim.live.comparison import compare, without_links
    from sim.live.plan import LiveHost, LivePlan, read_machines
    from sim.scenario.loading.own import seen_from
    from sim.settings.document import written
    from sim.settings.fields import to_plain

    screen = console()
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

    machines = read_machines(hosts) if hosts else (LiveHost(),)
    plan = LivePlan(loaded, machines[: loaded.validators.count], links is LinkMode.EMULATED)
    with live_line(screen, line):
        both = compare(plan, lambda name, ns: phases.append((name, ns, time.monotonic_ns())))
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

    return (
        "none"
        if value is None
        else ("> " if isinstance(value, AtLeast) else "") + amount(value, unit, 3)
    )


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
