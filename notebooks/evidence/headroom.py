"""The load that the recommended design sustains with a region down, and when it is fault-free.

The judges are those of `targets`: a loss comes after one second, and the service levels must hold
once the agents have failed over. A fault-free trial also checks the providers' limits, and its
verdict is open if the offline queues might miss the SLO in their steady state.
"""

from __future__ import annotations

import tempfile
from dataclasses import replace
from typing import Any

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from notebooks.evidence.targets import RECOMMENDED, SEEDS, SHORT
from sim.experiments.scorecard.catalogue import limits_of
from sim.experiments.scorecard.of_runs import run_figures
from sim.experiments.scorecard.verdicts import judge_all
from sim.scenario.demand import at_load
from sim.scenario.model import Scenario
from sim.study.survival.budget import Budget
from sim.study.survival.load import LoadTrials
from sim.study.survival.losses import places, without_events
from sim.study.survival.outcomes import CARRIED, FALLS_BEHIND
from sim.study.survival.trials import Trials

_STEP_TENTHS = 2
_LEAST_TENTHS = 10
_GOAL_TENTHS = 20
"""The design should sustain twice the assumed load."""
_EXPECTED_TENTHS = 24
"""Where the search with a region down starts. Any start gives the same limit, in more trials."""


def _fault_free(scenario: Scenario) -> tuple[bool, str, str]:
    short = scenario.set(SHORT)
    with tempfile.TemporaryDirectory() as out:
        run = sim.open_run(sim.run(short, out, progress=False).path)
        served = judge_all(run_figures(run), limits_of())[0]
        is_sustained = served.verdict != "missed" and run.verdict == "met"
    return is_sustained, served.verdict, served.reason


def _without_a_region(scenario: Scenario) -> tuple[bool, str, str]:
    """Fail the region with the most voting weight."""
    trials = Trials(scenario)
    regions = (place for place in places(scenario) if place.scope == "region")
    loss = min(regions, key=lambda place: trials.prediction(place).left_ppm)
    loaded = LoadTrials(without_events(scenario), scenario.expect, Budget())
    found = loaded.follow(loss, trials.prediction(loss), also_cut_off=False)
    if found.load == CARRIED and not found.stays_unserved:
        return True, "met", ""
    is_missed = found.load == FALLS_BEHIND or found.is_served_late
    reason = found.load_reason or "requests miss their deadline"
    return False, "missed" if is_missed else "open", reason


def trial(case: str, tenths: int) -> dict[str, Any]:
    """Judge one case with all request rates at some tenths of the assumed ones."""
    scenario = replace(at_load(sim.load_scenario(RECOMMENDED), 100 * tenths), seed=SEEDS[0])
    found = _fault_free(scenario) if case == "fault-free" else _without_a_region(scenario)
    print(f"{case}, {tenths / 10}x:", *found, flush=True)
    row = {"case": case, "load": tenths / 10}
    return row | dict(zip(("is_sustained", "verdict", "reason"), found, strict=True))


def _step_down(case: str, tenths: int) -> tuple[list[dict[str, Any]], int]:
    """Return the trials down to the first load that is sustained, and that load or 0."""
    rows = []
    for load in range(tenths, _LEAST_TENTHS - 1, -_STEP_TENTHS):
        rows.append(trial(case, load))
        if rows[-1]["is_sustained"]:
            return rows, load
    return rows, 0


def _rows() -> pl.DataFrame:
    """Find the highest load with a region down, and judge the fault-free network up to it."""
    rows, tenths = _step_down("one region down", _EXPECTED_TENTHS)
    while tenths >= _EXPECTED_TENTHS and rows[-1]["is_sustained"]:
        rows.append(trial("one region down", tenths + _STEP_TENTHS))
        tenths += _STEP_TENTHS * rows[-1]["is_sustained"]
    highest = max(tenths, _LEAST_TENTHS)
    loads = range(min(_GOAL_TENTHS, highest), highest + 1, _STEP_TENTHS)
    return pl.DataFrame(rows + [trial("fault-free", load) for load in loads])


def _fingerprint() -> Fingerprint:
    design = fingerprints.of_settings(sim.load_scenario(RECOMMENDED))
    return fingerprints.of(design, runs=fingerprints.of_designs(RECOMMENDED))


MEASUREMENTS = (Measurement("headroom", _rows, _fingerprint, "about 12 CPU-minutes"),)
