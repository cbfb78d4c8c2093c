"""Sobol indices, which tell how much each setting matters for a metric over ranges of settings.

A scenario's `sweep: {sobol: ...}` draws the points; this module analyses their results.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import numpy as np
from numpy.typing import ArrayLike

from sim.analysis.results import metric_of, results_of, stored_scenario
from sim.analysis.stats.intervals import F64, Bounded, Interval, checked
from sim.record.folder.runs import Run, RunError
from sim.scenario.sections.sweep import Sobol
from sim.world.chance import Chance


@dataclass(frozen=True, slots=True)
class Sensitivity:
    """The Sobol indices of the setting at `path`, each with a bootstrap interval.

    `first` is the first-order index: the share of the metric's variance explained by this setting
    alone. `total` also includes its interactions with other settings.
    """

    path: str
    first: Interval
    total: Interval


def sobol_indices(
    values: ArrayLike,
    paths: Sequence[str],
    *,
    chance: Chance | None = None,
    confidence: float = 0.95,
    resamples: int = 999,
    errors: ArrayLike = 0,
) -> list[Sensitivity]:
    """Return the Sobol indices of each setting, from a metric's values in a Sobol sweep.

    The estimators are those of `scipy.stats.sobol_indices` (Saltelli 2010), clipped so that 0 <=
    first <= total <= 1. The intervals are bootstrap percentiles over the base points.

    Args:
        values: The metric at each point, in sweep order.
        paths: The settings, in sweep order.
        chance: The random number source for the bootstrap. The default uses seed 1.
        confidence: The confidence level of the intervals.
        resamples: The number of bootstrap samples.
        errors: The maximum error of each value, for example of a percentile read from a histogram.
            Errors widen the intervals.

    Raises:
        ValueError: The metric is constant, or the number of values does not match the design.
    """
    flat = np.asarray(values, dtype=np.float64)
    count = len(paths)
    base, rest = divmod(flat.size, count + 2)
    if rest or not np.isfinite(flat).all():
        raise ValueError(
            f"{count} settings need base x {count + 2} finite values, but got {flat.size} values"
        )
    error = float(np.sqrt(np.mean(np.square(errors))))
    if np.ptp(flat) == 0 and error:
        raise ValueError("the metric's resolution is too coarse to distinguish the points")
    if np.ptp(flat) == 0:
        raise ValueError("the metric is the same at every point: no setting matters")
    blocks = flat.reshape(count + 2, base)
    # Percentiles over resampled base points; SciPy's own bootstrap (BCa) has no answer where a
    # setting has no effect at all.
    random = (chance or Chance(1, 0)).stream("study/sobol/bootstrap")
    picks = random.integers(base, size=(resamples, base))
    around = np.array([_estimates(blocks[:, pick]) for pick in picks if np.ptp(blocks[:, pick])])
    side = (1 - checked(confidence)) / 2
    low, high = map(_possible, np.quantile(around, [side, 1 - side], axis=0))
    low, high = _widen_intervals(low, high, error / float(flat.std()))
    first, total = (
        [
            Interval(float(e), float(a), float(b), confidence, base)
            for e, a, b in zip(estimates, low[kind], high[kind], strict=True)
        ]
        for kind, estimates in enumerate(_possible(_estimates(blocks)))
    )
    return [Sensitivity(*row) for row in zip(paths, first, total, strict=True)]


def _widen_intervals(low: F64, high: F64, error: float) -> tuple[F64, F64]:
    """Widen the intervals of indices for an error, given as a share of the metric's deviation.

    The root of an index is the norm of a projection of the metric, divided by its deviation. The
    root mean square of the errors bounds the change of both.
    """
    if not error:
        return low, high
    if error >= 1:
        return np.zeros_like(low), np.ones_like(high)
    least = (np.sqrt(low) - error) / (1 + error)
    most = (np.sqrt(high) + error) / (1 - error)
    return least.clip(0, 1) ** 2, most.clip(0, 1) ** 2


def _possible(indices: F64) -> F64:
    """Clip Sobol indices to [0, 1], and cap the noisier first-order index at the total one."""
    first, total = np.clip(indices, 0, 1)
    return np.array([np.minimum(first, total), total])


def _estimates(blocks: F64) -> F64:
    """Return the first-order and total indices as two rows, from the rows A, B, AB_1, ..."""
    from scipy.stats import sobol_indices as estimated

    given = {
        "f_A": blocks[0][None, :],
        "f_B": blocks[1][None, :],
        "f_AB": blocks[2:][:, None, :],
    }
    found = estimated(func=given, n=blocks.shape[1])
    return np.array([found.first_order, found.total_order], dtype=np.float64)


def sobol_of(run: Run, metric: str, confidence: float = 0.95) -> list[Sensitivity]:
    """Return the Sobol indices of a metric from a study with `sweep: {sobol: ...}`.

    Each point's value is the mean of its replicates. Raises RunError if the study has a different
    kind of sweep, or if any point has no value.
    """
    name = metric_of(metric).name
    swept = stored_scenario(run).sweep
    if not isinstance(swept, Sobol):
        raise RunError(f"{run.path.name}: Sobol indices require `sweep: {{sobol: ...}}`")
    results = results_of(run, [name])
    settings: Sequence[Mapping[str, str]] = [dict(point) for point in run.settings]
    means = []
    errors = []
    for point in range(len(settings)):
        values = [value for value in results.values(point, name) if value is not None]
        if not values:
            raise RunError(f"point {point} has no {name}; Sobol indices need every point")
        mean, least, most = np.mean([Bounded.of(value) for value in values], axis=0)
        means.append(mean)
        errors.append(max(mean - least, most - mean))
    chance = Chance(int(run.manifest["seed"]), 0)
    try:
        return sobol_indices(
            means, list(settings[0]), chance=chance, confidence=confidence, errors=errors
        )
    except ValueError as error:
        raise RunError(f"{run.path.name}: {error}") from None
