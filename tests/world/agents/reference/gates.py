"""The reference model's gates, at which messages wait for a machine's whole link or its cores."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

import simpy

from sim.protocol.units import PPM
from sim.world.agents import kinds
from sim.world.agents.changes import MachineBacklogs
from tests.world.agents.reference.parts import Clock, Ledgers, Lost, Message, QueuedJob
from tests.world.agents.reference.stations import StationsReference


@dataclass(eq=False, slots=True)
class Waiter:
    """A job at a gate. `work` is what it needs of the part, known from the next boundary on."""

    job: QueuedJob
    since_ns: int
    work: int | None = None


class GatesReference:
    """The gates of all nodes. A job that waits here is continued or failed through its `done`."""

    def __init__(self, env: Clock, ledgers: Ledgers, stations: StationsReference) -> None:
        self.env = env
        self.ledgers = ledgers
        self.stations = stations
        self.closed: set[tuple[int, int]] = set()
        self.waiting: defaultdict[tuple[int, int], list[Waiter]] = defaultdict(list)
        self.leaving: list[tuple[int, QueuedJob]] = []
        """The jobs whose turn on an uplink comes later in this time step, with their nodes."""

    def hold_if_closed(self, gate: int, node: int, job: QueuedJob) -> bool:
        """Make a job wait if the gate is closed, and return whether it is."""
        if (gate, node) not in self.closed:
            return False
        self.ledgers.note(f"held_at_gate_{gate}")
        self.waiting[gate, node].append(Waiter(job, self.env.now))
        return True

    def wait_for_uplink(self, m: Message, node: int) -> simpy.Event | None:
        """Return the event of a message's turn on the uplink, or None if it may leave at once."""
        job = QueuedJob(m.ident, m.attempt, 0, m, done=self.env.event())
        return job.done if self.hold_if_closed(kinds.UPLINK_GATE, node, job) else None

    def _size_new_jobs(self) -> None:
        """Compute the bytes or CPU time that each newly queued job needs."""
        for (gate, node), queue in self.waiting.items():
            factor_ppm = self.stations.ingress[node].factor_ppm
            for waiter in (each for each in queue if each.work is None):
                job = waiter.job
                is_link = gate in (kinds.UPLINK_GATE, kinds.DOWNLINK_GATE)
                work_ns = job.work_ns * factor_ppm // PPM
                waiter.work = job.owner.carried_bytes if is_link else work_ns

    def release(self, change: MachineBacklogs) -> None:
        """Give a time to the jobs whose turn comes in the next time step, and set the gates."""
        self._size_new_jobs()
        self.closed = set()
        for part, gates in enumerate(kinds.GATES_OF_PARTS):
            for node, capacity in enumerate(change.capacity[part]):
                ahead = change.behind[part][node]
                for gate in gates:
                    queue = self.waiting[gate, node]
                    queue.sort(key=lambda w: (w.since_ns, w.job.ident, w.job.attempt))
                    while queue and ahead < capacity:
                        waiter = queue.pop(0)
                        turn = self.env.timeout(1 + ahead * kinds.GRID_NS // capacity)
                        turn.callbacks.append(self._resume_callback(gate, node, waiter.job))
                        ahead += waiter.work or 0
                    if queue or ahead > capacity:
                        self.closed.add((gate, node))

    def _resume_callback(self, gate: int, node: int, job: QueuedJob) -> Callable[[Any], None]:
        """Return what happens at the turn of a job that a gate has released."""
        job.passed_gate = gate
        if gate == kinds.UPLINK_GATE:
            self.leaving.append((node, job))
            return partial(self._leave_uplink, node, job)
        stations = self.stations.egress if gate == kinds.EGRESS_GATE else self.stations.ingress
        return lambda _: stations[node].arrive(job)

    def _leave_uplink(self, node: int, job: QueuedJob, _: Any) -> None:
        if (node, job) in self.leaving:
            self.leaving.remove((node, job))
            job.done.succeed()

    def crash(self, node: int) -> None:
        """Lose the jobs that wait at a node, and those that were about to leave its uplink."""
        self._size_new_jobs()
        for gate in range(kinds.GATES):
            for waiter in self.waiting.pop((gate, node), ()):
                self.ledgers.note("crash_with_held")
                waiter.job.done.fail(Lost(kinds.CRASH))
        for job in [job for at, job in self.leaving if at == node]:
            self.leaving.remove((node, job))
            self.ledgers.count_load(self.stations.egress[node], dropped=1)
            job.done.fail(Lost(kinds.CRASH))
