"""Describe what went wrong in a run. These lines come first in all summaries.

A trouble is a fork, a halt, a stall at the end of the run, agents that are left without a gateway,
transactions that pile up without an overload, or an overload. These are reported whatever the
scenario expects.
"""

from __future__ import annotations

from collections.abc import Iterator

from sim.analysis.diagnosis import Diagnosis
from sim.analysis.diagnosis.recorded import stop_of
from sim.analysis.diagnosis.service import may_be_overloaded
from sim.analysis.diagnosis.wording import UNKNOWN
from sim.analysis.results import results_of
from sim.analysis.story.agent_outages import has_stranded
from sim.analysis.story.caveats import forked_runs
from sim.record.folder.runs import Run
from sim.scenario.model import Scenario

TROUBLES = ("forked", "halted", "stalled", "stranded", "unserved", "overloaded")
"""The labels of the lines, most serious first."""


def troubles_of(diagnosis: Diagnosis) -> Iterator[tuple[str, str]]:
    """Yield (label, text) for a replicate's fork, final halt or stall, and service failures."""
    for incident in filter(None, (diagnosis.fork, diagnosis.stop)):
        yield f"{incident.kind}ed", incident.brief
    if not diagnosis.user_troubles:
        return
    (label, text), *others = diagnosis.user_troubles
    if (users := diagnosis.unserved) is not None and (users.causes or users.suspects):
        text += f"; {users.labelled_reason}"
    elif label == "unserved":
        text += f"; {UNKNOWN}"
    yield label, text
    yield from others


def study_troubles(run: Run, scenario: Scenario) -> list[tuple[str, str]]:
    """Return (label, text) for each kind of failure in a study: how many runs had it, and where."""
    results = results_of(run).by_place
    forks = forked_runs(run)
    points = scenario.points()
    found: dict[str, list[tuple[int, int]]] = {label: [] for label in TROUBLES}
    for place, stored in sorted(results.items()):
        result = stored.result
        kind, since_ns = stop_of(result.metrics)
        if place in forks:
            found["forked"].append(place)
        if since_ns is not None:
            found[f"{kind}ed"].append(place)
        if has_stranded(result.metrics):
            found["stranded"].append(place)
        if may_be_overloaded(result.metrics):
            diagnosis = Diagnosis(run, points[result.point].scenario, result)
            for label, _ in diagnosis.load_troubles():
                found[label].append(place)
    return [
        (label, f"in {len(places):,} of {len(results):,} runs{_where(run, places)}")
        for label, places in found.items()
        if places
    ]


def _where(run: Run, places: list[tuple[int, int]]) -> str:
    """Return a phrase that says where in a study a problem occurred.

    `places` lists the affected (point, replicate) pairs. For a sweep, the phrase gives the number
    of affected points and the first of them. Otherwise it gives the first affected replicate.
    """
    point, replicate = places[0]
    if len(run.settings) == 1:
        return f", first in replicate {replicate}"
    points = len({point for point, _ in places})
    return f", at {points:,} of {len(run.settings):,} points, first at point {point}"
