"""Every value of a scenario as a run stores it, so that no later default can change its meaning."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from decimal import Decimal
from typing import Any

from sim.scenario.model import Scenario
from sim.settings.document import yaml_text
from sim.settings.fields import to_plain


def stored_text(scenario: Scenario) -> str:
    """Return `Scenario.to_yaml`, in which every setting that is not set also appears, as `null`."""
    return yaml_text(to_plain(scenario, nulls=True))


def implied_values(scenario: Scenario) -> list[dict[str, Any]]:
    """Return, for each point of a sweep, the defaults that its swept values have changed.

    An example is the number of replicas in a sweep of regions. The keys are dotted paths.
    """
    if scenario.sweep is None:
        return []
    base = dict(_leaves(to_plain(replace(scenario, sweep=None, defaulted=None), nulls=True)))
    found = []
    for point in scenario.points():
        plain = to_plain(replace(point.scenario, defaulted=None), nulls=True)
        stated = dict(point.settings)
        changed = ((path, value) for path, value in _leaves(plain) if value != base.get(path, ...))
        found.append({path: value for path, value in changed if path not in stated})
    return found


def _leaves(plain: Any, *path: str) -> Iterator[tuple[str, Any]]:
    """Yield each innermost value of nested maps and lists, with its dotted path."""
    if plain and isinstance(plain, dict | list):
        for step, inner in plain.items() if isinstance(plain, dict) else enumerate(plain):
            yield from _leaves(inner, *path, str(step))
    else:
        yield ".".join(path), str(plain) if isinstance(plain, Decimal) else plain
