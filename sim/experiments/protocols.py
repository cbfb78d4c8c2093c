"""Compare the protocols: latency, messages and bytes per block against the number of validators.

Every protocol runs with equal validators, one constant delay, the same links and CPUs, the costs of
ML-DSA-87, and neither transactions nor faults. Messages are counted between two commits in the
steady state, so the count is exact up to the messages in flight at those times. Streamlet advances
by the clock: its epoch is set to twice the time of a proposal and a round of votes.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.experiments.axes import plain_numbers, protocol_look
from sim.experiments.base import PlainAnswer, short_table
from sim.plots.style import new_figure, style
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario
from sim.scenario.sections.chain import Consensus, Crypto, NetworkSettings
from sim.scenario.sections.checks import Safety
from sim.scenario.sections.protocols import (
    CRETO,
    Constant,
    HotStuffSettings,
    PbftSettings,
    Protocol,
    SimplexSettings,
    StreamletSettings,
    TendermintSettings,
)
from sim.scenario.sections.validators import Validators, Workers
from sim.settings.fields import Placement
from sim.world.crypto.costs import load_costs
from sim.world.crypto.suites import SIGNATURE_BYTES

if TYPE_CHECKING:
    from matplotlib.figure import Figure

SIZES = (4, 8, 16, 32, 64, 128, 256, 512)
PROTOCOLS: tuple[Protocol, ...] = (
    CRETO,
    HotStuffSettings(kind="hotstuff"),
    PbftSettings(kind="pbft"),
    TendermintSettings(kind="tendermint"),
    StreamletSettings(kind="streamlet"),
    SimplexSettings(kind="simplex"),
)
WARM_UP_BLOCKS = 3
"""The number of commits before the first one that is measured."""

# The number of measured blocks is `BLOCKS_BY_SIZE` over the validators, within these bounds.
LEAST_BLOCKS = 4
MOST_BLOCKS = 64
BLOCKS_BY_SIZE = 1024

MS = 1_000_000
TIMER_NS = 60_000 * MS
"""A view timer so long that no view times out."""
STEP_NS = 10 * MS
LIMIT_NS = 3_600_000 * MS
BANDWIDTH_BITS_PER_S = 10 * 10**9
WORKERS = 8
HEADER_BYTES = 8 * 1024
"""An upper bound on the size of an empty block without its certificate."""
SLACK_NS = 10 * MS
"""The time for signing in Streamlet's epoch: a proposal and a vote of 50 attempts each."""


class CommitTimes(NullRecorder):
    """A recorder that keeps the times of commits and the traffic up to each.

    `commits` has (time, messages, bytes) for the first commit of each block. `quorum_ns` maps that
    time to the latency from the block's proposal to its commit by a quorum.
    """

    def __init__(self) -> None:
        self.replicate: Replicate | None = None
        self.commits: list[tuple[int, int, int]] = []
        self.quorum_ns: dict[int, int] = {}

    def latency(
        self,
        kind: str,
        source_region: str,
        destination_region: str,
        finished_ns: int,
        latency_ns: int,
    ) -> None:
        if kind == "block" and self.replicate is not None:
            self.commits.append((finished_ns, *self.replicate.traffic.offered_totals()))

    def append_row(self, table: str, **values: Any) -> None:
        """Record each block's latency from proposal to quorum commit, keyed by its commit time."""
        if table == "blocks" and values["quorum_committed_ns"] >= 0:
            taken = values["quorum_committed_ns"] - values["proposed_ns"]
            self.quorum_ns[values["committed_ns"]] = taken


@dataclass(frozen=True, slots=True)
class ProtocolComparison:
    """The numbers of validators, the one-way delay, and the seed of the signing times."""

    sizes: Sequence[int] = SIZES
    delay_ns: int = 20 * MS
    seed: int = 1

    def jobs(self) -> list[tuple[Protocol, int, ProtocolComparison]]:
        """Return the arguments of `measure` for each size and protocol."""
        return [
            (protocol, size, ProtocolComparison((size,), self.delay_ns, self.seed))
            for size in self.sizes
            for protocol in PROTOCOLS
        ]


