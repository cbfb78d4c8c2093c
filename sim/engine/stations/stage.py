"""A station whose workers share each job, as they do for a batch of transactions."""

from __future__ import annotations

from sim.engine.transport.node import Node
from sim.protocol.units import PPM


class Stage:
    """A validator's workers that take jobs in order of arrival, and share each job equally."""

    __slots__ = ("busy_ns", "free_ns", "node", "served", "wait_ns", "workers")

    def __init__(self, node: Node, workers: int) -> None:
        self.node = node
        self.workers = workers
        self.free_ns = self.served = self.busy_ns = self.wait_ns = 0

    def slowed_ns(self, work_ns: int) -> int:
        """Return the CPU time of some work, which a fault may have lengthened."""
        return -(-work_ns * self.node.cpu.slowdown_ppm // PPM)

    def serve(self, now_ns: int, work_ns: int) -> int:
        """Queue a job that takes `work_ns` on one core, and return when it is done."""
        start_ns = max(now_ns, self.free_ns)
        part_ns = -(-self.slowed_ns(work_ns) // self.workers)
        self.free_ns = start_ns + part_ns
        self.served += 1
        self.busy_ns += part_ns * self.workers
        self.wait_ns += start_ns - now_ns
        return self.free_ns

    def backlog_ns(self, now_ns: int) -> int:
        """Return how long a job queued now would wait."""
        return max(0, self.free_ns - now_ns)
