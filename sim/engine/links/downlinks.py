"""A lane of a downlink, through which a message flows while it still leaves its sender.

A long message is announced when its first bit arrives, and shares the lane from then on. The lane
learns of a short one only with its last bit, which saves an event for each vote. That message is
placed in the time for which the lane has been idle since its first bit. What does not fit there
shares the lane like any other transfer.
"""

from __future__ import annotations

from typing import Final

from sim.compiled.arrays import i64, vec
from sim.engine.events.event_queue import EventQueue
from sim.engine.links.backpressure import Backpressure
from sim.engine.links.lanes import Lane
from sim.engine.links.shares import NANOBITS, NEVER
from sim.engine.links.transfers import Incoming, Transfer

_GAPS: Final = 16
"""How many idle periods a lane remembers. It is a power of two."""
AFTER_ARRIVALS: Final = 2
"""The priority of the event of a first bit. The last bit of the message before it on its
connection can arrive in the same nanosecond, and must come first."""


class Downlink(Lane):
    """A lane that remembers when it has been idle."""

    def __init__(self, queue: EventQueue, bits_per_s: int) -> None:
        super().__init__(queue, bits_per_s)
        self._gaps_from_ns = vec[i64]([0] * _GAPS)
        self._gaps_to_ns = vec[i64]([0] * _GAPS)
        """A ring of the idle periods before `idle_from_ns` that no message has used."""
        self._newest: i64 = 0
        self._backpressure = Backpressure(self)

    def _remember_idle(self, until_ns: int) -> None:
        """Note the idle gap that ends at `until_ns`, in a ring of the latest gaps."""
        if self.idle_from_ns < until_ns:
            self._newest = newest = (self._newest + 1) & (_GAPS - 1)
            self._gaps_from_ns[newest] = self.idle_from_ns
            self._gaps_to_ns[newest] = until_ns
            self.idle_from_ns = until_ns

    def submit(self, transfer: Transfer, ready_ns: int) -> None:
        """Start a transfer now, ignoring `ready_ns`, after recording the lane's idle time."""
        now = self.queue.now_ns
        if self.idle_from_ns == NEVER:
            self.catch_up(now)
        self._remember_idle(now)
        super().submit(transfer, now)

    def clear(self, reason: str) -> None:
        super().clear(reason)
        self._gaps_to_ns = vec[i64]([0] * _GAPS)

    def passes(self, size_bytes: int, first_bit_ns: int) -> bool:
        """Receive a whole message if the lane has lately been idle for long enough.

        Its last bit arrives now. If the result is False, it must go to `complete`.
        """
        now = self.queue.now_ns
        if self.idle_from_ns == NEVER:
            self.catch_up(now)
        start_ns = first_bit_ns if first_bit_ns > self.idle_from_ns else self.idle_from_ns
        service_ns = self.service_ns(size_bytes)
        if start_ns + service_ns > now:
            return False
        self._remember_idle(start_ns)
        self.idle_from_ns = start_ns + service_ns
        self.served += 1
        self.sent_bytes += size_bytes
        self._busy_ns += service_ns
        return True

    def use_idle_time(self, incoming: Incoming, first_bit_ns: int) -> None:
        """Pass a copy through the idle periods since its first bit, and shorten it to the rest."""
        self.catch_up(self.queue.now_ns)
        self._remember_idle(self.queue.now_ns)
        whole_ns = self.service_ns(incoming.size_bytes)
        missing_ns = whole_ns
        for age in range(_GAPS):
            place = (self._newest - age) & (_GAPS - 1)
            to_ns: int = self._gaps_to_ns[place]
            if to_ns <= first_bit_ns or not missing_ns:
                break
            from_ns: int = self._gaps_from_ns[place]
            taken_ns = min(missing_ns, to_ns - max(from_ns, first_bit_ns))
            self._gaps_to_ns[place] = to_ns - taken_ns
            missing_ns -= taken_ns
        used_ns = whole_ns - missing_ns
        used_bytes = min(incoming.size_bytes, used_ns * self.bits_per_s // NANOBITS)
        self.sent_bytes += used_bytes
        self._busy_ns += used_ns
        incoming.size_bytes -= used_bytes

    def announce(self, incoming: Incoming) -> None:
        """Begin to receive a long message, unless it is lost or its last bit has come already."""
        if not incoming.has_entered and incoming.loss is None:
            incoming.has_entered = True
            self._follow_sender(incoming)
            self.submit(incoming, 0)
            self._backpressure.on_enter(incoming)

    def review_limits(self) -> None:
        """Limit each incoming transfer anew to the pace of its sender."""
        for transfer in self.transfers():
            if isinstance(transfer, Incoming):
                self._follow_sender(transfer)

    def _follow_sender(self, incoming: Incoming) -> None:
        """Adapt a copy to a new rate of its sender, once the bits that left at that rate arrive."""
        uplink = incoming.far_lane
        if uplink is None or uplink.top_bits_per_s == incoming.sender_bits_per_s:
            return
        sending = incoming.sending
        has_left = sending is None or sending.has_ended
        if has_left and uplink.top_bits_per_s < incoming.sender_bits_per_s:
            return
        due_ns = max(self.queue.now_ns, uplink.top_since_ns + incoming.delay_ns)
        self.queue.at(due_ns, self._adopt_rate, (incoming, uplink.top_bits_per_s))

    def _adopt_rate(self, change: tuple[Incoming, int]) -> None:
        """Apply a sender's new rate to its incoming transfer."""
        (incoming, bits_per_s) = change
        self.catch_up(self.queue.now_ns)
        incoming.sender_bits_per_s = bits_per_s
        super().review_limits()

    def complete(self, incoming: Incoming, first_bit_ns: int) -> None:
        """Take the last bit of a message, which is received as soon as it has passed the lane."""
        if incoming.loss is not None:
            incoming.on_lost(incoming.loss)
            return
        if not incoming.has_entered:
            self.use_idle_time(incoming, first_bit_ns)
            incoming.is_awaited = True
            self.announce(incoming)
            return
        self.catch_up(self.queue.now_ns)
        incoming.is_awaited = True
        if incoming.has_passed:
            incoming.on_received()
        elif incoming.number:  # Otherwise it still waits in a queue before the lane.
            self.await_one_more()

    def withdraw(self, incoming: Incoming, reason: str) -> None:
        """Lose a message of which no more bits will come, unless it has been received by now."""
        self.catch_up(self.queue.now_ns)
        if incoming.is_over():
            return
        incoming.abandon(reason)
        if incoming.number and not incoming.has_passed:
            self.cut_short(incoming)
