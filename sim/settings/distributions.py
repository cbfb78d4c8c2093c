"""Distributions of durations, such as the time between two faults.

A scenario either states the parameters or names a built-in distribution. Those are listed with
their sources in `data/lifetimes.csv`. Every draw is in nanoseconds and is at least 1.
"""

from __future__ import annotations

import csv
import math
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from importlib import resources
from typing import TYPE_CHECKING, Annotated, Literal, TypeAlias

from sim.settings.fields import ByKind, Text, decimal, duration, settings

if TYPE_CHECKING:
    import numpy as np


_MICRO = 10**6
_NS_PER = {"min": 60 * 10**9, "h": 3_600 * 10**9, "d": 86_400 * 10**9}

Instant: TypeAlias = Annotated[int, duration("0 s", "365 d")]
Stretch: TypeAlias = Annotated[int, duration("1 ms", "36500 d")]


@settings
class Fixed:
    """A duration that is always the same."""

    kind: Literal["fixed"]
    value_ns: Stretch
    """The duration."""

    @property
    def mean_ns(self) -> int:
        return self.value_ns

    def draw_ns(self, stream: np.random.Generator) -> int:
        """Return the fixed duration, without using a random number."""
        return self.value_ns


@settings
class Exponential:
    """An exponential distribution, for memoryless events such as crashes of single machines."""

    kind: Literal["exponential"]
    mean_ns: Stretch
    """Mean duration."""

    def draw_ns(self, stream: np.random.Generator) -> int:
        """Draw one duration."""
        return max(1, round(self.mean_ns * float(stream.exponential())))


@settings
class Lognormal:
    """A lognormal distribution, for mostly short durations with a long tail, such as those of
    incidents."""

    kind: Literal["lognormal"]
    median_ns: Stretch
    """Median duration."""
    sigma_micro: Annotated[int, decimal("0", "5")]
    """Standard deviation of the natural logarithm of the duration."""

    @property
    def mean_ns(self) -> int:
        sigma = self.sigma_micro / _MICRO
        return round(self.median_ns * math.exp(sigma * sigma / 2))

    def draw_ns(self, stream: np.random.Generator) -> int:
        """Draw one duration."""
        sigma = self.sigma_micro / _MICRO
        return max(1, round(self.median_ns * math.exp(sigma * float(stream.standard_normal()))))


@settings
class Weibull:
    """A Weibull distribution of durations."""

    kind: Literal["weibull"]
    scale_ns: Stretch
    """Scale parameter: 63 % of the durations are shorter than this."""
    shape_micro: Annotated[int, decimal("0.2", "10")]
    """Shape parameter. With 1 the distribution is exponential. Below 1, the longer something has
    lasted, the longer it is likely to go on."""

    @property
    def mean_ns(self) -> int:
        return round(self.scale_ns * math.gamma(1 + 1 / (self.shape_micro / _MICRO)))

    def draw_ns(self, stream: np.random.Generator) -> int:
        """Draw one duration."""
        return max(1, round(self.scale_ns * float(stream.weibull(self.shape_micro / _MICRO))))


@dataclass(frozen=True, slots=True)
class CommittedDistribution:
    """A built-in distribution, with what it describes, its source, and whether it was measured."""

    distribution: str
    middle_ns: int
    """The mean, median or scale, depending on the distribution."""
    shape_micro: int
    what: str
    confidence: str
    source: str

    def scaled(self, faster_micro: int = _MICRO) -> Exponential | Lognormal | Weibull:
        """Return the distribution with all its times divided by `faster_micro` / 10**6."""
        middle_ns = max(1, self.middle_ns * _MICRO // faster_micro)
        if self.distribution == "exponential":
            return Exponential(kind="exponential", mean_ns=middle_ns)
        if self.distribution == "lognormal":
            return Lognormal(kind="lognormal", median_ns=middle_ns, sigma_micro=self.shape_micro)
        return Weibull(kind="weibull", scale_ns=middle_ns, shape_micro=self.shape_micro)


@cache
def figures() -> Mapping[str, CommittedDistribution]:
    """Return the built-in distributions by name."""
    path = resources.files("sim.settings") / "data" / "lifetimes.csv"
    return {
        row["name"]: CommittedDistribution(
            row["distribution"],
            round(float(row["middle"]) * _NS_PER[row["unit"]]),
            int(row["shape_micro"]),
            row["what"],
            row["confidence"],
            row["source"],
        )
        for row in csv.DictReader(path.read_text(encoding="utf-8").splitlines())
    }


@settings
class BuiltInDistribution:
    """A built-in distribution. `sim/settings/data/lifetimes.csv` lists each with its source."""

    kind: Literal["known"]
    figure: Annotated[str, Text(64, what="the name of a distribution")]
    """Name of the distribution, such as `wan_partition_software` or `incident_aws`."""
    faster_micro: Annotated[int, decimal("1", "1000000000")] = 1_000_000
    """Factor by which all durations are divided, so that years of faults fit into a short run."""

    @property
    def mean_ns(self) -> int:
        return figures()[self.figure].scaled(self.faster_micro).mean_ns

    def draw_ns(self, stream: np.random.Generator) -> int:
        """Draw one duration."""
        return figures()[self.figure].scaled(self.faster_micro).draw_ns(stream)


Distribution: TypeAlias = Annotated[
    Fixed | Exponential | Lognormal | Weibull | BuiltInDistribution, ByKind()
]
