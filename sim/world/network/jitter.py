"""The distribution of delay jitter, as integer quantile tables shipped in `data/`.

All pairs of regions share one standardised shifted lognormal. Networks without geography use a
standard normal. `tests/world/network/shape_tables.py` has the formulas of both tables.
"""

from __future__ import annotations

import csv
import math
from functools import cache
from importlib import resources
from statistics import NormalDist

FIXED_POINT_BITS = 20
"""Shape values are in units of spread (p99 - p50) times 2**20: 0 at the median, 2**20 at p99."""

SIGMA_PERMILLE = 400
"""The sigma of the lognormal, in thousandths.

Shifted lognormals fitted to 420 AWS region pairs (April 2024) have a sigma of 0.126, 0.269 and 1.00
at the 10th, 50th and 90th percentile of the pairs. One table serves all pairs, so sigma is the
least-squares fit to the pooled quantile ratios of the median pair (p10 0.988, p25 0.993, p75 1.011,
p90 1.025 and p99 1.051 times p50). That gives 0.40, and a test repeats the fit.
"""

_NORMAL = NormalDist()
_Z99 = _NORMAL.inv_cdf(0.99)


def standard_quantile(p: float, sigma: float) -> float:
    """Return the shifted lognormal's p-quantile in units of (p99 - p50) above the median.

    X = base + exp(N(mu, sigma)) has (X_p - X_0.5) / (X_0.99 - X_0.5) =
    (exp(sigma z_p) - 1) / (exp(sigma z_0.99) - 1): base and mu cancel. `p` in (0, 1).
    """
    return math.expm1(sigma * _NORMAL.inv_cdf(p)) / math.expm1(sigma * _Z99)


@cache
def shape_table(name: str = "jitter") -> tuple[int, ...]:
    """Read the table `jitter` or `normal`: 2**12 + 1 non-decreasing integers, scaled by 2**20."""
    path = resources.files("sim.world.network") / "data" / f"{name}_shape.csv"
    lines = path.read_text(encoding="utf-8").splitlines()
    return tuple(int(row["spread_q20"]) for row in csv.DictReader(lines))
