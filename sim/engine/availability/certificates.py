"""Find when each uncommitted batch is certified, and when each validator has its certificate.

There is no event for a single message. All that has happened since the last update is computed
together, at the end of each time step and whenever a leader proposes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import islice

import numpy as np

from sim.attacks.message_kinds import ACKNOWLEDGEMENT, BATCH_CERTIFICATE
from sim.engine.availability.outbox import Flags, Notices, Outbox
from sim.engine.availability.store import BatchStore
from sim.engine.transport.transport import Transport
from sim.protocol.types import PayloadRef
from sim.world.agents.kinds import NEVER
from sim.world.chance import I64, mix

_FIRST_ROWS = 64


class CertificateTable:
    """One row for each uncommitted batch. `weights` are those of the validators.

    `take_closed` simulates the copies up to a time, and returns the batches that have closed since
    its last call, each gateway's in order.
    """

    def __init__(
        self,
        store: BatchStore,
        take_closed: Callable[[int], list[PayloadRef]],
        transport: Transport,
        weights: I64,
        key: int,
    ) -> None:
        self._store = store
        self._take_closed = take_closed
        self._nodes = transport.nodes
        count = len(self._nodes)
        self.weights = weights
        self._acknowledgements = Outbox(ACKNOWLEDGEMENT, transport.paths, mix(key, 0))
        self._certificates = Outbox(BATCH_CERTIFICATE, transport.paths, mix(key, 1))
        self.rows: dict[PayloadRef, int] = {}
        self._by_gateway: list[dict[PayloadRef, int]] = [{} for _ in range(count)]
        self._uncertified: dict[int, PayloadRef] = {}
        self._free: list[int] = []
        self._gateway = np.zeros(0, np.int64)
        self._certified_ns = np.zeros(0, np.int64)
        self._has_signed = np.zeros((0, count), np.bool_)
        self._acknowledged_ns = np.zeros((0, count), np.int64)
        """When each validator's acknowledgement reaches the gateway."""
        self._known_ns = np.zeros((0, count), np.int64)
        """From when each validator has the certificate."""
        self._updated_ns = 0
        self._was_up = np.ones(count, np.bool_)

    def review_links(self, now_ns: int) -> None:
        """Apply the rules that hold now to the messages that are sent from now on."""
        self._acknowledgements.review_links(now_ns)
        self._certificates.review_links(now_ns)

    def update(self, now_ns: int) -> None:
        """Send the acknowledgements and the certificates that have become due by now."""
        for ref in self._take_closed(now_ns):
            self._add_batch(ref)
        is_up = np.array([node.is_running for node in self._nodes])
        has_run = is_up & self._was_up
        if self._uncertified:
            rows = np.fromiter(self._uncertified, np.int64)
            self._acknowledge(rows, now_ns, has_run)
            self._certify(rows[has_run[self._gateway[rows]]], now_ns)
        arriving = self._certificates.send(now_ns, has_run)
        places = (arriving.row, arriving.target)
        self._known_ns[places] = np.minimum(self._known_ns[places], arriving.time_ns)
        self._was_up = is_up
        self._updated_ns = now_ns

    def _add_batch(self, ref: PayloadRef) -> None:
        """Allocate a row for a new batch, with no acknowledgements and no certificate yet."""
        if not self._free:
            self._grow_arrays()
        row = self._free.pop()
        self.rows[ref] = row
        self._by_gateway[ref.gateway][ref] = row
        self._uncertified[row] = ref
        self._gateway[row] = ref.gateway
        self._certified_ns[row] = NEVER
        self._has_signed[row] = False
        self._acknowledged_ns[row] = NEVER
        self._known_ns[row] = NEVER

    def _grow_arrays(self) -> None:
        """Add free rows to all per-batch arrays, slightly more than doubling their length."""
        old = len(self._gateway)
        more = old + _FIRST_ROWS
        self._free = list(range(old, old + more))
        self._gateway = np.pad(self._gateway, (0, more))
        self._certified_ns = np.pad(self._certified_ns, (0, more))
        self._has_signed = np.pad(self._has_signed, ((0, more), (0, 0)))
        self._acknowledged_ns = np.pad(self._acknowledged_ns, ((0, more), (0, 0)))
        self._known_ns = np.pad(self._known_ns, ((0, more), (0, 0)))

    def _acknowledge(self, rows: I64, now_ns: int, is_up: Flags) -> None:
        """Have each validator acknowledge the batches in `rows` that it has come to hold."""
        held_ns = self._store.held_ns(list(self._uncertified.values()))
        places, signers = np.nonzero((held_ns <= now_ns) & ~self._has_signed[rows])
        signed = rows[places]
        self._has_signed[signed, signers] = True
        new = Notices(signed, signers, self._gateway[signed], held_ns[places, signers])
        is_own = new.source == new.target
        self._acknowledgements.add(new.where(~is_own))
        for arriving in (new.where(is_own), self._acknowledgements.send(now_ns, is_up)):
            self._acknowledged_ns[arriving.row, arriving.source] = arriving.time_ns

    def _certify(self, rows: I64, now_ns: int) -> None:
        """Form and send the certificates of those batches in `rows` that have a quorum by now."""
        quorum = 2 * int(self.weights.sum()) // 3 + 1
        rows = rows[(self._acknowledged_ns[rows] <= now_ns) @ self.weights >= quorum]
        if not len(rows):
            return
        times_ns = self._acknowledged_ns[rows]
        order = np.argsort(times_ns, axis=1, kind="stable")
        deciding = np.argmax(self.weights[order].cumsum(axis=1) >= quorum, axis=1)
        each = np.arange(len(rows))
        # The quorum is older than the last update if the gateway was down, or weights have changed.
        certified_ns = np.maximum(times_ns[each, order[each, deciding]], self._updated_ns)
        gateways = self._gateway[rows]
        self._certified_ns[rows] = certified_ns
        self._known_ns[rows, gateways] = certified_ns
        for row in rows.tolist():
            del self._uncertified[row]
        self._acknowledgements.keep(self._row_mask(self._uncertified))
        places, targets = np.nonzero(gateways[:, None] != np.arange(len(self._nodes)))
        self._certificates.add(
            Notices(rows[places], gateways[places], targets, certified_ns[places])
        )

    def _row_mask(self, rows: Iterable[int]) -> Flags:
        """Return for each row of the table whether it is among `rows`."""
        marks = np.zeros(len(self._gateway), np.bool_)
        marks[list(rows)] = True
        return marks

    def known_to(self, validator: int, now_ns: int, most: int) -> tuple[PayloadRef, ...]:
        """Return the certified batches that a validator knows, up to `most` per gateway."""
        is_known = (self._known_ns[:, validator] <= now_ns).tolist()
        oldest = (islice(batches.items(), most) for batches in self._by_gateway)
        return tuple([ref for batches in oldest for ref, row in batches if is_known[row]])

    def are_certified(self, rows: I64, now_ns: int) -> bool:
        """Return whether the gateways of some batches have formed all their certificates."""
        return bool((self._certified_ns[rows] <= now_ns).all())

    def verify(self, validator: int, rows: I64, now_ns: int, verify_ns: int, workers: int) -> int:
        """Verify the certificates in `rows` that are new to a validator; return the finish time.

        Each takes `verify_ns` on one of its `workers`.
        """
        known_ns = self._known_ns[rows, validator]
        new = int(np.count_nonzero(known_ns > now_ns))
        if not new:
            return now_ns
        done_ns = now_ns + -(-new // workers) * verify_ns
        self._known_ns[rows, validator] = np.minimum(known_ns, done_ns)
        return done_ns

    def remove(self, refs: Sequence[PayloadRef]) -> I64:
        """Drop committed batches, and return the weights of their signers by [batch, validator]."""
        rows = [self.rows.pop(ref) for ref in refs]
        for ref, row in zip(refs, rows, strict=True):
            del self._by_gateway[ref.gateway][ref]
            self._uncertified.pop(row, None)
        self._free += rows
        is_kept = ~self._row_mask(rows)
        self._acknowledgements.keep(is_kept)
        self._certificates.keep(is_kept)
        # Attackers with a quorum can commit a batch that has no certificate.
        until_ns = np.minimum(self._certified_ns[rows], self._updated_ns)
        has_signed = self._acknowledged_ns[rows] <= until_ns[:, None]
        return np.asarray(has_signed * self.weights)
