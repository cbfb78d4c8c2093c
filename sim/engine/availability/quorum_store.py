"""Supply validators with certified batches, and fetch the committed ones that they lack."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from sim.engine.availability.certificates import CertificateTable
from sim.engine.availability.fetching import fetches_of
from sim.engine.availability.stated import certificate_costs
from sim.engine.availability.store import BatchStore
from sim.engine.events.loop import LAST
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.first_commits import FirstCommits
from sim.engine.stations.servers import Servers
from sim.engine.transport.transport import Transport
from sim.protocol.types import Block, EpochParameters, PayloadRef
from sim.world.agents.kinds import GRID_NS, NEVER


class QuorumStore:
    """The certified batches of all validators. `epoch_of` returns an epoch's parameters."""

    def __init__(
        self,
        store: BatchStore,
        take_closed: Callable[[int], list[PayloadRef]],
        resolved: ResolvedNetwork,
        transport: Transport,
        epoch_of: Callable[[int], EpochParameters | None],
    ) -> None:
        scenario = resolved.scenario
        self._env = resolved.env
        self._paths = transport.paths
        self._epoch_of = epoch_of
        self._verify_ns = certificate_costs(scenario, resolved.costs).verify_ns
        self._workers = [each.agent_workers for each in Servers(scenario).hardware]
        nodes = resolved.nodes
        self._room = max(1, scenario.consensus.mempool_refs // len(nodes))
        """The most batches of one gateway that a mempool takes."""
        self._commits = FirstCommits(len(nodes))
        key = resolved.streams.key("batches/certificates")
        weights = np.array(resolved.first.weights.weights, np.int64)
        self._table = CertificateTable(store, take_closed, transport, weights, key)
        self._fetches = fetches_of(store, resolved)
        self._env.at(0, self._update, 0, LAST)

    def _update(self, now_ns: int) -> None:
        """Bring everything up to date at each step boundary, and whenever a link rule changes."""
        self._table.update(now_ns)
        self._table.review_links(now_ns)
        if now_ns % GRID_NS == 0:
            self._fetches.send_requests(now_ns)
        next_ns = min((now_ns // GRID_NS + 1) * GRID_NS, self._paths.next_change_ns(now_ns))
        self._env.at(next_ns, self._update, next_ns, LAST)

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        """Return the uncommitted batches whose certificates a validator has."""
        self._table.update(now_ns)
        return self._table.known_to(validator, now_ns, self._room)

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        """Return when a voter has verified a block's certificates, or NEVER if one is missing."""
        table = self._table
        found = list(map(table.rows.get, refs))
        if None in found:
            if not all(ref in table.rows or self._commits.has_passed(ref) for ref in refs):
                return NEVER
            found = [row for row in found if row is not None]
        rows = np.array(found, np.int64)
        if not table.are_certified(rows, now_ns):
            return NEVER
        return table.verify(validator, rows, now_ns, self._verify_ns, self._workers[validator])

    def commit(self, block: Block, now_ns: int) -> None:
        """Note the first commit of a block. Its epoch's weights count from now on."""
        table = self._table
        table.update(now_ns)
        if refs := [ref for ref in dict.fromkeys(block.payload) if ref in table.rows]:
            self._fetches.on_commit(refs, table.remove(refs), block.height, now_ns)
        for ref in refs:
            self._commits.add(ref)
        if (epoch := self._epoch_of(block.epoch)) is not None:
            table.weights = np.array(epoch.weights.weights, np.int64)
