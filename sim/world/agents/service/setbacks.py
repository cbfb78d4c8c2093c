"""Classify setbacks: honest requests that their first attempt did not serve by the deadline.

`sim/world/agents/README.md` states the rules under "Setbacks".
"""

from __future__ import annotations

from typing import Any, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import SECOND_NS
from sim.world.agents import kinds, tables
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.state.counts import SETBACK_ROW, TrafficCounts
from sim.world.agents.state.model import AgentModelState, retry_waits
from sim.world.chance import I64

Mask: TypeAlias = NDArray[np.bool_]
Requests: TypeAlias = NDArray[Any]
"""Rows of SETBACK_ROW or of MESSAGE_ROW, which share the fields that describe a request."""


class SetbackJudge:
    """Makes the rows of `tables.SETBACKS`, as int64[columns, rows]. It has no state of its own."""

    def __init__(self, parameters: AgentParameters) -> None:
        self._deadline_ns = parameters.deadline_ns
        self._duration_ns = parameters.duration_ns
        self._store = parameters.store
        self._sent_after_ns = np.cumsum([0, *retry_waits(parameters)[:-1]])
        """For each attempt, the least time from the creation of its request to its sending."""

    def take_ended(self, state: AgentModelState, counts: TrafficCounts, second: int) -> I64:
        """Judge and remove the setbacks that kernels have noted in `counts` during a second."""
        requests = np.asarray(counts.setbacks)[: counts.noted.item()]
        counts.noted[0] = 0
        if not len(requests):
            return np.zeros((len(tables.SETBACKS), 0), np.int64)
        # The last attempt has failed too, unless it got through or was never sent.
        was_tried = ~np.isin(requests["reason"], (kinds.DELIVERED, kinds.SENDER_OFFLINE))
        failed = requests["attempt"].astype(np.int64) + was_tried
        lasted_ns = np.where(failed > 0, self._last_sent_ns(failed), self._deadline_ns)
        return _count_rows(second, requests, self.of_ended(state, requests), lasted_ns)

    def of_ended(self, state: AgentModelState, requests: Requests) -> I64:
        """Return the outcome of each setback, as its index in `tables.SETBACK_OUTCOMES`."""
        reason = requests["reason"]
        is_served = reason == kinds.DELIVERED
        is_late = requests["ended_ns"] - requests["created_ns"] > self._deadline_ns
        outcomes = np.select(
            [_is_agents_own(requests) | _is_failover(requests), ~is_served, is_late],
            [tables.EXCUSED, tables.FAILED, tables.LATE],
            tables.RECOVERED,
        )
        left_ns = self._later_departures(state, requests, requests["ended_ns"])
        was_left_overdue = left_ns <= requests["ended_ns"]
        outcomes[was_left_overdue & _is_agents_own(requests)] = tables.LATE_AT_DEPARTURE
        away, back_ns = _absences(state, requests, left_ns)
        outcomes[away] = self._after_absence(requests[away], back_ns)
        return outcomes

    def _later_departures(
        self, state: AgentModelState, requests: Requests, ended_ns: I64 | int
    ) -> I64:
        """Return when each message's receiver left, if it had stayed until the end or the deadline.

        Such a departure excuses nothing. All other requests get `kinds.NEVER`.
        """
        is_message = requests["kind"] == kinds.MESSAGE
        presence = np.asarray(state.presence)[np.where(is_message, requests["target"], 0)]
        began_ns = presence["began_step"].astype(np.int64) * GRID_NS
        decided_ns = np.minimum(ended_ns, requests["created_ns"] + self._deadline_ns)
        has_stayed = (began_ns < requests["created_ns"]) & (decided_ns < presence["left_ns"])
        return np.where(is_message & has_stayed, presence["left_ns"], kinds.NEVER)

    def _after_absence(self, messages: Requests, back_ns: I64) -> I64:
        """Return the outcomes of ended messages whose receivers have been offline."""
        is_served = messages["reason"] == kinds.DELIVERED
        is_prompt = messages["ended_ns"] - messages["created_ns"] <= self._deadline_ns
        is_overdue = self._is_overdue(back_ns, messages["ended_ns"])
        of_served = np.select(
            [is_prompt, is_overdue],
            [tables.RECOVERED, tables.MISSED_ON_RETURN],
            tables.SERVED_ON_RETURN,
        )
        is_lost = ~_is_agents_own(messages) | np.isin(messages["reason"], kinds.STORE_REASONS)
        is_missed = is_lost & self._is_deliverable(messages, back_ns)
        # Agents that go offline together must not hide the failures that they had before.
        is_before_return = messages["ended_ns"] < back_ns
        have_both_left = is_before_return & (messages["reason"] == kinds.SENDER_OFFLINE)
        of_dropped = np.select(
            [have_both_left, is_missed], [tables.FAILED, tables.MISSED_ON_RETURN], tables.EXCUSED
        )
        return np.where(is_served, of_served, of_dropped)

    def _is_deliverable(self, messages: Requests, back_ns: I64) -> Mask:
        """Return which messages have receivers that return before they expire and the run ends."""
        outlasts_absence = back_ns - messages["created_ns"] <= (self._store.ttl_ns or kinds.NEVER)
        is_in_run = back_ns < self._duration_ns
        return np.asarray(outlasts_absence & is_in_run)

    def _is_overdue(self, back_ns: I64, at_ns: I64 | int) -> Mask:
        """Return for which returns the deadline has passed. It runs from the release."""
        return at_ns - back_ns - self._store.release_delay_ns > self._deadline_ns

    def unfinished(self, state: AgentModelState, requests: Requests, now_ns: int) -> I64:
        """Judge the honest requests that are still under way when the run ends."""
        second = (now_ns - 1) // SECOND_NS
        lasted_ns = self._last_sent_ns(requests["attempt"].astype(np.int64))
        return _count_rows(second, requests, self.of_waiting(state, requests, now_ns), lasted_ns)

    def of_waiting(self, state: AgentModelState, requests: Requests, now_ns: int) -> I64:
        """Return the outcome of each request that is still under way."""
        is_late = now_ns - requests["created_ns"] > self._deadline_ns
        outcomes = np.select(
            [_is_failover(requests), is_late, requests["attempt"] > 0],
            [tables.EXCUSED, tables.LATE, tables.RETRYING],
            tables.WAITING,
        )
        left_ns = self._later_departures(state, requests, now_ns)
        outcomes[left_ns <= now_ns] = tables.LATE_AT_DEPARTURE
        away, back_ns = _absences(state, requests, left_ns)
        is_due = (back_ns < now_ns) & self._is_deliverable(requests[away], back_ns)
        outcomes[away] = np.select(
            [~is_due, self._is_overdue(back_ns, now_ns)],
            [tables.EXCUSED, tables.MISSED_ON_RETURN],
            tables.WAITING_ON_RETURN,
        )
        return outcomes

    def _last_sent_ns(self, attempts: I64) -> I64:
        """Return the time from a request's creation until it sends the last of `attempts`."""
        return np.asarray(self._sent_after_ns.take(attempts - 1, mode="clip"))


