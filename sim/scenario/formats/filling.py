"""Fills in the defaults of a format, and keeps track of the keys that have them.

A default may depend on other settings. A loaded scenario therefore lists the keys that its author
left out, so that a later change chooses their values anew. Loading never changes a stated value.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import fields, replace
from typing import Any, TypeVar

from sim.scenario.formats.defaults import (
    DEFAULTS,
    ROUTING,
    SECOND_FORMAT,
    WORKLOAD,
    FormatDefault,
    Sections,
)
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.connections import ConnectionSettings
from sim.scenario.sections.protocols import CRETO
from sim.settings.fields import to_plain, yaml_key

Kind = TypeVar("Kind")

_CONNECTIONS = "network.connections"
"""The only optional map that defaults are filled into."""
SWITCHES = (_CONNECTIONS, *(each.key for each in DEFAULTS if each.off == "null"))
"""The keys that `null` switches off in `creto-sim/2`. Elsewhere, `null` stands for the default."""
_STAND_INS: Sections = {
    "protocol": CRETO,
    "consensus": Consensus(),
    "lockstep": None,
    "faults": (),
    "adversaries": (),
}
"""What defaults are chosen by in place of an invalid section, so that other errors are found."""
_NO_SUCH_KEY = object()
"""The value of a key whose section is absent, or whose map is of a kind that lacks the key."""


def sections_of(scenario: Any) -> dict[str, Any]:
    """Return the settings of a scenario by their top-level keys."""
    return {yaml_key(item.name): getattr(scenario, item.name) for item in fields(scenario)}


def is_switch(schema: object, key: str) -> bool:
    """Return whether `null` switches a key off in a format."""
    return schema == SECOND_FORMAT and key in SWITCHES


def unset_text(scenario: Any, key: str) -> str:
    """Return the text for a key without a value: `off`, its implied default, or `not set`."""
    if key in SWITCHES:
        return "off"
    for default in DEFAULTS:
        if default.key == key and value_at(sections_of(scenario), default.steps) is None:
            return f"{default.off} by default"
    return "not set"


def with_required_keys(plain: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return plain values with the defaults without which they could not be read."""
    agents = plain.get("agents")
    if plain.get("schema") != SECOND_FORMAT or not isinstance(agents, Mapping):
        return plain
    agents = {"workload": to_plain(WORKLOAD), **agents}
    directory = agents.get("directory")
    if isinstance(directory, Mapping) and isinstance(directory.get("routing"), Mapping):
        routing = {"kind": ROUTING.kind, **directory["routing"]}
        agents["directory"] = {**directory, "routing": routing}
    return {**plain, "agents": agents}


def fill_defaults(plain: Mapping[str, Any], valid: dict[str, Any]) -> None:
    """Fill the defaults of the format `creto-sim/2` into a scenario that is being loaded.

    `plain` is the scenario as its author wrote it. `valid` has the sections that were read without
    an error, and is changed in place. In either format, `valid["defaulted"]` then lists the keys
    that the author left out and whose default depends on the format.
    """
    if "schema" not in valid or "defaulted" not in valid:
        return
    defaulted = list(valid["defaulted"] or ())
    for default in DEFAULTS:
        if _is_stated(plain, default.steps) or value_at(valid, default.steps) is _NO_SUCH_KEY:
            continue
        defaulted.append(default.key)
        is_decidable = "validators" in valid or default.steps[0] != "agents"
        if valid["schema"] == SECOND_FORMAT and is_decidable:
            _put(valid, default.steps, default.choose({**_STAND_INS, **valid}))
    valid["defaulted"] = tuple(dict.fromkeys(defaulted)) or None


def null_keys(sections: Sections) -> Iterator[str]:
    """Yield the keys that must be written as `null`, because they would be on if left out."""
    if sections["schema"] != SECOND_FORMAT:
        return
    has_connections = sections["network"].connections is not None
    for key in SWITCHES:
        is_writable = has_connections or not key.startswith(f"{_CONNECTIONS}.")
        if is_writable and value_at(sections, key.split(".")) is None:
            yield key


