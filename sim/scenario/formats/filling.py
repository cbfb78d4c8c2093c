"""Fills in the defaults that depend on other settings, and keeps track of the keys that have them.

A loaded scenario lists the keys that its author left out, so that a later change chooses their
values anew. Loading never changes a stated value.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import fields, replace
from functools import cache
from typing import Any

from sim.scenario.formats.defaults import DEFAULTS, DependentDefault, Sections
from sim.scenario.sections.protocols import CRETO
from sim.settings.fields import yaml_key

_STAND_INS: Sections = {"protocol": CRETO, "lockstep": None, "faults": (), "adversaries": ()}
"""What defaults are chosen by in place of an invalid section, so that other errors are found."""
NO_SUCH_KEY = object()
"""The value of a key whose section is absent, or whose map is of a kind that lacks the key."""


def sections_of(scenario: Any) -> dict[str, Any]:
    """Return the settings of a scenario by their top-level keys."""
    return {key: getattr(scenario, name) for key, name in _names(scenario.__class__).items()}


def with_required_keys(plain: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return plain values in which the directory's `routing` has the `kind` to be read by."""
    agents = plain.get("agents")
    directory = agents.get("directory") if isinstance(agents, Mapping) else None
    if not isinstance(directory, Mapping) or not isinstance(directory.get("routing"), Mapping):
        return plain
    routing = {"kind": "hierarchical", **directory["routing"]}
    return {**plain, "agents": {**plain["agents"], "directory": {**directory, "routing": routing}}}


def fill_defaults(plain: Mapping[str, Any], valid: dict[str, Any], rest: Any = None) -> None:
    """Fill the dependent defaults into a scenario that is being loaded, and list their keys.

    `plain` is the scenario as its author wrote it. `valid` has the sections that were read without
    an error, and is changed in place. `rest` is the scenario that supplied the other sections.
    """
    if "validators" not in valid or "defaulted" not in valid:
        return
    inherited = _unchanged_defaults(sections_of(rest)) if rest else ()
    defaulted = [] if rest else list(valid["defaulted"] or ())
    for default in DEFAULTS:
        is_given = rest is None or default.steps[0] in plain
        is_open = not _is_stated(plain, default.steps) if is_given else default in inherited
        if is_open and value_at(valid, default.steps) is not NO_SUCH_KEY:
            defaulted.append(default.key)
            _put(valid, default.steps, default.value({**_STAND_INS, **valid}))
    valid["defaulted"] = tuple(dict.fromkeys(defaulted)) or None


def leave_out_defaults(scenario: Any, plain: dict[str, Any], changed: Collection[str]) -> None:
    """Remove from the plain values of a scenario the dependent defaults that it was given.

    `changed` has the dotted paths that are about to change. A map that one leads into stays,
    unless it is the `kind` of that map that changes.
    """
    plain.pop("defaulted", None)
    for default in reversed(_unchanged_defaults(sections_of(scenario))):
        inside = {path for path in changed if path.startswith(f"{default.key}.")}
        if inside <= {f"{default.key}.kind"}:
            *outer, last = default.steps
            holder = plain
            for step in outer:
                holder = holder.get(step) or {}
            holder.pop(last, None)


def is_defaulted(scenario: Any, key: str) -> bool:
    """Return whether a scenario has the default of a key because its author left the key out."""
    return any(each.key == key for each in _unchanged_defaults(sections_of(scenario)))


def value_at(sections: Sections, steps: Sequence[str]) -> Any:
    """Return the setting at a path."""
    value = sections.get(steps[0], NO_SUCH_KEY)
    for step in steps[1:]:
        if value is None or value is NO_SUCH_KEY or step not in _names(value.__class__):
            return NO_SUCH_KEY
        value = getattr(value, _names(value.__class__)[step])
    return value


def _unchanged_defaults(sections: Sections) -> list[DependentDefault]:
    """Return the defaults that a scenario was given, and that no code has replaced since."""
    given = (each for each in DEFAULTS if each.key in (sections["defaulted"] or ()))
    present = (each for each in given if value_at(sections, each.steps) is not NO_SUCH_KEY)
    return [each for each in present if value_at(sections, each.steps) == each.value(sections)]


@cache
def _names(kind: Any) -> dict[str, str]:
    """Return the names of the fields of a class of settings by YAML key."""
    return {yaml_key(item.name): item.name for item in fields(kind)}


def _is_stated(plain: Any, steps: Sequence[str]) -> bool:
    """Return whether plain values have a key, or switch off a map around it."""
    for step in steps:
        if not isinstance(plain, Mapping):
            return True
        if step not in plain:
            return False
        plain = plain[step]
    return True


def _put(sections: dict[str, Any], steps: Sequence[str], value: Any) -> None:
    if value_at(sections, steps) != value:
        sections[steps[0]] = _replace_at(sections[steps[0]], steps[1:], value)


def _replace_at(holder: Any, steps: Sequence[str], value: Any) -> Any:
    """Return a copy of nested settings with `value` at the path of YAML keys `steps`."""
    if not steps:
        return value
    name = _names(holder.__class__)[steps[0]]
    return replace(holder, **{name: _replace_at(getattr(holder, name), steps[1:], value)})
