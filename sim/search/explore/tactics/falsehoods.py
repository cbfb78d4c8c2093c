"""What a Byzantine validator says: false fields, conflicting blocks, and votes for everything.

False values are built from the type that a phase declares in `holds` and from the messages of the
schedule so far, so nothing here knows a particular protocol.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from random import Random
from types import UnionType
from typing import Any, get_args, get_origin

from sim.attacks.lies import AGAINST_ALL, AGAINST_ONE
from sim.protocol.words import YES, Certificate, Word
from sim.search.explore.rounds.history import PROPOSAL, VOTE, History, SentMessage, Slot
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
from sim.search.explore.tactics.tactics import AdversaryPowers, Tactic

_FAR = 1_000


def blank(holds: Any, value: Any) -> Any:
    """Return the contents with which a validator claims to know nothing, in place of `value`."""
    kinds = get_args(holds)
    if value is None or (get_origin(holds) is UnionType and type(None) in kinds):
        return "none"
    if isinstance(value, Certificate):
        return certificate_name(Slot(value.phase.__name__, 0, 0))
    if type(value) is tuple and get_origin(holds) is tuple:
        return () if kinds[-1] is Ellipsis else tuple(map(blank, kinds, value))
    if type(value) is bytes and value != YES:
        return "nil"
    return 0 if type(value) is int else "same"


def inflate_views(value: Any, view: int) -> Any:
    """Return the contents in which every number of `value` claims a view far beyond `view`."""
    if type(value) is tuple:
        return tuple(inflate_views(each, view) for each in value)
    return view + _FAR if type(value) is int else "same"


class Falsehoods(Tactic):
    """Falsifies the messages of the Byzantine validators, phase by phase."""

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._conceals = rng.choice((0, 0.6, 1, 1))
        self._invents = rng.choice((0, 0, 0.3, 0.8))
        self._equivocates = rng.choice((0, 0.5, 1))
        self._withholds = rng.choice((0, 0, 0.3))
        self._agrees = self.flip(0.7 if self._equivocates else 0.3)
        self._in_chorus = len(powers.liars) > 1 and self.flip(0.6)
        """Whether all liars falsify their votes and reports in the same way."""
        self._agreed: set[tuple[Slot, bytes, int | None]] = set()

    def steps(self) -> Iterator[Step]:
        for sent in self.history.fresh:
            if not isinstance(sent.message, Word):
                continue
            if sent.role == VOTE and self._agrees:
                yield from self._agree(sent)
            elif sent.by in self.powers.liars:
                in_chorus = self._in_chorus and sent.role != PROPOSAL
                yield from self._lie_together(sent) if in_chorus else self._lie(sent)

    def _lie_together(self, sent: SentMessage) -> Iterator[Step]:
        """Yield the lies of the first liar that speaks in a slot, as lies of all liars."""
        liars = tuple(sorted(self.powers.liars))
        if next(me for me in self.history.messages[sent.slot] if me in liars) == sent.by:
            for step in self._lie(sent):
                yield step._replace(detail=dataclasses.replace(step.detail, source=liars))

    def _agree(self, sent: SentMessage) -> Iterator[Step]:
        """Vote for whatever an honest validator votes for, towards whoever counts that vote."""
        number = self.history.round
        slot = sent.slot
        liars = self.powers.liars
        if sent.by in liars or sent.to in liars:
            return
        votes = [each for each in self.history.messages[slot].values() if each.by not in liars]
        is_split = len({each.value for each in votes if each.role == VOTE}) > 1
        for liar in liars:
            own = self.history.messages[slot].get(liar)
            if own is not None and own.value == sent.value and not is_split:
                continue
            to = sent.to
            if to is None and is_split:
                to = sent.by
            if (slot, sent.value, to) not in self._agreed:
                targets = None if to is None else [to]
                name = block_name(self.history, sent.value)
                if own in self.history.fresh:
                    yield drop(number, slot, [liar], targets)
                yield send(self.history.known_from(sent.value), slot, liar, targets, name)
                if liar == liars[-1]:
                    self._agreed.add((slot, sent.value, to))

    def _lie(self, sent: SentMessage) -> Iterator[Step]:
        number = self.history.round
        slot = sent.slot
        me = sent.by
        message = sent.message
        to = self.some(self.but(me)) if sent.to is None and self.flip(0.5) else None
        if self.flip(self._withholds):
            late = self.rng.randint(1, 3 * self.powers.timer_rounds)
            yield self.rng.choice(
                (drop(number, slot, [me], to), delay(number, slot, [me], to, late))
            )
        elif sent.role == PROPOSAL:
            yield from self._propose(sent)
        elif self.flip(self._invents):
            yield from self._invent(sent, to)
        elif sent.role != VOTE and self.flip(self._conceals):
            value = blank(message.holds, message.value)
            is_true = value in ("same", name_of(self.history, message.value))
            if message.proof or not is_true:
                proof = () if message.proof else None
                yield replace(number, slot, me, None, None if is_true else value, proof)

    def _propose(self, sent: SentMessage) -> Iterator[Step]:
        """Propose another block: to some validators or to all, at once or after the true one."""
        if not self.flip(max(self._equivocates, self._invents)):
            return
        history = self.history
        rng = self.rng
        block = sent.value
        to = self.side(self.but(sent.by))
        proof = None
        value = block_name(history, block.id).replace("block of", "twin of")
        if block.view < sent.slot.view or self.flip(0.5):
            # Where views restart at each height, only one parent can be valid.
            is_fixed = sent.slot.height and self.flip(0.8)
            parent = block.parent if is_fixed else self._recent([*history.proposals][:-1], b"")
            value = block_name(history, parent, "new block on")
            if sent.slot.height and self.flip(0.3):
                value = block_name(history, self._recent([*history.proposals], b""))
            elif not is_fixed:
                proofs = [each.slot for each in history.support.values() if each.block == parent]
                proof = (*map(certificate_name, proofs), *self._of_true_proof(sent))
            to = self.but(sent.by) if self.flip(0.6) else to
        if self.flip(0.15):
            proof = name_of(history, sent.message.proof) if proof is None else proof
            number = history.round + rng.randint(1, 2 * self.powers.timer_rounds)
            yield send(number, sent.slot, sent.by, to, value, proof)
        else:
            yield replace(history.round, sent.slot, sent.by, to, value, proof)
            yield from self._keep_votes_back(sent, to)

    def _of_true_proof(self, proposal: SentMessage) -> Any:
        """Name what a false proposal keeps of the true proof: its messages, or all of it."""
        proof = proposal.message.proof
        whole = self.flip(0.5)
        return name_of(self.history, tuple(e for e in proof if whole or isinstance(e, Word)))

    def _keep_votes_back(self, proposal: SentMessage, to: list[int] | None) -> Iterator[Step]:
        """Withhold votes for the true block from those who get a false one, or they would count."""
        phases = dict.fromkeys(each.slot.phase for each in self.history.support.values())
        for phase in phases if self._agrees else ():
            yield drop(proposal.round, proposal.slot._replace(phase=phase), [proposal.by], to)

    def _invent(self, sent: SentMessage, to: list[int] | None) -> Iterator[Step]:
        """Falsify one field of a message: its view, height or proof, or a part of its value."""
        history = self.history
        message = sent.message
        slot = sent.slot
        draw = self.rng.random()
        if draw < 0.15:
            views, heights = self.rng.choice(((1, 0), (1, 0), (2, 0), (-1, 0), (50, 0), (0, 1)))
            moved = Slot(slot.phase, max(0, slot.view + views), slot.height + heights)
            value = None if message.value == YES else name_of(history, message.value)
            yield send(
                history.round, moved, sent.by, to, value, name_of(history, message.proof) or None
            )
        elif message.value == YES or (message.proof and draw < 0.4):
            proof = () if message.proof and self.flip(0.5) else (self._certificate(),)
            yield replace(history.round, slot, sent.by, to, None, proof)
        else:
            earlier = [
                each.value for each in self._messages(slot.phase) if each.value != message.value
            ]
            if earlier and self.flip(0.3):
                value = name_of(history, self._recent(earlier, earlier[0]))
            else:
                value = self.false_value(message.holds, message.value, slot)
            yield replace(history.round, slot, sent.by, to, value)

    def false_value(self, holds: Any, true: Any, slot: Slot) -> Any:
        """Draw false contents of the type `holds`. `true` is None if there is no true value."""
        rng = self.rng
        history = self.history
        kinds = get_args(holds)
        if get_origin(holds) is UnionType:
            return self.false_value(rng.choice(kinds), None, slot)
        if holds is int:
            near = (true or 0) + rng.choice((-1, 1))
            return max(0, rng.choice((0, near, slot.view - 1, slot.view, slot.view + 1, _FAR)))
        if holds is bytes:
            others = [each for each in history.proposals if each != true]
            return block_name(history, self._recent(others, b"")) if self.flip(0.8) else "nil"
        if holds is Certificate:
            return self._certificate()
        if kinds[1:] == (Ellipsis,):
            return self._false_list(kinds[0], true or (), slot)
        if kinds:
            # Fields often depend on each other, like a view and the block of that view.
            count = rng.randint(1, len(kinds)) if true else len(kinds)
            chosen = rng.sample(range(len(kinds)), count)
            return tuple(
                self.false_value(kind, true and true[at], slot) if at in chosen else "same"
                for at, kind in enumerate(kinds)
            )
        if isinstance(holds, type) and issubclass(holds, Word):
            message = self._recent(self._messages(holds.__name__), None)
            return f"{holds.__name__} of view 0" if message is None else name_of(history, message)
        return "none" if holds in (None, type(None)) else "genesis"

    def _false_list(self, kind: Any, true: tuple[Any, ...], slot: Slot) -> Any:
        """Draw a list that is too short, repeats one item, is another quorum, or is out of date."""
        messages = self._messages(getattr(kind, "__name__", ""))
        views = sorted({(message.height, message.view) for message in messages})
        view = self.rng.choice(views[-4:] or [(0, 0)])
        of_view = [message for message in messages if (message.height, message.view) == view]
        own = [each for each in (*of_view, *true) if getattr(each, "by", -1) in self.powers.liars]
        one = self.rng.choice([*true, *own[-1:] * len(true)] or [None])
        options = [
            tuple(self.rng.sample(true, max(0, len(true) - self.rng.randint(1, 2)))),
            (one,) * self.rng.choice((1, len(true), len(true))) if true else (),
            tuple(self.rng.sample(of_view, min(len(of_view), len(true)))),
            tuple(self.rng.sample(of_view, min(len(of_view), len(true)))),
        ]
        if self.flip(0.2):
            return (*["same"] * (len(true) - 1), self.false_value(kind, None, slot))
        return name_of(self.history, self.rng.choice(options))

    def _messages(self, phase: str) -> list[Any]:
        slots = self.history.messages.items()
        return [s.message for slot, sent in slots if slot.phase == phase for s in sent.values()]

    def _certificate(self) -> str:
        """Name any certificate, of whatever phase, that exists or that the liars may complete."""
        slots = list(dict.fromkeys(each.slot for each in self.history.support.values()))
        slots += [slot for slot, sent in self.history.messages.items() if self._is_plain(sent)][-2:]
        phase = next(iter(slots or self.history.messages)).phase
        return certificate_name(self._recent(slots, Slot(phase, 0, 0)))

    @staticmethod
    def _is_plain(senders: dict[int, SentMessage]) -> bool:
        return all(each.role != VOTE and type(each.value) is bytes for each in senders.values())

    def _recent(self, options: list[Any], oldest: Any) -> Any:
        """Draw one of the options, mostly from the last few, or else `oldest`."""
        back = int(self.rng.expovariate(0.4))
        return options[-1 - back] if back < len(options) else oldest


class LastingActions(Tactic):
    """Gives a Byzantine validator the lasting actions of the random strategy, at an event.

    They are the only false messages that the main protocol can be sent.
    """

    def steps(self) -> Iterator[Step]:
        if self.history.entered and self.flip(0.3):
            me = self.rng.choice(self.powers.liars)
            lie = self.rng.choice(_HABITS)
            victim = (self.rng.choice(self.but(me)),) if lie in AGAINST_ONE else ()
            yield Step(self.history.round + 1, lie, (me, *victim))


_HABITS = ("two_faced", "two_faced", *AGAINST_ONE, *AGAINST_ALL)
