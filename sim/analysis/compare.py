"""Compare runs or studies with the first of them, by the paired differences of their metrics.

Points are paired by their values, and replicates by their number. Replicates with the same number
use the same random numbers, so the noise that they share cancels.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, replace
from string import ascii_uppercase
from textwrap import shorten

import polars as pl

from sim.analysis.card import Card, Displayed, TextTable
from sim.analysis.formatting import RANGE_NOTE, SAME, percent, plural
from sim.analysis.frames import shown_value, with_settings
from sim.analysis.paired import Difference, difference
from sim.analysis.result_frame import ResultFrame
from sim.analysis.results import (
    Settings,
    honest_first,
    metric_of,
    named_settings,
    point_labels,
    readable_scenario,
    results_of,
    settings_text,
    shown_name,
    sweep_of,
)
from sim.analysis.story.caveats import point_caveats
from sim.record.folder.own_files import source_digests
from sim.record.folder.runs import Run, RunError
from sim.record.metrics.asked import find_metric
from sim.record.metrics.catalogue import RunMetric
from sim.record.metrics.outcomes import FLOODS
from sim.scenario.formats.defaults import SWITCHES
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import HONEST
from sim.scenario.sections.sweep import by_value, value_text, values_at
from sim.settings.fields import to_plain

_HEADS = ("metric", "pairs", "A", "B", "B - A", "relative")
_HEADS_OF_SEVERAL = ("metric", "result X", "pairs", "A", "X", "X - A", "relative")
_CARD_ROWS = 20
_NAMED_CHANGES = 5
_LONGEST_VALUE = 60


@dataclass(frozen=True, slots=True, repr=False)
class Comparison(Displayed):
    """Paired differences between a baseline A and runs or studies B, C, etc. Displays as a card.

    Attributes:
        differences: One entry per point, metric and result that differs in at least one pair.
        unchanged: One entry per point, metric and result that is equal in every pair.
        left_only: The settings of points in A that another result lacks.
        right_only: The settings of points missing from A.
        pairs: The number of paired replicates.
        unpaired: The number of complete replicates without a partner.
        caveats: Other possible causes of a difference, such as different simulator versions.
        runs: A, B and any further results.
        confidence: The confidence level of the intervals.
    """

    differences: Sequence[Difference]
    unchanged: Sequence[Difference]
    left_only: Sequence[Settings]
    right_only: Sequence[Settings]
    pairs: int
    unpaired: int
    caveats: Sequence[str]
    runs: tuple[Run, ...]
    confidence: float

    @property
    def equal(self) -> int:
        """The number of entries in `unchanged`."""
        return len(self.unchanged)

    def frame(self) -> pl.DataFrame:
        """Return one row per point and metric: both means, their difference and its interval."""
        rows = sorted([*self.differences, *self.unchanged], key=lambda row: row.point)
        frames = {
            side: differences_frame(run, [row for row in rows if row.side == side])
            for side, run in _others(self.runs)
        }
        if len(frames) == 1:
            return frames["B"]
        named = (each.select(pl.lit(side).alias("result"), "*") for side, each in frames.items())
        return ResultFrame.of(pl.concat(named, how="diagonal_relaxed"))

    def _table(self, rows: Sequence[Difference]) -> TextTable:
        if len(self.runs) == 2:
            return TextTable(_HEADS, [_difference_cells(row) for row in rows])
        return TextTable(_HEADS_OF_SEVERAL, [_difference_cells(row, row.side) for row in rows], 2)

    def point_tables(self) -> dict[str, TextTable]:
        """Return a text table of differences for each point, keyed by the point's settings."""
        rows: dict[str, list[Difference]] = {}
        named = dict(zip(self.runs[0].settings, named_settings(self.runs[0]), strict=True))
        for row in self.differences:
            rows.setdefault(settings_text(named[row.settings]), []).append(row)
        return {settings: self._table(found) for settings, found in rows.items()}

    def whole_table(self) -> TextTable:
        """Return the differences at all points as one text table."""
        table = self._table(self.differences)
        if len(self.runs[1].settings) == 1:
            return table
        labels = point_labels(self.runs[0])
        pairs = zip(self.differences, table.rows, strict=True)
        rows = [[labels[row.settings], *cells] for row, cells in pairs]
        return TextTable(["settings", *table.heads], rows, table.labels + 1)

    def card(self) -> Card:
        """Return the summary card."""
        table = self.whole_table()
        rest = len(self.differences) - _CARD_ROWS
        more = [f"{plural(rest, 'more difference')} in frame()"] if rest > 0 else []
        first, *others = (
            f"{run.manifest['scenario']['name']} ({side})"
            for side, run in zip(ascii_uppercase, self.runs, strict=False)
        )
        changes = (_changes(self.runs[0], run, side) for side, run in _others(self.runs))
        return Card(
            title=f"Comparison of {first} with {', '.join(others)}",
            warnings=[("warning", caveat) for caveat in self.caveats],
            lines=[("changed", text) for text in filter(None, changes)],
            table=replace(table, rows=table.rows[:_CARD_ROWS], notes=[*more, *self.notes()]),
        )

    def notes(self) -> Iterator[str]:
        """Yield notes that explain the table and what it omits."""
        rows = self.differences
        yield f"{plural(self.pairs, 'pair')} of replicates with common random numbers"
        if intervals := sum(row.difference.n > 1 for row in rows):
            yield (
                f"differences have a {percent(self.confidence)} confidence interval (Student's t); "
                f"* marks one that excludes 0; of {plural(intervals, 'interval')}, about "
                f"{intervals * (1 - self.confidence):.1f} miss the true difference by chance"
            )
        if any(row.difference.width == 0 for row in rows):
            yield f"{SAME}: every pair gave this difference"
        if intervals < len(rows):
            yield "a single pair has no interval: run both with more replicates"
        if any(row.shows_range for row in rows):
            yield RANGE_NOTE
        if self.equal:
            yield f"{_are(self.equal, 'metric')} equal in every pair and not shown"
        if self.unpaired:
            yield f"{_are(self.unpaired, 'replicate')} complete on one side only and left out"
        where = ("in A only", "in B only") if len(self.runs) == 2 else ("not in all", "not in A")
        for text, points in zip(where, (self.left_only, self.right_only), strict=True):
            if points:
                yield f"{text}: {plural(len(points), 'point')}"
        if any(row.unmeasured for row in rows):
            yield "(-n): pairs in which one side has no value, which are left out"
        if any("> " in row.marks for row in rows):
            yield ">: a lower bound, because a run ended during a wait; B - A is undetermined"


