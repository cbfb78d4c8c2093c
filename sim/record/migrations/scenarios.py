"""Migrate the scenarios in the folder of a run or a search, before the loader checks them."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, TypeAlias

from sim.record.migrations.defaults import earlier_defaults, earlier_rotation, with_value
from sim.scenario.loading.run_folders import manifest_of
from sim.settings.document import NullValue, YamlNode, read_document
from sim.settings.input_files import copy_name, has_digest
from sim.settings.user_code.own import COPIES
from sim.settings.values import tree_of

_OLD_KEY, _NEW_KEY = "small_stakes_last", "members_first"
_Restore: TypeAlias = Callable[[Mapping[str, Any]], dict[str, Any]]
_EARLIER_FORMATS: dict[str, _Restore] = {
    "creto-sim/1": earlier_defaults,
    "creto-sim/2": earlier_defaults,
    "creto-sim/3": earlier_rotation,
}
"""For each format, the function that lists the values which keep a scenario's meaning."""
_ALWAYS_WRITTEN = {"schema", "name", "title", "question", "seed", "replicates", "duration"} | {
    *("record", "network", "validators", "consensus", "weights", "quorum", "ledger", "operations"),
    *("crypto", "faults", "adversaries", "expect"),
}
"""The keys of every stored scenario. They tell it from a user's file of the same name."""
_FOUND = re.compile(r"(attack|rules-\d+|fitted|best(-\w+)?)\.yaml")
_OFF_IF_NULL = ("network.connections", "clients.costs")
_OPENING = ("agents.directory.routing.kind", "clients.rate")
"""Swept keys that can bring other keys into a point. The scenario then takes such a value itself,
so that it has a place for their earlier defaults."""


def migrate_scenario(root: YamlNode) -> None:
    """Give a scenario that an earlier release stored today's keys, and the defaults it ran with."""
    assert isinstance(root.content, dict)
    if not root.content.keys() >= _ALWAYS_WRITTEN:
        return
    for node in _maps(root):
        assert isinstance(node.content, dict)
        for key in [key for key in node.content if key.rpartition(".")[2] == _OLD_KEY]:
            name = key.removesuffix(_OLD_KEY) + _NEW_KEY
            node.content[name] = node.content.pop(key)
            node.keys[name] = node.keys.pop(key)
    if restore := _EARLIER_FORMATS.get(str(root.content["schema"].content)):
        _write_earlier_values(root, restore)


def migrate_finding(root: YamlNode, file: Path) -> None:
    """Give a scenario that a search of an earlier release found its defaults and input files.

    Only a file in the search's folder counts. A copy elsewhere is a user's file.
    """
    assert isinstance(root.content, dict)
    if not (_FOUND.fullmatch(file.name) and file.with_name("search.json").exists()):
        return
    stated = root.content.get("schema")
    is_current = stated is not None and str(stated.content) not in _EARLIER_FORMATS
    if not is_current and (name := earlier_format_in(file.parent)):
        _write_earlier_values(root, _EARLIER_FORMATS[name])
        text = file.with_name("scenario.yaml").read_text(encoding="utf-8", errors="replace")
        if (searched := read_document(text, str(file), [])) is not None:
            _name_copies(root, searched, file.parent / COPIES)


def _name_copies(found: YamlNode, searched: YamlNode, copies: Path, key: str = "") -> None:
    """Let a finding name its input files as the searched scenario does, which selects the copies.

    Earlier findings have the paths of the user's files, which may be gone or read differently.
    """
    mine, theirs = found.content, searched.content
    if isinstance(mine, dict) and isinstance(theirs, dict):
        for name in mine.keys() & theirs.keys():
            _name_copies(mine[name], theirs[name], copies, name)
    elif isinstance(mine, list) and isinstance(theirs, list):
        for pair in zip(mine, theirs, strict=False):
            _name_copies(*pair, copies, key)
    elif key == "file" and isinstance(mine, str) and isinstance(theirs, str):
        is_same = Path(mine).name == Path(theirs).name
        if is_same and (copies / copy_name(theirs)).exists():
            found.content = theirs


