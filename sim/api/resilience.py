"""Find out which hosters, clients, regions or providers a chain depends on."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence

from sim.api.running import ScenarioLike, sweep
from sim.api.scenarios import load_scenario
from sim.experiments.resilience import Resilience
from sim.record.folder.runs import RunError
from sim.study.runner import StudyProgress, WorkerPool

__all__ = ["Resilience", "resilience"]


def resilience(
    scenario: ScenarioLike,
    *,
    by: str | Sequence[str] = (),
    largest: int = 3,
    simulate: bool = True,
    out: str | os.PathLike[str] = "results",
    workers: WorkerPool | int | None = None,
    progress: Callable[[StudyProgress], None] | bool | None = None,
) -> Resilience:
    """Find the fewest groups of validators whose loss halts the chain, and simulate their losses.

    Each loss lasts for a whole run of the scenario, which keeps its duration, load and replicates.
    Its own faults, attacks, expectations and sweep are left out.

    Args:
        scenario: A scenario, the path of a file, a shipped name or a dict.
        by: How to group the validators: labels of `validators.file`, `region`, `provider`,
            `validator`, or `area` if the file has coordinates. By default these are all that divide
            the validators into groups.
        largest: The number of groups of each kind that are shown and lost in a simulation.
        simulate: With False, only the shares of weight are computed.
        out: The folder below which the study of the losses is stored.
        workers: As for `sweep`.
        progress: As for `sweep`.

    Raises:
        ValueError: If `by` names no label, or `largest` is below 1.
        Interrupted: After Ctrl-C or Stop.
        RunError: If a simulation fails.
    """
    if largest < 1:
        raise ValueError(f"largest is {largest}; it must be at least 1")
    left_out = ("faults", "adversaries", "sweep", "until", "shortened_from")
    calm = load_scenario(scenario).set(dict.fromkeys(left_out), expect=[{"safety": "held"}])
    found = Resilience.of(calm, [by] if isinstance(by, str) else by, largest)
    if not simulate:
        return found
    axes = {"faults": list(found.losses().values())}
    study = sweep(calm, axes, out=out, workers=workers, progress=progress)
    if study.state != "complete":
        causes = [
            text for each in study.results if each.state == "failed" for text in each.evidence
        ]
        cause = f": {causes[0]}" if causes else ""
        raise RunError(f"the study of the losses in {study.path} did not finish{cause}")
    return found.with_results(study.results, study.path)