def _others(runs: Sequence[Run]) -> Iterator[tuple[str, Run]]:
    """Return the results that are compared with A, each with its letter."""
    return zip(ascii_uppercase[1:], runs[1:], strict=False)


def _are(count: int, noun: str) -> str:
    return f"{plural(count, noun)} {'is' if count == 1 else 'are'}"


def _difference_cells(row: Difference, *side: str) -> list[str]:
    """Return a table row: metric (starred if clear), side, number of pairs, means and changes."""
    return [
        row.metric.title + (" *" if row.clear else ""),
        *side,
        f"{row.difference.n}" + (f" (-{row.unmeasured})" if row.unmeasured else ""),
        *row.mean_texts(),
        row.change_text(),
        row.relative_text(),
    ]


def differences_frame(run: Run, differences: Sequence[Difference]) -> pl.DataFrame:
    """Return differences as a frame, in the unit with which each metric's name ends."""
    rows = []
    for row in differences:
        name = row.metric.name
        found = row.limits
        numbers = (row.left_mean, row.right_mean, found.estimate, found.lower, found.upper)
        values = (shown_value(name, number) for number in numbers)
        rows.append((row.point, shown_name(name), found.n, *values, "> " in row.marks))
    schema = {
        "point": pl.Int64,
        "metric": pl.String,
        "pairs": pl.Int64,
        **dict.fromkeys(("a", "b", "difference", "lower", "upper"), pl.Float64),
        "has_lower_bound": pl.Boolean,
    }
    return with_settings(run, pl.DataFrame(rows, schema=schema, orient="row"))


def _changes(left: Run, right: Run, side: str) -> str:
    """Return a line for each setting in which the scenarios of two runs differ."""
    a, b = readable_scenario(left), readable_scenario(right)
    return "" if a is None or b is None else changed_settings(a, b, side)


def _have_same_scenario(left: Run, right: Run) -> bool:
    a, b = readable_scenario(left), readable_scenario(right)
    return a is not None and b is not None and not changed_settings(a, b)


def changed_settings(a: Scenario, b: Scenario, side: str = "B") -> str:
    """Return a line for each of the first few settings in which two scenarios differ."""
    labels = dict.fromkeys(("name", "title", "question", "defaulted"))
    changed = _changed_settings("", *(to_plain(each) | labels for each in (a, b)))
    found = [
        f"{key}: {_setting_text(key, before)} in A, {_setting_text(key, after)} in {side}"
        for key, before, after in changed
    ]
    rest = len(found) - _NAMED_CHANGES
    return "\n".join([*found[:_NAMED_CHANGES], *([f"and {rest} more"] if rest > 0 else [])])


