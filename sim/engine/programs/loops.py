"""Detect livelock: a program's validators keep generating events while almost no time passes.

Such a run would take hours or never end. The limits count events, not wall-clock time, so the same
run always ends at the same event.
"""

from __future__ import annotations

from dataclasses import dataclass

from sim.engine.programs.process import ProgramFault
from sim.engine.programs.wire import Json
from sim.settings.quantities import DURATION

_PAUSE_NS = 10_000
"""A burst of events ends with a longer pause. Milliseconds that are given in place of nanoseconds
make timers that are shorter than this."""
_MOST_WAKEUPS = 20_000
"""This many wake-ups in all validators' bursts together count as a loop. They take seconds."""
_WAKEUPS_PER_CAUSE = 10
"""The number of wake-ups that each external event may cause without being counted."""
_MOST_EVENTS = 50_000
"""This many events of one validator within a millisecond count as a loop, whatever the cause."""


@dataclass(slots=True)
class _Burst:
    """The latest events of one validator. A wake-up is a timer, or a message from itself."""

    last_ns: int = 0
    wakeups: int = 0
    """Its wake-ups without a pause, less those that events from outside account for."""
    events: int = 0
    """Its events in the millisecond of `last_ns`."""


class LoopWatch:
    """Counts the events of all validators of a replicate."""

    def __init__(self) -> None:
        self._bursts: dict[int, _Burst] = {}
        self._wakeups = 0

    def count(self, event: Json, me: int) -> None:
        """Count an event of the validator `me`. Raises ProgramFault if it belongs to a loop."""
        burst = self._bursts.setdefault(event["node"], _Burst())
        now_ns = event["now"]
        pause_ns = abs(now_ns - burst.last_ns)
        is_same_millisecond = now_ns // 1_000_000 == burst.last_ns // 1_000_000
        is_wakeup = event["event"] == "timer" or event.get("from") == me
        burst.last_ns = now_ns
        burst.events = burst.events + 1 if is_same_millisecond else 1
        self._wakeups -= max(0, burst.wakeups)
        if pause_ns > _PAUSE_NS:
            burst.wakeups = 0
        burst.wakeups += 1 if is_wakeup else -_WAKEUPS_PER_CAUSE
        self._wakeups += max(0, burst.wakeups)
        if self._wakeups >= _MOST_WAKEUPS and is_wakeup and burst.wakeups > 1:
            raise ProgramFault(_loop_error_text(event, burst.wakeups, pause_ns))
        if burst.events >= _MOST_EVENTS:
            raise ProgramFault(f"loops: a validator had {_MOST_EVENTS:,} events in a millisecond")


def _loop_error_text(event: Json, wakeups: int, pause_ns: int) -> str:
    """Return the livelock error for a validator that woke itself `wakeups` times in a row."""
    pause = DURATION.approximate(pause_ns)
    text = f"loops: a validator woke itself {wakeups:,} times in a row, last after {pause}"
    if event["event"] != "timer":
        return f"{text} with a message to itself"
    return f"{text} with the timer `{event['name']:.40}`; `after` is in nanoseconds"
