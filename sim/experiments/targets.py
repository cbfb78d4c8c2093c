"""The performance table of the source document, row by row: limit, figure, how it was found.

Owns: the rows and their limits, what counts as reached, the dataset. Must not know: terminals.

A row is `measured` (wall-clock time on this machine) or `simulated` (from runs or drawn losses, the
same on any machine). A row that describes only a part of what its target names states that share.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Literal, TypeAlias

import polars as pl

from sim.analysis.lookup_times import lookup_times
from sim.experiments import recovery
from sim.experiments import target_timings as limits
from sim.experiments.recovery import RPO_NS, RTO_NS
from sim.protocol.units import PPM
from sim.record.machine import platform_facts, versions
from sim.record.runs import Run
from sim.record.store import write_frame, write_json
from sim.scenario.load import load_scenario
from sim.scenario.model import Scenario
from sim.world.agents.directory_settings import OneHop
from sim.world.crypto.suites import available_suites

Kind: TypeAlias = Literal["measured", "simulated"]
Verdict: TypeAlias = Literal["met", "missed", "open"]

MS = 1_000_000
SECOND = 1_000_000_000
MINUTE = 60 * SECOND
WEIGHTS_NS = MS
AGGREGATION_NS = 10 * MS
FORKS_NS = 5 * SECOND
QUERY_NS = 100 * MS
AGENT_QUERY_NS = 10 * MS
LOSSES = 2_000
"""Losses drawn for the rows of recovery: 95 % of them are known within 1 %."""
AGENTS, VALIDATORS = limits.AGENTS, limits.VALIDATORS
ANSWERED_PPM = 990_000
"""Share of all lookups that must be answered at all for their 99th percentile to meet a limit."""
WIDTHS = (2, 10, 500)
"""Branches among which 1,000 blocks are shared out: one fork, some, and hardly anything else."""


@dataclass(frozen=True, slots=True)
class TargetRow:
    """One target. `limit` and `value` are in `unit`; `value` is None where there is none.

    `part`: which of several ways to do what the target names. `note`: what the value is.
    `statistic`: what `value` is of several measurements, such as p50 or p99.
    `share_ppm`: how much of the target's lookups, signatures or records the value covers, in
    millionths; None where the row leaves nothing out by design.
    """

    target: str
    part: str
    limit: int
    unit: Literal["ns", "agents"]
    value: int | None
    kind: Kind
    verdict: Verdict
    note: str
    statistic: str = ""
    share_ppm: int | None = None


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
    """Measure the weights of 150 validators, by both rules."""
    for combine in ("additive", "stake_multiplied"):
        found = limits.weigh(combine)
        yield _time(
            "weighted vote calculation",
            combine,
            WEIGHTS_NS,
            limits.median_ns(found.times_ns),
            f"{limits.VALIDATORS} validators, {len(found.times_ns)} times",
            "p50",
        )


def signature_rows() -> Iterator[TargetRow]:
    """Measure 100 signatures verified and aggregated: each installed suite, each way."""
    threads = max(2, os.cpu_count() or 2)
    for name, suite in available_suites().items():
        ways: list[tuple[limits.Way, int]] = [("at once", 1), ("as they come", 1)]
        if suite.releases_gil:
            ways.insert(1, ("at once", threads))
        for way, count in ways:
            found = limits.aggregate(name, way, count)
            timed = 1 if way == "as they come" else limits.SIGNERS
            lead = "only the last signature" if timed == 1 else "all 100 signatures"
            yield _time(
                "multi-signature, 100",
                f"{name}, {way}" + (f", {count} threads" if count > 1 else ""),
                AGGREGATION_NS,
                limits.median_ns(found.times_ns),
                f"{lead}, {limits.ROUNDS} times",
                "p50",
                PPM * timed // limits.SIGNERS,
            )


def fork_rows() -> Iterator[TargetRow]:
    """Measure forks detected and resolved among 1,000 blocks."""
    for width in WIDTHS:
        found = limits.fork(width)
        note = "found, chosen, finalised, reconciled"
        part = f"{limits.BLOCKS:,} blocks, {width} branches"
        yield _time("fork detection", part, FORKS_NS, found.elapsed_ns, note)


def query_rows() -> Iterator[TargetRow]:
    """Measure queries of an audit log of a million records; each returns its first page only."""
    found = limits.query_audit()
    yield _time(
        "compliance query",
        f"first {limits.PAGE:,} matches",
        QUERY_NS,
        limits.p99_ns(found.times_ns),
        f"{len(found.times_ns)} queries of {found.records:,} records",
        "p99",
        PPM * sum(found.answers) // sum(found.matches),
    )


def registry_rows() -> Iterator[TargetRow]:
    """Measure the registry's own time for a query, with a million records and no network."""
    for key, found in zip(("id", "capability"), limits.query_registry(), strict=True):
        yield _time(
            "agent query",
            f"registry, by {key}",
            AGENT_QUERY_NS,
            limits.p99_ns(found.times_ns),
            f"{len(found.times_ns):,} queries of {found.records:,} records",
            "p99",
        )


