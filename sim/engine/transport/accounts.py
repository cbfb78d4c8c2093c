"""Account for each copy that is delivered or lost, in the traffic counts and the message trace."""

from __future__ import annotations

from typing import Any

from sim.engine.events.event_queue import EventQueue
from sim.engine.events.row_stream import RowStream
from sim.engine.transport.copies import QueuedCopy
from sim.engine.transport.node import MessageReceiver, Node
from sim.engine.transport.traffic import ConsensusTraffic, Flow
from sim.engine.transport.transmission import Transmission
from sim.protocol.limits import OVER_SHARE
from sim.protocol.messages import Message
from sim.protocol.words import Again, Word

NOWHERE = -1
"""Stands for the epoch or view of a message that has none."""


class MessageAccounts:
    """The outcomes of all copies. Peers that exceed their share are reported to `receiver`."""

    def __init__(
        self,
        queue: EventQueue,
        nodes: list[Node],
        traffic: ConsensusTraffic,
        receiver: MessageReceiver | None,
        trace: MessageTrace | None,
    ) -> None:
        self._queue = queue
        self._nodes = nodes
        self._receiver = receiver
        self.traffic = traffic
        self.trace = trace
        self.multiplied_bytes = 0
        """Bytes of copies that pass no uplink: duplicates, and those of a computed flood."""
        self.sliced_bytes = 0
        """Bytes that uplinks have sent of copies whose last bit has not left."""
        self.own_flow = Flow("own", 1)
        """Counts a node's messages to itself. These counts are never recorded."""

    def pair_of(self, source: Node, target: Node) -> int:
        """Return the index under which `traffic` counts the two validators' regions."""
        return source.region * self.traffic.regions + target.region

    def count_delivery(self, copy: QueuedCopy) -> None:
        """Count a copy that has reached its receiver."""
        sent = copy.transmission
        sent.flow.deliver(copy.pair, sent.size_bytes)
        if self.trace is not None:
            outcome = "delivered" if sent.verified else "corrupted"
            self.trace.record_end(copy, self._queue.now_ns, outcome)

    def count_unsent(self, source: Node, to: int, sent: Transmission, reason: str) -> None:
        """Count a copy that is dropped before it leaves its sender."""
        pair = self.pair_of(source, self._nodes[to])
        sent.flow.offer(pair, 0)
        self.traffic.count_loss(reason, sent.flow, pair, 0)
        if reason == OVER_SHARE and self._receiver is not None:
            self._receiver.suspect(source, to if sent.relay is None else sent.sender, reason)

    def count_loss(self, copy: QueuedCopy, reason: str) -> None:
        """Count a copy that was sent, but will not reach its receiver's state machine."""
        sent = copy.transmission
        if sent.flow is self.own_flow:
            return
        if self.trace is not None:
            self.trace.record_end(copy, self._queue.now_ns, "dropped", reason)
        self.traffic.count_loss(reason, sent.flow, copy.pair, sent.size_bytes)
        if reason == OVER_SHARE and self._receiver is not None:
            self._receiver.suspect(copy.receiver, sent.sender, reason)


class MessageTrace:
    """Writes the `messages` table: each copy that is in flight within [`from_ns`, `to_ns`].

    Its memory is bounded by the messages in flight.
    """

    def __init__(self, rows: RowStream, from_ns: int, to_ns: int) -> None:
        self._row = rows.append_row
        self._from_ns = from_ns
        self._to_ns = to_ns
        self._open: dict[QueuedCopy, tuple[int, int, int]] = {}
        """For each copy in flight: its sender, when it was queued, and when it left."""

    def record_send(self, copy: QueuedCopy, source: Node, now_ns: int, departed_ns: int) -> None:
        """Note that a message for one receiver is handed to its sender's uplink."""
        if now_ns <= self._to_ns:
            self._open[copy] = (source.id, now_ns, departed_ns)

    def record_end(self, copy: QueuedCopy, now_ns: int, outcome: str, reason: str = "") -> None:
        """Write the row of a message that has reached its receiver, or never will."""
        noted = self._open.pop(copy, None)
        if noted is None or now_ns < self._from_ns:
            return
        source, sent_ns, departed_ns = noted
        message = copy.transmission.message
        epoch, view = epoch_and_view(message)
        self._row(
            "messages",
            sent_ns=sent_ns,
            departed_ns=departed_ns,
            ended_ns=now_ns,
            source=source,
            destination=copy.receiver.id,
            origin=copy.transmission.sender,
            kind=copy.transmission.flow.name,
            epoch=epoch,
            view=view,
            size_bytes=copy.transmission.size_bytes,
            outcome=outcome,
            reason=reason,
        )

    def finish(self, now_ns: int) -> None:
        """Write the rows of the messages that are still in flight when the run ends."""
        for copy in list(self._open):
            self.record_end(copy, now_ns, "in_flight")


def epoch_and_view(message: Message) -> tuple[int, int]:
    """Return the epoch and view of a message, with NOWHERE for one that it does not have.

    For a message with several votes or blocks, these are taken from the first.
    """
    if isinstance(message, Word):
        return min(message.height, 1 << 62), min(message.view, 1 << 62)
    if isinstance(message, Again):
        return NOWHERE, NOWHERE
    part: Any = message[0]
    if type(part) is tuple:
        part = part[0] if part else message
    if hasattr(part, "qc"):
        part = part.qc
    if not hasattr(part, "epoch"):
        part = message
    return getattr(part, "epoch", NOWHERE), getattr(part, "view", NOWHERE)
