"""List the code in a scenario, and let its received code run once the user trusts it."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePosixPath
from typing import Any

from sim.escapes import printable
from sim.scenario.loading.own import own_parts
from sim.scenario.model import Scenario
from sim.settings.fields import to_plain
from sim.settings.user_code.own import COPIES, OwnKind
from sim.settings.user_code.trust import TO_LOAD, CodeName, RunCode, require_trust


def code_actions(scenario: Scenario | Mapping[str, Any]) -> tuple[str, ...]:
    """Return a phrase for each file, module or command that a scenario or its values execute."""
    actions = list[str]()
    for plain in scenario.plain_points() if isinstance(scenario, Scenario) else [scenario]:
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
            folder = PurePosixPath(place).parent
            folder = folder if COPIES in folder.parts else COPIES / folder
            actions += [f"execute {folder / name}" for name in names if name.endswith(".py")]
    return tuple(dict.fromkeys(map(printable, actions)))


def sender_of(scenario: Scenario | Mapping[str, Any]) -> Path | None:
    """Return the folder that a scenario's received code comes from, or None if it has none."""
    return next(filter(None, (name.received_from for name in _code_names(scenario))), None)


def release(scenario: Scenario | Mapping[str, Any]) -> None:
    """Mark the code of a scenario as trusted, also in the scenarios that share it."""
    for name in _code_names(scenario):
        name.received_from = None


def admit(scenario: Scenario | Mapping[str, Any]) -> None:
    """Let the received code of a scenario run if the user trusts it. Raises UntrustedCode."""
    if folder := sender_of(scenario):
        require_trust(folder, RunCode(code_actions(scenario), is_own=False), TO_LOAD)
        release(scenario)


def _code_names(plain: object) -> Iterator[CodeName]:
    if isinstance(plain, Scenario):
        plain = to_plain(plain)
    if isinstance(plain, CodeName):
        yield plain
    elif isinstance(plain, dict | list | tuple):
        for item in plain.values() if isinstance(plain, dict) else plain:
            yield from _code_names(item)
