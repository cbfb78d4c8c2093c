"""End the long messages that are under way when their sender crashes or their link is cut.

A long message takes its share of its receiver's downlink from its first bit on. The bits that have
left by the time of a fault still arrive, so the receiver is affected one delay later. A message
that it has not received by then is lost.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from sim.engine.events.event_queue import EventQueue
from sim.engine.links.downlinks import AFTER_ARRIVALS, Downlink
from sim.engine.links.transfers import Incoming

_FEWEST_TO_PRUNE: Final = 64


class _Entry:
    __slots__ = ("downlink", "incoming", "sender", "to")

    def __init__(self, incoming: Incoming, sender: int, to: int, downlink: Downlink) -> None:
        self.incoming = incoming
        self.sender = sender
        self.to = to
        self.downlink = downlink


class UnderWay:
    """The long messages and batches whose first bit has left, and that have not been received."""

    def __init__(self, queue: EventQueue) -> None:
        self._queue = queue
        self._entries: list[_Entry] = []
        self._prune_at = _FEWEST_TO_PRUNE

    def add(self, incoming: Incoming, sender: int, to: int, downlink: Downlink) -> None:
        """Follow a message whose first bit leaves now."""
        if len(self._entries) >= self._prune_at:
            self._prune()
        self._entries.append(_Entry(incoming, sender, to, downlink))

    def _prune(self) -> None:
        """Forget the transfers that are over."""
        self._entries = [entry for entry in self._entries if not entry.incoming.is_over()]
        self._prune_at = _FEWEST_TO_PRUNE + 2 * len(self._entries)

    def cut_where(self, is_cut: Callable[[int, int], bool]) -> None:
        """Cut the messages whose link is cut now, which `is_cut(sender, receiver)` says."""
        self._prune()
        for entry in self._entries:
            if is_cut(entry.sender, entry.to):
                self.cut(entry.incoming, entry.downlink, "link_rule")

    def on_crash(self, node: int) -> None:
        """Cut the messages of a validator that crashes now."""
        self._prune()
        for entry in self._entries:
            if entry.sender == node:
                self.cut(entry.incoming, entry.downlink, "sender_down")

    def cut(self, incoming: Incoming, downlink: Downlink, reason: str) -> None:
        """Stop the transmission of a message at its sender."""
        due_ns = self._queue.now_ns + incoming.delay_ns
        self._queue.at(due_ns, _withdraw, (incoming, downlink, reason), AFTER_ARRIVALS)


def _withdraw(cut: tuple[Incoming, Downlink, str]) -> None:
    (incoming, downlink, reason) = cut
    downlink.withdraw(incoming, reason)
