"""Tidy Polars frames of a stored run, and the same data as CSV.

Stored tables hold integers and use -1 for an absent value. Frames hold nulls instead, and real
units: a column `x_ns` becomes `x_s` in seconds, and `x_ppm` becomes `x_percent`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from math import isnan

import polars as pl

from sim.analysis.result_frame import ResultFrame
from sim.analysis.results import (
    POOLED,
    SHOWN_UNITS,
    VARIANT,
    honest_first,
    metric_of,
    overview,
    plain_name,
    results_of,
    shown_name,
    variant_names,
)
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import Run, RunError
from sim.record.metrics.asked import find_metric
from sim.record.metrics.catalogue import METRICS
from sim.record.metrics.derived import DERIVED, FRACTIONAL, USUAL
from sim.record.metrics.histogram import bucket_edges
from sim.record.metrics.periods import split_period
from sim.record.tables.definitions import NO_ID, TABLES
from sim.settings.quantities import (
    BANDWIDTH,
    DURATION,
    FINE_SHARE,
    RATE,
    SHARE,
    SIZE,
    Approximate,
    AtLeast,
    Between,
    range_of,
)
from sim.settings.spellings import hint

_SETTING_UNITS = (
    (DURATION, "s", "1 s"),
    (SHARE, "percent", "1 %"),
    (FINE_SHARE, "percent", "1 %"),
    (SIZE, "bytes", "1 B"),
    (BANDWIDTH, "bit_per_s", "1 bit/s"),
    (RATE, "per_s", "1 /s"),
)
"""For each dimension of a swept setting: the ending of its numeric column, and that unit."""
_ALERT_VALUES = ("value", "worst", "threshold")
_ALERT_UNITS = {"count": 1.0, "duration": 1e9, "share": 1e4}


def in_real_units(frame: pl.DataFrame) -> pl.DataFrame:
    """Return a frame with its `_ns` columns in seconds and its `_ppm` columns in per cent."""
    columns = (
        (pl.col(name) / shown[1]).alias(shown_name(name))
        if (shown := SHOWN_UNITS.get(name.rpartition("_")[2]))
        else pl.col(name)
        for name in frame.columns
    )
    return ResultFrame.of(frame.select(columns))


def bucket_limit_ns(buckets: pl.Series, end: int = 1) -> pl.Series:
    """Return the upper limit of each latency bucket, or with `end=0` the lower one."""
    limits = {bucket: bucket_edges(bucket)[end] for bucket in buckets.unique()}
    return buckets.replace_strict(limits, return_dtype=pl.Int64)


def frame_of(
    run: Run,
    table: str | None = None,
    metrics: Sequence[str] = (),
    point: int | None = None,
    replicate: int | None = None,
) -> pl.DataFrame:
    """Return a recorded table, or by default the frame of runs; optionally of one place only."""
    if table is not None and metrics:
        raise RunError(
            "metrics are columns of the frame of runs: name a table or metrics, not both"
        )
    check_place(run, point, replicate)
    if table is not None:
        return table_frame(run, table, point=point, replicate=replicate)
    named = {"point": point, "replicate": replicate}
    return runs_frame(run, metrics).filter(
        True, **{k: v for k, v in named.items() if v is not None}
    )


def table_frame(
    run: Run, name: str, *, point: int | None = None, replicate: int | None = None
) -> pl.DataFrame:
    """Return a stored table with nulls and real units. Raises RunError if the run lacks it."""
    if name not in TABLES:
        known = (*METRICS, *DERIVED)
        if any(name in (each.name, plain_name(each), shown_name(each.name)) for each in known):
            raise RunError(f"{name!r} is a metric, not a table: use `metrics=` or `--metric`")
        held = f"this run has {', '.join(run.tables())}"
        raise RunError(f"there is no table {name!r}; {hint(name, TABLES, held)}")
    columns = TABLES[name].columns
    rows = run.table(name, point=point, replicate=replicate).collect()
    compared = _ALERT_VALUES if name == "alerts" else ()
    rows = rows.with_columns(
        *(
            pl.col(each.name).replace(-1 if each.dtype == "int" else NO_ID, None)
            for each in columns
            if each.dtype in ("int", "id") and each.name not in compared
        )
    )
    if compared:
        size = pl.col("dimension").cast(pl.String).replace_strict(_ALERT_UNITS, default=1.0)
        rows = rows.with_columns(pl.col(compared) / size)
    if name == "validators":
        rows = rows.rename({"reputation": "reputation_ppm", "uptime": "uptime_ppm"})
    if "bucket" in rows.columns:
        rows = rows.with_columns(
            latency_from_ns=bucket_limit_ns(rows["bucket"], 0),
            latency_to_ns=bucket_limit_ns(rows["bucket"]),
        )
    return in_real_units(rows)


def check_place(run: Run, point: int | None, replicate: int | None) -> None:
    """Raise RunError if a point or a replicate is named that the run does not have."""
    if point is not None and not 0 <= point < len(run.settings):
        raise RunError(f"there is no point {point}; the points are 0 to {len(run.settings) - 1}")
    if replicate is not None:
        numbers = sorted({r for p, r in run.replicates() if point in (None, p)})
        if replicate not in numbers:
            raise RunError(f"there is no replicate {replicate}; the stored ones are {numbers}")


def settings_frame(run: Run) -> pl.DataFrame:
    """Return one row for each point of a sweep, with a column for each setting that varies.

    A quantity has two columns: its text under the setting's path, and its number under the path
    followed by the unit, such as `consensus.timer_base_s`. A sweep with `names` adds `variant`.
    """
    columns = [pl.Series("point", range(len(run.settings)), pl.Int64)]
    if names := variant_names(run):
        columns.append(pl.Series(VARIANT, names))
    for path in dict(run.settings[0]):
        columns += _typed_columns(path, [dict(point)[path] for point in run.settings])
    return pl.DataFrame(columns)


def _typed_columns(path: str, texts: Sequence[str]) -> list[pl.Series]:
    """Parse a setting's values into a typed column, or text plus a numeric one for quantities."""
    if all(text in ("true", "false") for text in texts):
        return [pl.Series(path, [text == "true" for text in texts])]
    if all(re.fullmatch(r"-?[0-9]{1,18}", text) for text in texts):
        return [pl.Series(path, [int(text) for text in texts], pl.Int64)]
    if all(re.fullmatch(r"-?[0-9]+(\.[0-9]+)?(E-?[0-9]+)?", text) for text in texts):
        return [pl.Series(path, [float(text) for text in texts])]
    for dimension, ending, unit in _SETTING_UNITS:
        with suppress(ValueError):
            numbers = [dimension.parse(text) / dimension.parse(unit) for text in texts]
            return [pl.Series(path, texts), pl.Series(f"{path}_{ending}", numbers)]
    return [pl.Series(path, texts)]


