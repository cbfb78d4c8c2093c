"""The fixed experiments. Each stores its data in a folder below `out`, and returns an `Answer`.

`workers`, `progress` and `budget` are those of every search: see `sim/docs/guide/long-runs.md`.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import polars as pl

from sim.answers.answer import Answer
from sim.answers.errors import Problem, Unworkable
from sim.answers.work import RESUMED, SearchProgress, Workers, folder_for
from sim.api.running import ScenarioLike
from sim.api.scenarios import load_scenario
from sim.experiments.live_card import live_answer
from sim.experiments.recovery import (
    SCOPES,
    by_name,
    lose_places,
    lose_region,
    recoveries,
    survivals_of,
)
from sim.experiments.recovery_card import recovery_answer
from sim.experiments.scorecard.catalogue import limits_of
from sim.experiments.targets import TOPOLOGY, check_targets
from sim.experiments.work import ExperimentWork
from sim.live import comparison
from sim.live.plan import LiveHost, LivePlan, read_machines, without_simulated_defaults
from sim.paths import user_path
from sim.record.folder.naming import fresh_folder
from sim.record.folder.runs import Run, open_run
from sim.record.folder.store import write_text
from sim.record.folder.stored_scenario import allowed_scenario
from sim.scenario.loading.own import seen_from
from sim.scenario.loading.received import admit
from sim.scenario.model import Scenario
from sim.settings.document import yaml_text
from sim.settings.fields import to_plain
from sim.settings.user_code.trust import trusting
from sim.settings.values import plain_arguments

__all__ = ["recovery", "run_live", "targets"]


def _below(**pairs: tuple[float, int]) -> list[Problem]:
    """Return a problem for each argument whose value is below its least one."""
    return [(n, f"{v}: must be at least {least}") for n, (v, least) in pairs.items() if v < least]


@plain_arguments
def recovery(
    *scenarios: ScenarioLike,
    draws: int = 2_000,
    runs: int = 0,
    out: str | os.PathLike[str] = "results/recovery",
    workers: Workers = None,
    progress: SearchProgress = None,
    budget: str | None = None,
) -> Answer:
    """Estimate how quickly networks recover from a zone, region or provider outage.

    See `sim.experiments.measure_recovery` for `draws` and the main frame. The "survival" frame
    shows the outcome with each location down or partitioned. `runs` region outages check the
    sampled times and fill the "simulated" frame. `values()["chosen"]` names the best topologies.
    """
    loaded = [load_scenario(each) for each in scenarios]
    problems = _below(draws=(draws, 1), runs=(runs, 0))
    problems += [] if loaded else ["at least one scenario is required"]
    with ExperimentWork(workers, progress, budget, problems) as work:
        work.begin_below("recovery", out, *loaded, draws=draws, runs=runs)
        named = by_name(loaded)
        jobs = [(scenario, scope) for scenario in named.values() for scope in SCOPES]
        results = iter(work.starmap(lose_places, jobs))
        survivals = {}
        drawn = []
        for name, scenario in named.items():
            survivals[name] = survivals_of(scenario, {scope: next(results) for scope in SCOPES})
            rows = recoveries(scenario, draws, survivals[name])
            drawn.append(rows.with_columns(scenario=pl.lit(name)))
        data = pl.concat(drawn)
        work.say(f"sampled {len(data):,} outages")
        asked = [(name, number) for name in named for number in range(runs)]
        checks = [(named[name], number) for name, number in asked]
        found = work.starmap(lose_region, checks) if checks else []
        done: list[Any] = [
            (name, *each) for (name, _), each in zip(asked, found, strict=True) if each
        ]
        return work.conclude(data, partial(recovery_answer, named, survivals, done))


@plain_arguments
def targets(
    agents: Run | ScenarioLike | None = None,
    dht: Run | ScenarioLike | None = None,
    *,
    topology: ScenarioLike | None = None,
    limits: Mapping[str, str | int] | None = None,
    out: str | os.PathLike[str] = "results",
    workers: Workers = None,
    progress: SearchProgress = None,
    trust: bool = False,
) -> Answer:
    """Check a network against the Phase 7 design targets or your own limits.

    The "scorecard" frame has one row per target, and the main frame has all measurements. The exit
    code is 1 if a scored target is missed, otherwise 3 if one is inconclusive.

    Args:
        agents: A scenario such as "phase7", or a stored run or its folder. Without it, targets that
            need a run are inconclusive.
        dht: A second scenario or run, which only adds measurements to the main frame.
        topology: The scenario used for outages and forks; by default, that of `agents`. For a
            stored run, this executes any custom classes stored with it.
        limits: Limits by target name, such as `{"recovery_time": "5 min"}`. "off" disables a
            target.
        out: The folder for the runs. The result and its report go in the `targets` subfolder.
        workers: The worker processes that execute the runs in parallel.
        progress: False for no output, or a callback that receives each line.
        trust: Whether to execute the code in a result that somebody else made. Without it, such
            a result raises a RunError that lists the code.
    """
    chosen = limits_of(limits)
    given = [_run_or_scenario(each) for each in (agents, dht)]
    sources = [each for each in given if each is not None]
    if topology is not None or RESUMED.get():
        lost = _scenario(topology)
    elif sources:
        with trusting(trust):
            lost = allowed_scenario(sources[0]) if isinstance(sources[0], Run) else sources[0]
    else:
        lost = load_scenario(TOPOLOGY)
    with ExperimentWork(workers, progress) as work:
        stored = [str(each.path) if isinstance(each, Run) else each for each in given]
        asked = {"topology": lost, "agents": stored[0], "dht": stored[1], "limits": limits}
        work.begin_below("targets", Path(out, "targets"), **asked)
        return check_targets(work, sources, lost, chosen)


def run_live(
    scenario: ScenarioLike,
    *,
    links: str = "emulated",
    hosts: str | os.PathLike[str] | None = None,
    save: str | os.PathLike[str] | None = None,
    out: str | os.PathLike[str] = "results",
    progress: SearchProgress = None,
) -> Answer:
    """Run a scenario as real processes on Linux or macOS, and compare with its simulation.

    `links` selects where the scenario's delays apply: "emulated" in both, "none" in neither, and
    "real" only in the simulation. `hosts` is a file with one machine per line. `save` names a new
    file for the scenario with the measured process costs. The exit code is 1 for conflicting
    commits, and 3 if nothing was committed or messages were lost. Results are stored at the end.
    """
    problems: list[Problem] = []
    if links not in ("emulated", "none", "real"):
        problems.append(("links", f"{links}: choose emulated, none or real"))
    if links == "real" and not hosts:
        problems.append(("links", "real: requires --hosts"))
    if save and (user_path(save).exists() or not user_path(save).parent.is_dir()):
        problems.append(("save", f"{save}: must be a new file in an existing folder"))
    if RESUMED.get() and (hosts or save):
        problems.append("cannot resume a request with --hosts or --save; repeat its command")
    with ExperimentWork(0, progress, None, problems) as work:
        loaded = without_simulated_defaults(_scenario(scenario))
        footer = ""
        machines = read_machines(user_path(hosts)) if hosts else (LiveHost(),)
        tried = comparison.without_links(loaded) if links == "none" else loaded
        plan = LivePlan(tried, machines[: loaded.validators.count], links == "emulated")
        both = comparison.compare(plan, work.status)
        if save and both.conflict is None:
            text = yaml_text(seen_from(user_path(save).parent, to_plain(both.twin)))
            write_text(user_path(save), text)
            footer = f"to reproduce the `simulated` column: creto-sim run {save}"
        folder = folder_for(out, loaded, "live", links, machines)
        # A measurement cannot be repeated exactly, so each gets a new folder.
        folder = RESUMED.get() or fresh_folder(folder.parent, folder.name)
        work.begin("live", folder, loaded, links=links, hosts=hosts and str(hosts))
        return work.finish(replace(live_answer(links, footer, both), path=work.path))


def _scenario(source: ScenarioLike | None) -> Scenario:
    """Load a scenario. A stored request may name only those whose code its user has allowed."""
    if source is None or (RESUMED.get() and not isinstance(source, Scenario)):
        raise Unworkable(f"{source}: the stored request must refer to a run or a stored scenario")
    admit(loaded := load_scenario(source))
    return loaded


def _run_or_scenario(source: Run | ScenarioLike | None) -> Run | Scenario | None:
    """Open `source` as a run if it is a run folder, else as a scenario; None stays None."""
    if source is None or isinstance(source, Run):
        return source
    if isinstance(source, str | os.PathLike) and user_path(source, "manifest.json").exists():
        return open_run(user_path(source).resolve())
    return _scenario(source)
