"""Compare published deployments with their simulation, adding one cause of latency at a time.

Latencies are counted as the authors count them. `published.toml` has the deployments and their
sources.

A cause is a group of scenario settings that adds latency. A quirk is a behaviour of the
authors' implementation that the engine's protocols lack; see `published_quirks.py`.
"""

from __future__ import annotations

import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import fmean
from typing import Any, NamedTuple, cast

import polars as pl

from sim.engine.probe import Probe
from sim.engine.validators.clients import ClientPayload
from sim.experiments.published_quirks import QUIRKS, Model
from sim.protocol.types import Block, BlockId, PayloadRef
from sim.record.tables.recorder import NullRecorder
from sim.scenario.loading.library import shipped
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.scenario.sections.chain import Star

TOLERANCE = 0.25
_MS = 1_000_000
_WARM_UP_PARTS = 4
"""The first quarter of a run is not measured, since the published runs are much longer."""

_OF_HOTSTUFF: dict[str, dict[str, Any]] = {
    "leaders": {"consensus.leader": "round_robin"},
    "timeouts": {"protocol.leave_on_vote": None},
    # Without batches transactions are inside the blocks: 100 per second keep the blocks small.
    "batches": {
        "clients.batches": None,
        "clients.rate_nhz": 100 * 10**9,
        "consensus.max_block_refs": 100_000,
    },
    "window": {"clients.batches.tcp": None},
    "Nagle": {"clients.batches.tcp.nagle": False},
}
_OF_COMETBFT: dict[str, dict[str, Any]] = {
    "commit wait": {"protocol.commit_wait_ns": None, "consensus.min_block_interval_ns": 10**9},
    "send rate": {"network.flow_limit_bits_per_s": 5 * 10**9},
    "mesh": {"consensus.dissemination": Star()},
}
"""The causes in the order in which they are added, with the settings that remove each."""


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

    @property
    def chain(self) -> int | None:
        """The length of HotStuff's commit chain, 2 or 3, or None for another protocol."""
        return {"two_chain": 2, "three_chain": 3}.get(self.system)

    @property
    def causes(self) -> Mapping[str, Mapping[str, Any]]:
        return _OF_COMETBFT if self.system == "cometbft" else _OF_HOTSTUFF

    def scenarios(self, folder: Path, causes: int, changes: Sequence[str] = ()) -> list[Scenario]:
        """Return one scenario per seed, with only the first `causes` causes of latency enabled."""
        found = []
        for seed in range(1, self.seeds + 1):
            one = load_scenario(folder / f"{self.system}.yaml", [*self.set, *changes], seed)
            for cause in list(self.causes.values())[causes:]:
                for path, value in cause.items():
                    one = _with(one, path, value)
            found.append(one)
        return found


def _with(section: Any, path: str, value: Any) -> Any:
    """Return settings with the field at a dotted path replaced, if they have it."""
    name, _, rest = path.partition(".")
    if not hasattr(section, name):
        return section
    return replace(section, **{name: _with(getattr(section, name), rest, value) if rest else value})


@dataclass(frozen=True)
class Row:
    """One published metric beside its simulation, in milliseconds except for `lost %`."""

    deployment: str
    figure: str
    runs: Sequence[int]
    steps: Mapping[str, float]
    """The value `before`, and then after each cause that was simulated."""
    seeds: Sequence[float]
    """The value with all causes, for each seed."""

    @property
    def ratio(self) -> float:
        """The simulated value with all causes of latency, divided by the published one."""
        return fmean(self.seeds) / fmean(self.runs)

    @property
    def within(self) -> bool:
        return abs(self.ratio - 1) <= TOLERANCE


class Proposed(NamedTuple):
    """A block, with the time of its first commit anywhere, or -1 if there was none."""

    block: Block
    proposed_ns: int
    committed_ns: int


class TooFewBlocks(ValueError):
    """A run has committed too little for a mean."""


def deployments() -> list[PublishedDeployment]:
    """Return all published deployments."""
    systems = tomllib.loads(Path(__file__).with_suffix(".toml").read_text("utf-8"))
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
    world = probe.world
    clients = cast("ClientPayload", world.driver.payload)
    blocks: dict[BlockId, Proposed] = {}
    submitted_ns: dict[PayloadRef, int] = {}

    def note(block: Block, now_ns: int) -> None:
        blocks.update((each[0].id, Proposed(*each)) for each in world.chain_rows.unwritten())
        submitted_ns.update((ref, clients.submitted_ns(ref)) for ref in block.payload)

    # With a bounded mempool, the clients know a batch's time of submission only until its commit.
    world.chain_rows.first_commits.insert(0, note)
    probe.run().end()
    first: dict[PayloadRef, Proposed] = {}
    for each in reversed(blocks.values()):
        first.update(dict.fromkeys(each.block.payload, each))
    warm_ns = scenario.duration_ns // _WARM_UP_PARTS
    final = [each for each in blocks.values() if each.committed_ns >= warm_ns]
    batches = [(ref, each) for each in final for ref in each.block.payload]
    kept = [(ref, each) for ref, each in batches if first[ref] is each]
    if len(final) < 2 or not kept:
        raise TooFewBlocks(f"{scenario.name}: too few transactions were committed to measure")

    def waited(counted: list[tuple[PayloadRef, Proposed]]) -> float:
        times = [
            each.committed_ns - (submitted_ns.get(ref) or clients.submitted_ns(ref))
            for ref, each in counted
        ]
        return fmean(times, [ref.tx_count for ref, _ in counted])

    found = {
        "block": fmean(each.committed_ns - each.proposed_ns for _, each in kept),
        "plain block": fmean(each.committed_ns - each.proposed_ns for each in final),
        "client": waited(kept),
        "plain client": waited(batches),
        "interval": (final[-1].committed_ns - final[0].committed_ns) / (len(final) - 1),
    }
    return {name: value / _MS for name, value in found.items()}


