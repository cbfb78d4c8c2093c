"""Hold a copy at its sender until its connection's congestion window and send buffer let it out.

The uplink serves the copy as if there were no window. Its last bit then leaves at the later of the
two times. `sim.world.network.tcp` has the rules of the window.

Entering every vote in the window of every peer would double the cost of a large run. A sender
therefore skips its windows while all its unacknowledged messages together are a trickle for the
smallest of them, and enters those messages later if a larger one follows. A trickle also keeps a
window from going idle, so consecutive broadcasts are merged into one busy period, which the windows
learn of when it ends or when they are needed. The results are the same.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from itertools import islice
from typing import Final

from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.accounts import MessageAccounts
from sim.engine.transport.copies import Departure
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.wire import Wire
from sim.protocol.messages import proposed_block
from sim.scenario.sections.connections import ConnectionSettings
from sim.world.network.link_effects import UNCHANGED, joint_loss_ppb
from sim.world.network.tcp import TIMEOUT_MARGIN_NS, Connection

_FEW_RULED: Final = 4
"""If rules alter at most one in this many of a sender's links, the others can still be skipped."""


class _SentMessage:
    """A departure that has passed the uplink. All its copies are acknowledged by `acked_ns`."""

    __slots__ = ("acked_ns", "connection", "sending_ns", "size_bytes", "started_ns", "targets")

    def __init__(self, departure: Departure, now_ns: int, trip_ns: int) -> None:
        self.targets = departure.targets
        self.connection = departure.sent.connection
        self.size_bytes = departure.sent.size_bytes
        self.started_ns = departure.started_ns
        self.sending_ns = now_ns - departure.started_ns
        self.acked_ns = now_ns + trip_ns


