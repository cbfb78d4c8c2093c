"""The spikes of a scenario's load, which are its faults of the kind `overload_burst`.

A spike counts in full for the size of a network. For a mean, it counts as often as the scenario
says that it happens: once, or again and again with `every`, or for good if it has no end. The
scenarios that this module makes have spikes that last for the whole run. They are not validated.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import replace

from sim.faults.of_agents import OverloadBurst, TrafficKind
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.model import Scenario
from sim.settings.quantities import DURATION
from sim.world.agents.settings import ClosedLoop

MONTH_NS = 730 * 3_600 * SECOND_NS
"""The month of a bill."""
_NAMES: dict[str, TrafficKind] = {
    "message": "messages",
    "transaction": "transactions",
    "lookup_id": "lookups_by_id",
    "lookup_capability": "lookups_by_capability",
    "registration": "registrations",
    "renewal": "renewals",
}
"""The kinds of the table `traffic`, with the names that a spike has for them."""
_NEGLIGIBLE = 1e-3
"""A spike that adds less than this share to a mean load is left out of a run at that load."""


def spikes_of(scenario: Scenario) -> list[OverloadBurst]:
    """Return the scenario's `overload_burst` faults."""
    return [fault for fault in scenario.faults if isinstance(fault, OverloadBurst)]


def _open_kinds(scenario: Scenario) -> list[str]:
    """Return the kinds of request that a spike can multiply. A closed loop is not among them."""
    if scenario.agents is None:
        return []
    load = scenario.agents.workload
    lookups = load.lookups.by_id, load.lookups.by_capability
    flows = load.messages, load.transactions, *lookups, load.registrations, load.renewals
    return [
        kind
        for kind, flow in zip(_NAMES, flows, strict=True)
        if flow is not None and not isinstance(flow.arrivals, ClosedLoop)
    ]


def _striking(scenario: Scenario, kind: str, region: str) -> list[OverloadBurst]:
    """Return the spikes that multiply one kind of request in one region."""
    return [
        spike
        for spike in spikes_of(scenario)
        if kind in _open_kinds(scenario) and _NAMES[kind] in (spike.kinds or _NAMES.values())
        if region in (spike.regions or (region,))
    ]


def spiked_kinds(scenario: Scenario) -> list[str]:
    """Return the kinds of request that some spike multiplies."""
    regions = scenario.agents.placement.regions if scenario.agents else ()
    return [k for k in _open_kinds(scenario) if any(_striking(scenario, k, at) for at in regions)]


def _extra(spike: OverloadBurst) -> float:
    return spike.factor_micro / PPM - 1


def _end_ns(spike: OverloadBurst) -> float:
    """Return the time after which a spike does not occur. A random length counts with its mean."""
    end_ns = math.inf if spike.until_ns is None else spike.until_ns
    if spike.every is None and spike.lasting is not None:
        return min(end_ns, spike.at_ns + spike.lasting.mean_ns)
    return end_ns


def _duty(spike: OverloadBurst) -> float:
    """Return the share of the time between its start and its end in which a spike is on."""
    if spike.every is None or spike.lasting is None:
        return 1.0
    return spike.lasting.mean_ns / (spike.lasting.mean_ns + spike.every.mean_ns)


def _share(spike: OverloadBurst, span_ns: float) -> float:
    """Return the share of a period in which a spike is on, if the period begins at its `at`."""
    return _duty(spike) * min(1.0, (_end_ns(spike) - spike.at_ns) / span_ns)


def run_factor(scenario: Scenario, kind: str, region: str | None = None) -> float:
    """Return by how much spikes raise the mean rate of a run, in one region or in all of them."""
    if scenario.agents is None or not spikes_of(scenario):
        return 1.0
    if region is None:
        placement = scenario.agents.placement
        shares = zip(placement.regions, placement.counts(PPM), strict=True)
        return sum(run_factor(scenario, kind, at) * share_ppm / PPM for at, share_ppm in shares)
    factor = 1.0
    for spike in _striking(scenario, kind, region):
        inside_ns = max(0, min(_end_ns(spike), scenario.duration_ns) - spike.at_ns)
        factor += _extra(spike) * _duty(spike) * inside_ns / scenario.duration_ns
    return factor


def _flatten(scenario: Scenario, extra_of: Callable[[list[OverloadBurst]], float]) -> Scenario:
    """Replace the spikes by permanent ones that multiply the load by 1 + `extra_of(spikes)`."""
    if scenario.agents is None or not spikes_of(scenario):
        return scenario
    everywhere = tuple(scenario.agents.placement.regions)
    kinds = defaultdict[tuple[int, tuple[str, ...]], list[TrafficKind]](list)
    for kind in _open_kinds(scenario):
        regions = defaultdict[int, list[str]](list)
        for region in everywhere:
            if (extra := extra_of(_striking(scenario, kind, region))) >= _NEGLIGIBLE:
                regions[round((1 + extra) * PPM)].append(region)
        for factor_micro, struck in regions.items():
            kinds[factor_micro, tuple(struck)].append(_NAMES[kind])
    lasting = (
        OverloadBurst(
            kind="overload_burst",
            at_ns=0,
            factor_micro=factor_micro,
            kinds=tuple(names),
            regions=() if struck == everywhere else struck,
        )
        for (factor_micro, struck), names in kinds.items()
    )
    others = (fault for fault in scenario.faults if not isinstance(fault, OverloadBurst))
    return replace(scenario, faults=(*others, *lasting))


def at_mean(scenario: Scenario) -> Scenario:
    """Return the scenario with its spikes spread evenly over a month."""
    return _flatten(scenario, lambda spikes: sum(_extra(s) * _share(s, MONTH_NS) for s in spikes))


def at_fullest(scenario: Scenario, span_ns: float) -> Scenario:
    """Return the scenario with its spikes spread over the fullest period of this length.

    That period has one occurrence of a recurring spike more than on average.
    """

    def share(spike: OverloadBurst) -> float:
        further_ns = spike.lasting.mean_ns if spike.every and spike.lasting else 0
        return min(1.0, _share(spike, span_ns) + further_ns / span_ns)

    def extra(spikes: list[OverloadBurst]) -> float:
        return min(_highest(spikes), sum(_extra(spike) * share(spike) for spike in spikes))

    return _flatten(scenario, extra)


def _highest(spikes: list[OverloadBurst]) -> float:
    """Return the most that spikes add at one time. Recurring ones may meet any in their periods."""
    starts = (spike.at_ns for spike in spikes)
    sums = (sum(_extra(s) for s in spikes if s.at_ns <= at_ns < _end_ns(s)) for at_ns in starts)
    return max(sums, default=0.0)


def at_peak(scenario: Scenario) -> Scenario:
    """Return the scenario in which each kind of request stays at each region's highest spike."""
    return _flatten(scenario, _highest)


def spike_texts(scenario: Scenario) -> Iterator[str]:
    """Yield each spike in words, with how often a month has it."""
    for spike in spikes_of(scenario):
        what = " and ".join(spike.kinds).replace("_", " ") or "load"
        where = f" in {' and '.join(spike.regions)}" if spike.regions else ""
        length_ns = _end_ns(spike) - spike.at_ns
        if length_ns < math.inf:
            often = f"for {DURATION.approximate(round(_duty(spike) * length_ns), 3)}"
            often += " in total" if spike.every else ", once"
        elif spike.every is None:
            often = "continuously, because that spike has no `until`"
        else:
            often = f"for {_duty(spike) * 100:.2g} % of the time"
        yield f"{spike.factor_micro / PPM:g} times the {what}{where} {often}"