MEASURED: tuple[Callable[[], Iterator[TargetRow]], ...] = (
    weight_rows,
    signature_rows,
    fork_rows,
    query_rows,
    registry_rows,
)


def agent_rows(*runs: Run | None) -> Iterator[TargetRow]:
    """Read the time of lookups and the capacity for agents off runs, with and without a DHT.

    Each kind of routing takes the first run that has it; its rows are open where no run has.
    """
    chosen: dict[str, tuple[Run, Scenario]] = {}
    for run in filter(None, runs):
        scenario = load_scenario(run.path / "scenario.yaml")
        agents = scenario.agents
        one_hop = agents is None or isinstance(agents.directory.routing, OneHop)
        chosen.setdefault("one hop" if one_hop else "DHT", (run, scenario))
    for routing in _HOW_TO_RUN:
        for own_region in (True, False):
            yield _lookup_row(routing, own_region, chosen.get(routing))
    for routing in _HOW_TO_RUN:
        yield _capacity_row(routing, chosen.get(routing))


_HOW_TO_RUN = {"one hop": "--scenario or --run", "DHT": "--dht-scenario or --dht-run"}


def _open_row(
    target: str, part: str, limit: int, unit: Literal["ns", "agents"], routing: str
) -> TargetRow:
    note = f"not run: give {_HOW_TO_RUN[routing]}"
    return TargetRow(target, part, limit, unit, None, "simulated", "open", note)


def _lookup_row(routing: str, own_region: bool, source: tuple[Run, Scenario] | None) -> TargetRow:
    """Judge the lookups of a run. One with too few agents can miss the target, but not meet it."""
    part = f"{routing}, {'own region' if own_region else 'all regions'}"
    row = _open_row("agent query", part, AGENT_QUERY_NS, "ns", routing)
    if source is None:
        return row
    run, scenario = source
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


def _capacity_row(routing: str, source: tuple[Run, Scenario] | None) -> TargetRow:
    """Judge a million agents on 150 validators.

    Only a run that is complete, with at least so many agents on at most so many validators and an
    expectation met on every line, reaches the target.
    """
    part = f"{VALIDATORS} validators, {routing}"
    row = _open_row("agent capacity", part, AGENTS, "agents", routing)
    if source is None:
        return row
    run, scenario = source
    agents = 0 if scenario.agents is None else scenario.agents.count
    validators = scenario.validators.count
    fits = agents >= AGENTS and validators <= VALIDATORS
    note = f"{run.verdict}, {validators} validators: {scenario.name}"
    verdict: Verdict = "met" if run.verdict == "met" and fits else "missed"
    if fits and run.verdict in ("not tested", "inconclusive"):
        verdict = "open"
    if run.state != "complete":
        verdict, note = "open", f"{run.state}: {scenario.name}"
    return replace(row, value=agents, verdict=verdict, note=note)


def recovery_rows(topology: Scenario) -> Iterator[TargetRow]:
    """Draw losses of a topology's regions: what 95 % of them recover within, and lose at most.

    A topology without copies elsewhere loses records for good: its second row is missed.
    """
    drawn = recovery.recoveries(topology, LOSSES).filter(scope="region")
    rto_ns = recovery.quantile(drawn["rto_ns"].to_list(), 0.95)
    for part, limit, value in (("RTO", RTO_NS, rto_ns), ("RPO", RPO_NS, recovery.rpo_ns(drawn))):
        verdict: Verdict = "met" if value is not None and value <= limit else "missed"
        note = f"{len(drawn):,} losses of a region, {topology.name}"
        yield TargetRow(
            "multi-region recovery", part, limit, "ns", value, "simulated", verdict, note, "p95"
        )


def exit_code(rows: Sequence[TargetRow]) -> int:
    """Return 1 where a row is missed, 3 where one is open, else 0."""
    if any(row.verdict == "missed" for row in rows):
        return 1
    return 3 if any(row.verdict == "open" for row in rows) else 0


def _load_average() -> list[float] | None:
    if sys.platform == "win32":
        return None
    return list(os.getloadavg())


def write(
    rows: Sequence[TargetRow], folder: Path, run: Run | None, dht_run: Run | None = None
) -> list[Path]:
    """Write the rows and the machine that they were found on; return the files."""
    folder.mkdir(parents=True, exist_ok=True)
    optional = {"value": pl.Int64, "share_ppm": pl.Int64}
    frame = pl.DataFrame([asdict(row) for row in rows], schema_overrides=optional)
    facts: Mapping[str, object] = {
        "platform": platform_facts(),
        "versions": versions(),
        "load_average": _load_average(),  # wall-clock rows are slower among neighbours
        **{
            key: None if each is None else {"name": each.path.name, "digest": each.digest}
            for key, each in (("run", run), ("dht_run", dht_run))
        },
    }
    write_frame(folder / "targets.parquet", frame)
    write_json(folder / "targets.json", facts)
    return [folder / "targets.parquet", folder / "targets.json"]
