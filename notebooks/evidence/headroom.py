"""The load that the recommended design sustains: fault-free, and with a validator or a region down.

The search moves in steps of a tenth of the assumed load. `targets` has the same judges: the loss
comes after one second, and the service levels must hold once the agents have failed over.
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
from notebooks.evidence.targets import RECOMMENDED, SHORT, side_by_side
from sim.experiments.agent_recovery import AgentExposure
from sim.experiments.scorecard.catalogue import limits_of
from sim.experiments.scorecard.of_runs import run_figures
from sim.experiments.scorecard.verdicts import judge_all
from sim.scenario.demand import at_load
from sim.scenario.model import Scenario
from sim.study.survival.budget import Budget
from sim.study.survival.load import LoadTrials
from sim.study.survival.losses import MACHINE, Loss, places, without_events
from sim.study.survival.outcomes import CARRIED, FALLS_BEHIND
from sim.study.survival.trials import Trials

FIRST_TENTHS = {"fault-free": 22, "one validator down": 22, "one region down": 18}
"""Where each search starts, in tenths of the assumed load."""


def _fault_free(scenario: Scenario) -> tuple[str, str]:
    with tempfile.TemporaryDirectory() as out:
        run = sim.open_run(sim.run(scenario.set(SHORT), out, progress=False).path)
        served = judge_all(run_figures(run), limits_of())[0]
    return served.verdict, served.reason


def _after_a_loss(scenario: Scenario, case: str) -> tuple[str, str]:
    """Fail the gateway with the most agents, or the region with the most voting weight."""
    trials = Trials(scenario)
    if case == "one validator down":
        loss = Loss("gateway", frozenset({AgentExposure(scenario).busiest_gateway()}), MACHINE)
    else:
        regions = (place for place in places(scenario) if place.scope == "region")
        loss = min(regions, key=lambda place: trials.prediction(place).left_ppm)
    loaded = LoadTrials(without_events(scenario), scenario.expect, Budget())
    found = loaded.follow(loss, trials.prediction(loss), also_cut_off=False)
    if found.load == CARRIED and not found.stays_unserved:
        return "met", ""
    is_missed = found.load == FALLS_BEHIND or found.is_served_late
    return "missed" if is_missed else "open", found.load_reason or "requests miss their deadline"


def trial(case: str, tenths: int, seed: int) -> dict[str, Any]:
    """Judge one case with all request rates at some tenths of the assumed ones."""
    scenario = replace(at_load(sim.load_scenario(RECOMMENDED), 100 * tenths), seed=seed)
    is_fault_free = case == "fault-free"
    verdict, reason = _fault_free(scenario) if is_fault_free else _after_a_loss(scenario, case)
    print(f"{case}, {tenths / 10}x, seed {seed}: {verdict} {reason}", flush=True)
    return {"case": case, "load": tenths / 10, "seed": seed, "verdict": verdict, "reason": reason}


def _search(case: str) -> list[dict[str, Any]]:
    """Step up while the load is sustained, or down until it is."""
    seed, tenths = sim.load_scenario(RECOMMENDED).seed, FIRST_TENTHS[case]
    rows = [trial(case, tenths, seed)]
    rises = rows[0]["verdict"] == "met"
    while (rows[-1]["verdict"] == "met") == rises:
        tenths += 1 if rises else -1
        rows.append(trial(case, tenths, seed))
    return rows


def _rows() -> pl.DataFrame:
    rows = [row for rows in side_by_side(_search, FIRST_TENTHS) for row in rows]
    # The design's goal is twice the load with a validator down, so other seeds confirm that.
    return pl.DataFrame(rows + [trial("one validator down", 20, seed) for seed in (1, 2)])


def trial_text(row: dict[str, Any]) -> str:
    """Describe a stored trial that was not sustained."""
    return (
        f"{row['load']}x {'fails' if row['verdict'] == 'missed' else 'is unclear'}: {row['reason']}"
    )


def _fingerprint() -> Fingerprint:
    design = fingerprints.of_settings(sim.load_scenario(RECOMMENDED))
    return fingerprints.of(design, runs=fingerprints.of_designs(RECOMMENDED))


MEASUREMENTS = (Measurement("headroom", _rows, _fingerprint, "about 10 CPU-minutes"),)
