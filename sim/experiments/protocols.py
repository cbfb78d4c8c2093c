"""Compare the protocols: latency, messages and bytes a block against the number of validators.

Owns: the worlds, one row of integers for each protocol and size, the figure and the short table.
Must not know: how tables are laid out on a terminal.

Every world: equal validators, one constant delay, the same links, computers and costs of
ML-DSA-87, no transactions, nothing wrong. Counted is between two commits of the steady state, so
that what a block takes is known to within the messages under way then. Streamlet goes by the clock;
its epoch is set to twice what a proposal and a round of votes can take there.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.experiments.base import ShortTable
from sim.experiments.base import short_table as rows_as_text
from sim.plots.style import COLOURS, new_figure, style
from sim.record.recorder import NullRecorder
from sim.scenario.checks import Safety
from sim.scenario.model import Scenario
from sim.scenario.protocols import (
    CRETO,
    Constant,
    HotStuff,
    Pbft,
    Protocol,
    Simplex,
    Streamlet,
    Tendermint,
)
from sim.scenario.sections import Consensus, Crypto, Network, Validators, Workers
from sim.settings.fields import Placement
from sim.world.crypto.costs import load_costs
from sim.world.crypto.suites import SIGNATURE_BYTES

if TYPE_CHECKING:
    from matplotlib.figure import Figure

SIZES = (4, 8, 16, 32, 64, 128, 256, 512)
PROTOCOLS: tuple[Protocol, ...] = (
    CRETO,
    HotStuff(kind="hotstuff"),
    Pbft(kind="pbft"),
    Tendermint(kind="tendermint"),
    Streamlet(kind="streamlet"),
    Simplex(kind="simplex"),
)
WARM_UP_BLOCKS = 3
"""Commits before the first one that counts."""
LEAST_BLOCKS, MOST_BLOCKS, BLOCKS_BY_SIZE = 4, 64, 1024
"""Blocks that are counted: `BLOCKS_BY_SIZE` over the number of validators, within these bounds."""
MS = 1_000_000
TIMER_NS = 60_000 * MS
"""So long that no view is given up."""
STEP_NS = 10 * MS
LIMIT_NS = 3_600_000 * MS
BANDWIDTH_BITS_PER_S = 10 * 10**9
WORKERS = 8
HEADER_BYTES = 8 * 1024
"""More than a block without transactions takes besides the certificate in it."""
SLACK_NS = 10 * MS
"""Left to signing in Streamlet's epoch: a proposal and a vote of 50 attempts each fit into it."""


class CommitTimes(NullRecorder):
    """Keep of each first commit its time and what had been sent by then, and when quorums had it.

    `commits`: (now_ns, messages, bytes). `quorum_ns`: by time of first commit, from a block's
    proposal to its commit by a quorum of validators.
    """

    def __init__(self) -> None:
        self.world: Replicate | None = None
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
        if kind == "block" and self.world is not None:
            self.commits.append((finished_ns, *self.world.traffic.offered()))

    def append_row(self, table: str, **values: Any) -> None:
        if table == "blocks" and values["quorum_committed_ns"] >= 0:
            taken = values["quorum_committed_ns"] - values["proposed_ns"]
            self.quorum_ns[values["committed_ns"]] = taken


@dataclass(frozen=True, slots=True)
class ProtocolComparison:
    """The comparison: `sizes` of the cluster, one-way `delay_ns`, `seed` of signing times."""

    sizes: Sequence[int] = SIZES
    delay_ns: int = 20 * MS
    seed: int = 1


def compare(plan: ProtocolComparison) -> Iterator[dict[str, int | str]]:
    """Yield one row for each size and protocol, the smallest first; see `measure`."""
    for size in plan.sizes:
        for protocol in PROTOCOLS:
            yield measure(protocol, size, plan)