def earlier_format_in(folder: Path) -> str | None:
    """Return the format of the scenario in the folder of a result, unless it is today's."""
    file = folder / "scenario.yaml"
    text = file.read_text(encoding="utf-8", errors="replace") if file.is_file() else ""
    return next((name for name in _EARLIER_FORMATS if f"schema: {name}" in text.splitlines()), None)


def _write_earlier_values(root: YamlNode, restore: _Restore) -> None:
    """Write the values that `restore` lists into a tree, and into the values of its sweep."""
    assert isinstance(root.content, dict)
    plain = plain_values(root)
    for path, node in _swept_values(root):
        if path in _OPENING and node.content != "null":
            point = with_value(plain, path, plain_values(node))
            if restore(point).keys() - restore(plain).keys():
                _write(root, path, plain_values(node))
                plain = point
    for key, value in restore(plain).items():
        _write(root, key, value)
    for path, node in _swept_values(root):
        left_out = isinstance(node.content, NullValue) or node.content == "null"
        found = restore(with_value(plain, path, None if left_out else plain_values(node)))
        if left_out and path not in _OFF_IF_NULL:
            found = restore(with_value(plain, path, {})) | found
        for key, value in found.items():
            if key == path and value is not None:
                node.content = tree_of(value, node.place, []).content
            elif key.startswith(f"{path}."):
                node.content = node.content if isinstance(node.content, dict) else {}
                _write(node, key.removeprefix(f"{path}."), value)


def _swept_values(root: YamlNode) -> Iterator[tuple[str, YamlNode]]:
    """Yield each value of a grid or a zip that is not inside a list, with its dotted key."""
    sections: Any = root.content
    design = (sections["sweep"].content if "sweep" in sections else None) or {}
    for kind in ("grid", "zip") if isinstance(design, dict) else ():
        for path, values in design[kind].content.items() if kind in design else ():
            if not any(step.isdecimal() for step in path.split(".")):
                yield from ((path, node) for node in values.content)


def _write(node: YamlNode, key: str, value: Any) -> None:
    assert isinstance(node.content, dict)
    first, _, rest = key.partition(".")
    if rest and first in node.content and isinstance(node.content[first].content, dict):
        _write(node.content[first], rest, value)
    else:
        written: Any = tree_of(with_value({}, key, value), node.place, []).content
        node.content[first] = written[first]


def plain_values(node: YamlNode) -> Any:
    """Return the values of a tree that has not been checked yet, with None for `null`."""
    if isinstance(node.content, dict):
        return {key: plain_values(inner) for key, inner in node.content.items()}
    if isinstance(node.content, list):
        return [plain_values(inner) for inner in node.content]
    return None if isinstance(node.content, NullValue) else node.plain()


def digest_as_written(file: Path) -> str | None:
    """Return the digest that the writer of a stored scenario gave it, whatever has changed since.

    That is `Scenario.digest` of the values in the file, before any migration or default. It is
    None if the file holds no settings. A file that also lists its absent settings does not show
    which of them counted, so the manifest vouches for it by the digest of its bytes.
    """
    manifest = manifest_of(file.parent) or {}
    if earlier_format_in(file.parent) and has_digest(file, manifest.get("scenario_sha256")):
        return str(manifest["scenario"]["digest"])
    root = read_document(file.read_text(encoding="utf-8", errors="replace"), str(file), [])
    if root is None or not isinstance(root.content, dict):
        return None
    root.content.pop("defaulted", None)
    text = json.dumps(plain_values(root), separators=(",", ":"), default=str)
    return hashlib.sha256(text.encode()).hexdigest()


def _maps(node: YamlNode) -> Iterator[YamlNode]:
    if isinstance(node.content, dict):
        yield node
    if isinstance(node.content, dict | list):
        for inner in node.content.values() if isinstance(node.content, dict) else node.content:
            yield from _maps(inner)
