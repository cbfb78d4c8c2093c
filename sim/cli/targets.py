"""The command that judges a network by the targets of the Phase 7 design."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

import sim
from sim.analysis.card import title_of
from sim.cli.answers import answer
from sim.cli.consent import NoCode, Trust, with_consent
from sim.cli.exit_codes import UsageError, with_exit_code
from sim.cli.options import (
    Csv,
    Json,
    Out,
    Overrides,
    Seed,
    WorkerCount,
    run_option,
    scenario_argument,
    scenario_option,
)
from sim.cli.scenarios import load

if TYPE_CHECKING:
    from sim.scenario.model import Scenario

app = typer.Typer()

_AS_DOCUMENTED = "phase7"
_LONGEST_TITLE = 100
"""A stored scenario with a longer title could not be read again."""
_Named = Annotated[
    str | None, scenario_argument(f"A scenario file or a built-in name. Default: {_AS_DOCUMENTED}.")
]
_Limits = Annotated[
    list[str] | None,
    typer.Option(
        "--limit",
        metavar="TARGET=LIMIT",
        help="Override a limit, or disable a target with `off`. May be repeated. The targets are "
        "agents, validators, agent_query, recovery_time, recovery_point, vote_weights, "
        "aggregation, fork_detection, compliance_query, message_routing, consensus_round, "
        "registry_read, registrations and registry_memory.",
    ),
]
_Topology = Annotated[str | None, scenario_option("Use this scenario for the outages and forks.")]
_SkipAgents = Annotated[
    bool,
    typer.Option("--skip-agents", help="Simulate no agents; only the chain has to recover."),
]
_DhtScenario = Annotated[
    str | None, scenario_option("A second scenario, which only adds measurements to the details.")
]


@app.command(epilog="Example: creto-sim targets phase7 --limit agent_query=100ms")
@with_exit_code
def targets(
    network: _Named = None,
    limit: _Limits = None,
    overrides: Overrides = None,
    seed: Seed = None,
    run: Annotated[Path | None, run_option("Evaluate this stored run.")] = None,
    out: Out = Path("results"),
    workers: WorkerCount = None,
    scenario: Annotated[str | None, scenario_option("The same as SCENARIO.", "--scenario")] = None,
    topology: _Topology = None,
    skip_agents: _SkipAgents = False,
    dht_scenario: _DhtScenario = None,
    dht_run: Annotated[Path | None, run_option("A stored run of the --dht-scenario.")] = None,
    trust: Trust = False,
    no_code: NoCode = False,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Check a network against the Phase 7 design targets or your own limits.

    Runs the scenario, simulates outages and forks, and benchmarks some operations on this machine.
    Prints one row per target and writes a report with the details and monthly cost. Exits with 1 if
    a target is missed, otherwise with 3 if one is inconclusive.
    """
    from sim.record.folder.runs import open_run

    skipped = skip_agents or None
    _only_one({"SCENARIO": network, "--scenario": scenario})
    _only_one({"SCENARIO": network, "--run": run})
    _only_one({"--run": run, "--skip-agents": skipped})
    _only_one({"--dht-run": dht_run, "--dht-scenario": dht_scenario, "--skip-agents": skipped})
    _only_one({"--run": run, "--set or --seed": overrides or seed})
    name = network or scenario or _AS_DOCUMENTED
    loaded = None if run else _load(name, overrides, seed)
    judged = open_run(run.resolve()) if run else loaded
    lost = load(topology) if topology else None
    if skip_agents and loaded is not None:
        lost = lost or replace(loaded, agents=None)
    second = load(dht_scenario) if dht_scenario else dht_run and open_run(dht_run.resolve())
    work = partial(
        answer,
        sim.targets,
        None if skip_agents else judged,
        second,
        topology=lost,
        limits=_parse_limits(limit or []),
        out=out,
        workers=workers,
        names=[] if run else [name],
        csv=csv,
        json=json,
    )
    return with_consent(work, trust, no_code)


def _load(name: str, overrides: list[str] | None, seed: int | None) -> Scenario:
    """Load a scenario. Its title heads a page for others, so it must not hide any overrides."""
    loaded = load(name, overrides, seed)
    if not overrides:
        return loaded
    suffix = " (modified)"
    return replace(loaded, title=title_of(loaded)[: _LONGEST_TITLE - len(suffix)] + suffix)


def _only_one(options: dict[str, object]) -> None:
    """Raise UsageError if several of some options are given."""
    given = [name for name, value in options.items() if value is not None]
    if given[1:]:
        raise UsageError(f"{given[0]} cannot be combined with {given[1]}")


def _parse_limits(texts: list[str]) -> dict[str, str]:
    """Parse `TARGET=LIMIT` options into a map with snake_case keys, or raise UsageError."""
    if wrong := [text for text in texts if "=" not in text]:
        raise UsageError(f"--limit {', '.join(wrong)}: expected TARGET=LIMIT, such as agents=50k")
    pairs = (text.partition("=") for text in texts)
    return {key.strip().lower().replace("-", "_"): value.strip() for key, _, value in pairs}
