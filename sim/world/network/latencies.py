"""The keys of a table of latencies, its content, and the names of its places."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Annotated, Literal, TypeAlias

import numpy as np

from sim.inputs.source import TableFile
from sim.inputs.units import BYTE_RATES, notation
from sim.settings.document import Scalar
from sim.settings.fields import OneOf, decimal, settings
from sim.settings.quantities import BANDWIDTH, FINE_SHARE
from sim.settings.spellings import folded, one_of
from sim.world.network import regions
from sim.world.network.jitter import SIGMA_PERMILLE, standard_quantile
from sim.world.network.paths import F64

Measures: TypeAlias = Literal["round_trip", "one_way"]
LOSS = replace(FINE_SHARE, units={**FINE_SHARE.units, "fraction": FINE_SHARE.units["%"] * 100})


class _BandwidthUnit(OneOf):
    """A unit of bits or bytes per second. Letter case matters: `Mb/s` is not `MB/s`."""

    def minds_case(self) -> bool:
        return True

    def spelled(self, value: Scalar) -> Scalar:
        """Return the canonical name of a bandwidth unit, or the value itself if it is unknown."""
        if not isinstance(value, str):
            return value
        stated = notation(one_of(value, BANDWIDTH.units))
        scale = None if stated.nouns else stated.scale(BANDWIDTH)
        return next((it for it in self.names if notation(it).scale(BANDWIDTH) == scale), value)


BANDWIDTH_UNIT = _BandwidthUnit((*BANDWIDTH.units, *BYTE_RATES), "unit of bandwidth")


@settings
class TailTable(TableFile):
    """A second table of the same kind and unit, with a high percentile of each delay."""

    percentile_micro: Annotated[int, decimal("60", "99.9")]
    """The percentile that the table holds, such as 90."""


@settings
class LatencyTable(TableFile):
    """Delays from a custom table: a square matrix, or a list of pairs with the columns `from`, `to`
    and `delay`, and optionally `p90`, `p95`, `p99` or `jitter`, `loss` and `bandwidth`."""

    kind: Literal["table"]
    measures: Measures | None = None
    """Whether the values are round-trip times or one-way delays. Default: taken from a word such as
    `rtt` in the header, title or file name, and never guessed."""
    unit: Literal["s", "ms", "us", "ns"] | None = None
    """Unit of the delays. Default: the unit in the cells, the header or the title."""
    loss_unit: Annotated[str, OneOf(tuple(LOSS.units), "unit of loss")] | None = None
    """Unit of the `loss` column. Default: the unit in the cells or the header."""
    bandwidth_unit: Annotated[str, BANDWIDTH_UNIT] | None = None
    """Unit of the `bandwidth` column. Default: the unit in the cells or the header."""
    tail: TailTable | None = None
    """A second table with a high percentile, which sets the jitter. Default: the columns of the
    table, or else a p99 of 1.051 times the median."""
    places: TableFile | None = None
    """A table with the `name`, `latitude` and `longitude` of places. Default: only built-in regions
    and those in `network.regions` have coordinates."""
    missing: Literal["fill", "refuse"] | None = None
    """What to do if the table lacks a required pair in both directions. `fill` takes the built-in
    value, or else the shortest path through a third location. Default: `fill`."""


@dataclass(frozen=True, eq=False)
class Latencies:
    """The content of a table by [source, destination], as round trips, with NaN where it has none.

    `repeated` counts the pairs that a list has several times. They get the median of their rows.
    """

    names: tuple[str, ...]
    measures: Measures
    p50_ns: F64
    p99_ns: F64
    loss_ppb: F64 | None = None
    bits_per_s: F64 | None = None
    repeated: int = 0
    account: tuple[str, ...] = ()
    is_whole: bool = False
    """Whether the file holds nothing else."""

    @cached_property
    def _rows(self) -> Mapping[str, int]:
        return {key: row for row, name in enumerate(self.names) for key in (place_key(name), name)}

    def row(self, text: str) -> int:
        """Return the row of the place that a text names in any spelling, or -1."""
        return self._rows.get(text, self._rows.get(place_key(place_name(text)), -1))


def place_name(text: str) -> str:
    """Return the built-in region that a text names, or else the text as the name of a region.

    `us-east-1`, `EU (Ireland) eu-west-1` and `East US` are built-in regions. A city is not, since
    several regions may be in it.
    """
    last = re.split(r"[ (]", text.lower().rstrip(")"))[-1]
    names = last, f"aws:{last}", f"gcp:{last}", f"az:{folded(text)}", f"az:{last}"
    return next((name for name in names if name in regions.known_regions()), text.replace("/", "-"))


def place_key(name: str) -> str:
    """Return the normalised lookup key of a place name. `us-east-1` is not `us-east1`."""
    return name if name in regions.known_regions() else folded(name) or name


Places: TypeAlias = dict[str, tuple[int, int]]


def p99_from_ns(p50_ns: F64, high_ns: F64, percentile: float) -> F64:
    """Return the p99 of the jitter's distribution, given its median and another percentile."""
    spreads = standard_quantile(percentile / 100, SIGMA_PERMILLE / 1000)
    return np.asarray(np.rint(p50_ns + np.maximum(high_ns - p50_ns, 0) / spreads))
