"""The phase diagram: which Byzantine share breaks safety or halts the chain at each quorum.

Two attacks reach the limits exactly. Twins break safety: each Byzantine validator runs a copy on
both sides of a partition, which combines equivocation and double voting. Silence halts the chain.
Each cell is compared with the limits 2q - 1 and 1 - q, and with the exact count of the votes that a
quorum of ceil(q W) needs.

A cell is one combination of a quorum level and a number of Byzantine validators.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from fractions import Fraction
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal, NamedTuple, TypeAlias, get_args

import polars as pl

from sim.answers.errors import Problem
from sim.attacks.kinds import Attack
from sim.attacks.silence import Silent
from sim.attacks.twins import Twins
from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.experiments.base import Starmap
from sim.experiments.work import ExperimentWork
from sim.monitor.binomial import interval_ppm
from sim.protocol.adaptive_quorum import LEVELS, quorum_weight
from sim.protocol.types import WEIGHT_UNIT
from sim.protocol.units import SECOND_NS
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario
from sim.scenario.sections.chain import Consensus, NetworkSettings, Quorum
from sim.scenario.sections.checks import Safety
from sim.scenario.sections.validators import Validators
from sim.settings.fields import Placement
from sim.settings.selection import Random

Outcome: TypeAlias = Literal["safety_violated", "halted"]

LOOK_NS = SECOND_NS // 2
"""The simulated time between two checks for the outcome."""
DURATION_NS = 30 * SECOND_NS
"""The longest run: 120 lost views, each of `TIMER_NS` and a block interval. A side with a quorum
commits once three leaders in a row are its own. With two thirds of the leaders, the probability
that this does not happen in 120 views is below 1e-9."""
TIMER_NS = 200_000_000
BLOCK_NS = 50_000_000
WHOLE_RUN = 1_000_000
"""Blocks per epoch: so many that a run stays in one epoch, at one quorum level."""


class Theory(NamedTuple):
    """The outcome that theory predicts for one quorum level and number of Byzantine validators.

    `happens` follows from the exact count of votes, and `by_line` from the Byzantine share alone.
    The two may differ if the share is `near` the limit, within the weight of one validator.
    """

    happens: bool
    by_line: bool
    near: bool


@dataclass(frozen=True, slots=True)
class DiagramCell:
    """One quorum level and number of attackers, at which `hits` of `runs` had the outcome."""

    outcome: Outcome
    level: int
    validators: int
    byzantine: int
    runs: int
    hits: int

    @property
    def theory(self) -> Theory:
        return theory(self.outcome, self.validators, self.byzantine, self.level)

    @property
    def interval_ppm(self) -> tuple[int, int]:
        """The exact binomial interval of the probability, at 95 % confidence."""
        return interval_ppm(self.hits, self.runs)

    @property
    def agrees(self) -> bool:
        """True if every run had the outcome that the count of votes predicts."""
        return self.hits == (self.runs if self.theory.happens else 0)


class DiagramTask(NamedTuple):
    """One run of the phase diagram, as a task that can be sent to a worker process."""

    outcome: Outcome
    level: int
    validators: int
    byzantine: int
    replicate: int
    seed: int


def theory(outcome: Outcome, validators: int, byzantine: int, level: int) -> Theory:
    """Predict the outcome when `byzantine` of `validators` equal validators attack.

    Safety breaks if the smaller side of the partition has a quorum with all Byzantine copies, and
    each side has an honest validator. The chain halts if the honest validators have no quorum.
    """
    weight = WEIGHT_UNIT // validators
    quorum = quorum_weight(weight * validators, level)
    honest = validators - byzantine
    share = Fraction(byzantine, validators)
    limit = line(outcome, level)
    near = abs(share - limit) < Fraction(1, validators)
    if outcome == "halted":
        return Theory(honest * weight < quorum, share > limit, near)
    side = honest // 2
    happens = side > 0 and (byzantine + side) * weight >= quorum
    return Theory(happens, share >= limit, near)


def line(outcome: Outcome, level: int) -> Fraction:
    """Return the limit as a share of the weight: 2q - 1 for safety, 1 - q for halting."""
    q = Fraction(*LEVELS[level])
    return 2 * q - 1 if outcome == "safety_violated" else 1 - q


def phase_diagram(
    outcome: Outcome,
    validators: int,
    *,
    levels: Sequence[int] = (0, 1, 2),
    byzantine: Iterable[int] | None = None,
    runs: int = 1,
    seed: int = 1,
    starmap: Starmap = itertools.starmap,
) -> tuple[DiagramCell, ...]:
    """Simulate every cell `runs` times, ordered by level and then by count.

    `byzantine` lists the counts. The default is every count that leaves two honest validators,
    since one alone cannot disagree. Each run draws the attackers, sides, leaders and delays anew.
    A cell is left out if `starmap` does not finish all its runs. Raises ValueError for fewer than
    four validators, or a count out of range.
    """
    counts = tuple(range(validators - 1)) if byzantine is None else tuple(byzantine)
    if validators < 4 or not all(0 <= count <= validators - 2 for count in counts):
        raise ValueError(f"{counts} of {validators} Byzantine: need 4 validators, 2 of them honest")
    places = [(level, count) for level in levels for count in counts]
    units = [
        (DiagramTask(outcome, level, validators, count, replicate, seed),)
        for level, count in places
        for replicate in range(runs)
    ]
    found = list(starmap(has_outcome, units))
    return tuple(
        DiagramCell(outcome, level, validators, count, runs, sum(hits))
        for i, (level, count) in enumerate(places)
        if None not in (hits := found[i * runs : (i + 1) * runs])
    )


def phase_problems(validators: int, runs: int) -> Iterator[Problem]:
    """Yield what is wrong with the size of a diagram."""
    if not 4 <= validators <= 200:
        yield "validators", f"{validators}: must be from 4 to 200"
    if runs < 1:
        yield "runs", f"{runs}: each cell needs at least one run"


def phase_frame(validators: int, runs: int, seed: int, starmap: Starmap) -> pl.DataFrame:
    """Simulate the diagrams of both outcomes, and return the frame of `measure_phase`."""
    cells = [
        cell
        for outcome in get_args(Outcome)
        for cell in phase_diagram(outcome, validators, runs=runs, seed=seed, starmap=starmap)
    ]
    return frame(cells).with_columns(seed=seed) if cells else pl.DataFrame()


def measure_phase(
    validators: int = 7, *, runs: int = 3, seed: int = 1, workers: int = 1
) -> pl.DataFrame:
    """Measure how many Byzantine validators it takes to violate safety or halt the chain.

    Args:
        validators: The number of equally weighted validators, from 4 to 200.
        runs: The number of runs per outcome, quorum level and attacker count.
        seed: The root seed.
        workers: The number of worker processes.

    Returns:
        One row per cell of the diagram. `hits` out of `runs` produced the `outcome`, and `expected`
        is 1 if quorum arithmetic predicts it. `line_ppm` is the threshold, 2q - 1 or 1 - q.
    """
    problems = phase_problems(validators, runs)
    with ExperimentWork(workers if workers > 1 else 0, False, None, problems) as work:
        work.path = Path(work.enter_context(TemporaryDirectory()))
        return phase_frame(validators, runs, seed, work.starmap)


def has_outcome(unit: DiagramTask) -> bool:
    """Simulate one run; return True if it broke safety or halted, whichever the task asks."""
    probe = Probe(scenario(unit), unit.replicate, rows=NullRecorder())
    if unit.outcome == "safety_violated":
        return _violates_agreement(probe.run(_violates_agreement, every_ns=LOOK_NS).world)
    return not _has_committed(probe.run(_has_committed, every_ns=LOOK_NS).world)


def _has_committed(replicate: Replicate) -> bool:
    return replicate.chain_rows.blocks_committed > 0


def _violates_agreement(replicate: Replicate) -> bool:
    return any(m.violation is not None for m in replicate.monitors.active if m.name == "agreement")


def scenario(unit: DiagramTask) -> Scenario:
    """Return the scenario of a run, with one epoch, equal weights and a fixed quorum level."""
    nodes = Random(random=max(1, unit.byzantine))
    attack: Attack = Twins(kind="twins", nodes=nodes)
    if unit.outcome == "halted":
        attack = Silent(kind="silent", nodes=nodes)
    return Scenario(
        name="phase",
        title="A cell of the phase diagram",
        question="Does it break?",
        seed=unit.seed,
        duration_ns=DURATION_NS,
        # Only the quorum is to decide the outcome, so no congestion window may outlast the timer.
        network=NetworkSettings(bandwidth_bits_per_s=10**9, connections=None),
        validators=Validators(
            count=unit.validators, placement=Placement(("aws:us-gov-west-1",)), candidates=None
        ),
        consensus=Consensus(
            timer_base_ns=TIMER_NS,
            timer_backoff_ppm=1_000_000,
            min_block_interval_ns=BLOCK_NS,
            epoch_blocks=WHOLE_RUN,
        ),
        quorum=Quorum(initial_level=unit.level),
        adversaries=(attack,) if unit.byzantine else (),
        expect=(Safety(safety="held"),),
    )


def frame(cells: Sequence[DiagramCell]) -> pl.DataFrame:
    """Return one row per cell, with the probability, its interval and the limit in ppm."""
    rows = []
    for cell in cells:
        low, high = cell.interval_ppm
        expected = cell.theory
        rows.append(
            {
                "outcome": cell.outcome,
                "level": cell.level,
                "validators": cell.validators,
                "byzantine": cell.byzantine,
                "share_ppm": cell.byzantine * 1_000_000 // cell.validators,
                "line_ppm": int(line(cell.outcome, cell.level) * 1_000_000),
                "runs": cell.runs,
                "hits": cell.hits,
                "probability_ppm": cell.hits * 1_000_000 // cell.runs,
                "low_ppm": low,
                "high_ppm": high,
                "expected": int(expected.happens),
                "expected_by_line": int(expected.by_line),
                "near_line": int(expected.near),
            }
        )
    return pl.DataFrame(rows)
