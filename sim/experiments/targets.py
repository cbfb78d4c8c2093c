"""Check the performance targets of the Phase 7 design, row by row.

A row is either `measured`, as wall-clock time on this machine, or `simulated`, and then the same on
any machine. A row that covers only a part of what its target names states that share.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from itertools import groupby
from pathlib import Path
from typing import Literal, TypeAlias, get_args

import numpy as np
import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import amount, time_text
from sim.analysis.load.judge import judge_study
from sim.analysis.lookup_times import lookup_times
from sim.analysis.results import results_of
from sim.analysis.stats.intervals import quantile_interval
from sim.experiments import recovery, target_timings
from sim.experiments.base import PlainAnswer
from sim.experiments.recovery import RPO_NS, RTO_NS
from sim.experiments.recovery_card import notes_on
from sim.plots.simple import bars
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import COMBINE
from sim.record.folder.runs import Run
from sim.record.folder.store import write_json
from sim.record.machine import platform_facts, versions
from sim.scenario.loading.load import load_scenario, scenario_of
from sim.scenario.model import Scenario
from sim.study.survival.outcomes import GOES_ON, MAY_HALT
from sim.world.agents.directory_settings import OneHop
from sim.world.crypto.suites import available_suites

Kind: TypeAlias = Literal["measured", "simulated"]
Verdict: TypeAlias = Literal["met", "missed", "open"]

MS = 1_000_000
SECOND = 1_000_000_000
WEIGHTS_NS = MS
AGGREGATION_NS = 10 * MS
FORKS_NS = 5 * SECOND
QUERY_NS = 100 * MS
AGENT_QUERY_NS = 10 * MS

# Further targets, which the design's published tests of scale name.
LOOKUP_NS = MS
ROUTING_NS = 10 * MS
ROUND_NS = 5 * SECOND
REGISTRY_BYTES = 4 * 10**9

RECOVERY = "multi-region recovery"
LOSSES = 2_000
"""The number of losses drawn for the recovery rows. A share of 95 % is then known within 1 %."""
AGENTS = target_timings.AGENTS
VALIDATORS = target_timings.VALIDATORS
ANSWERED_PPM = 990_000
"""This share of all lookups must be answered for their 99th percentile to meet a limit."""
WIDTHS = (2, 10, 500)
"""The numbers of branches over which 1,000 blocks are spread."""


@dataclass(frozen=True, slots=True)
class TargetRow:
    """One check of a target. `limit` and `value` are in `unit`, and `value` may be missing.

    `part` names the variant that was checked, and `note` describes the measurement. `statistic`
    says how repeated measurements were summed up, such as p50 or p99. `share_ppm` is the share of
    the target's lookups, signatures or records that the value covers. It is None if the row leaves
    nothing out by design.
    """

    target: str
    part: str
    limit: int
    unit: Literal["ns", "agents", "bytes"]
    value: int | None
    kind: Kind
    verdict: Verdict
    note: str
    statistic: str = ""
    share_ppm: int | None = None

    def text(self, value: int | None) -> str:
        """Format the limit or the value in the row's unit."""
        if value is None:
            return "-"
        if self.unit == "agents":
            return f"{value:,}" if value % 10**6 or not value else f"{value // 10**6} M"
        if self.unit == "bytes":
            return amount(value, "bytes", 3)
        minutes, rest = divmod(value, 60 * SECOND)
        return f"{minutes} min" if minutes and not rest else amount(value, "ns", 3)


def _time(
    target: str,
    part: str,
    limit_ns: int,
    found_ns: int,
    note: str,
    statistic: str = "",
    share_ppm: int | None = None,
) -> TargetRow:
    verdict: Verdict = "met" if found_ns < limit_ns else "missed"
    return TargetRow(
        target, part, limit_ns, "ns", found_ns, "measured", verdict, note, statistic, share_ppm
    )


def weight_rows() -> Iterator[TargetRow]:
    """Time the calculation of 150 validators' voting weights, with each formula."""
    for combine in COMBINE:
        found = target_timings.weigh(combine)
        yield _time(
            "weighted vote calculation",
            combine,
            WEIGHTS_NS,
            target_timings.median_ns(found.times_ns),
            f"{target_timings.VALIDATORS} validators, {len(found.times_ns)} times",
            "p50",
        )


