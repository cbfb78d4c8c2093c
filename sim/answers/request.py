"""Store the arguments of a search in its folder, and read them back to resume it.

Scenarios and files of tables are copied into the folder, so it needs nothing outside itself.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from sim.answers.edits import write_editable
from sim.answers.stored import read_search
from sim.record.folder.own_files import keep
from sim.record.folder.runs import RunError
from sim.record.folder.store import write_text
from sim.scenario.loading.inputs import result_files
from sim.scenario.loading.load import load_scenario
from sim.scenario.loading.received import code_actions
from sim.scenario.model import Scenario
from sim.settings.input_files import InputPath, frame_input, has_digest
from sim.settings.quantities import Share
from sim.settings.user_code.origins import (
    COPIES,
    is_own_search,
    origin_of,
    signed_part_of_search,
    signed_place,
)
from sim.settings.user_code.signatures import is_own_checkpoint, signature
from sim.settings.user_code.trust import RunCode

_SCENARIO = "stored scenario"
_FILE = "stored file"
_SCENARIO_ARGUMENTS = ("scenario", "protocol", "topology")
"""As text, these arguments could name a file outside the folder, whose code would be executed."""
_MAY_NAME_CODE = {
    "curve": ("vary",),
    "live": ("hosts",),
    "plan": ("ranges",),
    "targets": ("agents", "dht"),
}
"""The arguments of each kind of search whose text can lead to a class or a command."""


def write_request(folder: Path, given: Sequence[Any], named: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of a call as JSON values, and copy the files that they stand for."""
    files = dict[str, str]()
    scenarios = 0
    before = origin_of(folder)

    def copy_inputs(place: str, contents: Mapping[str, tuple[Path, bytes]]) -> None:
        for name, entry in keep(folder / place, contents).items():
            files[Path(place, COPIES, name).as_posix()] = entry["sha256"]

    def plain(value: Any) -> Any:
        nonlocal scenarios
        if isinstance(value, Scenario):
            scenarios += 1
            text = value.to_yaml()
            place = "" if scenarios == 1 and _is_free(folder, text) else f"scenario-{scenarios}"
            (folder / place).mkdir(exist_ok=True)
            copy_inputs(place, result_files(value))
            name = Path(place, "scenario.yaml").as_posix()
            (write_editable if place else write_text)(folder / name, text)
            files[name] = hashlib.sha256(text.encode()).hexdigest()
            return {_SCENARIO: name}
        if isinstance(value, Path | InputPath):
            name = f"tables/{Path(value).name}"
            content = (
                value.expanduser().read_bytes() if isinstance(value, Path) else value.content or b""
            )
            copy_inputs("", {name: (Path(value), content)})
            return {_FILE: f"{COPIES}/{name}"}
        if (table := frame_input(value)) is not None:
            return plain(table)
        if isinstance(value, Mapping):
            return {str(key): plain(each) for key, each in value.items()}
        if isinstance(value, Iterable) and not isinstance(value, str):
            return [plain(each) for each in value]
        return value.text if isinstance(value, Share) else value

    request = {"scenarios": plain(given), "arguments": plain(named), "files": files}
    stored: dict[str, Any] = json.loads(json.dumps(request, default=str))
    stored["signature"] = signature(signed_part_of_search(stored))
    # Repeating a search in a received folder does not make the other files there the user's own.
    if before is None or before.is_in_place:
        stored["place_signature"] = signature(signed_place(folder))
    return stored


def _is_free(folder: Path, text: str) -> bool:
    """Return whether `scenario.yaml` may get this text. In a user's folder it may be their file."""
    if not (file := folder / "scenario.yaml").exists() or file.read_bytes() == text.encode():
        return True
    written = (read_search(folder) or {}).get("request", {}).get("files", {})
    return has_digest(file, written.get(file.name))


def read_request(folder: Path, request: Mapping[str, Any]) -> tuple[list[Any], dict[str, Any]]:
    """Return the stored scenarios and arguments, without executing any code. Raises RunError."""

    def verified_file(name: str) -> Path:
        file = folder / name
        if not has_digest(file, request["files"].get(name)):
            raise RunError(f"{file} has changed since the search used it")
        return file

    def value(plain: Any) -> Any:
        if isinstance(plain, list):
            return [value(each) for each in plain]
        if not isinstance(plain, dict):
            return plain
        if _SCENARIO in plain:
            return load_scenario(verified_file(plain[_SCENARIO]), run_code=False)
        if _FILE in plain:
            return verified_file(plain[_FILE])
        return {key: value(each) for key, each in plain.items()}

    try:
        for name in request["files"]:
            verified_file(name)
        given = value(request["scenarios"])
        named = dict(value(request["arguments"]))
    except (KeyError, TypeError, ValueError) as error:
        raise RunError(f"{folder}: the stored request is corrupt: {error}") from None
    scenarios = [*given, *(named[name] for name in _SCENARIO_ARGUMENTS if named.get(name))]
    if not all(isinstance(each, Scenario) for each in scenarios):
        raise RunError(f"{folder}: the stored request refers to a scenario outside its folder")
    return given, named


def code_of_request(folder: Path, kind: str, request: Mapping[str, Any]) -> RunCode:
    """Return the code that resuming a search would execute."""
    given, named = read_request(folder, request)
    scenarios = [each for each in (*given, *named.values()) if isinstance(each, Scenario)]
    actions = [action for each in scenarios for action in code_actions(each)]
    actions += [
        f"execute any code that `{name}` leads to: {named[name]}"
        for name in _MAY_NAME_CODE.get(kind, ())
        if named.get(name) and not isinstance(named[name], Scenario)
    ]
    is_own = not actions or is_own_search(request)
    for file in sorted(folder.glob("**/checkpoints/*/world")):
        actions.append(f"unpickle {file.relative_to(folder).as_posix()}")
        is_own = is_own and is_own_checkpoint(file)
    return RunCode(tuple(dict.fromkeys(actions)), is_own)
