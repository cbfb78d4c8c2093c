"""Keep the copies of a message that have left together as one entry of the event queue."""

from __future__ import annotations

from typing import Final

from sim.compiled.arrays import append, i64, in_order, vec
from sim.engine.events.event_queue import EventQueue, QueuedEvent
from sim.engine.transport.copies import ARRIVING, BUFFERED, ArrivalHandler, Departure, QueuedCopy
from sim.engine.transport.node import Node

_PER_TURN: Final = 1 << 14
_ID_MASK: Final = _PER_TURN - 1
_TIME_SHIFT: Final = 28
_PER_NS: Final = 1 << _TIME_SHIFT
_TURN_AND_ID: Final = _PER_NS - 1
_LONGEST_FLIGHT_NS: Final = 1 << 62 - _TIME_SHIFT
"""A copy that takes longer than this (17 s) does not fit the key of a `CopiesInFlight`."""


class NodeSnapshot:
    """The region and life of every validator at one time. A change makes a new object."""

    __slots__ = ("lives", "nodes", "regions")

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes = nodes
        self.regions = vec[i64]([node.region for node in nodes])
        self.lives = vec[i64]([node.life for node in nodes])


class CopiesInFlight(QueuedEvent):
    """The copies of one message that have not yet arrived.

    Each copy is one key, which holds its time in flight, its turn and its receiver. The event is
    scheduled for the first of them, and creates each `QueuedCopy` when that arrives.
    """

    __slots__ = (
        "_first_pair",
        "_first_turn",
        "_handler",
        "_hop",
        "_keys",
        "_latest",
        "_next",
        "_queue",
        "_sent",
        "_sent_ns",
        "_span_ns",
        "_then",
    )

    def __init__(
        self,
        queue: EventQueue,
        handler: ArrivalHandler,
        departure: Departure,
        then: NodeSnapshot,
        regions: int,
    ) -> None:
        self._queue = queue
        self._handler = handler
        self._then = then
        self._sent = departure.sent
        self._hop = departure.source.id
        self._span_ns = queue.now_ns - departure.started_ns
        self._first_pair: i64 = departure.source.region * regions
        self._sent_ns: i64 = queue.now_ns
        self._first_turn: i64 = queue.turns
        self._latest: QueuedCopy | None = None
        self._keys = vec[i64]()
        self._next: i64 = 0

    def add(self, to: int, arrives_ns: int) -> bool:
        """Take the copy for validator `to`, or return False if it must be scheduled by itself."""
        sent_ns: int = self._sent_ns
        flight_ns = arrives_ns - sent_ns
        turn = self._queue.take_turn() - self._first_turn
        if flight_ns >= _LONGEST_FLIGHT_NS or turn > _ID_MASK or to > _ID_MASK:
            return False
        self._keys = append(self._keys, flight_ns * _PER_NS + (turn * _PER_TURN + to))
        return True

    def launch(self) -> None:
        """Schedule the first arrival, after the last copy has been added."""
        self._keys = in_order(self._keys)
        self._schedule_next()

    def _schedule_next(self) -> None:
        """Insert this entry into the event queue at the next copy's arrival, if one is left."""
        if self._next < len(self._keys):
            key = self._keys[self._next]
            turn = self._first_turn + (key & _TURN_AND_ID) // _PER_TURN
            self._queue.insert(self._sent_ns + (key >> _TIME_SHIFT), turn, self)

    def run(self) -> None:
        """Deliver the next copy, and reschedule this entry for the one after it."""
        copy = self._take_next()
        self._schedule_next()
        self._handler.on_arrival(copy)

    def take_due(self) -> list[QueuedCopy]:
        """Return the copies that arrive now, with their turns, and schedule the others again."""
        flight_ns = self._queue.now_ns - self._sent_ns
        copies: list[QueuedCopy] = []
        while self._next < len(self._keys):
            key = self._keys[self._next]
            if key >> _TIME_SHIFT != flight_ns:
                self._schedule_next()
                break
            copy = self._take_next()
            copy.turn = self._first_turn + (key & _TURN_AND_ID) // _PER_TURN
            copies.append(copy)
        return copies

    def _take_next(self) -> QueuedCopy:
        """Remove the earliest key, and return its copy."""
        to = self._keys[self._next] & _ID_MASK
        self._next += 1
        then = self._then
        pair = self._first_pair + then.regions[to]
        copy = self._latest
        if copy is not None and copy.stage == BUFFERED:
            copy.receiver = then.nodes[to]
            copy.pair = pair
            copy.stage = ARRIVING
        else:
            copy = QueuedCopy(self._handler, then.nodes[to], pair, self._sent, ARRIVING)
            copy.hop = self._hop
            copy.span_ns = self._span_ns
            self._latest = copy
        copy.life = then.lives[to]
        return copy
