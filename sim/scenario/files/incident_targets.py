"""Finds the validators that the cells of an incident name."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, TypeAlias

from sim.faults.kinds import Incidents
from sim.scenario.geography import region_named
from sim.scenario.sections.chain import NetworkSettings
from sim.scenario.sections.validators import Validators
from sim.settings.labels import fold_label as folded_value
from sim.settings.labels import label_named
from sim.world.network.regions import provider_of, spread_over_zones

Cells: TypeAlias = tuple[str | None, ...]
"""The cells of a row that select validators."""


class TargetMatch(NamedTuple):
    """The validators that a cell names. If it names one location, `scope` says of what kind."""

    nodes: frozenset[int]
    scope: str = ""
    name: str = ""
    labels: tuple[str, ...] = ()
    """The labels by which they were found."""


@dataclass(frozen=True, slots=True)
class IncidentSetting:
    """A table of incidents, with the sections of the scenario whose names it uses."""

    source: Incidents
    network: NetworkSettings
    validators: Validators


class IncidentTargets:
    """Finds the validators of a row: those that all its filled cells name.

    `columns` has the role of each column that selects validators. That of a label's is empty.
    """

    def __init__(self, setting: IncidentSetting, columns: Mapping[str, str]) -> None:
        self._setting = setting
        self._regions = setting.validators.regions()
        self._labels = setting.validators.labels
        self.columns = columns
        self._known: dict[Cells, TargetMatch] = {}
        names = setting.source.names
        labels = {**self._labels, "name": names} if names else self._labels
        self._values = {
            name: _index(list(map(folded_value, each))) for name, each in labels.items()
        }
        self._names = labels
        self._places = {
            "region": _index(self._regions),
            "zone": _index(spread_over_zones(self._regions)),
            "provider": _index(list(map(provider_of, self._regions))),
        }

    def match(self, cells: Cells) -> TargetMatch:
        """Return the validators of a row."""
        if cells not in self._known:
            found = [self._cell(*each) for each in self._filled(cells).items()]
            nodes = frozenset.intersection(*(e.nodes for e in found)) if found else frozenset()
            whole = (each for each in found if each.scope and each.nodes == nodes)
            labels = tuple(label for each in found for label in each.labels)
            self._known[cells] = next(whole, TargetMatch(nodes))._replace(labels=labels)
        return self._known[cells]

    def problem(self, cells: Cells) -> tuple[str, str] | None:
        """Return a column and an error if a row names no validator, unless it may be skipped."""
        if self.match(cells).nodes or self._setting.source.unmatched == "skip":
            return None
        if not (filled := self._filled(cells)):
            problem = "the row does not specify what failed; fill it in, or add `unmatched: skip`"
            return next(iter(self.columns)), problem
        column = next((c for c, text in filled.items() if not self._cell(c, text).nodes), None)
        named = " and ".join(f"`{text}`" for c, text in filled.items() if column in (c, None))
        advice = "correct it, or add `unmatched: skip`"
        if self.columns.get(column or "") == "validator":
            advice = "list the validators' names in `names`, or add `unmatched: skip`"
        return column or next(iter(filled)), f"no validator matches {named}; {advice}"

    def _filled(self, cells: Cells) -> dict[str, str]:
        return {column: text for column, text in zip(self.columns, cells, strict=True) if text}

    def _cell(self, column: str, text: str) -> TargetMatch:
        """Return the targets in a cell: a single one, or else each item of a list."""
        found = self._first_match(column, text)
        if found.nodes or not re.search("[,;]", text):
            return found
        parts = [self._first_match(column, part.strip()) for part in re.split("[,;]", text)]
        if not all(each.nodes for each in parts) and self._setting.source.unmatched != "skip":
            return TargetMatch(frozenset())
        labels = tuple(label for each in parts for label in each.labels)
        return TargetMatch(frozenset().union(*(each.nodes for each in parts)), labels=labels)

    def _first_match(self, column: str, text: str) -> TargetMatch:
        return next(
            (each for each in self._readings(column, text) if each.nodes), TargetMatch(frozenset())
        )

    def _readings(self, column: str, text: str) -> Iterator[TargetMatch]:
        """Yield what a text may name in a column, best first."""
        role = self.columns[column]
        if role in ("region", "zone", "where"):
            name, slash, zone = text.partition("/")
            region = region_named(self._setting.network, name) or name
            yield self._place("zone" if slash else "region", region + slash + zone)
        if role in ("provider", "where"):
            yield self._place("provider", {"azure": "az"}.get(text.lower(), text.lower()))
        label, equals, value = text.partition("=")
        wanted = [(column, text), *([(label.strip(), value)] if equals else [])]
        wanted += (
            [("name", text), ("name", text.rpartition(":")[0])]
            if role in ("validator", "where")
            else []
        )
        wanted += [("city", text)] if role in ("region", "where") else []
        wanted += [(each, text) for each in self._labels] * (role == "where")
        for label, value in wanted:
            index = self._values.get(label_named(label, self._names) or "", {})
            nodes = frozenset(index.get(folded_value(value), ()) if value else ())
            yield TargetMatch(nodes, labels=(label,))
        if role in ("validator", "where"):
            count = len(self._regions)
            numbers = re.fullmatch(r"([0-9]{1,6})(?:\.0)?(?: ?- ?([0-9]{1,6}))?", text)
            if numbers and int(numbers[2] or numbers[1]) < count:
                yield TargetMatch(
                    frozenset(range(int(numbers[1]), int(numbers[2] or numbers[1]) + 1))
                )
            yield TargetMatch(frozenset(range(count) if text.lower() in ("all", "*") else ()))

    def _place(self, scope: str, name: str) -> TargetMatch:
        return TargetMatch(frozenset(self._places[scope].get(name, ())), scope, name)


def _index(values: Sequence[str]) -> dict[str, list[int]]:
    """Return the validators that have each value."""
    found: dict[str, list[int]] = {}
    for node, value in enumerate(values):
        found.setdefault(value, []).append(node)
    return found
