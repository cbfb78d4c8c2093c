"""Two runs or studies, replicate against replicate: paired differences with intervals.

Owns: what is paired with what. Points are paired by their settings, replicates by their number:
the same number means the same chance, so what both share cancels. Must not know: terminals.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from statistics import fmean

from sim.analysis.results import Settings, metric_of, results_of
from sim.analysis.stats.intervals import Interval, paired_interval
from sim.record.runs import Run, RunError
from sim.record.summary import METRICS, RunMetric


@dataclass(frozen=True, slots=True)
class Difference:
    """A metric of one point: right less left, over the pairs where both had something to measure.

    `point`: on the right side; `unmeasured`: pairs where one side or both had nothing to measure;
    they are in no figure here.
    """

    point: int
    settings: Settings
    metric: RunMetric
    left_mean: float
    right_mean: float
    difference: Interval
    unmeasured: int
    marks: tuple[str, str] = ("", "")
    """`> ` before the mean of a side that may be larger."""

    @property
    def clear(self) -> bool:
        """True if the interval excludes 0."""
        return self.difference.lower > 0 or self.difference.upper < 0

    @property
    def relative(self) -> float | None:
        """The difference over the left mean; None where that is 0."""
        return self.difference.estimate / self.left_mean if self.left_mean else None


@dataclass(frozen=True, slots=True)
class Comparison:
    """Differences by point and metric. `equal`: (point, metric) rows whose pairs are all equal.

    `left_only`, `right_only`: points that have no partner. `unpaired`: whole replicates that the
    other side lacks. `caveats`: what else, beside the settings, can explain a difference.
    """

    differences: Sequence[Difference]
    equal: int
    left_only: Sequence[Settings]
    right_only: Sequence[Settings]
    pairs: int
    unpaired: int
    caveats: Sequence[str] = ()


def compare(
    left: Run, right: Run, metrics: Sequence[str] = (), confidence: float = 0.95
) -> Comparison:
    """Compare every metric, or those named, of every point that both have.

    Raises RunError where the seeds differ (then replicates of one number share nothing), where no
    point has a partner, or where no replicate is whole on both sides.
    """
    seeds = left.manifest["seed"], right.manifest["seed"]
    if seeds[0] != seeds[1]:
        raise RunError(
            f"seeds {seeds[0]} and {seeds[1]}: replicates of one number share no chance, so "
            "they make no pairs; run both scenarios with the same --seed"
        )
    chosen = [metric_of(name) for name in metrics] or list(METRICS)
    ours, theirs = results_of(left), results_of(right)
    partners = {settings: point for point, settings in enumerate(right.settings)}
    shared = [(p, partners[s], s) for p, s in enumerate(left.settings) if s in partners]
    if not shared:
        raise RunError(f"no point in common: {_first(left)} against {_first(right)}")
    differences, equal, pairs = [], 0, 0
    for left_point, right_point, settings in shared:
        pairs += sum(
            (right_point, n) in theirs.by_place for p, n in ours.by_place if p == left_point
        )
        for metric in chosen:
            sides = (
                ours.by_number(left_point, metric.name),
                theirs.by_number(right_point, metric.name),
            )
            found = difference(right_point, settings, metric, *sides, confidence)
            if found is None:
                continue
            if found.difference.lower == found.difference.upper == 0:
                equal += 1
            else:
                marks = ours.mark(left_point, metric.name), theirs.mark(right_point, metric.name)
                differences.append(replace(found, marks=marks))
    if not pairs:
        raise RunError("no replicate is whole on both sides")
    left_settings = dict.fromkeys(left.settings)
    return Comparison(
        differences,
        equal,
        [settings for settings in left.settings if settings not in partners],
        [settings for settings in right.settings if settings not in left_settings],
        pairs,
        len(ours.by_place) + len(theirs.by_place) - 2 * pairs,
        list(_caveats(left, right)),
    )


def _caveats(left: Run, right: Run) -> Iterator[str]:
    """Yield that two runs differ in length, and that they were made by different source code."""
    lengths = [
        {stored.result.simulated_ns for stored in results_of(run).by_place.values()}
        for run in (left, right)
    ]
    if lengths[0] != lengths[1]:
        yield "A and B simulate different lengths of time, so their counts are not comparable"
    if left.manifest["versions"].get("source") != right.manifest["versions"].get("source"):
        yield "A and B were made by different versions of creto-sim, which can explain differences"


def _first(run: Run) -> str:
    words = ", ".join(f"{path} = {value}" for path, value in run.settings[0])
    return words or "no sweep"


def difference(
    point: int,
    settings: Settings,
    metric: RunMetric,
    left: Mapping[int, float | None],
    right: Mapping[int, float | None],
    confidence: float,
) -> Difference | None:
    """Compare one metric by the replicates' numbers; None where no pair has it on both sides."""
    shared = [(left[number], right[number]) for number in left if number in right]
    pairs = [
        (before, after) for before, after in shared if before is not None and after is not None
    ]
    if not pairs:
        return None
    before, after = zip(*pairs, strict=True)
    found = paired_interval(before, after, confidence)
    if len(pairs) == 1 and found.estimate == 0:
        found = Interval(0.0, 0.0, 0.0, confidence, 1)
    unmeasured = len(shared) - len(pairs)
    return Difference(point, settings, metric, fmean(before), fmean(after), found, unmeasured)
