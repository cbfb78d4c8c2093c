"""Run one scenario as real processes and as a simulation, and measure both in the same way.

A short pilot run with another seed measures the CPU time of single steps on these machines. The
simulation takes only these times from real processes, and the run with which it is compared comes
later. Since shared machines vary in speed, a second simulation (called "paced") is also given the
speed of the CPU cores during that run.
"""

from __future__ import annotations

import os
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

import polars as pl

from sim.engine.build import Replicate
from sim.engine.clients.clients import ClientPayload
from sim.engine.events.row_stream import RowStream
from sim.engine.genesis import validator_regions
from sim.engine.probe import Probe
from sim.live.launch import run_live
from sim.live.plan import LiveError, LivePlan, obstacles
from sim.live.process import PACE_NS, ProcessReport
from sim.protocol.types import QC, Block, BlockId
from sim.protocol.units import SECOND_NS
from sim.record.metrics.catalogue import METRICS, RunMetric
from sim.record.tables.definitions import table_of
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario
from sim.scenario.sections.protocols import Constant
from sim.scenario.sections.validators import ProcessCosts
from sim.settings.quantities import AtLeast
from sim.world.chance import Chance

LOOPBACK_NS = 50_000
"""The assumed time from a write to a loopback socket until an idle core runs the reader."""
_PILOT_NS = 4 * SECOND_NS
_STEPS = ("receive_ns", "send_ns", "block_ns", "propose_ns")
_TIMES = {
    "block latency, p50": "block_latency_p50_ns",
    "block latency, p99": "block_latency_p99_ns",
    "commit latency, p50": "commit_latency_p50_ns",
    "commit latency, p99": "commit_latency_p99_ns",
    "longest gap": "longest_commit_gap_ns",
}
_REQUESTS = ("transactions", "requests")
Figures = dict[tuple[str, str], float | None]
"""Measured values by name and unit."""


def live_metrics(scenario: Scenario) -> list[RunMetric]:
    """Return the metrics that real validators' records determine. Requests need clients."""
    live = (each for each in METRICS if each.traits.is_live)
    return [each for each in live if scenario.clients or each.traits.subject not in _REQUESTS]


@dataclass(frozen=True, slots=True)
class SideBySide:
    """The results of a real run and of its simulations.

    `twin` is the scenario as it was simulated. `blocks` counts the blocks that the real validators
    committed, and `conflict` is the first height at which two of them differ.
    """

    twin: Scenario
    simulated: Figures
    paced: Figures
    """The results of a simulation whose cores followed the speed of the real ones over time."""
    real: Figures
    blocks: int
    conflict: int | None
    refused: Counter[str]
    others: float
    """Share of this machine's cores that other programs took during the real run."""

    def ratio(self, figure: tuple[str, str], *, paced: bool = False) -> float | None:
        """Return real divided by simulated, or None if either is missing or only a bound."""
        real = self.real[figure]
        simulated = (self.paced if paced else self.simulated)[figure]
        if isinstance(real, AtLeast) or isinstance(simulated, AtLeast):
            return None
        return real / simulated if real is not None and simulated else None


class _ComparisonRows(NullRecorder):
    """Keeps the tables that the comparison needs in memory."""

    def __init__(self) -> None:
        self.rows: dict[str, list[dict[str, Any]]] = defaultdict(list)

    def keeps(self, table: str) -> bool:
        return table in ("blocks", "ending", "fine_latency", "latency", "traffic")

    def append_row(self, *table: Any, **values: Any) -> None:
        if self.keeps(table[0]):
            self.rows[table[0]].append(values)

    def append(self, *rows: Any, **values: Any) -> None:
        """Keep the rows of a (table name, columns) pair, if the comparison needs that table."""
        name, columns = rows
        if self.keeps(name):
            self.rows[name] += pl.DataFrame(dict(columns)).to_dicts()

    def table(self, name: str) -> pl.LazyFrame:
        return pl.LazyFrame(self.rows[name], schema=table_of(name).schema)

    def figures(self, scenario: Scenario, messages: int, sent_bytes: int, cpu_ns: int) -> Figures:
        """Return the run's throughput, latencies and costs per block, keyed by (name, unit)."""
        blocks = sum(row["status"] == "committed" for row in self.rows["blocks"])
        found: Figures = {("blocks per second", ""): blocks * SECOND_NS / scenario.duration_ns}
        if scenario.clients:
            ended = sum(row["count"] for row in self.rows["latency"])
            found["transactions per second", ""] = ended * SECOND_NS / scenario.duration_ns
        measures = {each.name: each.measure for each in live_metrics(scenario)}
        for name, metric in _TIMES.items():
            if measure := measures.get(metric):
                found[name, "ns"] = measure(self.table)
        sums = (
            ("messages", "", messages),
            ("bytes", "bytes", sent_bytes),
            ("CPU time", "ns", cpu_ns),
        )
        for name, unit, total in sums:
            found[f"{name} per block", unit] = total / blocks if blocks else None
        return found


