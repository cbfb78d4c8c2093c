"""Carry a copy from its sender's uplink to its receiver's downlink.

On the way it is delayed by distance, lost packets and tunnels, and it meets the link rules.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.engine.links.downlinks import AFTER_ARRIVALS
from sim.engine.transport.copies import ARRIVING, Departure, QueuedCopy, Reception
from sim.engine.transport.draws import FEW, LOSS_MASK
from sim.engine.transport.in_flight import CopiesInFlight
from sim.engine.transport.node import Node
from sim.engine.transport.transmission import Transmission
from sim.world.network.links import added_ns

if TYPE_CHECKING:
    from sim.engine.transport.transport import Transport


class Wire:
    """Schedules the arrival of the copies that leave an uplink."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._queue = transport.queue
        self._nodes = transport.nodes
        tables = transport.tables
        self._paths = transport.paths
        is_random = bool(tables.loss_ppb.any() or tables.spread_ns.any())
        self._by_chance = self._paths.has_rules or is_random
        """Whether the fate of a copy depends on any random draw."""
        self._in_flight: CopiesInFlight | None = None
        """Takes the copies that are leaving now."""

    def _drawn(self, departure: Departure, place: int) -> tuple[int, int]:
        """Return the random bits and the delay of one of the copies of a departure."""
        transport = self._transport
        if departure.bits is not None and departure.delays_ns is not None:
            return departure.bits[place], departure.delays_ns[place]
        source = departure.source
        to = departure.targets[place]
        here = source.region
        there = self._nodes[to].region
        number = departure.sequence
        if self._by_chance:
            bits, delay = transport.draws[source.id].copy(
                to, here, there, number, self._paths.has_rules
            )
        else:
            bits = 0
            delay = transport.tables.delay_at_ns(here, there, 0)
        if self._paths.overlay is not None:
            delay = self._paths.overlay.delay_ns(source.id, to, delay, number)
        elif transport.floods is not None and departure.sent.way is not None:
            delay += transport.floods.pause_ns(source.id, to, number)
        return bits, delay

    def send_first_bit(self, departure: Departure) -> None:
        """Announce a long message, which begins to leave now, to its receiver's downlink."""
        transport = self._transport
        source = departure.source
        target = self._nodes[departure.targets[0]]
        now = self._queue.now_ns
        bits, delay = self._drawn(departure, 0)
        departure.bits = [bits]
        departure.delays_ns = [delay]
        verdict = self._paths.ruled(source.id, target.id, now, bits)
        departure.reception = reception = Reception(transport, target, departure.sent, source.id)
        if verdict is not None and verdict.dropped:
            reception.abandon("link_rule")
            return
        sender = source.id + departure.sent.connection
        arrives_ns = transport.order.first_bit_ns(sender, target.id, now + delay)
        arrives_ns += added_ns(verdict)
        reception.follow(departure, source.uplink)
        reception.delay_ns = arrives_ns - now
        transport.under_way.add(reception, source.id, target.id, target.downlink)
        self._queue.at(arrives_ns, transport.inbound.announce, reception, AFTER_ARRIVALS)

    def launch(self, departure: Departure) -> None:
        """Put copies on the network, whose last bit leaves the uplink now."""
        self._transport.sliced_bytes -= departure.sent.size_bytes - departure.size_bytes
        windows = self._transport.connections.windows
        if len(departure.targets) == 1:
            if windows is None or not windows.delays(departure, 0):
                self.launch_single(departure)
            return
        self.begin_flight(departure)
        for place, to in enumerate(departure.targets):
            if windows is None or not windows.delays(departure, place):
                bits, delay = self._drawn(departure, place)
                self.launch_copy(departure, to, delay, bits)
        self.end_flight()

    def launch_single(self, departure: Departure) -> None:
        """Put the only copy of a departure on the network."""
        bits, delay = self._drawn(departure, 0)
        self.launch_copy(departure, departure.targets[0], delay, bits)

    def begin_flight(self, departure: Departure) -> None:
        """Let the copies that are launched from now on travel together, if they are many."""
        if len(departure.targets) >= FEW and self._transport.trace is None:
            span_ns = self._queue.now_ns - departure.started_ns
            self._in_flight = CopiesInFlight(
                self._transport, departure.source, departure.sent, span_ns
            )

    def end_flight(self) -> None:
        """Schedule the copies that travel together."""
        if self._in_flight is not None:
            self._in_flight.launch()
            self._in_flight = None

    def launch_copy(
        self, departure: Departure, to: int, delay: int, bits: int, direct: bool = True
    ) -> None:
        """Schedule the arrival of the last bit of one copy.

        A copy that is not `direct` has passed the link rules hop by hop already.
        """
        transport = self._transport
        source = departure.source
        sent = departure.sent
        target = self._nodes[to]
        now = self._queue.now_ns
        size = sent.size_bytes
        pair = transport.pair_of(source, target)
        sent.flow.offer(pair, size)
        paths = self._paths
        if paths.overlay is not None and paths.overlay.edge_use.bits_per_s:
            edge = (source.id, to)
            use = paths.overlay.edge_use
            use.count(edge, "consensus", departure.size_bytes, departure.started_ns, now)
        if bits & LOSS_MASK < sent.risk or paths.tunnels is not None:
            regions = source.region, target.region
            delay = paths.wire_ns((source.id, to), regions, size, delay, bits, now)
        verdict = paths.ruled(source.id, to, now, bits) if paths.has_rules and direct else None
        if verdict is not None and verdict.dropped:
            transport.lose(self.new_copy(departure, sent, target), "link_rule")
            if departure.reception is not None:
                transport.under_way.cut(departure.reception, target.downlink, "link_rule")
            return
        arrives = now + delay
        if direct:
            ruled_ns = 0 if verdict is None else verdict.extra_ns
            sender = source.id + sent.connection
            arrives = transport.order.last_bit_ns(sender, to, arrives, ruled_ns)
        if verdict is not None:
            if verdict.corrupted:
                sent = sent.corrupted()
            for later_ns in verdict.copies_ns:
                sent.group = None  # A buffer holds at most one ballot of each signer.
                sent.flow.offer(pair, size)
                transport.multiplied_bytes += size
                self._queue.schedule(arrives + later_ns, self.new_copy(departure, sent, target))
        together = self._in_flight
        if together is None or not sent.verified or not together.add(to, arrives):
            copy = self.new_copy(departure, sent, target)
            if departure.reception is not None:
                copy.reception = departure.reception
                copy.reception.delay_ns = max(copy.reception.delay_ns, arrives - now)
            self._queue.schedule(arrives, copy)

    def new_copy(self, departure: Departure, sent: Transmission, target: Node) -> QueuedCopy:
        """Return the event for the arrival of a copy that leaves now."""
        transport = self._transport
        source = departure.source
        now = self._queue.now_ns
        copy = QueuedCopy(transport, target, transport.pair_of(source, target), sent, ARRIVING)
        copy.hop = source.id
        copy.span_ns = now - departure.started_ns
        if transport.trace is not None:
            transport.trace.sent(copy, source, departure.queued_ns, now)
        return copy

    def strand(self, departure: Departure, reason: str) -> None:
        """Count copies whose last bit will never leave their sender."""
        transport = self._transport
        for to in departure.targets:
            if transport.trace is not None:
                copy = self.new_copy(departure, departure.sent, self._nodes[to])
                transport.trace.ended(copy, self._queue.now_ns, "dropped", reason)
            transport.withhold(departure.source, to, departure.sent, reason)

    def finish_trace(self, now_ns: int) -> None:
        """Record the messages that are still on an uplink or in flight when the run ends."""
        if self._transport.trace is None:
            return
        for node in self._nodes:
            for transfer in node.uplink.transfers():
                if isinstance(transfer, Departure):
                    for to in transfer.targets:
                        self.new_copy(transfer, transfer.sent, self._nodes[to])
        for copy in self._transport.connections.waiting():
            self.new_copy(copy, copy.sent, self._nodes[copy.targets[0]])
        self._transport.trace.finish(now_ns)
