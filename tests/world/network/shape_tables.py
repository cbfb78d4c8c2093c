"""The formulas of the quantile tables in `sim/world/network/data`."""

import math
from statistics import NormalDist

from sim.world.chance import TABLE_BITS
from sim.world.network.jitter import FIXED_POINT_BITS, SIGMA_PERMILLE, standard_quantile

_NORMAL = NormalDist()
_Z99 = _NORMAL.inv_cdf(0.99)


def jitter_table():
    """Compute the quantile table that is shipped as `data/jitter_shape.csv`.

    It has 2**12 + 1 integers, scaled by 2**20. The quantile at 1 is infinite and that at 0 is never
    reached, so the two ends are set such that linear interpolation preserves the means of the first
    and last intervals. This preserves the overall mean, up to the curvature within inner intervals.
    """
    cells = 1 << TABLE_BITS
    sigma = SIGMA_PERMILLE / 1000
    inner = [standard_quantile(i / cells, sigma) for i in range(1, cells)]
    scale = math.expm1(sigma * _Z99)
    edge = _NORMAL.inv_cdf(1 - 1 / cells)
    growth = math.exp(sigma * sigma / 2) * cells
    first_mean = (growth * _NORMAL.cdf(-edge - sigma) - 1) / scale
    last_mean = (growth * _NORMAL.cdf(sigma - edge) - 1) / scale
    first = 2 * first_mean - inner[0]
    last = 2 * last_mean - inner[-1]
    return [round(value * (1 << FIXED_POINT_BITS)) for value in (first, *inner, last)]


def normal_table():
    """Compute the standard normal's table `data/normal_shape.csv`, in which sigma is 2**20.

    The ends preserve the means of the first and last intervals. Each such mean is the density at
    the interval's edge divided by its probability.
    """
    cells = 1 << TABLE_BITS
    inner = [_NORMAL.inv_cdf(i / cells) for i in range(1, cells)]
    last = 2 * _NORMAL.pdf(inner[-1]) * cells - inner[-1]
    return [round(value * (1 << FIXED_POINT_BITS)) for value in (-last, *inner, last)]
