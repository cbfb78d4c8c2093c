"""What a run uses per second at its mean load: bytes between regions, disk, cores and keys."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import astuple, dataclass, field, replace
from typing import Any, TypeAlias, TypeVar

import polars as pl

from sim.analysis.cost.mean_load import ANSWERED, MeanLoad
from sim.analysis.cost.window import billed_window
from sim.analysis.replicate import RunData
from sim.analysis.results import results_of
from sim.engine.judging.machine_use import MachineAccount
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import NotRecorded, Run, RunError
from sim.record.metrics.outcomes import Outcomes
from sim.scenario.demand import peak_factor
from sim.scenario.model import Scenario
from sim.scenario.sizing import Growth, tunnel_rates
from sim.scenario.spikes import spiked_kinds
from sim.scenario.standby import standby_sites
from sim.world.agents.directory_settings import AgentNodes
from sim.world.cloud.limits import RegionRates

K = TypeVar("K")
Flows: TypeAlias = Mapping[tuple[str, str, str], float]
"""Bytes per second by lane, source region and destination region."""
TO_AGENTS = "agents"
"""The lane of the messages and answers that agents get. Both regions are the receiver's."""
_OF_DHT = ("directory_lookup", "directory_maintenance")
REPLICATION = "replication"
"""The lane of the streams to standbys. The receiver is "" if the scenario names no site."""


@dataclass(frozen=True, slots=True)
class Usage:
    """The rates of a run after its warm-up, scaled to the mean of a load that changes with time."""

    bytes_per_s: Flows
    transactions_per_s: float
    growth: Growth
    signatures_per_s: Mapping[str, float] = field(default_factory=dict)
    """Requests to key services, by region."""
    busy_cores: Mapping[int, float] = field(default_factory=dict)
    """The cores that consensus and the gateway's servers keep busy, by validator."""
    is_too_quiet: bool = False
    """Whether the run had too little of its mean load to be scaled to it."""
    peak_factor: float = 1.0
    """The traffic that tunnels must carry, as a multiple of the mean. Consensus does not grow."""
    connections: Mapping[str, int] = field(default_factory=dict)
    """The most connections that one validator of each region held."""
    busiest_rates: RegionRates = field(default_factory=dict)
    """The traffic between validators in each pair's busiest second, including the warm-up."""
    peak_bits_per_s: float = 0.0
    """The most that a validator sends or receives at the peak load, or 0 if that is unknown."""
    peak_cores: float = 0.0
    """The most cores that a validator needs at the peak load."""

    def peak_rates(self) -> RegionRates:
        """Return the traffic between validators at its peak."""
        rates = defaultdict[tuple[str, str], float](float)
        for (lane, source, target), rate in self.bytes_per_s.items():
            if lane != TO_AGENTS:
                rates[source, target] += 8 * rate * (1 if lane == "consensus" else self.peak_factor)
        return rates

    def tunnel_rates(self, scenario: Scenario) -> RegionRates:
        """Return the rates for which tunnels are bought."""
        return tunnel_rates(scenario, _max_by_key([self.peak_rates(), self.busiest_rates]))


def with_replication(scenario: Scenario, usage: Usage) -> Usage:
    """Return a usage in which each region sends the whole chain and its records to its standby.

    That replaces what a run has recorded, which lacks backups and what a slow stream left behind.
    """
    records = scenario.clouds.recovery.records if scenario.clouds else ()
    rate = usage.growth.bytes_per_s + (records[-1].rate_bits_per_s / 8 if records else 0)
    streams = {(REPLICATION, *pair): rate for pair in standby_sites(scenario).items()}
    return replace(usage, bytes_per_s={**usage.bytes_per_s, **streams})


def usage_of(run: Run, point: int = 0, replicate: int | None = None) -> Usage:
    """Return the usage of a replicate, or the mean over the complete replicates of a point.

    Raises RunError if there is no such replicate, and for a run of real validators.
    """
    if run.is_collected:
        raise RunError(
            f"{run.path}: this run was collected from real validators, which do not record their "
            "inter-region traffic; simulate its scenario.yaml and price that run"
        )
    if lanes := run.manifest.get("unrecorded_lanes"):
        raise NotRecorded(
            f"{run.path}: this run did not record its traffic in the lanes {' and '.join(lanes)}, "
            "which a bill needs; simulate its scenario.yaml and price that run"
        )
    numbers = complete_replicates(run, point) if replicate is None else [replicate]
    each = [_replicate_usage(RunData.of(run, point, number)) for number in numbers]
    growth = zip(*(astuple(usage.growth) for usage in each), strict=True)
    return Usage(
        _mean_by_key([usage.bytes_per_s for usage in each]),
        sum(usage.transactions_per_s for usage in each) / len(each),
        Growth(*(sum(values) / len(each) for values in growth)),
        _mean_by_key([usage.signatures_per_s for usage in each]),
        _mean_by_key([usage.busy_cores for usage in each]),
        any(usage.is_too_quiet for usage in each),
        each[0].peak_factor,
        {at: max(usage.connections[at] for usage in each) for at in each[0].connections},
        _max_by_key([usage.busiest_rates for usage in each]),
        max(usage.peak_bits_per_s for usage in each),
        max(usage.peak_cores for usage in each),
    )