def stored_requests(state: AgentModelState, stored: NDArray[Any]) -> Requests:
    """Return the messages in some rows of STORED_ROW as requests that are still under way."""
    requests = np.zeros(len(stored), SETBACK_ROW)
    requests["kind"] = kinds.MESSAGE
    requests["target"] = stored["target"]
    requests["source_region"] = np.asarray(state.contacts)["region"][stored["source"]]
    step_ns = (stored["ident"] >> kinds.ID_INDEX_BITS) * GRID_NS
    requests["created_ns"] = step_ns + stored["in_step_ns"]
    return requests


def merge_rows(parts: list[I64]) -> I64:
    """Concatenate rows of `tables.SETBACKS`, and add up those that differ only in their count."""
    rows = np.hstack(parts)
    keys, place = np.unique(rows[:-1], axis=1, return_inverse=True)
    return np.vstack([keys, np.bincount(place.ravel(), rows[-1]).astype(np.int64)])


def _is_failover(requests: Requests) -> Mask:
    has_mark = requests["ident"] & kinds.FAILOVER_ID_BIT != 0
    return np.asarray((requests["kind"] == kinds.REGISTRATION) & has_mark)


def _is_agents_own(requests: Requests) -> Mask:
    """Return which requests were dropped for a reason that shows no failure of the network."""
    has_own_reason = np.isin(requests["reason"], list(kinds.AGENTS_OWN_REASONS))
    return np.asarray(has_own_reason & (requests["is_wrongly_refused"] == 0))


def _absences(state: AgentModelState, requests: Requests, left_ns: I64) -> tuple[I64, I64]:
    """Return the places of the messages whose receivers have been offline, and when each is back.

    That is the last return of a receiver that is online, and the next one of any other. But a
    message that has missed its deadline in an earlier session keeps the return of that session.
    The messages that have one of `_later_departures` in `left_ns` are left out.
    """
    messages = np.flatnonzero((requests["kind"] == kinds.MESSAGE) & (left_ns == kinds.NEVER))
    receivers = requests["target"][messages]
    next_change_ns, is_online = np.divmod(np.asarray(state.population)["session"][receivers], 2)
    presence = np.asarray(state.presence)[receivers]
    returned_ns = presence["returned_step"].astype(np.int64) * GRID_NS
    stayed_ns = presence["stayed_step"].astype(np.int64) * GRID_NS
    created_ns = requests["created_ns"][messages]
    back_ns = np.select(
        [stayed_ns >= created_ns, is_online == 1], [stayed_ns, returned_ns], next_change_ns
    )
    was_away = back_ns >= created_ns
    return messages[was_away], back_ns[was_away]


def _count_rows(second: int, requests: Requests, outcome: I64, lasted_ns: I64) -> I64:
    """Count equal requests. `lasted_ns` is how long after its creation each met its failure."""
    step = (requests["created_ns"] - 1) // GRID_NS
    is_unserved = np.isin(outcome, (tables.FAILED, tables.LATE, tables.RETRYING))
    steps = lasted_ns * is_unserved // GRID_NS
    columns = np.stack((requests["kind"], requests["source_region"], step, outcome, steps))
    shape = columns.max(axis=1, initial=0) + 1
    keys, count = np.unique(np.ravel_multi_index(tuple(columns), shape), return_counts=True)
    kind, region, step, outcome, steps = np.unravel_index(keys, shape)
    times_ns = step * GRID_NS, (step + steps + 1) * GRID_NS
    seconds = np.full(len(keys), second)
    return np.stack((seconds, kind, region, times_ns[0], outcome, times_ns[1], count))
