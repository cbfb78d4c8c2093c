"""Turns plain YAML values into settings, and words pydantic's errors for users.

Types, bounds, unions, and unknown or missing keys are all checked in one pass. An error names the
path of the value; `scenario.load` finds its place in a file.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from functools import cache
from typing import Any

from sim.settings.errors import Finding, Key
from sim.settings.fields import (
    TAG,
    is_settings,
    item_of,
    kinds_of,
    members_of,
    to_plain,
    without_none,
    yaml_key,
)
from sim.settings.other_keys import key_hint
from sim.settings.quantities import QuantityError
from sim.settings.spellings import hint

MISSING = "is missing"
"""The end of the message for a required key that is absent."""
_EXPECTED = {
    **dict.fromkeys(("tuple_type", "list_type"), "expected a list"),
    **dict.fromkeys(("dict_type", "dataclass_type"), "expected a map of settings"),
}
"""Messages by pydantic's error type."""


@cache
def _reader(kind: Any, key: str) -> Any:
    """Return pydantic's validator for one field. It is built only when a file uses that key."""
    from pydantic import TypeAdapter

    return TypeAdapter(members_of(kind)[key])


def read_fields(
    kind: Any, plain: Mapping[str, Any], rest: Any = None
) -> tuple[dict[str, Any], list[Finding]]:
    """Return the valid values of a class of settings by key, and what is wrong with the others.

    If `rest` is given, it supplies the keys that `plain` lacks, in place of the defaults.
    """
    from pydantic import ValidationError

    plain = _fill_defaults(plain, kind)
    findings = [_unknown_key(kind, (key,)) for key in plain if key not in members_of(kind)]
    valid: dict[str, Any] = {}
    for item in dataclasses.fields(kind):
        key = yaml_key(item.name)
        if key in plain:
            try:
                valid[key] = _reader(kind, key).validate_python(plain[key])
            except ValidationError as errors:
                for error in errors.errors():
                    findings += _error_findings(kind, (key, *error["loc"]), error)
        elif rest is not None:
            valid[key] = getattr(rest, item.name)
        elif item.default is not dataclasses.MISSING:
            valid[key] = item.default
        else:
            findings.append(((), f"`{key}` {MISSING}"))
    return valid, findings


def _fill_defaults(plain: Mapping[str, Any], kind: Any) -> dict[str, Any]:
    """Complete each nested map of settings from the default of the field that holds it.

    For a field whose default is a batch of 2,000 items, `{age: 1 s}` keeps the 2,000 items rather
    than taking the default of the batch class.
    """
    completed = dict(plain)
    for key, (inner, default) in _inner_settings(kind).items():
        if isinstance(given := completed.get(key), Mapping):
            completed[key] = _fill_defaults({**default, **given}, inner)
    return completed


@cache
def _inner_settings(kind: Any) -> dict[str, tuple[Any, dict[str, Any]]]:
    """Return the class and the plain default of each field of `kind` that holds settings."""
    found = {}
    for item in dataclasses.fields(kind):
        key = yaml_key(item.name)
        if is_settings(inner := without_none(members_of(kind)[key])):
            found[key] = inner, to_plain(item.default) if is_settings(type(item.default)) else {}
    return found


def _error_findings(kind: Any, location: tuple[str | int, ...], error: Any) -> list[Finding]:
    """Translate one pydantic validation error into (path, message) pairs for the user."""
    path = tuple(step for step in location if not _is_tag(step))
    given = error["input"]
    context = error.get("ctx", {})
    message = str(error["msg"])
    match error["type"]:
        case "value_error":
            cause = context["error"]
            if isinstance(cause, QuantityError) and cause.parts:
                return [((*path, part), text) for part, text in cause.parts]
            message = str(cause)
        case "unexpected_keyword_argument":
            return [_unknown_key(kind, location)]
        case "missing":
            message = f"`{path[-1]}` {MISSING}"
            path = path[:-1]
        case "kind" if not isinstance(given, Mapping):
            message = _EXPECTED["dict_type"]
        case "kind" if "kind" not in given:
            message = f"`kind` {MISSING}"
        case "kind":
            near = hint(str(given["kind"]), context["names"].split(", "), cutoff=0.6)
            path = (*path, "kind")
            message = f"unknown kind `{given['kind']}`; {near}"
        case "literal_error":
            shown = f"`{given}`" if isinstance(given, str | int) else "this"
            message = f"{shown} is not one of: {context['expected'].replace(chr(39), '')}"
        case "dataclass_type" if given is True:
            message = f"{_EXPECTED['dict_type']}; write `{{}}` to use the defaults"
        case "too_long":
            message = f"expected {context['max_length']} items, found {context['actual_length']}"
        case other:
            message = _EXPECTED.get(other, message)
    return [(path, message)]


def _is_tag(step: str | int) -> bool:
    return isinstance(step, str) and step.startswith(TAG)


def _unknown_key(kind: Any, location: tuple[str | int, ...]) -> Finding:
    """Return the path and the error message for an unknown key, with a suggestion."""
    *outer, key = location
    for step in outer:
        kind = kinds_of(kind)[str(step)[len(TAG) :]] if _is_tag(step) else item_of(kind, step)
    near = key_hint(without_none(kind), str(key))
    path = tuple(step for step in outer if not _is_tag(step))
    return (*path, Key(key)), f"unknown key `{key}`; {near}"
