"""The reference entries of what a run produces: tables, metrics and alerts."""

from __future__ import annotations

from sim.docs.entries import Entry, code, sentence
from sim.record.metrics.catalogue import METRICS, RunMetric
from sim.record.metrics.derived import DERIVED
from sim.record.tables.definitions import TABLES, Column, TableDefinition
from sim.scenario.sections.alerts import shipped_rules
from sim.scenario.sections.checks import DIMENSION, MEANS, PER_DECISION, measured_name
from sim.settings import alerting
from sim.settings.fields import to_plain

_MERGED = {"key": "", "sum": "summed", "min": "minimum", "max": "maximum"}
_TYPES = {"int": "integer", "uint": "unsigned integer", "id": "id", "label": "text", "enum": "enum"}
_UNITS = {"ns": "nanoseconds", "ppm": "parts per million"}
_NEEDS = {
    "lookup_hops": "a DHT",
    "dht_records": "a DHT",
    "batches": "`record.batches`",
    "rollouts": "a `rollout` fault",
    "audit": "`compliance`",
    "signatures": "a key service (`clouds.custody`)",
    "trail": "a cloud audit trail (`clouds.audit`)",
    "rejoins": "a validator that fetched a snapshot",
    "replication": "standby sites (`clouds.recovery`)",
}
"""By table: the part of a scenario that fills it."""
_EXPECTED_AS = {measured_name(name): name for name in (*DIMENSION, *MEANS, *PER_DECISION)}
_OVER = {"max": "The maximum of", "min": "The minimum of", "increase": "The increase of"}


def tables() -> list[Entry]:
    """Return an entry for each table of a run."""
    return [_table_entry(table) for table in TABLES.values()]


def _table_entry(table: TableDefinition) -> Entry:
    detail = table.detail != "rounds"
    return Entry(
        name=table.name,
        category="table",
        text=table.meaning
        + (f" It is recorded from `record.detail: {table.detail}` on." if detail else ""),
        heads=("Column", "Description", "Type"),
        rows=[(code(each.name), _column_description(each), _type(each)) for each in table.columns],
    )


def columns() -> list[Entry]:
    """Return an entry for each column, named `table.column`."""
    return [
        Entry(
            name=f"{table.name}.{each.name}",
            category="column",
            text=_column_description(each),
            facts=[("Type", _type(each))],
        )
        for table in TABLES.values()
        for each in table.columns
    ]


def _column_description(column: Column) -> str:
    return sentence(column.meaning) + (f" Values: {code(*column.values)}." if column.values else "")


def _type(column: Column) -> str:
    parts = (_TYPES[column.dtype], _MERGED[column.merge], ("not in digests" if column.wall else ""))
    return ", ".join(filter(None, parts))


def metrics() -> list[Entry]:
    """Return an entry for each metric of a replicate."""
    return [_metric_entry(metric) for metric in (*METRICS, *DERIVED)]


def _metric_entry(metric: RunMetric) -> Entry:
    needs = f" Needs {_NEEDS[metric.needs]}." if metric.needs else ""
    name = _EXPECTED_AS.get(metric.name)
    return Entry(
        name=metric.name,
        category="metric",
        text=sentence(metric.meaning) + needs,
        facts=[
            ("Shown as", metric.title),
            ("Unit", _UNITS.get(metric.unit, metric.unit)),
            ("Name in `expect`", code(name) if name else "not available"),
        ],
    )


def alert_rules() -> list[Entry]:
    """Return an entry for each built-in alert rule."""
    return [_alert_rule_entry(rule) for rule in shipped_rules().values()]


def _alert_rule_entry(rule: alerting.AlertRule) -> Entry:
    plain = to_plain(rule)
    value = code(rule.metric)
    if rule.over != "last":
        value = f"{_OVER[rule.over]} {value} over {plain['window']}"
    if rule.per:
        value += f", divided by that of {code(rule.per)},"
    wait = f" for {plain['for']}" if rule.for_ns else ""
    series = f" Only the series {code(*rule.series)} count." if rule.series else ""
    return Entry(
        name=rule.name,
        category="alert rule",
        text=f"{value} is {rule.when} {plain['threshold']}{wait}.{series}",
        facts=[
            ("Severity", rule.severity),
            ("Metric", sentence(alerting.METRIC[rule.metric].meaning)),
            ("Reason for the threshold", _unchanged_command(rule.reason)),
            ("First step", _unchanged_command(rule.runbook)),
        ],
    )


def _unchanged_command(text: str) -> str:
    """Return a phrase as a sentence, unless it begins with the name of the program."""
    return text if text.startswith("creto-sim") else sentence(text)


def alert_metrics() -> list[Entry]:
    """Return an entry for each metric that alert rules can watch."""
    return [
        Entry(
            name=metric.name,
            category="metric for alert rules",
            text=sentence(metric.meaning) + (f" Needs {code(metric.part)}." if metric.part else ""),
            facts=[
                ("Type", "counter" if metric.counter else f"gauge ({metric.dimension})"),
                ("One series per", metric.label or "run"),
            ],
        )
        for metric in alerting.METRICS
    ]
