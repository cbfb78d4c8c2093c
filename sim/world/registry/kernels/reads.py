"""Compiled forms of `limits`, `quorum` and `placement.coordinator`, with identical results."""

from __future__ import annotations

from typing import Any

from sim.world.kernels.shared import compiled

ABOVE_RESERVE, WITH_RESERVE = range(2)
"""The rows of `limits.limit_steps`."""
AGENT_STEP, AGENT_SLACK = 4, 5
"""Its columns for an agent's own bucket."""


@compiled
def admit_registration(
    gateway_due_ns: Any, registry_due_ns: Any, steps: Any, gateway: int, now_ns: int
) -> int:
    """Return the verdict on one request and take its tokens, by one row of `limit_steps`."""
    own = gateway_due_ns[gateway]
    whole = registry_due_ns[0]
    if steps[0] > 0 and own - now_ns > steps[1]:
        return 1
    if steps[2] > 0 and whole - now_ns > steps[3]:
        return 2
    if steps[0] > 0:
        gateway_due_ns[gateway] = max(own, now_ns) + steps[0]
    if steps[2] > 0:
        registry_due_ns[0] = max(whole, now_ns) + steps[2]
    return 0


@compiled
def quorum_wait(trips: Any, count: int, needed: int) -> int:
    """Return the `needed`-th smallest non-negative value of `trips[:count]`, or -1 if too few.

    This reorders `trips`. The rule is that of `quorum.quorum_wait_ns`.
    """
    if needed == 0:
        return 0
    size = 0
    for i in range(count):
        trip = trips[i]
        if trip < 0:
            continue
        place = size
        while place > 0 and trips[place - 1] > trip:
            trips[place] = trips[place - 1]
            place -= 1
        trips[place] = trip
        size += 1
    return int(trips[needed - 1]) if size >= needed else -1


@compiled
def coordinator_of(
    hosts: Any, distance_ns: Any, region: Any, own_region: int, known_down: Any, attempt: int
) -> int:
    """Return the host that a gateway asks, like `placement.coordinator`.

    `hosts` is one row of a placement, padded with -1. `distance_ns` is the median delay by pair of
    regions. `region` and `known_down` are indexed by node. The row is short, so ranks are counted
    instead of sorted.
    """
    serving = 0
    count = 0
    for i in range(len(hosts)):
        if hosts[i] >= 0:
            count += 1
            serving += known_down[hosts[i]] == 0
    wanted = attempt % (serving if serving > 0 else count)
    for i in range(count):
        if serving > 0 and known_down[hosts[i]] != 0:
            continue
        own = distance_ns[own_region, region[hosts[i]]]
        rank = 0
        for j in range(count):
            if serving > 0 and known_down[hosts[j]] != 0:
                continue
            other = distance_ns[own_region, region[hosts[j]]]
            if other < own or (other == own and j < i):
                rank += 1
        if rank == wanted:
            return int(hosts[i])
    return -1
