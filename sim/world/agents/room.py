"""Grow the agent model's tables between intervals, because kernels cannot allocate memory."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np

from sim.world.agents.payload import PayloadBook
from sim.world.agents.state.codes import SOON
from sim.world.agents.state.counts import SETBACK_ROW, TrafficCounts
from sim.world.agents.state.model import AgentModelState
from sim.world.agents.state.rows import SHARED_ROW
from sim.world.kernels.events import grow_pending, orders
from sim.world.kernels.shared import holds_gil, inlined, records, sparse_zeros
from sim.world.kernels.slots import USED, WORD, grow_table


class RequiredRows(NamedTuple):
    """The number of rows that each table must have."""

    messages: int
    offline_store: int
    queries: int
    batches: int
    events: int
    """The capacity of every list of events or keys."""
    samples: int
    setbacks: int


@inlined
def required_rows(model: Any, fresh: int, idle: int, released: int) -> RequiredRows:
    """Return the table sizes for an interval with `fresh` new and `released` stored messages.

    At least `idle` messages only wait for their commit. Every other message in flight may need a
    query, a batch, a sample and an event in any list. Branch-free loops write a few entries past
    those that they keep.
    """
    constants = model.constants[0]
    used = model.messages.marks[USED]
    flight = used - idle + fresh
    messages = used + fresh + released
    # Besides its own query, a message may raise a `re_home` query for its sender.
    queries = model.queries.marks[USED] + flight * (2 if constants["re_home"] else 1)
    batches = model.batches.marks[USED] + flight
    return RequiredRows(
        messages,
        model.offline_store.marks[USED] + flight + released,
        queries,
        batches,
        max(queries, batches, flight + released, model.thinkers.size[0]) + WORD,
        model.counts.sampled[0] + messages if constants["sample_ppm"] else 0,
        model.counts.noted[0] + messages,
    )


@holds_gil
def check_room(model: Any, arrivals: int, idle: int, t1: int) -> tuple[bool, int, int]:
    """Return whether the tables suffice until `t1`, and the `fresh` and `released` counts."""
    fresh = arrivals + model.thinkers.size[0]
    released = 0
    sessions = model.sessions
    for event in sessions.due[SOON, : sessions.size[SOON]]:
        if event.time_ns <= t1:
            fresh += 1
            released += int(model.population[event.slot].stored)
    need = required_rows(model, fresh, idle, released)
    fits = (
        need.messages < len(model.messages.row)
        and need.offline_store < len(model.offline_store.row)
        and need.queries < len(model.queries.row)
        and need.batches < len(model.batches.row)
        and need.events <= min(model.pending.due.shape[1], len(model.keys))
        and need.samples <= len(model.counts.samples)
        and need.setbacks <= len(model.counts.setbacks)
    )
    return fits, fresh, released


class GrowingState:
    """Holds the current `state`. Growing replaces that tuple, so read it again afterwards."""

    def __init__(self, state: AgentModelState, payload: PayloadBook) -> None:
        self.state = state
        self._payload = payload
        self.arrivals = 0
        """The number of arrivals in the current time step."""

    def make_room_until(self, t1: int) -> None:
        """Grow the tables to hold whatever the interval up to `t1` may add."""
        fits, fresh, released = check_room(self.state, self.arrivals, self._payload.awaiting, t1)
        if not fits:
            self.make_room(fresh, released)

    def make_room_to_share(self, attempts: int) -> None:
        """Grow the tables for new attempts, each of which may need a row for its request too."""
        self.make_room(2 * attempts, 0)
        self.state = with_shared(self.state)

    def make_room(self, fresh: int, released: int) -> None:
        """Grow the tables for `fresh` new messages and `released` ones from the offline store."""
        state = self.state
        need = RequiredRows._make(
            map(int, required_rows(state, fresh, self._payload.awaiting, released))
        )
        for name in ("messages", "offline_store", "queries", "batches"):
            table = getattr(state, name)
            if (longer := grow_table(table, getattr(need, name))) is not table:
                state = state._replace(**{name: longer})  # type: ignore[arg-type]
        if len(state.shared):
            state = with_shared(state)
        if state.pending.due.shape[1] < need.events:
            state = state._replace(pending=grow_pending(state.pending, need.events * 2))
        if len(state.keys) < need.events:
            keys, opened = (sparse_zeros(need.events * 2, np.int64) for _ in range(2))
            order, carried, unpacked = orders(len(state.down), need.events * 2, 3)
            state = state._replace(
                keys=keys, opened=opened, order=order, carried=carried, unpacked=unpacked
            )
        wider = with_setbacks(with_samples(state.counts, need.samples), need.setbacks)
        if wider is not state.counts:
            state = state._replace(counts=wider)
        self.state = state
        self._payload.fit(len(state.keys))


def with_shared(state: AgentModelState) -> AgentModelState:
    """Return the state with a row of `shared` for each row of `messages`."""
    if len(state.shared) == len(state.messages.row):
        return state
    shared = records(sparse_zeros(len(state.messages.row), SHARED_ROW))
    shared[: len(state.shared)] = state.shared
    return state._replace(shared=shared)


def with_step(state: AgentModelState, step: int) -> AgentModelState:
    """Return the state with an entry of `first_flooded` for the time step `step`."""
    if step < len(state.first_flooded):
        return state
    return state._replace(first_flooded=np.resize(state.first_flooded, 2 * step))


def with_samples(counts: TrafficCounts, rows: int) -> TrafficCounts:
    """Return `counts` with room for `rows` samples in total."""
    if len(counts.samples) >= rows:
        return counts
    sampled = counts.sampled.item()
    samples = sparse_zeros((rows * 2, counts.samples.shape[1]), np.int64)
    samples[:sampled] = counts.samples[:sampled]
    return counts._replace(samples=samples)


def with_setbacks(counts: TrafficCounts, rows: int) -> TrafficCounts:
    """Return `counts` with room for `rows` setbacks in total."""
    if len(counts.setbacks) >= rows:
        return counts
    noted = counts.noted.item()
    setbacks = records(sparse_zeros(rows * 2, SETBACK_ROW))
    setbacks[:noted] = counts.setbacks[:noted]
    return counts._replace(setbacks=setbacks)
