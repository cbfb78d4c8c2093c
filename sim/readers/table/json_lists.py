"""Finds lists in a JSON value by their keys, also inside other lists, and joins them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, TypeAlias

from sim.readers.table.grid import refuse

Objects: TypeAlias = list[dict[str, Any]]
_Place: TypeAlias = tuple[str, Any, dict[str, Any]]
"""A key, its list or object, and the single values of the items around it."""

PLUS = " + "
"""Stands between lists that are joined, and between columns that are added."""
_WRAPPERS = ("result", "Result", "data")
_OUTERMOST = "item"
"""What the columns call a list that has no key."""


def select_sheet(value: Any, sheet: str) -> Any:
    """Return what `sheet` names: a key, a path of keys, or a sum of lists. Raises TextError."""
    if found := under(value, sheet) or _inside_lists(value, sheet):
        return found
    if PLUS not in sheet:
        refuse(f"`sheet` refers to `{sheet}`, but no list or object has that key")
    lists = {}
    for path in sheet.split(PLUS):
        found = under(value, path) or _inside_lists(value, path)
        if not found and outermost(value, path.rpartition(".")[2], may_be_empty=True) == []:
            found = []
        elif not (found and isinstance(found, list) and all(isinstance(it, dict) for it in found)):
            refuse(f"`sheet` refers to `{path}`, but no list of objects has that key")
        lists[path] = found
    return join_lists(lists)


def join_lists(lists: Mapping[str, Objects]) -> Objects:
    """Return the rows of some lists. A flag for each list but the first marks the rows from it."""
    filled = {path.rpartition(".")[2]: rows for path, rows in lists.items() if rows}
    if len(filled) < sum(map(bool, lists.values())):
        # The lists differ only in the keys around them.
        filled = {path: rows for path, rows in lists.items() if rows}
    flagged = list(filled)[1:]
    return [
        row | {flag: flag == key for flag in flagged} if flagged else row
        for key, rows in filled.items()
        for row in rows
    ]


def lists_like(value: Any, rows: Any) -> dict[str, int]:
    """Return the keys and lengths of the other lists whose objects have the keys of `rows`."""
    if not (isinstance(rows, list) and isinstance(rows[0], dict)):
        return {}
    found = {}
    level = [value]
    while level := [each for each in level if isinstance(each, dict)]:
        for key, other in (pair for each in level for pair in each.items()):
            first = other[0] if isinstance(other, list) and other and other is not rows else None
            if isinstance(first, dict) and first.keys() == rows[0].keys():
                found[key] = len(other)
        level = [inner for each in level for inner in each.values()]
    return found


def unwrap_response(value: Any) -> Any:
    """Return the list that is the `result` or the `data` of an answer, or else the whole value."""
    inner = value
    while isinstance(inner, dict):
        inner = next((inner[key] for key in _WRAPPERS if key in inner), None)
    return inner if isinstance(inner, list) and inner else value


def under(value: Any, path: str) -> Any:
    """Return the outermost list or object under a key that is not empty, or None.

    A path such as `eras.weights` may also lead into the items of a list.
    """
    if found := outermost(value, path):
        return found
    first, _, rest = path.partition(".")
    outer = outermost(value, first) if rest else None
    return outer and (under(outer, rest) or _inside_lists({first: outer}, rest) or None)


def rows_under(value: Any, paths: Sequence[str]) -> int | None:
    """Return the number of rows under some paths, or None if not even an empty list is there."""
    if not isinstance(value, dict):
        return None
    rows = sum(len(under(value, path) or _inside_lists(value, path)) for path in paths)
    keys = (path.rpartition(".")[2] for path in paths)
    is_empty = any(outermost(value, key, may_be_empty=True) == [] for key in keys)
    return rows if rows or is_empty else None


def outermost(value: Any, key: str, *, may_be_empty: bool = False) -> Any:
    """Return the outermost list or object under a key, without looking into lists, or None."""
    level = [value]
    while level := [each for each in level if isinstance(each, dict)]:
        for each in level:
            if isinstance(each.get(key), list | dict) and (each[key] or may_be_empty):
                return each[key]
        level = [inner for each in level for inner in each.values()]
    return None


def _inside_lists(value: Any, key: str) -> Objects:
    """Return the rows of all the outermost lists under a key, wherever they are.

    Each row also gets the single values of the items around it, under the keys of their lists.
    """
    level: list[_Place] = [(_OUTERMOST, value, {})]
    while level:
        deeper: list[_Place] = []
        found: Objects = []
        for name, each, around in level:
            if isinstance(each, list):
                items = (item for item in each if isinstance(item, dict))
                deeper += [(name, it, around | {name: _single_values(it)}) for it in items]
            elif isinstance(listed := _at_path(each, key), list):
                rows = (row for row in listed if isinstance(row, dict))
                found += [row | {k: it for k, it in around.items() if k not in row} for row in rows]
            else:
                deeper += [(k, it, around) for k, it in each.items() if isinstance(it, list | dict)]
        if found:
            return found
        level = deeper
    return []


def _at_path(item: dict[str, Any], path: str) -> Any:
    """Return the value of a key, or of a path such as `result.validators`, or None."""
    first, _, rest = path.partition(".")
    if path not in item and isinstance(item.get(first), dict):
        return _at_path(item[first], rest)
    return item.get(path)


def _single_values(item: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in item.items() if not isinstance(value, list | dict)}
