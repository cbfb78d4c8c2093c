"""Judge the honest requests that were not served in time by their first attempt.

`sim/engine/reference/README.md` states the rules under "Setbacks".
"""

from __future__ import annotations

from typing import Any, TypeAlias

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import SECOND_NS
from sim.world.agents import kinds, tables
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.state import AgentModelState, TrafficCounts, retry_waits
from sim.world.chance import I64

Requests: TypeAlias = NDArray[Any]
"""Rows of SETBACK_ROW or of MESSAGE_ROW, which share the fields that describe a request."""
_STORED_REQUEST = np.dtype(
    [("kind", np.uint8), ("source_region", np.uint8), ("created_ns", np.int64)]
)
"""The fields of a request that its row in `setbacks` needs."""


class SetbackJudge:
    """Makes the rows of `tables.SETBACKS`, as int64[columns, rows]. It has no state of its own."""

    def __init__(self, parameters: AgentParameters) -> None:
        self._deadline_ns = parameters.deadline_ns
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
        return _summed(second, requests, self.of_ended(state, requests), lasted_ns)

    def of_ended(self, state: AgentModelState, requests: Requests) -> I64:
        """Return the outcome of each setback, as its index in `tables.SETBACK_OUTCOMES`."""
        reason = requests["reason"]
        is_served = reason == kinds.DELIVERED
        is_late = requests["ended_ns"] - requests["created_ns"] > self._deadline_ns
        is_own = np.isin(reason, list(kinds.AGENTS_OWN_REASONS))
        is_own &= requests["is_wrongly_refused"] == 0
        # Agents that go offline together must not hide the failures that they had before.
        has_left = reason == kinds.SENDER_OFFLINE
        return np.select(
            [has_left, is_own | _is_excused(state, requests), ~is_served, is_late],
            [tables.FAILED, tables.EXCUSED, tables.FAILED, tables.LATE],
            tables.RECOVERED,
        )

    def unfinished(self, state: AgentModelState, requests: Requests, now_ns: int) -> I64:
        """Judge the honest requests that are still under way when the run ends."""
        second = (now_ns - 1) // SECOND_NS
        lasted_ns = self._last_sent_ns(requests["attempt"].astype(np.int64))
        return _summed(second, requests, self.of_waiting(state, requests, now_ns), lasted_ns)

    def still_stored(self, state: AgentModelState, stored: NDArray[Any], now_ns: int) -> I64:
        """Excuse the honest messages, given as rows of STORED_ROW, whose receivers were offline."""
        requests = np.zeros(len(stored), _STORED_REQUEST)
        requests["kind"] = kinds.MESSAGE
        requests["source_region"] = np.asarray(state.contacts)["region"][stored["source"]]
        step_ns = (stored["ident"] >> kinds.ID_INDEX_BITS) * GRID_NS
        requests["created_ns"] = step_ns + stored["in_cell_ns"]
        outcomes = np.full(len(stored), tables.EXCUSED)
        return _summed((now_ns - 1) // SECOND_NS, requests, outcomes, np.zeros_like(outcomes))

    def of_waiting(self, state: AgentModelState, requests: Requests, now_ns: int) -> I64:
        """Return the outcome of each request that is still under way."""
        is_late = now_ns - requests["created_ns"] > self._deadline_ns
        return np.select(
            [_is_excused(state, requests), is_late, requests["attempt"] > 0],
            [tables.EXCUSED, tables.LATE, tables.RETRYING],
            tables.WAITING,
        )

    def _last_sent_ns(self, attempts: I64) -> I64:
        """Return how long after their creation requests sent the last of so many attempts."""
        return np.asarray(self._sent_after_ns.take(attempts - 1, mode="clip"))


def _is_excused(state: AgentModelState, requests: Requests) -> NDArray[np.bool_]:
    """Return which requests are failovers, or messages whose receivers have been offline."""
    is_excused: NDArray[np.bool_] = requests["kind"] == kinds.REGISTRATION
    is_excused &= requests["ident"] & kinds.FAILOVER_ID_BIT != 0
    messages = np.flatnonzero(requests["kind"] == kinds.MESSAGE)
    receivers = requests["target"][messages]
    is_offline = np.asarray(state.population)["session"][receivers] & 1 == 0
    returned_ns = state.returned_step[receivers].astype(np.int64) * GRID_NS
    is_excused[messages] = is_offline | (returned_ns >= requests["created_ns"][messages])
    return is_excused


def _summed(second: int, requests: Requests, outcome: I64, lasted_ns: I64) -> I64:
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
