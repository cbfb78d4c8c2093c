"""Start walks from the most promising positions, heal some of them, and replay what they find.

A violation counts only if an ordinary execution of the written schedule shows it too.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import cycle, islice
from random import Random
from typing import NamedTuple

from sim.protocol.rules import AuthorError
from sim.protocol.words import Certificate
from sim.search.explore.clockless.chains import ChainWalk
from sim.search.explore.clockless.dags import DagWalk
from sim.search.explore.clockless.replay import ClocklessNetwork, WalkReplay
from sim.search.explore.clockless.states import FROZEN_ROUND, Move, Transitions
from sim.search.explore.clockless.walk import Cast, Position, Taken, Walk, WalkStage
from sim.search.explore.coverage import RuleCoverage
from sim.search.explore.rounds.execution import ScheduleExecution
from sim.search.explore.rounds.forging import turns_of
from sim.search.explore.rounds.history import rival_phases
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import Schedule, Step
from sim.search.explore.rounds.script_rules import NamelessError
from sim.search.explore.rounds.watched import ERROR

_AFRESH = 0.12
"""The share of the walks that start from genesis."""
_HEALED = 0.5
"""The share of the walks with rotating leaders after which the network heals, and must commit."""
_MIXED_LEADERS = ("H", "BH", "HB", "HBBH", "BBHH", "BHHB", "BBHB", "BBBH")
"""Orders of honest and Byzantine leaders, besides a rotation and a liar that always leads."""
_POSITIONS_PER_STAGE = 12
_MOST_STAGES = 250
"""With `_POSITIONS_PER_STAGE`, this bounds the memory of an archive."""
_ROUNDS_PER_MOVE = (2, 8)
"""The lengths of the first timer that a replay tries, in rounds for each move of the walk."""
_DRAWS_PER_WORK = 6
"""So many drawn moves take about as long as one that is played."""


class Walked(NamedTuple):
    """The outcome of a walk. A violation comes with its schedule, and with what that needs."""

    work: int
    """The effort, in about the time that one validator takes for one round."""
    moves: int
    rival_phases: list[str]
    """The phases in which the votes allow certificates for two blocks of one view and height."""
    broke: str = ""
    schedule: Schedule = ()
    leaders: tuple[int, ...] = ()
    timer_rounds: int = 0


@dataclass(slots=True)
class _Shelf:
    """Some positions of one stage by their hashes, and the number of walks from them."""

    positions: dict[int, Position] = field(default_factory=dict)
    walks: int = 0


class _Archive:
    """The positions from which walks may go on."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._shelves: dict[WalkStage, _Shelf] = {}

    def add(self, stage: WalkStage, fingerprint: int, walk: Walk) -> None:
        """Keep the position of a walk, in place of another if its stage has enough."""
        if stage not in self._shelves and len(self._shelves) >= _MOST_STAGES:
            del self._shelves[min(self._shelves)]
        positions = self._shelves.setdefault(stage, _Shelf()).positions
        known = positions.get(fingerprint)
        if known is None and len(positions) >= _POSITIONS_PER_STAGE:
            # Long walks have told validators more, which leaves fewer ways to a fork.
            drawn = self._rng.sample(list(positions), 2)
            longest = max(drawn, key=lambda each: len(positions[each].trail))
            if len(walk.trail) > len(positions[longest].trail) and self._rng.random() < 0.7:
                return
            del positions[longest]
        if known is None or len(walk.trail) <= len(known.trail):
            positions[fingerprint] = walk.position()

    def draw(self, *, is_for_forks: bool) -> Position | None:
        """Return a position, of any stage, or for forks mostly of a tense one with few walks."""
        if not self._shelves:
            return None
        if not is_for_forks:
            shelf = self._rng.choice(list(self._shelves.values()))
            return self._rng.choice(list(shelf.positions.values()))
        weights = [
            2**stage.tension / (2 + each.walks) ** 2 for stage, each in self._shelves.items()
        ]
        (shelf,) = self._rng.choices(list(self._shelves.values()), weights)
        shelf.walks += 1
        return self._rng.choice(list(shelf.positions.values()))


