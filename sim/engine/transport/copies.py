"""A consensus message on its way: on the uplink, as an event of its own, and on the downlink."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.engine.events.event_queue import QueuedEvent
from sim.engine.links.shares import NEVER
from sim.engine.links.transfers import Incoming, Transfer
from sim.engine.transport.node import Node
from sim.engine.transport.transmission import Transmission

if TYPE_CHECKING:
    from sim.engine.transport.transport import Transport

ARRIVING: Final = 0
VERIFIED: Final = 1


class Departure(Transfer):
    """The copies of a message for some `targets`, until they have left the uplink of `source`.

    `sequence` selects their random draws, unless `bits` and `delays_ns` hold these already.
    """

    __slots__ = (
        "bits",
        "delays_ns",
        "is_abandoned",
        "queued_ns",
        "reception",
        "sent",
        "sequence",
        "source",
        "targets",
        "transport",
    )

    def __init__(
        self, transport: Transport, source: Node, sent: Transmission, targets: list[int]
    ) -> None:
        offset = sent.connection
        super().__init__(sent.size_bytes, [to + offset for to in targets] if offset else targets)
        self.is_awaited = True
        self.transport = transport
        self.source = source
        self.sent = sent
        self.targets = targets
        self.queued_ns = transport.queue.now_ns
        self.sequence = source.sequence
        self.bits: list[int] | None = None
        self.delays_ns: list[int] | None = None
        self.reception: Reception | None = None
        """For a long message, its part on the downlink, once its first bit has left."""
        self.is_abandoned = False

    def part(self, connections: list[int]) -> Departure:
        targets = [connection - self.sent.connection for connection in connections]
        part = Departure(self.transport, self.source, self.sent, targets)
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
        chosen = Departure(self.transport, self.source, self.sent, targets)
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
        places: list[int] = []
        for place, to in enumerate(self.targets):
            if to in reasons:
                self.transport.connections.refuse(self._selection([place]), reasons[to])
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
            self.transport.wire.send_first_bit(self)

    def end(self) -> None:
        if self.targets:
            self.transport.wire.launch(self)

    def abandon(self, reason: str) -> None:
        self.is_abandoned = True
        self.transport.wire.strand(self, reason)


class Slice(Transfer):
    """A part of a message on the uplink, other than its last."""

    __slots__ = ("_transport",)

    def __init__(self, transport: Transport, size_bytes: int, to: int) -> None:
        super().__init__(size_bytes, [to])
        self._transport = transport

    def end(self) -> None:
        self._transport.sliced_bytes += self.size_bytes


class Reception(Incoming):
    """A copy on the downlink of `node`. `copy` is set when its last bit arrives."""

    __slots__ = ("_transport", "copy", "life", "node", "received_ns", "sent")

    def __init__(self, transport: Transport, node: Node, sent: Transmission, hop: int) -> None:
        super().__init__(sent.size_bytes, hop + sent.connection)
        self._transport = transport
        self.node = node
        self.life = node.life
        self.sent = sent
        self.copy: QueuedCopy | None = None
        self.received_ns = NEVER

    def received(self) -> None:
        assert self.copy is not None
        self.received_ns = self._transport.queue.now_ns
        self._transport.inbound.take_in(self.copy)

    def lost(self, reason: str) -> None:
        assert self.copy is not None
        self._transport.lose(self.copy, reason)


class QueuedCopy(QueuedEvent):
    """One copy of a message on its way to one receiver, between the regions of `pair`.

    It is scheduled once per stage: `ARRIVING` when its last bit reaches the downlink, and
    `VERIFIED` when the receiver's CPU is done.
    """

    __slots__ = (
        "hop",
        "life",
        "pair",
        "receiver",
        "reception",
        "span_ns",
        "stage",
        "transmission",
        "transport",
    )

    def __init__(
        self, transport: Transport, receiver: Node, pair: int, sent: Transmission, stage: int
    ) -> None:
        self.transport = transport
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
        if self.stage == VERIFIED:
            self.transport.inbound.hand_over(self)
        else:
            self.transport.inbound.arrive(self.transport.ties.first_of_ties(self))
