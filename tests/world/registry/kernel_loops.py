"""Apply the registry's kernels to many cases, as the agent model does."""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.chance import I64
from sim.world.registry.kernels import reads
from sim.world.registry.limits import RegistrationMeter, limit_steps
from sim.world.registry.quorum import quorum_size


def admit_many(meter: RegistrationMeter, gateways: Any, times_ns: Any) -> I64:
    """Return the verdicts on many requests of new agents, as `meter.admit` would in that order."""
    steps = limit_steps(meter.limits)[reads.ABOVE_RESERVE]
    buckets = meter.gateway_due_ns, meter.registry_due_ns, steps
    requests = zip(map(int, gateways), map(int, times_ns), strict=True)
    return np.array([reads.admit_registration(*buckets, *request) for request in requests])


def quorum_waits_ns(round_trips_ns: I64, replicas: int) -> I64:
    """Return the wait for a quorum in each row of int64[n, others], or -1 if there is none."""
    needed = quorum_size(replicas) - 1
    return np.array([reads.quorum_wait(row.copy(), len(row), needed) for row in round_trips_ns])
