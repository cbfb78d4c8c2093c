"""A study as plots need it: the axes of its sweep as numbers with units, and its means."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from sim.analysis.formatting import brief, percent, plural
from sim.analysis.paired import Difference, difference
from sim.analysis.results import (
    VARIANT,
    PointRow,
    Results,
    metric_of,
    metrics_asked,
    named_settings,
    overview,
    results_of,
    stored_scenario,
    sweep_of,
    variant_names,
)
from sim.analysis.stats.intervals import Interval
from sim.analysis.story.caveats import point_caveats
from sim.record.folder.runs import Run, RunError
from sim.record.metrics.catalogue import RunMetric
from sim.scenario.model import Scenario
from sim.scenario.sections.sweep import GridDesign, Sobol, Zip, value_text
from sim.settings.quantities import DIMENSIONS, Dimension, QuantityError
from sim.settings.spellings import hint

MOST_METRICS = 4
"""The number of metrics that are shown if the user names none."""
_PARTIES = {"adversaries": "attackers", "faults": "faulty validators"}
_SHARES = {
    "stake": "stake",
    "weight": "weight",
    "share": "share of the validators",
    "heaviest": "weight, heaviest first",
    "lightest": "weight, lightest first",
}
"""Ways to select validators that take a share, in words."""
_COUNTS = ("count", "random", "by stake", "by weight")
"""Ways to select validators that take a number of them."""
_VAGUE = ("count", "kind", "rule", "rate", "size", "share", "start", "at", "until", "duration")
"""Names of settings that say little without the name of their section."""
_SWITCHES = {"{}": "on", "true": "on", "false": "off", "null": "default"}
_MOST_LISTED = 6


@dataclass(frozen=True, slots=True)
class Axis:
    """One setting that varies. `numbers` has its values in `unit`, or None if they are words."""

    path: str
    texts: tuple[str, ...]
    numbers: tuple[float, ...] | None
    unit: str
    title: str = ""
    """The name of an axis whose texts stand for several settings."""
    companions: tuple[str, ...] = ()
    """The further settings of a zip that change along a numeric axis, each with its values."""

    @property
    def name(self) -> str:
        """The setting's name in words."""
        return self.title or path_name(self.path)

    @property
    def ranks(self) -> list[int]:
        """The ranks of the values in the order in which figures show them: numbers ascending."""
        ranks = range(len(self.texts))
        return list(ranks) if self.numbers is None else sorted(ranks, key=self.numbers.__getitem__)

    @property
    def label(self) -> str:
        """Name and unit, for a figure's axis."""
        return f"{self.name} ({self.unit})" if self.unit else self.name


