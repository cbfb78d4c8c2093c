"""Model TCP retransmission: a connection on a blocked link buffers its messages and backs off.

An outage begins with the first message that gets no acknowledgement. The sender probes once, and
then retransmits on a timer that doubles. The first attempt after the link has healed carries the
oldest message, and the others follow one round trip later. An application that has given up dials
at even intervals instead.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import permutations
from typing import Any, Final

from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.connections.windows import Windows
from sim.engine.transport.copies import Departure
from sim.engine.transport.paths import NetworkPaths
from sim.scenario.sections.connections import ConnectionSettings, Retransmission
from sim.world.network.tcp import expiry_ns, first_timeout_ns

_PROBING: Final = 0
_BACKING_OFF: Final = 1
_DIALLING: Final = 2
_RESUMING: Final = 3
"""An attempt has got through, and its answer is on the way."""


class ConnectionOutage:
    """A connection that has had no acknowledgement since `since_ns`."""

    __slots__ = ("calls", "due_ns", "ends", "kept", "kept_bytes", "since_ns", "state", "timeout_ns")

    def __init__(self, ends: tuple[int, int], since_ns: int, timeout_ns: int) -> None:
        self.ends = ends
        self.since_ns = since_ns
        self.timeout_ns = timeout_ns
        self.state = _PROBING
        self.due_ns = 0
        """The time of its next step."""
        self.kept: list[Departure] = []
        self.kept_bytes = 0
        self.calls: list[tuple[Callable[[Any], None], Any]] = []
        """Callbacks of senders that keep their own queues, due at its next step."""


def _oldest_first(copy: Departure) -> tuple[int, int]:
    return copy.queued_ns, copy.sequence


Retransmit = Callable[[Departure, bool], None]
"""Sends a kept copy again. The flag marks a probe, which leaves although the connection stalls."""


class ConnectionOutages:
    """The outages of all connections."""

    def __init__(
        self,
        queue: EventQueue,
        paths: NetworkPaths,
        windows: Windows | None,
        retransmit: Retransmit,
        settings: ConnectionSettings,
        are_all_busy: bool,
    ) -> None:
        self._queue = queue
        self._paths = paths
        self._windows = windows
        self._retransmit = retransmit
        self._nodes = paths.nodes
        self._paths.needs_both_ways = True
        self._timer = settings.retransmission or Retransmission()
        self._buffer_bytes = settings.streams * self._timer.buffer_bytes
        self._reconnect = settings.reconnect
        self._outages: dict[tuple[int, int], ConnectionOutage] = {}
        self.are_all_busy = are_all_busy
        """Whether traffic in bulk uses every connection, so that each notices a cut at once."""
        self._ended: list[tuple[int, int]] = []
        """The busy connections whose outages have ended since the links were last looked at."""

    def keep(self, copy: Departure) -> bool:
        """Keep a single copy for a connection that stalls, or return False if it is lost."""
        outage = self._outage(copy.source.id, copy.targets[0])
        if outage.state == _DIALLING or outage.kept_bytes >= self._buffer_bytes:
            return False
        copy.is_abandoned = True
        outage.kept.append(copy)
        outage.kept_bytes += copy.sent.size_bytes
        if outage.state == _PROBING and len(outage.kept) > 1:
            # With several segments in flight, the probe follows the last after two round trips.
            probe_ns = self._queue.now_ns + 2 * self._round_trip_ns(outage.ends)
            self._schedule(outage, min(probe_ns, outage.since_ns + outage.timeout_ns))
        return True

    def call_at_next_step(
        self, source: int, to: int, act: Callable[[Any], None], item: Any
    ) -> None:
        """Call `act` with an item when a connection that stalls tries again, or is closed."""
        self._outage(source, to).calls.append((act, item))

    def earliest_end_ns(self) -> int:
        """Return a time before which no link rule changes, and no outage ends except by a crash."""
        now = self._queue.now_ns
        if self._ended:  # The listeners have yet to hear of these.
            return now
        earliest_ns = self._paths.next_change_ns(now)
        for outage in self._outages.values():
            # Further messages can bring a probe forward.
            due_ns = now if outage.state == _PROBING else outage.due_ns
            if due_ns < earliest_ns and (
                outage.state == _RESUMING
                or not self._paths.is_blocked(outage.ends[0], outage.ends[1], now)
            ):
                earliest_ns = due_ns
        return earliest_ns

    def on_links_changed(self) -> None:
        """Begin the outages of the busy connections whose links are blocked now."""
        self._ended = []
        if self.are_all_busy:
            self.detect_outages(permutations(range(len(self._nodes)), 2))

    def review_ended(self) -> None:
        """Begin another outage for each busy connection that has resumed on a blocked link."""
        ended = sorted(self._ended)
        self._ended = []
        self.detect_outages(ended)

    def detect_outages(self, connections: Iterable[tuple[int, int]]) -> None:
        """Begin an outage for each of the busy `connections` whose link is blocked now."""
        for source, to in connections:
            are_up = self._nodes[source].up and self._nodes[to].up
            if are_up and self._paths.is_blocked(source, to, self._queue.now_ns):
                self._outage(source, to)

    def _outage(self, source: int, to: int) -> ConnectionOutage:
        """Return the outage of a connection, which begins now if it had none."""
        ends = (source, to)
        outage = self._outages.get(ends)
        if outage is None:
            now = self._queue.now_ns
            timeout_ns = first_timeout_ns(self._round_trip_ns(ends), self._timer.min_timeout_ns)
            timeout_ns = min(timeout_ns, self._timer.max_timeout_ns)
            outage = self._outages[ends] = ConnectionOutage(ends, now, timeout_ns)
            self._paths.back_off(source, to, on=True)
            self._schedule(outage, now + timeout_ns)
        return outage

    def _round_trip_ns(self, ends: tuple[int, int]) -> int:
        return self._paths.round_trip_ns(ends[0], ends[1], self._queue.now_ns)

    def _schedule(self, outage: ConnectionOutage, due_ns: int) -> None:
        """Plan the next step of an outage, which is earlier if the application gives up."""
        if self._reconnect is not None and outage.state in (_PROBING, _BACKING_OFF):
            due_ns = min(due_ns, outage.since_ns + self._reconnect.give_up_after_ns)
        if due_ns != outage.due_ns:
            outage.due_ns = due_ns
            self._queue.at(due_ns, self._retry_connection, outage)

    def _retry_connection(self, outage: ConnectionOutage) -> None:
        """Probe or redial a stalled connection, and resume it or back off further."""
        now = self._queue.now_ns
        if outage.due_ns != now or self._outages.get(outage.ends) is not outage:
            return
        self._release_calls(outage)
        if outage.state == _RESUMING:
            self._resume(outage)
            return
        reconnect = self._reconnect
        if reconnect is not None and now >= outage.since_ns + reconnect.give_up_after_ns:
            outage.state = _DIALLING
            self._lose_kept(outage, "link_rule")
        if not self._paths.is_blocked(outage.ends[0], outage.ends[1], now):
            self._send_probe(outage)
        elif reconnect is not None and outage.state == _DIALLING:
            self._schedule(outage, now + reconnect.every_ns)
        else:
            outage.state = _BACKING_OFF
            self._schedule(outage, now + expiry_ns(outage.timeout_ns))
            outage.timeout_ns = min(2 * outage.timeout_ns, self._timer.max_timeout_ns)

    def _release_calls(self, outage: ConnectionOutage) -> None:
        """Schedule the calls that have waited for this connection's next attempt."""
        for act, item in outage.calls:
            self._queue.at(self._queue.now_ns, act, item)
        outage.calls = []

    def _send_probe(self, outage: ConnectionOutage) -> None:
        """Send the oldest message, and wait one round trip for the answer."""
        outage.state = _RESUMING
        self._schedule(outage, self._queue.now_ns + max(1, self._round_trip_ns(outage.ends)))
        if self._windows is not None:
            self._windows.restart(outage.ends[0], outage.ends[1])
        if outage.kept:
            outage.kept.sort(key=_oldest_first)
            oldest = outage.kept.pop(0)
            outage.kept_bytes -= oldest.sent.size_bytes
            self._retransmit(oldest, True)

    def _resume(self, outage: ConnectionOutage) -> None:
        """End an outage, and retransmit the copies that it has kept, oldest first."""
        self._forget_outage(outage)
        for copy in sorted(outage.kept, key=_oldest_first):
            self._retransmit(copy, False)

    def _forget_outage(self, outage: ConnectionOutage) -> None:
        """Remove a connection's outage, and end the back-off on its path."""
        (source, to) = outage.ends
        del self._outages[source, to]
        self._paths.back_off(source, to, on=False)
        if self.are_all_busy:
            self._ended.append(outage.ends)
            self._paths.announce()

    def _lose_kept(self, outage: ConnectionOutage, reason: str) -> None:
        """Drop the copies that an outage has kept for retransmission."""
        for copy in outage.kept:
            copy.abandon(reason)
        outage.kept = []
        outage.kept_bytes = 0

    def on_crash(self, node: int) -> None:
        """End the outages of a validator that crashes now. It dials anew when it restarts."""
        for outage in [each for each in self._outages.values() if node in each.ends]:
            self._lose_kept(outage, "sender_down" if outage.ends[0] == node else "receiver_down")
            self._release_calls(outage)
            self._forget_outage(outage)

    def kept_copies(self, source: int, to: int) -> list[Departure]:
        """Return the copies that one connection keeps."""
        outage = self._outages.get((source, to))
        return [] if outage is None else outage.kept

    def all_kept(self) -> list[Departure]:
        """Return the copies that all connections keep."""
        return [copy for outage in self._outages.values() for copy in outage.kept]
