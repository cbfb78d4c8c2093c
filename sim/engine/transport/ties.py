"""Draw the order of the messages that reach one validator in the same nanosecond.

Without a draw, the sender that acted first would always win, which is mostly the lowest number.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.engine.events.event_queue import QueuedEvent
from sim.engine.transport.copies import ARRIVING, QueuedCopy
from sim.engine.transport.in_flight import CopiesInFlight
from sim.world.chance import mix

if TYPE_CHECKING:
    from sim.engine.transport.transport import Transport


def drawn_order(ends: list[tuple[int, int]], key: int, now_ns: int) -> list[int]:
    """Return a new order of simultaneous messages, given as (sender, receiver), by their indices.

    A message changes places only with those of other senders to the same receiver, so the order
    stays as it is if there are none. Those of one sender to one receiver keep their order.
    """
    places_of: dict[int, list[int]] = {}
    for place, (_, receiver) in enumerate(ends):
        places_of.setdefault(receiver, []).append(place)
    order = list(range(len(ends)))
    for receiver, places in places_of.items():
        if len(places) > 1:
            lots = [(mix(key, ends[place][0] << 32 | receiver, now_ns), place) for place in places]
            for place, lot in zip(places, sorted(lots), strict=True):
                order[place] = lot[1]
    return order


def _turn_of(event: QueuedEvent) -> int:
    return event.turn


class Ties:
    """Reorders the arrivals of each instant once."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._queue = transport.queue
        self._ties_drawn_ns = -1

    def first_of_ties(self, due: QueuedCopy) -> QueuedCopy:
        """Return the copy that takes the turn of `due`, which is due to arrive now.

        The first arrival of an instant draws the order of all, and puts the others back.
        """
        queue = self._queue
        now = queue.now_ns
        if (
            now == self._ties_drawn_ns
            or not queue.has_simultaneous()
            or self._transport.tie_key is None
        ):
            return due
        self._ties_drawn_ns = now
        others = self._take_arrivals()
        turns = sorted([copy.turn for copy in others])
        copies = [due, *sorted(others, key=_turn_of)]
        ends = [(copy.hop, copy.receiver.id) for copy in copies]
        order = drawn_order(ends, self._transport.tie_key, now)
        for place, turn in enumerate(turns):
            queue.insert(now, turn, copies[order[place + 1]])
        return copies[order[0]]

    def _take_arrivals(self) -> list[QueuedCopy]:
        """Take the copies that arrive now out of the event queue, and out of `CopiesInFlight`."""
        queue = self._queue
        copies: list[QueuedCopy] = []
        for event in queue.take_simultaneous():
            if isinstance(event, CopiesInFlight):
                copies += event.take_due()
            elif isinstance(event, QueuedCopy) and event.stage == ARRIVING:
                copies.append(event)
            else:
                queue.insert(queue.now_ns, event.turn, event)
        return copies
