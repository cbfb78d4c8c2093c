"""Builds Prometheus rules and Grafana dashboards from the alert rules that a scenario evaluates."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from sim.live.metrics import SERVED
from sim.monitor.alerts import exported, exported_name, exported_value
from sim.scenario.model import Scenario
from sim.settings.alerting import METRICS, AlertRule, Metric, Part, dimension_of, threshold_of

# Grafana's grid is 24 columns wide, which gives three panels per row.
GRID_COLUMNS = 24
PANEL_COLUMNS = 8
PANEL_ROWS = 8

SCHEMA_VERSION = 39
"""The dashboard schema of Grafana 11. Later versions migrate it."""
ONLY_SIMULATED = "Simulation only: export this metric from a run with `creto-sim metrics`."
ONLY_ONCE_SEEN = "The panel is empty until the first such event."
_UNITS = {"count": "short", "duration": "s", "share": "percentunit"}
_COLOURS = {"info": "blue", "warning": "orange", "critical": "red"}


def prometheus_rules(scenario: Scenario) -> dict[str, Any]:
    """Return a Prometheus rule file with one group per severity, evaluated every second."""
    rules = scenario.alert_rules()
    severities = dict.fromkeys(rule.severity for rule in rules)
    return {
        "groups": [
            {
                "name": f"{scenario.name}-{severity}",
                "interval": "1s",
                "rules": [_entry(rule) for rule in rules if rule.severity == severity],
            }
            for severity in severities
        ]
    }


def _entry(rule: AlertRule) -> dict[str, Any]:
    """Return a rule for Prometheus, with a note if no deployed validator can make it fire."""
    entry = exported(rule)
    if not SERVED.keys() >= {rule.metric, rule.per or rule.metric}:
        entry["annotations"]["note"] = ONLY_SIMULATED
    return entry


def dashboards(scenario: Scenario) -> dict[str, dict[str, Any]]:
    """Return the Grafana dashboards by name: consensus, and parts that the scenario has."""
    rules = scenario.alert_rules()
    parts: dict[str, tuple[Part, ...]] = {
        "consensus": ("",) if scenario.clouds is None else ("", "clouds")
    }
    if scenario.agents is not None:
        parts["agents"] = ("agents",)
    if scenario.compliance is not None:
        parts["compliance"] = ("compliance",)
    return {name: _dashboard(scenario, name, rules, shown) for name, shown in parts.items()}


def _dashboard(
    scenario: Scenario, name: str, rules: Iterable[AlertRule], parts: tuple[Part, ...]
) -> dict[str, Any]:
    """Return a Grafana dashboard as JSON data, with a panel for each metric of `parts`."""
    metrics = [metric for metric in METRICS if metric.part in parts]
    metrics.sort(key=lambda metric: metric.name not in SERVED)
    rules = tuple(rules)
    return {
        "uid": f"creto-{name}-{scenario.digest[:16]}",
        "title": f"{scenario.title}: {name}",
        "tags": ["creto-sim", scenario.name],
        "schemaVersion": SCHEMA_VERSION,
        "refresh": "5s",
        "time": {"from": "now-15m", "to": "now"},
        "templating": {
            "list": [{"name": "source", "type": "datasource", "query": "prometheus"}],
        },
        "panels": [_panel(place, metric, rules) for place, metric in enumerate(metrics)],
    }


def _description(metric: Metric) -> str:
    """Return a Grafana panel's description: the metric's meaning, and when it has no data."""
    meaning = f"{metric.meaning[0].upper()}{metric.meaning[1:]}."
    if metric.name not in SERVED:
        return f"{meaning} {ONLY_SIMULATED}"
    if SERVED[metric.name] not in metric.meaning:
        meaning += f" From a deployed validator: {SERVED[metric.name]}."
    return f"{meaning} {ONLY_ONCE_SEEN}" if metric.label else meaning


def _panel(place: int, metric: Metric, rules: Iterable[AlertRule]) -> dict[str, Any]:
    """Return a metric's panel, with the thresholds of the rules that compare its plain value."""
    across = GRID_COLUMNS // PANEL_COLUMNS
    name = exported_name(metric.name)
    lines = [
        (float(exported_value(metric.dimension, threshold_of(rule))), _COLOURS[rule.severity])
        for rule in rules
        if rule.metric == metric.name
        and not metric.counter
        and rule.when == "above"
        and dimension_of(rule.metric, rule.per) == metric.dimension
    ]
    steps: list[dict[str, Any]] = [{"color": "green", "value": None}]
    steps += [{"color": colour, "value": value} for value, colour in sorted(lines)]
    return {
        "id": place + 1,
        "type": "timeseries",
        "title": metric.name.replace("_", " "),
        "description": _description(metric),
        "datasource": {"type": "prometheus", "uid": "${source}"},
        "gridPos": {
            "x": place % across * PANEL_COLUMNS,
            "y": place // across * PANEL_ROWS,
            "w": PANEL_COLUMNS,
            "h": PANEL_ROWS,
        },
        "targets": [
            {
                "refId": "A",
                "expr": f"rate({name}[1m])" if metric.counter else name,
                "legendFormat": "{{instance}}"
                + (f" {{{{{metric.label}}}}}" if metric.label else ""),
            }
        ],
        "fieldConfig": {
            "defaults": {
                "unit": "cps" if metric.counter else _UNITS[metric.dimension],
                "thresholds": {"mode": "absolute", "steps": steps},
                "custom": {"thresholdsStyle": {"mode": "line" if lines else "off"}},
            },
            "overrides": [],
        },
    }
