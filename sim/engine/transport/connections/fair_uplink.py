"""Fair queueing on a validator's uplink. `fair_queues` explains the discipline."""

from __future__ import annotations

from typing import Any

from sim.engine.links.transfers import Transfer
from sim.engine.transport.accounts import MessageAccounts
from sim.engine.transport.connections.connections import BLOCKED, RECEIVER_DOWN, Connections
from sim.engine.transport.copies import Departure
from sim.engine.transport.fair_queues import FairQueue, PeerWork, bytes_per_s
from sim.engine.transport.node import Node
from sim.engine.transport.transmission import Transmission
from sim.protocol.limits import Limits


class _Slice(Transfer):
    """A part of a message on the uplink, other than its last."""

    __slots__ = ("_accounts",)

    def __init__(self, accounts: MessageAccounts, size_bytes: int, to: int) -> None:
        super().__init__(size_bytes, [to])
        self._accounts = accounts

    def end(self) -> None:
        self._accounts.sliced_bytes += self.size_bytes


class FairUplink(FairQueue):
    """Replies, forwarded broadcasts and the copies for candidates wait here.

    A validator's own votes and its broadcasts to members do not wait, and so go first.
    """

    def __init__(
        self, node: Node, limits: Limits, connections: Connections, accounts: MessageAccounts
    ) -> None:
        super().__init__(node, limits)
        self._connections = connections
        self._accounts = accounts

    def backlog_ns(self) -> int:
        return self.node.uplink.backlog_ns(self.events.now_ns)

    def per_second(self) -> int:
        return bytes_per_s(self.node.uplink)

    def refusal(self, work: PeerWork) -> str | None:
        """Return why this queued copy can no longer be sent, or None if it can."""
        if work.life != self.node.life or not self.node.up:
            return "sender_down"
        return self._connections.refusal(self.node.id, work.copy.targets[0])

    def drop(self, copy: Any, reason: str) -> None:
        """Discard a queued copy, or let its connection handle an unreachable receiver."""
        departure: Departure = copy
        if reason in (RECEIVER_DOWN, BLOCKED):
            self._connections.refuse(departure, reason)
            return
        departure.is_abandoned = True
        self._accounts.count_unsent(self.node, departure.targets[0], departure.sent, reason)

    def take(self, peer: int, sent: Transmission, to: int, ready_ns: int) -> None:
        """Queue a copy for validator `to`, which counts towards the share of `peer`."""
        self.node.sequence += 1
        departure = self._connections.new_departure(self.node, sent, to)
        departure.ready_ns = ready_ns
        if to not in self.ranks().members_ppm:
            # Slow readers would otherwise gather on the lane, each with the share of a member.
            departure.far_lane = None
        if self._connections.keep_open_copies(departure):
            self.submit(peer, sent, sent.size_bytes, departure)

    def serve(self, copy: Any, amount: int, is_last: bool) -> None:
        """Put the next `amount` bytes of a copy on the uplink; the last slice delivers it."""
        departure: Departure = copy
        if is_last:
            departure.size_bytes = amount
            self.node.uplink.submit(departure, departure.ready_ns)
        else:
            departure.begin()
            part = _Slice(self._accounts, amount, departure.targets[0])
            self.node.uplink.submit(part, departure.ready_ns)
