"""Hold a copy at its sender until its connection's congestion window and send buffer let it out.

The uplink serves the copy as if there were no window. Its last bit then leaves at the later of the
two times. `sim.world.network.tcp` has the rules of the window.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.accounts import MessageAccounts
from sim.engine.transport.copies import Departure
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.wire import Wire
from sim.protocol.units import SECOND_NS
from sim.scenario.sections.connections import ConnectionSettings
from sim.scenario.sections.protocols import Tcp
from sim.world.network.tcp import LARGEST_WINDOW_BYTES, Connection

_LIGHT_SHARE: Final = 4
"""A connection that carries less than a quarter of its send buffer in a second cannot fill it, as
long as a round trip takes less than a second. Broadcasts and single copies each get a quarter."""


class Windows:
    """The congestion windows of the connections that carry the protocol's messages."""

    def __init__(
        self,
        queue: EventQueue,
        paths: NetworkPaths,
        accounts: MessageAccounts,
        wire: Wire,
        settings: ConnectionSettings,
    ) -> None:
        self._queue = queue
        self._paths = paths
        self._accounts = accounts
        self._wire = wire
        self._settings = settings
        self._open: dict[tuple[int, int], dict[int, Connection]] = {}
        """By sender and receiver, and then by `Transmission.connection`."""
        self._waiting: dict[tuple[int, int], dict[Departure, None]] = {}
        self._light_bytes = 0
        """What may pass in a second without a look at the windows."""
        if not settings.has_windows:
            self._light_bytes = (settings.send_buffer_bytes or 0) // _LIGHT_SHARE
        self._second = 0
        self._sent_bytes: dict[int, int] = {}
        self._earlier_bytes: dict[int, int] = {}
        """What has left in this second and the one before, by sender and single receiver."""

    def new_connection(self, source: int, to: int, own: Tcp | None = None) -> Connection:
        """Return a new connection. Batches' `own` TCP settings override the network's."""
        most_bytes = self._most_bytes(source, to)
        if own is not None:
            most_bytes = min(most_bytes, own.max_window_bytes or most_bytes)
            return Connection(own.initial_window, nagle=own.nagle, max_bytes=most_bytes)
        return self._settings.new_connection(most_bytes)

    def _most_bytes(self, source: int, to: int) -> int:
        """Return the window that loss and the send buffer allow a connection now."""
        if self._settings.congestion_control is None:
            return self._settings.send_buffer_bytes or LARGEST_WINDOW_BYTES
        nodes = self._paths.nodes
        loss_ppb = int(self._paths.tables.loss_ppb[nodes[source].region, nodes[to].region])
        trip_ns = self._paths.round_trip_ns(source, to, self._queue.now_ns)
        return self._settings.max_window_bytes(loss_ppb, trip_ns)

    def launch(self, departure: Departure) -> None:
        """Launch the copies that have passed the uplink, each as soon as its window allows."""
        if self._light_bytes and self._is_light(departure) and not self._waiting:
            self._wire.launch(departure)
            return
        self._wire.begin_flight(departure)
        for place in range(len(departure.targets)):
            if not self._hold_back(departure, place):
                self._wire.launch_copies(departure, place, place + 1)
        self._wire.end_flight()

    def _is_light(self, departure: Departure) -> bool:
        """Count a departure, and return whether its connections are far from their send buffers.

        Nearly all are, and following each of their copies would slow a large run down.
        """
        second = self._queue.now_ns // SECOND_NS
        if second != self._second:
            self._earlier_bytes = self._sent_bytes if second == self._second + 1 else {}
            self._sent_bytes = {}
            self._second = second
        source = departure.source.id
        to = departure.targets[0] if len(departure.targets) == 1 else source
        key = source * len(self._paths.nodes) + to
        sent_bytes = self._sent_bytes.get(key, 0) + departure.sent.size_bytes
        self._sent_bytes[key] = sent_bytes
        return max(sent_bytes, self._earlier_bytes.get(key, 0)) <= self._light_bytes

    def _hold_back(self, departure: Departure, place: int) -> bool:
        """Hold one copy until its window opens, or return False if it may leave at once."""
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
        self._accounts.sliced_bytes += sent.size_bytes
        self._queue.at(max(now, left_ns), self._release, copy)
        return True

    def _release(self, copy: Departure) -> None:
        ends = (copy.source.id, copy.targets[0])
        waiting = self._waiting.get(ends, {})
        if copy not in waiting:
            return
        del waiting[copy]
        if not waiting:
            del self._waiting[ends]
        self._accounts.sliced_bytes -= copy.sent.size_bytes
        self._wire.launch(copy)

    def restart(self, source: int, to: int) -> None:
        """Forget the windows from one validator to another, which start slowly again."""
        self._open.pop((source, to), None)

    def close(self, refusal: Callable[[int, int], str | None]) -> None:
        """Remove the waiting copies of each connection that `refusal(source, to)` calls closed."""
        for source, to in list(self._waiting):
            if (reason := refusal(source, to)) is not None:
                self.restart(source, to)
                for copy in self._waiting.pop((source, to)):
                    copy.refuse(reason)

    def on_crash(self, node: int) -> None:
        """Forget the windows of a validator that crashes now, and lose what it had not let out."""
        for peer in range(len(self._paths.nodes)):
            self.restart(node, peer)
            self.restart(peer, node)
            for copy in self._waiting.pop((node, peer), {}):
                copy.abandon("sender_down")

    def all_waiting(self) -> list[Departure]:
        """Return the copies that wait for any window."""
        return [copy for waiting in self._waiting.values() for copy in waiting]