class Study:
    """The complete replicates of a study, with the means of some metrics at each point."""

    def __init__(self, run: Run, metrics: Sequence[str] = (), confidence: float = 0.95) -> None:
        self.run = run
        self.scenario: Scenario = stored_scenario(run)
        self.confidence = confidence
        names = metrics or metrics_asked(self.scenario)[:MOST_METRICS]
        self.metrics: tuple[RunMetric, ...] = tuple(metric_of(name) for name in names)
        self.results: Results = results_of(run, [m.name for m in self.metrics])
        self.rows: list[PointRow] = overview(run, [m.name for m in self.metrics], confidence)
        self.axes: tuple[Axis, ...] = axes_of(self.scenario)

    @property
    def caption(self) -> str:
        """The caption of a figure that rests on all complete replicates."""
        return self.caption_for([row.replicates for row in self.rows])

    def caption_for(self, counts: Sequence[int]) -> str:
        """Return the seed, the confidence, and the `counts` of replicates behind the points."""
        drawn = sorted(set(counts) - {0}) or [0]
        n = f"{drawn[0]}" if len(drawn) == 1 else f"{drawn[0]} to {drawn[-1]}"
        empty = f", no value at {plural(counts.count(0), 'point')}" if 0 in counts else ""
        intervals = f", {percent(self.confidence)} intervals" if drawn[-1] > 1 else ""
        return f"seed {self.scenario.seed}, n = {n} per point{intervals}{empty}"

    def count(self, point: int, metric: RunMetric) -> int:
        """Return the number of replicates in a point's mean."""
        mean = self.rows[point].means[metric.name]
        return 0 if mean is None else mean.n

    @cached_property
    def caveats(self) -> list[str]:
        """For each point, the violations, halts and stalls that a figure must show."""
        return point_caveats(self.run, only_grave=True)

    def words(self, point: int) -> str:
        """Describe a point by its name or its settings."""
        return point_names(self.run)[point]

    def point_names(self) -> tuple[str, list[str]]:
        """Return the names of the settings that vary, and each point's values or its name."""
        points = named_settings(self.run)
        paths = list(dict(points[0]))
        if paths == [VARIANT]:
            return self.axes[0].name, list(self.axes[0].texts)
        columns = [brief([dict(point)[path] for point in points]) for path in paths]
        values = ["; ".join(texts) for texts in zip(*columns, strict=True)]
        return "; ".join(path_names(paths)), values or ["all runs"]

    def arranged(self, x: str | None = None, series: str | None = None) -> list[int]:
        """Return the positions in `axes` of a figure's x axis, of its series, and of the others.

        Unless they are named, the x axis has numbers and the series have names, where the sweep has
        such settings. Among several, the one with most values is taken. Raises RunError for a name
        that is not that of one axis.
        """
        along, across = (None if name is None else self._axis_named(name) for name in (x, series))
        if along is not None and along == across:
            raise RunError(f"`x` and `series` both name {self.axes[along].path}")
        free = [at for at in range(len(self.axes)) if at not in (along, across)]

        def take(*, numbers: bool) -> int:
            def merit(at: int) -> tuple[bool, bool, int]:
                values = len(self.axes[at].texts)
                return values > 1, (self.axes[at].numbers is not None) == numbers, values

            return free.pop(free.index(max(free, key=merit)))

        if along is None and not free:
            raise RunError("no setting is left for the x axis: leave out `series`")
        order = [take(numbers=True) if along is None else along]
        if across is not None or free:
            order.append(take(numbers=False) if across is None else across)
        return order + free

    def _axis_named(self, name: str) -> int:
        """Return the position of an axis, by its path, an end of that, or its name in words."""
        paths = [axis.path for axis in self.axes]
        if name in paths:
            return paths.index(name)
        found = [
            at
            for at, axis in enumerate(self.axes)
            if name == axis.name or axis.path.endswith(f".{name}") or axis.path == f"{name}.kind"
        ]
        if len(found) != 1:
            advice = hint(name, paths, f"choose {' or '.join(paths)}")
            raise RunError(f"{name!r} does not name one axis of the sweep; {advice}")
        return found[0]

    def point(self, ranks: Sequence[int]) -> int:
        """Return the point at a place of the grid, by the rank of each axis's value."""
        place = 0
        for axis, rank in zip(self.axes, ranks, strict=True):
            place = place * len(axis.texts) + rank
        return place

    def ranks(self, point: int) -> list[int]:
        """Return the rank of each axis's value at a point. Raises RunError if there is none."""
        if not 0 <= point < len(self.rows):
            raise RunError(f"there is no point {point}; the last is {len(self.rows) - 1}")
        ranks = []
        for axis in reversed(self.axes):
            point, rank = divmod(point, len(axis.texts))
            ranks.append(rank)
        return ranks[::-1]

    def mean(self, ranks: Sequence[int], metric: RunMetric) -> Interval | None:
        """Return the mean at a place of the grid."""
        return self.rows[self.point(ranks)].means[metric.name]


def path_name(path: str) -> str:
    """Return a setting's name in words: `timer base`, `number of agents`, `attackers' stake`."""
    parts = path.replace("_", " ").split(".")
    if parts[-2:-1] == ["nodes"] and parts[0] in _PARTIES:
        party = _PARTIES[parts[0]]
        if parts[-1] in _SHARES:
            return f"{party}' {_SHARES[parts[-1]]}"
        return f"number of {party}" if parts[-1] in _COUNTS else f"{party} ({parts[-1]})"
    if parts[-1].isdigit() or parts[-1] in _VAGUE or parts[-2:-1] == ["nodes"]:
        section = [part for part in parts[:-1] if not part.isdigit()][-1:]
        is_count = parts[-1] == "count" and section[0].endswith("s")
        return f"number of {section[0]}" if is_count else " ".join([*section, parts[-1]])
    return parts[-1]


