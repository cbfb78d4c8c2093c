"""Check a network against the performance targets of the Phase 7 design.

This module decides what is measured, and in which order. The package `scorecard` does the rest.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any
from uuid import uuid4

import polars as pl

from sim.analysis.cost.bill import bill
from sim.answers.answer import Answer
from sim.answers.errors import SearchInterrupted
from sim.answers.work import stored_study
from sim.experiments.recovery import lose_places, simulate_losses, survivals_of
from sim.experiments.scorecard.answer import Scorecard, targets_answer
from sim.experiments.scorecard.catalogue import TargetLimits, limits_of
from sim.experiments.scorecard.experience import experience_of
from sim.experiments.scorecard.of_forks import detect_fork, fork_figures
from sim.experiments.scorecard.of_losses import SCOPES, loss_figures
from sim.experiments.scorecard.of_runs import run_figures, scenario_of_run, without_a_run
from sim.experiments.scorecard.timed import timed_figures
from sim.experiments.scorecard.verdicts import Figure, best_first, checks_frame, judge_all
from sim.experiments.scorecard.workload import workload_lines
from sim.experiments.work import ExperimentWork
from sim.record.folder.naming import folder_name
from sim.record.folder.runs import Run, open_run
from sim.record.folder.store import write_json
from sim.record.machine import platform_facts, versions
from sim.scenario.demand import busiest_times, varying
from sim.scenario.loading.load import scenario_of
from sim.scenario.model import Scenario
from sim.study.runner import run_study

TOPOLOGY = "clouds/dr_five_regions_warm"
"""The scenario whose regions are lost if no other is given."""
PAGE = "targets.html"
_OF_LOSSES = ("recovery_time", "recovery_point")
_FORK = "fork_detection"


def check_targets(
    work: ExperimentWork,
    sources: Sequence[Run | Scenario],
    topology: Scenario,
    limits: TargetLimits,
) -> Answer:
    """Measure and judge all targets, and store the answer with its page.

    The first of the `sources` gives the scorecard at its busiest times, and the bill at its mean
    load. A further one only adds readings. The places of `topology` are lost, and its chain is
    forked. The timings come first, while the machine is still quiet.
    """
    subject = _scenario_behind(sources[0]) if sources else topology
    work.status("running benchmarks")
    figures = list(timed_figures(subject, limits.by_key))
    needs_losses = any(key in limits.by_key for key in _OF_LOSSES)
    trials = [*SCOPES[::-1]] * needs_losses + [_FORK] * (_FORK in limits.by_key)
    peaks = _peaks(sources[0]) if sources else []
    made, results = _simulate(work, [*sources, *peaks], topology, trials)
    runs = made[: len(sources)]
    judged = made[len(sources) :] or runs[:1]
    figures += _figures_of(judged, runs[1:], limits, subject if peaks else None)
    if _FORK in results:
        figures += fork_figures(topology, results.pop(_FORK))
    if needs_losses:
        figures += loss_figures(topology, survivals_of(topology, results))
    found = Scorecard(subject, limits, judge_all(figures, limits), experience=experience_of(judged))
    if runs and runs[0].state == "complete" and subject.sweep is None:
        found = replace(found, bill=bill(runs[0]), workload=workload_lines(runs[0], subject))
    answer = replace(targets_answer(found), path=work.path)
    return work.finish(answer, _write_machine(work.path, runs), answer.report(work.path / PAGE))


def _scenario_behind(source: Run | Scenario) -> Scenario:
    return scenario_of_run(source) if isinstance(source, Run) else source


def _peaks(source: Run | Scenario) -> list[Scenario]:
    """Return a scenario at each of its busiest times, if its load changes with time."""
    if isinstance(source, Run) or not varying(source):
        return []
    named = replace(source, name=f"{source.name}-peak")
    return [each.scenario for each in busiest_times(named)]


def _simulate(
    work: ExperimentWork, sources: Sequence[Run | Scenario], topology: Scenario, trials: list[str]
) -> tuple[list[Run], dict[str, Any]]:
    """Return a run of each source, and each trial's result from `_job`. All run side by side."""
    out = work.out.parent
    stored = [each if isinstance(each, Run) else _finished_run(each, out) for each in sources]
    jobs: list[tuple[Any, ...]] = [(kind, topology) for kind in trials]
    # The journal keeps a job's result, but the user may delete the run. So no such job repeats.
    missing = [each for each, run in zip(sources, stored, strict=True) if run is None]
    jobs += [("run", each, out.resolve(), uuid4().hex) for each in missing]
    results = work.starmap(_job, jobs) if jobs else []
    found = {kind: results.pop(0) for kind in trials}
    runs = [run or open_run(Path(results.pop(0))) for run in stored]
    if any(run.state == "interrupted" for run, old in zip(runs, stored, strict=True) if not old):
        raise SearchInterrupted(str(work.path))
    return runs, found


def _finished_run(scenario: Scenario, out: Path) -> Run | None:
    found = stored_study(out / folder_name(scenario.name), scenario)
    return found if found is not None and found.state == "complete" else None


def _job(kind: str, scenario: Scenario, out: Path = Path(), _: str = "") -> Any:
    """Return the results of a scope's losses or of a fork, or the folder of a "run" in `out`."""
    if kind == _FORK:
        return detect_fork(scenario)
    if kind in SCOPES:
        return lose_places(scenario, kind)
    return str(run_study(scenario, out, workers=0).path)


def _figures_of(
    judged: Sequence[Run],
    others: Sequence[Run],
    limits: TargetLimits,
    stated: Scenario | None = None,
) -> list[Figure]:
    """Return the figures of some runs. The main reading of a target is the worst one `judged`.

    `stated` is the scenario whose load those runs hold at its busiest times, if they do.
    """
    own = [each for run in judged for each in run_figures(run, stated)]
    own = own or list(without_a_run("no agents were simulated"))
    worst = {row.figure.key: row.figure for row in best_first(own, limits) if row.figure.is_main}
    figures = [*own, *(each for run in others for each in run_figures(run))]
    return [replace(each, is_main=each is worst.get(each.key)) for each in figures]


def _write_machine(folder: Path, runs: Sequence[Run]) -> Path:
    """Write a description of this machine and of the runs, and return the file."""
    named = [{"name": run.path.name, "digest": run.digest} for run in runs]
    facts = {
        "platform": platform_facts(),
        "versions": versions(),
        "load_average": None if sys.platform == "win32" else list(os.getloadavg()),
        **dict(zip(("run", "dht_run"), [*named, None, None], strict=False)),
    }
    write_json(folder / "targets.json", facts)
    return folder / "targets.json"


def measure_targets(*runs: Run, topology: Scenario | str | Path = TOPOLOGY) -> pl.DataFrame:
    """Check the Phase 7 performance targets without storing any results.

    Args:
        runs: Runs with agents, used for the capacity and latency rows. Without runs, those rows
            stay "open".
        topology: The scenario in which outages and a fork are simulated.

    Returns:
        One row per interpretation of a target, with its `limit` and `value` in `unit`, and the
        `verdict`. `is_main` marks the interpretation that decides the target, from the first run.
    """
    lost = scenario_of(topology)
    limits = limits_of()
    figures = list(timed_figures(_scenario_behind(runs[0]) if runs else lost, limits.by_key))
    figures += _figures_of(runs[:1], runs[1:], limits)
    figures += fork_figures(lost, detect_fork(lost))
    figures += loss_figures(lost, simulate_losses(lost, SCOPES))
    return checks_frame(judge_all(figures, limits))