def measure(protocol: Protocol, validators: int, plan: ProtocolComparison) -> dict[str, int | str]:
    """Run one cluster until enough blocks are committed, and count what each took.

    interval_ns: between first commits. latency_ns: proposed to committed by a quorum; mean, both.
    messages and bytes: sent between validators, a committed block; certificate_bytes: the
    signatures of a quorum. Raises TimeoutError where the chain stands still.
    """
    blocks = min(MOST_BLOCKS, max(LEAST_BLOCKS, BLOCKS_BY_SIZE // validators))
    wanted = WARM_UP_BLOCKS + blocks
    # Two commits more: whoever was slower than a whole block has come by then.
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
    """Run a cluster until it has committed so many blocks, looked at every `step_ns`.

    Raises TimeoutError where the chain stands still.
    """
    times = CommitTimes()
    probe = Probe(asked, rows=times)
    times.world = probe.world
    probe.run(lambda _: len(times.commits) >= commits, to_ns=LIMIT_NS, every_ns=step_ns)
    if len(times.commits) < commits:
        kind, count = asked.protocol.kind, asked.validators.count
        raise TimeoutError(f"{kind}, {count} validators: no {commits} commits")
    probe.end()
    return times


def scenario(protocol: Protocol, validators: int, plan: ProtocolComparison) -> Scenario:
    """Return the world in which a protocol is measured."""
    timer_ns = TIMER_NS
    if isinstance(protocol, Streamlet):
        timer_ns = epoch_ns(validators, plan.delay_ns)
    return Scenario(
        schema_version="creto-sim/1",
        name="baselines",
        title="Protocols side by side",
        question="What does a block cost?",
        seed=plan.seed,
        network=Network(
            bandwidth_bits_per_s=BANDWIDTH_BITS_PER_S,
            loss_ppb=0,
            delays=Constant(kind="constant", delay_ns=plan.delay_ns),
        ),
        validators=Validators(
            count=validators,
            placement=Placement(("aws:us-gov-west-1",), None),
            workers=Workers(consensus=WORKERS),
        ),
        consensus=Consensus(timer_base_ns=timer_ns, leader="round_robin"),
        protocol=protocol,
        expect=(Safety(safety="held"),),
    )


def epoch_ns(validators: int, delay_ns: int) -> int:
    """Return Streamlet's epoch: a proposal to all and a round of votes, twice over for slack.

    A proposal is sent n - 1 times on one uplink and its certificate verified by all workers; then
    everybody verifies n - 1 votes.
    """
    costs = load_costs(Crypto().costs)
    proposal = validators * SIGNATURE_BYTES + HEADER_BYTES
    bits_per_s = BANDWIDTH_BITS_PER_S // 2
    sending_ns = (validators - 1) * proposal * 8 * 10**9 // bits_per_s
    verifying_ns = 2 * validators * costs.verify_ns // WORKERS + costs.decode_ns(proposal)
    return 2 * (2 * delay_ns + sending_ns + verifying_ns) + SLACK_NS


# -- shown --------------------------------------------------------------------------------------

PANELS = (
    ("latency_ns", "latency (ms)", MS),
    ("messages", "messages a block", 1),
    ("bytes", "MB a block", 10**6),
)


def short_table(data: pl.DataFrame) -> ShortTable:
    """Return the short table, by size and protocol."""
    delay_ms = data["delay_ns"][0] / MS
    return rows_as_text(
        f"Protocols side by side: {delay_ms:g} ms one way, ML-DSA-87, no faults",
        data,
        {
            "protocol": lambda row: str(row["protocol"]),
            "validators": lambda row: f"{row['validators']:,}",
            "latency (ms)": lambda row: f"{row['latency_ns'] / MS:,.0f}",
            "interval (ms)": lambda row: f"{row['interval_ns'] / MS:,.0f}",
            "messages a block": lambda row: f"{row['messages']:,}",
            "MB a block": lambda row: f"{row['bytes'] / 10**6:,.2f}",
            "certificate (kB)": lambda row: f"{row['certificate_bytes'] / 1000:,.0f}",
        },
    )


@style()
def draw(data: pl.DataFrame) -> Figure:
    """Draw latency, messages and bytes a block against the number of validators."""
    seed, delay_ns = data.select("seed", "delay_ns").row(0)
    figure, panels = new_figure(f"seed {seed}, {delay_ns / MS:g} ms one way", 1, 3, (7.4, 2.9))
    sizes = data["validators"].unique().sort().to_list()
    for axes, (column, label, unit) in zip(panels, PANELS, strict=True):
        for protocol, colour in zip(PROTOCOLS, COLOURS, strict=False):
            rows = data.filter(protocol=protocol.kind).sort("validators")
            values = rows[column].to_numpy() / unit
            axes.plot(rows["validators"], values, "o-", ms=2.5, color=colour, label=protocol.kind)
        axes.set(xscale="log", yscale="log", xlabel="validators", title=label)
        axes.set_xticks(sizes[::2], [str(size) for size in sizes[::2]])
        axes.xaxis.minorticks_off()
    figure.legend(*panels[0].get_legend_handles_labels(), loc="outside upper center", ncols=6)
    return figure
