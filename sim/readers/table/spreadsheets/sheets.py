"""What every format of workbook is read into: sheets of cells, as text with all their digits."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import timedelta

ERROR = "#N/A"
"""The text of any cell with an error, which is a missing value but no empty cell."""


class Number(str):
    """The text of a cell that holds a number."""

    __slots__ = ()


@dataclass(slots=True)
class Sheet:
    """The filled cells by row and column, and the top, left, bottom and right of merged ranges."""

    rows: dict[int, dict[int, str]] = field(default_factory=dict)
    merged: list[tuple[int, int, int, int]] = field(default_factory=list)


def number_text(value: float, before: str, after: str) -> Number:
    """Return a number without the noise of floating point, between the signs that it shows."""
    digits = str(value) if isinstance(value, int) else f"{value:.15g}"
    # Exactly three decimals could be taken for thousands.
    digits += "0" if digits[-4:-3] == "." else ""
    return Number(f"{before.strip(' °')}{digits} {after.strip(' °')}".strip())


def duration_text(elapsed: timedelta) -> str:
    """Return a duration or a time of day as hours, minutes and seconds, such as `26:15:00`."""
    hours, rest = divmod(elapsed, timedelta(hours=1))
    return f"{hours:02}{str(rest)[1:]}"
