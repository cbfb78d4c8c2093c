"""Tell a stored scenario that this user signed from a received one, and list the code in it."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Any

from sim.escapes import printable
from sim.scenario.loading.own import own_parts
from sim.scenario.model import Scenario
from sim.settings.fields import to_plain
from sim.settings.input_files import has_digest
from sim.settings.user_code.own import COPIES, OwnKind
from sim.settings.user_code.signatures import is_signed
from sim.settings.user_code.trust import TO_LOAD, CodeName, RunCode, require_trust


def signed_part_of_run(manifest: Mapping[str, Any]) -> bytes:
    """Return what a run's signature covers: the digests of its scenario and of its copies."""
    return json.dumps([manifest.get("scenario"), manifest.get("own")], sort_keys=True).encode()


def signed_part_of_search(request: Mapping[str, Any]) -> bytes:
    """Return what a search's signature covers: its arguments and the digests of its files."""
    parts = [request.get(key) for key in ("scenarios", "arguments", "files")]
    return json.dumps(parts, sort_keys=True).encode()


def is_own_run(manifest: Mapping[str, Any]) -> bool:
    """Return whether a run's manifest carries this user's signature."""
    return is_signed(signed_part_of_run(manifest), manifest.get("own_signature"))


def is_own_search(request: Mapping[str, Any]) -> bool:
    """Return whether the request of a search carries this user's signature."""
    return is_signed(signed_part_of_search(request), request.get("signature"))


def search_signature(file: Path) -> bool | None:
    """Return whether this user signed a search's copy of a scenario; None for any other file."""
    whole = file.absolute()
    for folder in whole.parents[:2]:
        with suppress(OSError, ValueError, LookupError, TypeError):
            request = json.loads((folder / "search.json").read_bytes())["request"]
            stated = request["files"][whole.relative_to(folder).as_posix()]
            return is_own_search(request) and has_digest(file, stated)
    return None


def code_actions(scenario: Scenario) -> tuple[str, ...]:
    """Return a phrase for each file, module or command that a stored scenario executes."""
    actions = list[str]()
    for plain in scenario.plain_points():
        for part in (plain["protocol"], plain["protocol"].get("twin", {})):
            if "command" in part:
                actions.append(f"run the command `{shlex.join(part['command'])}`")
        for _, part in own_parts(plain):
            kind = part["kind"]
            place = kind.rpartition(":")[0]
            if not isinstance(kind, OwnKind):
                actions.append(f"import the installed module {place}")
            sources = kind.sources if isinstance(kind, OwnKind) else ()
            names = (name for name, _ in sources or getattr(kind, "stored_module", ()))
            folder = PurePosixPath(COPIES, place).parent
            actions += [f"execute {folder / name}" for name in names if name.endswith(".py")]
    return tuple(dict.fromkeys(map(printable, actions)))


def mark(scenario: Scenario, folder: Path | None) -> None:
    """Mark all code of a scenario as received from a folder, or with None, let it run."""
    for name in _code_names(to_plain(scenario)):
        name.received_from = folder


def admit(scenario: Scenario) -> None:
    """Let the received code of a scenario run if the user trusts it. Raises UntrustedCode."""
    folders = (name.received_from for name in _code_names(to_plain(scenario)))
    if folder := next(filter(None, folders), None):
        require_trust(folder, RunCode(code_actions(scenario), is_own=False), TO_LOAD)
        mark(scenario, None)


def _code_names(plain: object) -> Iterator[CodeName]:
    if isinstance(plain, CodeName):
        yield plain
    elif isinstance(plain, dict | list | tuple):
        for item in plain.values() if isinstance(plain, dict) else plain:
            yield from _code_names(item)
