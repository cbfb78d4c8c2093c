"""The class of the frames of results: a Polars frame that can leave out its empty columns."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import wraps
from typing import Any

import polars as pl

from sim.extras import require


def _supplying(method: Callable[..., Any]) -> Any:
    """Return a method of frames that also finds the columns that are left out."""

    @wraps(method)
    def call(frame: ResultFrame, /, *given: Any, **named: Any) -> Any:
        # A generator of expressions may be needed twice.
        given = tuple(list(each) if isinstance(each, Iterator) else each for each in given)
        try:
            found = method(frame, *given, **named)
        except pl.exceptions.ColumnNotFoundError:
            if not frame._left_out:
                raise
            found = method(frame._whole(), *given, **named)
        return ResultFrame.of(found, frame._left_out) if isinstance(found, pl.DataFrame) else found

    return call


class _NamedRow(dict[str, Any]):
    """A row by column name, which has None for the columns that its frame leaves out."""

    left_out: Mapping[str, pl.DataType]

    def __missing__(self, name: str) -> None:
        if name not in self.left_out:
            raise KeyError(name)


class ResultFrame(pl.DataFrame):
    """A Polars frame. A column that it leaves out is null for an operation that names it."""

    _left_out: Mapping[str, pl.DataType] = {}

    @classmethod
    def of(
        cls, frame: pl.DataFrame, left_out: Mapping[str, pl.DataType] | None = None
    ) -> ResultFrame:
        """Return a frame with the same data. `left_out` has the types of its absent columns."""
        made = cls(frame)
        made._left_out = left_out or {}
        return made

    @classmethod
    def without_empty(cls, frame: pl.DataFrame) -> ResultFrame:
        """Return a frame without the columns that are null in all of its rows."""
        empty = {each.name: each.dtype for each in frame if 0 < each.null_count() == len(each)}
        return cls.of(frame.drop(*empty), empty)

    def _whole(self) -> pl.DataFrame:
        """Return the frame with the omitted columns added as nulls."""
        absent = {name: kind for name, kind in self._left_out.items() if name not in self}
        nulls = {name: pl.lit(None, kind) for name, kind in absent.items()}
        return pl.DataFrame(self).with_columns(**nulls)

    drop = _supplying(pl.DataFrame.drop)
    drop_nulls = _supplying(pl.DataFrame.drop_nulls)
    filter = _supplying(pl.DataFrame.filter)
    get_column = _supplying(pl.DataFrame.get_column)
    pivot = _supplying(pl.DataFrame.pivot)
    rename = _supplying(pl.DataFrame.rename)
    select = _supplying(pl.DataFrame.select)
    sort = _supplying(pl.DataFrame.sort)
    with_columns = _supplying(pl.DataFrame.with_columns)
    __getitem__ = _supplying(pl.DataFrame.__getitem__)

    def row(self, *given: Any, **named: Any) -> Any:
        """Return one row, as a tuple or with `named=True` as a dict."""
        found = super().row(*given, **named)
        if isinstance(found, dict):
            found = _NamedRow(found)
            found.left_out = self._left_out
        return found

    def group_by(self, *by: Any, **named: Any) -> Any:
        """Start a grouping. It has all columns, because its aggregates are named only later."""
        return self._whole().group_by(*by, **named)

    def to_pandas(self, **options: Any) -> Any:
        """Return a pandas frame. Raises ModuleNotFoundError without pandas and PyArrow."""
        require("to_pandas()", "pandas", "pyarrow")
        return super().to_pandas(**options)
