"""Transfers: the copies of one message that cross a link's lane, each on its own connection."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

UNLIMITED: Final = 1 << 61
"""A rate that no link reaches."""
BURST_BYTES: Final = 14_600
"""TCP's initial window of ten segments, which it sends without waiting for the receiver."""
_BURSTS_PER_S: Final = 4_000
"""On faster links, a burst is what passes in a quarter of a millisecond."""


class LaneRates:
    """The rate limits of a lane, which also limit transfers at the other end of a connection."""

    def __init__(self, bits_per_s: int) -> None:
        if bits_per_s < 1:
            raise ValueError(f"rate {bits_per_s} bit/s: need at least 1; block the link instead")
        self.bits_per_s = bits_per_s
        self.top_bits_per_s = bits_per_s
        """The rate that it reaches with all that it may borrow."""
        self.top_since_ns = 0
        """When `top_bits_per_s` last changed."""
        self.has_windows = False
        """Whether congestion windows may delay what has passed the lane."""
        self.flow_bits_per_s = UNLIMITED
        self.flow_limits: list[int] = []
        """The limit of the connection to each peer, if they differ from `flow_bits_per_s`."""

    def flow_limit(self, connection: int) -> int:
        """Return the highest rate of a connection."""
        if connection < 0 or not self.flow_limits:
            return self.flow_bits_per_s
        return self.flow_limits[connection % len(self.flow_limits)]


def is_long(size_bytes: int, uplink: LaneRates, downlink: LaneRates, to: int) -> bool:
    """Return whether a message between two lanes is more than one burst on its connection.

    The receiver `to` knows of such a message from its first bit on, and can slow it down.
    """
    if size_bytes <= BURST_BYTES:
        return False
    slowest_bits_per_s = min(uplink.bits_per_s, downlink.bits_per_s, uplink.flow_limit(to))
    return uplink.has_windows or size_bytes * 8 * _BURSTS_PER_S > slowest_bits_per_s


class Transfer:
    """Copies of equal size that begin and end together. This class passes without any effect.

    A connection is named by the id of the peer at its other end. A further one to the same peer
    adds a multiple of the number of validators, and one that several peers share is negative.
    """

    __slots__ = (
        "connections",
        "far_lane",
        "has_ended",
        "is_awaited",
        "most_bits_per_s",
        "number",
        "ready_ns",
        "size_bytes",
        "started_ns",
        "wanted_bits_per_s",
    )

    def __init__(self, size_bytes: int, connections: list[int]) -> None:
        self.size_bytes = size_bytes
        """The size of one copy."""
        self.connections = connections
        self.is_awaited = False
        """Whether `end` must be called on time. Otherwise it may be called late."""
        self.most_bits_per_s = UNLIMITED
        """The limit of each of its connections."""
        self.far_lane: LaneRates | None = None
        """The lane at the other end, if the transfer cannot be faster than that."""
        self.wanted_bits_per_s = UNLIMITED
        """The rate that a busy receiver asks for. Beyond it, the transfer takes only spare rate."""
        self.has_ended = False
        self.number = 0
        self.ready_ns = 0
        self.started_ns = 0

    def limit_bits_per_s(self) -> int:
        """Return the highest rate of one copy, even on an idle lane."""
        far_bits_per_s = self.far_bits_per_s()
        return self.most_bits_per_s if self.most_bits_per_s < far_bits_per_s else far_bits_per_s

    def far_bits_per_s(self) -> int:
        """Return the highest rate of the lane at the other end."""
        return UNLIMITED if self.far_lane is None else self.far_lane.top_bits_per_s

    def receivers(self) -> list[int]:
        """Return the validator of each copy, or none if the transfer outlasts their connections."""
        return []

    def leave_out(self, reasons: dict[int, str]) -> None:
        """Drop the copies for some receivers, with a reason for each."""
        raise NotImplementedError

    def part(self, connections: list[int]) -> Transfer:
        """Return a new transfer of the same message, on some of the connections."""
        return Transfer(self.size_bytes, connections)

    def begin(self) -> None:
        """Handle the first bit. Only an awaited transfer with a `far_lane` can rely on this."""

    def end(self) -> None:
        """Handle the last bit passing the lane."""

    def abandon(self, reason: str) -> None:
        """Handle the loss of a transfer that has not ended."""


