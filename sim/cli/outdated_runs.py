"""Warn the user if a scenario file has changed since its latest run."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from sim.escapes import command_line
from sim.scenario.loading.run_folders import manifest_of

if TYPE_CHECKING:
    from sim.scenario.model import Scenario

_OVERRIDING = {"--set": "", "--seed": "seed=", "--replicates": "replicates="}
"""The options that change a scenario, in the order in which they apply, each with its key."""
_KEYS_NAMED = 3


def remark_on_run(run: Path, file: Path) -> str:
    """Return a warning if a file differs from a run, or a note if only the run's options did.

    The result is empty if they agree, and for a damaged run, which its command reports.
    """
    from sim.scenario.loading.load import load_scenario
    from sim.settings.errors import ScenarioErrors

    manifest = manifest_of(run) or {}
    try:
        digest = manifest["scenario"]["digest"]
        current = load_scenario(file, run_code=False)
    except (KeyError, TypeError):
        return ""
    except (ScenarioErrors, OSError):
        return f"warning: {file} now has errors, so this run may be from an earlier version of it"
    if current.digest == digest:
        return ""
    options = _overriding_options(manifest.get("command") or ())
    with suppress(ScenarioErrors):
        overrides = [_OVERRIDING[name] + value for name, value in options]
        current = load_scenario(file, overrides, run_code=False)
    if current.digest == digest:
        return f"note: this run was made with {shlex.join(w for pair in options for w in pair)}"
    return (
        f"warning: this run does not match {file} as it is now{_differences_text(run, current)}; "
        f"`{command_line('run', file)}` runs it again"
    )


def _overriding_options(command: Sequence[object]) -> list[tuple[str, str]]:
    """Return the name and the value of each option of a command that has changed its scenario."""
    found = []
    arguments = map(str, command)
    for argument in arguments:
        name, equals, value = argument.partition("=")
        if name in _OVERRIDING:
            found.append((name, value if equals else next(arguments, "")))
    return sorted(found, key=lambda option: list(_OVERRIDING).index(option[0]))


def _differences_text(run: Path, current: Scenario) -> str:
    """Name the first keys in which a scenario differs from that of a run, if that can be read."""
    from sim.scenario.loading.load import load_scenario
    from sim.settings.errors import ScenarioErrors
    from sim.settings.fields import to_plain

    try:
        stored = load_scenario(run / "scenario.yaml", run_code=False)
    except (ScenarioErrors, OSError):
        return ""
    keys = [key for key in _differing(to_plain(stored), to_plain(current)) if key != "defaulted"]
    more = f" and {len(keys) - _KEYS_NAMED:,} more" if keys[_KEYS_NAMED:] else ""
    return f": they differ in {', '.join(keys[:_KEYS_NAMED])}{more}" if keys else ""


def _differing(one: Any, other: Any, path: tuple[str, ...] = ()) -> Iterator[str]:
    """Yield the dotted keys at which plain values differ."""
    if isinstance(one, dict) and isinstance(other, dict):
        for key in one | other:
            yield from _differing(one.get(key), other.get(key), (*path, str(key)))
    elif one != other:
        yield ".".join(path)
