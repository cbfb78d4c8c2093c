"""What the parts of a `Replica` share while it handles one event: the time and the effects."""

from __future__ import annotations

from typing import Final

from sim.protocol.effects import Effect, Rejected
from sim.protocol.messages import Message
from sim.protocol.types import ValidatorId

_MAX_PASSES: Final = 100_000
"""Number of passes over the rules at one instant after which they count as an endless loop."""


class HandlerStep:
    """The current call of `Replica.handle`, and what the rules have asked for during it."""

    def __init__(self, me: ValidatorId) -> None:
        self.now_ns = 0
        self.sender = me
        """The sender of the message, or this validator if the event is not a message."""
        self.out: list[Effect] = []
        """The effects so far, in order."""
        self.needs_pass = False
        """Whether the rules have sent, entered or committed anything during this pass over them."""
        self.passes = 0
        self.applied_ns = -1
        """The instant at which the rules were last applied, `passes` times."""
        self.has_missed = False
        """Whether a query has found transactions missing during this call of `upon`."""
        self.wakes_on_every_word = False
        """Whether the last call of `upon` has suspended the rules' thresholds."""

    def request_pass(self) -> None:
        """Ask for another pass over the rules. Raise inside the rule if they loop endlessly."""
        self.needs_pass = True
        if self.passes > _MAX_PASSES:
            raise RuntimeError("the rules loop for ever: this one fires on every pass")

    def wake_on_every_word(self) -> None:
        """Suspend `thresholds_of` until the next call of `upon`."""
        self.wakes_on_every_word = True

    def reject(self, message: Message, reason: str) -> bool:
        """Report the sender's message as invalid. Return False, since no rule needs applying."""
        self.out.append(Rejected(self.sender, type(message).__name__.lower(), reason))
        return False