def signature_rows() -> Iterator[TargetRow]:
    """Time verifying and aggregating 100 signatures, with each installed suite and method."""
    threads = max(2, os.cpu_count() or 2)
    for name, suite in available_suites().items():
        ways: list[tuple[target_timings.Way, int]] = [("at once", 1), ("as they come", 1)]
        if suite.releases_gil:
            ways.insert(1, ("at once", threads))
        for way, count in ways:
            found = target_timings.aggregate(name, way, count)
            timed = 1 if way == "as they come" else target_timings.SIGNERS
            lead = "only the last signature" if timed == 1 else "all 100 signatures"
            yield _time(
                "multi-signature, 100",
                f"{name}, {way}" + (f", {count} threads" if count > 1 else ""),
                AGGREGATION_NS,
                target_timings.median_ns(found.times_ns),
                f"{lead}, {target_timings.ROUNDS} times",
                "p50",
                PPM * timed // target_timings.SIGNERS,
            )


def fork_rows() -> Iterator[TargetRow]:
    """Measure forks detected and resolved among 1,000 blocks."""
    for width in WIDTHS:
        found = target_timings.fork(width)
        note = "found, chosen, finalised, reconciled"
        part = f"{target_timings.BLOCKS:,} blocks, {width} branches"
        yield _time("fork detection", part, FORKS_NS, found.elapsed_ns, note)


def query_rows() -> Iterator[TargetRow]:
    """Measure queries of an audit log of a million records; each returns its first page only."""
    found = target_timings.query_audit()
    yield _time(
        "compliance query",
        f"first {target_timings.PAGE:,} matches",
        QUERY_NS,
        target_timings.p99_ns(found.times_ns),
        f"{len(found.times_ns)} queries of {found.records:,} records",
        "p99",
        PPM * sum(found.answers) // sum(found.matches),
    )


def registry_rows() -> Iterator[TargetRow]:
    """Measure the registry's own times and its size, with a million records and no network."""
    registry = target_timings.full_registry()
    by_id, by_capability = target_timings.query_registry(registry)
    for key, found in (("id", by_id), ("capability", by_capability)):
        yield _time(
            "agent query",
            f"registry, by {key}",
            AGENT_QUERY_NS,
            target_timings.p99_ns(found.times_ns),
            f"{len(found.times_ns):,} queries of {found.records:,} records",
            "p99",
        )
    note = f"{len(registry):,} records"
    mean_ns = sum(by_id.times_ns) // len(by_id.times_ns)
    yield _time("agent registry", "lookup", LOOKUP_NS, mean_ns, note, "mean")
    size = round(registry.bytes_per_agent() * len(registry))
    verdict: Verdict = "met" if size < REGISTRY_BYTES else "missed"
    yield TargetRow(
        "agent registry", "memory", REGISTRY_BYTES, "bytes", size, "measured", verdict, note
    )
    part = f"{target_timings.REGISTRATIONS:,} registrations"
    yield _time("agent registry", part, SECOND, target_timings.register(registry), note)


MEASURED: tuple[Callable[[], Iterator[TargetRow]], ...] = (
    weight_rows,
    signature_rows,
    fork_rows,
    query_rows,
    registry_rows,
)


def agent_rows(*runs: Run | None) -> Iterator[TargetRow]:
    """Read lookup times and the capacity for agents from runs with and without a DHT.

    Each kind of routing takes the first run that uses it. Its rows stay open if no run does.
    """
    chosen: dict[str, tuple[Run, Scenario]] = {}
    for run in filter(None, runs):
        scenario = load_scenario(run.path / "scenario.yaml", run_code=False)
        agents = scenario.agents
        one_hop = agents is None or isinstance(agents.directory.routing, OneHop)
        chosen.setdefault("one hop" if one_hop else "DHT", (run, scenario))
    for routing in _HOW_TO_RUN:
        for own_region in (True, False):
            part = f"{routing}, {'own region' if own_region else 'all regions'}"
            row = _open_row("agent query", part, AGENT_QUERY_NS, "ns", routing)
            yield _lookup_row(row, own_region, *chosen[routing]) if routing in chosen else row
    for routing in _HOW_TO_RUN:
        row = _open_row(
            "agent capacity", f"{VALIDATORS} validators, {routing}", AGENTS, "agents", routing
        )
        yield _capacity_row(row, *chosen[routing]) if routing in chosen else row


_HOW_TO_RUN = {"one hop": "--scenario or --run", "DHT": "--dht-scenario or --dht-run"}


def _open_row(
    target: str, part: str, limit: int, unit: Literal["ns", "agents"], routing: str
) -> TargetRow:
    note = f"not run: give {_HOW_TO_RUN[routing]}"
    return TargetRow(target, part, limit, unit, None, "simulated", "open", note)