def without_links(scenario: Scenario) -> Scenario:
    """Return the scenario with loopback's delay, no loss and practically unlimited bandwidth."""
    wide: dict[str, Any] = {"bandwidth_bits_per_s": 10**12, "flow_limit_bits_per_s": 10**12}
    delays = Constant(kind="constant", delay_ns=LOOPBACK_NS)
    return replace(scenario, network=replace(scenario.network, delays=delays, loss_ppb=0, **wide))


def measured_costs(reports: Sequence[ProcessReport], cores: int) -> ProcessCosts:
    """Return the mean CPU time of each step of a real validator, such as verifying a signature.

    CPU time that belongs to no step counts as `receive`.
    """
    spent = sum((each.spent_ns for each in reports), Counter[str]())
    counts = sum((each.counts for each in reports), Counter[str]())
    spent["receive"] = sum(each.cpu_ns for each in reports) - spent.total()
    means = {f"{step}_ns": round(spent[step] // count, -3) for step, count in counts.items()}
    # Take the lower quartile: the short waits are those for the disk alone. The simulation adds the
    # waits for a core itself.
    waits = sorted(wait for each in reports for wait in each.stored_ns) or [0]
    return ProcessCosts(
        cores=cores,
        storage_ns=round(waits[len(waits) // 4], -3),
        **dict.fromkeys(_STEPS, 0) | means,
    )


def _pace(replicate: Replicate, process: ProcessCosts, reports: Sequence[ProcessReport]) -> None:
    """Make each simulated CPU follow the speed at which the real one verified signatures."""
    cores = process.cores or len(reports)
    for core in range(cores):
        sharing = [each for each in reports if each.me % cores == core]
        taken_ns = sum((each.pace_ns for each in sharing), Counter[int]())
        for moment, count in sum((each.verified for each in sharing), Counter[int]()).items():
            slow_ppm = max(1, taken_ns[moment] * 10**6 // count // (process.verify_ns or 1))
            # A process that starts a little early has measured a moment before the run.
            at_ns = max(0, moment * PACE_NS)
            for each in sharing:
                replicate.env.at(at_ns, replicate.nodes[each.me].cpu.set_slowdown, slow_ppm)


def simulated(twin: Scenario, pace_of: Sequence[ProcessReport] = ()) -> Figures:
    """Simulate the twin of a real run, and return its figures. `pace_of` sets the CPUs' pace."""
    probe = Probe(twin, rows=(rows := _ComparisonRows()))
    replicate = probe.world
    if twin.validators.process and twin.validators.process.verify_ns:
        _pace(replicate, twin.validators.process, pace_of)
    probe.run().end()
    rows.rows["ending"] = [{"time_ns": twin.duration_ns}]
    cpu_ns = sum(node.cpu.busy_ns for node in replicate.nodes)
    return rows.figures(twin, *replicate.traffic.offered_totals(), cpu_ns)


def real_blocks(reports: Sequence[ProcessReport], end_ns: int) -> dict[BlockId, dict[str, Any]]:
    """Return the real validators' blocks as rows of the table `blocks`, each with its `payload`."""
    epochs = {number: pinned for each in reports for number, pinned in each.epochs.items()}
    rows: dict[BlockId, dict[str, Any]] = {}
    for report in reports:
        for block, (at_ns, epoch, height, payload) in report.proposals.items():
            tail = epoch + 1 in epochs and height > epochs[epoch + 1][2]
            rows[block] = {"proposed_ns": at_ns, "epoch": epoch, "height": height}
            rows[block] |= {"status": "tail" if tail else "pending", "payload": payload}
    held = Counter[BlockId]()
    for at_ns, block, place, me in sorted((*c, r.me) for r in reports for c in r.commits):
        if at_ns <= end_ns and (row := rows.get(block)):
            weights, quorum, _ = epochs.get(row["epoch"]) or epochs[0]
            held[block] += weights[me]
            row.update(status="committed", height=place)
            row.setdefault("committed_ns", at_ns)
            if held[block] >= quorum:
                row.setdefault("quorum_committed_ns", at_ns)
    return rows


def commit_transactions(
    scenario: Scenario, blocks: Iterable[dict[str, Any]], rows: RowStream
) -> None:
    """Write the rows of the clients' transactions, given the result of `real_blocks`."""
    if not scenario.clients:
        return
    end_ns = scenario.duration_ns
    regions = validator_regions(scenario)
    chance = Chance(scenario.seed, 0)
    clients = ClientPayload(scenario.clients, scenario.consensus, regions, rows, chance)
    carried = [
        (row.get("quorum_committed_ns", end_ns + 1), row["height"], row["payload"])
        for row in blocks
    ]
    carried.sort(reverse=True)
    for second_ns in (*range(SECOND_NS, end_ns, SECOND_NS), end_ns):
        while carried and carried[-1][0] <= second_ns:
            at_ns, height, refs = carried.pop()
            clients.commit(Block(0, 0, height, 0, b"", QC(0, 0, b"", 0), None, refs), at_ns)
        clients.close_second(second_ns)
    clients.fine_latencies.write(rows, scenario.record.step_s)


def real(scenario: Scenario, reports: Sequence[ProcessReport]) -> Figures:
    """Return the figures of a run of real processes, from their reports."""
    rows = _ComparisonRows()
    end_ns = scenario.duration_ns
    blocks = list(real_blocks(reports, end_ns).values())
    commit_transactions(scenario, blocks, RowStream(rows))
    for row in blocks:
        del row["payload"]
    rows.rows.update(blocks=blocks, ending=[{"time_ns": end_ns}])
    sums = [(each.counts["send"], each.sent_bytes, each.cpu_ns) for each in reports]
    return rows.figures(scenario, *map(sum, zip(*sums, strict=True)))


def _busy_s() -> float:
    """Return the CPU time that all processes on this machine have used since it started."""
    import psutil  # type: ignore[import-untyped]

    times = psutil.cpu_times()
    return float(times.user + times.nice + times.system)


def compare(plan: LivePlan, phase: Callable[[str], None] = lambda _: None) -> SideBySide:
    """Run the pilot, the real run and the simulations. Raises LiveError.

    `phase` is called with the name of each phase that begins.
    """
    scenario = plan.scenario
    if reasons := list(obstacles(scenario)):
        raise LiveError("\n".join(reasons))

    busy_s: list[float] = []

    def run(name: str, what: Scenario) -> tuple[list[ProcessReport], int]:
        phase("starting processes")

        def started() -> None:
            busy_s.append(_busy_s())
            phase(f"{name} of {what.duration_ns / SECOND_NS:g} s")

        return run_live(replace(plan, scenario=what), started)

    pilot_ns = min(_PILOT_NS, scenario.duration_ns)
    pilot = run("pilot", replace(scenario, seed=scenario.seed ^ 1, duration_ns=pilot_ns))
    reports, _ = run("real run", scenario)
    others_ns = (_busy_s() - busy_s[-1]) * SECOND_NS - sum(each.cpu_ns for each in reports)
    others = others_ns / (scenario.duration_ns + SECOND_NS) / (os.cpu_count() or 1)
    phase("simulating")
    workers = replace(scenario.validators.workers, consensus=1)
    validators = replace(scenario.validators, process=measured_costs(*pilot), workers=workers)
    twin = replace(scenario, validators=validators, replicates=1, until=None)
    first: dict[int, BlockId] = {}
    commits = (
        commit for each in reports for commit in each.commits if commit[0] <= scenario.duration_ns
    )
    differ = [place for _, block, place in commits if first.setdefault(place, block) != block]
    refused = sum((each.refused for each in reports), Counter[str]())
    figures = simulated(twin), simulated(twin, reports), real(scenario, reports)
    return SideBySide(twin, *figures, len(first), min(differ, default=None), refused, others)
