"""Make up the liar's messages from the types that the protocol's phases declare.

The contents need not be any that the protocol's code would send, but the liar uses only what it has
heard or can sign. A list of signed messages may repeat a signer, lack one, or be of another view.
"""

from __future__ import annotations

from random import Random
from types import NoneType, UnionType
from typing import Any

from sim.protocol.types import Block
from sim.protocol.words import NIL, YES, Ballot, Certificate, Phase, Word, fits, parts
from sim.search.explore.clockless.signed import Place, Signed
from sim.search.explore.rounds.forging import is_phase, options_of
from sim.world.crypto.signing import MARK

_LIST_FLAWS = (*["none"] * 7, "repeated", "repeated", "short", "short", "mixed", "stale", "stale")
_NOISE = (0, 0, 0.15, 0.4)
"""The probability that a field does not speak for the favourite block, but is any that fits."""
_DEEPEST = 2
"""The number of levels to which the liar's own messages are nested in one another."""


def _claim_of(word: Word) -> int:
    """Return the sum of the views and other numbers that a message reports."""
    numbers = (each.view if type(each) is Certificate else each for each in parts(word.value))
    return sum(each for each in numbers if type(each) is int)


class MessageDraws:
    """Draws the messages of one move, which speak for the block `favourite` where they can.

    With the genesis block as its favourite, the liar claims to know nothing.
    """

    def __init__(
        self, rng: Random, signed: Signed, phases: tuple[Phase, ...], favourite: Block
    ) -> None:
        assert signed.liar is not None
        self._rng = rng
        self._signed = signed
        self._liar = signed.liar
        self._phases = phases
        self._favourite = favourite
        self._own: dict[Place, Word] = {}
        """A script quotes the liar's messages by their places, so each place has one in a move."""
        self._depth = 0
        self._noise = rng.choice(_NOISE)

    def word(self, place: Place) -> Word:
        """Return the liar's message of a phase, view and height."""
        if place not in self._own:
            phase, view, height = place
            sample = self._signed.samples.get(phase)
            self._depth += 1
            if sample is not None and sample.value == YES:
                value = YES
            else:
                value = self._value(phase.holds, view, height)
            self._depth -= 1
            self._own[place] = phase(view, height, value, self._liar, (), MARK)
        return self._own[place]

    def place(self, phase: Phase, view: int, height: int) -> Place:
        """Return the place for a message about a height, which not every phase states."""
        samples = self._signed.samples
        if phase in samples:
            return phase, view, height if samples[phase].height else 0
        is_mixed = not all(each.height for each in samples.values())
        return phase, view, 0 if is_mixed and self._rng.random() < 0.8 else height

    def certificates(self) -> list[Certificate]:
        """Return the certificates for the favourite block."""
        wanted = self._favourite.id
        return [each for each in self._signed.certificates.values() if each.value == wanted]

    def _value(self, holds: Any, view: int, height: int) -> Any:
        rng = self._rng
        favourite = self._favourite
        is_open = favourite.height >= max(1, height)
        if holds is int:
            if rng.random() < self._noise:
                return rng.choice((0, max(0, view - 1), view, view + 1))
            return rng.choice((favourite.view, favourite.view, favourite.height)) * is_open
        if holds is bytes:
            return favourite.id if is_open else NIL
        values = self._signed.values
        if values and rng.random() < self._noise and fits(copied := rng.choice(values), holds):
            return copied
        if holds is Certificate:
            return self._certificate()
        if is_phase(holds):
            return self._quoted(holds, view, height)
        kinds: tuple[Any, ...] = getattr(holds, "__args__", ())
        if type(holds) is UnionType:
            if NoneType in kinds and rng.random() < (0.15 if is_open else 0.8):
                return None
            options = [each for each in kinds if each is not NoneType]
            options += [Certificate] * (Certificate in kinds and bool(self.certificates()))
            return self._value(rng.choice(options), view, height)
        if kinds[1:] != (Ellipsis,):
            return tuple([self._value(kind, view, height) for kind in kinds]) if kinds else None
        if all(map(is_phase, options_of(kinds[0]))):
            is_too_deep = self._depth > _DEEPEST
            return (
                () if is_too_deep else self.quorum(rng.choice(options_of(kinds[0])), view, height)
            )
        return tuple([self._value(kinds[0], view, height) for _ in range(rng.randrange(3))])

    def _certificate(self) -> Certificate:
        rng = self._rng
        signed = self._signed
        if signed.certificates and rng.random() < self._noise:
            return rng.choice(list(signed.certificates.values()))
        below = [e for e in signed.certificates.values() if e.value == self._favourite.parent]
        if own := (below if rng.random() < self._noise else []) or self.certificates() or below:
            return rng.choice(own)
        voting = [each.phase for each in signed.backers if each.value in signed.blocks]
        ballots = [each for each in (*voting, *self._phases) if issubclass(each, Ballot)]
        return Certificate((ballots or self._phases)[0], 0, 0, signed.genesis.id)

    def _quoted(self, phase: Phase, view: int, height: int) -> Word | None:
        """Return a message of a phase about the favourite block, or any other of that phase."""
        favourite = self._favourite
        heard = [w for at, by in self._signed.heard.items() if at[0] is phase for w in by.values()]
        fitting = [each for each in heard if each.value in (favourite, favourite.id)]
        fitting = heard if self._rng.random() < self._noise else fitting
        if fitting and (phase.holds is Block or self._rng.random() < 0.35):
            return self._rng.choice(fitting)
        if phase.holds is Block or self._depth > _DEEPEST:
            return None
        return self.word((phase, self._rng.choice((view, *[favourite.view] * 3)), height))

    def quorum(self, phase: Phase, view: int, height: int) -> tuple[Word, ...]:
        """Return about a quorum of messages that could justify a view, the liar's among them."""
        rng = self._rng
        signed = self._signed
        flaw = rng.choice(_LIST_FLAWS)
        places = [each for each in signed.heard if each[0] is phase]
        # Protocols number the messages that end a view by that view, or by the next.
        recent = [at for at in places if view - 1 <= at[1] <= view and at[2] in (0, height)]
        if flaw != "stale" and recent:
            latest = max(recent, key=lambda at: at[1])
            place = latest if rng.random() < 0.7 else rng.choice(recent)
        else:
            place = rng.choice(places or [self.place(phase, view, height)])
        others = list(signed.heard.get(place, {}).values())
        if flaw == "mixed" and places:
            others += signed.heard[rng.choice(places)].values()
        rng.shuffle(others)
        if rng.random() < 0.7:
            others.sort(key=_claim_of)
        favourite = self._favourite
        # The liar's own message claims nothing, speaks for the favourite, or for another block.
        blocks = list(signed.known_blocks.values())[-3:]
        self._favourite = rng.choice(
            (signed.genesis, signed.genesis, favourite, rng.choice(blocks))
        )
        chosen = {} if phase.holds is Block else {self._liar: self.word(place)}
        self._favourite = favourite
        if flaw == "repeated":
            listed = [*chosen.values(), *others[: rng.randrange(2)]]
            return tuple(listed * signed.size)[: signed.size - rng.randrange(2)]
        for word in others:
            if not signed.is_quorum(place, list(chosen)):
                chosen.setdefault(word.by, word)
        return tuple(chosen.values())[: -1 if flaw == "short" else None]
