"""Compare whole simulations with papers and closed forms.

The comparisons cover each protocol's delays and messages per block, HotStuff as a queue, chain
growth under attack, and waits at gateways. Validators have equal weights.
"""

from __future__ import annotations

import json
import tempfile
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import sqrt
from pathlib import Path
from typing import Any, Literal

import polars as pl

from sim.attacks.leading import Forking
from sim.attacks.silence import Silent
from sim.engine.probe import Probe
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
from sim.scenario.sections.recording import Record
from sim.scenario.sections.validators import Validators, Workers
from sim.settings.fields import Placement
from sim.settings.selection import Random
from sim.world.agents.kinds import STATIONS
from sim.world.agents.settings import Agents, Ingress, Messages, Poisson, Workload
from tests.paper.theory import closed_forms
from tests.paper.theory.block_costs import (
    ProtocolComparison,
    epoch_ns,
    measure,
    measured_commits,
    scenario,
)
from tests.paper.theory.components import SEED
from tests.paper.theory.rows import ComparedValue, frame

NS = 1_000_000_000
MS = 1_000_000


# -- what a block takes -------------------------------------------------------------------------

STEP_NS = 10 * NS
"""A one-way delay so long that the time spent on CPUs and links hardly counts."""
STEP_SIZES = (6, 12, 20)
DELAYS: tuple[tuple[Protocol, int], ...] = (
    (CRETO, 5),
    (HotStuffSettings(kind="hotstuff"), 7),
    (PbftSettings(kind="pbft"), 3),
    (TendermintSettings(kind="tendermint"), 3),
    (StreamletSettings(kind="streamlet"), 2),
    (SimplexSettings(kind="simplex"), 3),
)
"""The number of message delays from a proposal to its commit.

Jolteon chains two certificates and HotStuff three. Each takes a proposal and a vote, and one more
proposal carries the last (arXiv:2106.10362, arXiv:1803.05069). PBFT (OSDI 1999), Tendermint
(arXiv:1807.04938) and Simplex (TCC 2023) have three phases. Streamlet (AFT 2020) takes two delays
after an epoch by the clock, which `steps` subtracts.
"""
_STEP_SLACK = 0.05
"""The fraction of a delay that CPUs and links may add."""


def messages_a_block(kind: str, n: int, late_vote_leaders: int) -> float:
    """Return the messages per block among n > 4 validators, by the papers of `DELAYS`.

    A proposal goes to the n - 1 others. Creto and HotStuff send votes to the next leader. In PBFT
    all but the primary broadcast, and then all do. Streamlet broadcasts votes once, and Tendermint
    and Simplex twice. PBFT's checkpoints and the late votes that Creto forwards are included.
    """
    others = n - 1
    return (
        others
        + {
            "creto": others + late_vote_leaders,
            "hotstuff": others,
            "pbft": others * others
            + n * others
            + n * others / PbftSettings(kind="pbft").checkpoint_interval,
            "tendermint": 2 * n * others,
            "simplex": 2 * n * others,
            "streamlet": n * others,
        }[kind]
    )


def steps(sizes: Sequence[int] = STEP_SIZES) -> pl.DataFrame:
    """Measure each protocol's message delays until a block is final, and its messages per block."""
    rows = []
    plan = ProtocolComparison(delay_ns=STEP_NS, seed=SEED)
    for protocol, delays in DELAYS:
        for n in sizes:
            found = measure(protocol, n, plan)
            latency = found["latency_ns"]
            blocks = found["blocks"]
            if isinstance(protocol, StreamletSettings):
                latency -= epoch_ns(n, STEP_NS)
            kind = protocol.kind
            took = latency / STEP_NS
            rows.append(
                ComparedValue("delays a block", kind, n, delays, took, 0.0, blocks, _STEP_SLACK)
            )
            late = scenario(protocol, n, plan).consensus.late_vote_leaders
            sent = found["messages"]
            expected = messages_a_block(kind, n, late)
            # The count is rounded, and the messages of one block may be in flight at each end.
            slack = 1 + expected / blocks
            rows.append(
                ComparedValue("messages a block", kind, n, expected, sent, 0.0, blocks, slack)
            )
    return frame(rows)


# -- HotStuff as a queue ------------------------------------------------------------------------

MESSAGE_NS = 10 * MS
"""The time 1/mu to check a signature, so long that transmission does not count beside it."""
LINK_NS = 1_000
CLIQUES = (4, 7, 16, 31, 61)


def clique(sizes: Sequence[int] = CLIQUES) -> pl.DataFrame:
    """Measure chained HotStuff's time to commit when only checking signatures takes time.

    The unit is the time of one check, 1/mu. See `closed_forms.chained_clique_units`.
    The slack allows for the links.
    """
    with tempfile.TemporaryDirectory() as folder:
        costs = message_costs(Path(folder))
        return frame([_decision(n, costs) for n in sizes])


