"""Decides which rows of a table of load count, what their values are, and which series they form.

It knows the layouts of JMeter, k6 and CloudWatch. `series.py` gives the rows their lengths.
"""

from __future__ import annotations

import re

import numpy as np
from numpy.typing import NDArray

from sim.inputs.errors import some
from sim.inputs.load import LoadFile
from sim.inputs.units import compound_ns, notation
from sim.readers.table.files import CellTable, choose
from sim.readers.table.json_lists import PLUS
from sim.readers.table.rows import TOTAL_WORDS, flow_text, is_summary
from sim.settings.quantities import DURATION, RATE
from sim.settings.spellings import folded

ROLES = {
    "time": (
        *("time", "timestamp", "date time", "date", "ts", "t", "elapsed", "start"),
        *("start time", "from", "begin", "data.time", "start date"),
        *("period start", "interval start", "window start"),
        *("hour", "hours", "minute", "minutes", "second", "seconds"),
    ),
    "date": ("date",),
    "end": (
        *("end", "until", "to", "end time", "end date", "stop", "finish"),
        *("period end", "interval end", "window end"),
    ),
    "duration": ("duration", "lasting", "interval", "period"),
    "value": (
        *("value", "rate", "count", "load", "requests", "transactions", "messages"),
        *("rps", "tps", "qps", "sum", "metric value", "data.value"),
    ),
    "series": ("series",),
}
_MEASURES = r"metric|metricname|le|quantile|stat|statistic|measurement|field"
"""The headers of columns whose values are different quantities, not parts of one."""
_OUTCOMES = "committed|completed|processed|responses|errors?|failed|failures|dropped|rejected"
_STAGES = ("offered|submitted", "requests?", "sent", "received", _OUTCOMES, "confirmed|finali.ed")
"""Words for the stages of a request. Series of one stage may be parts of a load, but not of two."""
_NUMBERED = (
    r"(?:node|shard|pod|instance|host|server|worker|replica|port|status|code)(?:id|code)?|id"
)
_WINDOW = re.compile(r"(?i)increase\(.*\[(\w+)\]|(?:last|past)[ _]([0-9]+ ?[a-z]+)")
_TOTAL = re.compile(rf"(?i)(?:.* )?(?:{TOTAL_WORDS})(?:[ :(].*)?|all(?: .*)?|_total|\*")


def is_cloudwatch(table: CellTable) -> bool:
    """Return whether a table is an answer of CloudWatch, which omits periods without events."""
    headers = set(table.headers)
    is_statistic = "Timestamp" in headers and not headers.isdisjoint(("Sum", "SampleCount", "Unit"))
    return is_statistic or {"Id", "Label", "StatusCode"} <= headers


def single_requests(table: CellTable, source: LoadFile) -> NDArray[np.float64] | None:
    """Keep the rows that are requests and return the arrivals of each, or None for other tables."""
    named = {folded(each): each for each in table.headers}
    if {"metricname", "metricvalue"} <= named.keys() or {"metric", "datatime"} <= named.keys():
        column = named.get("metricname") or named["metric"]
        if "datatime" in named:
            times = table.texts(named["datatime"])
            table.leave_out((row for row, at in enumerate(times) if not at), "that define metrics")
        metrics = table.texts(column)
        if column not in table.filtered and "http_reqs" in metrics:
            others = (row for row, metric in enumerate(metrics) if metric != "http_reqs")
            table.leave_out(others, "for metrics other than `http_reqs`")
        if source.unit in (None, "count", "request"):
            _check_one_measure(table)
            return table.floats(table.need("value"))
    is_jmeter = {"timestamp", "elapsed", "label"} <= named.keys() and source.unit in (None, "count")
    if source.unit != "request" and (not is_jmeter or "value" in (source.columns or ())):
        return None
    if "responsemessage" in named:
        texts = enumerate(table.texts(named["responsemessage"]))
        sums = [row for row, text in texts if (text or "").startswith("Number of samples in trans")]
        table.leave_out(sums if len(sums) < len(table) else (), "for transaction controllers")
    if "elapsed" in named and "label" in named:
        labels = [label or "" for label in table.texts(named["label"])]
        known = set(labels)
        parents = {each for each in known if f"{each}-0" in known}
        parts = (row for row, it in enumerate(labels) if re.sub("(-[0-9]+)+$", "", it) in parents)
        table.leave_out((row for row in parts if labels[row] not in parents), "for sub-samples")
    if "samplecount" in named:
        return table.floats(table.take("value", named["samplecount"]))
    return np.ones(len(table))


def label_columns(table: CellTable) -> list[str]:
    """Return the unused columns that may tell series apart."""
    varied = (each for each in table.others() if len(set(table.texts(each))) > 1)
    return [e for e in varied if table.has_only_words(e) or re.fullmatch(_NUMBERED, folded(e))]


def leave_out_aggregates(table: CellTable, times: list[str | None]) -> None:
    """Keep either the rows with a label such as `Total` or their parts, but not both.

    One total for each time is preferred, since the parts may be incomplete.
    """
    _check_one_measure(table)
    if "series" in (*map(folded, table.headers), *(table.source.columns or ())):
        _check_one_stage(table)
    totals = set[int]()
    means = set[int]()
    for cells in map(table.texts, label_columns(table) if table.source.totals != "keep" else ()):
        named = {cell for cell in set(cells) if cell and _TOTAL.fullmatch(cell)}
        others = {cell for cell in set(cells) - named if cell and is_summary(cell)}
        totals.update(row for row, cell in enumerate(cells) if cell in named)
        means.update(row for row, cell in enumerate(cells) if cell in others)
    if len(set(times)) == len(times):
        return
    if len(totals) == len({times[row] for row in totals}) == len(set(times)):
        table.leave_out(set(range(len(table))) - totals, "already counted in a total")
    else:
        table.leave_out(totals | means, "of totals")


