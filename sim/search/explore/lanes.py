"""The work of one processor core in a search: a lane, which takes turns among the strategies.

Turns are counted in simulated work and not in time, so a lane plays the same schedules in the same
order whenever it has the same seed and number.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache
from random import Random
from typing import Any, NamedTuple

from sim.engine.run import rare_collections
from sim.protocol.rules import AuthorError
from sim.search.explore.course import Course
from sim.search.explore.coverage import RuleCoverage, RuleSite
from sim.search.explore.guided import TimedSearch
from sim.search.explore.judging import is_real
from sim.search.explore.network import SmallNetwork
from sim.search.explore.schedule import Story, fault_count
from sim.search.explore.search import Explorer, can_copy, random_story
from sim.search.explore.watched import LIVELOCK
from sim.search.fuzz.generate import Die
from sim.world.chance import Chance

EXHAUSTIVE, RANDOM, TIMED, GUIDED = STRATEGIES = ("exhaustive", "random", "timed", "guided")
EXHAUSTIVE_VIEWS = 3
RANDOM_VIEWS, RANDOM_FAULTS = 6, 10
_SHARES = {RANDOM: 0.1, TIMED: 0.35, GUIDED: 0.55}
"""How the work that the exhaustive search leaves is divided."""
_MAIN_SIZE_SHARE = 7
"""The smallest network, and the smallest without a spare validator, get this many times the work
of each other one."""
_GROWTH = 25
"""About how much longer the exhaustive search takes with one more fault."""


@dataclass(frozen=True)
class ExploreRequest:
    """What to search. `protocol` has the YAML values of a scenario's section of that name."""

    protocol: Mapping[str, Any]
    sizes: tuple[int, ...]
    seed: int
    paced: bool
    strategies: tuple[str, ...]

    def network(self, size: int, views: int = RANDOM_VIEWS) -> SmallNetwork:
        return SmallNetwork(self.protocol, size, views, self.seed, paced=self.paced)


class FoundViolation(NamedTuple):
    """A violation, with the strategy that found it, and its network's size and views."""

    broke: str
    story: Story
    strategy: str
    size: int
    views: int = RANDOM_VIEWS


@dataclass
class Covered:
    """What one lane has covered so far."""

    schedules: Counter[tuple[str, int]] = field(default_factory=Counter)
    """The number of schedules that were completed, by strategy and size of the network."""
    faults: Counter[str] = field(default_factory=Counter)
    """The number of faults in those schedules, by strategy."""
    sieges: int = 0
    states: int = 0
    false_alarms: int = 0
    rotation_livelocks: Counter[int] = field(default_factory=Counter)
    """The livelocks that end with more honest leaders in a row, by size of the network."""
    complete: int = -1
    """The number of faults up to which the exhaustive search has tried all schedules."""
    unfired: tuple[RuleSite, ...] = ()
    cpu_s: float = 0.0
    finding: FoundViolation | None = None


class Lane:
    """Plays schedules for a request. Lanes with different numbers play different ones."""

    def __init__(self, request: ExploreRequest, number: int) -> None:
        self._request, self._number = request, number
        self._searches: dict[int, TimedSearch] = {}
        self._die = Die(Chance(request.seed, number).stream("explore"))
        smallest = request.network(request.sizes[0], 1)
        self.coverage = RuleCoverage(smallest.rules)
        self.covered = Covered(unfired=self.coverage.unfired)
        tight = [size for size in request.sizes if size % smallest.model.resilience == 1]
        main = (request.sizes[0], *tight[:1])
        self._shares = {
            (strategy, size): share * (_MAIN_SIZE_SHARE if size in main else 1)
            for strategy, share in _SHARES.items()
            for size in request.sizes
            if strategy in request.strategies
        }
        self._work = dict.fromkeys(self._shares, 0.0)

    def sample(self, stop: Callable[[], bool]) -> None:
        """Play drawn schedules until one shows a violation, or `stop` returns True."""
        with rare_collections():
            while self._work and self.covered.finding is None and not stop():
                turn = min(self._work, key=self._work.__getitem__)
                course = self._play(*turn)
                self._work[turn] += (1 + course.work) * course.size / self._shares[turn]
        self.covered.unfired = self.coverage.unfired
        self.covered.states = sum(search.states for search in self._searches.values())

    def _play(self, strategy: str, size: int) -> Course:
        if size not in self._searches:
            die = Random(f"{self._request.seed} {self._number} {size}")
            self._searches[size] = TimedSearch(self._request.network(size), die, self.coverage)
        search, covered = self._searches[size], self.covered
        network = search.network
        if strategy == RANDOM:
            course = network.course(random_story(self._die, network, RANDOM_FAULTS))
            self.coverage.watch([node.core for node in course.nodes.values()])
            broke = network.outcome(course)
        else:
            course, broke = search.guided() if strategy == GUIDED else search.afresh()
        story = tuple(sorted(course.story, key=lambda step: step.round))
        covered.schedules[strategy, size] += 1
        covered.faults[strategy] += fault_count(story)
        covered.sieges += course.siege is not None
        if broke and is_real(network, story, broke):
            covered.finding = FoundViolation(broke, story, strategy, size)
        elif broke == LIVELOCK:
            covered.rotation_livelocks[size] += 1
        elif broke:
            covered.false_alarms += 1
        return course

    def exhaust(self, seconds: float, stop: Callable[[], bool]) -> None:
        """Try all schedules of ever more faults, as long as the next number may fit the time."""
        size, end_s, took_s = self._request.sizes[0], time.monotonic() + seconds, 0.0
        network, covered = self._request.network(size, EXHAUSTIVE_VIEWS), self.covered
        if not can_copy(network):
            return
        explorer = Explorer(network, lambda _: stop() or time.monotonic() > end_s)
        found = explorer.found
        while not (found.broke or stop()) and time.monotonic() + _GROWTH * took_s < end_s:
            begun_s = time.monotonic()
            try:
                explorer.exhaust(found.complete + 1)
            except AuthorError:
                if self._work:
                    return  # The other strategies report such an error with its schedule.
                raise
            took_s = (time.monotonic() - begun_s) * (found.complete > 0)
            covered.complete = found.complete
            covered.schedules[EXHAUSTIVE, size] = found.healed
        covered.false_alarms += found.false_alarms
        if found.broke:
            covered.finding = FoundViolation(
                found.broke, found.story, EXHAUSTIVE, size, EXHAUSTIVE_VIEWS
            )


@cache
def _lanes() -> dict[int, Lane]:
    """Return the lanes of this worker process, which ends with the search."""
    return {}


def work(task: tuple[ExploreRequest, int, float]) -> Covered:
    """Go on with a lane in a worker process for some seconds, and return what it has covered."""
    request, number, seconds = task
    if number not in _lanes():
        _lanes()[number] = Lane(request, number)
    lane, end_s = _lanes()[number], time.monotonic() + seconds
    lane.sample(lambda: time.monotonic() > end_s)
    lane.covered.cpu_s = time.process_time()
    return lane.covered
