"""Play schedules that are timed by events, and continue those that reach new states.

A state here is a summary: which blocks on which branches have votes, a certificate or a commit, and
how many validators know of it. A fork needs several unlikely moves in a row. Going on from the
states in which the branches have overtaken each other most often, the search needs the sum of the
attempts for each move, and no longer their product.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator
from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple

from sim.search.explore.coverage import RuleCoverage
from sim.search.explore.rounds.execution import NO_GOAL, ScheduleExecution
from sim.search.explore.rounds.history import PROPOSAL, REPORT, VOTE, History, Support
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import STABLE, Schedule, Step
from sim.search.explore.tactics.adversary import Adversary, opening
from sim.search.explore.tactics.ongoing_attack import BehaviourPool

# How far a branch has come. It is confirmed with certificates of two phases or views.
_VOTED = 1
_CERTIFIED = 2
_CONFIRMED = 3
_FINAL = 4

_ROLES = (PROPOSAL, VOTE, REPORT)
_MOST_STATES = 200_000
Stage = tuple[int, ...]
"""How far each of the rival branches came before another took over, in the order of time."""


class Start(NamedTuple):
    """A state to go on from: a round, and the steps before it."""

    round: int
    schedule: Schedule
    settled: int = NO_GOAL
    """The height of the chain above which branches compete in this state, if any do."""
    cost: int = 0
    """Lower for states that are more promising, and cheaper to reach again."""


@dataclass(slots=True)
class _Bucket:
    """The states of one kind of stage."""

    tension: float
    states: list[int] = field(default_factory=list)
    work: int = 0
    """The rounds of single validators that were spent on going on from these states."""


class TimedSearch:
    """Plays schedules on one network, and keeps the new states that they reach."""

    def __init__(self, network: SmallNetwork, rng: Random, coverage: RuleCoverage) -> None:
        self.network = network
        self._rng = rng
        self._coverage = coverage
        self._pool = BehaviourPool(rng, network.size, network.roles, has_rules=network.has_rules)
        self._buckets: dict[Stage, _Bucket] = {}
        self._starts: dict[int, Start] = {}
        """The shortest known schedule to each state, by the state's hash."""
        self._tried = Counter[int]()

    @property
    def states(self) -> int:
        return len(self._starts)

    def afresh(self) -> tuple[ScheduleExecution, str]:
        """Play a new schedule. Return it, and its violation or ""."""
        rng = self._rng
        # An attack from the first round on seldom lets the chain reach a change of validators.
        is_early = not self.network.shape.changes and rng.random() < 0.5
        start = 1 if is_early else rng.randint(1, self.network.last_fault)
        return self._play(Start(start, opening(rng, self.network)), rng.choice((1, 2, 2, 3, 4, 7)))

    def run_guided(self) -> tuple[ScheduleExecution, str]:
        """Go on from a state that an earlier schedule has reached, preferring tense ones."""
        if not self._buckets:
            return self.afresh()
        rng = self._rng
        buckets = list(self._buckets.values())
        bucket = rng.choices(buckets, [each.tension / (1_000 + each.work) for each in buckets])[0]
        state = min(
            rng.choices(bucket.states, k=4),
            key=lambda each: self._starts[each].cost * (2 + self._tried[each]),
        )
        self._tried[state] += 1
        execution, broke = self._play(self._starts[state], rng.choice((-1, 0, 0, 1, 1, 2, 3)))
        bucket.work += execution.work
        return execution, broke

    def _play(self, start: Start, views: int) -> tuple[ScheduleExecution, str]:
        execution = self.network.execution(start.schedule, is_open=True)
        self._coverage.watch([node.core for node in execution.nodes.values()])
        adversary = Adversary(self._rng, self.network, self._pool, execution, start.round, views)

        is_thorough = self._rng.random() < 0.25

        def steps() -> Iterator[Step]:
            history = execution.history
            assert history is not None
            if history.round > start.round and history.opened and not adversary.is_over:
                self._note(execution, history)
            # Most attempts fail, and it is better to try again than to watch the network recover.
            if not is_thorough and _settled_height(execution, self.network) > start.settled:
                execution.abandon()
                return iter(())
            return adversary.steps()

        execution.adversary = steps
        broke = self.network.outcome(execution)
        if execution.healed == NO_GOAL:
            # The attack was still going on, and a replay must not heal the network earlier.
            execution.schedule.append(Step(execution.number + 1, STABLE))
        if execution.ongoing is not None and not broke:
            self._pool.learn(execution.ongoing)
        return execution, broke

    def _note(self, execution: ScheduleExecution, history: History) -> None:
        """Keep the state before the faults of this round, if it is new."""
        stage, details = _summary(execution, history, self.network)
        state = hash((stage, details))
        known = self._starts.get(state)
        if not stage or (known is None and len(self._starts) >= _MOST_STATES):
            return
        if known is None:
            kind = _kind_of(stage)
            self._buckets.setdefault(kind, _Bucket(_tension(kind))).states.append(state)
        # A certificate that many validators hold is of little use to the adversary.
        recent = [each for each in history.certified[-4:] if each.block not in execution.chain[:-1]]
        public = sum(len(each.holders) > self.network.tolerated + 1 for each in recent)
        cost = (5 + history.round + len(execution.schedule)) * (1 + public)
        settled = _settled_height(execution, self.network) if len(stage) > 1 else NO_GOAL
        if known is None or cost <= known.cost:
            self._starts[state] = Start(history.round, tuple(execution.schedule), settled, cost)


