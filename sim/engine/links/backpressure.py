"""Backpressure: a busy downlink slows its senders, whose uplinks then serve other peers.

This is TCP's flow control. A sender needs only to keep the path to its receiver full: bits beyond
that would wait before the downlink. Where they pile up, the sender pauses until they have passed,
and then sends at the receiver's rate. It still takes the rate that none of its other connections
can use, so a sender with one receiver is never slowed.
"""

from __future__ import annotations

from typing import Final

from sim.engine.links.lanes import Lane
from sim.engine.links.shares import NEVER
from sim.engine.links.transfers import UNLIMITED, Incoming, Transfer

_PAUSED_BITS_PER_S: Final = 1
_SLOWER_PERCENT: Final = 75
"""A receiver slows a sender only below this share of the sender's rate. Where all links are about
equally busy, slowing would gain nothing and cost many events."""
_SHORTEST_STEP_NS: Final = 1_000_000
_STEPS_PER_DELAY: Final = 8
"""Two reviews are at least 1 ms apart, and at least this fraction of a sender's delay."""
_STEPS_PER_REST: Final = 16
"""A sender is reviewed again after this fraction of the time that it still needs."""
_AFTER_FIRST_BITS: Final = 3
"""The priority of a review, which thus sees all first bits of its instant."""
_AT_NEXT_CHANGE: Final = NEVER - 1
"""Asks for a review when the downlink next changes, and at no earlier time."""


class Backpressure:
    """The long copies for one downlink that are still leaving their senders."""

    def __init__(self, downlink: Lane) -> None:
        self._downlink = downlink
        self._queue = downlink.queue
        self._leaving: list[Incoming] = []
        self._slowed: dict[Transfer, Lane] = {}
        """The transfers that have been slowed, each with its uplink."""
        self._due_ns = NEVER
        self._earliest_ns = 0

    def on_enter(self, incoming: Incoming) -> None:
        """Track a copy that enters the downlink, and review the senders' rates if it competes."""
        if self._leaving and not _is_leaving(self._leaving[-1]):
            self._leaving.pop()
        if _is_leaving(incoming):
            self._leaving.append(incoming)
        if self._leaving and self._downlink.busy_connections() > 1:
            self._review_at(self._queue.now_ns)

    def _review_at(self, when_ns: int) -> None:
        """Schedule a review of the senders' rates, unless an earlier one is due."""
        when_ns = max(when_ns, self._earliest_ns)
        if when_ns < self._due_ns:
            self._due_ns = when_ns
            self._queue.at(when_ns, self._review, None, _AFTER_FIRST_BITS)

    def _review(self, _: None) -> None:
        """Slow the senders that outrun this downlink, and release those that no longer do."""
        now = self._queue.now_ns
        if now != self._due_ns:
            return
        self._due_ns = NEVER
        self._downlink.catch_up(now)
        self._leaving = [each for each in self._leaving if _is_leaving(each)]
        before = self._slowed
        self._slowed = {}
        next_ns = min([self._adapt(each) for each in self._leaving], default=NEVER)
        for transfer, uplink in before.items():
            if transfer not in self._slowed and not transfer.has_ended:
                uplink.slow_down(transfer, UNLIMITED)
        delay_ns = min([each.delay_ns for each in self._leaving], default=0)
        self._earliest_ns = now + max(_SHORTEST_STEP_NS, delay_ns // _STEPS_PER_DELAY)
        if next_ns < NEVER:
            self._review_at(min(next_ns, self._downlink.next_change_ns()))

    def _adapt(self, incoming: Incoming) -> int:
        """Slow the sender of a copy if the downlink lags behind it. Return when to look again."""
        sending = incoming.sending
        uplink = incoming.far_lane
        if sending is None or not isinstance(uplink, Lane):
            return NEVER
        connections = max(1, uplink.busy_connections())
        sender_bits_per_s = min(uplink.bits_per_s // connections, sending.limit_bits_per_s())
        if 100 * self._downlink.fair_share_bits_per_s() >= _SLOWER_PERCENT * sender_bits_per_s:
            return NEVER
        now = self._queue.now_ns
        received = self._downlink.progress_of(incoming)
        if received is None:
            # It waits behind another copy of its connection, which ends at a change of the lane.
            return _AT_NEXT_CHANGE
        (unreceived, bits_per_s) = received
        later_ns = now + unreceived // bits_per_s // _STEPS_PER_REST
        sent = uplink.progress_of(sending) if connections > 1 else None
        if sent is None:
            return later_ns
        ahead_ns = (unreceived - sent[0]) // bits_per_s - incoming.delay_ns
        if ahead_ns < -_SHORTEST_STEP_NS:
            return later_ns
        is_far_ahead = ahead_ns > _SHORTEST_STEP_NS
        self._slowed[sending] = uplink
        uplink.slow_down(sending, _PAUSED_BITS_PER_S if is_far_ahead else bits_per_s)
        return min(later_ns, now + ahead_ns) if is_far_ahead else later_ns


def _is_leaving(incoming: Incoming) -> bool:
    sending = incoming.sending
    return sending is not None and not sending.has_ended and incoming.loss is None
