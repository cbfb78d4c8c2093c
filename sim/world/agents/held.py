"""Queue the agents' messages at machines whose link or CPU is backlogged.

The engine knows what the validators use of a machine, and says at step boundaries how far each part
is behind. `sim/world/agents/README.md` states the rules under "Whole machines".
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.protocol.units import PPM
from sim.world.agents.changes import MachineBacklogs
from sim.world.agents.kinds import (
    DOWNLINK_GATE,
    EGRESS_GATE,
    GATES_OF_PARTS,
    GRID_NS,
    INGRESS_GATE,
    MACHINE_PARTS,
    MESSAGE,
    UPLINK_GATE,
)
from sim.world.agents.parameters import AgentParameters
from sim.world.agents.state import codes
from sim.world.agents.state.model import AgentModelState
from sim.world.chance import I64

_SLOT, _WORK, _SINCE_NS = range(3)
"""The columns of a queue."""
_NEXT = {
    UPLINK_GATE: (codes.EGRESSED, codes.HAS_LINK),
    DOWNLINK_GATE: (codes.ADMISSION, codes.HAS_LINK),
    EGRESS_GATE: (codes.EGRESS, codes.HAS_CORE),
    INGRESS_GATE: (codes.ADMISSION, codes.HAS_CORE),
}
"""The stage at which a message goes on after each gate, and its note there."""
_PART_OF = {gate: part for part, gates in enumerate(GATES_OF_PARTS) for gate in gates}


class HeldMessages:
    """The FIFO queues at the gates of all machines. Work is in bytes or nanoseconds of a core."""

    def __init__(self, parameters: AgentParameters) -> None:
        self._stations = {INGRESS_GATE: parameters.ingress, EGRESS_GATE: parameters.egress}
        self._verify_ns = np.array(parameters.verify_ns, np.int64)
        self._answer_bytes = parameters.directory.answer_bytes
        self._queues: dict[tuple[int, int], I64] = {}
        """The queues that are not empty, by gate and node."""

    def _collect(self, state: AgentModelState) -> None:
        """Move the messages that kernels have held to the ends of their queues."""
        events = np.asarray(state.pending.due)[codes.HELD, : state.pending.size[codes.HELD]]
        if not len(events):
            return
        state.pending.size[codes.HELD] = 0
        rows = np.asarray(state.messages.row)[events["slot"]]
        places = events["station"].astype(np.int64) * len(_NEXT) + events["note"]
        order = np.lexsort((rows["attempt"], rows["ident"], events["time_ns"], places))
        for chosen in np.split(order, np.flatnonzero(np.diff(places[order])) + 1):
            node, gate = divmod(int(places[chosen[0]]), len(_NEXT))
            work = self._work(state, gate, node, rows[chosen])
            queue = np.column_stack((events["slot"][chosen], work, events["time_ns"][chosen]))
            if (gate, node) in self._queues:
                queue = np.concatenate((self._queues[gate, node], queue))
            self._queues[gate, node] = queue

    def _work(self, state: AgentModelState, gate: int, node: int, rows: Any) -> I64:
        """Return the link bytes or CPU time that the messages held at a gate need."""
        size_bytes: I64 = rows["size_bytes"].astype(np.int64)
        if gate in (EGRESS_GATE, UPLINK_GATE):
            size_bytes[rows["kind"] != MESSAGE] = self._answer_bytes
        if (station := self._stations.get(gate)) is None:
            return size_bytes
        work_ns = station.service_ns + station.service_per_kib_ns * size_bytes // 1024
        if gate == INGRESS_GATE:
            work_ns += self._verify_ns[rows["kind"]]
        return work_ns * int(state.ingress.state["factor_ppm"][node]) // PPM

    def backlog(self, state: AgentModelState, now_ns: int) -> tuple[I64, I64]:
        """Return the work that is held, and the longest wait so far, each by [part, node]."""
        self._collect(state)
        work = np.zeros((len(MACHINE_PARTS), len(state.down)), np.int64)
        waits_ns = np.zeros_like(work)
        for (gate, node), queue in self._queues.items():
            part = _PART_OF[gate]
            work[part, node] += queue[:, _WORK].sum()
            waits_ns[part, node] = max(waits_ns[part, node], now_ns - queue[0, _SINCE_NS])
        return work, waits_ns

    def waits_ns(self, nodes: int, now_ns: int) -> I64:
        """Return each node's longest wait at a gate. Waits of under one time step are left out."""
        waits_ns = np.zeros(nodes, np.int64)
        for (_, node), queue in self._queues.items():
            waits_ns[node] = max(waits_ns[node], now_ns - queue[0, _SINCE_NS])
        return waits_ns

    def release(self, state: AgentModelState, change: MachineBacklogs, now_ns: int) -> None:
        """Schedule the messages whose turn comes in the next time step, and set the gates."""
        self._collect(state)
        for part, gates in enumerate(GATES_OF_PARTS):
            for node, capacity in enumerate(change.capacity[part]):
                ahead = change.behind[part][node]
                for gate in gates:
                    if (gate, node) in self._queues:
                        ahead = self._release_at_gate(state, (gate, node), ahead, capacity, now_ns)
                    state.holds[gate, node] = ahead > capacity or (gate, node) in self._queues

    def _release_at_gate(
        self, state: AgentModelState, place: tuple[int, int], ahead: int, capacity: int, now_ns: int
    ) -> int:
        """Release messages while the work `ahead` of them is below `capacity`; return that work."""
        gate, node = place
        queue = self._queues.pop(place)
        before = ahead + np.cumsum(queue[:, _WORK]) - queue[:, _WORK]
        count = int(np.searchsorted(before, capacity))
        if count < len(queue):
            self._queues[place] = queue[count:]
        times_ns = [now_ns + 1 + work * GRID_NS // capacity for work in before[:count].tolist()]
        stage, note = _NEXT[gate]
        _schedule_at_stage(state, stage, queue[:count, _SLOT], times_ns, node, note)
        return ahead + int(queue[:count, _WORK].sum())

    def crash(self, state: AgentModelState, node: int, now_ns: int) -> None:
        """Hand the messages that wait at a node to the kernel `crash`, which loses them."""
        self._collect(state)
        for gate in _NEXT:
            if (queue := self._queues.pop((gate, node), None)) is not None:
                _schedule_at_stage(state, codes.LOST, queue[:, _SLOT], [now_ns] * len(queue), 0, 0)


def _schedule_at_stage(
    state: AgentModelState, stage: int, slots: I64, times_ns: list[int], node: int, note: int
) -> None:
    """Append an event at `node` for each message row in `slots` to a stage's pending ones."""
    first = state.pending.size[stage]
    events = np.asarray(state.pending.due)[stage, first : first + len(slots)]
    events["time_ns"] = times_ns
    events["slot"] = slots
    events["station"] = node
    events["note"] = note
    state.pending.size[stage] += len(slots)
