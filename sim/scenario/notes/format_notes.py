"""Says which defaults of `creto-sim/2` a scenario of the first format goes without."""

from __future__ import annotations

from dataclasses import fields
from typing import Any

from sim.scenario.formats.defaults import DEFAULTS, FIRST_FORMAT, SECOND_FORMAT, FormatDefault
from sim.scenario.formats.filling import changed_defaults, missed_defaults, sections_of, value_at
from sim.scenario.model import Scenario
from sim.scenario.sections.sweep import value_text
from sim.settings.fields import is_settings, members_of, to_plain, yaml_key

_POINTS_NAMED = 8
"""So many numbers of points fit on the line of a key."""


def format_notes(scenario: Scenario) -> list[str]:
    """Return one line if the second format would change the scenario, and else none."""
    return [f"{label}: {text}" for label, text in labelled_format_notes(scenario)]


def labelled_format_notes(scenario: Scenario) -> list[tuple[str, str]]:
    """Return the `format_notes` as lines of a card."""
    assumed = ", ".join(dict.fromkeys(default.formerly for default in missed_defaults(scenario)))
    if not assumed:
        return []
    return [("format", f"{FIRST_FORMAT} assumes {assumed}; see `creto-sim check --upgrade FILE`")]


def upgrade_lines(first: Scenario, second: Scenario) -> list[str]:
    """Return a heading, and a line for each value that differs between the formats.

    `first` and `second` are one file, loaded in either format.
    """
    points_of: dict[FormatDefault, dict[str, list[int]]] = {each: {} for each in DEFAULTS}
    points = first.points()
    for old, new in zip(points, second.points(), strict=True):
        for default in changed_defaults(old.scenario, new.scenario):
            change = f"{_text(new.scenario, default)}, not {_text(old.scenario, default)}"
            points_of[default].setdefault(change, []).append(old.index)
    lines = []
    for default, changes in points_of.items():
        for change, indices in changes.items():
            where = "" if len(indices) == len(points) else f" ({_points_text(indices)})"
            lines.append(f"  {default.key}: {change}{where}")
        lines += [f"    {default.reason}"] if changes else []
    if not lines:
        return [f"`schema: {SECOND_FORMAT}` would change nothing"]
    return [f"`schema: {SECOND_FORMAT}` would change these keys:", *lines]


def _points_text(indices: list[int]) -> str:
    if len(indices) > _POINTS_NAMED:
        return f"at {len(indices):,} points"
    return f"at point{'s' if indices[1:] else ''} {', '.join(map(str, indices))}"


def _text(scenario: Scenario, default: FormatDefault) -> str:
    """Return the value of a key as a file would state it, without the defaults of its class."""
    value = value_at(sections_of(scenario), default.steps)
    if value is None:
        return default.off
    if not is_settings(type(value)):
        holder: Any = type(value_at(sections_of(scenario), default.steps[:-1]))
        return value_text(to_plain(value, members_of(holder)[default.steps[-1]]))
    usual = [yaml_key(f.name) for f in fields(value) if getattr(value, f.name) == f.default]
    return value_text({k: v for k, v in to_plain(value).items() if k == "kind" or k not in usual})
