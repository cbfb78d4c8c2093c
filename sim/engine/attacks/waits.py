"""Measure how long the users of honest validators wait for their transactions.

An attacker can always keep its own users waiting, so only the other gateways count.
"""

from __future__ import annotations

from collections.abc import Container

from sim.engine.payload.base import Payload, Submissions
from sim.engine.recording.chain_rows import ChainRows
from sim.monitor.base import NOBODY
from sim.protocol.types import Block
from sim.settings.quantities import AtLeast

_UNFINISHED = 0.05
"""The mean is a lower bound if unfinished waits make up more than this share of it."""


class HonestWaits:
    """The waits of the transactions that enter at any validator but the `attackers`."""

    def __init__(self, attackers: Container[int], chain: ChainRows, payload: Payload) -> None:
        self._attackers = attackers
        self._payload = payload
        self._next_tx: dict[int, int] = {}
        """By gateway, the first transaction that is not yet counted. A DAG may repeat a batch."""
        self.committed = 0
        self.waited_ns = 0
        """The sum of the waits of the committed transactions."""
        self.longest_ns = 0
        self.submitted_ns = 0
        """The sum of the times at which they were submitted."""
        # The source of the transactions forgets their times as soon as it learns of the commit.
        chain.first_commits.insert(0, self._add_committed_waits)

    def _add_committed_waits(self, block: Block, now_ns: int) -> None:
        """Add the waits of the honest transactions that a block is the first to commit."""
        for ref in block.payload:
            # The blocks of a program repeat no batch, but may hold them in any order.
            is_repeated = block.proposer != NOBODY and ref.first < self._next_tx.get(ref.gateway, 0)
            if ref.gateway in self._attackers or is_repeated:
                continue
            self._next_tx[ref.gateway] = ref.last + 1
            for sent in self._payload.submissions(ref):
                self.committed += sent.transactions
                self.waited_ns += sent.transactions * now_ns - sent.sum_ns
                self.longest_ns = max(self.longest_ns, now_ns - sent.first_ns)
                self.submitted_ns += sent.sum_ns

    def _pending_submissions(self) -> list[Submissions]:
        """Return when the transactions that still wait were submitted."""
        waiting = self._payload.uncommitted()
        return [sent for gateway, sent in waiting if gateway not in self._attackers]

    def ages_ns(self, now_ns: int) -> list[int]:
        """Return how long the uncommitted transactions have waited, once for each submission."""
        return [max(0, now_ns - sent.first_ns) for sent in self._pending_submissions()]

    def mean_ns(self, now_ns: int) -> int | None:
        """Return the mean wait in a run that has ended, with the age of those that still wait."""
        waiting = self._pending_submissions()
        count = self.committed + sum(sent.transactions for sent in waiting)
        ages_ns = sum(max(0, sent.transactions * now_ns - sent.sum_ns) for sent in waiting)
        if not count:
            return None
        total_ns = self.waited_ns + ages_ns
        is_open = ages_ns > _UNFINISHED * total_ns
        return AtLeast(total_ns // count) if is_open else total_ns // count
