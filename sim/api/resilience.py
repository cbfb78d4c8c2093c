"""Find out which hosters, clients, regions or providers a chain depends on."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from sim.analysis.results import results_of
from sim.answers.errors import OutOfTime, SearchInterrupted
from sim.answers.stored import StoredAnswer
from sim.answers.work import RESUMED, Callbacks, Workers
from sim.api.results import Result, open_run
from sim.api.running import Interrupted, ScenarioLike
from sim.api.scenarios import load_scenario
from sim.experiments.fewest_losses import lose_groups
from sim.experiments.resilience import Resilience
from sim.experiments.work import ExperimentWork
from sim.paths import user_path
from sim.record.folder.naming import folder_name
from sim.record.folder.runs import ReplicateResult, RunError
from sim.scenario.model import Scenario
from sim.settings.values import plain_arguments
from sim.study.runner import StudyProgress
from sim.study.survival.losses import EVENTS

__all__ = ["Resilience", "resilience"]

_LEFT_OUT = (*EVENTS, "sweep", "until", "shortened_from")


@plain_arguments
def resilience(
    scenario: ScenarioLike,
    *,
    by: str | Sequence[str] = (),
    largest: int = 3,
    simulate: bool = True,
    out: str | os.PathLike[str] | None = None,
    workers: Workers = None,
    progress: Callbacks | Callable[[StudyProgress], None] | bool | None = None,
    budget: str | None = None,
) -> Resilience | StoredAnswer:
    """Find the fewest validator groups whose outage halts the chain, and simulate the outages.

    Each outage lasts for a whole run, with the scenario's duration, load and replicates but without
    its faults, attacks, operations, expectations or sweep. Additional runs, with the group down and
    with it partitioned, continue until the chain halts or its quorum settles.

    Args:
        scenario: A scenario, the path of a file, a shipped name or a dict.
        by: How to group the validators: labels of `validators.file`, `region`, `provider`,
            `validator`, or `area` if the file has coordinates. The default is every label that
            forms groups, except bookkeeping such as heights, times and addresses.
        largest: The number of groups of each kind to show and take offline. A smaller group is
            added if its outage does more damage to the peer graph.
        simulate: If False, the result is computed from the weights and the peer graph alone.
        out: The parent folder for the outage study, by default "results". Without simulation, the
            result is stored only if `out` is given.
        workers: As for `sweep`.
        progress: As for `sweep`.
        budget: The wall-clock time after which the simulations stop, such as "10 min". The result
            is then a `StoredAnswer`, which `sim.resume` continues.

    Raises:
        ValueError: If `by` names no label, or `largest` is below 1.
        Interrupted: After Ctrl-C or Stop.
        RunError: If a simulation fails.
    """
    problems = [("largest", f"must be at least 1, got {largest}")] if largest < 1 else []
    if callable(progress) and not RESUMED.get():
        progress = Callbacks(progress=progress)
    baseline = load_scenario(scenario).set(dict.fromkeys(_LEFT_OUT), expect=[{"safety": "held"}])
    by = [by] if isinstance(by, str) else list(by)
    with ExperimentWork(workers, progress, budget, problems) as work:  # type: ignore[arg-type]
        found = _keeping_labels(Resilience.of(baseline, by, largest))
        baseline = load_scenario(found.scenario)
        asked: dict[str, Any] = {"by": by, "largest": largest, "simulate": simulate}
        if not simulate and out is None:
            return found
        if not simulate:
            below = Path(out or "", folder_name(baseline.name))
            work.begin_below("resilience", below, baseline, **asked)
            return work.finish(replace(found, path=work.path))

        def begin(path: Path) -> None:
            work.begin("resilience", path, baseline, **asked)

        swept = baseline.with_sweep({"faults": list(found.losses().values())})
        try:
            below = user_path("results" if out is None else out)
            study = open_run(work.own_study(swept, below, begin, **asked))
        except OutOfTime:
            _report_ended_runs(work, swept)
            return work.give_up(f"{baseline.name}: not all outages have been simulated")
        except SearchInterrupted:
            raise Interrupted(open_run(work.path)) from None
        _check_complete(study)
        followed = work.starmap(lose_groups, found.jobs())
        if not work.is_complete:
            return work.give_up(f"{baseline.name}: some long-term outage runs have not finished")
        return work.finish(found.with_results(_rated(study), work.path).with_survivals(followed))


def _keeping_labels(found: Resilience) -> Resilience:
    """Let the stored scenario keep the labels that form groups, since `resume` needs them."""
    if not (labels := [each.label for each in found.groupings if each.label]):
        return found
    scenario = load_scenario(found.scenario)
    kept = dict.fromkeys([*(scenario.validators.keep_labels or ()), *labels])
    return replace(found, scenario=scenario.set({"validators.keep_labels": list(kept)}))


def _report_ended_runs(work: ExperimentWork, study: Scenario) -> None:
    ended = sum(each.state == "complete" for each in open_run(work.path).results)
    work.say(f"{ended} of {len(study.points()) * study.replicates} runs finished")


def _rated(study: Result) -> list[ReplicateResult]:
    """Return the results of a study with their rates of blocks and transactions."""
    rated = results_of(study, ("block_rate_per_s", "throughput_per_s"))
    return [each.result for each in rated.by_place.values()]


def _check_complete(study: Result) -> None:
    """Raise RunError, with the first failure's cause, unless the outage study completed."""
    if study.state != "complete":
        causes = (t for each in study.results if each.state == "failed" for t in each.evidence)
        cause = next((f": {text}" for text in causes), "")
        raise RunError(f"the outage study in {study.path} did not finish{cause}")
