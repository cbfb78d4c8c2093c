"""Canonical form: packed and plain sorting agree with a plain Python twin."""

from __future__ import annotations

from itertools import pairwise
from random import Random
from typing import Any
from unittest import mock

import polars as pl
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.record.tables import digests as module
from sim.record.tables.definitions import TABLES, TableDefinition
from sim.record.tables.digests import TableHash, canonical, canonical_rows, digest_rows

WORDS = st.text("aäz\U0001d537", max_size=2)
SMALL = st.integers(-3, 3)
WIDE = st.integers(-(2**63), 2**63 - 1)


def values_of(table: TableDefinition, integers: st.SearchStrategy[int]) -> st.SearchStrategy[Any]:
    by_dtype = {
        "int": integers,
        "uint": st.integers(0, 2**64 - 1),
        "id": st.sampled_from(["0" * 64, "ab" * 32, "ff" * 32]),
        "label": WORDS,
    }
    columns = []
    for column in table.columns:
        if column.merge != "key":
            columns.append(SMALL)
        elif column.values:
            columns.append(st.sampled_from(column.values))
        else:
            columns.append(by_dtype[column.dtype])
    return st.lists(st.tuples(*columns), max_size=25)


def twin(table: TableDefinition, rows: list[tuple[Any, ...]]) -> list[tuple[Any, ...]]:
    """Canonical form the slow way: a dict of keys, then a sort by codes."""

    def codes(row: tuple[Any, ...]) -> tuple[Any, ...]:
        return tuple(
            c.values.index(v) if c.values else v for c, v in zip(table.columns, row, strict=True)
        )

    if not table.additive:
        return sorted(rows, key=codes)
    reduce = {"sum": lambda a, b: a + b, "min": min, "max": max}
    merged: dict[tuple[Any, ...], tuple[Any, ...]] = {}
    for row in rows:
        key = tuple(v for c, v in zip(table.columns, row, strict=True) if c.merge == "key")
        known = merged.get(key)
        if known is not None:
            row = tuple(
                old if c.merge == "key" else reduce[c.merge](old, new)
                for c, old, new in zip(table.columns, known, row, strict=True)
            )
        merged[key] = row
    return sorted(merged.values(), key=codes)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["rounds", "stations", "traffic", "forks", "samples", "levels"])
@pytest.mark.parametrize("integers", [SMALL, WIDE], ids=["small", "wide"])
@settings(max_examples=25, deadline=None)
@given(data=st.data())
def test_canonical_form_equals_its_twin(
    name: str, integers: st.SearchStrategy[int], data: st.DataObject
) -> None:
    table = TABLES[name]
    rows = data.draw(values_of(table, integers))
    frame = pl.LazyFrame(rows, schema=table.schema, orient="row")
    digests = set()
    for small_rows in (0, module.SMALL_ROWS):
        with mock.patch.object(module, "SMALL_ROWS", small_rows):
            found = canonical(table, frame)
            digests.add(digest_rows(table, frame))
        assert dict(found.schema) == table.schema
        assert found.rows() == twin(table, rows)
    assert len(digests) == 1
    assert list(map(tuple, canonical_rows(table, rows))) == twin(table, rows)


@pytest.mark.parametrize("name", sorted(TABLES))
def test_every_way_of_sorting_a_table_equals_the_twin(name: str) -> None:
    table = TABLES[name]
    choices = {"int": [-(2**63), -1, 2**62], "uint": [0, 2**63], "label": ["", "z", "ä"]}
    choices["id"] = ["0" * 64, "ab" * 32]
    chance = Random(name)
    columns = [
        range(-3, 4) if c.merge != "key" else c.values or choices[c.dtype] for c in table.columns
    ]
    rows = [
        tuple(
            0 if c.wall else chance.choice(v) for c, v in zip(table.columns, columns, strict=True)
        )
        for _ in range(20)
    ] * 2
    frame = pl.DataFrame(rows, schema=table.schema, orient="row")
    expected = twin(table, rows)
    assert list(map(tuple, canonical_rows(table, rows))) == expected
    assert canonical(table, frame).rows() == expected
    with mock.patch.object(module, "SMALL_ROWS", 0):
        assert canonical(table, frame).rows() == expected
    assert frame.rows() == rows


def test_one_column_may_take_all_bits_of_the_key(monkeypatch: pytest.MonkeyPatch) -> None:
    """A factor of 2**63 for the columns before it would be wider than the key."""
    monkeypatch.setattr(module, "SMALL_ROWS", 0)
    table = TABLES["rounds"]
    rows = [(0, time_ns, "certificate", 0, 0, 0) for time_ns in (0, 2**62)]
    frame = pl.LazyFrame(rows[::-1], schema=table.schema, orient="row")
    assert canonical(table, frame).rows() == rows


@settings(max_examples=50, deadline=None)
@given(words=st.lists(WORDS, min_size=1, max_size=12), cuts=st.lists(st.integers(0, 12)))
def test_a_table_may_be_hashed_in_pieces(words: list[str], cuts: list[int]) -> None:
    table = TABLES["levels"]
    rows = [(0, 0, 0, 0, word) for word in sorted(words)]
    frame = pl.DataFrame(rows, schema=table.schema, orient="row")
    hasher = TableHash(table)
    edges = sorted({0, len(rows), *(cut for cut in cuts if cut < len(rows))})
    for low, high in pairwise(edges):
        hasher.update(frame[low:high])
    assert hasher.result() == digest_rows(table, frame.lazy())
