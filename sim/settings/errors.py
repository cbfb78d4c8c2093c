"""Errors in a scenario, each printed as `file:line:column: message`, and in a stored result."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TypeAlias

from sim.escapes import printable

Path: TypeAlias = tuple[str | int, ...]
"""The keys and indices that lead to a value in a scenario."""
Finding: TypeAlias = tuple[Path, str]
"""The path of a value, and what is wrong with it."""


class RunError(Exception):
    """A run directory cannot be used. The message says why."""


class Key(str):
    """Marks the last step of a path as meaning the key itself, not the value under it."""

    __slots__ = ()


@dataclass(frozen=True, slots=True, order=True)
class ScenarioError:
    """One error and its place. `line` and `column` count from 1.

    For an override, `file` is `--set` and `line` says which override it is. A value that was given
    in Python has no place: its `line` is 0.
    """

    file: str
    line: int
    column: int
    message: str

    def rank(self) -> tuple[str, int, int, bool, str]:
        """Return a key that sorts by place, then by the places that the message names.

        Row 6 comes before row 10, and the count of errors that are not listed comes last.
        """
        is_count = self.message.endswith(" more errors")
        padded = re.sub("[0-9]+", lambda digits: digits[0].zfill(9), self.message)
        return self.file, self.line, self.column, is_count, padded

    def __str__(self) -> str:
        place = f"{self.file}:{self.line}:{self.column}: " if self.line else ""
        return printable(place + self.message)


class ScenarioErrors(ValueError):
    """All errors of a scenario, ordered by file and by place."""

    def __init__(self, errors: list[ScenarioError]) -> None:
        self.errors = tuple(dict.fromkeys(errors))
        super().__init__("\n".join(str(error) for error in self.errors))

    def __reduce__(self) -> tuple[type[ScenarioErrors], tuple[list[ScenarioError]]]:
        return type(self), (list(self.errors),)