def runs_frame(run: Run, metrics: Sequence[str] = ()) -> pl.DataFrame:
    """Return one row for each replicate: its settings, state, verdict and metrics.

    `metrics` names the metrics to include; by default there are all but the means of latencies
    other than the commit latency, and those of honest users come first if attacks sent requests.
    Metrics are null where there was nothing to measure, and in
    replicates that are not complete. The column `lower_bounds` names the metrics of a row whose
    true value may be larger, because the run ended during a wait. The column `estimates` names
    those that are not known exactly, each with the range that holds its true value.
    """
    names = [metric_of(name).name for name in metrics]
    if any(name.startswith(POOLED) for name in names):
        raise RunError("a pooled percentile has one value per point: use means() or --table means")
    fractional = [each.name for each in FRACTIONAL]
    usual = [each.name for each in USUAL]
    results = results_of(run, names or usual)
    if not names:
        measured = (name for each in results.by_place.values() for name in each.result.metrics)
        names = [each.name for each in (honest_first() if results.has_attack_traffic else METRICS)]
        names += usual
        names += sorted(filter(find_metric, set(measured) - set(names)))
    states = dict.fromkeys(results.damaged, "incomplete")
    with suppress(NotRecorded):
        listed = run.table("runs").select("point", "replicate", "state").collect()
        states |= {(p, r): state for p, r, state in listed.rows() if state != "complete"}
    rows = [
        {"point": point, "replicate": number, "state": state}
        for (point, number), state in states.items()
    ]
    for (point, number), stored in results.by_place.items():
        values = {name: stored.result.metrics.get(name) for name in names}
        bounds = [shown_name(name) for name in values if isinstance(values[name], AtLeast)]
        labels = {"state": "complete", "verdict": stored.result.verdict}
        place = {"point": point, "replicate": number}
        doubts = {"lower_bounds": " ".join(bounds) or None, "estimates": _ranges_text(values)}
        rows.append({**place, **labels, **values, **doubts})
    schema = {
        **dict.fromkeys(("point", "replicate"), pl.Int64),
        **dict.fromkeys(("state", "verdict"), pl.String),
        **{name: pl.Float64 if split_period(name)[0] in fractional else pl.Int64 for name in names},
        **dict.fromkeys(("lower_bounds", "estimates"), pl.String),
    }
    frame = in_real_units(pl.DataFrame(rows, schema=schema).sort("point", "replicate"))
    return with_settings(run, frame)


