"""Migrate the `scenario.yaml` of a run or a search. The loader calls this before it checks one."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from pathlib import Path

from sim.settings.document import NullValue, YamlNode, read_document

_OLD_KEY, _NEW_KEY = "small_stakes_last", "members_first"


def migrate_scenario(root: YamlNode) -> None:
    """Rewrite the tree of a stored scenario in today's keys, also in the axes of its sweep."""
    for node in _maps(root):
        assert isinstance(node.content, dict)
        for key in [key for key in node.content if key.rpartition(".")[2] == _OLD_KEY]:
            name = key.removesuffix(_OLD_KEY) + _NEW_KEY
            node.content[name] = node.content.pop(key)
            node.keys[name] = node.keys.pop(key)


def digest_as_written(file: Path) -> str | None:
    """Return the digest that the writer of a stored scenario gave it, whatever has changed since.

    That is `Scenario.digest` of the values in the file, before any migration or default. It is
    None if the file holds no settings.
    """
    root = read_document(file.read_text(encoding="utf-8", errors="replace"), str(file), [])
    if root is None or not isinstance(root.content, dict):
        return None
    root.content.pop("defaulted", None)
    for node in _maps(root):
        assert isinstance(node.content, dict)
        for value in node.content.values():
            value.content = None if isinstance(value.content, NullValue) else value.content
    text = json.dumps(root.plain(), separators=(",", ":"), default=str)
    return hashlib.sha256(text.encode()).hexdigest()


def _maps(node: YamlNode) -> Iterator[YamlNode]:
    if isinstance(node.content, dict):
        yield node
    if isinstance(node.content, dict | list):
        for inner in node.content.values() if isinstance(node.content, dict) else node.content:
            yield from _maps(inner)
