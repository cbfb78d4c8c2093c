"""Fit the parts of an output on one screen, and say what was left out."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from rich.console import Console

from sim.analysis.formatting import join
from sim.cli.terminal import print_hanging

SCREEN_LINES = 40
"""The lines of a terminal that fills the height of a laptop's display. The real height is not used,
so that an output is the same in a pipe."""


@dataclass(frozen=True, slots=True)
class OutputPart:
    """A piece of output that can be shortened by leaving out its last items.

    Attributes:
        show: Prints it with a number of its optional items.
        items: The number of optional items. A part without any is always printed whole.
        label: Names a number of items that were left out.
        rank: Parts with a lower rank get room first.
        least: The number of items that are printed even without room.
    """

    show: Callable[[int], None]
    items: int = 0
    label: Callable[[int], str] = str
    rank: int = 0
    least: int = 0

    @classmethod
    def fixed(cls, show: Callable[[], None]) -> OutputPart:
        """Return a part that is never shortened."""
        return cls(lambda _: show())


def print_parts(screen: Console, parts: Sequence[OutputPart], *, in_full: bool) -> None:
    """Print parts in their order: whole, or with as many items as fit on a screen."""
    counts = [part.items for part in parts] if in_full else _fitting(screen, parts)
    for part, count in zip(parts, counts, strict=True):
        part.show(count)
    _print_left_out(screen, parts, counts)


def _fitting(screen: Console, parts: Sequence[OutputPart]) -> list[int]:
    """Return how many items of each part to print."""

    def height(show: Callable[[], None]) -> int:
        with screen.capture() as captured:
            show()
        return captured.get().count("\n")

    def part_height(part: OutputPart, count: int) -> int:
        return height(lambda: part.show(count))

    everything = [part.items for part in parts]
    if max(everything, default=0) <= SCREEN_LINES:
        heights = map(part_height, parts, everything)
        if sum(heights) <= SCREEN_LINES:
            return everything
    counts = [min(part.least, part.items) for part in parts]
    room = SCREEN_LINES - sum(map(part_height, parts, counts))
    room -= height(lambda: _print_left_out(screen, parts, counts))
    for place, part in sorted(enumerate(parts), key=lambda each: each[1].rank):
        before = part_height(part, counts[place]) if counts[place] < part.items else 0
        used = 0
        while counts[place] < part.items:
            if (needed := part_height(part, counts[place] + 1) - before) > room:
                break
            counts[place] += 1
            used = needed
        room -= used
    return counts


def _print_left_out(screen: Console, parts: Sequence[OutputPart], counts: Sequence[int]) -> None:
    """Print a hint at `--all` if `counts` shows fewer items than any part has."""
    pairs = zip(parts, counts, strict=True)
    if left := [part.label(part.items - count) for part, count in pairs if count < part.items]:
        listed = join(", ".join(left[:-1]), left[-1], by=" and ")
        print_hanging(screen, "", f"Add --all to see {listed}.", "dim")
