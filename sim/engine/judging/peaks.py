"""Find the time-varying loads whose peak a run has not reached."""

from __future__ import annotations

from math import ceil

import numpy as np

from sim.engine.judging.window import RunWindow
from sim.inputs.load import LoadTable
from sim.protocol.units import SECOND_NS
from sim.scenario import demand
from sim.world.agents.settings import Bursts
from sim.world.load_tables import read_load

_REACHED = 0.9
"""A run that had this share of the peak rate, and is under 90 % busy, has room for the rest."""
_SAMPLE = 1_000
"""Rates are measured over periods in which the peak rate yields this many requests."""


def unreached(window: RunWindow) -> list[demand.Varying]:
    """Return the arrivals whose peak a run has neither passed nor nearly reached."""
    scenario, end_ns = window.scenario, window.account.ended_ns
    changing = {k: e for k, e in demand.varying(scenario).items() if end_ns < _cycle_ns(e)}
    if not changing:
        return []
    peaks = demand.rates(demand.busiest_times(demand.without_faults(scenario))[0].scenario)
    found = []
    for kind, arrivals in changing.items():
        offered = window.outcomes.of(kind).offered
        if peaks[kind] and len(offered):
            seconds = min(len(offered), ceil(_SAMPLE / peaks[kind]))
            most = np.convolve(offered, np.ones(seconds), mode="valid").max()
            if most / min(seconds, end_ns / SECOND_NS) < _REACHED * peaks[kind]:
                found.append(arrivals)
    return found


def _cycle_ns(arrivals: demand.Varying) -> int:
    """Return the length of a run that passes through the peak; 0 for a load that is held there."""
    if isinstance(arrivals, LoadTable):
        return read_load(arrivals).edges_ns[-1]
    if isinstance(arrivals, Bursts):
        return 5 * (arrivals.calm_ns + arrivals.burst_ns)  # Such a run almost surely has a burst.
    return 0 if demand.is_held(arrivals) else arrivals.period_ns