def _ranges_text(metrics: Mapping[str, int | None]) -> str | None:
    """Return the range of each estimate in the units of frames: `x_s 0.301 to 0.31, y_s ...`."""
    ranges = [
        f"{shown_name(name)} " + " to ".join(f"{shown_value(name, end)}" for end in range_of(value))
        for name, value in metrics.items()
        if isinstance(value, Approximate | Between)
    ]
    return ", ".join(ranges) or None


def with_settings(run: Run, frame: pl.DataFrame) -> pl.DataFrame:
    """Return a frame that has a column `point` with the settings of each row's point added."""
    settings = settings_frame(run)
    first = [name for name in ("point", "replicate") if name in frame.columns]
    joined = frame.join(settings, on="point", how="left", maintain_order="left")
    order = dict.fromkeys([*first, *settings.columns, *frame.columns])
    return ResultFrame.of(joined.select(*order))


def shown_value(metric: str, value: float) -> float | None:
    """Convert a value of a metric from its stored unit to that of frames; NaN becomes None."""
    _, size = SHOWN_UNITS.get(metric.rpartition("_")[2], ("", 1))
    return None if isnan(value) else value / size


def means_frame(run: Run, metrics: Sequence[str], confidence: float = 0.95) -> pl.DataFrame:
    """Return one row for each point and metric: the mean over replicates, with its interval.

    `replicates` counts the replicates that had a value. `lower` and `upper` are null for a single
    one, unless it is inexact: they then give its range. `is_lower_bound` is true where the
    mean includes a value that may be larger.
    """
    results = results_of(run, [metric_of(name).name for name in metrics])
    rows = []
    for row in overview(run, metrics, confidence):
        for name, mean in row.means.items():
            found = (mean.estimate, mean.lower, mean.upper) if mean else (float("nan"),) * 3
            is_bound = results.is_lower_bound(row.point, name)
            values = (shown_value(name, value) for value in found)
            rows.append((row.point, shown_name(name), mean.n if mean else 0, *values, is_bound))
    schema = {
        "point": pl.Int64,
        "metric": pl.String,
        "replicates": pl.Int64,
        **dict.fromkeys(("mean", "lower", "upper"), pl.Float64),
        "is_lower_bound": pl.Boolean,
    }
    return with_settings(run, pl.DataFrame(rows, schema=schema, orient="row"))


def csv_text(frame: pl.DataFrame) -> str:
    """Return a frame as CSV. Text that a spreadsheet would run as a formula gets a leading `'`."""
    return frame.with_columns(pl.col(pl.String).str.replace(r"^(\s*[=+@-])", "'$1")).write_csv()
