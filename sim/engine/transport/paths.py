"""The delay, loss and reachability between two validators, for every kind of traffic.

`NetworkPaths` alone combines the link rules, the rules of attackers, packet loss, tunnels, the
peer graph and the present region of each validator. Each sender keeps its queues and retries.
`bulk_paths` gives the same answers for traffic that is computed in bulk.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from simpy.events import URGENT

from sim.engine.events.event_queue import EventQueue
from sim.engine.links.transfers import UNLIMITED
from sim.engine.links.tunnels import BURST_NS, LARGE_BYTES, TunnelRoutes
from sim.engine.transport.copies import Departure
from sim.engine.transport.draws import LOSS_BITS, LOSS_MASK
from sim.engine.transport.node import Node
from sim.engine.transport.overlay import FloodPeers, Overlay
from sim.engine.transport.transmission import Transmission
from sim.world.agents.kinds import NEVER
from sim.world.chance import mix
from sim.world.network.link_effects import UNCHANGED, LinkEffect, mean_delay_ns, mean_loss_ppb
from sim.world.network.links import (
    FOREVER_NS,
    PPB,
    LinkRule,
    LinkRules,
    LinkVerdict,
    added_ns,
    drop_rules,
    is_lost,
)
from sim.world.network.tables import NetworkTables
from sim.world.network.tcp import SEGMENT_BYTES


class Tampering(Protocol):
    """The rules of all attackers. A run without such rules has no such object."""

    def verdict(
        self, kind: str, source: int, target: int, bits: int, verdict: LinkVerdict | None
    ) -> LinkVerdict | None:
        """Return the `verdict` of a link on some traffic, with what attackers at its ends add."""

    def is_acting(self) -> bool:
        """Return whether any attacker applies its rules now."""

    def link_rules(self, kind: str) -> list[LinkRule]:
        """Return what attackers do to one kind of traffic now, as rules for their links."""

    def filter_relay_targets(self, node: Node, sent: Transmission, targets: list[int]) -> list[int]:
        """Return the targets to which a validator relays a message now; delay or drop the rest."""

    def inbound_verdict(self, node: Node, sent: Transmission, peer: int) -> LinkVerdict:
        """Return the verdict of a validator's attack rules on a relayed message from `peer`."""


