"""Make up the contents of a Byzantine validator's messages from the types that phases declare.

The contents need not be any that the protocol's code would send. A list of signed messages may
repeat a signer, lack one, or have one from another view.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from random import Random
from types import NoneType, UnionType
from typing import Any, get_args, get_origin

from sim.protocol.types import Block, BlockId
from sim.protocol.words import NIL, Ballot, Certificate, Phase, Word
from sim.search.explore.near_misses.signed import SignedSoFar
from sim.search.explore.rounds.forging import is_phase, options_of, quotes_messages

_LIST_FLAWS = (*["none"] * 5, "repeated", "repeated", "missing", "foreign", "stale")


def carriers_of(phases: Iterable[Phase]) -> list[Phase]:
    """Return the phases whose value can be a single certificate."""
    return [phase for phase in phases if Certificate in options_of(phase.holds)]


class Forgery:
    """Draws values for one message of `replica`, from what it has received.

    The values speak for the block `favourite` where they can, and keep silent on `hidden`.
    """

    def __init__(
        self,
        rng: Random,
        signed: SignedSoFar,
        replica: Any,
        certificates: Sequence[Certificate],
        favourite: Block,
        hidden: BlockId | None,
    ) -> None:
        self._rng = rng
        self._signed = signed
        self._replica = replica
        self._certificates = certificates
        self._favourite = favourite
        self._hidden = hidden
        naming = [each.phase for each in signed.messages if each.subject in signed.proposals]
        ballots = [each for each in naming if issubclass(each, Ballot)]
        self._ballot = next((each for each in ballots or naming if each.holds is bytes), Ballot)
        """The first phase that votes for blocks, which certifies the genesis block."""

    def value(self, holds: Any, view: int, height: int) -> Any:
        """Return a value of a type for a message of a view and height."""
        rng = self._rng
        kinds = get_args(holds)
        favourite = self._favourite
        is_open = favourite.height >= max(1, height)
        if get_origin(holds) is UnionType:
            if NoneType in kinds and not is_open and rng.random() < 0.7:
                return None
            return self.value(rng.choice(kinds), view, height)
        if holds is int:
            claims = (favourite.view, favourite.view, favourite.height, max(0, view - 1), view, 0)
            return rng.choice(claims) if is_open else 0
        if holds is bytes:
            return favourite.id if is_open else NIL
        if holds is Certificate:
            return self._certificate()
        if is_phase(holds):
            return self.quorum((holds,), view, height)[0]
        if kinds[1:] == (Ellipsis,) and all(map(is_phase, options_of(kinds[0]))):
            return self.quorum(options_of(kinds[0]), view, height)
        if kinds[1:] == (Ellipsis,):
            return tuple(self.value(kinds[0], view, height) for _ in range(rng.randrange(3)))
        return tuple(self.value(kind, view, height) for kind in kinds) if kinds else None

    def _certificate(self) -> Certificate:
        known = self._certificates
        if known and self._rng.random() < 0.25:
            return self._rng.choice([*known, *known[-3:]])
        return self._certificate_of_the_favourite()

    def _certificate_of_the_favourite(self) -> Certificate:
        own = [each for each in self._certificates if each.value == self._favourite.id]
        return (
            self._rng.choice(own)
            if own
            else Certificate(self._ballot, 0, 0, self._signed.genesis.id)
        )

    def quorum(self, phases: tuple[Phase, ...], view: int, height: int) -> tuple[Word, ...]:
        """Return about a quorum of signed messages, the first of which is the liar's own."""
        rng = self._rng
        flaw = rng.choice(_LIST_FLAWS)
        heard = self._received_messages(phases)
        # Protocols number the messages that end a view by that view, or by the next.
        recent = rng.sample([(height, max(0, view - 1)), (height, view)], 2)
        place = max(recent, key=lambda each: len(heard.get(each, ())))
        if flaw == "stale" and heard:
            place = rng.choice(list(heard))
        messages = heard.pop(place, [])
        silent = [each for each in messages if not self._tells(each)]
        own = self._own(silent, phases, place)
        voters = self._replica.electorate
        chosen = [own, *(messages if flaw in ("none", "stale") else silent)]
        if flaw == "repeated":
            chosen = rng.choice((chosen, chosen[:1])) * voters.quorum
            return tuple(chosen[: voters.quorum])
        if flaw == "foreign":
            chosen += [each for group in heard.values() for each in group if not self._tells(each)]
        quorum: dict[int, Word] = {}
        for message in chosen:
            if voters.weight(quorum) < voters.quorum:
                quorum.setdefault(message.by, message)
        is_whole = voters.weight(quorum) >= voters.quorum
        return tuple(quorum.values())[: -1 if flaw == "missing" and is_whole else None] or (own,)

    def _own(self, others: list[Word], phases: tuple[Phase, ...], place: tuple[int, int]) -> Word:
        """Return a message of the liar that agrees with one of some others, or is made up."""
        me = self._replica.me
        if others and self._rng.random() < 0.5:
            return self._rng.choice(others)._replace(by=me)
        phase = type(others[0]) if others else self._rng.choice(phases)
        height, view = place
        # A phase may quote messages of its own kind, so this recursion needs an end.
        value = () if quotes_messages(phase.holds) else self.value(phase.holds, view, height)
        return phase(view, height, value, me)

    def _received_messages(self, phases: tuple[Phase, ...]) -> dict[tuple[int, int], list[Word]]:
        """Return the others' messages by height and view, last those about the hidden block."""
        found: dict[tuple[int, int], list[Word]] = {}
        for (phase, view, height), tally in self._replica.heard.slots.items():
            if phase in phases:
                messages = [
                    w._replace(proof=()) for w in tally.by.values() if w.by != self._replica.me
                ]
                found.setdefault((height, view), []).extend(messages)
        for messages in found.values():
            self._rng.shuffle(messages)
            messages.sort(key=self._tells)
        return found

    def _tells(self, message: Word) -> bool:
        return self._signed.extends(self._signed.subject(message), self._hidden)
