"""Checks of the `alerts` section: conditions can be evaluated, and names are unique."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.protocol.units import SECOND_NS
from sim.scenario.rules.rulebook import Finding, needs
from sim.scenario.sections.alerts import shipped_rules
from sim.settings.alerting import METRIC
from sim.settings.errors import Path
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION


@needs("alerts!", "agents", "compliance", "clouds")
def _rules_can_be_evaluated(
    alerts: Any, agents: Any, compliance: Any, clouds: Any
) -> Iterator[Finding]:
    """Refuse alert rules with duplicate names, invalid conditions or unavailable metrics."""
    there = {"": True, "agents": agents, "compliance": compliance, "clouds": clouds}
    names = list(shipped_rules()) if alerts.rules else []
    shipped = len(names)
    for index, rule in enumerate(alerts.rules):
        path = ("alerts", "rules", index)
        if rule.name in names:
            ships = rule.name in names[:shipped]
            what = "is built in: override it under `changes`" if ships else "is defined twice"
            yield (*path, "name"), f"the rule `{rule.name}` {what}"
        names.append(rule.name)
        yield from _condition(path, rule)
        for key, name in (("metric", rule.metric), ("per", rule.per)):
            if name is not None and there[METRIC[name].part] is None:
                yield (*path, key), f"`{name}` requires the `{METRIC[name].part}` section"


def _condition(path: Path, rule: Any) -> Iterator[Finding]:
    """Yield errors for an alert condition that misuses its metric or has fractional seconds."""
    metric = METRIC[rule.metric]
    if metric.counter and rule.over != "increase":
        yield (*path, "over"), f"`{metric.name}` is a counter: use `increase`"
    if not metric.counter and rule.over == "increase":
        yield (*path, "over"), f"`{metric.name}` is not a counter: use `last`, `max` or `min`"
    if rule.per is not None:
        for key, name in (("metric", rule.metric), ("per", rule.per)):
            if not METRIC[name].counter:
                message = f"`{name}` is not a counter: `per` divides one counter by another"
                yield (*path, key), message
    if rule.series and not metric.label:
        yield (*path, "series"), f"`{metric.name}` has only one series"
    yield from _whole((*path, "window"), rule.window_ns)
    yield from _whole((*path, "for"), rule.for_ns)


def _whole(path: Path, span_ns: int | None) -> Iterator[Finding]:
    """Yield an error if a duration is not a whole number of seconds."""
    if span_ns is not None and span_ns % SECOND_NS:
        yield (
            path,
            f"must be a whole number of seconds, got {DURATION.format(span_ns)}; rules are "
            "evaluated once per second",
        )


@needs("alerts!")
def _changes_change_something(alerts: Any) -> Iterator[Finding]:
    """Refuse overrides of built-in alert rules that are ineffective, repeated or invalid."""
    if not alerts.enabled and (alerts.changes or alerts.rules):
        yield ("alerts", "enabled"), "alerting is off, so `rules` and `changes` have no effect"
    changed = [change.rule for change in alerts.changes]
    for index, change in enumerate(alerts.changes):
        path = ("alerts", "changes", index)
        yield from _whole((*path, "for"), change.for_ns)
        if change.rule in changed[:index]:
            yield (*path, "rule"), f"`{change.rule}` is changed twice"
        stated = to_plain(change).keys() - {"rule", "off"}
        if change.off == bool(stated):
            yield path, "set `threshold` or `for`, or set only `off: true`"