def message_costs(folder: Path) -> str:
    """Write a cost table in which checking a signature takes 1/mu and all else is free."""
    figures = {
        "keygen_ns": 0,
        "sign_fixed_ns": 0,
        "sign_attempt_ns": 0,
        "verify_ns": MESSAGE_NS,
        "hash_ns_per_kib": 0,
        "decode_ns_per_kib": 0,
        "source": "1/mu a message",
    }
    path = folder / "costs.json"
    text = json.dumps({"schema": "creto-sim/costs/1", "suites": {"clique": figures}})
    path.write_text(text, encoding="utf-8")
    return str(path)


def clique_scenario(n: int, costs: str) -> Scenario:
    """Return n validators with one worker each, a leader that stays, and links that take 1 us."""
    asked = scenario(
        HotStuffSettings(kind="hotstuff", reign=10**9),
        n,
        ProtocolComparison(delay_ns=LINK_NS, seed=SEED),
    )
    network = NetworkSettings(
        bandwidth_bits_per_s=10**12,
        flow_limit_bits_per_s=10**12,
        loss_ppb=0,
        connections=None,
        delays=Constant(kind="constant", delay_ns=LINK_NS),
    )
    return replace(
        asked,
        network=network,
        crypto=Crypto(costs=costs),
        validators=replace(asked.validators, workers=Workers(consensus=1)),
    )


def decisions_ns(asked: Scenario, first: int = 4, last: int = 10) -> list[int]:
    """Return, for some blocks of the steady state, the time from proposal to a quorum's commit."""
    probe = measured_commits(asked, last + 2, MESSAGE_NS)
    return [probe.quorum_ns[when] for when, _, _ in probe.commits[first:last]]


def _decision(n: int, costs: str) -> ComparedValue:
    """Compare HotStuff's time per decision among `n` validators with its queueing model."""
    taken = decisions_ns(clique_scenario(n, costs))
    f = (n - 1) // 3
    found = sum(taken) / len(taken) / MESSAGE_NS
    expected = closed_forms.chained_clique_units(n, f)
    return ComparedValue(
        "clique (1/mu)", "chained HotStuff", n, expected, found, 0.0, len(taken), 0.1
    )


# -- chain growth under attack ------------------------------------------------------------------

REPLICAS = 32
Attacked = Literal["forking", "silence"]
BAMBOO: dict[Attacked, dict[int, float]] = {
    "forking": {0: 1.0, 2: 0.873, 4: 0.766, 6: 0.658, 8: 0.562, 10: 0.476},
    "silence": {0: 1.0, 2: 0.930, 4: 0.864, 6: 0.807, 8: 0.738},
}
"""Chain growth, the share of proposed blocks that are committed, by the number of Byzantine
replicas of 32. Source: Gai, Farahbakhsh, Niu, Feng, Beschastnikh, Duan, "Dissecting the Performance
of Chained-BFT", ICDCS 2021, arXiv:2103.00777."""
GROWTH_SEED = 5
_TIMER_NS = 400 * MS


class _BlockStatusCounts(NullRecorder):
    """A recorder that counts blocks by their final status, such as committed or orphaned."""

    def __init__(self) -> None:
        self.of: Counter[str] = Counter()

    def append_row(self, table: str, **values: Any) -> None:
        if table == "blocks":
            self.of[values["status"]] += 1


def growth(attack: Attacked, byzantine: int, blocks: int) -> tuple[float, int]:
    """Run chained HotStuff under an attack until the fate of `blocks` blocks is settled.

    Leaders are drawn uniformly. Returns the committed share and the number of settled blocks.
    Raises RuntimeError if an invariant breaks or the chain stalls.
    """
    base = scenario(
        HotStuffSettings(kind="hotstuff", repeat_votes=False),
        REPLICAS,
        ProtocolComparison(delay_ns=MS, seed=GROWTH_SEED),
    )
    timer = Consensus(timer_base_ns=_TIMER_NS, timer_backoff_ppm=1_000_000, leader="weighted")
    asked: Scenario = replace(base, consensus=timer)
    if byzantine:
        nodes = Random(random=byzantine)
        adversary: Forking | Silent = Silent(kind="silent", nodes=nodes)
        if attack == "forking":
            adversary = Forking(kind="forking", nodes=nodes)
        asked = replace(asked, adversaries=(adversary,))
    fates = _BlockStatusCounts()
    probe = Probe(asked, rows=fates)
    # A lost view costs a timer, and fewer than all views are lost.
    probe.run(
        lambda _: sum(fates.of.values()) >= blocks, to_ns=blocks * _TIMER_NS, every_ns=100 * MS
    )
    now_ns = probe.world.now_ns
    if now_ns >= blocks * _TIMER_NS:
        raise RuntimeError(f"{attack} by {byzantine}: {dict(fates.of)} in {now_ns / NS:g} s")
    # Ending the probe would add the blocks that are still open to the fates.
    broken = probe.world.monitors.finish(now_ns)
    if broken:
        raise RuntimeError(f"{attack} by {byzantine}: {broken}")
    settled = fates.of["committed"] + fates.of["orphaned"]
    return fates.of["committed"] / settled, settled