def packets_of(size_bytes: int) -> int:
    """Return the number of packets of a message."""
    return -(-size_bytes // SEGMENT_BYTES)


class NetworkPaths:
    """The paths between all validators. `sites` are the regions in which they began the run.

    A live validator has no `queue`. `overlay_on` lays the peer graph over these paths, and attacks
    set `tampering`. A `kind` is one of `message_kinds.CARRIED`, or None for traffic that the rules
    of attackers cannot select.
    """

    def __init__(
        self,
        nodes: list[Node],
        tables: NetworkTables,
        rules: Iterable[LinkRule],
        sites: Sequence[str],
        queue: EventQueue | None = None,
        tunnels: TunnelRoutes | None = None,
        overlay_on: Callable[[NetworkPaths], Overlay] | None = None,
    ) -> None:
        self.nodes = nodes
        self.tables = tables
        self.sites = sites
        self._links = LinkRules(rules, sites)
        self.has_rules = not self._links.idle
        self.tunnels = tunnels
        self.tampering: Tampering | None = None
        self.needs_both_ways = False
        """Whether a link also counts as blocked if acknowledgements cannot come back."""
        self.listeners: list[Callable[[], None]] = []
        """Each is called whenever a link may have been blocked or opened."""
        self._backing_off: dict[tuple[int, int], None] = {}
        """The connections that wait for their retransmission timer."""
        self._rules_of_backoff: list[LinkRule] | None = []
        self._queue = queue
        self._watched_ns = FOREVER_NS
        self._edits = 0
        """How often a validator has moved, or the rules have changed other than by their times."""
        self._medians_ns: list[list[int]] = tables.median_ns.tolist()
        self._loss_ppb: list[list[int]] = tables.loss_ppb.tolist()
        self.overlay = None if overlay_on is None else overlay_on(self)
        self.floods: FloodPeers | None = None if self.overlay is None else self.overlay.floods
        """The peers that broadcasts are flooded to: those of `overlay`, or of a random mesh."""

    # -- one message on one link --------------------------------------------------------------

    def link_verdict(self, source: int, to: int, sent_ns: int, bits: int) -> LinkVerdict | None:
        """Return what the link rules do to a message; None if no rule concerns it."""
        return self._links.judge(source, to, sent_ns, bits) if self.has_rules else None

    def verdict(
        self, kind: str | None, source: int, to: int, sent_ns: int, bits: int
    ) -> LinkVerdict | None:
        """Return what link rules and attackers do to a kind of traffic that the engine carries."""
        verdict = self.link_verdict(source, to, sent_ns, bits)
        if self.tampering is None or kind is None:
            return verdict
        return self.tampering.verdict(kind, source, to, bits, verdict)

    def wire_ns(
        self,
        link: tuple[int, int],
        regions: tuple[int, int],
        size_bytes: int,
        delay_ns: int,
        bits: int,
        left_ns: int,
    ) -> int:
        """Return a drawn delay of traffic other than consensus, with losses and tunnels."""
        delay_ns = self._with_losses_ns(link, regions, size_bytes, delay_ns, bits, left_ns)
        if self.tunnels is None or self._queue is None:
            return delay_ns
        now_ns = self._queue.now_ns
        flow = 2 * (link[0] * len(self.nodes) + link[1]) + 1
        here, there = regions
        paced_ns = max(0, left_ns - now_ns)
        return delay_ns + self.tunnels.cross(here, there, flow, size_bytes, paced_ns, now_ns)

    def tunnel_wait_ns(self, departure: Departure, to: int, now_ns: int) -> int:
        """Queue a copy of a consensus message in the tunnels on its path, and return its wait."""
        tunnels = self.tunnels
        here = departure.source.region
        there = self.nodes[to].region
        if tunnels is None or here == there:
            return 0
        flow = 2 * ((departure.source.id + departure.sent.connection) * len(self.nodes) + to)
        size_bytes = departure.sent.size_bytes
        began_ns = departure.started_ns
        wait_ns = tunnels.cross(here, there, flow, size_bytes, now_ns - began_ns, now_ns)
        if size_bytes < LARGE_BYTES:
            return wait_ns
        return max(wait_ns, tunnels.paced_ns(here, there, flow, size_bytes, began_ns) - now_ns)

    def _with_losses_ns(
        self,
        link: tuple[int, int],
        regions: tuple[int, int],
        size_bytes: int,
        delay_ns: int,
        bits: int,
        left_ns: int,
    ) -> int:
        """Return a drawn delay on a link, with lost packets.

        With probability min(1, packets x loss), a message takes one more round trip, as with fast
        retransmission in TCP and QUIC. The rules that delay the link also delay that round trip.
        """
        here, there = regions
        loss = self._loss_ppb[here][there] * packets_of(size_bytes)
        if (bits & LOSS_MASK) * PPB < loss << LOSS_BITS:
            delay_ns += 2 * delay_ns + self._added_round_trip_ns(*link, left_ns)
        return delay_ns

    def loses_last_packet(self, here: int, there: int, bits: int) -> bool:
        """Return whether `wire_ns` loses the last packet of a message between two regions."""
        return (bits & LOSS_MASK) * PPB < self._loss_ppb[here][there] << LOSS_BITS

    @property
    def is_plain(self) -> bool:
        """Whether there are no link rules and no peer graph, so only loss affects `transit`."""
        return not self.has_rules and self.overlay is None

    def transit(
        self, departure: Departure, to: int, delay_ns: int, bits: int, now_ns: int, is_direct: bool
    ) -> tuple[int, LinkVerdict | None]:
        """Return the delay of a copy that leaves now, tunnels apart, and the rules' verdict on it.

        A copy that is not direct has already passed the link rules hop by hop.
        """
        source = departure.source
        sent = departure.sent
        if self.overlay is not None and (use := self.overlay.edge_use).bits_per_s:
            edge = source.id, to
            use.count(edge, "consensus", departure.size_bytes, departure.started_ns, now_ns)
        if bits & LOSS_MASK < sent.risk:
            ends = source.region, self.nodes[to].region
            link = source.id, to
            delay_ns = self._with_losses_ns(link, ends, sent.size_bytes, delay_ns, bits, now_ns)
        return delay_ns, self.link_verdict(source.id, to, now_ns, bits) if is_direct else None

    def tunnel_ns(self, here: int, there: int) -> int:
        """Return how long the tunnels between two regions need for their whole backlog."""
        if self.tunnels is None or self._queue is None:
            return 0
        free_ns = max([0, *(int(each.free_ns) for each in self.tunnels.between(here, there))])
        return max(0, free_ns - self._queue.now_ns - BURST_NS)

    def tunnel_bits_per_s(self, here: int, there: int) -> int:
        """Return the bandwidth of the tunnels between two regions, or else UNLIMITED."""
        route = [] if self.tunnels is None else self.tunnels.between(here, there)
        return min([UNLIMITED, *(each.bits_per_s for each in route)])

    def filter_relay_targets(self, node: Node, sent: Transmission, targets: list[int]) -> list[int]:
        """Return the targets to which the rules of attackers let a validator relay at once."""
        if self.tampering is None:
            return targets
        return self.tampering.filter_relay_targets(node, sent, targets)

    def base_delay_ns(self, source: int, to: int) -> int:
        """Return the latency of an edge of the graph, or else the median delay of two regions."""
        if self.overlay is not None and (own_ns := self.overlay.edge_ns(source, to)) is not None:
            return own_ns
        return self._medians_ns[self.nodes[source].region][self.nodes[to].region]

    def round_trip_ns(self, source: int, to: int, now_ns: int) -> int:
        """Return the usual round trip of a connection, with the mean delay that rules add now."""
        usual_ns = self.base_delay_ns(source, to) + self.base_delay_ns(to, source)
        return usual_ns + self._added_round_trip_ns(source, to, now_ns)

    def ruled(self, source: int, to: int, now_ns: int) -> LinkEffect:
        """Return what the link rules add now to the round trip and the loss of a connection."""
        if not self.has_rules:
            return UNCHANGED
        loss_ppb = mean_loss_ppb(tuple(self._links.on_link(source, to, now_ns)))
        return LinkEffect(False, self._added_round_trip_ns(source, to, now_ns), loss_ppb)

    def _added_round_trip_ns(self, source: int, to: int, now_ns: int) -> int:
        """Return the mean delay that the link rules add to a round trip now."""
        if not self.has_rules:
            return 0
        ways = self._links.on_link(source, to, now_ns), self._links.on_link(to, source, now_ns)
        return sum(mean_delay_ns(tuple(rules)) for rules in ways if rules)

    def is_blocked(self, source: int, to: int, now_ns: int) -> bool:
        """Return whether the link rules drop every packet of a connection now."""
        if not self.has_rules:
            return False
        links = self._links
        is_deaf = self.needs_both_ways and links.blocks(to, source, now_ns)
        return is_deaf or links.blocks(source, to, now_ns)

    def is_stalled(self, source: int, to: int, now_ns: int) -> bool:
        """Return whether a connection is blocked, or still waits for its timer."""
        if self._backing_off and (source, to) in self._backing_off:
            return True
        return self.is_blocked(source, to, now_ns)

    def is_cut(self, source: int, to: int, now_ns: int) -> bool:
        """Return whether no intact message passes a link now."""
        if not self.has_rules:
            return False
        return self._links.severs(source, to, now_ns) or self.is_stalled(source, to, now_ns)

    # -- messages without a size --------------------------------------------------------------

    def added_delay_ns(self, kind: str | None, source: int, to: int, key: int, now_ns: int) -> int:
        """Return by how much rules delay a message on one link, or NEVER if it is lost.

        `key` seeds the draws of the rules. Such a light flow does not wait for a tunnel.
        """
        if not self.has_rules and self.tampering is None:
            return 0
        verdict = self.verdict(kind, source, to, now_ns, mix(key, source << 32 | to, now_ns))
        if is_lost(verdict) or (self.needs_both_ways and self.is_stalled(source, to, now_ns)):
            return NEVER
        return added_ns(verdict)

    def hop_ns(self, kind: str | None, source: int, to: int, key: int, now_ns: int) -> int:
        """Return how long a message takes over one link, or NEVER if it is lost."""
        if not (self.nodes[source].is_running and self.nodes[to].is_running):
            return NEVER
        return min(
            NEVER,
            self.base_delay_ns(source, to) + self.added_delay_ns(kind, source, to, key, now_ns),
        )

    def routes_ns(
        self, kind: str | None, sources: Iterable[int], to: int, key: int, now_ns: int
    ) -> dict[int, int]:
        """Return how long a message takes over the graph, from each source that reaches `to`."""
        assert self.overlay is not None, "only a peer graph has routes"
        hops = self.overlay.routes_to(to)
        found = {each: self._route_ns(kind, each, to, hops, key, now_ns) for each in sources}
        return {source: taken_ns for source, taken_ns in found.items() if taken_ns < NEVER}

    def _route_ns(
        self,
        kind: str | None,
        source: int,
        to: int,
        hops: dict[int, list[int]],
        key: int,
        now_ns: int,
    ) -> int:
        """Add up the hops of one route. The rules of attackers apply at its two ends."""
        overlay = self.overlay
        if overlay is None or source not in hops:
            return NEVER
        at_ends = None
        if self.tampering is not None and kind is not None and source != to:
            bits = mix(key, source << 32 | to, now_ns)
            at_ends = self.tampering.verdict(kind, source, to, bits, None)
        if is_lost(at_ends):
            return NEVER
        total_ns = added_ns(at_ends)
        node = source
        while hops[node]:
            hop = hops[node][0]
            verdict = self.link_verdict(node, hop, now_ns, mix(key, node << 32 | hop, now_ns))
            if is_lost(verdict):
                return NEVER
            total_ns += overlay.delay_ns(node, hop, self.base_delay_ns(node, hop), now_ns)
            total_ns += added_ns(verdict)
            node = hop
        return total_ns

    # -- the rules, and their changes ---------------------------------------------------------

    @property
    def rules(self) -> tuple[LinkRule, ...]:
        """The link rules of the whole run."""
        return self._links.rules

    def causes_applied(self) -> list[str]:
        """Return the cause of each link rule that has applied to single messages so far."""
        return self._links.causes_applied()

    def active_rules(self, now_ns: int) -> list[LinkRule]:
        """Return the link rules that hold now, with rules that block connections in backoff."""
        if self._rules_of_backoff is None:
            self._rules_of_backoff = drop_rules(self._backing_off)
        return self._links.in_force(now_ns) + self._rules_of_backoff

    def back_off(self, source: int, to: int, *, on: bool) -> None:
        """Note that a connection begins to wait for its timer, or is open again."""
        if on:
            self._backing_off[source, to] = None
        else:
            del self._backing_off[source, to]
        self._rules_of_backoff = None

    def next_change_ns(self, now_ns: int) -> int:
        """Return when a link rule next begins or ends, or FOREVER_NS."""
        return self._links.next_change_ns(now_ns)

    def revision(self, now_ns: int) -> tuple[int, int]:
        """Return a value that stays the same for as long as the link rules and regions do."""
        return self._edits, self.next_change_ns(now_ns)

    def relocate(self, node: Node, region: int) -> None:
        """Move a validator to another region."""
        node.region = region
        self._edits += 1

    def suspend(self, cause: str, *, on: bool) -> None:
        """Suspend the rules of a cause regardless of their times, or reinstate them."""
        self._links.suspend(cause, on=on)
        self._edits += 1
        self.announce()

    def stand_in(self, node: int, other: int) -> None:
        """From now on, apply the rules for `other` to `node`. Passing `node` twice undoes this."""
        self._links.stand_in(node, other)
        self._edits += 1
        self.announce()

    def replace_rules(self, rules: Iterable[LinkRule]) -> None:
        """Use other link rules from now on."""
        self._links = LinkRules(rules, self.sites)
        self._edits += 1
        self.announce()

    def announce(self) -> None:
        """Tell the listeners of a change, in an event of its own, since one may be the caller."""
        if self._queue is not None and self.has_rules:
            self._watch_at(self._queue, self._queue.now_ns)

    def _watch_at(self, queue: EventQueue, when_ns: int) -> None:
        """Schedule a call of the listeners at `when_ns`, unless an earlier one is due."""
        if when_ns < self._watched_ns:
            self._watched_ns = when_ns
            queue.at(when_ns, self._notify_listeners, queue, URGENT)

    def _notify_listeners(self, queue: EventQueue) -> None:
        """Notify the listeners of a path change, unless superseded, and watch for the next."""
        if queue.now_ns != self._watched_ns:
            return
        self._watched_ns = FOREVER_NS
        self._watch_at(queue, self.next_change_ns(queue.now_ns))
        for listener in self.listeners:
            listener()
