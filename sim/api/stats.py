"""Statistics for your own analyses: confidence intervals, steady states and sensitivity."""

from sim.analysis.stats.censored import survival, survival_of, transaction_times
from sim.analysis.stats.intervals import (
    Interval,
    mean_interval,
    paired_interval,
    proportion_interval,
    quantile_interval,
)
from sim.analysis.stats.sensitivity import Sensitivity, sobol_indices, sobol_of
from sim.analysis.stats.steady import steady_mean

__all__ = [
    "Interval",
    "Sensitivity",
    "mean_interval",
    "paired_interval",
    "proportion_interval",
    "quantile_interval",
    "sobol_indices",
    "sobol_of",
    "steady_mean",
    "survival",
    "survival_of",
    "transaction_times",
]
