"""Describe the network and the load of a run, for a reader who will not open its scenario."""

from __future__ import annotations

from collections import Counter

from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.formatting import number_text, plural, time_text
from sim.analysis.results import results_of
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import Run
from sim.scenario.demand import peak_texts
from sim.scenario.model import Scenario

_REQUESTS = ("transactions", "messages", "lookups", "registrations")


def workload_lines(run: Run, scenario: Scenario) -> list[tuple[str, str]]:
    """Return labelled lines on the validators, the load and the expectations of a complete run."""
    replicates = list(results_of(run).by_place.values())
    first = replicates[0]
    result = first.result
    regions = Counter(scenario.validators.regions()[: scenario.validators.count])
    seconds = result.simulated_ns / SECOND_NS
    offered = {kind: result.metrics.get(f"{kind}_offered") for kind in _REQUESTS}
    rates = [
        f"{number_text(count / seconds, 3)} {kind}" for kind, count in offered.items() if count
    ]
    limits = RunLimits.of(run, scenario, result)
    events = len(scenario.faults) + len(scenario.adversaries)
    runs = f"{plural(len(replicates), 'run')} of {time_text(result.simulated_ns)}"
    lines = {
        "validators": ", ".join(f"{count:,} in {region}" for region, count in regions.items()),
        "agents": f"{scenario.agents.count:,}" if scenario.agents else "",
        "requests per second": ", ".join(rates),
        "peak load": ", ".join(peak_texts(scenario)),
        "expectations": "; ".join(what for what, _, _ in first.lines),
        "faults and attacks": str(events) if events else "none, apart from the outage tests",
        "resources needed": limits.needs,
        "unlimited resources": " ".join(limits.unlimited),
        "runs": f"{runs} with seed {scenario.seed}",
    }
    return [(label, text) for label, text in lines.items() if text]
