"""Record single messages between validators in the table `messages`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sim.engine.events.row_stream import RowStream
from sim.engine.transport.node import Node
from sim.protocol.messages import Message
from sim.protocol.words import Again, Word

if TYPE_CHECKING:
    from sim.engine.transport.copies import QueuedCopy

NOWHERE = -1
"""Stands for the epoch or view of a message that has none."""


class MessageTrace:
    """Records each message that is in flight at some time in a window, including its ends.

    Its memory is bounded by the messages in flight.
    """

    def __init__(self, rows: RowStream, from_ns: int, to_ns: int) -> None:
        self._row = rows.append_row
        self._from_ns = from_ns
        self._to_ns = to_ns
        self._open: dict[QueuedCopy, tuple[int, int, int]] = {}
        """For each copy in flight: its sender, when it was queued, and when it left."""

    def sent(self, copy: QueuedCopy, source: Node, now_ns: int, departed_ns: int) -> None:
        """Note that a message for one receiver is handed to its sender's uplink."""
        if now_ns <= self._to_ns:
            self._open[copy] = (source.id, now_ns, departed_ns)

    def ended(self, copy: QueuedCopy, now_ns: int, outcome: str, reason: str = "") -> None:
        """Write the row of a message that has reached its receiver, or never will."""
        noted = self._open.pop(copy, None)
        if noted is None or now_ns < self._from_ns:
            return
        source, sent_ns, departed_ns = noted
        message = copy.transmission.message
        epoch, view = about(message)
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
            self.ended(copy, now_ns, "in_flight")


def about(message: Message) -> tuple[int, int]:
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
