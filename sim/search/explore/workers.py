"""The work of one processor core in a search: a worker, which takes turns among the strategies.

Turns are counted in simulated work and not in time, so a worker plays the same schedules in the
same order whenever it has the same seed and number.
"""

from __future__ import annotations

import json
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from functools import lru_cache
from math import inf
from random import Random
from secrets import token_hex
from typing import Any, NamedTuple

from sim.engine.run import rare_collections
from sim.protocol.dag_rules import DagRules
from sim.protocol.rules import FaultModel
from sim.scenario.sections.script import Numbers, ScriptRule
from sim.search.draws import Rng
from sim.search.explore.branches import BranchCoverage, CodeGap
from sim.search.explore.clockless.replay import ClocklessNetwork
from sim.search.explore.clockless.search import ClocklessSearch
from sim.search.explore.counterexample.judging import breach, is_real
from sim.search.explore.coverage import RuleCoverage, RuleSite
from sim.search.explore.guided import TimedSearch
from sim.search.explore.held.search import HeldSearch
from sim.search.explore.near_misses.search import NearMissSearch
from sim.search.explore.random_faults import random_schedule
from sim.search.explore.rounds.execution import ScheduleExecution
from sim.search.explore.rounds.history import rival_phases
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import (
    ONGOING,
    SLOW,
    WITHHOLDS,
    Schedule,
    Step,
    fault_count,
    faulty_of,
    liars_of,
)
from sim.search.explore.rounds.shapes import MAIN, NetworkShape, simpler_shapes
from sim.search.explore.rounds.stakes import Changes, Weights
from sim.search.explore.rounds.watched import LIVELOCK, UNAVAILABLE
from sim.search.explore.tactics.ongoing_attack import Behaviour
from sim.world.chance import Chance

RANDOM = "random"
TIMED = "timed"
GUIDED = "guided"
NEAR_MISS = "near_miss"
HELD = "held"
CLOCKLESS = "clockless"
STRATEGIES = (RANDOM, TIMED, GUIDED, NEAR_MISS, HELD, CLOCKLESS)
_STEERED: dict[str, type[NearMissSearch | HeldSearch]] = {
    NEAR_MISS: NearMissSearch,
    HELD: HeldSearch,
}
"""The strategies that deliver each message themselves, and write their schedules afterwards."""
RANDOM_VIEWS = 6
RANDOM_FAULTS = 10
_SHARES = {RANDOM: 0.1, TIMED: 0.35, GUIDED: 0.55}
"""How these three strategies divide their work."""
_OF_DAGS = {NEAR_MISS: 0.25}
_OF_PIPELINES = {NEAR_MISS: 0.7, HELD: 0.9}
_OF_OTHER_CHAINS = {NEAR_MISS: 1.6, HELD: 0.2}
"""The work of the steered strategies as multiples of that work. Held messages matter most where
each block has a view of its own, because a commit then rests on several views."""
_CLOCKLESS = 1.3
"""The work of the clockless strategy, as a multiple of that work."""
_CLOCKLESS_ELSEWHERE = 0.5
"""The factor on the share of a network that does not get a main share, in that strategy."""
REPORT_EVERY_S = 0.5
"""The time between two reports of a worker."""
_COUNTERS = ("schedules", "faults", "rotation_livelocks", "weighted", "rival_certificates")
_SHRINKING_SCHEDULES = 300
"""The number of schedules in which simpler networks may show a violation again."""
_SHRINKING_WORKER = 1_000
"""Workers from this number on play other schedules than those that the search has tried in vain."""
_RECOMPILE_AFTER = (5, 50, 500)
"""The numbers of drawn schedules after which reached probes are removed. That takes some time."""


@dataclass(frozen=True)
class ExploreRequest:
    """What to search. `protocol` has the YAML values of a scenario's section of that name.

    `faults` and `views` replace the limits of the random strategy.
    """

    protocol: Mapping[str, Any]
    sizes: tuple[int, ...]
    seed: int
    paced: bool
    strategies: tuple[str, ...]
    faults: int | None = None
    views: int | None = None
    monitors: bool = False
    epoch_blocks: int | None = None
    shares: tuple[tuple[NetworkShape, float], ...] = ()
    """The networks of the drawn schedules, and their shares of the time. By default, the `sizes`
    have equal shares."""
    unused: tuple[str, ...] = ()
    """The keys of the given scenario that the search does not follow."""
    custom: Mapping[str, Any] | None = None
    """The sections of that scenario that have custom rules."""

    def network(self, shape: NetworkShape | int, views: int = RANDOM_VIEWS) -> ClocklessNetwork:
        """Return a network of a shape, or of a size with equal stakes."""
        options = (NetworkShape(shape) if isinstance(shape, int) else shape)._asdict()
        options |= {"monitors": self.monitors, "epoch_blocks": self.epoch_blocks}
        options |= {"paced": self.paced, "views": self.views or views, "seed": self.seed}
        return ClocklessNetwork(self.protocol, custom=self.custom, **options)

    def network_of(self, finding: FoundViolation) -> SmallNetwork:
        """Return the network on which the schedule of a finding shows its violation."""
        return self.network(finding.shape).arranged(finding.leaders, finding.timer_rounds)