def _lookup_row(row: TargetRow, own_region: bool, run: Run, scenario: Scenario) -> TargetRow:
    """Judge the lookups of a run. One with too few agents can miss the target, but not meet it."""
    agents = 0 if scenario.agents is None else scenario.agents.count
    found = lookup_times(run, own_region=own_region) if run.state == "complete" else None
    if found is None:
        problem = "no such lookup was answered" if run.state == "complete" else run.state
        return replace(row, note=f"{problem}: {scenario.name}")
    verdict: Verdict = "met" if agents >= AGENTS else "open"
    if found.p99_ns >= AGENT_QUERY_NS or (not own_region and found.share_ppm < ANSWERED_PPM):
        verdict = "missed"
    note = f"{'' if agents >= AGENTS else 'only '}{agents:,} agents: {scenario.name}"
    row = replace(row, value=found.p99_ns, statistic="p99", share_ppm=found.share_ppm)
    return replace(row, verdict=verdict, note=note)


def _capacity_row(row: TargetRow, run: Run, scenario: Scenario) -> TargetRow:
    """Judge whether a run carried a million agents on 150 validators.

    The run must be complete, have at least that many agents on at most that many validators,
    meet all its expectations, and carry its load.
    """
    agents = 0 if scenario.agents is None else scenario.agents.count
    validators = scenario.validators.count
    fits = agents >= AGENTS and validators <= VALIDATORS
    note = f"{run.verdict}, {validators} validators: {scenario.name}"
    verdict: Verdict = "met" if run.verdict == "met" and fits else "missed"
    if fits and run.verdict in ("not tested", "inconclusive"):
        verdict = "open"
    if verdict == "met" and run.state == "complete":
        load = judge_study(run, scenario)
        if load.state != "carried":
            verdict = "missed" if load.state == "overloaded" else "open"
            note = f"{load}: {scenario.name}"
    if run.state != "complete":
        verdict = "open"
        note = f"{run.state}: {scenario.name}"
    return replace(row, value=agents, verdict=verdict, note=note)


def latency_rows(*runs: Run | None) -> Iterator[TargetRow]:
    """Read the times of consensus and of routing from the first complete run.

    A run with fewer than 150 validators or a million agents can miss a target, but not meet it.
    """
    run = next((each for each in runs if each is not None and each.state == "complete"), None)
    for part, limit_ns, metric in (
        ("consensus round", ROUND_NS, "block_latency_p99_ns"),
        ("message routing", ROUTING_NS, "delivery_latency_p99_ns"),
    ):
        row = _open_row("latency at scale", part, limit_ns, "ns", "one hop")
        if run is not None:
            scenario = load_scenario(run.path / "scenario.yaml", run_code=False)
            agents = 0 if scenario.agents is None else scenario.agents.count
            found = (each.result.metrics.get(metric) for each in results_of(run).by_place.values())
            value = max(filter(None, found), default=None)
            is_full = agents >= AGENTS and scenario.validators.count >= VALIDATORS
            note = f"{scenario.validators.count} validators, {agents:,} agents: {scenario.name}"
            row = replace(row, value=value, statistic="p99", note=note)
            if value is not None and (is_full or value >= limit_ns):
                row = replace(row, verdict="met" if value < limit_ns else "missed")
        yield row


def recovery_rows(topology: Scenario) -> Iterator[TargetRow]:
    """Lose a topology's regions in runs and in draws, and judge the 95th percentile of RTO and RPO.

    A topology without copies elsewhere loses records for good, so it misses the RPO target. The RTO
    stays open if its verdict depends on whether a chain that may halt does, or rests on no run.
    """
    survivals = recovery.simulate_losses(topology, ["region"])
    drawn = recovery.recoveries(topology, LOSSES, survivals)
    times_ns = _service_times_ns(drawn)
    rto_ns = recovery.quantile(times_ns, 0.95)
    is_met = rto_ns <= RTO_NS
    lucky = {
        place: replace(found, down=GOES_ON, cut_off="") if found.chain == MAY_HALT else found
        for place, found in survivals.items()
    }
    lucky_ns = _service_times_ns(recovery.recoveries(topology, LOSSES, lucky))
    is_open = is_met != (recovery.quantile(lucky_ns, 0.95) <= RTO_NS)
    is_open |= not any(found.is_confirmed for found in survivals.values())
    losses = f"{len(drawn):,} losses of a region, {topology.name}"
    known = quantile_interval(np.array(times_ns), 0.95)
    interval = f"95 % interval {time_text(int(known.lower))} to {time_text(int(known.upper))}"
    notes = [losses, interval, *map(str.strip, notes_on(survivals, "region"))]
    if is_open:
        notes.append("the verdict depends on losses whose outcome is not certain")
    row = TargetRow(
        target=RECOVERY,
        part="RTO",
        limit=RTO_NS,
        unit="ns",
        value=rto_ns,
        kind="simulated",
        verdict="open" if is_open else "met" if is_met else "missed",
        note="; ".join(notes),
        statistic="p95",
    )
    yield row
    rpo_ns = recovery.rpo_ns(drawn)
    verdict: Verdict = "met" if rpo_ns is not None and rpo_ns <= RPO_NS else "missed"
    yield replace(row, part="RPO", limit=RPO_NS, value=rpo_ns, verdict=verdict, note=losses)