def complete_replicates(run: Run, point: int) -> list[int]:
    """Return the numbers of a point's replicates that have a result. Raises RunError for none."""
    numbers = list(results_of(run).of_point(point))
    if not numbers:
        raise RunError(f"{run.path.name}: no result to price; the run {run.standing}")
    return numbers


def _mean_by_key(maps: Sequence[Mapping[K, float]]) -> dict[K, float]:
    """Average the maps key by key, counting a missing key as 0."""
    total = defaultdict[K, float](float)
    for each in maps:
        for key, value in each.items():
            total[key] += value / len(maps)
    return dict(total)


def _max_by_key(maps: Sequence[Mapping[K, float]]) -> dict[K, float]:
    return {key: max(each.get(key, 0) for each in maps) for one in maps for key in one}


def _busiest_rates(data: RunData) -> RegionRates:
    """Return the bits per second of each pair of regions in its busiest recorded step."""
    ends = "source_region", "destination_region"
    sent = data.table("traffic").filter(pl.col("lane") != TO_AGENTS, outcome="offered")
    steps = sent.group_by("second", *ends).agg(pl.sum("bytes"))
    most = steps.group_by(*ends).agg(pl.max("bytes")).sort(*ends).collect()
    return {(at, to): 8 * size / data.scenario.record.step_s for at, to, size in most.iter_rows()}


def _sums(rows: pl.LazyFrame, column: str, seconds: float, *keys: str) -> dict[Any, float]:
    """Return a column's sums per second, by one key or by tuples of several."""
    sums = rows.group_by(*keys).agg(pl.col(column).sum()).sort(*keys).collect()
    return {row[:-1] if len(keys) > 1 else row[0]: row[-1] / seconds for row in sums.iter_rows()}


