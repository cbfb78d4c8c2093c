"""Room in the plane's tables, which grow between slices: a kernel can't make any.

Must not know: what stages do with the rows.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np

from sim.world.agents.state import SOON, PlaneState, TrafficCounts
from sim.world.kernels.events import orders, widened
from sim.world.kernels.shared import brief, inlined, sparse_zeros
from sim.world.kernels.slots import USED, WORD, grown


class Needs(NamedTuple):
    """How many rows each table has to have."""

    messages: int
    shelf: int
    queries: int
    batches: int
    events: int
    """In any list of events or keys."""
    samples: int


@inlined
def needs(plane: Any, fresh: int, idle: int, released: int) -> Needs:
    """Return what a slice needs that adds `fresh` messages and releases `released` stored ones.

    At least `idle` ones wait for their commit and nothing else.
    Each message in flight may need a query, a batch, a sample and an event in any list. Loops
    without branches write a few places beyond what they keep.
    """
    constants, used = plane.constants[0], plane.messages.marks[USED]
    flight, messages = used - idle + fresh, used + fresh + released
    # A message may raise the question that its sender moves, besides its own.
    queries = plane.queries.marks[USED] + flight * (2 if constants["re_home"] else 1)
    batches = plane.batches.marks[USED] + flight
    return Needs(
        messages,
        plane.shelf.marks[USED] + flight + released,
        queries,
        batches,
        max(queries, batches, flight + released, plane.thinkers.size[0]) + WORD,
        plane.counts.sampled[0] + messages if constants["sample_ppm"] else 0,
    )


@brief
def slice_adds(plane: Any, arrivals: int, idle: int, t1: int) -> tuple[bool, int, int]:
    """Return whether there is room for a slice to `t1`, and its `fresh` and `released`."""
    fresh, released, sessions = arrivals + plane.thinkers.size[0], 0, plane.sessions
    for event in sessions.due[SOON, : sessions.size[SOON]]:
        if event.time_ns <= t1:
            fresh += 1
            released += int(plane.people[event.slot].stored)
    need = needs(plane, fresh, idle, released)
    fits = (
        need.messages < len(plane.messages.row)
        and need.shelf < len(plane.shelf.row)
        and need.queries < len(plane.queries.row)
        and need.batches < len(plane.batches.row)
        and need.events <= min(plane.pending.due.shape[1], len(plane.keys))
        and need.samples <= len(plane.counts.samples)
    )
    return fits, fresh, released


def fitted(state: PlaneState, fresh: int, idle: int, released: int) -> PlaneState:
    """Return the state with what it `needs`."""
    need = Needs._make(map(int, needs(state, fresh, idle, released)))
    for name in ("messages", "shelf", "queries", "batches"):
        table = getattr(state, name)
        if (longer := grown(table, getattr(need, name))) is not table:
            state = state._replace(**{name: longer})  # type: ignore[arg-type]
    if state.pending.due.shape[1] < need.events:
        state = state._replace(pending=widened(state.pending, need.events * 2))
    if len(state.keys) < need.events:
        keys, opened = (sparse_zeros(need.events * 2, np.int64) for _ in range(2))
        order, carried, unpacked = orders(len(state.down), need.events * 2, 3)
        state = state._replace(
            keys=keys, opened=opened, order=order, carried=carried, unpacked=unpacked
        )
    if (wider := with_samples(state.counts, need.samples)) is not state.counts:
        state = state._replace(counts=wider)
    return state


def with_samples(counts: TrafficCounts, rows: int) -> TrafficCounts:
    """Return the counts with room for so many samples in all."""
    if len(counts.samples) >= rows:
        return counts
    sampled = counts.sampled.item()
    samples = sparse_zeros((rows * 2, counts.samples.shape[1]), np.int64)
    samples[:sampled] = counts.samples[:sampled]
    return counts._replace(samples=samples)