def measure_protocols(
    sizes: Sequence[int] = SIZES,
    *,
    delay_ms: float = 20,
    seed: int = 1,
    progress: Callable[[str], None] | None = None,
) -> pl.DataFrame:
    """Measure the per-block cost of Creto, HotStuff, PBFT, Tendermint, Streamlet and Simplex.

    Args:
        sizes: The validator counts. The default, 4 to 512, takes minutes.
        delay_ms: The one-way delay between any two validators.
        seed: The seed for signing times.
        progress: A callback that receives a line of text after each measurement.

    Returns:
        One row per size and protocol, with the mean `latency_ns` from proposal to commit by a
        quorum, and the `messages` and `bytes` sent per block.
    """
    rows = []
    for job in ProtocolComparison(sizes, round(delay_ms * MS), seed).jobs():
        rows.append(row := measure(*job))
        if progress is not None:
            progress(f"{row['protocol']}, {row['validators']} validators: done")
    return pl.DataFrame(rows)


def measure(protocol: Protocol, validators: int, plan: ProtocolComparison) -> dict[str, int | str]:
    """Run one network until enough blocks are committed, and return the cost per block.

    `interval_ns` is the mean time between first commits, and `latency_ns` the mean time from a
    proposal to its commit by a quorum. `certificate_bytes` is the size of a quorum's signatures.
    Raises TimeoutError if the chain stalls.
    """
    blocks = min(MOST_BLOCKS, max(LEAST_BLOCKS, BLOCKS_BY_SIZE // validators))
    wanted = WARM_UP_BLOCKS + blocks
    # Wait for two more commits, so that a quorum has committed the last block that counts.
    asked = scenario(protocol, validators, plan)
    probe = measured_commits(asked, wanted + 2, max(STEP_NS, plan.delay_ns // 2))
    start, end = probe.commits[WARM_UP_BLOCKS - 1], probe.commits[wanted - 1]
    taken = [b - a for a, b in zip(start, end, strict=True)]
    counted = probe.commits[WARM_UP_BLOCKS:wanted]
    latency = [probe.quorum_ns[when] for when, _, _ in counted]
    return {
        "protocol": protocol.kind,
        "validators": validators,
        "blocks": blocks,
        "interval_ns": taken[0] // blocks,
        "latency_ns": sum(latency) // len(latency),
        "messages": round(taken[1] / blocks),
        "bytes": taken[2] // blocks,
        "certificate_bytes": (validators - (validators - 1) // 3) * SIGNATURE_BYTES,
        "delay_ns": plan.delay_ns,
        "seed": plan.seed,
    }


def measured_commits(asked: Scenario, commits: int, step_ns: int) -> CommitTimes:
    """Run a network until it has committed `commits` blocks, checking every `step_ns`.

    Raises TimeoutError if the chain stalls.
    """
    times = CommitTimes()
    probe = Probe(asked, rows=times)
    times.replicate = probe.world
    probe.run(lambda _: len(times.commits) >= commits, to_ns=LIMIT_NS, every_ns=step_ns)
    if len(times.commits) < commits:
        kind = asked.protocol.kind
        count = asked.validators.count
        raise TimeoutError(f"{kind} with {count} validators did not reach {commits} commits")
    probe.end()
    return times


def scenario(protocol: Protocol, validators: int, plan: ProtocolComparison) -> Scenario:
    """Return the scenario in which a protocol is measured.

    It has neither TCP nor disk writes, and certificates are verified in parallel, so that a latency
    counts the protocol's message delays. Few blocks are stored, as the DAG protocols need.
    """
    timer_ns = TIMER_NS
    if isinstance(protocol, StreamletSettings):
        timer_ns = epoch_ns(validators, plan.delay_ns)
    return Scenario(
        name="baselines",
        title="Protocols side by side",
        question="What does a block cost?",
        seed=plan.seed,
        network=NetworkSettings(
            bandwidth_bits_per_s=BANDWIDTH_BITS_PER_S,
            lanes="isolated",
            loss_ppb=0,
            connections=None,
            delays=Constant(kind="constant", delay_ns=plan.delay_ns),
        ),
        validators=Validators(
            count=validators,
            placement=Placement(("aws:us-gov-west-1",), None),
            workers=Workers(consensus=WORKERS),
            fsync_ns=0,
            parallel_verification=True,
        ),
        consensus=Consensus(timer_base_ns=timer_ns, leader="round_robin", store_blocks=1_024),
        protocol=protocol,
        expect=(Safety(safety="held"),),
    )


def epoch_ns(validators: int, delay_ns: int) -> int:
    """Return the length of Streamlet's epoch: twice a proposal and a round of votes.

    A proposal is sent n - 1 times on one uplink, and all workers verify its certificate. Then every
    validator verifies n - 1 votes.
    """
    costs = load_costs(Crypto().costs)
    proposal = validators * SIGNATURE_BYTES + HEADER_BYTES
    bits_per_s = BANDWIDTH_BITS_PER_S // 2
    sending_ns = (validators - 1) * proposal * 8 * 10**9 // bits_per_s
    verifying_ns = 2 * validators * costs.verify_ns // WORKERS + costs.decode_ns(proposal)
    return 2 * (2 * delay_ns + sending_ns + verifying_ns) + SLACK_NS


# -- output -------------------------------------------------------------------------------------

PANELS = (
    ("latency_ns", "latency (ms)", MS),
    ("messages", "messages per block", 1),
    ("bytes", "MB per block", 10**6),
)


def baselines_answer(data: pl.DataFrame) -> PlainAnswer:
    """Return the answer for a frame of `measure_protocols`."""
    setting = (
        f"Blocks are empty, the one-way delay is {data['delay_ns'][0] / MS:g} ms, signatures are "
        "ML-DSA-87, and there are no faults."
    )
    card = Card(title="Cost per block, by protocol", answer=setting, table=summary(data))
    return PlainAnswer("baselines", card, {"baselines": data}, partial(plot_protocols, data))


def summary(data: pl.DataFrame) -> TextTable:
    """Return the table that the command prints, by size and protocol."""
    return short_table(
        data,
        {
            "protocol": lambda row: str(row["protocol"]),
            "validators": lambda row: f"{row['validators']:,}",
            "latency (ms)": lambda row: f"{row['latency_ns'] / MS:,.0f}",
            "interval (ms)": lambda row: f"{row['interval_ns'] / MS:,.0f}",
            "messages/block": lambda row: f"{row['messages']:,}",
            "MB/block": lambda row: f"{row['bytes'] / 10**6:,.2f}",
            "certificate (kB)": lambda row: f"{row['certificate_bytes'] / 1000:,.0f}",
        },
    )


@style()
def plot_protocols(data: pl.DataFrame) -> Figure:
    """Plot the result of `measure_protocols`: latency, messages and bytes per block, by size."""
    seed, delay_ns = data.select("seed", "delay_ns").row(0)
    caption = f"seed {seed}; one-way delay {delay_ns / MS:g} ms; ML-DSA-87; empty blocks"
    figure, panels = new_figure(caption, 1, 3, (9.0, 3.4))
    sizes = data["validators"].unique().sort().to_list()
    for axes, (column, label, unit) in zip(panels, PANELS, strict=True):
        for protocol in PROTOCOLS:
            rows = data.filter(protocol=protocol.kind).sort("validators")
            values = rows[column].to_numpy() / unit
            axes.plot(rows["validators"], values, lw=1, **protocol_look(protocol.kind))
        axes.set(
            xscale="log", yscale="log", xlabel="validators", title=label[0].upper() + label[1:]
        )
        axes.set_xticks(sizes, [str(size) for size in sizes])
        axes.xaxis.minorticks_off()
        plain_numbers(axes.yaxis)
    figure.legend(*panels[0].get_legend_handles_labels(), loc="outside upper center", ncols=6)
    return figure
