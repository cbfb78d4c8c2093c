"""PBFT with the request timers of BFT-SMaRt 2.0 (its classes `RequestsTimer` and `Synchronizer`).

PBFT's own timer watches only the head of the queue, so a primary that commits anything keeps its
view. Here every request has a deadline. A long queue then causes view changes, whose messages carry
that queue over links that are already full.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.protocol.baselines.pbft import Commit, Pbft, ViewChange
from sim.protocol.rules import Word
from sim.protocol.types import PayloadRef
from sim.protocol.words import FARTHEST

if TYPE_CHECKING:
    from sim.protocol.hosting.replica import Replica


class Requests(Word):
    """Requests that have timed out. Only their size matters, as the receiver has its own copies."""

    holds = tuple[PayloadRef, ...]
    max_bytes = 1 << 41


class TimedPbft(Pbft):
    """Checks the pending requests twice per view timer, while there are any."""

    def __init__(self, replica: Replica) -> None:
        super().__init__(replica)
        self._replica = replica

    def start(self) -> None:
        """Start PBFT, with no requests being timed."""
        super().start()
        self.checks = self.serial = self.repeats = 0
        self.watched: frozenset[PayloadRef] = frozenset()
        """The requests that were pending at the last check."""
        self.forwarded: frozenset[PayloadRef] = frozenset()
        self.overdue: frozenset[PayloadRef] = frozenset()
        """The requests that go with the current view-change message."""

    def upon(self) -> None:
        """Run PBFT's rules, then check pending requests and repeat overdue ones when due."""
        super().upon()
        if self.news(Requests):
            # If they were kept, the runtime would send them to stalled peers once more.
            self._replica.heard.drop(Requests)
        if self._replica.state_sync.is_busy:
            # A replica that fetches the state cannot tell which requests are still pending.
            self.watched = self.forwarded = self.overdue = frozenset()
            return
        if not (self._replica.electorate.loaded and self.has_transactions(self.final.id)):
            # The mempool is refilled on demand, so it may be empty although requests wait.
            next_tx = self._replica.blocks.tip.next_tx
            if self.watched and self._replica.transactions.batches(next_tx) == ():
                self.watched = self.forwarded = frozenset()
            return
        period_ns = max(1, self.patience(self.view - self.high(Commit).view) // 2)
        if not self.active and self.timer("repeat", period_ns, (self.view, self.repeats)):
            self.repeats += 1
            self._send(self.overdue)
            self.timer("repeat", period_ns, (self.view, self.repeats))
        # The checks pause from the request for a view until a quorum has joined it.
        if not self.active and self.said(ViewChange, self.view).weight < self.quorum:
            return
        if not self.watched or self.timer("check", period_ns, (self.view, self.checks)):
            self._check()
            self.timer("check", period_ns, (self.view, self.checks))

    def _check(self) -> None:
        """Forward a request at its first timeout, and give up the view at its second."""
        next_tx = self._replica.blocks.tip.next_tx
        if self._replica.transactions.batches(next_tx) is None:
            return
        pool = self._replica.pool
        pending = frozenset(pool.draw_refs(next_tx, turn=0, refs=FARTHEST, transactions=FARTHEST))
        late = pending & self.watched
        self._send(late - self.forwarded, self.leader(self.view))
        if late & self.forwarded:
            self.give_up(self.view + 1)
        self.watched, self.forwarded = pending, late
        self.checks += 1

    def give_up(self, view: int) -> None:
        """Send the forwarded requests that are still pending ahead of the view-change message."""
        next_tx = self._replica.blocks.tip.next_tx
        self.overdue = frozenset(r for r in self.forwarded if r.first >= next_tx[r.gateway])
        self._send(self.overdue)
        super().give_up(view)

    def _send(self, requests: frozenset[PayloadRef], to: int | None = None) -> None:
        """Send `requests` to `to`, or to everyone if it is None, without retransmission."""
        if requests and to != self.me:
            # A validator signs once per view, so each message takes a number of its own.
            self.serial = max(self.serial + 1, self.view)
            self.say(Requests, self.serial, tuple(sorted(requests)), to=to)
            self._replica.mine.pop((Requests, self.serial, 0), None)
