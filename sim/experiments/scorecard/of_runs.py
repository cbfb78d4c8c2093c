"""The figures that one stored run gives: the agents served, and the times of their requests."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

import polars as pl

from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.formatting import in_words, percent, plural, time_text
from sim.analysis.load.judge import judge_study
from sim.analysis.lookup_times import LookupTimes, lookup_times
from sim.analysis.results import results_of
from sim.analysis.story.poor_service import reservation_of
from sim.experiments.scorecard.verdicts import Figure
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import Run
from sim.scenario.demand import varying
from sim.scenario.geography import region_at
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.settings.quantities import SHARE, highest, range_of
from sim.world.agents.directory_settings import OneHop
from sim.world.network.regions import distance_km

PARTS = {
    "agents": "all agents",
    "agent_query": "all regions",
    "message_routing": "message routing",
    "consensus_round": "consensus round",
}
"""The targets that need a run, each with the name of its main reading."""
_PERCENTILES = {
    "message_routing": ("delivery_latency_p99_ns", "messages_delivered", "message"),
    "consensus_round": ("block_latency_p99_ns", "blocks_committed", "block"),
}
"""The metric of each such target, the metric that counts its values, and their noun."""
LIGHT_KM_PER_S = 299_792
"""The speed in a vacuum. Light in a fibre is a third slower."""
_P99 = 0.99
_FEWEST = 100
"""Fewer values have no 99th percentile but their maximum, which is probably too low."""


def scenario_of_run(run: Run) -> Scenario:
    """Return the scenario of a stored run, without executing any of its code."""
    return load_scenario(run.path / "scenario.yaml", run_code=False)


def without_a_run(why: str) -> Iterator[Figure]:
    """Yield figures without a value for the targets that need a run."""
    for key, part in PARTS.items():
        yield Figure(key=key, part=part, value=None, doubt=why)


def run_figures(run: Run) -> Iterator[Figure]:
    """Yield a run's figures. With several replicates or points, the worst one counts."""
    if run.state != "complete":
        yield from without_a_run(f"the run is {run.state}")
        return
    scenario = scenario_of_run(run)
    off_peak = "the load changes with time, and this run does not hold it at its peak"
    doubt = off_peak if varying(scenario) else ""
    yield from (replace(each, doubt=each.doubt or doubt) for each in _figures(run, scenario))


def _figures(run: Run, scenario: Scenario) -> Iterator[Figure]:
    sizes = [point.scenario for point in scenario.points()]
    rounds = _percentile(run, "consensus_round", scenario)
    yield replace(rounds, validators=min(each.validators.count for each in sizes))
    if scenario.agents is None:
        lacking = without_a_run("the scenario has no agents")
        yield from (each for each in lacking if each.key != rounds.key)
        return
    agents = min(each.agents.count if each.agents else 0 for each in sizes)
    routing = "one hop" if isinstance(scenario.agents.directory.routing, OneHop) else "DHT"
    validators = max(each.validators.count for each in sizes)
    served = Figure(
        key="agents",
        part=f"{plural(validators, 'validator')}, {routing}",
        value=agents,
        note=scenario.name,
        agents=agents,
        validators=validators,
    )
    yield _with_judgement(served, run, scenario)
    yield from (replace(each, agents=agents) for each in _queries(run, scenario, routing))
    messages = _percentile(run, "message_routing", scenario)
    yield replace(messages, agents=agents, light_ns=_light_ns(run, scenario))


def _with_judgement(served: Figure, run: Run, scenario: Scenario) -> Figure:
    """Add whether the run has carried its load and met its expectations, and with what room."""
    load = judge_study(run, scenario)
    if load.state == "overloaded":
        return replace(served, failure=f"the load is not carried because of {in_words(str(load))}")
    if run.verdict != "met":
        lines = (line for each in results_of(run).by_place.values() for line in each.lines)
        unmet = (f": “{what}” ({found})" for what, outcome, found in lines if outcome != "met")
        reason = f"the run's verdict is `{run.verdict}`{in_words(next(unmet, ''))}"
        has_failed = run.verdict in ("missed", "violated")
        return replace(served, failure=reason) if has_failed else replace(served, doubt=reason)
    if poor := reservation_of(run):
        return replace(served, failure=f"the run meets its expectations, {poor}")
    if load.state == "unclear":
        return replace(served, doubt=in_words(str(load)))
    points = scenario.points()
    results = (stored.result for stored in results_of(run).by_place.values())
    loads = (RunLimits.of(run, points[e.point].scenario, e).busiest_under_load for e in results)
    first = max(filter(None, loads), key=lambda each: each.sustained_ppm, default=None)
    if first is None:
        return served
    used = SHARE.approximate(first.sustained_ppm, 2)
    reservation = (
        f"the busiest resource that grows with the load is the {first.resource}, with {used} in "
        "use. The margin is extrapolated from that, and `creto-sim capacity` tests it"
    )
    return replace(served, headroom=PPM / first.sustained_ppm, reservation=reservation)


