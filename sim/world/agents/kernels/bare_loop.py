"""A speed baseline that makes only the random draws and memory accesses of the agent model.

It uses a million agents, the message rate of `million_agents` and the model's row layouts. Nothing
is sorted, queued or decided, so the values that it computes are meaningless.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np

from sim.world.agents.state.rows import CACHE_ROW, MESSAGE_ROW
from sim.world.chance import Chance
from sim.world.kernels.events import DUE
from sim.world.kernels.shared import aligned_rows, compiled, mix64, prefetch_near, scaled64

AGENTS = 1_000_000
MESSAGES = 20_100
"""The number of messages per time step."""
_CACHED = 150 * 8_192
_BUCKETS = 1 << 20
AHEAD = 20
_KEY = np.uint64(1)
_TIME, _TARGET, _DELAY, _ENTRY, _BUCKET, _REST = range(6)


class BareState(NamedTuple):
    contacts: Any
    alias: Any
    cache: Any
    rows: Any
    free: Any
    latencies: Any
    """A histogram in which each message is counted once."""
    due: Any
    drawn: Any


def bare_state() -> BareState:
    rng = Chance(1, 0).stream("bare loop")
    return BareState(
        contacts=rng.integers(0, 1 << 40, AGENTS),
        alias=rng.integers(0, AGENTS, AGENTS),
        cache=aligned_rows(CACHE_ROW, _CACHED),
        rows=aligned_rows(MESSAGE_ROW, 3 * MESSAGES),
        free=rng.permutation(3 * MESSAGES)[:MESSAGES].astype(np.int32),
        latencies=np.zeros(_BUCKETS, np.int32),
        due=np.zeros((2, MESSAGES + AHEAD), DUE),
        drawn=np.zeros((_REST + 1, MESSAGES + AHEAD), np.int64),
    )


@compiled
def run_bare_step(state: Any, step: int) -> None:
    """Take the messages of one time step from their random draws to the latency histogram."""
    contacts, alias, cache, rows, free, latencies, due, drawn = state
    for purpose, below in enumerate((1 << 27, AGENTS, 1 << 16, _CACHED, _BUCKETS, 2, 2, 2, 512)):
        into = drawn[min(purpose, _REST)]
        for i in range(MESSAGES):
            into[i] = scaled64(mix64(_KEY, step, 16 * i + purpose), below)
    targets = drawn[_TARGET]
    for i in range(MESSAGES):  # popularity
        prefetch_near(alias, targets[i + AHEAD])
        targets[i] = alias[targets[i]]
    for i in range(MESSAGES):  # offered, by senders in order
        prefetch_near(contacts, targets[i + AHEAD])
        row = rows[free[i]]
        event = due[0, i]
        source = i * AGENTS // MESSAGES
        row.created_ns = drawn[_TIME, i]
        row.source = source
        row.target = targets[i]
        row.home = contacts[targets[i]] & 63
        row.size_bytes = drawn[_REST, i]
        event.time_ns = row.created_ns + drawn[_DELAY, i]
        event.slot = free[i]
        event.station = contacts[source] & 63
    for stage in range(3):  # the gateway with its cache, a batch, egress
        events = due[stage & 1]
        following = due[1 - (stage & 1)]
        for i in range(MESSAGES):
            prefetch_near(rows, events[i + AHEAD].slot)
            if stage == 0:
                prefetch_near(cache, drawn[_ENTRY, i + AHEAD])
                cache[drawn[_ENTRY, i]].asked_ns += 1
            event = events[i]
            then = following[i]
            row = rows[event.slot]
            row.arrival_ns = event.time_ns
            then.time_ns = event.time_ns + 1
            then.slot = event.slot
            then.station = row.home
    for i in range(MESSAGES):  # delivered
        prefetch_near(contacts, targets[i + AHEAD])
        prefetch_near(latencies, drawn[_BUCKET, i + AHEAD])
        free[i] = due[1, i].slot
        latencies[drawn[_BUCKET, i]] += contacts[rows[free[i]].target] >= 0
