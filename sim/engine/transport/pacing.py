"""Hold back the work that a peer causes beyond its share of a validator's CPU or uplink."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any, Final

from sim.compiled.arrays import i64, vec
from sim.engine.events.event_queue import EventQueue
from sim.protocol.limits import WAITING_MESSAGES, Limits
from sim.protocol.units import PPM

_LATEST_NS: Final = 1 << 61
"""A time that no run reaches. A debt that lasts longer is stored as lasting until then."""


class Pacing:
    """The shares of one resource at every validator, and the messages that wait for them.

    The accounts are those of `PeerShares`, for all validators in one array. `servers` is the number
    of workers of each validator's resource.

    `resume` is called with a waiting item when its turn has come. Per validator and peer,
    `WAITING_MESSAGES` items wait, of which at most one is larger than a block.
    """

    def __init__(
        self, queue: EventQueue, limits: Limits, servers: list[int], resume: Callable[[Any], None]
    ) -> None:
        self._peers: i64 = len(servers)
        self._burst_ns = limits.burst_ns
        self._share_ppm = vec[i64]([limits.share_ppm * each for each in servers])
        self._ready_ns = vec[i64]([-limits.burst_ns] * (self._peers * self._peers))
        """For each peer and validator, the time from which further work may start."""
        self._last_work_ns = self._last_share_ppm = self._debt_ns = 0
        """The latest charge, cached because all votes cost the same."""
        self._queue = queue
        self._large_bytes = limits.block
        self._resume = resume
        self._waiting: dict[tuple[int, int], deque[tuple[Any, bool]]] = {}

    def ready_ns(self, node: int, peer: int) -> int:
        """Return the time from which validator `node` may start further work for `peer`."""
        return self._ready_ns[self._peers * peer + node]

    def charge(self, node: int, peer: int, now_ns: int, work_ns: int) -> None:
        """Record that validator `node` starts work for `peer` now."""
        place = self._peers * peer + node
        ready: int = self._ready_ns[place]
        share: int = self._share_ppm[node]
        if work_ns != self._last_work_ns or share != self._last_share_ppm:
            self._last_work_ns = work_ns
            self._last_share_ppm = share
            self._debt_ns = (work_ns * PPM + share - 1) // share
        idle = now_ns - self._burst_ns
        ready = (ready if ready > idle else idle) + self._debt_ns
        self._ready_ns[place] = ready if ready < _LATEST_NS else _LATEST_NS

    def hold(self, node: int, peer: int, size_bytes: int, item: Any) -> bool:
        """Queue an item until `peer` is within its share. Return False if the queue is full."""
        pair = (node, peer)
        large = size_bytes > self._large_bytes
        waiting = self._waiting.get(pair)
        if waiting is None:
            waiting = self._waiting[pair] = deque()
            self._queue.at(self.ready_ns(node, peer), self._wake, pair)
        elif len(waiting) >= WAITING_MESSAGES or (large and any(each[1] for each in waiting)):
            return False
        waiting.append((item, large))
        return True

    def _wake(self, pair: tuple[int, int]) -> None:
        """Resume the waiting work of a (validator, peer) pair, as far as its share allows."""
        waiting = self._waiting[pair]
        (node, peer) = pair
        while waiting and self.ready_ns(node, peer) <= self._queue.now_ns:
            self._resume(waiting.popleft()[0])
        if waiting:
            self._queue.at(self.ready_ns(node, peer), self._wake, pair)
        else:
            del self._waiting[pair]
