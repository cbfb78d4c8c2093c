"""Hand the ballots that wait in buffers (see `ballots`) to their validators, at the right times."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.engine.transport.ballots import BallotBuffer
from sim.engine.transport.copies import VERIFIED
from sim.engine.transport.node import Node
from sim.engine.transport.transmission import Transmission
from sim.engine.transport.verification_cost import ONE_SIGNATURE

if TYPE_CHECKING:
    from sim.engine.transport.transport import Transport


class BulkCounting:
    """Counts the ballots whose time has passed, and makes events of those that need one."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._queue = transport.queue
        self._nodes = transport.nodes

    def count_ballots(self, node: Node) -> None:
        """Hand a validator the ballots in its buffers that it has verified by now."""
        for buffer in node.buffers:
            ballots = buffer.take_verified(self._queue)
            if ballots:
                self._transport.receiver.count(node, ballots)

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
        (signer, pair, done_ns, turn) = ballot
        group = buffer.group
        message = group.ballots[signer]
        sent = Transmission(signer, message, group.size_bytes, ONE_SIGNATURE, 0, group.flow)
        self._queue.insert(
            done_ns, turn, self._transport.inbound.copy(node.id, buffer.life, pair, sent, VERIFIED)
        )

    def settle(self) -> None:
        """Bring all validators and the counts of traffic up to date, before anybody reads them."""
        for node in self._nodes:
            if node.buffers:
                self.count_ballots(node)
                self.review_ballots(node)

    def stopped(self, node: Node) -> None:
        """Make events of the ballots that a validator was verifying when it crashed or froze."""
        self.count_ballots(node)
        for buffer in node.buffers:
            for ballot in buffer.abandon():
                self._schedule_ballot(node, buffer, ballot)
        node.buffers = []
        node.buffer = None
