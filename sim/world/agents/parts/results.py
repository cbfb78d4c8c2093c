"""Collect the agent model's table rows, its totals, and the requests that are still open."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np

from sim.protocol.units import SECOND_NS
from sim.world.agents.commits import Commits
from sim.world.agents.copies import BatchNetwork
from sim.world.agents.gateway_work import GatewayMeter
from sim.world.agents.kernels.sums import count_connected
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.outages import Outages
from sim.world.agents.service.setbacks import Requests, stored_requests
from sim.world.agents.service.victims import VictimOutcomes, VictimRequests, is_flooded, subsample
from sim.world.agents.state.codes import RETURNS
from sim.world.agents.state.model import AgentModelState
from sim.world.agents.tables import Counters, DrainedTables
from sim.world.agents.traffic_rows import TrafficRows, combine_seconds
from sim.world.chance import I64
from sim.world.kernels.slots import in_use

_MOST_OVER_QUOTA = 5
"""The most agents that are reported for exceeding their quota, which bounds the alerts."""
_STORED_AT_ONCE = 1 << 18
"""Stored messages are evaluated in chunks, because copies of millions would set the peak memory."""


class Totals(NamedTuple):
    """Totals since the start, excluding commits, and the number of committed rows freed by then."""

    counters: Counters
    freed: int
    lost_writes: I64
    sent_bytes: int
    over_quota: dict[int, int]


@dataclass(eq=False)
class RowCollector:
    """Collects the rows of all parts. One thread may close seconds while another takes the rows."""

    traffic: TrafficRows
    commits: Commits
    copies: BatchNetwork
    outages: Outages
    meter: GatewayMeter
    victims: list[VictimRequests]
    sample_key: int
    sample_ppm: int
    flushed_ns: int = -1
    """When all sums were last turned into rows, or -1 if a fault may have added to them since."""

    def count_demand(self, state: AgentModelState, now_ns: int) -> None:
        """Count the requests and online agents of the time step that ends now."""
        self.traffic.demand.end_step(state, now_ns)

    def on_second_boundary(self, state: AgentModelState, now_ns: int) -> None:
        """Turn the sums of the second that ends now into rows, unless `flush` has done so."""
        if now_ns != self.flushed_ns:
            self._close_second(state, now_ns // SECOND_NS - 1)

    def flush(self, state: AgentModelState, now_ns: int) -> None:
        """Turn the sums of the current second into rows, even if it is incomplete."""
        if now_ns % SECOND_NS:
            count_connected(state)
        if now_ns % GRID_NS:
            self.count_demand(state, now_ns)
        self._close_second(state, (now_ns - 1) // SECOND_NS)
        self.flushed_ns = now_ns

    def _close_second(self, state: AgentModelState, second: int) -> None:
        """Collect the counts of the second that has ended, and reset them."""
        if second >= 0:
            self.meter.before_reset(state)
            for victims in self.victims:
                victims.count_second(state)
            self.traffic.close_second(state, second)

    def take(self, state: AgentModelState, now_ns: int, final: bool) -> DrainedTables:
        """Remove and return the rows of completed seconds and, if `final`, of the current one."""
        present = (now_ns - 1) // SECOND_NS
        self.commits.close(state, present + final)
        if final:
            self.copies.close_second(present)
        seconds = self.traffic.take(present + final) + self.commits.take()
        if self.victims:
            for rows in seconds:
                rows["samples"] = subsample(rows["samples"], self.sample_key, self.sample_ppm)
        return combine_seconds(seconds + self.copies.take() + self.outages.take(present + final))

    def count_totals(self, state: AgentModelState) -> Totals:
        """Return the totals since the start. Only the thread that simulates may call this."""
        lost = self.traffic.lost_writes(state)
        sent = int(state.counts.sent_bytes.sum())
        refused = np.flatnonzero(state.over_quota)
        most = refused[np.argsort(-state.over_quota[refused], kind="stable")[:_MOST_OVER_QUOTA]]
        named = {int(agent): int(state.over_quota[agent]) for agent in most}
        return Totals(self.traffic.counters(state), self.commits.freed, lost, sent, named)

    def victim_outcomes(self, state: AgentModelState, now_ns: int) -> list[VictimOutcomes]:
        """Return the outcomes of the requests to each attack's victims, if the run ends now."""
        return [v.outcomes(state, self.unfinished_requests(state), now_ns) for v in self.victims]

    def unfinished_requests(self, state: AgentModelState) -> Iterator[Requests]:
        """Yield the honest requests that wait, and then the honest stored messages in chunks."""
        rows, of_flood = self.waiting_rows(state)
        yield rows[~of_flood]
        for stored in _stored_rows(state):
            yield stored_requests(state, stored[~is_flooded(state, stored["ident"])])

    def waiting_rows(self, state: AgentModelState) -> tuple[Any, Any]:
        """Return the row of each waiting request, and whether it belongs to a flood."""
        self.commits.free(state)
        used = in_use(state.messages)
        used[state.pending.due[RETURNS, : state.pending.size[RETURNS]]["slot"]] = False
        if len(state.shared):
            used &= state.shared["is_uncounted"][: len(used)] == 0
        rows = state.messages.row[np.flatnonzero(used)]
        return np.asarray(rows), is_flooded(state, rows["ident"])


def _stored_rows(state: AgentModelState) -> Iterator[Any]:
    """Yield the rows of the messages that are stored for offline agents, in at least one chunk."""
    rows, used = np.asarray(state.offline_store.row), in_use(state.offline_store)
    for first in range(0, len(used), _STORED_AT_ONCE):
        yield rows[first + np.flatnonzero(used[first : first + _STORED_AT_ONCE])]


def count_expiring(state: AgentModelState, ttl_ns: int) -> int:
    """Return how many stored messages will expire before their receivers come back.

    Each offline agent's return time has already been drawn. A gateway that is down is taken to
    stay down, so all its messages count.
    """
    expiring = 0
    for rows in _stored_rows(state) if ttl_ns else ():
        session = state.population["session"][rows["target"]]
        is_offline = session & 1 == 0
        returns_too_late = (session >> 1) - rows["stored_ns"] > ttl_ns
        is_stranded = state.down[rows["station"]] != 0
        expiring += int(np.count_nonzero(is_offline & returns_too_late | is_stranded))
    return expiring
