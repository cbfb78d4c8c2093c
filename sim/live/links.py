"""Delay the messages of a validator process as the scenario's links would.

The process runs the simulator's own uplink and downlink against the wall clock. A frame is written
when its last bit leaves the uplink, and is stamped with the time at which that bit arrives. A long
message is also announced at its first bit, so that it shares the receiver's downlink from then on.

Such a frame ends with one number. In an announcement, which has no message, that is the size of the
next message. Otherwise it is the time from the message's first bit to its last.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import Any, Final

from simpy.events import NORMAL

from sim.engine.events.loop import Loop
from sim.engine.links.downlinks import AFTER_ARRIVALS, Downlink
from sim.engine.links.shares import NEVER
from sim.engine.links.transfers import Delivery, Sending
from sim.engine.resolved import ResolvedScenario
from sim.live.framing import HEAD_BYTES

_AHEAD_NS: Final = 1_000_000
"""How far an uplink runs ahead of the clock. No timer of asyncio is more precise than this."""
_NUMBER: Final = struct.Struct(">I")
_LARGEST: Final = (1 << 32) - 1

Write = Callable[[int, bool, bytes], None]
"""Writes a frame with a time stamp, the message or not, and some bytes at its end."""
Clock = Callable[[], int]
After = Callable[[int, Callable[[], None]], None]
"""Calls a function after so many nanoseconds."""


class _WallClockEvents:
    """Runs the events of a loop when the clock reaches their times, less `ahead_ns`."""

    def __init__(self, env: Loop, now_ns: Clock, after: After, ahead_ns: int) -> None:
        self._env = env
        self._now_ns = now_ns
        self._after = after
        self._ahead_ns = ahead_ns
        self._timer_ns = NEVER

    def at(
        self, when_ns: int, act: Callable[[Any], None], value: Any, priority: int = NORMAL
    ) -> None:
        """Call `act(value)` at a time, or as soon as possible if that has passed."""
        self._env.at(max(when_ns, self._env.now), act, value, priority)
        self._run_due()

    def _run_due(self) -> None:
        """Run the links' events that are due, and set a timer for the next one."""
        until_ns = self._now_ns() + self._ahead_ns
        while self._env.peek() <= until_ns:
            self._env.step()
        if self._timer_ns <= until_ns:
            self._timer_ns = NEVER
        if self._env.peek() < self._timer_ns:
            self._timer_ns = next_ns = int(self._env.peek())
            self._after(next_ns - self._ahead_ns - self._now_ns(), lambda: self._on_timer(next_ns))

    def _on_timer(self, timer_ns: int) -> None:
        """Run the due events, and clear the pending timer if it is the one that has fired."""
        if timer_ns == self._timer_ns:
            self._timer_ns = NEVER
        self._run_due()


class EmulatedLinks:
    """The uplink and the downlink of validator `me`."""

    def __init__(self, resolved: ResolvedScenario, me: int, now_ns: Clock, after: After) -> None:
        self._nodes = resolved.nodes
        for link in (link for node in self._nodes for link in node.links):
            link.lend(link.bits_per_s, 0)  # There are no agents, so a shared lane gets all of it.
        self._me = me
        self._now_ns = now_ns
        self._sending = _WallClockEvents(resolved.env, now_ns, after, _AHEAD_NS)
        self._uplink = self._nodes[me].uplink
        receiving = Loop()
        self._receiving = _WallClockEvents(receiving, now_ns, after, 0)
        self._downlink = Downlink(receiving.queue, self._nodes[me].downlink.bits_per_s)
        self._arrived_ns = [0] * len(self._nodes)
        """For each peer, when the last bit of the latest message for it arrives."""
        self._announced: dict[int, tuple[Delivery, list[Callable[[], None]]]] = {}
        """For each peer, its long message that is under way, and a place for its handler."""

    def send(self, to: int, size_bytes: int, delays_ns: tuple[int, int], write: Write) -> None:
        """Send a message. `delays_ns` are those of the wire and of link rules."""
        wire_ns, ruled_ns = delays_ns

        def leave(sending: Sending, is_whole: bool) -> None:
            now = self._uplink.queue.now_ns
            arrives_ns = max(now + wire_ns, self._arrived_ns[to])
            if is_whole:
                self._arrived_ns[to] = arrives_ns
            number = now - sending.started_ns if is_whole else size_bytes
            write(arrives_ns + ruled_ns, is_whole, _NUMBER.pack(min(number, _LARGEST)))

        sending = Sending(size_bytes, to, (self._uplink, self._nodes[to].downlink), leave)
        self._sending.at(self._now_ns(), lambda each: self._uplink.submit(each, 0), sending)

    def announce(self, sender: int, due_ns: int, content: bytes) -> None:
        """Take the frame that announces a peer's next message."""
        handlers: list[Callable[[], None]] = []
        delivery = Delivery(_last_number(content), sender, _handle, handlers)
        delivery.far_lane = self._nodes[sender].uplink
        self._announced[sender] = (delivery, handlers)
        self._receiving.at(due_ns, self._downlink.announce, delivery, AFTER_ARRIVALS)

    def receive(self, sender: int, due_ns: int, content: bytes, handle: Callable[[], None]) -> None:
        """Call `handle` when the message in a peer's frame has passed the downlink."""
        size_bytes = len(content) - HEAD_BYTES - _NUMBER.size
        delivery, handlers = self._announced.pop(sender, (None, []))
        handlers.append(handle)
        incoming = delivery or Delivery(size_bytes, sender, _handle, handlers)
        first_bit_ns = due_ns - _last_number(content)
        self._receiving.at(
            due_ns, lambda each: self._downlink.complete(each, first_bit_ns), incoming
        )


def _last_number(content: bytes) -> int:
    return int(_NUMBER.unpack(content[-_NUMBER.size :])[0])


def _handle(handlers: list[Callable[[], None]], _has_passed: bool) -> None:
    handlers[0]()
