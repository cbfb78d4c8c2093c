"""A Byzantine validator that goes on attacking after the network has healed.

Every honest message then arrives within one round, so a protocol that is live must commit whatever
the attacker does. The attacker treats each phase in one fixed manner, view after view. If that
keeps the validators from committing once, it tends to do so for ever, which is a livelock.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import NamedTuple

from sim.protocol.hosting.replica import REPAIR
from sim.protocol.words import YES, Word
from sim.search.explore.falsehoods import Falsehoods, blank, inflated
from sim.search.explore.schedule import Step
from sim.search.explore.script_rules import (
    block_name,
    certificate_name,
    delay,
    drop,
    name_of,
    replace,
    send,
)
from sim.search.explore.sight import PROPOSAL, REPORT, VOTE, Said, Sight, Slot
from sim.search.explore.tactics import AdversaryPowers

_TEXTS = {
    "silent": "sends no {phase}",
    "only": "sends {phase} only to {target}",
    "all_but": "withholds {phase} from {target}",
    "slow": "sends {phase} to {target} at once, and to the rest {rounds} later",
    "late": "sends {phase} {rounds} late",
    "last_moment": "sends {phase} only to {target}, just before that validator's timer expires",
    "blank": "leaves what it knows out of {phase}",
    "inflated": "puts numbers that are far too high into {phase}",
    "stale": "makes the block of its {phase} skip its parent",
    "false": "puts the same kind of false value into each {phase}",
    "ahead": "sends {phase} for a later view too",
    "twin": "sends {target} a conflicting {phase}",
}
_ACTS = {
    PROPOSAL: (
        "silent",
        "silent",
        "silent",
        "only",
        "all_but",
        "slow",
        "late",
        "twin",
        "stale",
        "",
    ),
    VOTE: (
        "",
        "silent",
        "last_moment",
        "last_moment",
        "last_moment",
        "only",
        "slow",
        "late",
        "blank",
    ),
    REPORT: ("", "", "silent", "blank", "blank", "only", "ahead", "inflated", "false", "false"),
}
_OF_WORDS = ("last_moment", "blank", "ahead", "twin", "inflated", "stale", "false")
"""The manners that need false messages, which only protocols written as `Rules` can be sent."""
_BEST_KEPT = 8


class Manner(NamedTuple):
    """How the attacker treats one phase.

    The target is the validator that leads `turns` views after the view's proposer or, if `turns`
    is negative, the validator `-1 - turns` itself.
    """

    phase: str
    act: str
    turns: int
    rounds: int

    def __str__(self) -> str:
        later = {0: "the view's leader", 1: "the next leader"}
        target = later.get(self.turns, f"the leader of {self.turns} views later")
        return _TEXTS[self.act].format(
            phase=self.phase,
            target=-1 - self.turns if self.turns < 0 else target,
            rounds=f"{self.rounds} round{'s' if self.rounds > 1 else ''}",
        )


class Playbook:
    """Draws the manners of sieges, and varies those that have held a network up the longest.

    `roles` has the role of each phase. `has_rules` says that the protocol is written as `Rules`.
    """

    def __init__(self, die: Random, size: int, roles: dict[str, str], *, has_rules: bool) -> None:
        self._die, self._size = die, size
        self._acts = {
            phase: [act for act in _ACTS[role] if has_rules or act not in _OF_WORDS]
            for phase, role in roles.items()
        }
        self._best: list[tuple[int, tuple[Manner, ...]]] = []

    def draw(self) -> tuple[Manner, ...]:
        die, draw = self._die, self._die.random()
        if self._best and draw < 0.25:
            manners = {manner.phase: manner for manner in die.choice(self._best)[1]}
            changed = die.sample([*self._acts], die.randint(0, 1))
        else:
            manners = {phase: self._passive(phase) for phase in self._acts}
            changed = [*self._acts] if draw < 0.45 else die.sample([*self._acts], 1)
        for phase in changed:
            manners[phase] = self._manner(phase, die.choice(self._acts[phase]))
        votes = [phase for phase, acts in self._acts.items() if "last_moment" in acts]
        if votes and draw > 0.65:
            # Known livelocks hand a certificate to one validator, too late for it to tell others.
            manners = {phase: self._passive(phase) for phase in self._acts}
            phase = die.choice((votes[0], *votes))
            manners[phase] = self._manner(phase, "last_moment")
        return tuple(manner for manner in manners.values() if manner.act)

    def _manner(self, phase: str, act: str) -> Manner:
        die = self._die
        turns = die.choice((0, 0, 0, 0, 0, 1, 1, 2, self._size - 1, -1 - die.randrange(self._size)))
        return Manner(phase, act, turns, die.choice((1, 1, 2, 3, 8, 11)))

    def _passive(self, phase: str) -> Manner:
        """Draw a manner that helps nobody: silence or, in a report, a claim to know nothing."""
        is_report = "inflated" in self._acts[phase]
        return Manner(phase, "blank" if is_report and self._die.random() < 0.5 else "silent", 0, 1)

    def learn(self, siege: Siege) -> None:
        """Keep the manners of a siege that has ended, if they are among the best."""
        self._best = sorted([(siege.score, siege.manners), *self._best], key=lambda each: -each[0])
        del self._best[_BEST_KEPT:]


class Siege:
    """Turns the manners of validator `me` into script rules, round by round."""

    def __init__(self, sight: Sight, me: int, manners: tuple[Manner, ...]) -> None:
        self._sight, self._me, self.manners = sight, me, manners
        self.score = 0
        """Grows with the views that have passed, and most with certificates that few validators
        obtained."""
        self._manners = {manner.phase: manner for manner in manners}
        self._waiting: dict[str, Slot] = {}
        """For each phase, the newest slot in which a vote is kept for the last moment."""
        self._begun = False

    def steps(self) -> Iterator[Step]:
        sight, me = self._sight, self._me
        if not self._begun:
            self._begun = True
            for phase, act, _, rounds in self._manners.values():
                if act in ("silent", "last_moment"):
                    yield drop(sight.round, Slot(phase, -1, 0), [me], None)
                elif act == "late":
                    yield delay(sight.round, Slot(phase, -1, 0), [me], None, rounds)
        self.score += len(sight.entered) + 3 * sum(len(e.holders) == 1 for e in sight.formed)
        for said in sight.fresh:
            manner = self._manners.get(said.slot.phase)
            if manner is not None and manner.act == "last_moment" and said.role == VOTE:
                self._waiting[manner.phase] = said.slot
            elif manner is not None and said.by == me:
                yield from self._change(said, manner)
        for slot in list(self._waiting.values()):
            yield from self._at_the_last_moment(slot)

    def _change(self, said: Said, manner: Manner) -> Iterator[Step]:
        number, slot, me, word = self._sight.round, said.slot, self._me, said.message
        target = self._target(slot, manner)
        rest = [each for each in range(self._sight.size) if each != target]
        if manner.act in ("only", "all_but"):
            yield drop(number, slot, [me], rest if manner.act == "only" else [target])
        elif manner.act == "slow":
            yield delay(number, slot, [me], rest, manner.rounds)
        elif manner.act == "twin":
            yield replace(number, slot, me, [target], "twin")
        elif manner.act == "blank" and isinstance(word, Word):
            yield replace(number, slot, me, None, blank(word.holds, word.value), ())
        elif manner.act == "inflated":
            yield replace(number, slot, me, None, inflated(word.value, slot.view))
        elif manner.act == "false" and word.value != YES:
            liar = Falsehoods(
                Random(str(manner[1:])), self._sight, AdversaryPowers(1, (me,), 1, None)
            )
            yield replace(number, slot, me, None, liar.false_value(word.holds, word.value, slot))
        elif manner.act == "stale" and (parent := self._sight.blocks.get(word.value.parent)):
            votes = [e.slot for e in self._sight.certified if e.block == parent.parent]
            name = block_name(self._sight, parent.parent, "new block on")
            yield replace(number, slot, me, None, name, tuple(map(certificate_name, votes)))
        elif manner.act == "ahead":
            value = None if word.value == YES else name_of(self._sight, word.value)
            yield send(number, slot._replace(view=slot.view + manner.rounds), me, None, value)

    def _at_the_last_moment(self, slot: Slot) -> Iterator[Step]:
        """Add a vote for the most popular block, if the target's timer is about to expire."""
        sight = self._sight
        votes = [each for each in sight.said[slot].values() if each.role == VOTE]
        collector = votes[0].to
        target = self._target(slot, self._manners[slot.phase]) if collector is None else collector
        node = sight.nodes.get(target)
        if node is None or target == self._me:
            return
        dues = [due for name, (due, _) in node.timers.items() if name != REPAIR]
        if dues and max(dues) <= (sight.round + 1) * node.round_ns + node.ahead_ns:
            del self._waiting[slot.phase]
            blocks = [each.value for each in votes if each.by != self._me] or [votes[0].value]
            name = block_name(sight, max(blocks, key=blocks.count))
            yield send(sight.round, slot, self._me, [target], name)

    def _target(self, slot: Slot, manner: Manner) -> int:
        if manner.turns < 0:
            return -1 - manner.turns
        sight = self._sight
        core = sight.nodes[self._me].core
        if not sight.has_rules:
            return int(core.leader(slot.view + manner.turns))
        # How the rules count turns is unknown, so go on from the last proposer in the rotation.
        order = [core.electorate.leader(turn) for turn in range(sight.size)]
        for (height, view), proposer in reversed(sight.views.items()):
            if proposer is not None:
                since = slot.view - view if height == slot.height else 1
                return int(order[(order.index(proposer) + since + manner.turns) % sight.size])
        return int(order[manner.turns % sight.size])
