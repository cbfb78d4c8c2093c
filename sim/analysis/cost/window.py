"""Choose the part of a run whose traffic is scaled to a month.

Bytes are sent soon after a request is offered, but its commit comes later. Both are a sound sample
only over a period that ends with as many requests under way as it began with.
"""

from __future__ import annotations

import numpy as np

from sim.analysis.replicate import RunData
from sim.engine.judging.machine_use import MachineAccount
from sim.protocol.units import SECOND_NS
from sim.record.metrics.outcomes import Outcomes, RequestCounts
from sim.scenario.demand import varying
from sim.scenario.spikes import spiked_kinds

_IMBALANCE = 0.05
"""The backlog may change by this share of a period's requests. Slow blocks alone swing it so."""
_FEW = 10
"""With little traffic, the backlog changes by so many requests by chance."""
_SHORTEST_S = 2


def billed_window(data: RunData, account: MachineAccount) -> tuple[int, int]:
    """Return the first second of the billed period, and its end in nanoseconds.

    That is the run after its warm-up, unless a spike or a burst leaves a backlog at one end. It is
    then the longest period that begins or ends there and has no such imbalance, if there is one.
    """
    scenario = data.scenario
    # Until the first batches close nothing is sent, which would take 6 % off a run of 4 s.
    can_spare = scenario.duration_ns >= 2 * SECOND_NS and account.step_s == 1
    first = max(account.first, int(can_spare))
    kinds = dict.fromkeys([*spiked_kinds(scenario), *varying(scenario)])
    if not kinds or not can_spare:
        return first, scenario.duration_ns
    outcomes = Outcomes(data.table, end_ns=scenario.duration_ns)
    requests = [outcomes.of(kind) for kind in kinds]
    last = scenario.duration_ns // SECOND_NS
    for cut in range(last - first - _SHORTEST_S + 1):
        for begin, end in ((first, last - cut), (first + cut, last)):
            if all(_is_balanced(each, begin, end) for each in requests):
                return begin, scenario.duration_ns if end == last else end * SECOND_NS
    return first, scenario.duration_ns


def _is_balanced(requests: RequestCounts, begin: int, end: int) -> bool:
    """Return whether about as many requests left the network in a period as entered it."""
    growth = np.sum(requests.entered["waiting"][begin:end])
    return bool(abs(growth) <= max(_FEW, _IMBALANCE * np.sum(requests.offered[begin:end])))
