"""Notice whether an attack by validators ever makes them behave differently from honest ones.

The engine compares what the attack returns with what it was given, so users' attacks are covered
too. The comparison ends with the first difference.
"""

from __future__ import annotations

from collections.abc import Sequence

from sim.attacks.base import Alarm, Corrupted, Delayed, Edited, Postponed, message_of
from sim.protocol.events import Event
from sim.protocol.messages import proposed_block


class AttackImpact:
    """Whether one attack has changed, dropped, delayed or added anything so far."""

    def __init__(self) -> None:
        self.has_effect = False

    def note_edit(self, honest: Sequence[Edited], edited: Sequence[Edited]) -> None:
        """Note that the attack has returned `edited` in place of the effects `honest`."""
        if not self.has_effect:
            self.has_effect = _comparable(honest) != _comparable(edited)

    def note_interception(self, event: Event, instead: Sequence[Edited]) -> None:
        """Note that the attack has kept an event from a validator, and returned some effects."""
        self.note_edit([Alarm(Postponed(event), 0)], instead)


def _comparable(effects: Sequence[Edited]) -> list[tuple[object, ...]]:
    """Return effects in comparable form, without an attack's bookkeeping and zero delays."""
    found = []
    for effect in effects:
        while isinstance(effect, Delayed) and effect.delay_ns <= 0:
            effect = effect.effect
        is_own_timer = isinstance(effect, Alarm) and not isinstance(effect.token, Postponed)
        if not is_own_timer and not isinstance(effect, Corrupted):
            found.append(_comparison_key(effect))
    return found


def _comparison_key(effect: Edited) -> tuple[object, ...]:
    """Return an effect with its message type and block signature, which `==` would ignore.

    Messages are tuples, so those of two classes are equal if their fields are. Blocks are equal
    whatever their signatures.
    """
    message = message_of(effect)
    block = None if message is None else proposed_block(message)
    return effect, type(message), None if block is None else block.signature
