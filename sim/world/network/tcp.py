"""A model of a TCP sender: slow start, Nagle's algorithm, loss, and the retransmission timer.

The rules follow Linux (net/ipv4/tcp_output.c). The congestion window grows by the bytes
acknowledged, up to twice what is in use. It is halved for each retransmission timeout in which
nothing at all was sent (`tcp_cwnd_restart`). A partial segment waits while another partial segment
is unacknowledged. Loss caps the window at its long-run mean.

A trickle of small messages keeps the window as it is. Linux's rule for an under-used window
(`tcp_cwnd_application_limited`) needs a whole timeout without an acknowledgement (`tcp_cong_avoid`
resets its clock), and on a steady path that happens only to an idle connection.

Not modelled are a window that leaves slow start early, pacing and delayed acknowledgements. Each of
these omissions makes latency too low.
"""

from __future__ import annotations

from collections import deque
from math import sqrt
from typing import Final

SEGMENT_BYTES: Final = 1460
LARGEST_WINDOW_BYTES: Final = 1 << 30
"""The most that window scaling allows (RFC 7323, section 2.3)."""
TIMEOUT_MARGIN_NS: Final = 200_000_000
"""The retransmission timeout is the round-trip time plus this margin."""
_TICK_NS: Final = 4_000_000
"""The tick of Linux's timers with HZ=250, which Debian uses."""
_SLOTS_PER_LEVEL: Final = 63
_COARSER_PER_LEVEL: Final = 8
"""Each level of Linux's timer wheel spans 63 slots, and the next has slots 8 times as long."""
_CUBIC_FACTOR: Final = 1.054
"""The factor of CUBIC's mean window with C = 0.4 and beta = 0.7 (RFC 9438, section 5.1)."""
_BBR_MOST_LOSS_PPB: Final = 150_000_000
"""Linux's BBR (version 1) is designed to fill a path at up to 15 % random loss."""


def first_timeout_ns(round_trip_ns: int, margin_ns: int) -> int:
    """Return the retransmission timeout of a connection whose round trips hardly vary."""
    return round_trip_ns + margin_ns + _TICK_NS


def expiry_ns(timeout_ns: int) -> int:
    """Return the mean time until a Linux timer fires, which is at the end of its timer wheel slot.

    Long timers have coarse slots (kernel/time/timer.c), so they are up to an eighth late.
    """
    slot_ns = _TICK_NS
    while timeout_ns >= _SLOTS_PER_LEVEL * slot_ns:
        slot_ns *= _COARSER_PER_LEVEL
    return timeout_ns + slot_ns // 2


def lossy_window_bytes(loss_ppb: int, round_trip_ns: int, algorithm: str) -> int | None:
    """Return the mean congestion window under random loss, or None if the loss does not limit it.

    That of Reno is from Mathis et al. 1997. CUBIC has a larger one on long paths with little loss.
    Beyond the loss that BBR tolerates, we assume that it does no better than Reno.
    """
    if loss_ppb <= (_BBR_MOST_LOSS_PPB if algorithm == "bbr" else 0):
        return None
    segments = sqrt(1.5e9 / loss_ppb)
    if algorithm == "cubic":
        root = sqrt(round_trip_ns / loss_ppb)
        segments = max(segments, _CUBIC_FACTOR * root * sqrt(root))
    return int(segments * SEGMENT_BYTES)


def window_bits_per_s(window_bytes: int, round_trip_ns: int) -> int:
    """Return the rate of a connection that sends one window in each round trip."""
    return max(1, window_bytes * 8 * 10**9 // max(1, round_trip_ns))


class Connection:
    """One direction of an open connection. `initial_window` is in segments.

    With `after_idle`, it starts slowly again after it has been idle.
    """

    def __init__(
        self,
        initial_window: int,
        *,
        nagle: bool,
        max_bytes: int | None = None,
        after_idle: bool = True,
    ) -> None:
        self._initial = initial_window * SEGMENT_BYTES
        self._most = self._least = self._window = self._initial
        self._flying = self._used = self._sent_ns = self._small_acked_ns = 0
        self._idle_from_ns = 0
        """When the last byte left, including that of a message that only `keep_open` has seen."""
        self.limit(max_bytes)
        self._after_idle = after_idle
        self._nagle = nagle
        self._flights: deque[tuple[int, int]] = deque()
        """The unacknowledged data, as (time of acknowledgement, bytes)."""

    def trickle_bytes(self) -> int:
        """Return how much may be unacknowledged without waiting, and without opening the window."""
        return min(self._initial // 2, self._most)

    def limit(self, max_bytes: int | None) -> None:
        """Keep the window at or below a size from now on, or with None let it grow freely."""
        most = max_bytes or 1 << 62
        if most == self._most:
            return
        self._most = most
        self._least = min(self._initial, self._most)
        self._window = max(self._least, min(self._window, self._most))
        self._used = min(self._used, self._window // 2)

    def keep_open(self, from_ns: int, until_ns: int, round_trip_ns: int) -> None:
        """Shrink the window for the idle time before `from_ns`, and count none until `until_ns`."""
        self.acknowledge(from_ns)
        idle_ns = from_ns - self._idle_from_ns
        if idle_ns > TIMEOUT_MARGIN_NS and self._after_idle and not self._flying:
            halvings = (idle_ns - 1) // first_timeout_ns(round_trip_ns, TIMEOUT_MARGIN_NS)
            if halvings:
                self._window = max(self._least, self._window >> halvings)
                self._used = 0
        if until_ns > self._idle_from_ns:
            self._idle_from_ns = until_ns

    def send(
        self, now_ns: int, size_bytes: int, round_trip_ns: int, filled_ns: int, sending_ns: int = 0
    ) -> int:
        """Return when the last byte of a message that is written now leaves the sender.

        `filled_ns` is the time by which later messages will have filled its last segment.
        `sending_ns` is how long the uplink alone would take for the message.
        """
        # Every copy of a batch passes here, so conditions stand in for the slower `min` and `max`.
        at = now_ns if now_ns > self._sent_ns else self._sent_ns
        flights = self._flights
        self.keep_open(at, at, round_trip_ns)
        left = size_bytes
        while left:
            room = self._window - self._flying
            if room > 0:
                part = left if left < room else room
                flights.append((at + round_trip_ns, part))
                self._flying += part
                if self._flying > self._used:
                    self._used = self._flying
                left -= part
                at += sending_ns * part // size_bytes
            else:
                at = flights[0][0] if flights[0][0] > at else at
                self.acknowledge(at)
        self._sent_ns = at
        if at > self._idle_from_ns:
            self._idle_from_ns = at
        return self._tail_ns(at, round_trip_ns, filled_ns) if self._nagle else at

    def acknowledge(self, now_ns: int) -> None:
        """Process the ACKs that have arrived by `now_ns`, and grow the window as in slow start."""
        while self._flights and self._flights[0][0] <= now_ns:
            _, part = self._flights.popleft()
            self._flying -= part
            if self._window < 2 * self._used:
                self._window = min(self._window + part, 2 * self._used, self._most)

    def _tail_ns(self, now_ns: int, round_trip_ns: int, filled_ns: int) -> int:
        """Return when a partial segment leaves under Nagle's algorithm."""
        waiting_ns = self._small_acked_ns - round_trip_ns
        if waiting_ns > now_ns:
            return waiting_ns
        free_ns = max(now_ns, self._small_acked_ns)
        if filled_ns <= free_ns:
            return max(now_ns, filled_ns)
        self._small_acked_ns = free_ns + round_trip_ns
        return free_ns