def _service_times_ns(drawn: pl.DataFrame) -> list[int]:
    """Return for each drawn loss when both the chain and the agents have recovered."""
    return [recovery.service_ns(row) for row in drawn.iter_rows(named=True)]


def target_rows(topology: Scenario, runs: Iterable[Run | None]) -> Iterator[TargetRow]:
    """Yield all rows. `runs` is read after the timings, so a generator may simulate them then."""
    for measure in MEASURED:
        yield from measure()
    runs = list(runs)
    yield from agent_rows(*runs)
    yield from latency_rows(*runs)
    yield from recovery_rows(topology)


def measure_targets(
    *runs: Run, topology: Scenario | str | Path = "clouds/dr_five_regions_warm"
) -> pl.DataFrame:
    """Check the performance targets of the Phase 7 design. The timings take about half a minute.

    Args:
        runs: Runs with agents, for the rows about lookups and capacity. The first with one-hop
            routing and the first with a DHT are used. Rows without a run stay "open".
        topology: The scenario whose regions are lost for the rows about recovery.

    Returns:
        One row per check, with its `limit` and `value` in `unit`, and the `verdict`.
    """
    return _frame(target_rows(scenario_of(topology), runs))


def _frame(rows: Iterable[TargetRow]) -> pl.DataFrame:
    optional = {"value": pl.Int64, "share_ppm": pl.Int64}
    return pl.DataFrame([asdict(row) for row in rows], schema_overrides=optional)


def exit_code(rows: Sequence[TargetRow]) -> int:
    """Return 1 if a target is missed, otherwise 3 if one is undecided ("open"), otherwise 0."""
    if any(row.verdict == "missed" for row in rows):
        return 1
    return 3 if any(row.verdict == "open" for row in rows) else 0


def targets_answer(rows: Sequence[TargetRow]) -> PlainAnswer:
    """Return the answer for some checks of targets."""
    cells = []
    for target, checks in groupby(rows, lambda row: row.target):
        cells.append([target, *[""] * 6])
        for row in checks:
            covers = "" if row.share_ppm is None else f"{row.share_ppm // 1_000 / 10:g} %"
            found = row.text(row.limit), row.text(row.value), row.statistic
            cells.append([f" {row.part}", *found, covers, row.verdict, row.kind])
    notes = [f"RTO: {row.note}" for row in rows if (row.target, row.part) == (RECOVERY, "RTO")]
    table = TextTable(("target", "limit", "found", "", "covers", "", "how"), cells, notes=notes)
    ratios = {f"{r.target}, {r.part}": r.value / r.limit for r in rows if r.value is not None}
    draw = partial(bars, "Design targets", "found / limit", ratios, "{:.2g}")
    counts = {name: sum(row.verdict == name for row in rows) for name in get_args(Verdict)}
    card = Card(title="The performance targets of the Phase 7 design", table=table)
    return PlainAnswer("targets", card, {"targets": _frame(rows)}, draw, counts, exit_code(rows))


def write_machine(folder: Path, run: Run | None, dht_run: Run | None) -> Path:
    """Write a description of this machine and of the runs, and return the file."""
    facts: Mapping[str, object] = {
        "platform": platform_facts(),
        "versions": versions(),
        # Other processes slow the measured rows down.
        "load_average": None if sys.platform == "win32" else list(os.getloadavg()),
        **{
            key: None if each is None else {"name": each.path.name, "digest": each.digest}
            for key, each in (("run", run), ("dht_run", dht_run))
        },
    }
    write_json(folder / "targets.json", facts)
    return folder / "targets.json"
