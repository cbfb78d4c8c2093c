"""Flood a broadcast hop by hop over fixed peers: those of a graph, or of a random mesh.

Each validator forwards its first intact copy to all peers but the one that sent it. Every hop is an
ordinary message of the transport, so it waits for the same links and is counted in the same tables.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from sim.engine.transport.node import Node
from sim.engine.transport.transmission import Transmission
from sim.scenario.sections.dissemination import Dissemination, Mesh
from sim.world.chance import mix
from sim.world.network.dissemination import star_order

if TYPE_CHECKING:
    from sim.engine.transport.transport import Transport


class Flooding(NamedTuple):
    """A broadcast as one validator forwards it. All copies share the set of those `reached`."""

    peer: int
    reached: set[int]


class Floods:
    """The peers of each validator, and the pauses that a message makes at each hop."""

    def __init__(
        self, transport: Transport, how: Dissemination, peers: list[list[int]], key: int
    ) -> None:
        self._transport = transport
        self._peers = peers
        self._key = key
        pauses_ns = (how.poll_ns, how.flush_ns) if isinstance(how, Mesh) else ()
        self._pauses_ns = [each for each in pauses_ns if each]
        self.mean_pause_ns = sum(self._pauses_ns) // 2

    def pause_ns(self, source: int, to: int, number: int) -> int:
        """Return how long a message pauses on one hop. `number` selects the random lengths."""
        total_ns = 0
        for use, most_ns in enumerate(self._pauses_ns):
            total_ns += mix(self._key + use, source << 32 | to, number) % most_ns
        return total_ns

    def begin(self, source: Node, sent: Transmission, ready_ns: int) -> None:
        """Send a new broadcast to the peers of its origin."""
        sent.way = Flooding(source.id, {source.id})
        peers = self._shuffled(source, source.id)
        self._transport.outbound.first_hops(source, sent, peers, ready_ns)

    def spread(self, node: Node, sent: Transmission) -> None:
        """Forward a new and intact message that has reached a validator, if it is a broadcast."""
        if not isinstance(way := sent.way, Flooding):
            return
        way.reached.add(node.id)
        onward = sent.copy()
        onward.way = Flooding(node.id, way.reached)
        peers = node.relays_to(self._shuffled(node, way.peer), self._transport.queue.now_ns)
        self._transport.outbound.forward(node, onward, peers)

    def _shuffled(self, node: Node, without: int) -> list[int]:
        order = star_order(self._peers[node.id], self._key, node.id << 32 | node.sequence)
        return [peer for peer in order if peer != without]
