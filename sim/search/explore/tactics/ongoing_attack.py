"""A Byzantine validator that goes on attacking after the network has healed.

Every honest message then arrives within one round, so a protocol that is live must commit whatever
the attacker does. The attacker treats each phase in one fixed way, view after view. If that
keeps the validators from committing once, it tends to do so for ever, which is a livelock.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from random import Random
from typing import NamedTuple

from sim.protocol.hosting.replica import REPAIR
from sim.protocol.words import YES, Word
from sim.search.explore.rounds.history import PROPOSAL, REPORT, VOTE, History, SentMessage, Slot
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import (
    block_name,
    certificate_name,
    delay,
    drop,
    name_of,
    replace,
    send,
)
from sim.search.explore.tactics.falsehoods import Falsehoods, blank, inflate_views
from sim.search.explore.tactics.tactics import AdversaryPowers

_TEXTS = {
    "silent": "sends no {phase}",
    "only": "sends {phase} only to {target}",
    "afterwards": "sends {phase} only to {target}, after all have timed out",
    "all_but": "withholds {phase} from {target}",
    "slow": "sends {phase} to {target} at once, and to the rest {rounds} later",
    "late": "sends {phase} {rounds} late",
    "last_moment": "sends {phase} only to {target}, just before that validator's timer expires",
    "blank": "omits what it knows from {phase}",
    "inflated": "inflates the numbers in {phase}",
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
_NEED_FORGERY = ("last_moment", "blank", "ahead", "twin", "inflated", "stale", "false")
"""The behaviours that need false messages, which only protocols written as `Rules` can be sent."""
_BEST_KEPT = 8
_AT_THE_LAST_MOMENT = 0.35
_BLUFFING = 0.12
"""The shares of the attacks that only vote at the last moment, and that only send reports."""


class Behaviour(NamedTuple):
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
        target = later.get(self.turns, f"the leader {self.turns} views ahead")
        return _TEXTS[self.act].format(
            phase=self.phase,
            target=-1 - self.turns if self.turns < 0 else target,
            rounds=f"{self.rounds} round{'s' if self.rounds > 1 else ''}",
        )


class BehaviourPool:
    """Draws an attacker's behaviours, and varies those that have held a network up the longest.

    `roles` has the role of each phase. `has_rules` says that the protocol is written as `Rules`.
    """

    def __init__(self, rng: Random, size: int, roles: dict[str, str], *, has_rules: bool) -> None:
        self._rng = rng
        self._size = size
        self._acts = {
            phase: [act for act in _ACTS[role] if has_rules or act not in _NEED_FORGERY]
            for phase, role in roles.items()
        }
        self._best: list[tuple[int, tuple[Behaviour, ...]]] = []

    def draw(self, claims: Collection[str]) -> tuple[Behaviour, ...]:
        """Draw behaviours. `claims` are the phases whose messages have fields."""
        rng = self._rng
        draw = self._rng.random()
        if self._best and draw < 0.25:
            behaviours = {behaviour.phase: behaviour for behaviour in rng.choice(self._best)[1]}
            changed = rng.sample([*self._acts], rng.randint(0, 1))
        else:
            behaviours = {phase: self._passive(phase) for phase in self._acts}
            changed = [*self._acts] if draw < 0.45 else rng.sample([*self._acts], 1)
        for phase in changed:
            behaviours[phase] = self._behaviour(phase, rng.choice(self._acts[phase]))
        votes = [phase for phase, acts in self._acts.items() if "last_moment" in acts]
        if votes and draw > 1 - _AT_THE_LAST_MOMENT:
            # Known livelocks hand a certificate to one validator, too late for it to tell others.
            behaviours = {phase: self._passive(phase) for phase in self._acts}
            phase = rng.choice((votes[0], *votes))
            behaviours[phase] = self._behaviour(phase, "last_moment")
        elif claims and draw > 1 - _AT_THE_LAST_MOMENT - _BLUFFING:
            # It is the first to report what it holds, such as its own block, but never shows it.
            unsent = [phase for phase in (*self._acts, "BlocksResponse") if phase not in claims]
            behaviours = {phase: Behaviour(phase, "silent", 0, 1) for phase in unsent}
            behaviours |= {phase: Behaviour(phase, "ahead", 0, 1) for phase in claims}
        return tuple(behaviour for behaviour in behaviours.values() if behaviour.act)

    def against(self, victim: int, claims: Collection[str]) -> tuple[Behaviour, ...]:
        """Draw behaviours with which only one validator learns of new blocks and certificates.

        The attacker reports that it knows nothing, so leaders reach a quorum without the victim.
        `claims` are the phases whose messages have fields.
        """
        rng = self._rng
        behaviours = []
        for phase, acts in self._acts.items():
            if "inflated" in acts:
                act = "blank" if phase in claims else rng.choice(("", "silent"))
            elif "last_moment" in acts:
                act = rng.choice(("silent", "silent", "silent", "only", "last_moment"))
            else:
                act = rng.choice(("afterwards", "afterwards", "only"))
            behaviours.append(Behaviour(phase, act, -1 - victim, 1))
        return tuple(behaviour for behaviour in behaviours if behaviour.act)

    def _behaviour(self, phase: str, act: str) -> Behaviour:
        rng = self._rng
        turns = rng.choice((0, 0, 0, 0, 0, 1, 1, 2, self._size - 1, -1 - rng.randrange(self._size)))
        return Behaviour(phase, act, turns, rng.choice((1, 1, 2, 3, 8, 11)))

    def _passive(self, phase: str) -> Behaviour:
        """Draw a behaviour that helps nobody: silence or, in a report, a claim to know nothing."""
        is_report = "inflated" in self._acts[phase]
        return Behaviour(
            phase, "blank" if is_report and self._rng.random() < 0.5 else "silent", 0, 1
        )

    def learn(self, ongoing: OngoingAttack) -> None:
        """Keep the behaviours of an ongoing attack that has ended, if they are among the best."""
        self._best = sorted(
            [(ongoing.score, ongoing.behaviours), *self._best], key=lambda each: -each[0]
        )
        del self._best[_BEST_KEPT:]


class OngoingAttack:
    """Turns the behaviours of validator `me` into script rules, round by round."""

    def __init__(self, history: History, me: int, behaviours: tuple[Behaviour, ...]) -> None:
        self._history = history
        self._me = me
        self.behaviours = behaviours
        self.score = 0
        """Grows with the views that have passed, and most with certificates that few validators
        obtained."""
        self._behaviours = {behaviour.phase: behaviour for behaviour in behaviours}
        self._waiting: dict[str, Slot] = {}
        """For each phase, the newest slot in which a vote is kept for the last moment."""
        self._kept: SentMessage | None = None
        """Its latest proposal, if that is kept until all have given up the view."""
        self._given_up: set[int] = set()
        """The validators that have given up the view of that proposal."""
        self._begun = False

    def steps(self) -> Iterator[Step]:
        history = self._history
        me = self._me
        if not self._begun:
            self._begun = True
            for phase, act, _, rounds in self._behaviours.values():
                if act in ("silent", "last_moment", "afterwards"):
                    yield drop(history.round, Slot(phase, -1, 0), [me], None)
                elif act == "late":
                    yield delay(history.round, Slot(phase, -1, 0), [me], None, rounds)
        self.score += len(history.entered) + 3 * sum(len(e.holders) == 1 for e in history.formed)
        for sent in history.fresh:
            behaviour = self._behaviours.get(sent.slot.phase)
            if behaviour is not None and behaviour.act == "last_moment" and sent.role == VOTE:
                self._waiting[behaviour.phase] = sent.slot
            elif behaviour is not None and sent.by == me:
                yield from self._change(sent, behaviour)
        for slot in list(self._waiting.values()):
            yield from self._at_the_last_moment(slot)
        if self._kept is not None:
            yield from self._afterwards(self._kept)

    def _change(self, sent: SentMessage, behaviour: Behaviour) -> Iterator[Step]:
        number = self._history.round
        slot = sent.slot
        me = self._me
        message = sent.message
        target = self._target(slot, behaviour)
        rest = [each for each in range(self._history.size) if each != target]
        if behaviour.act in ("only", "all_but"):
            yield drop(number, slot, [me], rest if behaviour.act == "only" else [target])
        elif behaviour.act == "afterwards":
            self._kept = sent
            self._given_up.clear()
        elif behaviour.act == "slow":
            yield delay(number, slot, [me], rest, behaviour.rounds)
        elif behaviour.act == "twin":
            yield replace(number, slot, me, [target], "twin")
        elif behaviour.act == "blank" and isinstance(message, Word):
            yield replace(number, slot, me, None, blank(message.holds, message.value), ())
        elif behaviour.act == "inflated":
            yield replace(number, slot, me, None, inflate_views(message.value, slot.view))
        elif behaviour.act == "false" and message.value != YES:
            liar = Falsehoods(
                Random(str(behaviour[1:])), self._history, AdversaryPowers(1, (me,), 1, None)
            )
            false_value = liar.false_value(message.holds, message.value, slot)
            yield replace(number, slot, me, None, false_value)
        elif behaviour.act == "stale" and (
            parent := self._history.blocks.get(message.value.parent)
        ):
            votes = [e.slot for e in self._history.certified if e.block == parent.parent]
            name = block_name(self._history, parent.parent, "new block on")
            yield replace(number, slot, me, None, name, tuple(map(certificate_name, votes)))
        elif behaviour.act == "ahead":
            value = None if message.value == YES else name_of(self._history, message.value)
            yield send(number, slot._replace(view=slot.view + behaviour.rounds), me, None, value)

    def _at_the_last_moment(self, slot: Slot) -> Iterator[Step]:
        """Add a vote for the most popular block, if the target's timer is about to expire."""
        history = self._history
        votes = [each for each in history.messages[slot].values() if each.role == VOTE]
        collector = votes[0].to
        target = (
            self._target(slot, self._behaviours[slot.phase]) if collector is None else collector
        )
        node = history.nodes.get(target)
        if node is None or target == self._me:
            return
        dues = [due for name, (due, _) in node.timers.items() if name != REPAIR]
        if dues and max(dues) <= (history.round + 1) * node.round_ns + node.ahead_ns:
            del self._waiting[slot.phase]
            blocks = [each.value for each in votes if each.by != self._me] or [votes[0].value]
            name = block_name(history, max(blocks, key=blocks.count))
            yield send(history.round, slot, self._me, [target], name)

    def _afterwards(self, proposal: SentMessage) -> Iterator[Step]:
        """Send a proposal with its certificate once nobody can vote for it any more."""
        history = self._history
        slot = proposal.slot
        target = self._target(slot, self._behaviours[slot.phase])
        reports = [e for e in history.fresh if e.role == REPORT and e.slot.view >= slot.view]
        self._given_up.update(each.by for each in reports if proposal.round < history.round)
        if self._given_up >= {*history.nodes} - {self._me}:
            self._kept = None
            block = block_name(history, proposal.value.id)
            proof = name_of(history, proposal.message.proof) or None
            yield send(history.round, slot, self._me, [target], block, proof)

    def _target(self, slot: Slot, behaviour: Behaviour) -> int:
        if behaviour.turns < 0:
            return -1 - behaviour.turns
        history = self._history
        state_machine = history.nodes[self._me].core
        if not history.has_rules:
            return int(state_machine.leader(slot.view + behaviour.turns))
        # How the rules count turns is unknown, so go on from the last proposer in the rotation.
        voters = state_machine.electorate.at(slot.height)
        order = [voters.leader(turn) for turn in range(voters.count)]
        for (height, view), proposer in reversed(history.views.items()):
            if proposer in order:
                since = slot.view - view if height == slot.height else 1
                return int(order[(order.index(proposer) + since + behaviour.turns) % len(order)])
        return int(order[behaviour.turns % len(order)])
