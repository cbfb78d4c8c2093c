"""The warning that a run ended before its time-varying load reached its peak."""

from __future__ import annotations

import math
from dataclasses import replace

import numpy as np

from sim.analysis.diagnosis.service import honest_outcomes
from sim.analysis.formatting import number_text
from sim.inputs.load import LoadTable
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import ReplicateResult, Run
from sim.scenario import demand
from sim.scenario.model import Scenario
from sim.world.agents.settings import Bursts
from sim.world.load_tables import read_load

_REQUESTS = {
    "message": "messages",
    "transaction": "transactions",
    "lookup_id": "lookups by ID",
    "lookup_capability": "lookups by capability",
}
_REACHED = 0.9
"""A run has reached the peak if it had this share of its rate."""
_SAMPLE = 1_000
"""Rates are measured over periods in which the peak would bring so many requests."""
_CYCLES = 5
"""A run that lasts this many calm periods and bursts almost surely had a burst."""


def missed_peak(run: Run, scenario: Scenario, result: ReplicateResult) -> str:
    """Return a sentence on the load that stayed furthest below its peak, or "" if none did."""
    changing = demand.varying(scenario)
    kinds = [k for k in _REQUESTS if k in changing and result.simulated_ns < _cycle_ns(changing[k])]
    if not kinds or (outcomes := honest_outcomes(run, result)[0]) is None:
        return ""
    busiest = demand.busiest_times(replace(scenario, faults=()))[0]
    peaks = demand.rates(busiest.scenario)
    shares = {}
    for kind in kinds:
        offered = outcomes.of(kind).offered
        if peaks[kind] and len(offered):
            seconds = min(len(offered), math.ceil(_SAMPLE / peaks[kind]))
            most = np.convolve(offered, np.ones(seconds), mode="valid").max()
            shares[kind] = most / min(seconds, result.simulated_ns / SECOND_NS) / peaks[kind]
    lowest = min(shares, key=shares.__getitem__, default=None)
    if lowest is None or shares[lowest] >= _REACHED:
        return ""
    peak = f"{number_text(peaks[lowest], 3)} {_REQUESTS[lowest]} per second"
    return (
        f"the run reached only {100 * shares[lowest]:.0f} % of the peak load of {peak}; "
        "use `creto-sim capacity` to test the peak"
    )


def _cycle_ns(arrivals: demand.Varying) -> int:
    """Return the length of a run that passes through the peak, whenever that comes."""
    if isinstance(arrivals, LoadTable):
        return read_load(arrivals).edges_ns[-1]
    if isinstance(arrivals, Bursts):
        return _CYCLES * (arrivals.calm_ns + arrivals.burst_ns)
    return arrivals.period_ns
