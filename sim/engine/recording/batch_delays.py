"""Record how promptly each gateway and relay has passed on the agents' transaction batches.

Nothing here knows who attacks, or what happened on a link. The rows follow from what validators
log themselves: when each came to hold a batch, and whether it was running.
"""

from __future__ import annotations

from itertools import compress
from statistics import median_low
from typing import TYPE_CHECKING, Final

import numpy as np

from sim.engine.events.loop import LAST, Loop
from sim.engine.events.row_stream import RowStream
from sim.engine.transport.node import Node
from sim.protocol.types import PayloadRef
from sim.protocol.units import SECOND_NS
from sim.record.tables.definitions import table_of
from sim.world.agents.kinds import GRID_NS, NEVER
from sim.world.chance import I64

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_LONGEST_NS: Final = SECOND_NS
"""How long a batch is followed. A copy that takes longer counts as arriving then."""


class BatchDelays:
    """Writes `batch_delays`. It looks at the batches in transit after each time step."""

    def __init__(self, env: Loop, agents: AgentModel, nodes: list[Node], rows: RowStream) -> None:
        self._env = env
        self._agents = agents
        self._rows = rows
        dissemination = agents.parameters.dissemination
        self._receivers = np.array(dissemination.receivers(len(nodes)), np.int64)
        self._nodes = [nodes[each] for each in self._receivers]
        self._regions = np.array(agents.parameters.node_region)[self._receivers]
        self._has_relays = dissemination.relays is not None
        self._absent_ns = np.full(len(self._nodes), -NEVER, np.int64)
        """When each receiver was last seen not to run."""
        self._followed: list[PayloadRef] = []
        self._next_tx = [0] * len(nodes)
        """By gateway, the first transaction of the batches that have not been seen yet."""
        self._delays_ns: dict[tuple[int, str], list[int]] = {}
        """The delays of this second, by sender and role."""
        env.at(GRID_NS, self._look, GRID_NS, LAST)

    def _look(self, now_ns: int) -> None:
        """Record the delays of batches that have reached everybody or timed out; reschedule."""
        self._env.at(now_ns + GRID_NS, self._look, now_ns + GRID_NS, LAST)
        self._agents.advance(now_ns)
        self._absent_ns[[not node.is_running for node in self._nodes]] = now_ns
        for ref in self._agents.uncommitted():
            if ref.first >= self._next_tx[ref.gateway]:
                self._next_tx[ref.gateway] = ref.last + 1
                self._followed.append(ref)
        if not self._followed:
            return
        held_ns = self._agents.held_ns(self._followed)[:, self._receivers]
        first_ns = np.minimum(held_ns.min(axis=1, keepdims=True), now_ns)
        has_run = self._absent_ns < first_ns - GRID_NS
        is_over = first_ns[:, 0] + _LONGEST_NS <= now_ns
        is_over |= ((held_ns <= now_ns) | ~has_run).all(axis=1)
        gateways = np.array([ref.gateway for ref in compress(self._followed, is_over)], np.int64)
        self._followed = list(compress(self._followed, ~is_over))
        ages_ns = np.where(has_run, np.minimum(held_ns - first_ns, _LONGEST_NS), NEVER)
        self._measure(gateways, ages_ns[is_over])

    def _measure(self, gateways: I64, ages_ns: I64) -> None:
        """Take the delays of some batches from their ages on arrival, by [batch, receiver].

        The age is NEVER at a validator that was not running all the time.
        """
        own = np.searchsorted(self._receivers, gateways)
        direct_ns = ages_ns.copy()
        for region in np.unique(self._regions) if self._has_relays else ():
            entering = np.flatnonzero(self._regions[own] != region)
            members = np.flatnonzero(self._regions == region)
            there_ns = ages_ns[np.ix_(entering, members)]
            relays = members[there_ns.argmin(axis=1)]
            has_arrived = there_ns.min(axis=1) < _LONGEST_NS
            self._add("relay", self._receivers[relays[has_arrived]], there_ns[has_arrived])
            # The gateway answers only for the copy that enters the region.
            direct_ns[np.ix_(entering, members)] = NEVER
            direct_ns[entering, relays] = ages_ns[entering, relays]
        has_run = ages_ns[np.arange(len(own)), own] < NEVER
        self._add("gateway", gateways[has_run], direct_ns[has_run])

    def _add(self, role: str, senders: I64, ages_ns: I64) -> None:
        """Note the time from the first arrival of each batch to the median of its other ones."""
        counts = (ages_ns < NEVER).sum(axis=1)
        ordered_ns = np.sort(ages_ns, axis=1)
        batches = np.flatnonzero(counts > 1)
        delays_ns = ordered_ns[batches, counts[batches] // 2] - ordered_ns[batches, 0]
        for sender, delay_ns in zip(senders[batches].tolist(), delays_ns.tolist(), strict=True):
            self._delays_ns.setdefault((sender, role), []).append(delay_ns)

    def close_second(self, now_ns: int) -> None:
        """Write the delays of the second that ends now."""
        second = (now_ns - 1) // SECOND_NS
        rows = [
            (second, *key, len(delays_ns), median_low(delays_ns))
            for key, delays_ns in self._delays_ns.items()
        ]
        self._rows.append_rows("batch_delays", table_of("batch_delays").names, rows)
        self._delays_ns.clear()