def _changed_settings(path: str, a: object, b: object) -> Iterator[tuple[str, object, object]]:
    """Yield the key and both values of each setting that differs. An absent one is None."""
    if isinstance(a, list) and isinstance(b, list) and len(a) == len(b):
        # Points are paired by value, so the order of a grid's values is no change.
        if path.startswith(".sweep.grid") and {*map(by_value, a)} == {*map(by_value, b)}:
            return
        a, b = dict(enumerate(a)), dict(enumerate(b))
    if isinstance(a, dict) and isinstance(b, dict):
        for key in a | b:
            yield from _changed_settings(f"{path}.{key}", a.get(key), b.get(key))
    elif by_value(a) != by_value(b) and not path.startswith(".sweep.names"):
        yield path[1:], a, b


def _setting_text(key: str, value: object) -> str:
    """Format a setting's value for a table cell, with None as "off" or "not set"."""
    unset = "off" if key in SWITCHES else "not set"
    text = unset if value is None else value_text(value)
    text = "set" if isinstance(value, dict) and len(text) > _LONGEST_VALUE else text
    return shorten(text, _LONGEST_VALUE, placeholder=" ...")


def compare(
    left: Run,
    right: Run,
    metrics: Sequence[str] = (),
    confidence: float = 0.95,
    more: Sequence[Run] = (),
) -> Comparison:
    """Compare all metrics, or the named ones, of `right` and of each of `more` with `left`.

    The metrics of honest users come first. Unless they are named, those that start with `honest_`
    are left out if no attack sent requests, because they then repeat the plain ones. A metric that
    exists only because the scenario expects something of it is always compared.

    Raises RunError if the seeds differ, if no point has a partner, or if no replicate is complete
    on both sides.
    """
    runs = (left, right, *more)
    if len(runs) > len(ascii_uppercase):
        raise RunError(f"{len(runs)} results are too many: compare at most {len(ascii_uppercase)}")
    is_flooded = any(results_of(run).has_attack_traffic for run in runs)
    distinct = [each for each in honest_first() if is_flooded or not each.repeats_another]
    chosen = [metric_of(name) for name in metrics] or [*distinct, *_expected_besides(left)]
    found = [_compare_points(left, run, side, chosen, confidence) for side, run in _others(runs)]
    points = {settings: point for point, settings in enumerate(left.settings)}
    differences = [row for each in found for row in each.differences]
    unchanged = [row for each in found for row in each.unchanged]
    compared = {row.metric.name for row in (*differences, *unchanged)}
    caveats = [caveat for each in found for caveat in each.caveats]
    caveats += [
        f"`{name}` is left out, because no pair has a value on both sides"
        for name in metrics
        if metric_of(name).name not in compared
    ]
    return Comparison(
        sorted(differences, key=lambda row: (points[row.settings], chosen.index(row.metric))),
        unchanged,
        list(dict.fromkeys(point for each in found for point in each.left_only)),
        list(dict.fromkeys(point for each in found for point in each.right_only)),
        sum(each.pairs for each in found),
        sum(each.unpaired for each in found),
        list(dict.fromkeys(caveats)),
        runs,
        confidence,
    )


def _expected_besides(run: Run) -> list[RunMetric]:
    """Return the metrics that a run has only because its scenario expects something of them."""
    stored = (name for each in results_of(run).by_place.values() for name in each.result.metrics)
    usual = {each.name for each in honest_first()}
    found = (find_metric(name) for name in dict.fromkeys(stored) if name not in usual)
    return [metric for metric in found if metric]


def _compare_points(
    left: Run, right: Run, side: str, chosen: Sequence[RunMetric], confidence: float
) -> Comparison:
    """Compare some metrics at every point that two runs have. `side` is the letter of `right`."""
    seeds = left.manifest["seed"], right.manifest["seed"]
    if seeds[0] != seeds[1]:
        raise RunError(
            f"seeds {seeds[0]} and {seeds[1]}: the replicates use different random numbers, so "
            "they cannot be paired; run both scenarios with the same seed"
        )
    ours, theirs = (results_of(run, [each.name for each in chosen]) for run in (left, right))
    partners = _partners(left, right)
    shared = [
        (p, partners[p], settings) for p, settings in enumerate(left.settings) if p in partners
    ]
    if not shared:
        raise RunError(f"no point in common: {_first(left)} against {_first(right)}")
    differences: list[Difference] = []
    unchanged: list[Difference] = []
    is_same = _have_same_scenario(left, right)
    pairs = 0
    for left_point, right_point, settings in shared:
        pairs += sum(
            (right_point, n) in theirs.by_place for p, n in ours.by_place if p == left_point
        )
        sides = ours.of_point(left_point), theirs.of_point(right_point)
        for metric in chosen:
            found = difference(
                right_point, settings, metric, *sides, confidence, is_same_scenario=is_same
            )
            if found is None:
                continue
            listed = unchanged if found.is_equal else differences
            listed.append(replace(found, side=side))
    if not pairs:
        raise RunError("no replicate is complete on both sides")
    paired = set(partners.values())
    return Comparison(
        differences,
        unchanged,
        [settings for point, settings in enumerate(left.settings) if point not in partners],
        [settings for point, settings in enumerate(right.settings) if point not in paired],
        pairs,
        len(ours.by_place) + len(theirs.by_place) - 2 * pairs,
        [*_caveats(left, right, side), *grave_points("A", left), *grave_points(side, right)],
        (left, right),
        confidence,
    )


