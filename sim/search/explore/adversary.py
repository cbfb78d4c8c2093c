"""An adversary that draws a schedule while it is played, from a few tactics that it picks first.

A schedule has three parts: a calm start, an attack of some views, and the healed network, in which
a faulty validator may crash or go on attacking.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from sim.scenario.sections.script import ScriptRule
from sim.search.explore.course import Course
from sim.search.explore.falsehoods import Falsehoods, Habits
from sim.search.explore.network import SmallNetwork
from sim.search.explore.rewrites import Perjury, Takeover
from sim.search.explore.schedule import BYZANTINE, LIFT, RULE, SIEGE, STABLE, Step, Story, liars_of
from sim.search.explore.script_rules import send
from sim.search.explore.siege import Playbook
from sim.search.explore.sight import VOTE, Sight
from sim.search.explore.synchrony import Staggering
from sim.search.explore.tactics import (
    RETRANSMISSION,
    AdversaryPowers,
    Deliveries,
    Partitions,
    Restarts,
    Tactic,
    TwinsTactic,
    Whispers,
)

_MOST_STEPS = 60
_MOST_TIMERS = 60
"""The longest attack, in multiples of the protocol's first timer."""


def opening(die: Random, network: SmallNetwork) -> Story:
    """Draw the first steps of a schedule, which say who is Byzantine and who has a twin."""
    if not (network.model.byzantine and network.tolerated):
        return ()
    # Within a synchrony bound, the network alone can do little.
    if network.most_delay is None and die.random() < 0.35:
        return ()
    liars = die.sample(range(network.size), network.tolerated)
    if network.first_leader not in liars and die.random() < 0.2:
        liars[0] = network.first_leader
    story = tuple(Step(1, BYZANTINE, (me,)) for me in liars)
    if die.random() < 0.2:
        # A twin starts from genesis, so it must be there from the start to keep up.
        sight = Sight(dict(enumerate(network.nodes())))
        story += tuple(TwinsTactic(die, sight, _powers(network, tuple(liars))).divided(1))
    return story


def _powers(network: SmallNetwork, liars: tuple[int, ...]) -> AdversaryPowers:
    return AdversaryPowers(network.tolerated, liars, network.timer_rounds, network.most_delay)


