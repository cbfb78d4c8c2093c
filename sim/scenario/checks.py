"""The section `expect`: expectations of a run, and the metrics that they may name.

Owns: the metrics (`metrics.csv`), their dimensions, and what a scenario needs for each.
Must not know: how they are measured.
"""

from __future__ import annotations

import csv
from collections.abc import Mapping
from dataclasses import fields
from pathlib import Path
from typing import Annotated, Any, Literal, TypeAlias

from sim.settings.fields import ByKey, Count, OneOf, duration, settings, share, size

with Path(__file__).with_name("metrics.csv").open(encoding="utf-8") as _file:
    _TABLE = list(csv.DictReader(_file))
DIMENSION: dict[str, str] = {row["metric"]: row["dimension"] for row in _TABLE}
"""Metrics that may be named, as `sim.record.summary` names them, but for units at their end."""
METRICS = tuple(DIMENSION)


def _metrics(dimension: str) -> tuple[str, ...]:
    return tuple(name for name in METRICS if DIMENSION[name] == dimension)


def needing(*parts: str) -> tuple[str, ...]:
    """Return the metrics that say nothing about a scenario without one of these parts."""
    return tuple(row["metric"] for row in _TABLE if row["needs"] in parts)


COUNT_METRICS, SIZE_METRICS = _metrics("count"), _metrics("size")
DURATION_METRICS, SHARE_METRICS = _metrics("duration"), _metrics("share")

BATCH_METRICS = needing("batches")
"""Metrics that only `record.batches` counts."""
AGENT_METRICS = needing("agents", "batches")
KEY_COUNTS, KEY_DURATIONS = needing("keys"), needing()
TRAIL_COUNTS, TRAIL_DURATIONS = needing("trails"), needing()


@settings
class Safety:
    """`held`: no two honest validators commit conflicting blocks. `violated`: some do."""

    safety: Literal["held", "violated"]
    """The expected outcome."""


@settings
class LivenessBound:
    """When the network counts as live."""

    commit_within_ns: Annotated[int, duration("1 ms", "1 d")]
    """Longest time without a commit, time under faults and attacks included."""
    after_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """The bound holds from this time on, such as that of a heal; by default from the start."""


@settings
class Liveness:
    """Commits keep coming."""

    liveness: LivenessBound
    """The bound."""


@settings
class LevelCourse:
    """Expected course of the quorum level. Levels: 0 (67 %), 1 (75 %), 2 (82 %)."""

    reached: Annotated[int, Count(0, 2)] | None = None
    """Some epoch ran at this level or above."""
    returned: Annotated[int, Count(0, 2)] | None = None
    """The last epoch ran at this level or below, after a higher one."""


@settings
class Level:
    """The course of the quorum level."""

    level: LevelCourse
    """The expected course."""


@settings
class CountCheck:
    """A count between two bounds, inclusive."""

    metric: Annotated[str, OneOf(METRICS, "metric")]
    """Name of the metric."""
    at_least: Annotated[int, Count(0, 2**53)] | None = None
    """Least value that meets the expectation."""
    at_most: Annotated[int, Count(0, 2**53)] | None = None
    """Greatest value that meets the expectation."""


@settings
class DurationCheck:
    """A duration between two bounds, inclusive."""

    metric: Annotated[str, OneOf(DURATION_METRICS, "metric")]
    """Name of the metric, without the unit."""
    at_least_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Least value that meets the expectation."""
    at_most_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Greatest value that meets the expectation."""


@settings
class SizeCheck:
    """A number of bytes between two bounds, inclusive."""

    metric: Annotated[str, OneOf(SIZE_METRICS, "metric")]
    """Name of the metric."""
    at_least_bytes: Annotated[int, size("0 B", "1000000 GB")] | None = None
    """Least value that meets the expectation."""
    at_most_bytes: Annotated[int, size("0 B", "1000000 GB")] | None = None
    """Greatest value that meets the expectation."""


@settings
class ShareCheck:
    """A share between two bounds, inclusive."""

    metric: Annotated[str, OneOf(SHARE_METRICS, "metric")]
    """Name of the metric, without the unit."""
    at_least_ppm: Annotated[int, share()] | None = None
    """Least value that meets the expectation."""
    at_most_ppm: Annotated[int, share()] | None = None
    """Greatest value that meets the expectation."""


MetricCheck: TypeAlias = CountCheck | DurationCheck | SizeCheck | ShareCheck


def bounds(check: MetricCheck) -> tuple[int | None, int | None]:
    """Return the least and the greatest value that meet a check, in the metric's unit."""
    least, greatest = (getattr(check, item.name) for item in fields(check)[1:])
    return least, greatest


def summary_name(check: MetricCheck) -> str:
    """Return the metric's name in `sim.record.summary`."""
    return measured_name(check.metric)


def measured_name(metric: str) -> str:
    """Return the name, unit included, under which a metric is measured."""
    return metric + {"duration": "_ns", "share": "_ppm"}.get(DIMENSION[metric], "")


def _check_kind(value: Mapping[str, Any]) -> type[Any] | None:
    """Return the class of an expectation, given as a map of YAML values."""
    if "metric" in value:
        dimension = DIMENSION.get(str(value["metric"]), "")
        kinds = {"duration": DurationCheck, "share": ShareCheck, "size": SizeCheck}
        return kinds.get(dimension, CountCheck)
    stated = {"safety": Safety, "liveness": Liveness, "level": Level}
    return next((kind for key, kind in stated.items() if key in value), None)


Check: TypeAlias = Annotated[
    Safety | Liveness | Level | CountCheck | DurationCheck | SizeCheck | ShareCheck,
    ByKey("an expectation", _check_kind, ("safety", "liveness", "level", "metric")),
]
