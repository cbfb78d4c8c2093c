"""Share a validator's downlink, CPU and uplink among its peers, in the order of `FairOrder`.

A message that finds its station idle passes whole, and costs no event. Otherwise it waits in a fair
queue, which feeds the station only as much as that can serve in about `SLICE_NS`. Large messages
pass in slices, so none can block a station.
"""

from __future__ import annotations

from typing import Any, Final

from sim.engine.links.lanes import Lane
from sim.engine.links.transfers import UNLIMITED, Transfer
from sim.engine.transport.copies import ArrivalHandler, QueuedCopy, Reception
from sim.engine.transport.node import Node, state_machine_of
from sim.engine.transport.transmission import Transmission
from sim.protocol.limits import OVER_SHARE, Limits
from sim.protocol.peer_defences import SHUT_OUT, FairOrder, PeerRanks, ranks_of
from sim.protocol.units import PPM, SECOND_NS

SLICE_NS: Final = 1_000_000
WHOLE_SLICES: Final = 10
"""An idle station takes a message of up to this many slices whole. A proposal among 150 validators
needs about four slices of CPU time."""
_IN_ORDER: Final = -1
"""The one connection on which slices pass a downlink, in the order of the fair queue."""
_WAITING: Final = 256
"""The most messages that wait in one queue. Together they are no larger than the largest one."""


class PeerWork:
    """A message that waits, with the bytes or the nanoseconds of CPU time that it still needs."""

    __slots__ = ("copy", "left", "life", "queue", "sent")

    def __init__(self, sent: Transmission, left: int, life: int, copy: Any, queue: int) -> None:
        self.sent = sent
        self.left = left
        self.life = life
        self.copy = copy
        """Its `Reception`, `QueuedCopy` or `Departure`, for the downlink, CPU or uplink."""
        self.queue = queue