def expected_growth(attack: Attacked, byzantine: int) -> tuple[float, float]:
    """Return the probability that a block is committed, and that two in a row are."""
    bad = byzantine / REPLICAS
    if attack == "forking":
        return closed_forms.forking_growth(bad), (1 - bad) ** 3
    return closed_forms.silent_growth(bad), (1 - bad) ** 2


def growth_error(attack: Attacked, byzantine: int, blocks: int) -> float:
    """Return the standard error of the share of blocks committed, allowing for correlation."""
    survives, overlap = expected_growth(attack, byzantine)
    return sqrt((survives * (1 - survives) + 2 * (overlap - survives**2)) / blocks)


# -- gateways of a running network --------------------------------------------------------------

GATEWAYS = 4
PEOPLE = 2_000
RATES_NHZ = (60_000_000, 100_000_000, 140_000_000, 180_000_000)
"""The rates at which each agent sends messages."""
INGRESS_NS = 10 * MS
WAIT_SECONDS = 77
"""The length of a run."""
SETTLED_SECONDS = 5
"""The length of its warm-up."""
BATCH_SECONDS = 12
"""The length of a batch that is nearly independent of the others."""


class _Stations(NullRecorder):
    """A recorder that keeps only the table `stations`, the load and waiting time of each queue."""

    def __init__(self) -> None:
        self.frames: list[pl.DataFrame] = []

    def append(self, table: str, columns: Mapping[str, Any]) -> None:
        if table == "stations":
            self.frames.append(pl.DataFrame(dict(columns)))


def gateways() -> pl.DataFrame:
    """Measure waits at gateways with one server and a constant service time, in a full run.

    Agents send as Poisson processes, and access delays preserve that, so each gateway is an M/D/1
    queue. Waits are in service times. They are compared at the measured utilisation, because
    arrivals vary by a few parts in a thousand and waits near saturation by ten times as much. The
    standard error comes from batches of seconds.
    """
    rows = []
    for rate_nhz in RATES_NHZ:
        kept = _Stations()
        asked = _population(rate_nhz, Ingress(servers=1, service_ns=INGRESS_NS), WAIT_SECONDS)
        Probe(asked, rows=kept).run().end()
        rows.append(_gateway_wait(pl.concat(kept.frames)))
    return frame(rows)


def _gateway_wait(stations: pl.DataFrame) -> ComparedValue:
    """Compare the mean wait at the gateways' ingress with that of an M/D/1 queue."""
    batch = (pl.col("second") - SETTLED_SECONDS) // BATCH_SECONDS
    here = pl.col("class") == STATIONS.index("ingress")
    batches = (
        stations.filter(here, pl.col("second") >= SETTLED_SECONDS)
        .group_by(batch.alias("batch"), "station")
        .agg(pl.col("served", "waited_ns").sum())
    )
    served = batches["served"].to_numpy().astype(float)
    waited = batches["waited_ns"].to_numpy() / INGRESS_NS
    found = float(waited.sum() / served.sum())
    # A ratio of sums: the residuals of the delta method.
    spread = float((waited - found * served).std(ddof=1))
    error = spread / sqrt(served.size) / float(served.mean())
    span_ns = (WAIT_SECONDS - SETTLED_SECONDS) * NS * GATEWAYS
    utilisation = float(served.sum()) * INGRESS_NS / span_ns
    expected = closed_forms.wait_m_d_1(utilisation)
    return ComparedValue(
        "gateways", "M/D/1", utilisation, expected, found, error, int(served.sum())
    )


def _population(rate_nhz: int, ingress: Ingress, seconds: int) -> Scenario:
    """Return a small network whose agents send messages at this rate."""
    region = Placement(("aws:us-gov-west-1", "aws:us-gov-east-1"), None)
    arrivals = Poisson(kind="poisson", rate_nhz=rate_nhz)
    return Scenario(
        name="validation",
        title="A small network",
        question="Does it do what theory says?",
        seed=SEED,
        duration_ns=seconds * NS,
        record=Record(detail="messages", sample_ppm=1_000_000),
        network=NetworkSettings(bandwidth_bits_per_s=10 * 10**9, loss_ppb=0),
        validators=Validators(count=GATEWAYS, placement=region),
        consensus=Consensus(timer_base_ns=NS),
        agents=Agents(
            count=PEOPLE,
            placement=region,
            ingress=ingress,
            workload=Workload(messages=Messages(arrivals=arrivals)),
        ),
        expect=(Safety(safety="held"),),
    )
