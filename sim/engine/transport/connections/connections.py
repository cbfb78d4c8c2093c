"""Track which connections between validators are open, for consensus messages and for batches.

A connection is closed while its receiver is down or its link is blocked. It then takes no share of
the uplink: what is handed to it is lost at once, and so is what it had not yet sent. With
retransmission, `outages` keeps the messages of a blocked link instead. `windows` delays what the
congestion window or the send buffer does not let out yet.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from sim.engine.events.event_queue import EventQueue
from sim.engine.links.transfers import is_long
from sim.engine.transport.accounts import MessageAccounts
from sim.engine.transport.connections.outages import ConnectionOutages
from sim.engine.transport.connections.repeats import Repeats
from sim.engine.transport.connections.windows import Windows
from sim.engine.transport.copies import Departure, DepartureHandler
from sim.engine.transport.node import Node
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.transmission import Transmission
from sim.engine.transport.wire import Wire
from sim.scenario.sections.connections import ConnectionSettings, Retransmission
from sim.world.network.tcp import TIMEOUT_MARGIN_NS

RECEIVER_DOWN: Final = "receiver_down"
BLOCKED: Final = "link_rule"


class Connections(DepartureHandler):
    """The connections between all validators."""

    def __init__(
        self,
        queue: EventQueue,
        paths: NetworkPaths,
        accounts: MessageAccounts,
        wire: Wire,
        settings: ConnectionSettings,
        are_all_busy: bool,
    ) -> None:
        self._queue = queue
        self._paths = paths
        self._accounts = accounts
        self._wire = wire
        self._nodes = paths.nodes
        self.settings = settings
        is_limited = settings.backs_off or settings.has_windows
        windows = Windows(queue, paths, accounts, wire, settings) if is_limited else None
        self.windows = windows
        self.outages: ConnectionOutages | None = None
        if settings.backs_off:
            self.outages = ConnectionOutages(
                queue, paths, windows, self._retransmit, settings, are_all_busy
            )
            wire.min_timeout_ns = (settings.retransmission or Retransmission()).min_timeout_ns
        self.repeats = Repeats(queue, self._nodes, self.outages)
        self._conditions: object = None
        """The link rules and the validators that were up when the links were last checked."""
        self._paths.listeners.append(self._on_links_changed)

    def refusal(self, source: int, to: int) -> str | None:
        """Return why a connection carries nothing now, or None if it is open."""
        if not self._nodes[to].up:
            return RECEIVER_DOWN
        return BLOCKED if self._paths.is_stalled(source, to, self._queue.now_ns) else None

    def refusals(self, source: int, targets: list[int]) -> dict[int, str]:
        """Return the targets to which the connection is closed, each with the reason."""
        found: dict[int, str] = {}
        has_rules = self._paths.has_rules
        nodes = self._nodes
        for to in targets:
            if (has_rules or not nodes[to].up) and (reason := self.refusal(source, to)):
                found[to] = reason
        return found

    def keep_open_copies(self, departure: Departure) -> bool:
        """Remove the copies for closed connections; return whether any copies remain."""
        if reasons := self.refusals(departure.source.id, departure.targets):
            departure.leave_out(reasons)
        return bool(departure.targets)

    def new_departure(self, source: Node, sent: Transmission, to: int) -> Departure:
        """Return one copy for the uplink. A long one is no faster than its receiver's downlink."""
        departure = Departure(self, source, sent, [to])
        if is_long(sent.size_bytes, source.uplink, self._nodes[to].downlink, to):
            departure.far_lane = self._nodes[to].downlink
            self.repeats.track(departure)
        return departure

    def submit(self, departure: Departure, ready_ns: int) -> None:
        """Put those copies of a message on the uplink whose connections are open."""
        if self.keep_open_copies(departure):
            departure.source.uplink.submit(departure, ready_ns)

    def _retransmit(self, kept: Departure, is_probe: bool) -> None:
        """Queue a buffered copy on the uplink again, if it is a probe or its link is open."""
        copy = self.new_departure(kept.source, kept.sent, kept.targets[0])
        copy.queued_ns = kept.queued_ns
        copy.sequence = kept.sequence
        if is_probe or self.keep_open_copies(copy):
            copy.source.uplink.submit(copy, 0)

    def on_first_bit(self, departure: Departure) -> None:
        self._wire.send_first_bit(departure)

    def on_last_bit(self, departure: Departure) -> None:
        """Put a departure that has left the uplink on the wire, through any TCP windows."""
        self._accounts.sliced_bytes -= departure.sent.size_bytes - departure.size_bytes
        if self.windows is None:
            self._wire.launch(departure)
        else:
            self.windows.launch(departure)

    def on_abandoned(self, departure: Departure, reason: str) -> None:
        self._wire.count_unsent(departure, reason)

    def refuse(self, copy: Departure, reason: str) -> None:
        """Keep a single copy until its connection resumes, or else lose it."""
        self._wire.cut(copy, reason)
        if reason != BLOCKED or self.outages is None or not self.outages.keep(copy):
            copy.abandon(reason)

    def retry(self, source: int, to: int, act: Callable[[Any], None], item: Any) -> None:
        """Call `act(item)` when a sender that keeps its own queue may retry the connection."""
        is_stalled = self._nodes[source].up and self.refusal(source, to) == BLOCKED
        if self.outages is not None and is_stalled:
            self.outages.call_at_next_step(source, to, act, item)
        else:
            now_ns = self._queue.now_ns
            pause_ns = self._paths.round_trip_ns(source, to, now_ns) + TIMEOUT_MARGIN_NS
            self._queue.at(now_ns + pause_ns, act, item)

    def on_crash(self, node: Node) -> None:
        """Close the connections of a validator that crashes now."""
        if self.outages is not None:
            self.outages.on_crash(node.id)
            self._conditions = None  # It may be up again before the links are next checked.
        if self.windows is not None:
            self.windows.on_crash(node.id)
        self._empty_closed()

    def _on_links_changed(self) -> None:
        """Apply changed link conditions to the copies in flight and to the connections' outages."""
        if self.outages is None:
            self._wire.cut_blocked()
        elif not self._have_conditions_changed():
            # Only outages have ended, which closes no connection. Thousands end after a partition,
            # so looking at all pairs for each would take far longer than the rest of the run.
            self.outages.review_ended()
            return
        else:
            # What has wholly left arrives, since the sender would repeat any part that is missing.
            self.outages.on_links_changed()
        self._empty_closed()

    def _have_conditions_changed(self) -> bool:
        """Return whether the rules or the validators that are up differ from the last call."""
        before = self._conditions
        up = [node.up for node in self._nodes]
        self._conditions = (self._paths.revision(self._queue.now_ns), up)
        return self._conditions != before

    def _empty_closed(self) -> None:
        """Remove the copies that wait for closed connections from the TCP windows and uplinks."""
        if self.windows is not None:
            self.windows.close(self.refusal)
        for node in self._nodes:
            if node.up:
                reasons_for = partial(self.refusals, node.id)
                node.uplink.close(reasons_for)
                node.links[0].agents.close(reasons_for)

    def waiting(self) -> list[Departure]:
        """Return the copies that wait for a window, or for the end of an outage."""
        kept = [] if self.outages is None else self.outages.all_kept()
        return kept + ([] if self.windows is None else self.windows.all_waiting())
