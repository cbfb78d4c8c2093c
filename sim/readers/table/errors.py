"""Collect the errors of a table, so that all of them are reported at once."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from sim.inputs.errors import MAX_ERRORS, TableErrors, error_at
from sim.inputs.source import TableFile
from sim.readers.table.grid import Locator
from sim.settings.errors import ScenarioError
from sim.text import TextError


class ErrorList:
    """The errors found in one table so far. Line 0 stands for the whole file."""

    def __init__(
        self, source: TableFile, *, has_lines: bool, locate: Locator | None = None
    ) -> None:
        self._source = source
        self._has_lines = has_lines
        self._locate = locate
        self._noted: dict[tuple[int, int, str], None] = {}
        self.unlisted = 0
        """The number of bad cells that were only counted."""

    def note(self, line: int, column: int, message: str) -> None:
        """Add an error, unless it was noted before."""
        self._noted[line, column, message] = None

    def first(self) -> list[ScenarioError]:
        """Return the first errors in the order of their lines, and how many more there are."""
        errors = [self._error_at(*noted) for noted in sorted(self._noted)[:MAX_ERRORS]]
        more = len(self._noted) - len(errors) + self.unlisted
        if more > 0:
            errors.append(error_at(self._source, 0, 0, f"and {more:,} more errors"))
        return errors

    def __len__(self) -> int:
        return len(self._noted)

    def _error_at(self, line: int, column: int, message: str) -> ScenarioError:
        if self._has_lines or not line:
            return error_at(self._source, line, column, message)
        if self._locate:
            return error_at(self._source, *self._locate(line), message)
        return error_at(self._source, 0, 0, f"row {line}, {message}")


@contextmanager
def text_errors(source: TableFile) -> Iterator[None]:
    """Turn a TextError into the TableErrors of a file."""
    try:
        yield
    except TextError as error:
        flaws = [error_at(source, flaw.line, flaw.column, flaw.message) for flaw in error.flaws]
        raise TableErrors(flaws) from None
