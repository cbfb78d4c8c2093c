"""The messages that the adversary holds back, and the script rules that would do the same.

The adversary need not say in advance when a message arrives. Once a schedule has been played, each
delay is known, and becomes a rule. A step is a round in which something happens.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from random import Random

from sim.engine.validators.lockstep import Envelope
from sim.protocol.words import BlockWord, Word
from sim.scenario.sections.script import Numbers
from sim.search.explore.near_misses.signed import Statement
from sim.search.explore.near_misses.signer import Forged, message_slot
from sim.search.explore.rounds.history import Slot
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import delay, drop, send

HELD = 1 << 30
"""The step for which a message is due while the adversary has not released it."""


@dataclass(slots=True)
class PendingMessage:
    """One message on its way to one receiver."""

    word: Word
    statement: Statement
    to: int
    sent: int
    """The round in which it was signed."""
    due: int
    """The step from which it may arrive."""
    lateness: int | None = None
    """The rounds by which it was late, once it has arrived."""


class HeldMail:
    """The signed messages of one schedule, on their way or delivered."""

    def __init__(self) -> None:
        self.waiting: list[PendingMessage] = []
        self._honest: dict[tuple[Slot, int, int], PendingMessage] = {}
        self._forged: list[tuple[int, Forged, list[PendingMessage]]] = []

    def post(self, parcel: PendingMessage, *, is_in_script: bool = True) -> None:
        """Take an honest validator's message, unless it repeats an earlier one."""
        key = (message_slot(parcel.word), parcel.word.by, parcel.to)
        if not is_in_script or self._honest.setdefault(key, parcel) is parcel:
            self.waiting.append(parcel)

    def post_forged(self, number: int, forged: Forged, parcels: list[PendingMessage]) -> None:
        self._forged.append((number, forged, parcels))
        self.waiting += parcels

    def is_due(self, step: int) -> bool:
        return any(parcel.due <= step for parcel in self.waiting)

    def deliver(self, step: int, number: int, absent: Iterable[int]) -> dict[int, list[Envelope]]:
        """Return the messages that arrive in a step, which is round `number`, by receiver."""
        envelopes: dict[int, list[Envelope]] = {}
        later = []
        for parcel in self.waiting:
            if parcel.due > step or parcel.to in absent:
                later.append(parcel)
            else:
                parcel.lateness = number - parcel.sent - 1
                envelopes.setdefault(parcel.to, []).append((parcel.word.by, parcel.word))
        self.waiting = later
        return envelopes

    def set_due(self, step: int, is_meant: Callable[[PendingMessage], bool]) -> None:
        for parcel in filter(is_meant, self.waiting):
            parcel.due = step

    def release_some(self, rng: Random, parcels: list[PendingMessage], share: float) -> None:
        """Release a share of the different messages among some parcels, and at least one."""
        messages = list(dict.fromkeys((each.statement, each.word.by) for each in parcels))
        chosen = rng.sample(messages, max(1, round(share * len(messages))))
        self.set_due(0, lambda each: (each.statement, each.word.by) in chosen)

    def steps(self) -> Iterator[Step]:
        """Yield the rules under which all messages arrive as they did, and no others."""
        yield from self._delays()
        for number, forged, parcels in self._forged:
            receivers: dict[int, list[int]] = {}
            for parcel in parcels:
                if parcel.lateness is not None:
                    receivers.setdefault(parcel.lateness, []).append(parcel.to)
            if isinstance(forged.word, BlockWord) and not receivers:
                receivers[0] = [forged.word.by]  # Later messages may name the block.
            for lateness, to in receivers.items():
                yield from _sending(number, forged, sorted(to), lateness)

    def _delays(self) -> Iterator[Step]:
        missed: dict[tuple[Slot, int | None, int], list[int]] = {}
        for (slot, by, to), parcel in self._honest.items():
            if parcel.lateness != 0:
                missed.setdefault((slot, parcel.lateness, by), []).append(to)
        # No rule affects what a validator sends to itself, so more senders can share one.
        senders: dict[tuple[Slot, int | None, tuple[int, ...]], list[int]] = {}
        for (slot, lateness, by), receivers in missed.items():
            ends = tuple(sorted([by, *receivers]))
            senders.setdefault((slot, lateness, ends), []).append(by)
        for (slot, lateness, ends), who in senders.items():
            who.sort()
            targets = [me for me in ends if [me] != who]
            step = (
                delay(1, slot, who, targets, lateness) if lateness else drop(1, slot, who, targets)
            )
            yield step._replace(detail=replace(step.detail, height=Numbers((slot.height,))))


def _sending(number: int, forged: Forged, to: list[int], lateness: int) -> Iterator[Step]:
    word = forged.word
    for quoted in forged.quoted:
        yield from _sending(number, quoted, [word.by], 0)
    step = send(number, message_slot(word), word.by, to, forged.value, forged.proof)
    yield step._replace(detail=replace(step.detail, rounds=lateness or None))