def _kind_of(stage: Stage) -> Stage:
    """Return a stage without the early branches that had only votes, unless they were all."""
    *before, last = (_CERTIFIED if level == _CONFIRMED else level for level in stage)
    return (*([level for level in before if level > _VOTED] or before), last)


def _tension(stage: Stage) -> float:
    """Return the weight of a stage, which grows with the rivalry between its branches."""
    if stage == (_FINAL,):
        return 8  # A Byzantine leader may need no rival branch to undo a commit that few know of.
    weight = 2.0 ** min(3, len(stage)) * (2 if max(stage[:-1], default=0) > _VOTED else 1)
    if _FINAL in stage and len(stage) > 1:
        # A rival that gains votes after a commit is the last step before a fork.
        weight *= 2 if stage[-1] == _FINAL else 4
    return weight


def _settled_height(execution: ScheduleExecution, network: SmallNetwork) -> int:
    """Return the height that more than f honest validators have committed, which ends a rivalry."""
    lengths = sorted(len(node.chain) for node in execution.nodes.values() if not node.liar)
    return lengths[-1 - min(network.tolerated, len(lengths) - 1)]


def _summary(
    execution: ScheduleExecution, history: History, network: SmallNetwork
) -> tuple[Stage, Hashable]:
    """Return the stage of a schedule, and the details that tell its states apart."""
    honest = {me: node for me, node in execution.nodes.items() if not node.liar}
    lengths = sorted(len(node.chain) for node in honest.values())
    lags = tuple(min(3, length - lengths[0]) for length in lengths)
    liars = len(execution.nodes) - len(honest)
    if not network.chained:
        recent = [*history.blocks.values()][-2 * history.size :]
        return (1 + bool(lags[-1]),), (lags, liars, *[len(block.others) for block in recent])
    height = _settled_height(execution, network)
    settled = execution.chain[:height]
    final = execution.chain[height:]
    runs: list[list[Support]] = []
    details: list[Hashable] = []
    tip = b""
    for each in history.support.values():
        voters = sum(me in honest for me in each.voters)
        block = each.block
        if voters and block not in settled and _is_open(history, block, settled):
            block = final[0] if final and history.extends(block, final[0]) else block
            if not (runs and (history.extends(block, tip) or history.extends(tip, block))):
                runs.append([])
            tip = block
            runs[-1].append(each)
            details.append((len(runs), voters, sum(me in honest for me in each.holders)))
    levels = [_VOTED + min(2, sum(e.certificate is not None for e in run)) for run in runs]
    decisive = [at for at, run in enumerate(runs) if any(each.block in final for each in run)]
    if decisive:
        levels[max(decisive, key=lambda at: (levels[at] > _VOTED, at))] = _FINAL
    # Any number of branches in a row that have only votes count as two.
    stage = [x for at, x in enumerate(levels) if levels[at : at + 3] != [_VOTED] * 3]
    roles = tuple(_ROLES.index(sent.role) for sent in history.opened)
    # A false report can quote a certificate of an earlier height only if there is one.
    has_past = network.has_claims and bool(liars and height)
    return tuple(stage[-4:]), (len(final), liars, roles, has_past, *details[-5:])


def _is_open(history: History, block: bytes, settled: tuple[bytes, ...]) -> bool:
    """Return whether a block extends the chain that all honest validators have committed."""
    return not settled or history.extends(block, settled[-1])
