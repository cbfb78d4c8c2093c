"""Hand the ballots that wait in buffers (see `ballots`) to their validators, at the right times."""

from __future__ import annotations

from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.ballots import BallotBuffer
from sim.engine.transport.copies import VERIFIED, ArrivalHandler, QueuedCopy
from sim.engine.transport.node import MessageReceiver, Node
from sim.engine.transport.transmission import Transmission
from sim.engine.transport.verification_cost import ONE_SIGNATURE


class BulkCounting:
    """Counts the ballots whose time has passed, and makes events of those that need one."""

    def __init__(
        self,
        queue: EventQueue,
        nodes: list[Node],
        handler: ArrivalHandler,
        receiver: MessageReceiver,
    ) -> None:
        self._queue = queue
        self._nodes = nodes
        self._handler = handler
        self._receiver = receiver

    def count_ballots(self, node: Node) -> None:
        """Hand a validator the ballots in its buffers that it has verified by now."""
        for buffer in node.buffers:
            ballots = buffer.take_verified(self._queue)
            if ballots:
                self._receiver.count(node, ballots)

    def review_ballots(self, node: Node) -> None:
        """Make an event of the first ballot in each buffer of a validator that may make it act."""
        node.buffers = [buffer for buffer in node.buffers if buffer.size()]
        node.buffer = None
        for buffer in node.buffers:
            ballot = buffer.review(node.validator)
            if ballot[0] >= 0:
                self._schedule_ballot(node, buffer, ballot)

    def _schedule_ballot(
        self, node: Node, buffer: BallotBuffer, ballot: tuple[int, int, int, int]
    ) -> None:
        """Turn a buffered ballot into an event, at the time and turn of its verification."""
        (signer, pair, done_ns, turn) = ballot
        group = buffer.group
        message = group.ballots[signer]
        sent = Transmission(signer, message, group.size_bytes, ONE_SIGNATURE, 0, group.flow)
        copy = QueuedCopy(self._handler, node, pair, sent, VERIFIED)
        copy.life = buffer.life
        self._queue.insert(done_ns, turn, copy)

    def flush(self) -> None:
        """Deliver all verified ballots, so that validators and traffic counts can be read."""
        for node in self._nodes:
            if node.buffers:
                self.count_ballots(node)
                self.review_ballots(node)

    def on_stop(self, node: Node) -> None:
        """Make events of the ballots that a validator was verifying when it crashed or froze."""
        self.count_ballots(node)
        for buffer in node.buffers:
            for ballot in buffer.abandon():
                self._schedule_ballot(node, buffer, ballot)
        node.buffers = []
        node.buffer = None
