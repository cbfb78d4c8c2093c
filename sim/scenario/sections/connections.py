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
    """A connection buffers its messages while its link is blocked in either direction, and retries
    with exponential backoff, so it resumes only some time after the link heals. A lost packet with
    no packet behind it (a tail loss) also waits for the retransmission timer."""

    min_timeout_ns: Annotated[int, duration("1 ms", "1 min")] = TIMEOUT_MARGIN_NS
    """The first timeout is the round-trip time plus this value. The default matches Linux TCP. For
    QUIC, use its `max_ack_delay`, which is 25 ms by default."""
    max_timeout_ns: Annotated[int, duration("1 ms", "1 h")] = 120 * SECOND_NS
    """Maximum retransmission timeout. The default is Linux's `tcp_rto_max_ms`."""
    buffer_bytes: Annotated[int, size("1 B", "1 GiB")] = 4 << 20
    """Send buffer size. A connection carries at most this much per round trip, and a blocked
    connection drops new messages once its buffer is full. The default is the maximum of Linux's
    `tcp_wmem`."""


@settings
class Reconnect:
    """The application closes an unresponsive connection, discards its buffered messages and
    reconnects."""

    give_up_after_ns: Annotated[int, duration("1 ms", "1 h")]
    """How long a message may go unacknowledged, as with `TCP_USER_TIMEOUT` or QUIC's idle
    timeout."""
    every_ns: Annotated[int, duration("1 ms", "1 h")] = SECOND_NS
    """Interval between connection attempts. A successful attempt takes one round trip."""


@settings
class SlowStart:
    """A new connection sends only a small window of data in its first round trip, and doubles that
    window with each round trip."""

    initial_window: Annotated[int, Count(1, 10**6)] = 10
    """Initial congestion window, in 1,460-byte segments. The default matches Linux."""
    after_idle: Annotated[bool, Flag()] = True
    """Whether the window shrinks again while the connection is idle, as it does by default in Linux
    (`tcp_slow_start_after_idle`)."""


@settings
class ConnectionSettings:
    """Transport behaviour of connections between validators. Each feature is off unless set."""

    retransmission: Retransmission | None = None
    """Buffer messages during a partition and retransmit them with exponential backoff. `{}` selects
    the Linux TCP values. Default: the messages are lost, and the link is usable as soon as it
    heals."""
    reconnect: Reconnect | None = None
    """Close unresponsive connections and reconnect. This also enables `retransmission`. Default:
    connections never time out."""
    slow_start: SlowStart | None = None
    """Apply slow start to new and idle connections. `{}` selects the Linux TCP values. Default:
    connections start at full rate."""
    congestion_control: Literal["cubic", "reno"] | None = None
    """The algorithm by which `network.loss` limits the rate of a connection. Linux's default is
    `cubic`, and QUIC specifies `reno`. Default: loss does not limit the rate, much as with BBR."""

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