def _check_one_measure(table: CellTable) -> None:
    """Refuse rows of different metrics or statistics, unless `where` lists them."""
    for column in (each for each in table.headers if each not in table.filtered):
        is_label = column == "Label" and is_cloudwatch(table)
        names = set(table.texts(column)) if folded(column) == "series" else set()
        is_label |= any(folded(name or "") in ("min", "max", "p50", "p95", "p99") for name in names)
        if is_label or column == "__name__" or re.fullmatch(_MEASURES, folded(column)):
            values = list(dict.fromkeys(filter(None, table.texts(column))))
            plain = [each for each in values if not notation(each, is_header=True).statistic]
            if len(values) > 1 or (values and not plain):
                usual = [e for e in plain if re.search(r"(?i)req|sum|inf|iterations", e)] or plain
                usual += [each for each in values if folded(each) in ("avg", "mean")]
                table.fail(
                    f"`{column}` contains {some(values)}, which may not all measure load; choose "
                    "one value, or list the values to sum, as in "
                    f"`where: {{{flow_text(column)}: {flow_text(usual[0]) if usual else 'VALUE'}}}`"
                )


def _check_one_stage(table: CellTable) -> None:
    """Refuse series such as `sent` and `received`, unless `where` lists them."""
    for column in (each for each in label_columns(table) if each not in table.filtered):
        stages: dict[str, int] = {}
        for name in dict.fromkeys(filter(None, table.texts(column))):
            words = " ".join(notation(name.replace("/", " "), is_header=True).nouns)
            if found := [at for at, it in enumerate(_STAGES) if re.search(rf"\b({it})\b", words)]:
                stages[name] = found[-1]
        if len(set(stages.values())) > 1:
            first = (flow_text(name) for name, at in stages.items() if at == min(stages.values()))
            advice = f"list the ones to sum: `where: {{{flow_text(column)}: [{', '.join(first)}]}}`"
            table.fail(f"{some(list(stages))} may count the same requests; {advice}")


def load_values(table: CellTable, source: LoadFile) -> tuple[NDArray[np.float64], str | None]:
    """Return the values, with rates in nanohertz, and their `unit`."""
    stated = (source.columns or {}).get("value", "")
    if PLUS in stated and set(stated.split(PLUS)) <= set(table.headers) - {stated}:
        parts = [_column_values(table, source, each) for each in stated.split(PLUS)]
        if source.unit == "counter" or len({unit for _, unit in parts}) > 1:
            table.fail("columns can be summed only if all are rates or all are counts")
        values = np.array([each for each, _ in parts])
        return np.where(np.isnan(values).all(0), np.nan, np.nansum(values, 0)), parts[0][1]
    if (column := table.find("value")) is None:
        numeric = [each for each in table.others() if table.words(each) <= len(table) // 2]
        numeric = [each for each in numeric if not re.fullmatch(_NUMBERED, folded(each))]
        if len(numeric) != 1:
            table.fail(
                f"no column is named `value`, `rate` or similar; {choose('value')}, sum several "
                "with `HEADER + HEADER`, or add `unit: request` if each row is one arrival; "
                f"columns: {', '.join(table.headers[:12])}"
            )
        column = table.take("value", numeric[0])
    head = table.heading(column)
    is_mean_rate = head.statistic == "mean" and source.unit != "count" and not is_cloudwatch(table)
    if not stated and (head.of or (head.statistic and not is_mean_rate) or column == "SampleCount"):
        table.fail(
            f"`{column}` is not the count or rate of all arrivals; export their sum, add `unit: "
            f"request` if each row is one arrival, or, to use it anyway, {choose('value', column)}"
        )
    return _column_values(table, source, column)


def _column_values(
    table: CellTable, source: LoadFile, column: str
) -> tuple[NDArray[np.float64], str | None]:
    units = {cell for each in table.headers if folded(each) == "unit" for cell in table.texts(each)}
    is_count = folded(column) == "count" or (column == "Sum" and bool(units))
    is_count &= units <= {"Count", "count"}
    unit: str | None = source.unit or ("count" if is_count else None)
    if unit in ("count", "counter"):
        values = table.floats(column)
        window = _WINDOW.search(column)
        window_ns = compound_ns(window[1] or window[2]) if window and unit == "count" else None
        table.note_override(column, source.unit)
        if len(known := values[values >= 0]):
            span = DURATION.format(window_ns) if window_ns else "interval"
            what = f"counts per {span}" if unit == "count" else "a counter"
            table.describe(column, f"{what}, {known.min():,.12g} to {known.max():,.12g}")
        if window_ns:
            # Such windows overlap if the rows are closer, so each count gives a rate.
            values = values * 1e18 / window_ns
            unit = "/s"
    else:
        advice = (
            "add `unit: /s` for rates, `unit: count` for arrivals per interval, `unit: counter` "
            "for a running total, or `unit: request` if each row is one arrival"
        )
        values = table.amounts(column, RATE, unit, advice=advice, default=table.title)
    table.complain_all(column, values < 0, "is negative")
    table.complain_all(column, (values > 1e30) & (values < np.inf), "is too large")
    return values, unit