class FoundViolation(NamedTuple):
    """A violation, with the strategy that found it, and the shape of its network."""

    broke: str
    schedule: Schedule
    strategy: str
    size: int
    is_shortened: bool = False
    weights: Weights = ()
    has_long_timers: bool = False
    changes: Changes = ()
    has_heavy_faulty: bool = False
    first_network: str = ""
    """The network in which the search first met the violation, if it is another."""
    has_short_rounds: bool = False
    has_batches: bool = False
    leaders: tuple[int, ...] = ()
    """The order of leaders, unless all validators take turns."""
    timer_rounds: int = 0
    """The length of the first timer, unless it follows from the shape."""

    @property
    def shape(self) -> NetworkShape:
        return NetworkShape(*(getattr(self, name) for name in NetworkShape._fields))

    def simpler_shapes(self, sizes: Sequence[int], model: FaultModel) -> dict[NetworkShape, float]:
        """Return the simpler networks that might show the violation too, with their shares."""
        if self.has_batches and (not self.schedule or self.broke == UNAVAILABLE):
            return {}
        return simpler_shapes(self.shape, sizes, model)


@dataclass
class WorkerCoverage:
    """What one worker has covered so far."""

    schedules: Counter[tuple[str, int]] = field(default_factory=Counter)
    """The number of schedules that were completed, by strategy and size of the network."""
    faults: Counter[str] = field(default_factory=Counter)
    """The number of faults in those schedules, by strategy."""
    weighted: Counter[Weights] = field(default_factory=Counter)
    """The number of those schedules that had unequal stakes."""
    ongoing_attacks: int = 0
    reconfigured: int = 0
    """The number of schedules in which the validator set changed."""
    slowed: int = 0
    """The number of schedules in which honest messages were late after the heal."""
    with_crashes: int = 0
    """The number of schedules with more than f validators that were Byzantine or had crashed."""
    with_batches: int = 0
    """The number of schedules that had transactions."""
    withholding: int = 0
    """The number of those in which a Byzantine validator withheld a batch."""
    rival_certificates: Counter[str] = field(default_factory=Counter)
    """The number of schedules with certificates for two blocks of a view and height, by phase."""
    states: int = 0
    moves: int = 0
    """The number of moves in the walks of the clockless strategy."""
    false_alarms: int = 0
    rotation_livelocks: Counter[int] = field(default_factory=Counter)
    """The livelocks that end with more honest leaders in a row, by size of the network."""
    unfired: tuple[RuleSite, ...] = ()
    gaps: tuple[CodeGap, ...] | None = None
    """The statements and branches of the protocol that have not run, or None if that is unknown."""
    why_no_gaps: str = ""
    """Why that is unknown."""
    cpu_s: float = 0.0
    finding: FoundViolation | None = None

    def plain(self) -> dict[str, Any]:
        """Return the fields as JSON values, from which `of` makes them again."""
        counters = {name: list(getattr(self, name).items()) for name in _COUNTERS}
        finding = json.loads(json.dumps(self.finding, default=asdict))
        return vars(self) | counters | {"finding": finding}

    @classmethod
    def of(cls, plain: Mapping[str, Any]) -> WorkerCoverage:
        """Rebuild a worker's progress from the JSON values that `plain` returned."""
        values = {name: _from_json(value) for name, value in plain.items()}
        values.update({name: Counter(dict(values.get(name, ()))) for name in _COUNTERS})
        covered = cls(**values)
        covered.unfired = tuple(RuleSite(*site) for site in covered.unfired)
        covered.gaps = covered.gaps and tuple(CodeGap(*each) for each in covered.gaps)
        if covered.finding is not None:
            broke, steps, *rest = values["finding"]
            covered.finding = FoundViolation(broke, tuple(_step(*each) for each in steps), *rest)
        return covered


def _from_json(value: Any) -> Any:
    """Return a JSON value with tuples for its lists, and with the parts of script rules."""
    if isinstance(value, dict):
        kind = ScriptRule if "does" in value else Numbers
        return kind(**{name: _from_json(each) for name, each in value.items()})
    return tuple(map(_from_json, value)) if isinstance(value, list | tuple) else value


def _step(number: int, kind: str, nodes: tuple[int, ...], detail: Any) -> Step:
    detail = tuple(Behaviour(*each) for each in detail) if kind == ONGOING else detail
    return Step(number, kind, nodes, detail)


