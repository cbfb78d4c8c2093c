"""The settings of `network.connections`: what TCP and QUIC do in an outage and under loss."""

from __future__ import annotations

from typing import Annotated, Literal

from sim.protocol.units import SECOND_NS
from sim.scenario.sections.protocols import Tcp
from sim.settings.fields import Count, Flag, duration, settings, size
from sim.world.network.link_effects import UNCHANGED, LinkEffect, joint_loss_ppb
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

    give_up_after_ns: Annotated[int, duration("1 ms", "1 h")] = 30 * SECOND_NS
    """How long a message may go unacknowledged, as with `TCP_USER_TIMEOUT`. The default is the idle
    timeout of quic-go."""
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
    (`tcp_slow_start_after_idle`). With `bbr` it never does."""


@settings
class ConnectionSettings:
    """Transport behaviour of connections between validators. `null` switches a feature off."""

    retransmission: Retransmission | None = Retransmission()
    """Buffer messages during a partition and retransmit them with exponential backoff. `{}` selects
    the Linux TCP values. With `null`, the messages are lost, and the link is usable as soon as it
    heals."""
    reconnect: Reconnect | None = Reconnect()
    """Close unresponsive connections and reconnect. This also enables `retransmission`. With
    `null`, connections never time out."""
    slow_start: SlowStart | None = SlowStart()
    """Apply slow start to new and idle connections. `{}` selects the Linux TCP values. With `null`,
    connections start at full rate."""
    congestion_control: Literal["cubic", "reno", "bbr"] | None = "cubic"
    """The algorithm by which `network.loss`, and faults or rules that lose messages, limit the rate
    of a connection. Linux's default is `cubic`, and QUIC specifies `reno`. `bbr` tolerates up to
    15 % loss, so usually only the send buffer limits it. With `null`, no loss limits the rate."""
    streams: Annotated[int, Count(1, 1024)] = 1
    """Number of parallel connections over which a machine spreads its traffic to one peer. Each has
    its own congestion window and send buffer. `network.flow_limit` applies to their sum."""

    @property
    def backs_off(self) -> bool:
        """Whether a connection waits for its timer after an outage."""
        return self.retransmission is not None or self.reconnect is not None

    @property
    def send_buffer_bytes(self) -> int | None:
        """The most unacknowledged data for one peer, or None if that is unlimited."""
        buffer_bytes = (self.retransmission or Retransmission()).buffer_bytes
        return self.streams * max(SEGMENT_BYTES, buffer_bytes) if self.backs_off else None

    @property
    def has_windows(self) -> bool:
        """Whether a congestion window may delay a message."""
        return self.slow_start is not None or self.congestion_control is not None

    @property
    def restarts_after_idle(self) -> bool:
        """Whether the window of an idle connection shrinks, unless it has settings of its own."""
        start = self.slow_start
        return self.congestion_control != "bbr" and start is not None and start.after_idle

    def new_connection(self, max_bytes: int | None = None, own: Tcp | None = None) -> Connection:
        """Return all streams to one peer as one new connection. Batches may have `own` settings."""
        start = self.slow_start
        restarts = self.congestion_control != "bbr"  # Linux leaves idle times to BBR's pacing.
        if own is not None:
            initial = own.initial_window
        else:
            initial = _WIDE_OPEN if start is None else start.initial_window
            restarts = self.restarts_after_idle
        nagle = own is not None and own.nagle
        most_bytes = self.own_window_bytes(max_bytes, own)
        return Connection(
            self.streams * initial, nagle=nagle, max_bytes=most_bytes, after_idle=restarts
        )

    def own_window_bytes(self, max_bytes: int | None, own: Tcp | None) -> int | None:
        """Return the smaller of a window and the limit that batches set in their `own` settings."""
        if own is None or own.max_window_bytes is None:
            return max_bytes
        own_bytes = self.streams * own.max_window_bytes
        return min(max_bytes or own_bytes, own_bytes)

    def congestion_window_bytes(self, loss_ppb: int, trip_ns: int) -> int | None:
        """Return what congestion control sustains to one peer under loss; None if unlimited."""
        if self.congestion_control is None:
            return None
        window_bytes = lossy_window_bytes(loss_ppb, trip_ns, self.congestion_control)
        return window_bytes and self.streams * window_bytes

    def max_window_bytes(self, loss_ppb: int, trip_ns: int) -> int:
        """Return the most that any kind of traffic sends to one peer per round trip."""
        limits = self.congestion_window_bytes(loss_ppb, trip_ns), self.send_buffer_bytes
        return min(filter(None, (*limits, LARGEST_WINDOW_BYTES)))

    def windows_between(
        self, tables: NetworkTables, added_loss_ppb: int = 0
    ) -> tuple[tuple[int, ...], ...]:
        """Return `max_window_bytes` by pair of regions, or nothing if no setting limits it."""
        if self.congestion_control is None and not self.backs_off:
            return ()
        trips_ns = (tables.median_ns + tables.median_ns.T).tolist()
        losses = [
            [joint_loss_ppb(x, added_loss_ppb) for x in row] for row in tables.loss_ppb.tolist()
        ]
        return tuple(
            tuple(map(self.max_window_bytes, *row)) for row in zip(losses, trips_ns, strict=True)
        )

    def bits_per_s(
        self, tables: NetworkTables, here: int, there: int, ruled: LinkEffect = UNCHANGED
    ) -> int:
        """Return the highest sustained rate to one peer in another region.

        `ruled` is what link rules add to the round trip and to the loss.
        """
        trip_ns = int(tables.median_ns[here, there] + tables.median_ns[there, here])
        trip_ns += ruled.extra_delay_ns
        loss_ppb = joint_loss_ppb(int(tables.loss_ppb[here, there]), ruled.extra_loss_ppb)
        return window_bits_per_s(self.max_window_bytes(loss_ppb, trip_ns), trip_ns)


PLAIN = ConnectionSettings(
    retransmission=None, reconnect=None, slow_start=None, congestion_control=None
)
"""Connections without a timer or a window, which is what `network.connections: null` means."""
