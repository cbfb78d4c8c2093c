"""Check rows against the table definitions, and turn them into frames.

Checked rows stay NumPy arrays until many have accumulated, because each call to Polars costs as
much as a thousand values and lets another thread take the GIL.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias

import numpy as np
import polars as pl
from numpy.typing import NDArray

from sim.record.tables.definitions import Column, TableDefinition

Vocabularies: TypeAlias = Mapping[str, Sequence[str]]


class RecordError(ValueError):
    """Rows that do not fit the column dictionary."""


class CheckedColumn(NamedTuple):
    """A column of integers or, if there are `words`, of indices into these strings."""

    values: NDArray[Any]
    words: Sequence[str] = ()


Chunk: TypeAlias = list[CheckedColumn]
"""Rows of one table, by column in stored order."""


def chunk_of(
    table: TableDefinition, columns: Mapping[str, Any], vocabularies: Vocabularies
) -> Chunk:
    """Check and copy some rows. A scalar int or str stands for a whole column.

    `columns` must have exactly the table's names. Integers are given as lists or integer arrays,
    ids as 32 bytes or 64 hex digits, and labels as strings or as integer codes of their vocabulary.
    Raises RecordError.
    """
    if columns.keys() != set(table.names):
        missing = [name for name in table.names if name not in columns]
        unknown = [name for name in columns if name not in table.names]
        raise RecordError(f"table {table.name!r}: missing {missing}, unknown {unknown}")
    lengths = {n: len(v) for n, v in columns.items() if not isinstance(v, int | str)}
    if len(set(lengths.values())) != 1:
        raise RecordError(f"table {table.name!r}: expected columns of equal length, not {lengths}")
    length = next(iter(lengths.values()))
    chunk = []
    for column in table.columns:
        values = columns[column.name]
        if isinstance(values, int | str):
            one, words = _check_column(table, column, [values], vocabularies)
            chunk.append(CheckedColumn(one.repeat(length), words))
        else:
            chunk.append(_check_column(table, column, values, vocabularies))
    return chunk


def stack(table: TableDefinition, chunks: Sequence[Chunk]) -> pl.DataFrame:
    """Return the rows of one chunk or more as a frame."""
    return pl.DataFrame(list(map(_join_pieces, table.columns, zip(*chunks, strict=True))))


def frame_of(
    table: TableDefinition, columns: Mapping[str, Any], vocabularies: Vocabularies
) -> pl.DataFrame:
    """Check rows with `chunk_of`, and return them as a frame."""
    return stack(table, [chunk_of(table, columns, vocabularies)])


def _join_pieces(column: Column, pieces: Sequence[CheckedColumn]) -> pl.Series:
    """Concatenate a column's validated pieces into one series, decoding dictionary codes."""
    values = np.concatenate([piece.values for piece in pieces])
    if column.dtype in ("int", "uint"):
        return pl.Series(column.name, values)
    words: list[str] = []
    row = 0
    for piece in pieces:
        values[row : row + len(piece.values)] += len(words)
        row += len(piece.values)
        words += piece.words
    return pl.Series(column.name, words, dtype=column.storage)[values]


def _check_column(
    table: TableDefinition, column: Column, values: Any, vocabularies: Vocabularies
) -> CheckedColumn:
    """Validate a column's values and encode them for its type. Raises RecordError."""
    if column.dtype in ("int", "uint"):
        return CheckedColumn(_check_integers(table, column, values))
    if column.dtype == "id":
        if not set(map(type, values)) <= {bytes}:
            values = [_check_id(table, column, value) for value in values]
        codes, ids = _dictionary_encode(values)
        return CheckedColumn(codes, [_check_id(table, column, value) for value in ids])
    return _check_texts(table, column, values, vocabularies)


def _dictionary_encode(values: Sequence[Any]) -> CheckedColumn:
    """Return the distinct values, and the index of each value among them."""
    distinct = list(dict.fromkeys(values))
    places = dict(zip(distinct, range(len(distinct)), strict=True))
    codes = np.fromiter(map(places.__getitem__, values), np.uint32, len(values))
    return CheckedColumn(codes, distinct)


def _error_in(table: TableDefinition, column: Column, problem: str) -> RecordError:
    return RecordError(f"table {table.name!r}, column {column.name!r}: {problem}")


def _check_integers(table: TableDefinition, column: Column, values: Any) -> NDArray[Any]:
    """Return the values as a new 64-bit array. Raises RecordError if one does not fit it."""
    wanted = np.int64 if column.dtype == "int" else np.uint64
    if isinstance(values, np.ndarray):
        array = values
        if array.dtype.kind not in "iu" or array.ndim != 1:
            raise _error_in(table, column, f"expected a flat integer array, not {array.dtype}")
        if array.size and not np.can_cast(array.dtype, wanted):
            least = int(array.min())
            most = int(array.max())
            limits = np.iinfo(wanted)
            if least < limits.min or most > limits.max:
                raise _error_in(table, column, f"{least} to {most} do not fit {limits.dtype}")
        return array.astype(wanted)
    for value in () if set(map(type, values)) == {int} else values:
        if type(value) is not int and not isinstance(value, np.integer):
            raise _error_in(table, column, f"expected an integer, not {value!r}")
    try:
        return np.array(values, dtype=wanted)
    except OverflowError:
        worst = max(values, key=abs)
        raise _error_in(table, column, f"{worst} does not fit {np.dtype(wanted)}") from None


def _check_id(table: TableDefinition, column: Column, value: Any) -> str:
    """Return a 32-byte id as hex text. Raises RecordError for another type or length."""
    text = value.hex() if isinstance(value, bytes) else value
    if not isinstance(text, str) or len(text) != 64:
        raise _error_in(table, column, f"expected 32 bytes or 64 hex digits, not {value!r}")
    return text


def _check_texts(
    table: TableDefinition, column: Column, values: Any, vocabularies: Vocabularies
) -> CheckedColumn:
    """Validate strings or vocabulary codes, and dictionary-encode them. Raises RecordError."""
    words: Sequence[str] = column.values or vocabularies.get(column.vocabulary, ())
    if isinstance(values, np.ndarray) and values.dtype.kind in "iu":
        if not words:
            raise _error_in(table, column, "integer codes need a vocabulary, and there is none")
        if values.size and not 0 <= int(values.min()) <= int(values.max()) < len(words):
            problem = f"codes {values.min()} to {values.max()} outside 0 to {len(words) - 1}"
            raise _error_in(table, column, problem)
        return CheckedColumn(values.astype(np.uint32), words)
    if set(map(type, values)) == {str} and (not column.values or set(values) <= set(words)):
        return _dictionary_encode(values)
    out = []
    for value in values:
        word = value
        if type(value) is int and words and 0 <= value < len(words):
            word = words[value]
        if not isinstance(word, str):
            raise _error_in(table, column, f"expected a string, not {value!r}")
        if column.values and word not in column.values:
            raise _error_in(table, column, f"expected one of {list(column.values)}, not {value!r}")
        out.append(word)
    return _dictionary_encode(out)