def applies(strategy: str, network: SmallNetwork) -> bool:
    """Return whether a strategy can search a protocol."""
    if strategy not in (*_STEERED, CLOCKLESS):
        return True
    if not network.has_rules or network.most_delay is not None:
        return False
    is_walked_dag = strategy == CLOCKLESS and isinstance(network.rules, DagRules)
    return network.chained or strategy == NEAR_MISS or is_walked_dag


def _shares_of(
    request: ExploreRequest, smallest: SmallNetwork
) -> dict[tuple[str, NetworkShape], float]:
    """Return the share of the work for each strategy and network, in the order of first turns."""
    networks = dict(request.shares) or {NetworkShape(size): MAIN for size in request.sizes}
    # A network with batches begins with a run without faults, which comes before all others.
    shapes = sorted(networks, key=lambda shape: not shape.has_batches)
    shares = {
        (strategy, shape): share * networks[shape]
        for strategy, share in _SHARES.items()
        for shape in shapes
        if strategy in request.strategies
    }
    main = [each for each in shapes if networks[each] >= MAIN / 2 and not each.changes]
    of_chains = _OF_PIPELINES if smallest.has_view_per_block else _OF_OTHER_CHAINS
    for strategy, multiple in (of_chains if smallest.chained else _OF_DAGS).items():
        if strategy in request.strategies and applies(strategy, smallest):
            share = multiple * sum(networks.values())
            for shape in main:
                shares[strategy, shape._replace(has_short_rounds=True)] = share / len(main)
    if CLOCKLESS in request.strategies and applies(CLOCKLESS, smallest):
        walked = {
            shape: share * (1 if share >= MAIN / 2 else _CLOCKLESS_ELSEWHERE)
            for shape, share in networks.items()
            if not (shape.changes or shape.has_batches or shape.has_long_timers)
            and (share >= MAIN / 2 or shape.size <= request.sizes[0] + 2)
        }
        scale = _CLOCKLESS * sum(networks.values()) / sum(walked.values())
        shares |= {(CLOCKLESS, shape): scale * share for shape, share in walked.items()}
    return shares


