"""Entries below the public API, for tests that have built the arguments themselves."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from sim.analysis import timeline
from sim.analysis.results import stored_scenario
from sim.answers.work import Work
from sim.record.folder.runs import Run
from sim.scenario.model import Scenario
from sim.search.capacity import search


def course(run: Run, *, budget_s: float = timeline._CONTROLS_S) -> timeline.ThreatTimeline | None:
    """Return the timeline of the first attack or fault of a run, or None if none began.

    `budget_s` is the nominal CPU time for control runs. With 0, none is made.
    """
    scenario = stored_scenario(run).points()[0].scenario
    return next(timeline._timelines(run, scenario, 0, 0, budget_s), None)


def measure_capacity(
    scenario: Scenario,
    plan: search.CapacityRequest,
    out: Path,
    *,
    workers: Any = None,
    callbacks: Any = False,
) -> search.Capacity:
    """Do what `capacity` does, for a request that is already checked."""
    with Work(workers, callbacks) as work:
        return search._run_search(scenario, plan, out, work)
