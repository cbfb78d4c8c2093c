"""The time that a search may take: on the wall clock, or as the CPU time of all its workers."""

from __future__ import annotations

import re
from dataclasses import dataclass
from math import inf

from sim.settings.quantities import DURATION

_IN_CPU_TIME = re.compile(r"(?P<duration>.*?)\s+CPU\s*", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class TimeBudget:
    """A number of seconds, which is infinite if there is no limit."""

    seconds: float = inf
    is_cpu: bool = False
    """Whether the seconds are CPU time, summed over all workers, and not wall-clock time."""

    @classmethod
    def parse(cls, text: str | None) -> TimeBudget:
        """Read "5 min" or "5 min CPU". None is no limit. Raises QuantityError."""
        if text is None:
            return cls()
        match = _IN_CPU_TIME.fullmatch(text) if isinstance(text, str) else None
        duration = match["duration"] if match else text
        return cls(DURATION.parse(duration) / 1e9, is_cpu=match is not None)