def compare(
    deployment: PublishedDeployment,
    folder: Path,
    changes: Sequence[str] = (),
    *,
    stepwise: bool = False,
) -> list[Row]:
    """Simulate a deployment without and with all causes of latency, or stepwise adding each."""
    runs: dict[str, list[dict[str, float]]] = {}
    previous: list[Scenario] = []
    for count, name in enumerate(("counting", *deployment.causes)):
        if stepwise or count in (0, len(deployment.causes)):
            scenarios = deployment.scenarios(folder, count, changes)
            if scenarios != previous:
                previous, measured = scenarios, [measure(each) for each in scenarios]
            runs[name] = measured
    rows = []
    plain, *_, last = runs.values()
    for figure, published in deployment.ms.items():
        steps = {name: fmean(run[figure] for run in found) for name, found in runs.items()}
        if figure == "interval":
            before = steps.pop("counting")
        else:
            before = fmean(run[f"plain {figure}"] for run in plain)
        seeds = [run[figure] for run in last]
        rows.append(Row(deployment.name, figure, published, {"before": before} | steps, seeds))
    return rows


def model(
    deployment: PublishedDeployment,
    scenario: Scenario,
    quirks: Sequence[str] = QUIRKS,
    stretch: int = 1,
) -> dict[str, float]:
    """Run a deployment's scenario in the small model of its authors' implementation."""
    if deployment.chain is None:
        raise ValueError(f"{deployment.name} has no model of its quirks")
    dead = [each for crash in scenario.faults for each in cast("Any", crash).nodes.ids]
    nodes = Model(scenario, deployment.chain, dead, quirks, stretch)
    return nodes.run(scenario.duration_ns // _WARM_UP_PARTS, scenario.duration_ns)


def compare_quirks(
    deployment: PublishedDeployment, folder: Path, *, stepwise: bool = False
) -> list[Row]:
    """Model a deployment without and with its implementation's quirks, or stepwise adding each."""
    scenarios = deployment.scenarios(folder, len(deployment.causes))
    runs = {
        name: [model(deployment, each, QUIRKS[:count]) for each in scenarios]
        for count, name in enumerate(("before", *QUIRKS))
        if stepwise or count in (0, len(QUIRKS))
    }
    lost = {"lost %": deployment.lost_percent} if deployment.lost_percent else {}
    rows = []
    for figure, published in {**deployment.ms, **lost}.items():
        steps = {name: fmean(run[figure] for run in found) for name, found in runs.items()}
        seeds = [run[figure] for run in runs[QUIRKS[-1]]]
        rows.append(Row(deployment.name, figure, published, steps, seeds))
    return rows


def select(names: Sequence[str] = (), *, quirks: bool = False) -> list[PublishedDeployment]:
    """Return the deployments with these names or prefixes, or all. Raises ValueError for others."""
    known = [one for one in deployments() if one.chain or not quirks]
    chosen = {} if names else {one.name: one for one in known}
    for name in names:
        found = {one.name: one for one in known if name in (one.name, one.name.split("/")[0])}
        if not found:
            what = "model of the quirks of" if quirks else "deployment"
            raise ValueError(f"no {what} {name}; there are {', '.join(one.name for one in known)}")
        chosen |= found
    return list(chosen.values())


def measure_published(*names: str) -> pl.DataFrame:
    """Compare simulated latencies with published deployments of HotStuff and CometBFT.

    Args:
        names: Deployments such as "comet/10", or systems such as "2-chain". The default is all of
            them, which takes minutes.

    Returns:
        One row per deployment and metric, with the mean `published_ms`, `bare_ms` for the protocol
        alone, `simulated_ms` with the authors' settings, and the `ratio` of simulated to published.
    """
    return pl.DataFrame(
        {
            "deployment": row.deployment,
            "metric": row.figure,
            "published_ms": fmean(row.runs),
            "bare_ms": row.steps["before"],
            "simulated_ms": fmean(row.seeds),
            "ratio": row.ratio,
        }
        for one in select(names)
        for row in compare(one, shipped() / "published")
    )