class ClocklessSearch:
    """Plays walks on one network."""

    def __init__(self, network: ClocklessNetwork, rng: Random, coverage: RuleCoverage) -> None:
        self.network = network
        self._rng = rng
        self._transitions = Transitions(coverage)
        self._kind = ChainWalk if network.chained else DagWalk
        self._turn_of = turns_of(network)
        self._groups = [(casts, _Archive(rng)) for casts in _casts_of(network)]
        self._starts: dict[Cast, Position] = {}
        self._walks = 0

    def play(self) -> Walked:
        """Play the next walk."""
        rng = self._rng
        work_before = self._transitions.work
        casts, archive = self._groups[self._walks % len(self._groups)]
        self._walks += 1
        may_heal = not (casts[0].leaders or self.network.needs_clocks)
        heals = may_heal and rng.random() < (_HEALED if self.network.chained else _HEALED / 4)
        is_afresh = rng.random() < _AFRESH * (3 if heals or not self.network.chained else 1)
        start = None if is_afresh else archive.draw(is_for_forks=not heals)
        start = start or self._start(rng.choice(casts))
        walk = self._kind(rng, self.network, self._transitions, self._turn_of, start)
        for stage, fingerprint in islice(walk.stages(), rng.randint(1, 12) if heals else None):
            archive.add(stage, fingerprint, walk)
        broke, crashed = self._heal(walk) if heals and not walk.broke else (walk.broke, [])
        work = self._transitions.work - work_before + walk.draws // _DRAWS_PER_WORK
        rivals = rival_phases(Certificate(*each) for each in walk.signed.certified)
        walked = Walked(work, len(walk.trail), rivals)
        return self._replayed(walk, crashed, walked) if broke else walked

    def _start(self, cast: Cast) -> Position:
        if cast not in self._starts:
            network = self.network.arranged(cast.leaders)
            honest = [me for me in range(network.size) if me != cast.liar]
            manners = list(self._kind.manners)
            states = {me: self._transitions.start(network.node(me), manners) for me in honest}
            trail = tuple(Taken(me, Move(), state.posted, ()) for me, state in states.items())
            self._starts[cast] = Position(cast, states, trail)
        return self._starts[cast]

    def _heal(self, walk: Walk) -> tuple[str, list[int]]:
        """Let the network behave from the end of a walk. Return any violation, and who crashed."""
        network = self.network
        crashed = [] if walk.liar is None else [walk.liar]
        if not crashed and self._rng.random() < 0.7:
            crashed = self._rng.sample(network.fallible, network.tolerated)
        nodes = {me: self._transitions.copy(state.node) for me, state in walk.states.items()}
        steps = tuple(Step(FROZEN_ROUND, "down", (me,)) for me in crashed)
        execution = ScheduleExecution(network.size, nodes, steps, FROZEN_ROUND, FROZEN_ROUND)
        execution.chain = walk.chain
        execution.blocks_due = network.blocks_due
        broke = network.outcome(execution)
        self._transitions.work += execution.work
        return broke, crashed

    def _replayed(self, walk: Walk, crashed: list[int], walked: Walked) -> Walked:
        """Return the outcome of a walk with the violation that its schedule shows, if any."""
        leaders = walk.cast.leaders
        for rounds in _ROUNDS_PER_MOVE:
            timer_rounds = rounds * len(walk.trail)
            network = self.network.arranged(leaders, timer_rounds)
            try:
                replay = WalkReplay(network, walk.liar, walk.manners, walk.trail)
            except NamelessError:
                break
            schedule = replay.schedule(crashed)
            execution = network.execution(schedule)
            if walk.broke:
                # The leaders may be unfair, so no commit is due after the walk.
                broke = ""
                while not broke and execution.number <= replay.round:
                    broke = _play_round(execution)
            else:
                broke = network.outcome(execution)
            walked = walked._replace(work=walked.work + 2 * execution.work)
            if broke:
                return Walked(*walked[:3], broke, schedule, leaders, timer_rounds)
        return walked


def _play_round(execution: ScheduleExecution) -> str:
    """Play one round, and count an error in the protocol's code as a violation."""
    try:
        return execution.play_round()
    except AuthorError:
        return ERROR


def _casts_of(network: SmallNetwork) -> list[list[Cast]]:
    """Return the groups of casts that share an archive. The groups take turns."""
    size = network.size
    returning = [Cast(None, tuple(turn % period for turn in range(size))) for period in (2, 3)]
    if not (network.model.byzantine and network.tolerated):
        return [[Cast(None)], returning] if network.chained else [[Cast(None)]]
    early = [me for me in list(network.proposers.values())[:2] if me in network.fallible]
    rotating = [Cast(None), *map(Cast, [*network.fallible, *early])]
    if not network.chained:
        return [rotating]

    def cast(liar: int, pattern: str) -> Cast:
        others = cycle(me for me in range(size) if me != liar)
        turns = islice(cycle(pattern), size)
        return Cast(liar, tuple(liar if each == "B" else next(others) for each in turns))

    # Rules may go through messages in the order of their signers, so the liar is first or last.
    ends = network.fallible[0], network.fallible[-1]
    mixed = [cast(liar, pattern) for liar in ends for pattern in _MIXED_LEADERS]
    return [[cast(liar, "B") for liar in ends], rotating, mixed + returning]