def _replicate_usage(data: RunData) -> Usage:
    """Return a replicate's resource usage over its billed window, scaled to the mean load."""
    account = MachineAccount(data.scenario, data.table)
    first, end_ns = billed_window(data, account)
    seconds = end_ns / SECOND_NS - first
    settled = pl.col("second").is_between(first, (end_ns - 1) // SECOND_NS)
    traffic = data.table("traffic").filter(settled)
    offered = _offered_rates(data.scenario, traffic, first, end_ns)
    load = MeanLoad(data.scenario, _sustained_rates(data, offered, first, end_ns))
    count, size, payload, transactions = _commit_rates(data, first * SECOND_NS, end_ns)
    flows = _flows(data.scenario, traffic, seconds, load)
    more = load.factor("batches")
    clients = data.scenario.clients
    if clients is not None and clients.batches is None:
        size -= payload  # The proposals carry these transactions themselves.
        chain = {flow: rate for flow, rate in flows.items() if flow[0] == "consensus"}
        carried = payload * (data.scenario.validators.count - 1) / (sum(chain.values()) or 1)
        flows |= {flow: rate * (1 + (more - 1) * min(1, carried)) for flow, rate in chain.items()}
    signatures = {}
    machines = account.machines()
    by_connections = sorted(machines, key=lambda node: machines[node].connections)
    if data.has("signatures"):
        signatures = _sums(data.table("signatures").filter(settled), "asked", seconds, "region")
    peak = peak_factor(data.scenario, data.scenario)
    return Usage(
        flows,
        transactions * more,
        Growth(count, size, payload * more),
        signatures,
        {node: use.cores for node, use in machines.items()},
        load.is_too_quiet,
        peak,
        {account.regions[node]: machines[node].connections for node in by_connections},
        _busiest_rates(data),
        *account.peak_needs(peak * max(more, load.factor("message"))),
    )


def _offered_rates(
    scenario: Scenario, traffic: pl.LazyFrame, first: int, end_ns: int
) -> dict[tuple[str, str], float]:
    """Return the requests per second from the second `first` to `end_ns`, by kind and region."""
    if scenario.agents is None and scenario.clients is not None:
        rate_nhz = scenario.clients.profile().mean_nhz(first * SECOND_NS, end_ns)
        return {("transaction", ""): rate_nhz / 1e9}
    asked = traffic.filter(lane=TO_AGENTS, outcome="offered")
    seconds = end_ns / SECOND_NS - first
    return _sums(asked, "messages", seconds, "kind", "source_region")


def _sustained_rates(
    data: RunData, offered: dict[tuple[str, str], float], first: int, end_ns: int
) -> dict[tuple[str, str], float]:
    """Reduce the offered rates by the part of a spike that was refused, or that still waits."""
    if not (kinds := spiked_kinds(data.scenario)):
        return offered
    outcomes = Outcomes(data.table, end_ns=data.scenario.duration_ns)
    window = slice(first, -(-end_ns // SECOND_NS))
    shares = {}
    for kind in kinds:
        requests = outcomes.of(kind)
        left = (requests.over_a_limit + requests.entered["waiting"])[window].sum()
        shares[kind] = 1 - left / max(1, requests.offered[window].sum())
    return {key: rate * float(shares.get(key[0], 1)) for key, rate in offered.items()}


def _flows(
    scenario: Scenario, traffic: pl.LazyFrame, seconds: float, load: MeanLoad
) -> dict[tuple[str, str, str], float]:
    """Map (lane, source region, destination region) to bytes per second at the mean load."""
    to_agents = pl.col("lane") == TO_AGENTS
    outcome = pl.col("outcome")
    delivered = to_agents & (pl.col("kind") == "message") & (outcome == "delivered")
    replicated = pl.col("kind") == REPLICATION
    rows = traffic.filter(delivered | (~to_agents & (outcome == "offered") & ~replicated))
    if scenario.agents is not None:
        directory = scenario.agents.directory
        rows = pl.concat([rows, _answers(traffic, directory.answer_bytes)])
        if isinstance(getattr(directory.routing, "nodes", None), AgentNodes):
            # Each message of the DHT then leaves its last gateway for an agent.
            routed = traffic.filter(pl.col("kind").is_in(_OF_DHT))
            lane = pl.lit(TO_AGENTS, traffic.collect_schema()["lane"])
            rows = pl.concat([rows, routed.with_columns(lane=lane)])
    sums = _sums(rows, "bytes", seconds, "lane", "kind", "source_region", "destination_region")
    has_relays = scenario.agents is not None and scenario.agents.transaction_relays is not None
    flows = defaultdict[tuple[str, str, str], float](float)
    for (lane, kind, source, target), rate in sums.items():
        # Within a region, relays forward the batches of all regions.
        origin = None if lane == "batches" and has_relays and source == target else source
        factor = load.factor(lane if lane == "batches" else kind, origin)
        flows[lane, target if lane == TO_AGENTS else source, target] += rate * factor
    return dict(flows)


def _answers(traffic: pl.LazyFrame, answer_bytes: int) -> pl.LazyFrame:
    """Return the directory's answers to agents, as rows of `traffic` to the askers' regions."""
    served = traffic.filter(pl.col("kind").is_in(ANSWERED), lane=TO_AGENTS, outcome="delivered")
    return served.with_columns(
        bytes=pl.col("messages") * answer_bytes, destination_region="source_region"
    )


def _commit_rates(data: RunData, first_ns: int, end_ns: int) -> list[float]:
    """Return the committed blocks, their bytes, their payload and their transactions per second.

    The rates are measured from one proposal to another, so that neither the commit latency nor a
    part of a block interval distorts a short run. A stall at either end counts as time too.
    """
    committed = data.table("blocks").filter(pl.col("proposed_ns") <= end_ns, status="committed")
    blocks = committed.sort("proposed_ns").collect()
    settled = blocks.filter(pl.col("proposed_ns") >= first_ns)
    span_ns: float = end_ns
    if settled.height > 1:
        proposed = settled["proposed_ns"]
        blocks = settled[1:]
        between_ns = proposed[-1] - proposed[0]
        ends_ns = settled["committed_ns"][-1] - proposed[-1] + 3 * between_ns / blocks.height
        span_ns = max(1, between_ns, span_ns - first_ns - ends_ns)
    totals = blocks.select(pl.len(), pl.sum("size_bytes", "payload_bytes", "transactions"))
    return [total * SECOND_NS / span_ns for total in totals.row(0)]