class Adversary:
    """Adds steps to a course from round `start` on, and ends the attack after some `views`."""

    def __init__(
        self,
        die: Random,
        network: SmallNetwork,
        playbook: Playbook,
        course: Course,
        start: int,
        views: float,
    ) -> None:
        self._die, self._network, self._course = die, network, course
        self._playbook, self._start, self._views = playbook, start, views
        self._sight = course.sight = Sight(course.nodes)
        self._liars = liars_of(course.story)
        self._tactics: list[Tactic] = []
        self._height = self._lifted = 0
        self._seen: set[int] = set()
        self._haste = die.choice((0, 0, 0.1, 1))
        """The probability per round of cutting off those who alone have committed."""
        self._cut_off = self._has_votes = self.is_over = False

    def steps(self) -> Iterator[Step]:
        sight, course, timer = self._sight, self._course, self._network.timer_rounds
        if sight.round < self._start or self.is_over:
            return
        if sight.round == self._start:
            self._height = len(course.chain)
            self._seen = {view for _, view in [*sight.views][-1:]}
            self._begin()
        if any(view not in self._seen for _, view in sight.entered):
            # A view in which nobody has voted offers little, and so does one round of a DAG.
            self._views -= 1 if self._has_votes else 0.25
            self._seen, self._has_votes = {view for _, view in sight.entered}, False
        self._has_votes |= self._network.chained and any(s.role == VOTE for s in sight.fresh)
        ahead = self._ahead()
        if (
            ahead
            and not self._cut_off
            and self._die.random() < (0.7 if self._views < 0 else self._haste)
        ):
            yield from self._cut_off_from_the_rest(ahead)
        if (
            self._views < 0
            or (self._cut_off and not ahead)
            or len(course.chain) > self._height + (3 if self._network.chained else 8 * sight.size)
            or sight.round > min(sight.last_news + 11 * timer, _MOST_TIMERS * timer)
            or len(course.story) > _MOST_STEPS
        ):
            self.is_over = True
            yield from self._end(sight.round + 1)
            return
        for tactic in self._tactics:
            yield from tactic.steps()
        if sight.round > max(sight.last_news, self._lifted) + 4 * timer + 1:
            yield from self._lift()

    def _lift(self) -> Iterator[Step]:
        """Cancel the newest `drop` rules, since a protocol may wait for their messages for ever."""
        lost: dict[ScriptRule, None] = {}
        for _, kind, _, rule in self._course.story:
            if kind == RULE and rule.does == "drop":
                lost[rule] = None
            elif kind == LIFT:
                lost.pop(rule, None)
        newest = [*lost][0 if self._cut_off else -2 :]
        self._lifted = self._sight.round
        for rule in lost:
            if rule in newest or rule.phase == (RETRANSMISSION.phase,):
                yield Step(self._lifted, LIFT, (), rule)

    def _ahead(self) -> tuple[int, ...]:
        """Return the validators that alone have committed a block, if the rest can do without."""
        nodes, height = self._course.nodes, len(self._course.chain)
        ahead = tuple(me for me, node in nodes.items() if len(node.chain) == height > 0)
        is_few = len(ahead) <= self._network.tolerated and self._network.most_delay is None
        return ahead if is_few else ()

    def _cut_off_from_the_rest(self, ahead: tuple[int, ...]) -> Iterator[Step]:
        """Begin the last move of every fork: the rest go on, and do not learn of a commit."""
        die, sight, network = self._die, self._sight, self._network
        self._cut_off, self._views = True, die.choice((2, 3, 5))
        self._tactics = [each for each in self._tactics if isinstance(each, Falsehoods)]
        final = self._course.chain[-1]
        has_rival = any(
            not (sight.extends(final, each.block) or sight.extends(each.block, final))
            for each in sight.certified[-4:]
        )
        may_take_over = self._liars and network.has_rules and network.chained
        powers, probability = _powers(network, self._liars), 0.15 if has_rival else 0.6
        if may_take_over and die.random() < probability:
            self._tactics, self._views = [Takeover(die, sight, powers, final)], network.size + 1
        elif may_take_over and network.has_claims and die.random() < probability:
            self._tactics = [Perjury(die, sight, powers)]
        yield Step(sight.round, "apart", ahead)
        if sight.certified and self._tactics and network.chained:
            # If its vote has not reached the rest, a liar can deny them the deciding quorum.
            slot = sight.certified[-1].slot
            yield from (send(sight.round, slot, me, None, "nil") for me in self._liars)
        if network.forgets and die.random() < 0.5:
            yield from (Step(sight.round + 1, "restart", (me,)) for me in range(network.size))

    def _begin(self) -> None:
        """Pick the tactics that the protocol's fault model allows."""
        die, network, kinds = self._die, self._network, list[type[Tactic]]()
        is_bounded, draw = network.most_delay is not None, die.random()
        if is_bounded or draw < (0.65 if network.chained else 0.9):
            kinds.append(Deliveries if network.chained else Whispers)
        if not is_bounded and draw > (0.6 if network.chained else 0.85):
            kinds.append(Partitions)
        if not is_bounded and die.random() < (0.5 if network.forgets else 0.08):
            kinds.append(Restarts)
        if any(step.kind == "twin" for step in self._course.story):
            kinds = [
                TwinsTactic,
                *(each for each in kinds if each is not Partitions and die.random() < 0.5),
            ]
        elif self._liars:
            kinds.append(Falsehoods if network.has_rules and die.random() < 0.88 else Habits)
            if is_bounded and network.chained and die.random() < 0.4:
                kinds = [Staggering]
        powers = _powers(network, self._liars)
        self._tactics = [kind(die, self._sight, powers) for kind in kinds]

    def _end(self, number: int) -> Iterator[Step]:
        """Heal the network, and decide what the faulty validators do from then on."""
        die, network, draw = self._die, self._network, self._die.random()
        yield Step(number, STABLE)
        if self._liars and draw < (0.5 if self._sight.secret(network.tolerated) else 0.25):
            yield Step(number, SIEGE, self._liars[:1], self._playbook.draw())
            yield from (Step(number, "down", (me,)) for me in self._liars[1:])
            if die.random() < 0.5:
                yield Step(number, "oldest_first")
        elif draw < 0.85:
            faulty = self._liars or die.sample(range(network.size), network.tolerated)
            yield from (Step(number, "down", (me,)) for me in sorted(faulty))