class CallbackTransfer(Transfer):
    """One copy, at whose end or loss `act(value, has_passed)` is called."""

    __slots__ = ("_act", "_value")

    def __init__(
        self, size_bytes: int, connection: int, act: Callable[[Any, bool], None], value: Any
    ) -> None:
        super().__init__(size_bytes, [connection])
        self.is_awaited = True
        self._act = act
        self._value = value

    def end(self) -> None:
        self._act(self._value, True)

    def abandon(self, reason: str) -> None:
        self._act(self._value, False)


class Sending(Transfer):
    """One copy for validator `to`, between the two `lanes`.

    `leave(sending, is_whole)` is called at its last bit, and also at the first if it is long.
    """

    __slots__ = ("_leave",)

    def __init__(
        self,
        size_bytes: int,
        to: int,
        lanes: tuple[LaneRates, LaneRates],
        leave: Callable[[Sending, bool], None],
    ) -> None:
        super().__init__(size_bytes, [to])
        self.is_awaited = True
        self.far_lane = lanes[1] if is_long(size_bytes, *lanes, to) else None
        self._leave = leave

    def begin(self) -> None:
        if self.far_lane is not None:
            self._leave(self, False)

    def end(self) -> None:
        self._leave(self, True)


class Incoming(Transfer):
    """One copy on its receiver's downlink.

    It has been received once it has passed the downlink and its last bit has come from the sender.
    That last bit makes it awaited.
    """

    __slots__ = ("delay_ns", "has_entered", "has_passed", "loss", "sender_bits_per_s", "sending")

    def __init__(self, size_bytes: int, sender: int) -> None:
        super().__init__(size_bytes, [sender])
        self.has_entered = False
        self.has_passed = False
        self.loss: str | None = None
        """Why it was lost, if it was."""
        self.delay_ns = 0
        """How long each of its bits travels."""
        self.sending: Transfer | None = None
        """Its part on the sender's uplink, for a long copy that has not passed the downlink."""
        self.sender_bits_per_s = UNLIMITED
        """The rate of that uplink when the bits left that arrive now."""

    def far_bits_per_s(self) -> int:
        return UNLIMITED if self.far_lane is None else self.sender_bits_per_s

    def is_over(self) -> bool:
        """Return whether the copy has been received or lost."""
        return self.loss is not None or (self.has_passed and self.is_awaited)

    def follow(self, sent: Transfer, uplink: LaneRates) -> None:
        """Limit the copy to what its connection and its sender's uplink can carry."""
        self.most_bits_per_s = sent.most_bits_per_s
        self.far_lane = uplink
        self.sending = sent
        self.sender_bits_per_s = uplink.top_bits_per_s

    def end(self) -> None:
        """Mark the copy as through the downlink, and deliver it if it is awaited and not lost."""
        self.has_passed = True
        self.sending = None
        if self.is_awaited and self.loss is None:
            self.on_received()

    def abandon(self, reason: str) -> None:
        """Mark the copy as lost, once, and report the loss if it is awaited."""
        if self.loss is None:
            self.loss = reason
            if self.is_awaited:
                self.on_lost(reason)

    def on_received(self) -> None:
        """Handle a copy that has been received in full."""
        raise NotImplementedError

    def on_lost(self, reason: str) -> None:
        """Handle the loss of a copy whose last bit has come."""
        raise NotImplementedError


class Delivery(Incoming):
    """An incoming copy, at whose reception or loss `act(value, has_passed)` is called."""

    __slots__ = ("_act", "_value")

    def __init__(
        self, size_bytes: int, sender: int, act: Callable[[Any, bool], None], value: Any
    ) -> None:
        super().__init__(size_bytes, sender)
        self._act = act
        self._value = value

    def on_received(self) -> None:
        self._act(self._value, True)

    def on_lost(self, reason: str) -> None:
        self._act(self._value, False)
