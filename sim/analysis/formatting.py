"""Format times, rates and other quantities for people to read."""

from __future__ import annotations

from math import isnan
from typing import TYPE_CHECKING

from sim.record.histogram import AtLeast
from sim.record.summary import METRICS
from sim.settings.quantities import DURATION, SHARE, SIZE

if TYPE_CHECKING:
    pass

_UNITS = {metric.name: metric.unit for metric in METRICS}
_DIMENSIONS = {"ns": DURATION, "bytes": SIZE, "ppm": SHARE}


def quantity(name: str, value: float | None) -> str:
    """Format a metric with its unit, for people."""
    if value is None:
        return "nothing to measure"
    if isnan(value):
        return "unknown"
    if isinstance(value, AtLeast):
        return f"> {quantity(name, int(value))}"
    dimension = _DIMENSIONS.get(_UNITS.get(name, "count"))
    if dimension is not None:
        return dimension.approximate(round(value), 4)
    return f"{value:,.0f}" if float(value).is_integer() else f"{value:,.1f}"


def thousands(value: float, _: float | None = None) -> str:
    """Format a tick with commas, without an exponent."""
    return f"{value:,.10g}"
