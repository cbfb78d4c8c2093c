"""Published deployments as scenarios, and their latencies counted as the authors count them.

`scenarios/published/latencies.toml` has the deployments and their sources.
"""

from __future__ import annotations

import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from statistics import fmean
from typing import Any, NamedTuple, cast

from sim.engine.clients.clients import ClientPayload
from sim.engine.probe import Probe
from sim.protocol.types import Block, BlockId, PayloadRef
from sim.record.tables.recorder import NullRecorder
from sim.scenario.loading.library import shipped
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.scenario.sections.dissemination import Star

FOLDER = shipped() / "published"
_MS = 1_000_000
_WARM_UP_PARTS = 4
"""The first quarter of a run is not measured, since the published runs are much longer."""

_NO_WINDOW = {
    "network.connections.slow_start": None,
    "network.connections.congestion_control": None,
}
_BARE_HOTSTUFF = _NO_WINDOW | {
    "consensus.leader": "round_robin",
    "protocol.leave_on_vote": None,
    # Without batches transactions are inside the blocks: 100 per second keep the blocks small.
    "clients.batches": None,
    "clients.rate_nhz": 100 * 10**9,
    "consensus.max_block_refs": 100_000,
}
_BARE_COMETBFT = _NO_WINDOW | {
    "protocol.commit_wait_ns": None,
    "consensus.min_block_interval_ns": 10**9,
    "network.flow_limit_bits_per_s": 5 * 10**9,
    "consensus.dissemination": Star(),
}


@dataclass(frozen=True)
class PublishedDeployment:
    """One published configuration. `ms` has the results of the authors' runs, by metric."""

    system: str
    name: str
    path: str
    set: Sequence[str]
    seeds: int
    ms: Mapping[str, Sequence[int]]
    lost_percent: Sequence[int] = ()
    """Load that was never committed, in each run."""

    def scenarios(self) -> list[Scenario]:
        """Return one scenario per seed."""
        file = FOLDER / f"{self.system}.yaml"
        return [load_scenario(file, self.set, seed) for seed in range(1, 1 + self.seeds)]

    def bare(self, scenario: Scenario) -> Scenario:
        """Return the protocol alone, without the implementation details that add latency."""
        changes = _BARE_COMETBFT if self.system == "cometbft" else _BARE_HOTSTUFF
        for path, value in changes.items():
            scenario = _with(scenario, path, value)
        return scenario


def _with(section: Any, path: str, value: Any) -> Any:
    """Return settings with the field at a dotted path replaced, if they have it."""
    name, _, rest = path.partition(".")
    if not hasattr(section, name):
        return section
    return replace(section, **{name: _with(getattr(section, name), rest, value) if rest else value})


class ProposedBlock(NamedTuple):
    """A block, with the time of its first commit anywhere, or -1 if there was none."""

    block: Block
    proposed_ns: int
    committed_ns: int


def deployments() -> list[PublishedDeployment]:
    """Return all published deployments."""
    systems = tomllib.loads((FOLDER / "latencies.toml").read_text("utf-8"))
    return [
        PublishedDeployment(name, **one) for name in systems for one in systems[name]["deployments"]
    ]


def measure(scenario: Scenario) -> dict[str, float]:
    """Run a scenario with clients, and return mean times in ms up to the first commit anywhere.

    `block` runs from the proposal and is a mean over batches. `client` runs from the submission and
    is a mean over transactions. Both leave out the batches of orphaned blocks, which the authors'
    nodes lose. `plain block` is a mean over blocks, and `plain client` over all committed
    transactions. `interval` is the time between commits.
    """
    probe = Probe(scenario, rows=NullRecorder())
    replicate = probe.world
    clients = cast("ClientPayload", replicate.driver.payload)
    blocks: dict[BlockId, ProposedBlock] = {}
    submitted_ns: dict[PayloadRef, int] = {}

    def note(block: Block, now_ns: int) -> None:
        blocks.update(
            (each[0].id, ProposedBlock(*each)) for each in replicate.chain_rows.blocks.unwritten()
        )
        submitted_ns.update((ref, clients.submitted_ns(ref)) for ref in block.payload)

    # With a bounded mempool, the clients know a batch's time of submission only until its commit.
    replicate.chain_rows.first_commits.insert(0, note)
    probe.run().end()
    first: dict[PayloadRef, ProposedBlock] = {}
    for each in reversed(blocks.values()):
        first.update(dict.fromkeys(each.block.payload, each))
    warm_ns = scenario.duration_ns // _WARM_UP_PARTS
    final = [each for each in blocks.values() if each.committed_ns >= warm_ns]
    batches = [(ref, each) for each in final for ref in each.block.payload]
    kept = [(ref, each) for ref, each in batches if first[ref] is each]
    if len(final) < 2 or not kept:
        raise ValueError(f"{scenario.name}: too few transactions were committed to measure")

    def mean_wait(counted: list[tuple[PayloadRef, ProposedBlock]]) -> float:
        times = [
            each.committed_ns - (submitted_ns.get(ref) or clients.submitted_ns(ref))
            for ref, each in counted
        ]
        return fmean(times, [ref.tx_count for ref, _ in counted])

    found = {
        "block": fmean(each.committed_ns - each.proposed_ns for _, each in kept),
        "plain block": fmean(each.committed_ns - each.proposed_ns for each in final),
        "client": mean_wait(kept),
        "plain client": mean_wait(batches),
        "interval": (final[-1].committed_ns - final[0].committed_ns) / (len(final) - 1),
    }
    return {name: value / _MS for name, value in found.items()}
