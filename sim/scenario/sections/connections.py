"""The settings of `network.connections`: what TCP and QUIC do in an outage and under loss."""

from __future__ import annotations

from typing import Annotated, Literal

from sim.protocol.units import SECOND_NS
from sim.settings.fields import Count, Flag, duration, settings, size
from sim.world.network.tables import NetworkTables
from sim.world.network.tcp import (
    LARGEST_WINDOW_BYTES,
    SEGMENT_BYTES,
    TIMEOUT_MARGIN_NS,
    Connection,
    lossy_window_bytes,
    window_bits_per_s,
)

_WIDE_OPEN = 1 << 40
"""An initial window, in segments, that no message fills."""


@settings
class Retransmission:
    """A connection keeps its messages while its link is blocked in either direction. It tries again
    on a timer that doubles, so it resumes some time after the link has healed. A lost packet that
    no other follows waits for that timer too."""

    min_timeout_ns: Annotated[int, duration("1 ms", "1 min")] = TIMEOUT_MARGIN_NS
    """The first timeout is the round-trip time plus this. The default is that of Linux's TCP. For
    QUIC, use its `max_ack_delay`, which is 25 ms by default."""
    max_timeout_ns: Annotated[int, duration("1 ms", "1 h")] = 120 * SECOND_NS
    """The longest timeout. The default is that of Linux's `tcp_rto_max_ms`."""
    buffer_bytes: Annotated[int, size("1 B", "1 GiB")] = 4 << 20
    """The send buffer. A connection carries at most this much per round trip, and a blocked one
    that keeps this much loses further messages. The default is the maximum of Linux's
    `tcp_wmem`."""


@settings
class Reconnect:
    """The application gives up a connection that gets no answer, loses the messages that it kept,
    and dials again."""

    give_up_after_ns: Annotated[int, duration("1 ms", "1 h")]
    """How long a message may go unacknowledged, as with `TCP_USER_TIMEOUT` or QUIC's idle
    timeout."""
    every_ns: Annotated[int, duration("1 ms", "1 h")] = SECOND_NS
    """The time between two attempts to connect. An attempt that succeeds takes one round trip."""


@settings
class SlowStart:
    """A new connection sends only a small window of data in its first round trip, and doubles that
    window with each round trip."""

    initial_window: Annotated[int, Count(1, 10**6)] = 10
    """The first window, in segments of 1,460 bytes. The default is that of Linux."""
    after_idle: Annotated[bool, Flag()] = True
    """Whether the window shrinks again while the connection is idle, as it does by default in Linux
    (`tcp_slow_start_after_idle`)."""


@settings
class ConnectionSettings:
    """What the connections between validators do in trouble. Each part is off unless it is set."""

    retransmission: Retransmission | None = None
    """Keep messages during a partition, and send them again on a timer that doubles. `{}` selects
    the values of Linux's TCP. Default: the messages are lost, and the link is usable as soon as it
    heals."""
    reconnect: Reconnect | None = None
    """Give up a connection and dial again. This also switches `retransmission` on. Default: a
    connection never gives up."""
    slow_start: SlowStart | None = None
    """Start new and idle connections slowly. `{}` selects the values of Linux's TCP. Default: a
    connection has its full rate at once."""
    congestion_control: Literal["cubic", "reno"] | None = None
    """The algorithm by which `network.loss` limits the rate of a connection. Linux's default is
    `cubic`, and QUIC specifies `reno`. Default: loss limits no rate, much as with BBR."""

    @property
    def backs_off(self) -> bool:
        """Whether a connection waits for its timer after an outage."""
        return self.retransmission is not None or self.reconnect is not None

    @property
    def send_buffer_bytes(self) -> int | None:
        """The most unacknowledged data that a connection holds, or None if that is unlimited."""
        buffer_bytes = (self.retransmission or Retransmission()).buffer_bytes
        return max(SEGMENT_BYTES, buffer_bytes) if self.backs_off else None

    @property
    def are_plain(self) -> bool:
        """Whether connections have no state, such as a timer or a window."""
        return not (self.backs_off or self.has_windows)

    @property
    def has_windows(self) -> bool:
        """Whether a congestion window may delay a message."""
        return self.slow_start is not None or self.congestion_control is not None

    def new_connection(self, max_bytes: int | None = None) -> Connection:
        """Return a connection with its initial congestion window."""
        start = self.slow_start
        initial = _WIDE_OPEN if start is None else start.initial_window
        after_idle = start is not None and start.after_idle
        return Connection(initial, nagle=False, max_bytes=max_bytes, after_idle=after_idle)

    def congestion_window_bytes(self, loss_ppb: int, trip_ns: int) -> int | None:
        """Return the window that congestion control sustains under loss; None if unlimited."""
        if self.congestion_control is None:
            return None
        return lossy_window_bytes(loss_ppb, trip_ns, is_cubic=self.congestion_control == "cubic")

    def max_window_bytes(self, loss_ppb: int, trip_ns: int) -> int:
        """Return the most that a connection sends per round trip, under all of its limits."""
        limits = self.congestion_window_bytes(loss_ppb, trip_ns), self.send_buffer_bytes
        return min(filter(None, (*limits, LARGEST_WINDOW_BYTES)))

    def windows_between(self, tables: NetworkTables) -> tuple[tuple[int, ...], ...]:
        """Return `max_window_bytes` by pair of regions, or nothing if no setting limits it."""
        if self.congestion_control is None and not self.backs_off:
            return ()
        trips_ns = (tables.median_ns + tables.median_ns.T).tolist()
        rows = zip(tables.loss_ppb.tolist(), trips_ns, strict=True)
        return tuple(tuple(map(self.max_window_bytes, *row)) for row in rows)

    def bits_per_s(self, tables: NetworkTables, here: int, there: int) -> int:
        """Return the highest sustained rate of one connection between two regions."""
        trip_ns = int(tables.median_ns[here, there] + tables.median_ns[there, here])
        window_bytes = self.max_window_bytes(int(tables.loss_ppb[here, there]), trip_ns)
        return window_bits_per_s(window_bytes, trip_ns)