def path_names(paths: Sequence[str]) -> list[str]:
    """Return the names of some settings in words, or their paths if two names would be equal."""
    names = [path_name(path) for path in paths]
    return names if len(set(names)) == len(names) else list(paths)


def point_names(run: Run) -> list[str]:
    """Return a name for each point; see `Result.point_names`."""
    points = named_settings(run)
    first = points[0]
    if len(first) == 1 and (names := variant_names(run)):
        return names
    columns = [brief([text for _, text in column]) for column in zip(*points, strict=True)]
    words = path_names([path for path, _ in first])
    changes = [[at for at in range(len(first)) if point[at] != first[at]] for point in points]
    has_baseline = not first or (
        isinstance(sweep_of(run), Zip) and max(map(len, changes)) < len(first)
    )

    def described(row: int, at: int) -> str:
        return f"{words[at]}: {_SWITCHES.get(columns[at][row], columns[at][row])}"

    return [
        ", ".join(described(row, at) for at in (changed if has_baseline else range(len(first))))
        or "baseline"
        for row, changed in enumerate(changes)
    ]


def axes_of(scenario: Scenario) -> tuple[Axis, ...]:
    """Return the axes of a grid, or the single axis of a zip. Other scenarios have none."""
    sweep = scenario.sweep
    if isinstance(sweep, GridDesign):
        names = sweep.names or {}
        return tuple(
            Axis(path, names[path], None, "") if path in names else axis(path, values)
            for path, values in sweep.axes
        )
    return (_zipped_axis(sweep),) if isinstance(sweep, Zip) else ()


def _zipped_axis(sweep: Zip) -> Axis:
    """Return an axis that names every setting which varies, and has numbers if the first does."""
    axes = [axis(path, values) for path, values in sweep.axes]
    first, *others = varying = [each for each in axes if len(set(each.texts)) > 1] or axes[:1]
    names = path_names([each.path for each in varying])
    if sweep.names:
        return Axis(first.path, sweep.names, None, "", f"{VARIANT} ({', '.join(names)})")
    if first.numbers is not None and (not others or len(set(first.numbers)) == sweep.size):
        companions = []
        for name, other in zip(names[1:], others, strict=True):
            texts = [other.texts[rank] for rank in first.ranks]
            shown = texts if len(texts) <= _MOST_LISTED else [*texts[:2], "...", texts[-1]]
            companions.append(f"{name}: {'; '.join(shown)}")
        return replace(first, title=names[0], companions=tuple(companions))
    joined = zip(*(each.texts for each in varying), strict=True)
    return Axis(first.path, tuple(map("; ".join, joined)), None, "", "; ".join(names))


def axis(path: str, values: Sequence[Any]) -> Axis:
    """Read an axis: quantities in the unit that suits the largest, numbers, or words."""
    texts = tuple(value_text(value) for value in values)
    if all(not isinstance(v, bool | str | list | dict) for v in values):
        return Axis(path, texts, tuple(float(v) for v in values), "")
    for dimension in DIMENSIONS:
        try:
            amounts = [dimension.parse(value) for value in values]
        except QuantityError:
            continue
        unit, scale = _unit(dimension, max(amounts))
        return Axis(path, texts, tuple(amount / scale for amount in amounts), unit)
    return Axis(path, tuple(brief(texts)), None, "")


def _unit(dimension: Dimension, largest: int) -> tuple[str, float]:
    """Return the largest decimal unit that does not exceed an amount, and its size."""
    scales = [
        (scale, unit) for unit, scale in dimension.units.items() if set(str(scale)) <= set("01/")
    ]
    fitting = [pair for pair in scales if pair[0] <= largest]
    scale, unit = max(fitting, default=min(scales))
    return unit, float(scale)


def against_first(study: Study, metric: RunMetric) -> list[Difference]:
    """Return paired differences of every other point to the first one, where both have a value."""
    of_point = study.results.of_point
    found = (
        difference(
            row.point, row.settings, metric, of_point(0), of_point(row.point), study.confidence
        )
        for row in study.rows[1:]
    )
    return [each for each in found if each is not None]


def is_sobol(study: Study) -> bool:
    """Return True if the study has a design from which Sobol indices follow."""
    return isinstance(study.scenario.sweep, Sobol)
