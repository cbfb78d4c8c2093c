"""A consensus message on its way: on the uplink, as an event of its own, and on the downlink."""

from __future__ import annotations

from typing import Final

from sim.engine.events.event_queue import QueuedEvent
from sim.engine.links.shares import NEVER
from sim.engine.links.transfers import Incoming, Transfer
from sim.engine.transport.node import Node
from sim.engine.transport.transmission import Transmission

ARRIVING: Final = 0
VERIFIED: Final = 1
BUFFERED: Final = 2


class DepartureHandler:
    """The stage that an uplink notifies about the progress of a `Departure`."""

    def on_first_bit(self, departure: Departure) -> None:
        """Handle a long message that starts to leave the uplink."""
        raise NotImplementedError

    def on_last_bit(self, departure: Departure) -> None:
        """Handle copies that have left the uplink."""
        raise NotImplementedError

    def on_abandoned(self, departure: Departure, reason: str) -> None:
        """Handle copies that will never leave the uplink."""
        raise NotImplementedError

    def refuse(self, copy: Departure, reason: str) -> None:
        """Handle a single copy whose connection is closed."""
        raise NotImplementedError


class ArrivalHandler:
    """The stage that the event queue and a downlink notify about the progress of a `QueuedCopy`."""

    def on_arrival(self, copy: QueuedCopy) -> None:
        """Handle a copy whose last bit reaches the downlink."""
        raise NotImplementedError

    def on_received(self, copy: QueuedCopy) -> None:
        """Handle a copy that has passed the downlink."""
        raise NotImplementedError

    def on_lost(self, copy: QueuedCopy, reason: str) -> None:
        """Handle a copy that was lost on the downlink."""
        raise NotImplementedError

    def on_verified(self, copy: QueuedCopy) -> None:
        """Handle a copy whose signatures have been verified."""
        raise NotImplementedError


class Departure(Transfer):
    """The copies of a message for some `targets`, until they have left the uplink of `source`.

    `sequence` selects their random draws, unless `bits` and `delays_ns` hold these already.
    """

    __slots__ = (
        "_handler",
        "bits",
        "delays_ns",
        "is_abandoned",
        "queued_ns",
        "reception",
        "sent",
        "sequence",
        "source",
        "targets",
    )

    def __init__(
        self, handler: DepartureHandler, source: Node, sent: Transmission, targets: list[int]
    ) -> None:
        offset = sent.connection
        super().__init__(sent.size_bytes, [to + offset for to in targets] if offset else targets)
        self.is_awaited = True
        self._handler = handler
        self.source = source
        self.sent = sent
        self.targets = targets
        self.queued_ns = source.uplink.queue.now_ns
        self.sequence = source.sequence
        self.bits: list[int] | None = None
        self.delays_ns: list[int] | None = None
        self.reception: Reception | None = None
        """For a long message, its part on the downlink, once its first bit has left."""
        self.is_abandoned = False

    def part(self, connections: list[int]) -> Departure:
        """Return a departure of the same message for only these `connections`."""
        targets = [connection - self.sent.connection for connection in connections]
        part = Departure(self._handler, self.source, self.sent, targets)
        part.queued_ns = self.queued_ns
        part.sequence = self.sequence
        return part

    def single(self, place: int) -> Departure:
        """Return one of the copies with all that is known of it. The only one is the departure."""
        if len(self.targets) == 1:
            return self
        return self._selection([place])

    def _selection(self, places: list[int]) -> Departure:
        """Return a new departure that has some of the copies."""
        targets = [self.targets[place] for place in places]
        chosen = Departure(self._handler, self.source, self.sent, targets)
        chosen.queued_ns = self.queued_ns
        chosen.started_ns = self.started_ns
        chosen.sequence = self.sequence
        chosen.reception = self.reception
        if self.bits is not None and self.delays_ns is not None:
            chosen.bits = [self.bits[place] for place in places]
            chosen.delays_ns = [self.delays_ns[place] for place in places]
        return chosen

    def receivers(self) -> list[int]:
        return self.targets

    def leave_out(self, reasons: dict[int, str]) -> None:
        """Refuse and remove the copies for the targets in `reasons`, a reason by target."""
        places: list[int] = []
        for place, to in enumerate(self.targets):
            if to in reasons:
                self._selection([place]).refuse(reasons[to])
            else:
                places.append(place)
        rest = self._selection(places)
        self.targets = rest.targets
        self.connections = rest.connections
        self.bits = rest.bits
        self.delays_ns = rest.delays_ns
        self.is_abandoned = not places

    def arrives_after(self, time_ns: int) -> bool:
        """Return whether a single long copy was, or will be, received at or after some time."""
        reception = self.reception
        if self.is_abandoned or reception is None:
            return not (self.is_abandoned or self.has_ended)
        is_alive = reception.loss is None and reception.life == reception.node.life
        return is_alive and reception.received_ns >= time_ns

    def begin(self) -> None:
        if self.far_lane is not None and self.reception is None and self.targets:
            self._handler.on_first_bit(self)

    def end(self) -> None:
        if self.targets:
            self._handler.on_last_bit(self)

    def refuse(self, reason: str) -> None:
        """Report that the connection of this single copy is closed."""
        self._handler.refuse(self, reason)

    def abandon(self, reason: str) -> None:
        self.is_abandoned = True
        self._handler.on_abandoned(self, reason)


class Reception(Incoming):
    """A copy on the downlink of `node`. `copy` is set when its last bit arrives."""

    __slots__ = ("_handler", "copy", "life", "node", "received_ns", "sent")

    def __init__(self, handler: ArrivalHandler, node: Node, sent: Transmission, hop: int) -> None:
        super().__init__(sent.size_bytes, hop + sent.connection)
        self._handler = handler
        self.node = node
        self.life = node.life
        self.sent = sent
        self.copy: QueuedCopy | None = None
        self.received_ns = NEVER

    def on_received(self) -> None:
        """Note the time at which the copy has crossed the downlink, and pass it to the handler."""
        assert self.copy is not None
        self.received_ns = self.node.downlink.queue.now_ns
        self._handler.on_received(self.copy)

    def on_lost(self, reason: str) -> None:
        assert self.copy is not None
        self._handler.on_lost(self.copy, reason)


class QueuedCopy(QueuedEvent):
    """One copy of a message on its way to one receiver, between the regions of `pair`.

    It is scheduled once per stage: `ARRIVING` when its last bit reaches the downlink, and
    `VERIFIED` when the receiver's CPU is done. A vote that is `BUFFERED` instead needs no second
    event, so its object can be reused.
    """

    __slots__ = (
        "_handler",
        "hop",
        "life",
        "pair",
        "receiver",
        "reception",
        "span_ns",
        "stage",
        "transmission",
    )

    def __init__(
        self, handler: ArrivalHandler, receiver: Node, pair: int, sent: Transmission, stage: int
    ) -> None:
        self._handler = handler
        self.receiver = receiver
        self.life = receiver.life
        self.pair = pair
        self.transmission = sent
        self.stage = stage
        self.hop = sent.sender
        """The validator from which it comes, which may be a relay."""
        self.span_ns = 0
        """The time from its first bit to its last."""
        self.reception: Reception | None = None
        """Its part on the downlink, if it has been announced there."""

    def run(self) -> None:
        """Report the copy's arrival to the handler, or the end of its verification."""
        if self.stage == VERIFIED:
            self._handler.on_verified(self)
        else:
            self._handler.on_arrival(self)