def _partners(left: Run, right: Run) -> dict[int, int]:
    """Return for each point of `left` the point of `right` with the same values, if it has one."""
    keys = [_point_values(run) for run in (left, right)]
    # The texts decide if this version cannot read the scenario of either run.
    ours, theirs = keys if all(keys) else (left.settings, right.settings)
    points: dict[Hashable, list[int]] = {}
    for point, key in enumerate(theirs):
        points.setdefault(key, []).append(point)
    return {point: points[key].pop(0) for point, key in enumerate(ours) if points.get(key)}


def _point_values(run: Run) -> Sequence[Hashable]:
    """Return a hashable key of the swept values of each point, or [] without a sweep."""
    if (sweep := sweep_of(run)) is None:
        return []
    return [by_value(values_at(sweep, ranks)) for ranks in sweep.indices()]


def grave_points(side: str, run: Run) -> Iterator[str]:
    """Yield a sentence for each of the first points at which the chain did not work."""
    caveats = point_caveats(run, only_grave=True)
    marked = [(point, text) for point, text in zip(run.settings, caveats, strict=True) if text]
    if len(run.settings) == 1 and run.verdict != "violated":
        return  # `_caveats` counts the halts and stalls.
    labels = point_labels(run) if marked else {}
    for point, text in marked[:_NAMED_CHANGES]:
        yield f"{side}{f' at {labels[point]}' if point else ''}: {text}"
    if (rest := len(marked) - _NAMED_CHANGES) > 0:
        yield f"{side} has a violation, a halt or a stall at {plural(rest, 'more point')}"


def _caveats(left: Run, right: Run, side: str) -> Iterator[str]:
    """Yield a sentence if two runs differ in length, input files, version or what they measured."""
    lengths = [
        {stored.result.simulated_ns for stored in results_of(run).by_place.values()}
        for run in (left, right)
    ]
    if lengths[0] != lengths[1]:
        yield f"A and {side} simulate different lengths of time, so their counts are not comparable"
    kept, other = (source_digests(run.manifest) for run in (left, right))
    if edited := [name for name in kept if name in other and kept[name] != other[name]]:
        yield f"A and {side} used different contents of own/{', own/'.join(edited)}"
    versions = [run.manifest["versions"] for run in (left, right)]
    if versions[0].get("source") != versions[1].get("source"):
        a, b = (f"{v.get('creto-sim')}, source {v.get('source', 'unknown')[:8]}" for v in versions)
        yield (
            f"A and {side} were made by different versions of creto-sim ({a}; {b}), which alone "
            "can explain differences; run both with one version"
        )
    sides = {"A": left, side: right}
    if mixed := [letter for letter, run in sides.items() if _counts_attacks_in(run)]:
        yield f"all metrics of {' and '.join(mixed)} include the requests that attacks sent"
    if flooded := [letter for letter, run in sides.items() if results_of(run).has_attack_traffic]:
        yield (
            f"attacks sent requests in {' and '.join(flooded)}; only `served_in_time` and the "
            f"metrics that start with `{HONEST}` leave those out"
        )
    for state in ("halted", "stalled"):
        a_stops, b_stops = (_stops(run, state) for run in (left, right))
        if a_stops or b_stops:
            yield f"the chain {state} in {plural(a_stops, 'run')} of A and in {b_stops:,} of {side}"


def _counts_attacks_in(run: Run) -> bool:
    """Return whether a version made the run that did not record the attackers' requests apart."""
    scenario = readable_scenario(run)
    stored = results_of(run).by_place.values()
    has_floods = scenario is not None and any(each.kind in FLOODS for each in scenario.adversaries)
    return has_floods and not any("served_in_time_ppm" in each.result.metrics for each in stored)


def _stops(run: Run, state: str) -> int:
    """Count the replicates that halted or stalled; `..._since` has a value only in those."""
    stored = results_of(run).by_place.values()
    return sum(each.result.metrics.get(f"{state}_since_ns") is not None for each in stored)


def _first(run: Run) -> str:
    """Return the settings of a run's first point, as text."""
    text = ", ".join(f"{path} = {value}" for path, value in run.settings[0])
    return text or "no sweep"
