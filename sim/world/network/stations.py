"""Link serialisation time and the queue of a validator's CPU workers, in nanoseconds.

Calls must come in time order. Each call returns the job's completion time immediately, because
under first-in, first-out service that depends only on earlier jobs.
"""

from __future__ import annotations

from typing import Final

from sim.compiled.arrays import i64, vec
from sim.protocol.units import PPM

NS: Final = 1_000_000_000


def serialisation_ns(size_bytes: int, bits_per_s: int) -> int:
    """Return ceil(8e9 x size / rate): the time to put `size_bytes` on the wire."""
    if size_bytes >> 29 or bits_per_s >> 60:
        return -(-size_bytes * 8 * NS // bits_per_s)
    size: i64 = size_bytes  # Under mypyc this is a machine word, and the product below fits.
    return (size * 8 * NS + bits_per_s - 1) // bits_per_s


class Cpu:
    """A FIFO queue with c workers, computed exactly by the Kiefer-Wolfowitz recursion.

    `slowdown_ppm` scales the service times of new jobs to model a slow node; 10**6 is normal speed.
    """

    __slots__ = (
        "_first",
        "_free_ns",
        "_last_end_ns",
        "_rest_ns",
        "busy_ns",
        "longest_wait_ns",
        "served",
        "slowdown_ppm",
        "wait_ns",
        "workers",
    )

    def __init__(self, workers: int) -> None:
        if workers < 1:
            raise ValueError(f"workers: {workers}; need at least 1")
        self.workers = workers
        self._free_ns = vec[i64]([0] * workers)
        """The times at which the workers are free: a ring that ascends from index `_first`."""
        self._first: i64 = 0
        self._rest_ns = 0
        """No worker is free before this time, whatever `_free_ns` says."""
        self._last_end_ns = 0
        """When the last of the workers is free."""
        self.slowdown_ppm = PPM
        self.served = 0
        self.busy_ns = 0
        self.wait_ns = 0
        self.longest_wait_ns = 0

    def serve(self, now_ns: int, service_ns: int) -> int:
        """Queue a job of length `service_ns` at `now_ns`, and return when it is done."""
        if self.slowdown_ppm != PPM:
            service_ns = -(-service_ns * self.slowdown_ppm // PPM)
        self.busy_ns += service_ns
        self.served += 1
        free_ns = self._free_ns
        place = self._first
        start = now_ns
        if self._last_end_ns <= now_ns:
            self._rest_ns = now_ns
        elif (wait := self._first_free_ns() - now_ns) > 0:
            start += wait
            self.wait_ns += wait
            if wait > self.longest_wait_ns:
                self.longest_wait_ns = wait
        end = start + service_ns
        # The first worker takes the job and becomes the last one, unless others finish later.
        first = place + 1
        if first == len(free_ns):
            first = 0
        self._first = first
        if end >= self._last_end_ns:
            self._last_end_ns = end
        else:
            while place != first and free_ns[place - 1] > end:
                free_ns[place] = free_ns[place - 1]
                place = (place if place else len(free_ns)) - 1
        free_ns[place] = end
        return end

    def _first_free_ns(self) -> int:
        first: int = self._free_ns[self._first]
        return first if first > self._rest_ns else self._rest_ns

    def serve_split(self, now_ns: int, service_ns: int) -> int:
        """Queue a job split equally among all workers, and return when its last part is done."""
        part = -(-service_ns // self.workers)
        if self.slowdown_ppm == PPM and self._last_end_ns <= now_ns:
            self.busy_ns += part * self.workers
            self.served += self.workers
            self._rest_ns = self._last_end_ns = now_ns + part
            return now_ns + part
        return max([self.serve(now_ns, part) for _ in range(self.workers)])

    def set_slowdown(self, slowdown_ppm: int) -> None:
        """Scale the service times of new jobs; 2,000,000 is half speed."""
        if slowdown_ppm < 1:
            raise ValueError(f"slowdown {slowdown_ppm} ppm: need at least 1")
        self.slowdown_ppm = slowdown_ppm

    def backlog_ns(self, now_ns: int) -> int:
        """Return how long a job queued now would wait."""
        return 0 if self._last_end_ns <= now_ns else max(0, self._first_free_ns() - now_ns)

    def clear(self, now_ns: int) -> None:
        """Drop all waiting and running jobs in a crash."""
        for place in range(self.workers):
            free: int = self._free_ns[place]
            self.busy_ns -= max(0, max(free, self._rest_ns) - now_ns)
            self._free_ns[place] = min(free, now_ns)
        self._rest_ns = min(self._rest_ns, now_ns)
        self._last_end_ns = min(self._last_end_ns, now_ns)
