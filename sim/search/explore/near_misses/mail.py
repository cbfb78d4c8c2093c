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
from sim.search.explore.near_misses.signed import Statement
from sim.search.explore.near_misses.signer import Forged
from sim.search.explore.rounds.history import Slot, message_slot
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import delays, send

HELD = 1 << 30
"""The step for which a message is due while the adversary has not released it."""


@dataclass(slots=True)
class PendingMessage:
    """One message on its way to one receiver."""

    message: Word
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

    def post(self, pending: PendingMessage, *, is_in_script: bool = True) -> None:
        """Take an honest validator's message, unless it repeats an earlier one."""
        key = (message_slot(pending.message), pending.message.by, pending.to)
        if not is_in_script or self._honest.setdefault(key, pending) is pending:
            self.waiting.append(pending)

    def post_forged(self, number: int, forged: Forged, copies: list[PendingMessage]) -> None:
        self._forged.append((number, forged, copies))
        self.waiting += copies

    def is_due(self, step: int) -> bool:
        return any(pending.due <= step for pending in self.waiting)

    def deliver(self, step: int, number: int, absent: Iterable[int]) -> dict[int, list[Envelope]]:
        """Return the messages that arrive in a step, which is round `number`, by receiver."""
        envelopes: dict[int, list[Envelope]] = {}
        later = []
        for pending in self.waiting:
            if pending.due > step or pending.to in absent:
                later.append(pending)
            else:
                pending.lateness = number - pending.sent - 1
                envelopes.setdefault(pending.to, []).append((pending.message.by, pending.message))
        self.waiting = later
        return envelopes

    def set_due(self, step: int, is_meant: Callable[[PendingMessage], bool]) -> None:
        for pending in filter(is_meant, self.waiting):
            pending.due = step

    def release_some(self, rng: Random, copies: list[PendingMessage], share: float) -> None:
        """Release a share of the different messages among some copies, and at least one."""
        messages = list(dict.fromkeys((each.statement, each.message.by) for each in copies))
        chosen = rng.sample(messages, max(1, round(share * len(messages))))
        self.set_due(0, lambda each: (each.statement, each.message.by) in chosen)

    def steps(self) -> Iterator[Step]:
        """Yield the rules under which all messages arrive as they did, and no others."""
        yield from delays({key: pending.lateness for key, pending in self._honest.items()})
        for number, forged, copies in self._forged:
            receivers: dict[int, list[int]] = {}
            for pending in copies:
                if pending.lateness is not None:
                    receivers.setdefault(pending.lateness, []).append(pending.to)
            if isinstance(forged.message, BlockWord) and not receivers:
                receivers[0] = [forged.message.by]  # Later messages may name the block.
            for lateness, to in receivers.items():
                yield from _sending(number, forged, sorted(to), lateness)


def _sending(number: int, forged: Forged, to: list[int], lateness: int) -> Iterator[Step]:
    message = forged.message
    for quoted in forged.quoted:
        yield from _sending(number, quoted, [message.by], 0)
    step = send(number, message_slot(message), message.by, to, forged.value, forged.proof)
    yield step._replace(detail=replace(step.detail, rounds=lateness or None))