def leave_out_defaults(scenario: Any, plain: dict[str, Any], changed: Collection[str]) -> None:
    """Remove from the plain values of a scenario the defaults that its format has filled in.

    `changed` has the dotted paths that are about to change. A map that one leads into stays,
    unless it is the `kind` of that map that changes.
    """
    plain.pop("defaulted", None)
    for default in reversed(_unchanged_defaults(sections_of(scenario))):
        inside = {path for path in changed if path.startswith(f"{default.key}.")}
        if inside <= {f"{default.key}.kind"}:
            _remove(plain, default.steps)


def missed_defaults(scenario: Any) -> list[FormatDefault]:
    """Return the defaults of `creto-sim/2` in whose place a scenario has those of the first format.

    The first format reads `null` as a key that is left out, so such a key is among them.
    """
    before = sections_of(scenario)
    after = dict(before)
    missed = []
    for default in _unchanged_defaults(before):
        _put(after, default.steps, default.choose(after))
        if value_at(before, default.steps) != value_at(after, default.steps):
            missed.append(default)
    return missed


def changed_defaults(first: Any, second: Any) -> list[FormatDefault]:
    """Return the defaults that differ between two loadings of one file, one in each format."""
    before, after = sections_of(first), sections_of(second)
    return [
        default
        for default in _unchanged_defaults(after)
        if value_at(before, default.steps) not in (value_at(after, default.steps), _NO_SUCH_KEY)
    ]


def switched_off(scenario: Kind, keys: Collection[str]) -> Kind:
    """Return a scenario without the defaults at or below some of the `SWITCHES`."""
    sections = sections_of(scenario)
    if sections["schema"] != SECOND_FORMAT:
        return scenario
    dropped = [each for each in _unchanged_defaults(sections) if each.key.startswith(tuple(keys))]
    for default in dropped:
        _put(sections, default.steps, None)
    if sections["network"].connections == ConnectionSettings():
        _put(sections, _CONNECTIONS.split("."), None)
    gone = {each.key for each in dropped}
    sections["defaulted"] = tuple(k for k in sections["defaulted"] or () if k not in gone) or None
    whole: Any = scenario
    made: Kind = replace(whole, **{name: sections[key] for key, name in _names(whole).items()})
    return made


def value_at(sections: Sections, steps: Sequence[str]) -> Any:
    """Return the setting at a path."""
    value = sections.get(steps[0])
    for rank, step in enumerate(steps[1:], 1):
        if value is None and ".".join(steps[:rank]) == _CONNECTIONS:
            return None
        if value is None or step not in _names(value):
            return _NO_SUCH_KEY
        value = getattr(value, _names(value)[step])
    return value


def _unchanged_defaults(sections: Sections) -> list[FormatDefault]:
    """Return the defaults that a scenario was given, and that no code has replaced since."""
    found = []
    for default in DEFAULTS:
        value = value_at(sections, default.steps)
        if default.key not in (sections["defaulted"] or ()) or value is _NO_SUCH_KEY:
            continue
        is_second = sections["schema"] == SECOND_FORMAT
        if value == (default.choose(sections) if is_second else _first(sections, default.steps)):
            found.append(default)
    return found


def _first(sections: Sections, steps: Sequence[str]) -> Any:
    """Return the default of a key in `creto-sim/1`, which is that of its class."""
    holder = value_at(sections, steps[:-1])
    if holder is None:
        return None
    return next(item.default for item in fields(holder) if yaml_key(item.name) == steps[-1])


def _names(settings: Any) -> dict[str, str]:
    """Return the names of the fields of settings by YAML key."""
    return {yaml_key(item.name): item.name for item in fields(settings)}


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
    if not steps:
        return value
    holder = ConnectionSettings() if holder is None else holder
    name = _names(holder)[steps[0]]
    return replace(holder, **{name: _replace_at(getattr(holder, name), steps[1:], value)})


def _remove(plain: dict[str, Any], steps: Sequence[str]) -> None:
    """Remove a key, and with the last key of `network.connections` that map too."""
    *outer, last = steps
    holder: Any = plain
    for step in outer:
        holder = (holder or {}).get(step)
    if holder is not None and last not in holder:
        return
    if holder is not None:
        del holder[last]
    if ".".join(outer) == _CONNECTIONS and not holder:
        plain["network"].pop("connections", None)
