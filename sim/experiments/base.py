"""The summary table of an experiment as plain text, without any terminal layout."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import polars as pl


@dataclass(frozen=True, slots=True)
class ShortTable:
    """A title, column headings and rows of text. The first two columns hold names."""

    title: str
    heads: tuple[str, ...]
    rows: Sequence[tuple[str, ...]]


def short_table(
    title: str, data: pl.DataFrame, columns: Mapping[str, Callable[[dict[str, Any]], str]]
) -> ShortTable:
    """Format each row of `data`. `columns` maps a heading to the function that writes it."""
    rows = [tuple(text(row) for text in columns.values()) for row in data.to_dicts()]
    return ShortTable(title, tuple(columns), rows)
