"""The CPU time and the mempool space that clients' transactions take at one validator.

All amounts are computed for whole batches, so the simulator's own work does not grow with the
number of transactions. `sim/docs/model/clients.md` describes the model.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from itertools import pairwise
from typing import NamedTuple

from sim.engine.stations.stage import Stage
from sim.scenario.sections.protocols import Clients
from sim.world.crypto.costs import CostModel

_KIB = 1024


class TransactionCosts(NamedTuple):
    """The CPU time of one transaction on one core, by the place where it is spent."""

    receive_ns: int = 0
    """At the validator that the client submitted it to."""
    check_ns: int = 0
    """At every validator: verifying, hashing and storing."""

    @classmethod
    def of(cls, clients: Clients, crypto: CostModel) -> TransactionCosts:
        """Return the costs that `clients` states, with those of `crypto` as defaults."""
        if (stated := clients.costs) is None:
            return cls()
        verify_ns = crypto.verify_ns if stated.verify_ns is None else stated.verify_ns
        hash_ns = stated.hash_per_kib_ns
        per_kib_ns = stated.store_per_kib_ns + (
            crypto.hash_ns_per_kib if hash_ns is None else hash_ns
        )
        check_ns = verify_ns + -(-per_kib_ns * clients.size_bytes // _KIB)
        return cls(stated.receive_ns, check_ns)


class Intake:
    """The transactions that clients submit to one validator, up to their acceptance.

    A transaction is refused if the mempool is full. Otherwise it gets the next number and waits
    until the validator has CPU time to receive and check it. That work uses only the time which the
    batches of other validators leave, so an overload builds a queue here and not in consensus.
    """

    def __init__(self, cpu: Stage, cost_ns: int, mempool: int | None) -> None:
        self.cpu = cpu
        self._cost_ns = cost_ns
        self._mempool = mempool
        self.queued = self.accepted = self.finished = self.refused = 0
        """How many transactions have entered the mempool, have been checked, have left the mempool
        and have been refused."""
        # From number `_numbers[i]` on, `_skipped[i]` earlier transactions were refused.
        self._numbers = [0]
        self._skipped = [0]

        self._seen_ns = self._spare_ns = 0
        self._life: int | None = 0
        """The validator's number of crashes at the last update, or None if it did not run."""

    def update(self, now_ns: int, submitted: int) -> None:
        """Admit or refuse new transactions, given the total `submitted` by `now_ns`.

        Call this before the CPU gets another job, and before transactions leave the mempool.
        """
        taken = new = submitted - self.queued - self.refused
        if self._mempool is not None:
            taken = min(new, self._mempool - self.queued + self.finished)
            if taken and self._skipped[-1] != self.refused:
                self._numbers.append(self.queued)
                self._skipped.append(self.refused)
            self.refused += new - taken
        self.queued += taken
        cpu = self.cpu
        node = self.cpu.node
        if not self._cost_ns:
            self.accepted = self.queued
        elif node.is_running and node.life == self._life:
            self._accept(max(0, now_ns - max(self._seen_ns, cpu.free_ns)))
        self._seen_ns = now_ns
        self._life = node.life if node.is_running else None

    def _accept(self, idle_ns: int) -> None:
        """Spend the workers' idle time on the waiting transactions."""
        cpu = self.cpu
        cost_ns = cpu.slowed_ns(self._cost_ns)
        time_ns = idle_ns * cpu.workers + self._spare_ns
        count = min(self.queued - self.accepted, time_ns // cost_ns)
        self.accepted += count
        cpu.busy_ns += count * cost_ns
        self._spare_ns = time_ns - count * cost_ns if self.accepted < self.queued else 0

    @property
    def least_wait_ns(self) -> int:
        """The time after which idle workers have accepted a single transaction."""
        return -(-self.cpu.slowed_ns(self._cost_ns) // self.cpu.workers) + 1

    def refused_before(self, number: int) -> int:
        """Return how many transactions were refused before the one with this number."""
        return self._skipped[max(0, bisect_right(self._numbers, number) - 1)]

    def submitted_ranges(self, first: int, end: int) -> list[tuple[int, int]]:
        """Divide the numbers from `first` to before `end` wherever refusals lie between them.

        Each part is its first transaction, now counted with the refused ones, and its size.
        """
        numbers = self._numbers
        breaks = numbers[bisect_right(numbers, first) : bisect_left(numbers, end)]
        parts = pairwise((first, *breaks, end))
        return [(begin + self.refused_before(begin), stop - begin) for begin, stop in parts]

    def forget(self, number: int) -> None:
        """Discard the refusal counts of the transactions below `number`."""
        if (old := bisect_right(self._numbers, number) - 1) > 0:
            del self._numbers[:old], self._skipped[:old]