def _queries(run: Run, scenario: Scenario, routing: str) -> Iterator[Figure]:
    """Yield the time of all lookups, and of those that are answered within their region."""
    everywhere = lookup_times(run, own_region=False)
    near = lookup_times(run, own_region=True)
    blank = Figure(key="agent_query", part="", value=None, note=scenario.name, statistic="p99")
    main = _with_times(replace(blank, part=f"{routing}, all regions"), everywhere)
    yield main if everywhere is None else _with_reason(main, everywhere, near)
    yield _with_times(replace(blank, part=f"{routing}, own region", is_main=False), near)


def _with_times(figure: Figure, found: LookupTimes | None) -> Figure:
    if found is None:
        return replace(figure, doubt="the run answered no such lookup")
    figure = replace(figure, value=found.p99_ns, bounds=range_of(found.p99_ns))
    return replace(figure, share_ppm=found.share_ppm, doubt=_too_few(found.count, "lookup"))


def _with_reason(figure: Figure, found: LookupTimes, near: LookupTimes | None) -> Figure:
    """Add to the figure of all lookups that many fail, or that many leave their region."""
    if found.share_ppm < _P99 * PPM:
        return replace(figure, failure=f"{percent(1 - found.share_ppm / PPM)} of the lookups fail")
    far_share = 1 - (near.share_ppm if near else 0) / found.share_ppm
    if far_share <= 1 - _P99:
        return figure
    others = f", and the others within {time_text(near.p99_ns, 2)}" if near else ""
    cause = f"{percent(far_share)} of the lookups are answered in another region{others}"
    return replace(figure, cause=cause)


def _too_few(count: int, noun: str) -> str:
    """Return a doubt if a 99th percentile rests on too few values."""
    return f"the run has only {plural(count, noun)}; raise `duration`" if count < _FEWEST else ""


def _percentile(run: Run, key: str, scenario: Scenario) -> Figure:
    """Return the highest value of a 99th percentile among a run's replicates."""
    figure = Figure(key=key, part=PARTS[key], value=None, note=scenario.name, statistic="p99")
    metric, counted, noun = _PERCENTILES[key]
    metrics = [each.result.metrics for each in results_of(run).by_place.values()]
    found = [each.get(metric) for each in metrics]
    values = [each for each in found if each is not None]
    if len(values) < len(found):
        return replace(figure, doubt="the run has nothing to measure")
    value = highest(values)
    doubt = _too_few(min(each.get(counted) or 0 for each in metrics), noun)
    return replace(figure, value=value, bounds=range_of(value), doubt=doubt)


def _light_ns(run: Run, scenario: Scenario) -> int:
    """Return the 99th percentile of the time that light needs for the delivered messages."""
    ends = ("source_region", "destination_region")
    pairs = run.table("latency").filter(kind="message").group_by(ends).agg(pl.sum("count"))
    counts = pairs.collect(engine="streaming").rows()
    between = partial(_distance_km, scenario)
    left = (1 - _P99) * sum(count for _, _, count in counts)
    for km, count in sorted(((between(a, b), count) for a, b, count in counts), reverse=True):
        if (left := left - count) < 0:
            return round(km / LIGHT_KM_PER_S * SECOND_NS)
    return 0


def _distance_km(scenario: Scenario, first: str, second: str) -> float:
    """Return the distance between two regions, or 0 if one of them has no coordinates."""
    a = region_at(scenario.network, first)
    b = region_at(scenario.network, second)
    return distance_km(a, b) if a and b else 0.0