class SenderWindows:
    """The windows from one validator to its peers."""

    def __init__(self, settings: ConnectionSettings) -> None:
        self._settings = settings
        self._restarts = settings.restarts_after_idle
        self.revision = (-1, -1)
        """The revision of the paths for which `trips_ns` and `most_bytes` hold."""
        self.trips_ns: list[int] = []
        self.most_bytes: list[int] = []
        """The round trip to each peer, and the window that loss and the send buffer allow."""
        self.ruled: set[int] = set()
        """The peers whose windows are never skipped, and so do not count for the next two."""
        self.longest_trip_ns = 0
        self._trickle_bytes = 0
        self.open: dict[int, dict[int, Connection]] = {}
        """By receiver, and then by `Transmission.connection`."""
        self._flights: deque[_SentMessage] = deque()
        self._flying_bytes = 0
        self._skipped = 0
        """How many of the latest flights have not been entered in the windows."""
        self._unknown_until_ns = 0
        """Until this time, more may be unacknowledged than `_flights` shows."""
        self._acked_ns = 0
        """When all that has been entered in the windows is acknowledged."""
        self._busy_peers: list[int] = []
        self._busy_from_ns = self._busy_until_ns = 0
        """The busy period of the first connection to each of `_busy_peers`."""

    def set_paths(
        self, now_ns: int, trips_ns: list[int], most_bytes: list[int], ruled: set[int]
    ) -> None:
        """Use other round trips and limits from now on."""
        if trips_ns == self.trips_ns and most_bytes == self.most_bytes:
            return
        self.enter_skipped()
        for to, connections in self.open.items():
            for connection in connections.values():
                connection.acknowledge(now_ns)
                connection.limit(most_bytes[to])
        self.trips_ns = trips_ns
        self.most_bytes = most_bytes
        self.ruled = ruled if _FEW_RULED * len(ruled) <= len(trips_ns) else set()
        usual = [to for to in range(len(trips_ns)) if to not in self.ruled]
        self.longest_trip_ns = max(1, max([trips_ns[to] for to in usual]))
        smallest = self._settings.new_connection(min([most_bytes[to] for to in usual]))
        self._trickle_bytes = smallest.trickle_bytes()
        self._unknown_until_ns = max(self._unknown_until_ns, self._acked_ns)

    def skips(self, flight: _SentMessage, is_alone: bool) -> bool:
        """Track a sent message; return whether only the windows in `ruled` need updating.

        Unless it `is_alone` on the uplink, a message that began earlier may end later, and so
        still needs the flights that were unacknowledged then.
        """
        flights = self._flights
        while flights and flights[0].acked_ns <= flight.started_ns:
            if self._skipped == len(flights):
                if not is_alone:
                    break
                self._skipped -= 1
            oldest = flights.popleft()
            self._flying_bytes -= oldest.size_bytes
            if oldest.acked_ns > self._unknown_until_ns:
                self._unknown_until_ns = oldest.acked_ns
        self._flying_bytes += flight.size_bytes
        is_known = flight.started_ns >= self._unknown_until_ns
        is_skipped = is_known and self._flying_bytes <= self._trickle_bytes
        if is_skipped:
            self._skipped += 1
            self.keep_open(flight)
        else:
            self.enter_skipped()
        flights.append(flight)
        return is_skipped

    def keep_open(self, flight: _SentMessage) -> None:
        """Keep the connections of a message from going idle, without entering it in a window."""
        if not self.open or not self._restarts:
            return
        until_ns = flight.started_ns + flight.sending_ns
        if not flight.connection and self._are_all(flight.targets):
            self.keep_busy(flight.targets, flight.started_ns, until_ns)
            return
        for to in flight.targets:
            self._enter_busy_period(to)
            self._keep_one_open(to, flight.connection, flight.started_ns, until_ns)

    def keep_busy(self, peers: list[int], from_ns: int, until_ns: int) -> None:
        """Add a broadcast to the busy period, or begin another if a window may have shrunk."""
        are_same = peers is self._busy_peers or (
            self._are_all(peers) and self._are_all(self._busy_peers)
        )
        if not are_same or from_ns - self._busy_until_ns > TIMEOUT_MARGIN_NS:
            self._end_busy_period()
            self._busy_peers = peers
            self._busy_from_ns = from_ns
            self._busy_until_ns = until_ns
        elif until_ns > self._busy_until_ns:
            self._busy_until_ns = until_ns

    def _are_all(self, peers: list[int]) -> bool:
        return len(peers) == len(self.trips_ns) - 1

    def _end_busy_period(self) -> None:
        if self._busy_peers:
            for to in self._busy_peers:
                self._keep_one_open(to, 0, self._busy_from_ns, self._busy_until_ns)
            self._busy_peers = []

    def _enter_busy_period(self, to: int) -> None:
        """Tell one window of the busy period so far."""
        if self._are_all(self._busy_peers) or to in self._busy_peers:
            self._keep_one_open(to, 0, self._busy_from_ns, self._busy_until_ns)

    def _keep_one_open(self, to: int, connection: int, from_ns: int, until_ns: int) -> None:
        between = self.open.get(to)
        if between is not None and (window := between.get(connection)) is not None:
            window.keep_open(from_ns, until_ns, self.trips_ns[to])

    def enter_skipped(self) -> None:
        """Add the messages whose window updates were skipped to their receivers' TCP windows."""
        self._end_busy_period()
        if self._skipped:
            for flight in islice(self._flights, len(self._flights) - self._skipped, None):
                for to in flight.targets:
                    if to not in self.ruled:
                        self.enter(flight, to)
            self._skipped = 0

    def enter(self, flight: _SentMessage, to: int) -> int:
        """Enter one copy in its window, and return when its last bit leaves."""
        if self._busy_peers:
            self._enter_busy_period(to)
        between = self.open.get(to)
        if between is None:
            between = self.open[to] = {}
        window = between.get(flight.connection)
        if window is None:
            window = between[flight.connection] = self._settings.new_connection(self.most_bytes[to])
        trip_ns = self.trips_ns[to]
        left_ns = window.send(flight.started_ns, flight.size_bytes, trip_ns, 0, flight.sending_ns)
        acked_ns = left_ns + (trip_ns or 1)
        if acked_ns > self._acked_ns:
            self._acked_ns = acked_ns
        if left_ns > flight.started_ns + flight.sending_ns and to not in self.ruled:
            self._unknown_until_ns = max(self._unknown_until_ns, acked_ns)
        return left_ns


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
        self._senders = [SenderWindows(settings) for _ in paths.nodes]
        self._waiting: dict[tuple[int, int], dict[Departure, None]] = {}
        self._most_bytes: dict[tuple[int, int], int] = {}
        """The largest window by loss and round trip, which most links have in common."""

    def of_sender(self, source: int) -> SenderWindows:
        """Return the windows of a validator, with the round trips and limits that hold now."""
        sender = self._senders[source]
        revision = self._paths.revision(self._queue.now_ns)
        if revision != sender.revision:
            sender.revision = revision
            self._measure_paths(sender, source)
        return sender

    def _measure_paths(self, sender: SenderWindows, source: int) -> None:
        """Update a sender's round trip and largest window towards each validator."""
        paths = self._paths
        now = self._queue.now_ns
        losses_ppb: list[int] = paths.tables.loss_ppb[paths.nodes[source].region].tolist()
        trips_ns: list[int] = []
        most_bytes: list[int] = []
        ruled: set[int] = set()
        for to, node in enumerate(paths.nodes):
            trip_ns = paths.base_delay_ns(source, to) + paths.base_delay_ns(to, source)
            loss_ppb = losses_ppb[node.region]
            if (effect := paths.ruled(source, to, now)) != UNCHANGED:
                ruled.add(to)
                trip_ns += effect.extra_delay_ns
                loss_ppb = joint_loss_ppb(loss_ppb, effect.extra_loss_ppb)
            path = (loss_ppb, trip_ns)
            if path not in self._most_bytes:
                self._most_bytes[path] = self._settings.max_window_bytes(loss_ppb, trip_ns)
            trips_ns.append(trip_ns)
            most_bytes.append(self._most_bytes[path])
        sender.set_paths(now, trips_ns, most_bytes, ruled)

    def launch(self, departure: Departure) -> None:
        """Launch the copies that have passed the uplink, each as soon as its window allows."""
        if departure.source.attacked is not None and proposed_block(departure.sent.message) is None:
            # No attacker lets its own TCP stack throttle a flood. Its proposals keep honest timing.
            if self._settings.restarts_after_idle:
                self.of_sender(departure.source.id).keep_open(
                    _SentMessage(departure, self._queue.now_ns, 0)
                )
            self._wire.launch(departure)
            return
        sender = self.of_sender(departure.source.id)
        flight = _SentMessage(departure, self._queue.now_ns, sender.longest_trip_ns)
        is_skipped = sender.skips(flight, not departure.source.uplink.busy_connections())
        if is_skipped and not sender.ruled:
            self._wire.launch(departure)
            return
        self._wire.begin_flight(departure)
        first = 0
        for place, to in enumerate(departure.targets):
            if is_skipped and to not in sender.ruled:
                continue
            left_ns = sender.enter(flight, to)
            if left_ns > self._queue.now_ns or (departure.source.id, to) in self._waiting:
                self._wire.launch_copies(departure, first, place)
                first = place + 1
                self._hold_back(departure.single(place), left_ns)
        self._wire.launch_copies(departure, first, len(departure.targets))
        self._wire.end_flight()

    def on_computed_flood(self, relays: list[int], peers: list[list[int]]) -> None:
        """Keep the connections from each relay to its `peers` from going idle."""
        if self._settings.restarts_after_idle:
            now = self._queue.now_ns
            for relay in relays:
                sender = self._senders[relay]
                if sender.open:
                    sender.keep_busy(peers[relay], now, now)

    def _hold_back(self, copy: Departure, left_ns: int) -> None:
        """Keep a copy waiting until `left_ns`, when its window lets it leave."""
        self._waiting.setdefault((copy.source.id, copy.targets[0]), {})[copy] = None
        self._accounts.sliced_bytes += copy.sent.size_bytes
        self._queue.at(max(self._queue.now_ns, left_ns), self._release, copy)

    def _release(self, copy: Departure) -> None:
        """Launch a copy that has waited for its window, unless it was dropped meanwhile."""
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
        self._senders[source].enter_skipped()
        self._senders[source].open.pop(to, None)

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
