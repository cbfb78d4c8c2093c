"""Update the backlog of each machine's link and cores once per time step.

The validators' lanes and workers have their own queues and reserved shares, so they go first. Users
get the rest, and queue once a part (uplink, downlink or CPU) is more than one step behind. Work is
in bytes for a link, and in nanoseconds of one core. `README.md` in this package has the rules.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import numpy as np
from simpy.events import URGENT

from sim.engine.events.loop import Loop
from sim.engine.events.row_stream import RowStream
from sim.engine.machines.meters import ValidatorMeter
from sim.engine.transport.node import Node
from sim.protocol.units import SECOND_NS
from sim.record.tables.definitions import table_of
from sim.world.agents.kinds import GRID_NS, MACHINE_PARTS, NEVER
from sim.world.chance import I64

_NEARLY_FULL = 0.9
"""Every step is settled once some part has been this busy for a second."""


class Users(Protocol):
    """The agents or the clients. Arrays are indexed by [part, node]."""

    def take_step(self, now_ns: int) -> tuple[I64, bool]:
        """Return the users' work in the past step, and whether backlogs need per-step updates."""

    def take_reserved(self, span_ns: int, is_up: Sequence[bool]) -> I64:
        """Return the users' work in validators' lanes and workers that `Node` does not count."""

    def backlog(self, now_ns: int) -> tuple[I64, I64]:
        """Return the work that is held, and the longest wait of any of it so far."""

    def release(self, behind: I64, capacity: I64, now_ns: int) -> None:
        """Release the held work that fits into the next step, and decide whether new work waits."""


class MachineQueues:
    """The queues for each machine's whole link and cores, and their rows in `machine_queues`.

    Settling a step needs both the users and the validators to have reached its end. So that agents
    can run ahead while the machines have room, it begins only at `settled_from_ns`.
    """

    def __init__(
        self, env: Loop, nodes: list[Node], meter: ValidatorMeter, users: Users, rows: RowStream
    ) -> None:
        self._env = env
        self._nodes = nodes
        self._meter = meter
        self._users = users
        self._rows = rows
        self.settled_from_ns = NEVER
        self._measured_ns = 0
        self._own = np.zeros((len(MACHINE_PARTS), len(nodes)), np.int64)
        """The users' own work since `_measured_ns`."""
        self._behind = np.zeros_like(self._own)
        """The work that has passed, and that the parts have not had the time for yet."""
        self._is_holding = False
        self._held = np.zeros_like(self._own)
        self._recorded = np.zeros_like(self._own)
        """The work that was held at the last boundary, and at the end of the last second."""
        self._waits_ns = np.zeros_like(self._own)
        env.at(GRID_NS, self._update_backlogs, GRID_NS, URGENT)

    def _update_backlogs(self, now_ns: int) -> None:
        """At a step boundary, work out how far each machine's links and cores are behind."""
        self._env.at(now_ns + GRID_NS, self._update_backlogs, now_ns + GRID_NS, URGENT)
        own, is_large = self._users.take_step(now_ns)
        self._own += own
        if is_large:
            self.settled_from_ns = min(self.settled_from_ns, now_ns)
        is_settled = now_ns >= self.settled_from_ns
        if now_ns % SECOND_NS and not is_settled:
            return
        span_ns = now_ns - self._measured_ns
        self._measured_ns = now_ns
        is_up = [node.up for node in self._nodes]
        capacity = self._meter.take_capacity(now_ns, span_ns)
        reserved = self._meter.take_work(span_ns, is_up) + self._users.take_reserved(span_ns, is_up)
        is_limited = self._meter.step_capacity() > 0
        if is_settled:
            # Only the first settled step has a longer span, whose mean it takes.
            excess = own + (reserved - capacity) // (span_ns // GRID_NS)
            self._behind = np.maximum(self._behind + excess, 0) * (is_limited & is_up)
            self._release_queued_work(now_ns)
        elif (is_limited & (self._own + reserved > _NEARLY_FULL * capacity)).any():
            # The agents may have been simulated up to the end of the next second already.
            self.settled_from_ns = now_ns + SECOND_NS
        self._own[:] = 0

    def _release_queued_work(self, now_ns: int) -> None:
        """Release as much waiting work as each machine can do in the next step."""
        capacity = self._meter.step_capacity()
        is_behind = bool((self._behind > capacity).any())
        if not (is_behind or self._is_holding):
            return
        self._held, waits_ns = self._users.backlog(now_ns)
        self._waits_ns = np.maximum(self._waits_ns, waits_ns)
        self._is_holding = is_behind or bool(self._held.any())
        self._users.release(self._behind, capacity, now_ns)

    def close_second(self, now_ns: int) -> None:
        """Write the second that ends with `now_ns`. A part at which nothing waits has no row."""
        second = (now_ns - 1) // SECOND_NS
        growth = self._held - self._recorded
        rows = []
        for part, node in np.argwhere(growth | self._waits_ns).tolist():
            grown = int(growth[part, node])
            sums = max(0, grown), max(0, -grown), int(self._waits_ns[part, node])
            rows.append((second, node, MACHINE_PARTS[part], *sums))
        if rows:
            self._rows.append_rows("machine_queues", table_of("machine_queues").names, rows)
        self._recorded = self._held
        self._waits_ns[:] = 0
