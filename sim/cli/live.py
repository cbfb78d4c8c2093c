"""The command `live`: run validators as real processes, and compare them with a simulation."""

from __future__ import annotations

import logging
import os
import signal
import sys
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from sim.analysis.formatting import amount, plural
from sim.cli import options
from sim.cli.answers import answer
from sim.cli.consent import with_trust_option
from sim.cli.exit_codes import MET, USAGE, UsageError, invocation, print_error, with_exit_code
from sim.cli.scenarios import find, load
from sim.cli.terminal import console
from sim.escapes import command_line

if TYPE_CHECKING:
    from sim.scenario.model import Scenario

app = typer.Typer()


class LinkMode(StrEnum):
    EMULATED = "emulated"
    NONE = "none"
    REAL = "real"


Links = Annotated[
    LinkMode,
    typer.Option(
        metavar="HOW",
        help="Where the scenario's link delays apply. emulated: in both the processes and the "
        "simulation; none: in neither; real: only in the simulation, for machines whose links "
        "already have these delays.",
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


def _option(metavar: str, text: str) -> Any:
    return typer.Option(metavar=metavar, help=text, rich_help_panel=_DEPLOYED)


Validator = Annotated[
    str | None,
    _option("N", "Run only this validator, until SIGTERM or Ctrl-C. Give its number, or its host."),
]
Peers = Annotated[
    Path | None,
    _option(
        "FILE",
        "File with one line per validator: HOST or HOST:PORT. Default: all on loopback, with "
        "ports starting at 7000 and metrics ports at 9464.",
    ),
]
Listen = Annotated[str | None, _option("ADDRESS", "Listen on this IP address. Default: 127.0.0.1.")]
Data = Annotated[
    Path | None,
    _option("DIR", "Folder for the validator's state and record. Default: validators/SCENARIO/N."),
]
Collect = Annotated[
    Path | None,
    _option("DIR", "Merge the validators' records in this folder into a run, for `compare`."),
]
Out = Annotated[
    Path | None, typer.Option(metavar="DIR", help="Folder for the results. Default: results.")
]


@app.command(epilog="Example: creto-sim live live --set protocol.kind=pbft")
@with_exit_code
@with_trust_option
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
    csv: options.Csv = False,
    json: options.Json = False,
) -> int:
    """Run a scenario as real processes and compare the results with its simulation.

    Each validator runs as a process with real sockets and signatures for the scenario's duration.
    Exits with 1 if the processes commit conflicting blocks, and with 3 if they commit none or drop
    messages because they hit a limit.

    With --validator, this process runs one validator of a deployed network, keeps its state on disk
    and serves /metrics, /healthz and /readyz. Use it only as a testbed, because its keys are
    derived from the seed.
    """
    from sim.live.plan import LiveError
    from sim.scenario.loading.load import load_scenario

    if os.name != "posix":
        raise UsageError("real processes require Linux or macOS")
    mode = "--validator" if validator is not None else collect and "--collect"
    by_mode: dict[str | None, dict[str, object]] = {
        None: {"--links": links is not LinkMode.EMULATED or None, "--hosts": hosts, "--save": save},
        "--validator": {"--peers": peers, "--listen": listen, "--data": data},
        "--collect": {"--collect": collect},
    }
    by_mode[None] |= {"--csv": csv, "--json": json}
    by_mode[None if mode is None else "--collect"]["--out"] = out
    for needed, given in by_mode.items():
        if needed != mode and (names := ", ".join(name for name in given if given[name])):
            rule = f"not allowed with {mode}" if mode else f"only allowed with {needed}"
            raise UsageError(f"{names}: {rule}")
    # `load` also estimates a simulation's memory, which a single validator does not need.
    loaded = load_scenario(find(scenario), set_ or (), seed) if mode else load(scenario, set_, seed)
    try:
        if validator is not None:
            return _serve_validator(loaded, validator, peers, listen, data)
        if collect is not None:
            return _collect_records(loaded, collect, out or Path("results"))
        from sim.api.experiments import run_live

        asked: dict[str, Any] = {"links": links.value, "hosts": hosts, "save": save}
        return answer(run_live, loaded, out=out or "results", csv=csv, json=json, **asked)
    except LiveError as error:
        for reason in str(error).splitlines():
            print_error(f"creto-sim: {reason}")
        return USAGE


def _serve_validator(
    scenario: Scenario, name: str, file: Path | None, listen: str | None, data: Path | None
) -> int:
    """Run one real validator in this process until it is stopped, and return the exit code."""
    # The first process of a container ignores SIGTERM unless it has a handler.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(MET))
    from sim.live import service
    from sim.live.deployed import addresses, number_of

    peers = addresses(scenario, file)
    me = number_of(name, peers)
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter("%(asctime)s %(message)s", "%Y-%m-%dT%H:%M:%S%z"))
    service.log.handlers = [handler]
    service.log.propagate = False
    service.log.setLevel(logging.INFO)
    service.serve(scenario, me, peers, data or Path("validators", scenario.name, str(me)), listen)
    return MET


def _collect_records(scenario: Scenario, folder: Path, out: Path) -> int:
    """Merge real validators' records into a run, print its verdict, and return its exit code."""
    from sim.live.collect import collect

    outcome = collect(scenario, folder, out, invocation())
    screen = console()
    covered_ns = outcome.results[0].simulated_ns
    screen.print(scenario.title, style="bold")
    size = plural(scenario.validators.count, "real validator")
    screen.print(f"{size}, recorded for {amount(covered_ns, 'ns')}")
    for line in outcome.verdict.lines:
        screen.print(str(line), style=None if line.outcome == "met" else "bold red")
    screen.out(f"wrote {outcome.path}")
    screen.out("to compare it with a simulation of the same scenario and duration:")
    again = ("--set", f"name={scenario.name[:50]}-simulated", "--out", out)
    screen.out(f"  {command_line('run', outcome.path / 'scenario.yaml', *again)}")
    simulated = out / f"{scenario.name[:50]}-simulated" / "latest"
    screen.out(f"  {command_line('compare', simulated, outcome.path)}")
    return outcome.exit_code
