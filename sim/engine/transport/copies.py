"""A consensus message on its way: on the uplink, as an event of its own, and on the downlink."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.engine.events.event_queue import QueuedEvent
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

    def part(self, connections: list[int]) -> Departure:
        targets = [connection - self.sent.connection for connection in connections]
        part = Departure(self.transport, self.source, self.sent, targets)
        part.queued_ns = self.queued_ns
        part.sequence = self.sequence
        return part

    def begin(self) -> None:
        if self.far_lane is not None and self.reception is None:
            self.transport.wire.send_first_bit(self)

    def end(self) -> None:
        self.transport.wire.launch(self)

    def abandon(self, reason: str) -> None:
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

    __slots__ = ("_transport", "copy", "life", "node", "sent")

    def __init__(self, transport: Transport, node: Node, sent: Transmission, hop: int) -> None:
        super().__init__(sent.size_bytes, hop + sent.connection)
        self._transport = transport
        self.node = node
        self.life = node.life
        self.sent = sent
        self.copy: QueuedCopy | None = None

    def received(self) -> None:
        assert self.copy is not None
        self._transport.inbound.admit(self.copy)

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