class FairQueue:
    """The work that waits for one station of one validator."""

    def __init__(self, node: Node, limits: Limits) -> None:
        self.node = node
        self.events = node.uplink.queue
        self._order = FairOrder(limits.burst_ns)
        self._stakeless_ppm = limits.stakeless_ppm
        self._ranks: PeerRanks | None = None
        self._most_bytes = max(limits.by_kind.values())
        self._bytes: dict[int, int] = {}
        """The room that the messages of each queue take."""

    def backlog_ns(self) -> int:
        """Return how long the station needs for what it has been given."""
        raise NotImplementedError

    def per_second(self) -> int:
        """Return the amount that the station serves in a second."""
        raise NotImplementedError

    def serve(self, copy: Any, amount: int, is_last: bool) -> None:
        """Give the station a slice. After the last one, the message goes on its way."""
        raise NotImplementedError

    def drop(self, copy: Any, reason: str) -> None:
        """Count a message as lost."""
        raise NotImplementedError

    def refusal(self, work: PeerWork) -> str | None:
        """Return why a message that has waited is no longer served, or None."""
        raise NotImplementedError

    def ranks(self) -> PeerRanks:
        """Return the standing of the peers in the validator's own epoch."""
        ranks = ranks_of(state_machine_of(self.node).chain, self._stakeless_ppm, self._ranks)
        self._ranks = ranks
        return ranks

    def submit(self, peer: int, sent: Transmission, amount: int, copy: Any) -> None:
        """Serve a message at once if it is in nobody's way, or else queue it for `peer`."""
        is_alone = self._order.is_empty()
        if is_alone and self._passes_whole(amount):
            self.serve(copy, amount, True)
            return
        ranks = self.ranks()
        queue = ranks.queue_of(peer)
        taken_bytes = self._bytes.get(queue, 0)
        if taken_bytes and taken_bytes + self._room(sent) > self._most_bytes:
            self.drop(copy, OVER_SHARE)
            return
        self._bytes[queue] = taken_bytes + self._room(sent)
        self._order.add(ranks, peer, PeerWork(sent, amount, self.node.life, copy, queue))
        if is_alone:
            self._feed(None)

    def _passes_whole(self, amount: int) -> bool:
        """Return whether work of this size may start at once, without being sliced."""
        backlog_ns = self.backlog_ns()
        if not backlog_ns:
            return amount <= WHOLE_SLICES * self._slice()
        return backlog_ns <= SLICE_NS and amount <= self._slice()

    def _room(self, sent: Transmission) -> int:
        """Return the bytes that a waiting message takes of its peer's queue."""
        return max(sent.size_bytes, self._most_bytes // _WAITING)

    def _slice(self) -> int:
        """Return how much work the station does in `SLICE_NS`."""
        return max(1, self.per_second() // (SECOND_NS // SLICE_NS))

    def _feed(self, _: None) -> None:
        """Give peers their turns until the station has a slice of work queued."""
        order = self._order
        while not order.is_empty() and self.backlog_ns() <= SLICE_NS:
            self._take_turn(order.first())
        if not order.is_empty():
            self.events.at(self.events.now_ns + self.backlog_ns() - SLICE_NS, self._feed, None)

    def _take_turn(self, work: PeerWork) -> None:
        """Serve one slice of a message, or drop the whole of it."""
        reason = self.refusal(work)
        amount = 0 if reason else min(work.left, self._slice())
        work.left -= amount
        is_done = reason is not None or not work.left
        if is_done:
            self._bytes[work.queue] -= self._room(work.sent)
        self._order.charge(self.ranks(), amount * SECOND_NS // self.per_second(), is_done)
        if reason is None:
            self.serve(work.copy, amount, is_done)
        else:
            self.drop(work.copy, reason)


def bytes_per_s(lane: Lane) -> int:
    return max(1, lane.bits_per_s // 8)


class Verifier(ArrivalHandler):
    """The stage behind a receiver's fair queues."""

    def is_shut_out(self, node: Node, sent: Transmission) -> bool:
        """Return whether a message comes from a peer that `node` has banned."""
        raise NotImplementedError

    def check(self, copy: QueuedCopy, more_ns: int, is_split: bool = False) -> None:
        """Reject or verify a message whose turn on the CPU has come."""
        raise NotImplementedError


class _ReceivingQueue(FairQueue):
    def __init__(self, node: Node, limits: Limits, verifier: Verifier) -> None:
        super().__init__(node, limits)
        self._verifier = verifier

    def refusal(self, work: PeerWork) -> str | None:
        """Return why this queued copy must be dropped (receiver down, sender banned), or None."""
        if work.life != self.node.life or not self.node.up:
            return "receiver_down"
        return SHUT_OUT if self._verifier.is_shut_out(self.node, work.sent) else None


class FairDownlink(_ReceivingQueue):
    """The receiver decides by flow control whose bytes come next. The others wait at the sender."""

    def backlog_ns(self) -> int:
        return self.node.downlink.backlog_ns(self.events.now_ns)

    def per_second(self) -> int:
        return bytes_per_s(self.node.downlink)

    def take(self, reception: Reception) -> None:
        """Queue the bytes of a copy that have not passed the downlink yet."""
        reception.has_entered = True
        reception.connections = [_IN_ORDER]
        reception.far_lane = None
        reception.most_bits_per_s = UNLIMITED
        self.submit(reception.sent.sender, reception.sent, reception.size_bytes, reception)

    def refusal(self, work: PeerWork) -> str | None:
        loss: str | None = work.copy.loss
        return loss or super().refusal(work)

    def drop(self, copy: Any, reason: str) -> None:
        reception: Reception = copy
        reception.abandon(reason)

    def serve(self, copy: Any, amount: int, is_last: bool) -> None:
        """Put the next `amount` bytes of a copy on the downlink; the last slice completes it."""
        transfer: Transfer = copy if is_last else Transfer(amount, [_IN_ORDER])
        transfer.size_bytes = amount
        self.node.downlink.submit(transfer, 0)


class FairCpu(_ReceivingQueue):
    """All workers share the work that would keep one of them for longer than a slice."""

    def backlog_ns(self) -> int:
        return self.node.cpu.backlog_ns(self.events.now_ns)

    def per_second(self) -> int:
        return max(1, self.node.cpu.workers * SECOND_NS * PPM // self.node.cpu.slowdown_ppm)

    def drop(self, copy: Any, reason: str) -> None:
        self._verifier.on_lost(copy, reason)

    def serve(self, copy: Any, amount: int, is_last: bool) -> None:
        """Spend `amount` ns of CPU time on a copy; the last slice completes its verification."""
        if is_last:
            event: QueuedCopy = copy
            self._verifier.check(event, amount - event.transmission.work_ns, amount > SLICE_NS)
        else:
            self.node.cpu.serve_split(self.events.now_ns, amount)
