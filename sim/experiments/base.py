"""The short table of a study as text, apart from how a terminal lays it out."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import polars as pl


@dataclass(frozen=True, slots=True)
class ShortTable:
    """A title, column heads, rows of text. The first two columns are names."""

    title: str
    heads: tuple[str, ...]
    rows: Sequence[tuple[str, ...]]


def short_table(
    title: str, data: pl.DataFrame, columns: Mapping[str, Callable[[dict[str, Any]], str]]
) -> ShortTable:
    """Return a row for each row of `data`; `columns`: by head, how a row's text is made."""
    rows = [tuple(text(row) for text in columns.values()) for row in data.to_dicts()]
    return ShortTable(title, tuple(columns), rows)
