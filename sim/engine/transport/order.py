"""The order of arrivals: FIFO on each connection, and random among simultaneous senders.

Without the random tie-break, the sender that acted first, usually the lowest id, would always win.
"""

from __future__ import annotations

from sim.compiled.arrays import i64, vec
from sim.engine.events.event_queue import EventQueue, QueuedEvent
from sim.engine.links.shares import NEVER
from sim.engine.transport.copies import ARRIVING, QueuedCopy
from sim.engine.transport.in_flight import CopiesInFlight
from sim.world.chance import mix


class MessageOrder:
    """When the latest message of each connection arrives, and when it is verified.

    A connection is given by its sender and its receiver. A further one between the same two adds
    `Transmission.connection` to the sender. `ordered` is an external program's setting, if any.
    """

    def __init__(self, validators: int, per_pair: int = 1, ordered: bool | None = None) -> None:
        self._validators: i64 = validators
        self.may_overtake = ordered is False
        """Whether jitter can reorder messages, as it does with UDP."""
        self.is_strict = ordered is True
        """Whether not even link rules and parallel workers can reorder messages."""
        self._arrived_ns = vec[i64]([0] * (per_pair * validators * validators))
        self._verified_ns: dict[tuple[int, int], int] = {}

    def first_bit_ns(self, sender: int, to: int, due_ns: int) -> int:
        """Return when the first bit of a message arrives, which is due at `due_ns`."""
        last_ns: int = self._arrived_ns[self._validators * sender + to]
        return due_ns if self.may_overtake or due_ns > last_ns else last_ns

    def last_bit_ns(self, sender: int, to: int, due_ns: int, ruled_ns: int) -> int:
        """Return when the last bit of a message arrives, which link rules delay by `ruled_ns`."""
        if self.may_overtake:
            return due_ns + ruled_ns
        if self.is_strict:
            due_ns += ruled_ns
            ruled_ns = 0
        place = self._validators * sender + to
        last_ns: int = self._arrived_ns[place]
        if due_ns < last_ns:
            return last_ns + ruled_ns
        self._arrived_ns[place] = due_ns if due_ns < NEVER else NEVER
        return due_ns + ruled_ns

    def verified_ns(self, sender: int, to: int, due_ns: int) -> int:
        """Return when a message counts as verified, which is not before the one ahead of it."""
        self._verified_ns[sender, to] = due_ns = max(due_ns, self._verified_ns.get((sender, to), 0))
        return due_ns

    def close(self, node: int) -> None:
        """End all connections of a validator that has crashed."""
        count = int(self._validators)
        for sender in range(len(self._arrived_ns) // count):
            for to in list(range(count)) if sender % count == node else [node]:
                self._arrived_ns[count * sender + to] = 0
                self._verified_ns.pop((sender, to), None)


def shuffle_ties(ends: list[tuple[int, int]], key: int, now_ns: int) -> list[int]:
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

    def __init__(self, queue: EventQueue, key: int | None) -> None:
        self._queue = queue
        self.key = key
        """Seeds the order. With None, simultaneous arrivals keep the order of sending."""
        self._ties_drawn_ns = -1

    def first_of_ties(self, due: QueuedCopy) -> QueuedCopy:
        """Return the copy that takes the turn of `due`, which is due to arrive now.

        The first arrival of an instant draws the order of all, and puts the others back.
        """
        queue = self._queue
        now = queue.now_ns
        if now == self._ties_drawn_ns or self.key is None:
            return due
        self._ties_drawn_ns = now
        others = self._take_arrivals()
        if all(copy.hop == due.hop for copy in others):
            # Most ties are a message and the one that has caught up with it on its connection.
            for copy in others:
                queue.insert(now, copy.turn, copy)
            return due
        turns = sorted([copy.turn for copy in others])
        copies = [due, *sorted(others, key=_turn_of)]
        ends = [(copy.hop, copy.receiver.id) for copy in copies]
        order = shuffle_ties(ends, self.key, now)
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
