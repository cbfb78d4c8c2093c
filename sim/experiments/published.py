"""Compare published deployments with their simulation, adding one cause of latency at a time.

Latencies are counted as the authors count them. `published.toml` has the deployments and their
sources.

A cause is a group of scenario settings that adds latency. A quirk is a behaviour of the
authors' implementation that the engine's protocols lack; see `published_quirks.py`.
"""

from __future__ import annotations

import itertools
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import fmean
from typing import Any, NamedTuple, cast

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import plural
from sim.answers.errors import Unworkable
from sim.engine.clients.clients import ClientPayload
from sim.engine.probe import Probe
from sim.experiments.base import PlainAnswer, Starmap
from sim.experiments.published_quirks import QUIRKS, Model
from sim.plots.simple import bars
from sim.protocol.types import Block, BlockId, PayloadRef
from sim.record.tables.recorder import NullRecorder
from sim.scenario.loading.library import shipped
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.scenario.sections.dissemination import Star

TOLERANCE = 0.25
_LEGEND = (
    "`before` is simulated without the latency sources that `--causes` lists, and `after` with all "
    "of them. `ratio` is `after` divided by `published`."
)
_MS = 1_000_000
_WARM_UP_PARTS = 4
"""The first quarter of a run is not measured, since the published runs are much longer."""

