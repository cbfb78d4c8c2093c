"""The `expect` section: what a run is expected to show.

`metrics.csv` lists the metrics that an expectation may name, the dimension of each, and the part of
a scenario that it needs.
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
"""The dimension of each metric, by its name in `sim.record.summary` without the unit suffix."""
METRICS = tuple(DIMENSION)


def _metrics(dimension: str) -> tuple[str, ...]:
    return tuple(name for name in METRICS if DIMENSION[name] == dimension)


def needing(*parts: str) -> tuple[str, ...]:
    """Return the metrics that are measured only if a scenario has one of these parts."""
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
    """An expectation about safety."""

    safety: Literal["held", "violated"]
    """`held`: no two honest validators commit conflicting blocks. `violated`: some do, as an attack
    is meant to show."""


@settings
class LivenessBound:
    """The bound within which the network must commit in order to count as live."""

    commit_within_ns: Annotated[int, duration("1 ms", "1 d")]
    """Longest allowed time without a commit. Time under faults and attacks counts too."""
    after_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Time from which the bound applies, such as the end of a partition. Default: the start of the
    run."""


@settings
class Liveness:
    """An expectation that blocks keep being committed."""

    liveness: LivenessBound
    """How long the network may go without a commit, and from when."""


@settings
class LevelCourse:
    """Expected course of the quorum level. Levels: 0 (67 %), 1 (75 %), 2 (82 %)."""

    reached: Annotated[int, Count(0, 2)] | None = None
    """At least one epoch must run at this level or above. Default: not checked."""
    returned: Annotated[int, Count(0, 2)] | None = None
    """The last epoch must run at this level or below, after an epoch at a higher level. Default:
    not checked."""


@settings
class Level:
    """An expectation about how the quorum level rises and falls."""

    level: LevelCourse
    """The level that must be reached, the level to which the quorum must return, or both."""


@settings
class CountCheck:
    """An expectation that a count lies within bounds, inclusive."""

    metric: Annotated[str, OneOf(METRICS, "metric")]
    """Name of the metric."""
    at_least: Annotated[int, Count(0, 2**53)] | None = None
    """Smallest value that meets the expectation. Default: no lower bound."""
    at_most: Annotated[int, Count(0, 2**53)] | None = None
    """Largest value that meets the expectation. Default: no upper bound."""


@settings
class DurationCheck:
    """An expectation that a duration lies within bounds, inclusive."""

    metric: Annotated[str, OneOf(DURATION_METRICS, "metric")]
    """Name of the metric, without its unit suffix `_ns` or `_ppm`."""
    at_least_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Smallest value that meets the expectation. Default: no lower bound."""
    at_most_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Largest value that meets the expectation. Default: no upper bound."""


@settings
class SizeCheck:
    """An expectation that a number of bytes lies within bounds, inclusive."""

    metric: Annotated[str, OneOf(SIZE_METRICS, "metric")]
    """Name of the metric."""
    at_least_bytes: Annotated[int, size("0 B", "1000000 GB")] | None = None
    """Smallest value that meets the expectation. Default: no lower bound."""
    at_most_bytes: Annotated[int, size("0 B", "1000000 GB")] | None = None
    """Largest value that meets the expectation. Default: no upper bound."""


@settings
class ShareCheck:
    """An expectation that a share lies within bounds, inclusive."""

    metric: Annotated[str, OneOf(SHARE_METRICS, "metric")]
    """Name of the metric, without its unit suffix `_ns` or `_ppm`."""
    at_least_ppm: Annotated[int, share()] | None = None
    """Smallest value that meets the expectation. Default: no lower bound."""
    at_most_ppm: Annotated[int, share()] | None = None
    """Largest value that meets the expectation. Default: no upper bound."""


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
