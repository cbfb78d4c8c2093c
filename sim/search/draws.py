"""The random draws from which scenarios are generated, and the notation of their times."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, TypeAlias, TypeVar

import numpy as np

from sim.settings.quantities import DURATION

T = TypeVar("T")
Settings: TypeAlias = dict[str, Any]

STEP_MS = 50
"""All drawn times are multiples of this step."""


class Rng:
    """A stream of random draws. Changing the order of calls changes the scenarios of a seed."""

    def __init__(self, stream: np.random.Generator) -> None:
        self._stream = stream

    def whole(self, low: int, high: int) -> int:
        """Draw an integer between `low` and `high`, both included."""
        return int(self._stream.integers(low, high + 1))

    def flip(self, percent: int) -> bool:
        """Return True with a probability of `percent` %."""
        return self.whole(0, 99) < percent

    def pick(self, options: Sequence[T]) -> T:
        """Draw one of `options`."""
        return options[self.whole(0, len(options) - 1)]

    def some(self, options: Sequence[T], least: int, most: int) -> list[T]:
        """Draw between `least` and `most` distinct options, and keep their order."""
        count = min(len(options), self.whole(least, max(least, most)))
        left = list(range(len(options)))
        chosen = [left.pop(self.whole(0, len(left) - 1)) for _ in range(count)]
        return [options[index] for index in sorted(chosen)]

    def time_ms(self, low_ms: int, high_ms: int) -> int:
        """Draw a time in milliseconds on the grid of `STEP_MS`."""
        low, high = -(-low_ms // STEP_MS), high_ms // STEP_MS
        return STEP_MS * self.whole(low, max(low, high))

    def window_ms(self, end_ms: int) -> tuple[int, int]:
        """Draw the start and end of a window that lasts at least one step and ends by `end_ms`."""
        first = self.time_ms(0, end_ms - STEP_MS)
        return first, self.time_ms(first + STEP_MS, end_ms)

    def fill(self, ranges: Any, groups: Mapping[str, Sequence[int]] | None = None) -> Any:
        """Draw settings from ranges in the notation of `ranges.yaml`.

        `groups` gives the validators for which the words `members` and `others` stand.
        """
        match ranges:
            case {"at_least": least, "of": options}:
                return self.some(options, least, len(options))
            case dict():
                return {key: self.fill(item, groups) for key, item in ranges.items()}
            case list():
                return self.pick([self.fill(item, groups) for item in ranges])
            case "maybe":
                return self.flip(50)
            case "members" | "others" if groups is not None:
                return {"ids": self.some(groups[ranges], 1, len(groups[ranges]))}
            case str() if " to " in ranges:
                low, high = ranges.split(" to ")
                if low.isdigit():
                    return self.whole(int(low), int(high))
                return time_text(self.time_ms(milliseconds(low), milliseconds(high)))
        return ranges


def time_text(time_ms: int) -> str:
    """Format a time for a scenario file, in seconds if it is a whole number of them."""
    return f"{time_ms // 1000} s" if time_ms % 1000 == 0 else f"{time_ms} ms"


def milliseconds(text: str) -> int:
    """Return a time of a scenario file in whole milliseconds."""
    return DURATION.parse(text) // 1_000_000
