"""Flood the clients' transaction batches through a peer graph.

Each validator that holds a batch sends a copy to every peer that lacks it, as the gateway does in
`copies`. Every hop has the latency and the bandwidth of its edge. Nobody pulls a batch, since all
peers that hold it are already sending it. Acknowledgements take the fastest open path.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from sim.attacks.message_kinds import ACKNOWLEDGEMENT
from sim.engine.clients.copies import BatchCopies, BatchCopy, BatchDeparture, ClientBatch, Route
from sim.engine.transport.transport import Transport
from sim.scenario.sections.protocols import Tcp
from sim.world.agents.kinds import NEVER

_LEAST_PAUSE_NS: Final = 1_000_000
_POLLS_PER_AGE: Final = 16
"""A validator that waits for a batch pauses for at least 1 ms between two looks, and for at least
this fraction of the batch's age. A long wait therefore takes few events."""


class FloodedCopies(BatchCopies):
    """Disseminates batches hop by hop through the transport's peer graph."""

    def __init__(
        self, transport: Transport, tcp: Tcp | None, key: int, check: Callable[[int, int, int], int]
    ) -> None:
        super().__init__(transport, tcp, key, check)
        overlay = transport.paths.overlay
        assert overlay is not None, "batches flood only a graph of peers"
        self._overlay = overlay
        self._peers: list[list[int]] = [list(overlay.graph[node.id]) for node in self._nodes]
        self._withheld: dict[Route, list[ClientBatch]] = {}
        """The batches of other gateways that an attacker does not forward on a route for now."""

    def _routes_from(self, me: int) -> list[Route]:
        """Return the routes to a validator's peers, beginning with the next higher id."""
        peers = self._peers[me]
        later = [peer for peer in peers if peer > me]
        earlier = [peer for peer in peers if peer < me]
        return [self._routes[me][peer] for peer in later + earlier]

    def _launch(self, copy: BatchCopy, departure: BatchDeparture) -> None:
        """Launch the copy, and count its bytes against the edge of the peer graph."""
        super()._launch(copy, departure)
        edge = (departure.source.id, copy.route.target.id)
        size_bytes = copy.batch.size_bytes
        use = self._overlay.edge_use
        use.count(edge, "batches", size_bytes, departure.started_ns, self._queue.now_ns)

    def _delay_ns(self, route: Route, bits: int) -> int:
        regional_ns = super()._delay_ns(route, bits)
        return self._overlay.delay_ns(route.source.id, route.target.id, regional_ns, bits)

    def _set_due(self, batch: ClientBatch, to: int, due_ns: int) -> None:
        """Record the time of a copy's next event, unless another peer's copy is due earlier."""
        if not self._queue.now_ns < batch.due_ns.get(to, -1) < due_ns:
            batch.due_ns[to] = due_ns

    def _accept(self, batch: ClientBatch, to: int) -> None:
        super()._accept(batch, to)
        self._queue.at(batch.held_ns[to], self._forward, (batch, to))

    def _forward(self, checked: tuple[ClientBatch, int]) -> None:
        """Send a batch that a validator has checked to those of its peers that lack it."""
        (batch, me) = checked
        node = self._nodes[me]
        served = node.relays_to(self._peers[me], self._queue.now_ns)
        for route in self._routes_from(me):
            if batch.held_ns[route.target.id] < NEVER:
                continue
            if route.target.id in served:
                self._send_or_queue(me, [route], batch)
            elif route in self._withheld:
                self._withheld[route].append(batch)
            else:
                self._withheld[route] = [batch]
                self._schedule_retry(route, self._send_withheld)

    def _send_withheld(self, route: Route) -> None:
        """Send what an attacker has withheld from a peer if it forwards again, or try later."""
        if not route.source.relays_to([route.target.id], self._queue.now_ns):
            self._schedule_retry(route, self._send_withheld)
            return
        for batch in self._withheld.pop(route):
            if batch.held_ns[route.target.id] == NEVER:
                self._send_or_queue(route.source.id, [route], batch)

    def _ack_arrival_ns(self, route: Route) -> int:
        """Return when an acknowledgement sent now arrives over the peer graph, or NEVER."""
        source = route.source
        target = route.target
        if not (source.is_running and target.is_running):
            return NEVER
        now = self._queue.now_ns
        found_ns = self._paths.routes_ns(ACKNOWLEDGEMENT, [source.id], target.id, self._key, now)
        return now + found_ns[source.id] if found_ns else NEVER

    def expected_acks_ns(self, batch: ClientBatch) -> dict[int, int]:
        """Return the earliest times of the acknowledgements of all who can reach the gateway."""
        now = self._queue.now_ns
        running = [node.id for node in self._nodes if node.is_running]
        paths_ns = self._paths.routes_ns(ACKNOWLEDGEMENT, running, batch.gateway, self._key, now)
        least_ns = self._min_poll_interval_ns(batch)
        return {by: now + max(least_ns, path_ns) for by, path_ns in paths_ns.items()}

    def await_batch(self, batch: ClientBatch, validator: int) -> int:
        """Return when a validator should look again for a batch that it needs and lacks.

        That is the next step of a copy that is under way, unless a peer could send a faster one.
        """
        now = self._queue.now_ns
        senders = self._overlay.graph.predecessors(validator)
        hops_ns = [self._paths.base_delay_ns(peer, validator) for peer in senders]
        later_ns = now + max(min(hops_ns, default=0), self._min_poll_interval_ns(batch))
        due_ns = batch.due_ns.get(validator, NEVER)
        if due_ns == NEVER and validator in batch.due_ns:
            due_ns = self._next_poll_ns(batch, validator)
        return max(due_ns, now + 1) if now <= due_ns < later_ns else later_ns

    def _min_poll_interval_ns(self, batch: ClientBatch) -> int:
        age_ns = self._queue.now_ns - batch.held_ns[batch.gateway]
        return max(_LEAST_PAUSE_NS, age_ns // _POLLS_PER_AGE)