class Worker:
    """Plays schedules for a request. Workers with different numbers play different ones."""

    def __init__(self, request: ExploreRequest, number: int) -> None:
        self._request = request
        self._number = number
        self._searches: dict[NetworkShape, TimedSearch] = {}
        self._steered: dict[tuple[str, NetworkShape], NearMissSearch | HeldSearch] = {}
        self._clockless: dict[NetworkShape, ClocklessSearch] = {}
        self._rng = Rng(Chance(request.seed, number).stream("explore"))
        smallest = request.network(request.sizes[0], 1)
        self.coverage = RuleCoverage(smallest.rules)
        self.branches = BranchCoverage(type(smallest.rules) if smallest.has_rules else None)
        self.covered = WorkerCoverage()
        self.note_coverage()
        self._shares = _shares_of(request, smallest)
        self.drawn = 0
        self._work = dict.fromkeys(self._shares, 0.0)

    def sample(self, stop: Callable[[], bool], most: float = inf) -> None:
        """Play at `most` so many drawn schedules, until one shows a violation or `stop` is True."""
        with rare_collections(), self.branches.probing():
            while self._work and self.covered.finding is None and most > 0 and not stop():
                most -= 1
                turn = min(self._work, key=self._work.__getitem__)
                strategy, shape = turn
                if strategy == CLOCKLESS:
                    work = self._walk(shape)
                else:
                    work = self._steer(*turn) if strategy in _STEERED else self._play(*turn).work
                self._work[turn] += (1 + work) * shape.size / self._shares[turn]
                self.drawn += 1
                if self.drawn in _RECOMPILE_AFTER:
                    self.branches.drop_reached_probes()
        self.note_coverage()
        self.covered.states = sum(search.states for search in self._searches.values())

    def note_coverage(self) -> None:
        """Bring the rules, statements and branches in `covered` up to date."""
        self.covered.unfired = self.coverage.unfired_sites
        self.covered.gaps = self.branches.gaps
        self.covered.why_no_gaps = self.branches.why_unknown

    def _play(self, strategy: str, shape: NetworkShape) -> ScheduleExecution:
        is_first = shape not in self._searches
        if is_first:
            means = self._request.network(shape), self._rng_of(shape), self.coverage
            self._searches[shape] = TimedSearch(*means)
        search = self._searches[shape]
        network = search.network
        is_plain = is_first and shape.has_batches
        if strategy == RANDOM or is_plain:
            most = RANDOM_FAULTS if self._request.faults is None else self._request.faults
            drawn = () if is_plain else random_schedule(self._rng, network, most)
            execution = network.execution(drawn)
            self.coverage.watch([node.core for node in execution.nodes.values()])
            broke = network.outcome(execution) or breach(network, drawn)
        else:
            execution, broke = search.run_guided() if strategy == GUIDED else search.afresh()
        schedule = tuple(sorted(execution.schedule, key=lambda step: step.round))
        if shape.changes:
            self.covered.reconfigured += len(execution.chain) >= shape.changes[0][0] - 1
        self.covered.ongoing_attacks += execution.ongoing is not None
        # Under a synchrony bound, quorums need not share an honest validator.
        if execution.history is not None and network.most_delay is None:
            formed = (each.certificate for each in execution.history.certified)
            self.covered.rival_certificates.update(rival_phases(formed))
        self._count(strategy, network, schedule, broke)
        return execution

    def _steer(self, strategy: str, shape: NetworkShape) -> int:
        """Play one schedule of a strategy that delivers each message itself; return its work."""
        if (strategy, shape) not in self._steered:
            means = self._request.network(shape), self._rng_of(shape), self.coverage
            self._steered[strategy, shape] = _STEERED[strategy](*means)
        search = self._steered[strategy, shape]
        played = search.play()
        self.covered.rival_certificates.update(played.rival_phases)
        self._count(strategy, search.network, played.schedule, played.broke)
        return played.work

    def _walk(self, shape: NetworkShape) -> int:
        """Play one walk of the clockless strategy, and return its work."""
        if shape not in self._clockless:
            means = self._request.network(shape), self._rng_of(shape), self.coverage
            self._clockless[shape] = ClocklessSearch(*means)
        search = self._clockless[shape]
        walked = search.play()
        network = search.network.arranged(walked.leaders, walked.timer_rounds)
        covered = self.covered
        covered.rival_certificates.update(walked.rival_phases)
        covered.moves += walked.moves
        self._count(CLOCKLESS, network, walked.schedule, walked.broke)
        if covered.finding is not None:
            covered.finding = covered.finding._replace(
                leaders=walked.leaders, timer_rounds=walked.timer_rounds
            )
        return walked.work

    def _rng_of(self, shape: NetworkShape) -> Random:
        name = tuple(shape[:5]) if any(shape[2:]) else shape.weights or shape.size
        return Random(f"{self._request.seed} {self._number} {name!r}")

    def _count(self, strategy: str, network: SmallNetwork, schedule: Schedule, broke: str) -> None:
        """Count a schedule that has been played, and keep its violation if that is real."""
        covered = self.covered
        shape = network.shape
        size = shape.size
        self.branches.check(type(network.rules))
        covered.schedules[strategy, size] += 1
        covered.faults[strategy] += fault_count(schedule)
        if shape.weights and not shape.changes:
            covered.weighted[shape.weights] += 1
        covered.with_batches += shape.has_batches
        covered.withholding += any(step.kind == WITHHOLDS for step in schedule)
        covered.slowed += any(step.kind == SLOW for step in schedule)
        covered.with_crashes += len({*faulty_of(schedule), *liars_of(schedule)}) > network.tolerated
        if broke and is_real(network, schedule, broke):
            covered.finding = FoundViolation(broke, schedule, strategy, **shape._asdict())
        elif broke == LIVELOCK:
            covered.rotation_livelocks[size] += 1
        elif broke:
            covered.false_alarms += 1


def in_simplest_network(
    request: ExploreRequest, finding: FoundViolation, stop: Callable[[], bool]
) -> FoundViolation:
    """Return the same kind of violation among fewer validators, if a short search finds one."""
    first = finding
    model = request.network(request.sizes[0], 1).model
    while shares := (*finding.simpler_shapes(request.sizes, model).items(),):
        simpler = replace(request, shares=shares, strategies=(TIMED, GUIDED))
        worker = Worker(simpler, _SHRINKING_WORKER + finding.size)
        covered = worker.covered
        worker.sample(stop, _SHRINKING_SCHEDULES)
        if covered.finding is None or covered.finding.broke != first.broke:
            break
        finding = covered.finding._replace(strategy=first.strategy, first_network=str(first.shape))
    return finding


@dataclass(frozen=True)
class ExploreTask:
    """One worker of one search. A process that gets the task again goes on with that worker."""

    request: ExploreRequest = field(compare=False)
    number: int
    token: str = field(default_factory=token_hex)


@lru_cache(maxsize=4)
def _worker_of(task: ExploreTask) -> Worker:
    """Return the worker of a task. Few are kept, because a cluster's process outlives a search."""
    return Worker(task.request, task.number)


def go_on(task: ExploreTask) -> WorkerCoverage:
    """Go on with a worker in another process for a moment, and return what it has covered."""
    began_s = time.process_time()
    end_s = time.monotonic() + REPORT_EVERY_S
    worker = _worker_of(task)
    worker.sample(lambda: time.monotonic() > end_s)
    worker.covered.cpu_s += time.process_time() - began_s
    return worker.covered
