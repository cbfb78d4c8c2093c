"""The figures that one stored run gives: the agents served, and the times of their requests."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

import polars as pl

from sim.analysis.formatting import percent, plural, time_text
from sim.analysis.lookup_times import QUERIES, ROUTING, LookupTimes, lookup_times
from sim.analysis.results import results_of
from sim.experiments.scorecard.served import JudgedReplicate, agents_served, replicates_of
from sim.experiments.scorecard.verdicts import Figure
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import Run
from sim.scenario.demand import busiest_times, rates, varying
from sim.scenario.geography import region_at
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import DurationCheck
from sim.settings.quantities import highest, range_of
from sim.world.agents.directory_settings import OneHop
from sim.world.network.links import FOREVER_NS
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


def run_figures(run: Run, stated: Scenario | None = None) -> Iterator[Figure]:
    """Yield a run's figures. With several replicates or points, the worst one counts.

    `stated` is the scenario whose load the run holds at a busiest time, if it does.
    """
    if run.state != "complete":
        yield from without_a_run(f"the run is {run.state}")
        return
    scenario = scenario_of_run(run)
    is_held = any(varying(each.scenario) == varying(scenario) for each in busiest_times(scenario))
    doubt = "" if is_held else "the load varies over time, and this run is not at peak load"
    figures = _figures(run, scenario, stated)
    yield from (replace(each, doubt=each.doubt or doubt) for each in figures)


def _figures(run: Run, scenario: Scenario, stated: Scenario | None) -> Iterator[Figure]:
    """Yield a run's scorecard figures: consensus round, agents served, queries and messages."""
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
    replicates = replicates_of(run, scenario)
    yield agents_served(served, run, scenario, replicates, stated)
    query, *others = (replace(each, agents=agents) for each in _queries(run, scenario, routing))
    yield replace(query, failure=query.failure or _refusals(replicates, "lookups"))
    yield from others
    messages = _with_held(_percentile(run, "message_routing", scenario), replicates)
    failure = _refusals(replicates, "messages")
    yield replace(messages, agents=agents, light_ns=_light_ns(run, scenario), failure=failure)


def _refusals(replicates: list[JudgedReplicate], group: str) -> str:
    """Return a failure if limits refuse over 1 % of a group, which its percentile leaves out."""
    counts = (each.requests(group) for each in replicates)
    share = max(each.over_a_limit.sum() / max(1, each.count("offered")) for each in counts)
    return f"{percent(share)} of the {group} are refused" if share > 1 - _P99 else ""


def _with_held(figure: Figure, replicates: list[JudgedReplicate]) -> Figure:
    """Widen the range of the messages' latency if a longer run would have more that were held."""
    is_held = any(each.metrics.get("messages_held") for each in replicates)
    if figure.value is None or figure.bounds is None or not is_held:
        return figure
    least_ns, most_ns = figure.bounds
    cause = ""
    while most_ns < FOREVER_NS:
        check = DurationCheck(metric="delivery_latency_p99", at_most_ns=int(most_ns))
        if not (
            why := next(filter(None, (each.why_unsupported(check) for each in replicates)), "")
        ):
            break
        most_ns, cause = 2 * most_ns, why
    return replace(figure, bounds=(least_ns, most_ns), cause=cause)


def _queries(run: Run, scenario: Scenario, routing: str) -> Iterator[Figure]:
    """Yield the time of the agents' queries, of those within a region, and of routing lookups."""
    everywhere = lookup_times(run, own_region=False, kinds=QUERIES)
    near = lookup_times(run, own_region=True, kinds=QUERIES)
    blank = Figure(key="agent_query", part="", value=None, note=scenario.name, statistic="p99")
    main = _with_lookup_times(replace(blank, part=f"{routing}, all regions"), everywhere)
    if everywhere is not None:
        yield _with_reason(main, everywhere, near)
    elif rates(scenario).keys().isdisjoint(QUERIES):
        yield replace(main, doubt="the agents send no queries; add `agents.workload.lookups`")
    else:
        yield main
    other = replace(blank, is_main=False)
    yield _with_lookup_times(replace(other, part=f"{routing}, own region"), near)
    for_messages = lookup_times(run, own_region=False, kinds=ROUTING)
    yield _with_lookup_times(replace(other, part=f"{routing}, routing of messages"), for_messages)


def _with_lookup_times(figure: Figure, found: LookupTimes | None) -> Figure:
    """Return the figure with the lookups' p99 latency, or with a doubt if none completed."""
    if found is None:
        return replace(figure, doubt="no lookup of this kind completed")
    figure = replace(figure, value=found.p99_ns, bounds=range_of(found.p99_ns))
    return replace(figure, share_ppm=found.share_ppm, doubt=_too_few(found.count, "lookup"))


def _with_reason(figure: Figure, found: LookupTimes, near: LookupTimes | None) -> Figure:
    """Add to the figure of all lookups that many fail, or that many leave their region."""
    if found.share_ppm < _P99 * PPM:
        return replace(figure, failure=f"{percent(1 - found.share_ppm / PPM)} of the lookups fail")
    far_share = 1 - (near.share_ppm if near else 0) / found.share_ppm
    if far_share <= 1 - _P99:
        return figure
    others = f" (p99 of the rest: {time_text(near.p99_ns, 2)})" if near else ""
    cause = f"{percent(far_share)} of lookups are served from another region{others}"
    advice = "see the replica placement in `agents.directory`"
    return replace(figure, cause=f"{cause}; {advice}")


def _too_few(count: int, noun: str) -> str:
    """Return a doubt if a 99th percentile rests on too few values."""
    return f"only {plural(count, noun)} measured; increase `duration`" if count < _FEWEST else ""


def _percentile(run: Run, key: str, scenario: Scenario) -> Figure:
    """Return the highest value of a 99th percentile among a run's replicates."""
    figure = Figure(key=key, part=PARTS[key], value=None, note=scenario.name, statistic="p99")
    metric, counted, noun = _PERCENTILES[key]
    metrics = [each.result.metrics for each in results_of(run).by_place.values()]
    found = [each.get(metric) for each in metrics]
    values = [each for each in found if each is not None]
    if len(values) < len(found):
        return replace(figure, doubt="the run produced no samples")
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
