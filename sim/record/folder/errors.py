"""The errors that reading a stored result can raise.

A reader may go on after `NotRecorded`, and say what it does not know. It must never go on after
`DamagedRun`, because an account without the file's rows would be a false one.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import polars as pl

from sim.settings.errors import RunError as RunError


class DamagedRun(RunError):
    """A file that a run has written is missing, or is not what it wrote. The message names it."""


class NotRecorded(RunError):
    """A run has not stored something, because of its level of detail, its age or its state."""

    estimate: Callable[[], pl.LazyFrame | None] | None = None
    """For a table, returns those of its rows that the run's other tables imply, if any."""
