"""The agent model's keyed random draws, and its quantile tables of session and think times.

The scalar functions here compute the same values as their inlined counterparts in the kernels.
"""

from __future__ import annotations

import math

import numpy as np
from numpy.typing import NDArray

from sim.world.agents.kinds import GRID_NS
from sim.world.chance import I64, TABLE_BITS, U64, Chance, interpolate, mix

PURPOSES = (
    *("population", "session", "session_past", "disconnect", "return_", "think", "retry", "sample"),
    *("access_delay", "access_loss", "last_delay", "last_loss", "shard", "cache"),
    *("query_delay", "query_loss", "answer_delay", "answer_loss", "replica_trip", "replica_copy"),
    *("transit_delay", "transit_loss", "entry", "relay_delay", "relay_loss"),
    *("copy_delay", "copy_loss", "copy_order", "pull_holder", "pull_delay"),
    *("failover_wait", "failover_gateway"),
)
"""The purposes of keyed draws. `AgentModelState.draw` holds one key for each."""

_CELLS = 1 << TABLE_BITS
_TABLE_UNIT_NS = 1_000
"""Duration tables are in microseconds: in nanoseconds, the steps of a heavy tail exceed 2**47."""
_LONGEST_UNITS = 1 << 46

Table = tuple[int, ...]


def keys_of(streams: Chance) -> dict[str, int]:
    """Return the key of each purpose."""
    names = {name: name.strip("_").replace("_", ".") for name in PURPOSES}
    return {purpose: streams.key(f"agents/{name}") for purpose, name in names.items()}


def scaled(bits: int, bound: int) -> int:
    """Map 64 uniform bits to 0 .. bound - 1 (bound below 2**31)."""
    return ((bits >> 32) * bound) >> 32


def scaled_array(bits: U64, bound: int) -> I64:
    """Map each element's 64 uniform bits to 0 .. bound - 1, as `scaled` does."""
    return (((bits >> np.uint64(32)) * np.uint64(bound)) >> np.uint64(32)).astype(np.int64)


def duration_ns(table: list[int], bits: int) -> int:
    """Map 64 uniform bits to a duration of at least one time step. `table` is in microseconds."""
    return max(GRID_NS, interpolate(table, bits) * _TABLE_UNIT_NS)


def think_ns(table: list[int], key: int, agent: int, number: int) -> int:
    """Draw the think time before an agent's closed-loop transaction `number`."""
    return duration_ns(table, mix(key, agent, number))


def weibull_table(shape: float, scale_ns: float) -> Table:
    """Return the quantile table of a Weibull distribution, in microseconds.

    The last interval preserves the mean of the tail. Raises ValueError if the tail exceeds 2**46
    microseconds (two years).
    """
    low = -np.log1p(-np.arange(_CELLS) / _CELLS)
    quantiles = scale_ns * low ** (1.0 / shape)
    tail = np.linspace(low[-1], low[-1] + 80.0, 80_001)
    mean = np.trapezoid(scale_ns * tail ** (1.0 / shape) * np.exp(low[-1] - tail), tail)
    return _quantile_table_us(quantiles, float(mean))


def weibull_residual_table(shape: float, scale_ns: float) -> Table:
    """Return the quantile table of a Weibull's equilibrium residual life, in microseconds.

    The density is (1 - F(t)) / mean; see Cox, "Renewal Theory", 1962, section 5.1.
    """
    points = np.exp(np.linspace(math.log(1e-14), math.log(800.0), 400_001))
    density = np.exp(-points) * points ** (1.0 / shape)
    steps = np.diff(np.log(points)) * 0.5 * (density[1:] + density[:-1])
    cumulative = np.concatenate(([0.0], np.cumsum(steps)))
    cumulative /= cumulative[-1]
    lives = scale_ns * points ** (1.0 / shape)
    quantiles = np.interp(np.arange(_CELLS) / _CELLS, cumulative, lives)
    quantiles[0] = 0.0
    inside = cumulative >= (_CELLS - 1) / _CELLS
    weights = np.diff(cumulative[inside])
    middles = 0.5 * (lives[inside][1:] + lives[inside][:-1])
    return _quantile_table_us(quantiles, float((weights * middles).sum() / weights.sum()))


def exponential_table(mean_ns: int) -> Table:
    """Return the quantile table of an exponential distribution, in microseconds."""
    return weibull_table(1.0, float(mean_ns))


def _quantile_table_us(quantiles: NDArray[np.float64], tail_mean: float) -> Table:
    """Round quantiles in ns to microseconds, and add an end that keeps the tail's mean."""
    last = max(2.0 * tail_mean - float(quantiles[-1]), float(quantiles[-1]))
    values = [round(float(q) / _TABLE_UNIT_NS) for q in quantiles] + [round(last / _TABLE_UNIT_NS)]
    if values[-1] > _LONGEST_UNITS:
        years = values[-1] * _TABLE_UNIT_NS / (365 * 86_400 * 10**9)
        raise ValueError(f"durations up to {years:.0f} years: raise the shape or lower the scale")
    return tuple(values)


def weibull_mean_ns(shape: float, scale_ns: float) -> float:
    """Return the mean of a Weibull distribution."""
    return scale_ns * math.gamma(1.0 + 1.0 / shape)
