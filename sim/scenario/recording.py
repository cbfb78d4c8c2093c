"""The `record` section: what a run keeps, of all its time and of one stretch of it.

Owns: these fields. Must not know: tables.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Literal, TypeAlias

from sim.settings.distributions import Instant
from sim.settings.fields import Flag, duration, settings, share

Detail: TypeAlias = Literal["rounds", "blocks", "messages"]


@settings
class RecordWindow:
    """Part of the run that is recorded in more detail, both ends included."""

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
    """Level of detail: `rounds` only, `blocks` too, or single `messages` too."""
    sample_ppm: Annotated[int, share()] = 1_000
    """With `detail: messages`, share of the agents' messages whose exact times are kept. A keyed
    hash chooses them."""
    batches: Annotated[bool, Flag()] = False
    """Count the transaction batches between gateways, by pair of regions."""
    window: RecordWindow | None = None
    """Part of the run with more detail. By default all of it is recorded alike."""
    step_ns: Annotated[int, duration("1 s", "1 h")] | None = None
    """For long runs: traffic, latencies and stations are summed over so many whole seconds, not
    over each. Metrics, alerts and the verdict stay the same; peaks of load are those of a step."""

    @property
    def step_s(self) -> int:
        """Seconds that a row of sums covers."""
        return 1 if self.step_ns is None else self.step_ns // 1_000_000_000

    def at(self, detail: Detail) -> Record:
        """Return the same with the whole run at `detail`, and no window that keeps no more."""
        covered = self.window is not None and detail in ("messages", self.window.detail)
        return replace(self, detail=detail, window=None if covered else self.window)


STANDARD = Record()
