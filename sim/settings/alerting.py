"""The settings of an alert rule, and the metrics that a rule may watch.

The metrics are listed in `data/alert_metrics.csv`. The package `monitor` evaluates the rules.
"""

from __future__ import annotations

import csv
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, Literal, TypeAlias

from sim.settings.fields import ByKey, Count, OneOf, Text, duration, settings, share

Dimension: TypeAlias = Literal["count", "duration", "share"]
Part: TypeAlias = Literal["", "agents", "compliance", "clouds"]


@dataclass(frozen=True, slots=True)
class Metric:
    """A value that is sampled once per simulated second during a run.

    A `counter` is a count since the start of the run, and every other metric is a gauge. Durations
    are in nanoseconds and shares in parts per million. `label` names what tells the metric's series
    apart, and is empty if there is only one. `part` is the section that a scenario needs for the
    metric, and is empty if every scenario has it.
    """

    name: str
    counter: bool
    dimension: Dimension
    meaning: str
    label: str = ""
    part: Part = ""


def _metric(row: Mapping[str, Any]) -> Metric:
    """Return the alert metric that a row of the metric table describes."""
    counter = row["kind"] == "counter"
    dimension: Any = "count" if counter else row["kind"]
    return Metric(row["name"], counter, dimension, row["meaning"], row["label"], row["part"])


_TABLE = Path(__file__).with_name("data") / "alert_metrics.csv"
METRICS = tuple(map(_metric, csv.DictReader(_TABLE.read_text(encoding="utf-8").splitlines())))
"""All metrics that a rule may watch."""

METRIC: dict[str, Metric] = {metric.name: metric for metric in METRICS}
NAMES = tuple(METRIC)
OF_THE_LEDGER = (
    *("reconciliations", "offences_punished", "stake_slashed", "old_epoch_timeouts"),
    *("operations_refused", "operations_evicted", "quorum_level", "quorum_rise"),
    *("members_lost", "proven_weight", "missed_weight"),
)
"""The metrics that only the main protocol has."""
OF_THE_GLOBAL_VIEW = ("violations", "consensus_lost", "unaccounted_messages")
"""The metrics that need the simulator's global view, so that no operator could watch them."""

RULE_NAME = Text(60, r"[a-z][a-z0-9_]*", "a name of lower-case letters, digits and _")
Severity: TypeAlias = Literal["info", "warning", "critical"]


@settings
class Rule:
    """An alert rule. It fires, separately for each series, when its condition has held long
    enough."""

    name: Annotated[str, RULE_NAME]
    """Name of the rule, as it appears in the `alerts` table."""
    severity: Severity = "warning"
    """Severity of the rule's alerts."""
    metric: Annotated[str, OneOf(NAMES, "metric")]
    """The metric that the rule watches."""
    over: Literal["last", "max", "min", "increase"] = "last"
    """How the samples in the window are aggregated: the `last`, `max` or `min` of a gauge, or the
    `increase` of a counter."""
    window_ns: Annotated[int, duration("1 s", "1 h")] = 1_000_000_000
    """Length of the window, in whole seconds."""
    per: Annotated[str, OneOf(NAMES, "metric")] | None = None
    """A second counter. The value is divided by this counter's increase over the window (or by 1 if
    it did not increase), and the threshold is then a share. Default: no division."""
    when: Literal["above", "below"] = "above"
    """Whether the rule fires when the value is strictly `above` or strictly `below` the
    threshold."""
    for_ns: Annotated[int, duration("0 s", "1 h")] = 0
    """How long the condition must hold before the rule fires, in whole seconds."""
    series: tuple[Annotated[str, Text(60)], ...] = ()
    """Values of the metric's label to watch, such as the kinds of fork. If the list is empty, all
    are watched."""
    reason: Annotated[str, Text(300)] = "no reason is stated"
    """Rationale for the threshold. It becomes the summary of the exported Prometheus rule."""
    runbook: Annotated[str, Text(300)] = "no step is stated"
    """First step to take when an alert fires."""


@settings
class CountRule(Rule):
    """An alert rule whose threshold is a count."""

    threshold: Annotated[int, Count(0, 2**53)]
    """The rule fires when the value crosses this threshold in the direction given by `when`."""


@settings
class DurationRule(Rule):
    """An alert rule whose threshold is a duration."""

    threshold_ns: Annotated[int, duration("0 s", "365 d")]
    """The rule fires when the value crosses this threshold in the direction given by `when`."""


@settings
class ShareRule(Rule):
    """An alert rule whose threshold is a share, or the ratio of two counters."""

    threshold_ppm: Annotated[int, share("0 %", "100000 %")]
    """The rule fires when the value crosses this threshold in the direction given by `when`."""


def dimension_of(metric: Any, per: Any) -> Dimension:
    """Return the dimension of the value that a rule compares with its threshold."""
    if per is not None:
        return "share"
    return METRIC[metric].dimension if metric in METRIC else "count"


def _rule_kind(value: Mapping[str, Any]) -> type[Rule] | None:
    """Return the class of a rule, given as a map of YAML values."""
    if "metric" not in value:
        return None
    metric = value["metric"] if isinstance(value["metric"], str) else ""
    kinds = {"count": CountRule, "duration": DurationRule, "share": ShareRule}
    return kinds[dimension_of(metric, value.get("per"))]


AlertRule: TypeAlias = Annotated[
    CountRule | DurationRule | ShareRule, ByKey("a rule", _rule_kind, ("metric",))
]


def threshold_of(rule: CountRule | DurationRule | ShareRule) -> int:
    """Return a rule's threshold in base units: a count, ns or ppm."""
    if isinstance(rule, CountRule):
        return rule.threshold
    return rule.threshold_ns if isinstance(rule, DurationRule) else rule.threshold_ppm
