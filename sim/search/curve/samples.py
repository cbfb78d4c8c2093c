"""Simulate a scenario at one load, and measure its throughput and latency after the warm-up."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Literal, TypeAlias

import numpy as np
import polars as pl

from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.formatting import number_text
from sim.analysis.stats.intervals import Bounded
from sim.answers.errors import Unworkable
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.service_levels import is_service_level
from sim.engine.judging.utilisation import MEMPOOL, ClassLoad
from sim.engine.probe import Probe
from sim.monitor.verdict import PASSING, worst_outcome
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.latencies import latency_histogram
from sim.record.metrics.outcomes import Tables
from sim.record.migrations.searches import current_sample
from sim.scenario.demand import WHOLE, closed_loop_kinds, scale_rates
from sim.scenario.model import Scenario
from sim.scenario.notes.offered import offered_requests
from sim.scenario.sections.recording import Record

LoadState: TypeAlias = Literal["carried", "overloaded", "unclear"]
_STATES: dict[str, LoadState] = {"met": "carried", "missed": "overloaded"}
Statistic: TypeAlias = Literal["mean", "p50", "p99"]
STATISTICS: dict[Statistic, str] = {"mean": "mean", "p50": "median", "p99": "99th percentile"}
MOST_PER_S = 10_000_000
"""The highest rate that clients can have."""
WARM_UP_PARTS = 4
"""The first quarter of a run is not measured."""
_MS = 1e6


@dataclass(frozen=True, slots=True)
class Sample:
    """The result of one run. Rates are transactions per second."""

    offered: float
    committed: float
    latency_ms: dict[str, float]
    """By statistic, from submission to commit and execution. Empty if nothing was committed."""
    busiest: str
    """The resource that is nearest to saturation, and `utilisation` its use from 0 to 1."""
    utilisation: float
    violated: list[str]
    """The invariants that the run broke."""
    limit: str = ""
    """What the utilisations suggest as the limit of the run, in words. No upgrade has tested it."""
    overload: str = ""
    """Which machine was asked for more than it has, if one was."""
    between_clouds_bits_per_s: float = 0.0
    """The most traffic from one cloud provider to another, if nothing limits it."""
    suspects: tuple[ClassLoad, ...] = ()
    """The resources that may limit the run, the most likely first."""
    is_closed_loop: bool = False
    judgement: LoadState = "unclear"
    """The verdict of the run, which is never continued, on its checks and service levels."""
    is_saturated: bool = False
    """Whether that is not so, or is in doubt, because a resource or a limit is used up."""
    latency_range_ms: dict[str, tuple[float, float]] = field(default_factory=dict)
    """The least and the most that each of `latency_ms` can be."""

    def bounded_ms(self, statistic: str) -> Bounded:
        """Return a statistic of the latency with its range."""
        value = self.latency_ms[statistic]
        return Bounded(value, *self.latency_range_ms.get(statistic, (value, value)))

    @classmethod
    def read(cls, suspects: Sequence[dict[str, Any]] = (), **fields: Any) -> Sample:
        """Return a sample from its fields as JSON has them."""
        loads = tuple(replace(ClassLoad(**each), by_region=()) for each in suspects)
        return cls(**current_sample(fields), suspects=loads)


def significant(value: float, digits: int = 3) -> str:
    """Format a number that is rounded to some significant digits: `48,000`."""
    return number_text(float(f"{value:.{digits}g}"), digits)


def own_load(scenario: Scenario) -> float:
    """Return a scenario's mean rate of transactions. Raises Unworkable if it has none."""
    if scenario.duration_ns < 2 * SECOND_NS:
        raise Unworkable(f"{scenario.name}: a curve needs a `duration` of at least 2 s")
    if scenario.clients is not None:
        return max(1.0, scenario.clients.profile().mean_nhz(0, scenario.duration_ns) / 1e9)
    if count := offered_requests(scenario).get("transactions"):
        return count * SECOND_NS / scenario.duration_ns
    raise Unworkable(f"{scenario.name} has no transactions: add `clients: {{rate: 1000 /s}}`")


