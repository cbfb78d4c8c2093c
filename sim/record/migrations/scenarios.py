"""Migrate the scenarios in the folder of a run or a search, before the loader checks them."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, TypeAlias

from sim.record.migrations.defaults import (
    earlier_defaults,
    earlier_rotation,
    earlier_start,
    with_value,
)
from sim.scenario.loading.run_folders import manifest_of
from sim.scenario.sections.checks import DEADLINE_NS
from sim.scenario.sections.service import SAFETY_ALONE
from sim.scenario.sections.sweep import LEFT_OUT
from sim.settings.document import NullValue, YamlNode, read_document
from sim.settings.input_files import copy_name, has_digest
from sim.settings.quantities import DURATION
from sim.settings.user_code.origins import COPIES, origin_of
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
_COUNTEREXAMPLE = re.compile("# creto-sim (fuzz|explore)")
_REPEAT_SINCE = (0, 9)
"""The first version in which a trace repeats only if the scenario says so, and runs start warm."""
_OFF_IF_NULL = ("network.connections", "clients.costs")
_OPENING = ("agents.directory.routing.kind", "clients.rate")
"""Swept keys that can bring other keys into a point. The scenario then takes such a value itself,
so that it has a place for their earlier defaults."""


def migrate(root: YamlNode, file: Path, text: str) -> None:
    """Give a file that an earlier release stored today's keys, and the defaults of its time.

    Such a file is the scenario of a run or a search, or a scenario that a search has found. `text`
    is its content. Any other file is a user's, and is left as it is.
    """
    assert isinstance(root.content, dict)
    stated = str(root.content["schema"].content) if "schema" in root.content else None
    if file.name == "scenario.yaml" and root.content.keys() >= _ALWAYS_WRITTEN:
        _rename_keys(root)
        written_in = stated
    elif _is_finding(file):
        is_current = stated is not None and stated not in _EARLIER_FORMATS
        written_in = stated if is_current else _format_of_search(file.parent)
        if written_in in _EARLIER_FORMATS and (searched := _tree_in(file.parent)) is not None:
            _name_copies(root, searched, file.parent / COPIES)
    elif _COUNTEREXAMPLE.match(text):
        written_in = stated
    else:
        return
    if written_in in _EARLIER_FORMATS:
        _write_earlier_values(root, _EARLIER_FORMATS[written_in])
    if written_in in _EARLIER_FORMATS or _is_before_repeat(file.parent):
        _repeat_traces(root)
        _write_earlier_values(root, earlier_start)
        if file.name.startswith(("attack", "rules-")) and "waive" not in root.content:
            _write(root, "waive", list(SAFETY_ALONE))  # An expectation of harm did that then.


def _is_finding(file: Path) -> bool:
    """Return whether a file is a finding in its search's folder. A copy elsewhere is a user's."""
    return bool(_FOUND.fullmatch(file.name)) and origin_of(file.parent) is not None


def _format_of_search(folder: Path) -> str | None:
    """Return the format that a search's scenario has. The first releases did not store that."""
    if (searched := _tree_in(folder)) is not None:
        return str(plain_values(searched).get("schema"))
    return None if (folder / "search.json").exists() else "creto-sim/1"


def _tree_in(folder: Path) -> YamlNode | None:
    """Return the values of `scenario.yaml` in a folder as they are written, if it has settings."""
    file = folder / "scenario.yaml"
    text = file.read_text(encoding="utf-8", errors="replace") if file.is_file() else ""
    root = read_document(text, str(file), [])
    return root if root is not None and isinstance(root.content, dict) else None


def _rename_keys(root: YamlNode) -> None:
    for _, node in _maps(root):
        assert isinstance(node.content, dict)
        for key in [key for key in node.content if key.rpartition(".")[2] == _OLD_KEY]:
            name = key.removesuffix(_OLD_KEY) + _NEW_KEY
            node.content[name] = node.content.pop(key)
            node.keys[name] = node.keys.pop(key)


def _is_before_repeat(folder: Path) -> bool:
    """Return whether a result was made by a version that repeated every trace."""
    # A search keeps its second and later scenarios in subfolders.
    for record in (folder / "manifest.json", folder / "search.json", folder / "../search.json"):
        with suppress(OSError, ValueError, LookupError, TypeError):
            version = json.loads(record.read_bytes())["versions"]["creto-sim"]
            return tuple(map(int, version.split(".")[:2])) < _REPEAT_SINCE
    return False


def stored_deadline_ns(folder: Path, settings: Mapping[str, str]) -> int:
    """Return the deadline of requests at the point of a run that has some swept `settings`.

    Tables and shares that a release did not store are derived with it, even if the rest of the
    scenario cannot be read.
    """
    root = _tree_in(folder)
    stated = settings.get("request_deadline", root and plain_values(root).get("request_deadline"))
    return DEADLINE_NS if stated in (None, LEFT_OUT) else DURATION.parse(stated)


def _repeat_traces(root: YamlNode) -> None:
    for key, node in _maps(root):
        if key.rpartition(".")[2] == "arrivals" and plain_values(node).get("kind") == "table":
            _write(node, "repeat", True)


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
    if _is_before_repeat(file.parent) and has_digest(file, manifest.get("scenario_sha256")):
        return str(manifest["scenario"]["digest"])
    if (root := _tree_in(file.parent)) is None:
        return None
    plain = plain_values(root)
    plain.pop("defaulted", None)
    text = json.dumps(plain, separators=(",", ":"), default=str)
    return hashlib.sha256(text.encode()).hexdigest()


def _maps(node: YamlNode, key: str = "") -> Iterator[tuple[str, YamlNode]]:
    """Yield each map in a tree, with the key that holds it or its list."""
    if isinstance(node.content, dict):
        yield key, node
        for name, inner in node.content.items():
            yield from _maps(inner, name)
    elif isinstance(node.content, list):
        for inner in node.content:
            yield from _maps(inner, key)
