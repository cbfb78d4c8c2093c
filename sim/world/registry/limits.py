"""Token buckets that limit registrations: one per gateway, and one for the whole registry.

They use the generic cell rate algorithm (ITU-T I.371, 2004, annex A) in integers. A bucket's state
is the theoretical arrival time of the next request. A request at t conforms if that time is at most
t + slack, and then moves it to max(that time, t) + step. With slack = (burst - 1) x step, this
equals a bucket of `burst` tokens that starts full.

A part of each burst can be a *reserve*, which only a registered agent with a token in its own
bucket may use. Other requests are refused while no more than the reserve is left, so the whole
refill then goes to those agents. No request says that it is a failover, since a flood would too.
"""

from __future__ import annotations

from dataclasses import dataclass, field

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM
from sim.world.registry.kernels import reads as kernels

I64 = NDArray[np.int64]

ADMITTED, GATEWAY_LIMIT, REGISTRY_LIMIT = range(3)
VERDICTS = ("admitted", "gateway_rate_limited", "registry_rate_limited")

_NANOHERTZ_NS = 10**18


@dataclass(frozen=True, slots=True)
class TokenBucket:
    """A limit of `rate_nhz` requests per 10**9 seconds, with bursts of up to `burst` requests.

    The step between requests is rounded down to whole nanoseconds. Raises ValueError if the rate or
    the burst is below 1.
    """

    rate_nhz: int
    burst: int
    step_ns: int = field(init=False)
    slack_ns: int = field(init=False)

    def __post_init__(self) -> None:
        if self.rate_nhz < 1 or self.burst < 1:
            raise ValueError(
                f"token bucket: rate {self.rate_nhz} nHz, burst {self.burst}; both must be 1 or "
                "more (leave the limit out to have none)"
            )
        step_ns = max(1, _NANOHERTZ_NS // self.rate_nhz)
        object.__setattr__(self, "step_ns", step_ns)
        object.__setattr__(self, "slack_ns", step_ns * (self.burst - 1))

    def slack_above_ns(self, reserve_ppm: int) -> int:
        """Return the slack that leaves a share of the burst untouched, but at least one token."""
        return max(0, self.slack_ns - self.step_ns * (self.burst * reserve_ppm // PPM))

    def conforms(self, due_ns: int, now_ns: int, reserve_ppm: int = 0) -> bool:
        """Return whether a bucket in state `due_ns` has a token above its reserve at `now_ns`."""
        return due_ns - now_ns <= self.slack_above_ns(reserve_ppm)

    def taken(self, due_ns: int, now_ns: int) -> int:
        """Return the state after a request at `now_ns` took a token."""
        return max(due_ns, now_ns) + self.step_ns


@dataclass(frozen=True, slots=True)
class RegistrationBuckets:
    """The limit of each gateway and of the whole registry. None means no limit."""

    gateway: TokenBucket | None = None
    registry: TokenBucket | None = None
    reserve_ppm: int = 0
    """The share of both bursts that is reserved."""
    agent: TokenBucket | None = None
    """How often each registered agent may use the reserve. None means never."""


class RegistrationMeter:
    """The state of all token buckets. Requests must arrive in time order."""

    __slots__ = ("agent_due_ns", "gateway_due_ns", "limits", "registry_due_ns")

    def __init__(self, limits: RegistrationBuckets, nodes: int) -> None:
        self.limits = limits
        self.gateway_due_ns: I64 = np.zeros(nodes, dtype=np.int64)
        """The state of each node's bucket."""
        self.registry_due_ns: I64 = np.zeros(1, dtype=np.int64)
        self.agent_due_ns: dict[int, int] = {}

    def admit(self, gateway: int, now_ns: int, registered: int | None = None) -> int:
        """Return the verdict on a request. Only if admitted does it take from the buckets.

        `registered` is the agent that sends it, if that has a valid record.
        """
        each = self.limits.agent
        if each is not None and registered is not None:
            due_ns = self.agent_due_ns.get(registered, 0)
            if each.conforms(due_ns, now_ns):
                verdict = self._take_tokens(gateway, now_ns, 0)
                if verdict == ADMITTED:
                    self.agent_due_ns[registered] = each.taken(due_ns, now_ns)
                return verdict
        return self._take_tokens(gateway, now_ns, self.limits.reserve_ppm)

    def _take_tokens(self, gateway: int, now_ns: int, reserve_ppm: int) -> int:
        """Take a token from both buckets and return ADMITTED, or else the limit that refuses."""
        own = self.limits.gateway
        whole = self.limits.registry
        own_due = int(self.gateway_due_ns[gateway])
        whole_due = int(self.registry_due_ns[0])
        if own is not None and not own.conforms(own_due, now_ns, reserve_ppm):
            return GATEWAY_LIMIT
        if whole is not None and not whole.conforms(whole_due, now_ns, reserve_ppm):
            return REGISTRY_LIMIT
        if own is not None:
            self.gateway_due_ns[gateway] = own.taken(own_due, now_ns)
        if whole is not None:
            self.registry_due_ns[0] = whole.taken(whole_due, now_ns)
        return ADMITTED


def limit_steps(limits: RegistrationBuckets) -> I64:
    """Return the step and slack of the gateway's, the registry's and the agent's bucket.

    There is one row for requests above the reserve, and one for those that may use it. A step of 0
    means that there is no such bucket.
    """
    steps = np.zeros((2, 3, 2), dtype=np.int64)
    for place, bucket in enumerate((limits.gateway, limits.registry, limits.agent)):
        if bucket is not None:
            steps[:, place] = bucket.step_ns, bucket.slack_ns
            steps[kernels.ABOVE_RESERVE, place, 1] = bucket.slack_above_ns(limits.reserve_ppm)
    return steps.reshape(2, -1)
