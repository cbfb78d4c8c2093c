"""The figures that depend on this machine: the CPU time and the memory of our own code."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from math import ceil

from sim.analysis.formatting import plural
from sim.engine.lifecycle.garbage import no_collections
from sim.engine.stations.servers import Servers
from sim.experiments.scorecard import timings
from sim.experiments.scorecard.timings import SIGNERS, median_ns, p99_ns
from sim.experiments.scorecard.verdicts import Figure
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import COMBINE
from sim.scenario.model import Scenario
from sim.world.crypto.suites import available_suites

WIDTHS = (2, 10, 500)
"""The numbers of branches over which 1,000 blocks are spread."""
_CERTIFICATES = 3
"""The median of so many counts. Signing their votes takes far longer than verifying them."""


def weight_figures(scenario: Scenario) -> Iterator[Figure]:
    """Time the calculation of the validators' voting weights, with each formula."""
    validators = scenario.validators.count
    for combine in COMBINE:
        times_ns = timings.weigh(combine, validators=validators).times_ns
        yield Figure(
            key="vote_weights",
            part=combine,
            value=median_ns(times_ns),
            note=f"{plural(validators, 'validator')}, {len(times_ns)} repetitions",
            is_main=combine == scenario.weights.combine,
            doubt="`weights.rule` was not timed" if scenario.weights.rule else "",
            statistic="p50",
        )


def signature_figures(scenario: Scenario) -> Iterator[Figure]:
    """Time verifying and aggregating 100 signatures, with each installed library."""
    own = scenario.crypto.suite
    if (doubt := _why_not_timed(scenario)) is not None:
        yield Figure(key="aggregation", part="not timed", value=None, doubt=doubt)
    for name in available_suites():
        at_once = timings.aggregate(name, "at once", rounds=_CERTIFICATES)
        if name == own and doubt is None:
            yield _on_all_workers(name, at_once, _consensus_workers(scenario))
        note = "all signatures on one core"
        yield _timing_figure(f"{name}, at once", at_once, SIGNERS, note)
        on_arrival = timings.aggregate(name, "as they come", rounds=_CERTIFICATES)
        note = "only the last signature, since the others were verified on arrival"
        yield _timing_figure(f"{name}, as they come", on_arrival, 1, note)


def _why_not_timed(scenario: Scenario) -> str | None:
    """Return why the scenario's signature scheme cannot be benchmarked, or None if it can."""
    if scenario.signatures is not None:
        return "the scenario sets `signatures`, but only ML-DSA-87 is benchmarked"
    if scenario.crypto.suite not in available_suites():
        return f"the library {scenario.crypto.suite} is not installed"
    return None


def _consensus_workers(scenario: Scenario) -> int:
    """Return the workers of the validator that has the fewest."""
    servers = Servers(scenario)
    return min(servers.at("cpu", "consensus", node) for node in range(scenario.validators.count))


def _on_all_workers(library: str, found: timings.AggregationTimings, workers: int) -> Figure:
    """Divide the verification among workers. Counting the votes stays with one of them."""
    verify_ns = median_ns(found.verify_cpu_ns)
    count_ns = median_ns(found.cpu_ns) - verify_ns
    busiest_share = ceil(SIGNERS / workers) / SIGNERS
    return Figure(
        key="aggregation",
        part=f"{library}, {plural(workers, 'worker')}",
        value=round(verify_ns * busiest_share) + count_ns,
        note="single-core CPU time, divided among the workers",
        statistic="p50",
        share_ppm=PPM,
        cause=f"a validator has only {plural(workers, 'consensus worker')}",
    )


def _timing_figure(part: str, found: timings.AggregationTimings, timed: int, note: str) -> Figure:
    """Return the median CPU time of vote aggregation as a figure that covers `timed` signers."""
    return Figure(
        key="aggregation",
        part=part,
        value=median_ns(found.cpu_ns),
        note=note,
        is_main=False,
        statistic="p50",
        share_ppm=PPM * timed // SIGNERS,
    )


def block_tree_figures(_: Scenario) -> Iterator[Figure]:
    """Time finding and resolving the forks among 1,000 blocks, with the default fork choice."""
    for width in WIDTHS:
        yield Figure(
            key="fork_detection",
            part=f"{timings.BLOCKS:,} blocks, {width} branches",
            value=timings.fork(width).elapsed_ns,
            note="fork detection, default fork choice and reconciliation, without a network",
            is_main=False,
        )


def audit_figures(_: Scenario) -> Iterator[Figure]:
    """Time queries of an audit log of a million records. Each returns its first page only."""
    found = timings.query_audit()
    yield Figure(
        key="compliance_query",
        part=f"first {timings.PAGE:,} matches",
        value=p99_ns(found.times_ns),
        note=f"{len(found.times_ns)} queries of {found.records:,} records",
        statistic="p99",
        share_ppm=PPM * sum(found.answers) // sum(found.matches),
    )


def registry_figures(_: Scenario) -> Iterator[Figure]:
    """Measure the registry's own times and its size, with a million records and no network."""
    registry = timings.full_registry()
    note = f"{len(registry):,} records on this machine, without a network"
    by_id, by_capability = timings.query_registry(registry)
    for name, found in (("id", by_id), ("capability", by_capability)):
        yield Figure(
            key="agent_query",
            part=f"registry, by {name}",
            value=p99_ns(found.times_ns),
            note=note,
            is_main=False,
            statistic="p99",
        )
    mean_ns = sum(by_id.times_ns) // len(by_id.times_ns)
    yield Figure(key="registry_read", part="lookup", value=mean_ns, note=note, statistic="mean")
    size = round(registry.bytes_per_agent() * len(registry))
    yield Figure(key="registry_memory", part="memory", value=size, note=note)
    part = f"{timings.REGISTRATIONS:,} registrations"
    yield Figure(key="registrations", part=part, value=timings.register(registry), note=note)


TIMINGS: dict[Callable[[Scenario], Iterator[Figure]], tuple[str, ...]] = {
    weight_figures: ("vote_weights",),
    signature_figures: ("aggregation",),
    block_tree_figures: ("fork_detection",),
    audit_figures: ("compliance_query",),
    registry_figures: ("agent_query", "registry_read", "registry_memory", "registrations"),
}
"""Each timing, with the keys of the targets that it serves."""


def timed_figures(scenario: Scenario, keys: Collection[str]) -> Iterator[Figure]:
    """Run the benchmarks that some targets need, without garbage collection, as `timeit` does."""
    for measure, served in TIMINGS.items():
        if any(key in keys for key in served):
            with no_collections():
                figures = list(measure(scenario))
            yield from (replace(each, is_of_this_machine=True) for each in figures)
