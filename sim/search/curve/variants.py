"""Make the labelled scenarios of a figure from files, their sweeps and lists of values."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from math import prod
from typing import Any

from sim.analysis.formatting import class_names, join
from sim.answers.errors import Unworkable
from sim.plots.style import COLOURS
from sim.scenario.loading.load import from_values
from sim.scenario.loading.removal import before_changes
from sim.scenario.model import Scenario
from sim.search.text import flow

MOST_CURVES = 3 * len(COLOURS)


def scenarios_by_label(
    scenarios: Sequence[Scenario], axes: Mapping[str, Sequence[Any]], labels: Sequence[str] = ()
) -> dict[str, Scenario]:
    """Return the scenario of each curve by its label.

    Each point of a sweep is a curve, with each combination of the values in `axes`. `labels`
    replace those that are made from the scenarios' names and these values.
    """
    points = [(scenario.name, point) for scenario in scenarios for point in scenario.points()]
    if not 0 < (count := len(points) * prod(map(len, axes.values()))) <= MOST_CURVES:
        raise Unworkable(f"a figure can show 1 to {MOST_CURVES} curves, got {count}")
    curves = [
        (name, [*point.settings, *settings], scenario)
        for name, point in points
        for settings, scenario in _variants(point.scenario, axes)
    ]
    values = [value for _, settings, _ in curves for _, value in settings]
    shown = dict(zip(values, class_names(values), strict=True))
    found: dict[str, Scenario] = {}
    for name, settings, scenario in curves:
        parts = [_setting_label(path, shown[value]) for path, value in settings]
        label = join(name if len(scenarios) > 1 or not parts else "", *parts, by=", ")
        found[f"{label} ({len(found) + 1})" if label in found else label] = scenario
    if labels and not len(labels) == len({each.strip() for each in labels} - {""}) == count:
        usual = ", ".join(f"`{each}`" for each in found)
        raise Unworkable(f"expected one unique, non-empty label for each curve: {usual}")
    return dict(zip(labels or found, found.values(), strict=True))


def _variants(
    scenario: Scenario, axes: Mapping[str, Sequence[Any]]
) -> Iterator[tuple[list[tuple[str, str]], Scenario]]:
    """Yield the scenario with each combination of values, and those values as text."""
    for values in product(*axes.values()):
        changes = dict(zip(axes, values, strict=True))
        plain = before_changes(scenario, changes)
        texts = [(key, each if type(each) is str else flow(each)) for key, each in changes.items()]
        if changes.get("protocol.kind", scenario.protocol.kind) != scenario.protocol.kind:
            # The settings of one protocol mean nothing to another.
            plain["protocol"] = {"kind": changes["protocol.kind"]}
        yield texts, from_values(plain, changes) if changes else scenario


def _setting_label(path: str, value: str) -> str:
    """Return a short legend label for a setting's value, such as "50 validators"."""
    if path == "validators.count":
        return f"{value} validators"
    return value if path.endswith(".kind") else f"{path.rpartition('.')[2]} {value}"
