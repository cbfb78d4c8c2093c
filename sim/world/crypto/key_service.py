"""The time that a remote key service takes to sign: waiting for its quota, plus its latency."""

from __future__ import annotations

from functools import cache
from typing import Final, NamedTuple

from sim.world.chance import interpolate, mix
from sim.world.network.jitter import FIXED_POINT_BITS, shape_table

_NS_PER_NHZ: Final = 10**18
"""At a rate of r nHz, one event occurs every 10**18 / r ns."""


@cache
def _jitter_quantiles() -> list[int]:
    return list(shape_table())


class LatencySpread(NamedTuple):
    """Variation of the latency, with the network's jitter shape and `spread_ns` from p50 to p99."""

    key: int
    """The key of the random draws. There is one draw per request, from any validator."""
    spread_ns: int

    def beyond_ns(self, number: int) -> int:
        """Return the latency of request `number` minus the median, which may be negative."""
        drawn = interpolate(_jitter_quantiles(), mix(self.key, number))
        return self.spread_ns * drawn >> FIXED_POINT_BITS


class KeyService:
    """A service that grants `rate_nhz` signatures per 10**9 s, and up to `burst` at once when idle.

    The quota is a token bucket with a queue (the generic cell rate algorithm, ITU-T I.371), so
    excess requests wait in FIFO order. A `rate_nhz` of 0 means no limit. `delay_ns` is the latency
    of each answer or, with a `tail`, its median. Calls must come in time order.
    """

    __slots__ = ("_due_ns", "_gap_ns", "_tail", "_tolerance_ns", "asked", "delay_ns")

    def __init__(
        self, rate_nhz: int, burst: int, delay_ns: int, tail: LatencySpread | None = None
    ) -> None:
        if rate_nhz < 0 or burst < 1 or delay_ns < 0:
            raise ValueError(
                f"key service: {rate_nhz} nHz, burst {burst}, delay {delay_ns} ns; need a rate "
                "and a delay of 0 or more and a burst of at least 1"
            )
        self._gap_ns = -(-_NS_PER_NHZ // rate_nhz) if rate_nhz else 0
        self._tolerance_ns = self._gap_ns * (burst - 1)
        self._due_ns = 0
        self._tail = tail
        self.delay_ns = delay_ns
        self.asked = 0

    def sign(self, now_ns: int) -> int:
        """Return when a signature that is requested at `now_ns` arrives."""
        due = max(self._due_ns, now_ns)
        granted = max(now_ns, due - self._tolerance_ns)
        self._due_ns = due + self._gap_ns
        self.asked += 1
        late_ns = self.delay_ns
        if self._tail is not None:
            late_ns = max(0, late_ns + self._tail.beyond_ns(self.asked))
        return granted + late_ns