def at_load(scenario: Scenario, per_s: float) -> Scenario:
    """Return a scenario with so many transactions per second, recorded only as a curve needs it."""
    made = replace(scenario, record=Record(detail="rounds"), replicates=1, until=None)
    levels = tuple(filter(is_service_level, scenario.expect))
    made = replace(made, expect=levels, further_runs=False)
    if scenario.agents is None:
        assert scenario.clients is not None
        rate_nhz = max(1, round(min(per_s, MOST_PER_S) * 1e9))
        return replace(made, clients=replace(scenario.clients, rate_nhz=rate_nhz, arrivals=None))
    workload = scenario.agents.workload
    flow = scale_rates(workload.transactions, WHOLE * per_s / own_load(scenario))
    workload = replace(workload, transactions=flow)
    return replace(made, agents=replace(scenario.agents, workload=workload))


def simulate(scenario: Scenario, replicate: int) -> Sample:
    """Run one replicate in memory, and return what it carried after the warm-up."""
    seconds = scenario.duration_ns // SECOND_NS
    first = max(1, seconds // WARM_UP_PARTS)
    probe = Probe(scenario, replicate)
    violated = [each.monitor for each in probe.run().end()]
    served = probe.tables("latency").filter(kind="transaction").select(pl.min("second"))
    # The wait for the first commit may outlast the warm-up.
    first = max(first, min((served.collect().item() or 0) + 1, seconds // 2))

    def steady_rows(table: str) -> pl.LazyFrame:
        return probe.tables(table).filter(pl.col("second").is_between(first, seconds - 1))

    traffic = steady_rows("traffic").filter(lane="agents", kind="transaction").collect()
    rates = [
        _rate(traffic.filter(outcome=each), first, seconds) for each in ("offered", "delivered")
    ]
    limits = RunLimits(MachineAccount(scenario, probe.tables), first, seconds)
    busiest = limits.busiest
    share = 0.0 if busiest is None else busiest.sustained_ppm / PPM
    suspects = sorted(limits.loads, key=lambda each: each is not busiest)
    checks = [line for line in probe.verdict.lines if line.outcome != "violated"]
    unmet = [line for line in checks if line.outcome not in PASSING]
    is_full = any(each.is_full or each.lane == MEMPOOL for each in limits.loads)
    is_used_up = is_full or bool(limits.longest_overload)
    latencies = _latencies_ms(steady_rows)
    return Sample(
        offered=rates[0],
        # Working off the start's backlog is no throughput, and a part at which nothing waits, such
        # as a disk, can still only do all that it has.
        committed=min(rates) / limits.unslowed_excess,
        latency_ms={name: each.value for name, each in latencies.items()},
        latency_range_ms={name: (each.least, each.most) for name, each in latencies.items()},
        busiest="" if busiest is None else busiest.resource,
        utilisation=share,
        violated=violated,
        limit=limits.summary,
        overload=limits.overload,
        between_clouds_bits_per_s=limits.account.between_clouds_bits_per_s(first),
        suspects=tuple(replace(each, by_region=()) for each in suspects),
        is_closed_loop=bool(closed_loop_kinds(scenario)),
        judgement=_STATES.get(worst_outcome(line.outcome for line in checks), "unclear"),
        is_saturated=is_used_up and any(line.check for line in unmet),
    )


def _rate(rows: pl.DataFrame, first: int, seconds: int) -> float:
    """Return the slope of a line through the running total of some rows of `traffic`.

    Commits come in bursts, and this depends less than a mean on where the window cuts them.
    """
    counts = np.bincount(rows["second"] - first + 1, rows["messages"], seconds - first + 1)
    return max(0.0, round(float(np.polyfit(np.arange(len(counts)), counts.cumsum(), 1)[0]), 3))


def _latencies_ms(settled: Tables) -> dict[str, Bounded]:
    """Return the transaction latency keyed by "mean", "p50" and "p99", or {} without samples."""
    latencies = latency_histogram(settled, "latency", pl.col("kind") == "transaction")
    if not latencies.total:
        return {}
    found_ns = {
        "mean": latencies.mean_ns(),
        "p50": latencies.quantile_ns(500_000) or 0,
        "p99": latencies.quantile_ns(990_000) or 0,
    }
    return {name: Bounded(*(end / _MS for end in Bounded.of(ns))) for name, ns in found_ns.items()}
