"""Measure a protocol's latency, messages and bytes per block in the steady state.

Every protocol runs with equal validators, one constant delay, the same links and CPUs, the costs of
ML-DSA-87, and neither transactions nor faults. Messages are counted between two commits in the
steady state, so the count is exact up to the messages in flight at those times. Streamlet advances
by the clock: its epoch is set to twice the time of a proposal and a round of votes.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario
from sim.scenario.sections.chain import Consensus, Crypto, NetworkSettings
from sim.scenario.sections.checks import Safety
from sim.scenario.sections.protocols import (
    Constant,
    Protocol,
    StreamletSettings,
)
from sim.scenario.sections.validators import Validators, Workers
from sim.settings.fields import Placement
from sim.world.crypto.costs import load_costs
from sim.world.crypto.suites import SIGNATURE_BYTES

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
    """The one-way delay, and the seed of the signing times."""

    delay_ns: int = 20 * MS
    seed: int = 1


def measure(protocol: Protocol, validators: int, plan: ProtocolComparison) -> dict[str, int]:
    """Run one network until enough blocks are committed, and return the cost per block.

    `latency_ns` is the mean time from a proposal to its commit by a quorum. Raises TimeoutError if
    the chain stalls.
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
        "blocks": blocks,
        "latency_ns": sum(latency) // len(latency),
        "messages": round(taken[1] / blocks),
        "bytes": taken[2] // blocks,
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
