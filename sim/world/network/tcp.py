"""When the sender of a TCP connection lets a message go: slow start, and Nagle's algorithm.

As Linux does it (net/ipv4/tcp_output.c). The window grows by what is acknowledged, up to twice what
is used, and is halved for each retransmission timeout of idleness. A segment that is not full waits
while another such is unacknowledged. Left out, and all towards low latency: a window that shrinks
at a loss or leaves slow start early, delayed acknowledgements, the receiver's window.
"""

from __future__ import annotations

from collections import deque
from typing import Final

SEGMENT_BYTES: Final = 1460
_TIMEOUT_MARGIN_NS: Final = 200_000_000
"""A retransmission timeout is the round trip and so much."""


class Connection:
    """One direction of an open connection. `initial_window`: in segments."""

    def __init__(self, initial_window: int, *, nagle: bool) -> None:
        self._least = self._window = initial_window * SEGMENT_BYTES
        self._nagle = nagle
        self._flights: deque[tuple[int, int]] = deque()
        """When they are acknowledged, and bytes."""
        self._flying = self._used = self._sent_ns = self._small_acked_ns = 0

    def send(self, now_ns: int, size_bytes: int, round_trip_ns: int, filled_ns: int) -> int:
        """Return when the last byte of a message leaves that is written now.

        `filled_ns`: when later messages will have filled its last segment.
        """
        at, flights = max(now_ns, self._sent_ns), self._flights
        self._acknowledge(at)
        if halvings := (at - self._sent_ns) // (round_trip_ns + _TIMEOUT_MARGIN_NS):
            self._window, self._used = max(self._least, self._window >> halvings), 0
        left = size_bytes
        while left:
            part = min(left, self._window - self._flying)
            if part > 0:
                flights.append((at + round_trip_ns, part))
                self._flying += part
                self._used = max(self._used, self._flying)
                left -= part
            else:
                at = flights[0][0]
                self._acknowledge(at)
        self._sent_ns = at
        return self._tail_ns(at, round_trip_ns, filled_ns) if self._nagle else at

    def _acknowledge(self, now_ns: int) -> None:
        while self._flights and self._flights[0][0] <= now_ns:
            _, part = self._flights.popleft()
            self._flying -= part
            self._window = max(self._window, min(self._window + part, 2 * self._used))

    def _tail_ns(self, now_ns: int, round_trip_ns: int, filled_ns: int) -> int:
        """Return when a segment leaves that is not full."""
        waiting_ns = self._small_acked_ns - round_trip_ns
        if waiting_ns > now_ns:
            return waiting_ns
        free_ns = max(now_ns, self._small_acked_ns)
        if filled_ns <= free_ns:
            return max(now_ns, filled_ns)
        self._small_acked_ns = free_ns + round_trip_ns
        return free_ns
