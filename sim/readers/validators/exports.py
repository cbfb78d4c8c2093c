"""Finds out which format of `exports.toml` a JSON file has, and where its validators are."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, lru_cache
from pathlib import Path
from typing import Any

from sim.readers.table.json import Recognised, json_cell
from sim.readers.table.json_lists import PLUS, Objects, join_lists, under, unwrap_response
from sim.readers.validators.genesis import CHANGES, DECODERS
from sim.settings.spellings import folded

_EXAMINED = 20_000
"""The format is judged by so many rows, which is more than any chain lists."""
_MOST_RESOURCES = 300
"""A longer list is taken to hold validators, and is not searched for further lists."""
_folded = lru_cache(maxsize=1 << 10)(folded)


@dataclass(frozen=True, slots=True)
class ChainExport:
    """One entry of `exports.toml`, which explains the fields."""

    name: str
    source: str
    lists: Sequence[str] = ()
    decoder: str = ""
    columns: Mapping[str, str] = field(default_factory=dict)
    identity: str = ""
    weight: Sequence[str] = ()
    stake: str = ""
    voting: Mapping[str, str] = field(default_factory=dict)
    status: str = ""
    earliest: str = ""
    past_since: int = 0
    all_seated: bool = False
    changes: str = ""
    remark: str = ""

    @property
    def sums(self) -> list[list[str]]:
        """The columns of each sum that may be the weight, best first."""
        return [each.split(PLUS) for each in self.weight]


@cache
def chain_exports() -> dict[str, ChainExport]:
    """Return the known formats by their keys, in the order in which they are tried."""
    text = Path(__file__).with_name("exports.toml").read_text(encoding="utf-8")
    return {key: ChainExport(**entry) for key, entry in tomllib.loads(text).items()}


def recognise(value: Any) -> Recognised | None:
    """Return the key of the format that a JSON value has, with its validators. Raises TextError."""
    for key, export in chain_exports().items():
        if rows := DECODERS[export.decoder](value) if export.decoder else _find_rows(export, value):
            return Recognised(key, rows, CHANGES[export.changes](value) if export.changes else ())
    return None


def _find_rows(export: ChainExport, value: Any) -> Objects:
    """Return the validators if a value has a format, or else nothing."""
    for lists in _candidates(export, value):
        rows = join_lists(lists)
        # Several lists under the expected keys are proof enough.
        if sum(map(bool, lists.values())) > 1 or _has_columns(export, rows[:_EXAMINED]):
            return rows
    return []


def _candidates(export: ChainExport, value: Any) -> Iterator[dict[str, Objects]]:
    """Yield the lists that may hold the validators, by their keys."""
    bare = unwrap_response(value)
    if isinstance(bare, list):
        yield {"": _objects(bare)}
    for sheet in export.lists:
        yield {path: _objects(under(_holder(value, path), path)) for path in sheet.split(PLUS)}


def _holder(value: Any, path: str) -> Any:
    """Return a value, or its only item with a path, such as one of an account's resources."""
    if not isinstance(value, list):
        return value
    items = [item for item in value if len(value) <= _MOST_RESOURCES and under(item, path)]
    return items[0] if len(items) == 1 else None


def _objects(value: Any) -> Objects:
    is_objects = isinstance(value, list) and all(isinstance(item, dict) for item in value)
    return value if is_objects else []


def _has_columns(export: ChainExport, rows: Objects) -> bool:
    for column, pattern in export.columns.items():
        if not any(re.fullmatch(pattern, json_cell(cell)) for cell in _cells(rows, column)):
            return False
    return not export.sums or any(_cells(rows, parts[0]) for parts in export.sums)


def _cells(items: list[Any], column: str) -> list[Any]:
    """Return the values that some objects have under a path such as `config.validator_index`."""
    for name in map(_folded, column.split(".")):
        pairs = (pair for item in items if isinstance(item, dict) for pair in item.items())
        items = [value for key, value in pairs if _folded(key) == name]
    return items
