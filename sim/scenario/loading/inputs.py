"""Find the files that a scenario names: the user's own code, data files, and an earlier run.

The scenario of a stored run takes all of them from the copies in its folder, and refuses a copy
that does not have the digest in the run's manifest.
"""

from __future__ import annotations

import hashlib
import os
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePosixPath
from typing import Any

from sim.inputs.extracts import EXTRACTS, extract_of, is_extract
from sim.scenario.loading.marking import mark_received
from sim.scenario.loading.named_files import input_values, is_class, is_input, key_set_at, leaves
from sim.scenario.loading.own import own_parts
from sim.scenario.loading.received import admit
from sim.scenario.loading.run_folders import manifest_of, resolve_latest
from sim.scenario.loading.used_data import extracts, readings_by_file
from sim.scenario.model import Scenario
from sim.settings.document import YamlNode
from sim.settings.fields import to_plain
from sim.settings.input_files import (
    InputPath,
    as_input,
    copy_name,
    has_digest,
    rename_input,
    with_original_line_ends,
)
from sim.settings.user_code.own import COPIES, OwnKind, locate_kind
from sim.settings.user_code.trust import CodeName, received_from


class ScenarioFileName(str):
    """The name of a scenario file, as the places of its values have it."""

    family: tuple[str, ...] = ()
    """The files that extend this one, and itself. Each of them has chosen its values."""

    @classmethod
    def of(cls, file: str, children: tuple[str, ...]) -> ScenarioFileName:
        """Return the name of a file that `children` extend in turn."""
        name = cls(file)
        name.family = (*filter(os.path.exists, children), file)
        return name


def read_files(root: YamlNode, scenario: str) -> None:
    """Read the files that a tree names, each relative to the scenario file that names it.

    Only paths from the command line are tried in the working folder first. Code that somebody
    else's result names or holds is marked as received.
    """
    unread = [(path, node) for path, node in leaves(root) if not _is_read(node.content)]
    for path, node in leaves(root):
        text = node.content
        typed = node.place.file == "--set"
        if not isinstance(text, str) or isinstance(text, OwnKind | InputPath):
            continue
        is_code = is_class(key_set_at(path), text)
        if not (is_code or is_input(key_set_at(path), text)):
            continue
        file = Path(scenario if typed else node.place.file)
        stored = None if typed or file.name != "scenario.yaml" else manifest_of(file.parent)
        if is_code and ".py:" not in text:
            if stored is not None:
                node.content = _module_of_run(str(text), file.parent, stored.get("own", {}))
        elif stored is not None:
            node.content = _from_run(str(text), file.parent, stored.get("own", {}), is_code=is_code)
        elif is_code:
            node.content = OwnKind.read(text, *[Path()] * typed, file.parent, file.parent / COPIES)
        else:
            # A scenario that comes through a pipe has no folder of its own.
            folder = Path() if file.is_relative_to("/dev") and not file.is_file() else file.parent
            node.content = _data(str(text), folder, typed=typed)
    mark_received(root, unread)
    _keep_apart([node for _, node in leaves(root) if isinstance(node.content, OwnKind | InputPath)])


def _is_read(value: object) -> bool:
    """Return whether a value is no text, or one that an earlier loading has dealt with."""
    return not isinstance(value, str) or isinstance(value, CodeName | InputPath)


def _keep_apart(nodes: list[YamlNode]) -> None:
    """Rename different files that a run would keep under one name.

    `../a/mine.py` and `../b/mine.py` are both called `mine.py` at first. They get the name of their
    folder as a prefix, or a digest if that does not tell them apart.
    """
    for by_folder in (True, False):
        files = [_contents(node.content) for node in nodes]
        versions = defaultdict[str, set[bytes]](set)
        for name, content in (item for each in files for item in each.items()):
            versions[name].add(content)
        for node, own in zip(nodes, files, strict=True):
            if any(len(versions[name]) > 1 for name in own):
                old: Any = node.content
                folder = (old.file if isinstance(old, OwnKind) else old.origin).resolve().parent
                digest = hashlib.sha256(repr(own).encode()).hexdigest()[:8]
                node.content = rename_input(old, f"{(by_folder and folder.name) or digest}/{old}")


def _contents(found: Any) -> dict[str, bytes]:
    """Return the files of a class or an input by their names in a run; of a run, its path."""
    if isinstance(found, OwnKind):
        return {name: content for name, (_, content) in _code_files(found)}
    return {copy_name(found): found.content or os.fsencode(found.origin)}


def _data(text: str, folder: Path, *, typed: bool) -> InputPath:
    """Return a data file or a run that a scenario in `folder`, or else the command line, names.

    It gets its path from the working folder as its name.
    """
    if os.path.exists(copy := folder / COPIES / copy_name(text)):
        kept = InputPath.read(text, copy)
        kept.is_stored = True
        return kept
    written = Path(os.path.expanduser(text))
    here = resolve_latest(written)
    beside = resolve_latest(folder / written)
    is_here = os.path.exists(here)
    if is_here and (typed or os.path.realpath(here) == os.path.realpath(beside)):
        return InputPath.read(text, here)
    if os.path.exists(beside):
        return InputPath.read(os.path.relpath(folder / written), beside)
    found = InputPath.read(text, beside)
    if is_here:
        meant = os.path.relpath(written, folder)
        found.problem = f"no such file; a path is relative to its scenario, so write `{meant}`"
    return found


