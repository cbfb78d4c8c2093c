"""Have validators fetch the committed batches that they lack from the signers of the certificates.

A validator asks one signer at a time, and cannot tell whether that one will answer. Signers are
drawn by weight, so faulty ones gain nothing from many identities, and among those that have failed
the validator least often. None is asked twice for one batch before all have been asked.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple, cast

import numpy as np

from sim.engine.availability.stated import certificates_of
from sim.engine.availability.store import BatchStore
from sim.engine.network import ResolvedNetwork
from sim.engine.transport.node import Chained, Node
from sim.protocol.types import PayloadRef
from sim.protocol.units import SECOND_NS
from sim.world.agents.kinds import GRID_NS, NEVER, UNDER_WAY
from sim.world.chance import I64, mix, mix_array

KEPT_NS = 60 * SECOND_NS
"""How long signers keep a batch after its commit."""
_MAX_FETCHES = 512
"""The most batches that one validator fetches at a time."""


class CommittedBatch(NamedTuple):
    """A committed batch that some validator lacks."""

    ref: PayloadRef
    height: int
    committed_ns: int
    signers: I64
    """The weight of each validator that signed its certificate, and 0 for the others."""


@dataclass(slots=True)
class BatchFetch:
    """One validator's attempts to get one batch."""

    validator: int
    batch: CommittedBatch
    unasked: I64
    """The weights of the signers that have not been asked."""
    due_ns: int = 0
    asked: int | None = None
    """The signer that was asked last."""


class BatchFetches:
    """The fetches of all validators.

    The first request leaves `after_ns` after the commit, and the others every `timeout_ns`.
    """

    def __init__(
        self, store: BatchStore, nodes: list[Node], key: int, *, after_ns: int, timeout_ns: int
    ) -> None:
        self._store = store
        self._nodes = nodes
        self._key = key
        self._after_ns = after_ns
        self._timeout_ns = timeout_ns
        self._missing: list[deque[CommittedBatch]] = [deque() for _ in nodes]
        """For each validator, the batches that it has not begun to fetch, oldest first."""
        self._running: list[BatchFetch] = []
        self._failures = np.zeros((len(nodes), len(nodes)), np.int64)
        """By [validator, signer]: the number of requests that have timed out."""

    def on_commit(self, refs: Sequence[PayloadRef], signers: I64, height: int, now_ns: int) -> None:
        """Note who lacks the batches of a block. `signers` has one row of weights per batch."""
        is_lacked = self._store.held_ns(refs) > now_ns
        for place in np.flatnonzero(is_lacked.any(axis=1) & signers.any(axis=1)).tolist():
            batch = CommittedBatch(refs[place], height, now_ns, signers[place].copy())
            for validator in np.flatnonzero(is_lacked[place]).tolist():
                self._missing[validator].append(batch)

    def send_requests(self, now_ns: int) -> None:
        """Send the requests that are due. Call this at each step boundary."""
        self._start_fetches(now_ns)
        self._end_fetches(now_ns)
        due = [fetch for fetch in self._running if fetch.due_ns <= now_ns]
        askers = dict.fromkeys([fetch.validator for fetch in due])
        may_ask = {who: self._may_ask(who) for who in askers}
        due = [fetch for fetch in due if may_ask[fetch.validator]]
        if due:
            self._ask_next_signers(due, now_ns)

    def _start_fetches(self, now_ns: int) -> None:
        """Begin the fetches of the batches that validators have committed themselves."""
        running = [0] * len(self._nodes)
        for fetch in self._running:
            running[fetch.validator] += 1
        for node, lacked in zip(self._nodes, self._missing, strict=True):
            while lacked and lacked[0].committed_ns + KEPT_NS <= now_ns:
                lacked.popleft()
            if not (lacked and node.is_running):
                continue
            height = cast("Chained", node.validator).chain.tree.final.height
            for _ in range(min(len(lacked), _MAX_FETCHES - running[node.id])):
                batch = lacked[0]
                if batch.height > height or batch.committed_ns + self._after_ns > now_ns:
                    break
                self._running.append(BatchFetch(node.id, lacked.popleft(), batch.signers))

    def _end_fetches(self, now_ns: int) -> None:
        """End the fetches of batches that have arrived, or that the signers no longer keep."""
        running = [each for each in self._running if each.batch.committed_ns + KEPT_NS > now_ns]
        if running:
            refs = list(dict.fromkeys([fetch.batch.ref for fetch in running]))
            is_lacked = dict(zip(refs, self._store.held_ns(refs) >= UNDER_WAY, strict=True))
            running = [each for each in running if is_lacked[each.batch.ref][each.validator]]
        self._running = running

    def _may_ask(self, validator: int) -> bool:
        """Return whether a validator is running and its batch backlog is under one time step."""
        is_running = self._nodes[validator].is_running
        return is_running and self._store.batch_backlog_ns(validator) < GRID_NS

    def _ask_next_signers(self, due: list[BatchFetch], now_ns: int) -> None:
        """Draw the next signer of each fetch, and ask it."""
        refs = [fetch.batch.ref for fetch in due]
        validators = np.array([fetch.validator for fetch in due], np.int64)
        batches = np.array([ref.gateway << 40 | ref.first for ref in refs], np.int64)
        unasked = np.array([fetch.unasked for fetch in due])
        for fetch in due:
            if fetch.asked is not None:
                self._failures[fetch.validator, fetch.asked] += 1
        failures = np.where(unasked > 0, self._failures[validators], NEVER)
        sums = (unasked * (failures == failures.min(axis=1, keepdims=True))).cumsum(axis=1)
        bits = mix_array(self._key, batches, now_ns // GRID_NS << 32 | validators)
        drawn = (bits % sums[:, -1].astype(np.uint64)).astype(np.int64)
        signers = np.argmax(sums > drawn[:, None], axis=1)
        unasked[np.arange(len(due)), signers] = 0
        for fetch, signer, rest in zip(due, signers.tolist(), unasked, strict=True):
            fetch.asked = signer
            fetch.unasked = rest if rest.any() else fetch.batch.signers
            fetch.due_ns = now_ns + self._timeout_ns
        self._store.fetch(refs, validators, signers)


def fetches_of(store: BatchStore, resolved: ResolvedNetwork) -> BatchFetches:
    """Return the fetches of a run whose batches have certificates."""
    scenario = resolved.scenario
    stated = certificates_of(scenario)
    assert stated is not None, "the scenario has no certificates for batches"
    key = mix(resolved.streams.key("batches/certificates"), 2)
    after_ns = scenario.agents.pull_after_ns if scenario.agents else None
    return BatchFetches(
        store, resolved.nodes, key, after_ns=after_ns or 0, timeout_ns=stated.fetch_timeout_ns
    )