_NO_WINDOW = {
    "network.connections.slow_start": None,
    "network.connections.congestion_control": None,
}
_OF_HOTSTUFF: dict[str, dict[str, Any]] = {
    "leaders": {"consensus.leader": "round_robin"},
    "timeouts": {"protocol.leave_on_vote": None},
    # Without batches transactions are inside the blocks: 100 per second keep the blocks small.
    "batches": {
        "clients.batches": None,
        "clients.rate_nhz": 100 * 10**9,
        "consensus.max_block_refs": 100_000,
    },
    "window": _NO_WINDOW | {"clients.batches.tcp": None},
    "Nagle": {"clients.batches.tcp.nagle": False},
}
_OF_COMETBFT: dict[str, dict[str, Any]] = {
    "commit wait": {"protocol.commit_wait_ns": None, "consensus.min_block_interval_ns": 10**9},
    "send rate": {"network.flow_limit_bits_per_s": 5 * 10**9},
    "mesh": {"consensus.dissemination": Star()},
    "window": _NO_WINDOW,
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

    def scenarios(
        self, folder: Path, causes: int, changes: Sequence[str] = (), first_seed: int = 1
    ) -> list[Scenario]:
        """Return one scenario per seed, with only the first `causes` causes of latency enabled."""
        found = []
        for seed in range(first_seed, first_seed + self.seeds):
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
class PublishedRow:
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


class ProposedBlock(NamedTuple):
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
        raise TooFewBlocks(f"{scenario.name}: too few transactions were committed to measure")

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


def model(
    deployment: PublishedDeployment,
    scenario: Scenario,
    quirks: Sequence[str] = QUIRKS,
    stretch: int = 1,
) -> dict[str, float]:
    """Run a deployment's scenario in the small model of its authors' implementation."""
    if deployment.chain is None:
        raise ValueError(f"{deployment.name} has no implementation quirks model")
    dead = [each for crash in scenario.faults for each in cast("Any", crash).nodes.ids]
    nodes = Model(scenario, deployment.chain, dead, quirks, stretch)
    return nodes.run(scenario.duration_ns // _WARM_UP_PARTS, scenario.duration_ns)


def compare(
    chosen: Sequence[PublishedDeployment],
    *,
    overrides: Sequence[str] = (),
    stepwise: bool = False,
    quirks: bool = False,
    seed: int = 1,
    starmap: Starmap = itertools.starmap,
) -> list[PublishedRow]:
    """Simulate deployments without and with all causes of latency, or stepwise adding each.

    With `quirks`, the small model and its quirks take the place of the engine and the causes. A
    deployment is left out if `starmap` does not finish all its runs.
    """

    def jobs_by_step(one: PublishedDeployment) -> Iterator[tuple[str, list[tuple[Any, ...]]]]:
        names = ("before", *QUIRKS) if quirks else ("counting", *one.causes)
        for count in range(len(names)) if stepwise else (0, len(names) - 1):
            causes = len(one.causes) if quirks else count
            runs = one.scenarios(shipped() / "published", causes, overrides, seed)
            yield names[count], [(one, s, QUIRKS[:count]) if quirks else (s,) for s in runs]

    plans = [dict(jobs_by_step(one)) for one in chosen]
    rows = []
    jobs = [job for plan in plans for step in plan.values() for job in step]
    results = iter(starmap(model if quirks else measure, jobs))
    for one, plan in zip(chosen, plans, strict=True):
        runs = {name: [next(results) for _ in step] for name, step in plan.items()}
        if all(map(all, runs.values())):
            lost = {"lost %": one.lost_percent} if quirks and one.lost_percent else {}
            rows += [_compare_figure(one.name, *each, runs) for each in {**one.ms, **lost}.items()]
    return rows


def _compare_figure(
    name: str, figure: str, published: Sequence[int], runs: Mapping[str, list[dict[str, float]]]
) -> PublishedRow:
    """Pair a metric's published values with its simulated mean after each modelling step."""
    plain, *_, last = runs.values()
    steps = {step: fmean(run[figure] for run in found) for step, found in runs.items()}
    if figure == "interval":
        steps = {"before": steps.pop("counting")} | steps
    elif "counting" in steps:
        steps = {"before": fmean(run[f"plain {figure}"] for run in plain)} | steps
    return PublishedRow(name, figure, published, steps, [run[figure] for run in last])


def select(names: Sequence[str] = (), *, quirks: bool = False) -> list[PublishedDeployment]:
    """Return the deployments with these names or prefixes, or all. Raises ValueError for others."""
    known = {one.name: one for one in deployments() if one.chain or not quirks}
    found = {name: [n for n in known if name in (n, n.split("/")[0])] for name in names or known}
    if unknown := " or ".join(name for name in found if not found[name]):
        what = "quirks model for" if quirks else "deployment"
        raise Unworkable(f"no {what} {unknown}; choose from {', '.join(known)}")
    return [known[name] for name in dict.fromkeys(itertools.chain(*found.values()))]


def measure_published(*names: str) -> pl.DataFrame:
    """Compare simulated latencies with published deployments of HotStuff and CometBFT.

    Args:
        names: Deployments such as "comet/10", or systems such as "2-chain". The default is all of
            them, which takes minutes.

    Returns:
        One row per deployment and metric, with the mean `published_ms`, `bare_ms` for the protocol
        alone, `simulated_ms` with the authors' settings, and the `ratio` of simulated to published.
    """
    return _frame(compare(select(names)))


def _frame(rows: Sequence[PublishedRow]) -> pl.DataFrame:
    """Return the published and the simulated mean in ms for each deployment and metric."""
    return pl.DataFrame(
        {
            "deployment": row.deployment,
            "metric": row.figure,
            "published_ms": fmean(row.runs),
            "bare_ms": row.steps["before"],
            "simulated_ms": fmean(row.seeds),
            "ratio": row.ratio,
        }
        for row in rows
    )


def published_answer(rows: Sequence[PublishedRow], *, stepwise: bool) -> PlainAnswer:
    """Return the answer for the rows of `compare`. If `stepwise`, it shows what each cause adds."""
    within = sum(row.within for row in rows)
    heads = ("mean, ms", "", "published", "range", "before", "after", "range", "ratio", "")
    score = f"{within} of {plural(len(rows), 'value')} within {100 * TOLERANCE:.0f} %"
    tables = [TextTable(heads, [_cells(row) for row in rows], 2, [_LEGEND])]
    frames = {"published": _frame(rows)}
    if stepwise:
        added = [(r.deployment, r.figure, *each) for r in rows for each in r.steps.items()]
        frames["causes"] = pl.DataFrame(added, ["deployment", "metric", "step", "ms"], orient="row")
        for causes, alike in itertools.groupby(rows, lambda row: list(row.steps)[1:]):
            tables.append(TextTable(["added, ms", "", *causes, "left"], [*map(_deltas, alike)], 2))
    ratios = {f"{row.deployment} {row.figure}": row.ratio for row in rows}
    draw = partial(bars, "Published deployments", "simulated / published", ratios, "{:.2f}")
    title = "Published vs. simulated latency"
    card = Card(title=title, lines=[("agreement", score)], more_tables=tables)
    return PlainAnswer("published", card, frames, draw, {"rows": len(rows), "within": within})


def _cells(row: PublishedRow) -> list[str]:
    """Return a table row: the published and the simulated mean and range, and their ratio."""

    def mean_and_range(values: Sequence[float]) -> tuple[str, str]:
        low, high = f"{min(values):.0f}", f"{max(values):.0f}"
        return f"{fmean(values):.0f}", f"{low}-{high}" if low != high else ""

    times = *mean_and_range(row.runs), f"{row.steps['before']:.0f}", *mean_and_range(row.seeds)
    return [row.deployment, row.figure, *times, f"{row.ratio:.2f}", "" if row.within else "miss"]


def _deltas(row: PublishedRow) -> list[str]:
    """Format the latency that each cause adds, and the remainder up to the published value."""
    steps = itertools.pairwise(map(round, [*row.steps.values(), fmean(row.runs)]))
    return [row.deployment, row.figure, *(f"{b - a:+}" if a != b else "0" for a, b in steps)]
