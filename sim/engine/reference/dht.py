"""The reference model's DHT, which routes each query with the interpreted lookup algorithm."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from sim.engine.reference.parts import Lost, Query, Steps
from sim.world.agents import kinds
from sim.world.agents.dht_nodes import DhtNodes
from sim.world.agents.kinds import WRITING
from sim.world.agents.parameters import DHT_GATEWAYS
from sim.world.agents.tables import RECEIVED_BYTES, SENT_BYTES
from sim.world.chance import mix
from sim.world.routing.parameters import FOUND, ITERATIVE, OUTCOMES
from sim.world.routing.paths import Lookup, Paths

if TYPE_CHECKING:
    from sim.engine.reference.model import Reference


class DhtReference:
    """The nodes of the DHT, and the lookups among them."""

    def __init__(self, model: Reference) -> None:
        self.model = model
        self.p = model.p
        self.env = model.env
        dht = model.p.dht
        assert dht is not None
        self.iterative = dht.routing.style == ITERATIVE
        self.request_bytes = dht.routing.rpc_bytes
        self.gateways_route = dht.nodes == DHT_GATEWAYS
        self.nodes = DhtNodes(model.p, model.network, model.population, model.keys, model.streams)
        self.paths = Paths(self.nodes.dht_arrays)

    def set_attacks(self, on: Collection[int]) -> None:
        """Make the attackers' nodes misbehave according to the active attacks `on`."""
        self.nodes.attack(on)
        self.paths = Paths(self.nodes.dht_arrays)

    def find(self, query: Query, gateway: int) -> Steps:
        """Look up the host for a query, and carry the query there."""
        model = self.model
        region = self.p.node_region
        found = self._look_up(query, gateway)
        host = found.host if found.outcome == FOUND else -1
        pair = (region[gateway], region[host if host >= 0 else gateway])
        counts = (found.depth, found.rounds, found.rpcs, found.messages, found.bytes)
        sums = (*counts, found.crossings, found.timeouts)
        model.ledgers.count_lookup(query, self.env.now, found.outcome, pair, sums)
        model.ledgers.note(f"dht_{OUTCOMES[found.outcome]}")
        model.ledgers.note("dht_far" if found.depth > 1 else "dht_near")
        if self.gateways_route:
            self._count_on_links(query, found, gateway, host)
        if host < 0:
            model.ledgers.note("dht_failed")
            yield self.env.timeout(found.delay_ns)
            raise Lost(kinds.LOOKUP_FAILED)
        query.host = host
        takes_ns = found.delay_ns
        if host != gateway:
            place = (query.ident, query.attempt)
            bits = mix(model.keys["query_loss"], *place)
            reason = model.links.verdict(gateway, host, bits)
            if reason is not None:
                raise Lost(reason)
            if self.iterative and query.kind in WRITING:
                bits = mix(model.keys["query_delay"], *place)
                takes_ns = found.back_ns + model.links.delay_ns(gateway, host, bits)
        yield self.env.timeout(takes_ns)

    def _count_on_links(self, query: Query, found: Lookup, gateway: int, host: int) -> None:
        """Count a lookup's bytes on the links. One drawn gateway stands for all on its way."""
        arrays = self.nodes.dht_arrays
        member = mix(self.model.keys["query_loss"], query.ident, query.attempt) % len(
            arrays.node_of
        )
        other = int(arrays.node["host"][arrays.node_of[member]])
        if self.model.down[other]:
            other = gateway
        asked = min(found.bytes, self.request_bytes * (found.rpcs if self.iterative else 1))
        rest = found.bytes - asked
        if self.iterative:
            hops = [(gateway, other, asked), (other, gateway, rest)]
        else:
            hops = [(gateway, other if host < 0 else host, asked), (other, other, rest)]
        for sender, receiver, size in hops:
            if size:
                self.model.ledgers.machine(self.env.now, sender, SENT_BYTES, size)
                self.model.ledgers.machine(self.env.now, receiver, RECEIVED_BYTES, size)

    def _look_up(self, query: Query, gateway: int) -> Lookup:
        nodes = self.nodes
        paths = self.paths
        now = self.env.now
        source = int(nodes.askers.node[gateway])
        if source < 0:
            source = int(nodes.dht_arrays.node_of[query.source])
        if query.kind == kinds.LOOKUP_CAPABILITY:
            key = paths.capability_key(query.key - self.p.agents)
            home = -1
        else:
            key = paths.agent_key(query.key)
            home = int(nodes.askers.home_region[int(self.model.population.region[query.key])])
        return paths.route(source, key, home, now, query.ident, query.attempt)

    def update_liveness(self, boundary_ns: int) -> None:
        """Update which nodes are up, at the boundary between two time steps."""
        rows = self.nodes.dht_arrays.node
        nodes = self.nodes
        for member, node in enumerate(nodes.dht_arrays.node_of.tolist()):
            if nodes.agents:
                up = self.model.online(member)
            else:
                up = not self.model.down[int(rows["host"][node])]
            if bool(rows["up"][node]) != up:
                rows["before_ns"][node] = rows["since_ns"][node]
                rows["since_ns"][node] = boundary_ns
                rows["up"][node] = up
                nodes.dht_arrays.constants["changed"] = 1
                self.model.ledgers.note("dht_came" if up else "dht_went")
