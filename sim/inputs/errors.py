"""The errors of a data file."""

from __future__ import annotations

from collections.abc import Sequence

from sim.inputs.source import TableFile
from sim.settings.errors import ScenarioError, ScenarioErrors

MAX_ERRORS = 20
"""The most bad cells that are listed one by one."""


class TableErrors(ScenarioErrors):
    """All errors of a table. The column of an error counts cells, not characters."""


def error_at(source: TableFile, line: int, column: int, message: str) -> ScenarioError:
    """Return an error at a cell of a table, or in the whole file if `line` is 0."""
    file = str(source.file)
    return ScenarioError(file, line, column, message if line else f"{file}: {message}")


def some(texts: Sequence[str]) -> str:
    """Return the first three of some texts, and how many more there are."""
    return ", ".join(texts[:3]) + (f" and {len(texts) - 3:,} more" if len(texts) > 3 else "")