def _module_of_run(text: str, run: Path, listed: Mapping[str, Any]) -> CodeName:
    """Return `module:Class` with a run's intact copy of the module, if that is a single file."""
    found = CodeName(text)
    module, _, name = text.rpartition(":")
    copy = _from_run(f"{module}.py:{name}", run, listed, is_code=True)
    if isinstance(copy, OwnKind) and not copy.problem and "." not in module:
        found.stored_module = copy.sources
    return found


def _from_run(text: str, run: Path, listed: Mapping[str, Any], *, is_code: bool) -> str:
    """Return the copy of a file in a stored run, marked as unusable if it fails its digest."""

    def original(name: object, content: bytes) -> bytes:
        return with_original_line_ends(content, listed.get(str(name), {}).get("sha256")) or content

    found: OwnKind | InputPath
    if is_code:
        found = OwnKind.read(text, run / COPIES)
        folder = PurePosixPath(found.rpartition(":")[0]).parent
        found.sources = tuple((file, original(folder / file, code)) for file, code in found.sources)
        files = dict(_code_files(found))
        expected = [str(PurePosixPath(found.rpartition(":")[0]))]
    else:
        name = copy_name(text)
        expected = [each for each in listed if each == name or each.startswith(f"{name}/")]
        if not expected:  # The run has no copy of this file.
            return InputPath.read(text, Path(text))
        found = InputPath.read(text, run / COPIES / name)
        found.is_copy = found.is_stored = True
        found.content = found.content and original(name, found.content)
        files = dict(_data_files(found))
    for name in dict.fromkeys([*expected, *files]):
        digest = hashlib.sha256(files[name][1]).hexdigest() if name in files else "missing"
        if digest != listed.get(name, {}).get("sha256"):
            found.problem = f"{run / COPIES / name} differs from the file that the run used"
    if isinstance(found, InputPath) and found.problem:
        found.content = None
    return found


def input_files(scenario: Scenario) -> dict[str, tuple[Path, bytes]]:
    """Return the origin and content of every file that a scenario needs, by its name in a run.

    Raises UntrustedCode for received code, which a new result would sign as this user's.
    """
    admit(scenario)
    return code_files(scenario) | data_files(scenario)


def result_files(scenario: Scenario) -> dict[str, tuple[Path, bytes]]:
    """Return the `input_files` of a scenario, and an extract of each table that stays whole."""
    files = input_files(scenario)
    for path, readings in readings_by_file(_with_points(scenario) if files else ()).items():
        origin, content = files[copy_name(path)]
        if not is_extract(content):
            files[_extract_name(path)] = origin, extract_of(readings)
    return files


def attach_extracts(root: YamlNode, folder: Path) -> None:
    """Give each table that the result in a folder keeps whole the extract that it keeps too."""
    listed = (manifest_of(folder) or {}).get("own", {})
    for _, node in leaves(root):
        if isinstance(path := node.content, InputPath) and path.is_stored and path.content:
            name = _extract_name(path)
            file = folder / COPIES / name
            if has_digest(file, listed[name]["sha256"]) if name in listed else file.is_file():
                path.extract = file.read_bytes()


def _extract_name(path: str) -> str:
    return f"{EXTRACTS}/{PurePosixPath(copy_name(path)).name}"


def _with_points(scenario: Scenario) -> list[Scenario]:
    # A data file that every point of a sweep replaces is still read when the scenario is loaded.
    return [scenario, *(each.scenario for each in scenario.points())]


def code_files(scenario: Scenario) -> dict[str, tuple[Path, bytes]]:
    """Return the files of a scenario's classes. This imports its modules, except received ones."""
    kinds = {
        part["kind"]: None for plain in scenario.plain_points() for _, part in own_parts(plain)
    }
    modules = [kind for kind in kinds if ".py:" not in kind and not received_from(kind)]
    # An installed module gives way to a file of its name, which has no other source than its copy.
    ordered = [*modules, *(kind for kind in kinds if ".py:" in kind)]
    return dict(each for kind in ordered for each in _code_files(locate_kind(kind)))


def data_files(scenario: Scenario) -> dict[str, tuple[Path, bytes]]:
    """Return the data files of a scenario as a run keeps them, without the data that is unused."""
    plains = [to_plain(scenario), *scenario.plain_points()]
    paths = {part[key]: None for plain in plains for part, key in input_values(plain)}
    kept = extracts(_with_points(scenario)) if paths else {}
    return dict(each for path in paths for each in _data_files(kept.get(path) or as_input(path)))


def _code_files(kind: OwnKind) -> Iterator[tuple[str, tuple[Path, bytes]]]:
    folder = PurePosixPath(kind.rpartition(":")[0]).parent
    for name, content in kind.sources:
        yield str(folder / name), (kind.file.parent / name, content)


def _data_files(path: InputPath) -> Iterator[tuple[str, tuple[Path, bytes]]]:
    """Yield a data file; of an earlier run, the files of its stores."""
    if path.content is not None:
        yield copy_name(path), (path.origin, path.content)
    for file in sorted(path.origin.glob("replicate=*[0-9]/store/[!.]*")):
        name = f"{copy_name(path)}/{file.relative_to(path.origin).as_posix()}"
        yield name, (file, file.read_bytes())
