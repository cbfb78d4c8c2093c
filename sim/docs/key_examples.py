"""An example for every scenario key, put together from the values in `key_examples.toml`."""

from __future__ import annotations

import json
import re
import tomllib
from decimal import Decimal
from functools import cache
from pathlib import Path
from typing import Any

from sim.docs.keys import OWN, DocumentedKey, Schema, item_schema

_WIDTH = 76


@cache
def _example_values() -> dict[str, dict[str, Any]]:
    text = Path(__file__).with_suffix(".toml").read_text("utf-8")
    return tomllib.loads(text, parse_float=Decimal)


def base() -> dict[str, Any]:
    """Return the scenario that every example extends."""
    return _example_values()["base"]


def _look_up(table: str, key: DocumentedKey, shortest: int = 1) -> Any:
    """Return a table's entry for the longest suffix of a key's path, or None if it has none."""
    steps = ["", *key.path.split(".")]
    ends = (".".join(steps[first:]) for first in range(len(steps) - shortest + 1))
    return next(
        (_example_values()[table][end] for end in ends if end in _example_values()[table]), None
    )


def value_of(key: DocumentedKey) -> Any:
    """Return a value for a key: the stated one, else its default, else the simplest that fits."""
    has_default = key.default not in (None, [], {})
    if key.is_kind:
        return _map(key, key.schema)
    stated = _look_up("values", key, 2 if has_default else 1)
    if stated is not None:
        return stated
    if key.children:
        first = next(iter(key.children.values()))
        return _around(first, value_of(first))
    return key.default if has_default else _simplest_value(key.schema)


def _simplest_value(schema: Schema) -> Any:
    """Return a placeholder for a JSON Schema, such as its first example, constant or minimum."""
    if schema.get("type") == "array" and (inner := item_schema(schema)):
        return [_simplest_value(inner)]
    for listed in ("examples", "enum"):
        if listed in schema:
            return schema[listed][0]
    return schema.get("const", schema.get("minimum", schema.get("type") == "boolean" or "example"))


def _map(key: DocumentedKey, schema: Schema) -> dict[str, Any]:
    """Return the keys that a map needs beyond those of the base scenario."""
    if key.parent is None:
        return {}
    given = base().get(key.path, ())
    needed = {"kind": key.name} if key.is_kind and key.name != OWN else {}
    for name, child in key.children.items():
        if name in schema["properties"] and child.is_required and name not in given:
            needed[name] = value_of(child)
    return needed | (_look_up("inside", key) or {})


def _around(key: DocumentedKey, value: Any) -> Any:
    """Return the value of a key's parent in which the key has `value`."""
    parent = key.parent
    assert parent is not None
    if key.owner is not None:
        whole = _map(parent, key.owner) | (_look_up("beside", key) or {}) | {key.name: value}
        value = {name: each for name, each in whole.items() if each != ""}
    if parent.schema.get("type") == "array":
        others = (_look_up("values", parent) or ())[1:]
        return [value, *(each for each in others if not key.is_kind or each["kind"] != key.name)]
    if parent.parent and not parent.is_kind and parent.schema.get("type") == "object":
        return {next(iter(_look_up("values", parent) or ["example"])): value}
    return value


def example_of(key: DocumentedKey) -> dict[str, Any]:
    """Return the part of a scenario that sets a key, with the other settings that it depends on."""
    value = value_of(key)
    needs = dict[str, Any]()
    while key.parent is not None:
        for part in _look_up("needs", key) or ():
            needs = merged(needs, _example_values()["parts"][part])
        value = _around(key, value)
        key = key.parent
    return merged(needs, value)


def merged(parent: dict[str, Any], child: dict[str, Any]) -> dict[str, Any]:
    """Return `parent` completed by `child`: maps merge, and all other values replace."""
    # A file of validators replaces their count and placement, as it does under `extends`.
    replaced = ("count", "placement") if "file" in child else ()
    both = {name: value for name, value in parent.items() if name not in replaced} | child
    for name, value in child.items():
        if isinstance(value, dict) and isinstance(parent.get(name), dict) and "kind" not in value:
            both[name] = merged(parent[name], value)
    return both


def inline(value: Any) -> str:
    """Return a value as YAML on one line."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{name}: {inline(item)}" for name, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(inline, value)) + "]"
    if isinstance(value, str):
        return json.dumps(value) if re.search(r"[,\[\]{}#]|: ", value) else value
    return str(value).lower()


def as_yaml(value: Any, indent: int = 0) -> str:
    """Return a map or a list as indented YAML in which short values stay on one line."""
    lines = []
    is_map = isinstance(value, dict)
    for name, item in value.items() if is_map else enumerate(value):
        label = " " * indent + (f"{name}:" if is_map else "-")
        is_section = indent == 0 or (is_map and isinstance(item, dict) and "}}" in inline(item))
        fits = len(f"{label} {inline(item)}") <= _WIDTH and not is_section
        if fits or not item or not isinstance(item, dict | list):
            lines.append(f"{label} {inline(item)}")
        elif is_map:
            lines += [label, as_yaml(item, indent + 2)]
        else:
            lines.append(f"{label} {as_yaml(item, indent + 2).lstrip()}")
    return "\n".join(lines)
