"""The `record` section: how much detail a run keeps, overall and within one time window."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Literal, TypeAlias

from sim.settings.distributions import Instant
from sim.settings.fields import Flag, duration, settings, share

Detail: TypeAlias = Literal["rounds", "blocks", "messages"]


@settings
class RecordWindow:
    """A time window that is recorded in more detail than the rest of the run, both ends
    included."""

    from_ns: Instant
    """Start of the window."""
    to_ns: Instant
    """End of the window."""
    detail: Literal["blocks", "messages"] = "messages"
    """Level of detail within the window. A row is kept if its time overlaps the window."""


@settings
class Record:
    """What a run records."""

    detail: Detail = "blocks"
    """Level of detail. `rounds` is the coarsest, `blocks` adds a row for each block, and `messages`
    adds rows for individual messages."""
    sample_ppm: Annotated[int, share()] = 1_000
    """With `detail: messages`, the share of the agents' messages whose exact times are kept. The
    same messages are chosen whenever the run is repeated."""
    batches: Annotated[bool, Flag()] = False
    """Count the transaction batches between gateways, by pair of regions."""
    window: RecordWindow | None = None
    """A time window that is recorded in more detail. Default: the whole run has the same detail."""
    step_ns: Annotated[int, duration("1 s", "1 h")] | None = None
    """Aggregation interval, in whole seconds, for the rows of traffic, latencies and stations
    (queues with servers). A longer step keeps long runs small, but averages out load peaks: an
    overload is detected only if it shows in a step's mean, and utilisations may differ slightly.
    Other metrics and alerts stay the same. Default: 1 s."""

    @property
    def step_s(self) -> int:
        """The number of seconds that one row of sums covers."""
        return 1 if self.step_ns is None else self.step_ns // 1_000_000_000

    def at(self, detail: Detail) -> Record:
        """Return these settings with the whole run at `detail`. A window that adds nothing is
        dropped."""
        covered = self.window is not None and detail in ("messages", self.window.detail)
        return replace(self, detail=detail, window=None if covered else self.window)


STANDARD = Record()
