"""Hold a copy at its sender until the congestion window of its connection has let it out.

The uplink serves the copy as if there were no window. Its last bit then leaves at the later of the
two times. `sim.world.network.tcp` has the rules of the window.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.engine.transport.copies import Departure
from sim.scenario.sections.connections import ConnectionSettings
from sim.scenario.sections.protocols import Tcp
from sim.world.network.tcp import Connection, lossy_window_bytes

if TYPE_CHECKING:
    from sim.engine.transport.transport import Transport

_WIDE_OPEN: Final = 1 << 40
"""An initial window, in segments, that no message fills."""


class Windows:
    """The congestion windows of the connections that carry the protocol's messages."""

    def __init__(self, transport: Transport, stated: ConnectionSettings) -> None:
        self._transport = transport
        self._queue = transport.queue
        self._paths = transport.paths
        self._stated = stated
        self._open: dict[tuple[int, int], dict[int, Connection]] = {}
        """By sender and receiver, and then by `Transmission.connection`."""
        self._waiting: dict[tuple[int, int], dict[Departure, None]] = {}

    def new_connection(self, source: int, to: int, own: Tcp | None = None) -> Connection:
        """Return a new connection. The settings that batches have of their `own` come first."""
        most_bytes = self._most_bytes(source, to)
        if own is not None:
            most_bytes = min(filter(None, (most_bytes, own.max_window_bytes)), default=None)
            return Connection(own.initial_window, nagle=own.nagle, max_bytes=most_bytes)
        start = self._stated.slow_start
        initial = _WIDE_OPEN if start is None else start.initial_window
        after_idle = start is not None and start.after_idle
        return Connection(initial, nagle=False, max_bytes=most_bytes, after_idle=after_idle)

    def _most_bytes(self, source: int, to: int) -> int | None:
        """Return the window that loss allows a connection now, or None if it sets no limit."""
        if (control := self._stated.congestion_control) is None:
            return None
        nodes = self._paths.nodes
        loss_ppb = int(self._paths.tables.loss_ppb[nodes[source].region, nodes[to].region])
        trip_ns = self._paths.round_trip_ns(source, to, self._queue.now_ns)
        return lossy_window_bytes(loss_ppb, trip_ns, is_cubic=control == "cubic")

    def delays(self, departure: Departure, place: int) -> bool:
        """Take one copy that has passed the uplink now, or return False if it may leave at once."""
        source = departure.source.id
        to = departure.targets[place]
        sent = departure.sent
        now = self._queue.now_ns
        between = self._open.setdefault((source, to), {})
        if sent.connection not in between:
            between[sent.connection] = self.new_connection(source, to)
        started_ns = departure.started_ns
        trip_ns = self._paths.round_trip_ns(source, to, now)
        window = between[sent.connection]
        window.limit(self._most_bytes(source, to))
        left_ns = window.send(started_ns, sent.size_bytes, trip_ns, 0, now - started_ns)
        if left_ns <= now and (source, to) not in self._waiting:
            return False
        copy = departure.single(place)
        self._waiting.setdefault((source, to), {})[copy] = None
        self._transport.sliced_bytes += sent.size_bytes
        self._queue.at(max(now, left_ns), self._let_out, copy)
        return True

    def _let_out(self, copy: Departure) -> None:
        ends = (copy.source.id, copy.targets[0])
        waiting = self._waiting.get(ends, {})
        if copy not in waiting:
            return
        del waiting[copy]
        if not waiting:
            del self._waiting[ends]
        self._transport.sliced_bytes -= copy.sent.size_bytes
        self._transport.wire.launch_single(copy)

    def restart(self, source: int, to: int) -> None:
        """Forget the windows from one validator to another, which start slowly again."""
        self._open.pop((source, to), None)

    def close(self) -> None:
        """Hand the copies that wait for a connection which has closed to `Connections.refuse`."""
        connections = self._transport.connections
        for source, to in list(self._waiting):
            if (reason := connections.refusal(source, to)) is not None:
                self.restart(source, to)
                for copy in self._waiting.pop((source, to)):
                    connections.refuse(copy, reason)

    def crashed(self, node: int) -> None:
        """Forget the windows of a validator that crashes now, and lose what it had not let out."""
        for peer in range(len(self._paths.nodes)):
            self.restart(node, peer)
            self.restart(peer, node)
            for copy in self._waiting.pop((node, peer), {}):
                copy.abandon("sender_down")

    def all_waiting(self) -> list[Departure]:
        """Return the copies that wait for any window."""
        return [copy for waiting in self._waiting.values() for copy in waiting]
