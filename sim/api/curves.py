"""Draw latency against throughput."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from sim.answers.errors import OutOfTime
from sim.answers.stored import StoredAnswer
from sim.answers.work import SearchProgress, Work, Workers, folder_for
from sim.api.running import ScenarioLike
from sim.api.scenarios import load_scenario
from sim.search.curve.curves import Curves, colour_indices, make_curves
from sim.search.curve.measured import kept_points, read_points
from sim.search.curve.runs import MOST_POINTS
from sim.search.curve.samples import STATISTICS, Statistic, own_load
from sim.search.curve.variants import scenarios_by_label
from sim.settings.values import plain_arguments

__all__ = ["Curves", "curve"]

_LEAST_POINTS = 3


@plain_arguments
def curve(
    *scenarios: ScenarioLike,
    vary: Mapping[str, Iterable[Any]] | None = None,
    labels: str | Sequence[str] = (),
    beside: Any = None,
    where: Mapping[str, object] | None = None,
    points: int = 8,
    statistic: Statistic | None = None,
    replicates: int | None = None,
    out: str | os.PathLike[str] = "results",
    budget: str | None = None,
    workers: Workers = None,
    progress: SearchProgress = True,
) -> Curves | StoredAnswer:
    """Plot latency against committed throughput, from idle to past saturation.

    Loads are chosen adaptively. The column-width figure is written as PDF, SVG and PNG, and its
    data as CSV. Repeating the call reuses all finished runs.

    Args:
        scenarios: Scenarios with transactions, as objects, paths, shipped names or dicts. Each
            gives one curve, or one per sweep point.
        vary: Settings with several values, such as `{"validators.count": [4, 10]}`. Each
            combination gives a curve.
        labels: One label per curve, in order. The default is the scenario name and the varied
            values.
        beside: Measured points to overlay: a path, a data frame, or a dict with `file` and other
            table-file keys, such as `columns`.
        where: Keeps the rows of `beside` that have these values, such as `{"system": "tusk"}`.
        points: The number of load levels per curve. Finding the knee may take a few more.
        statistic: The latency statistic to plot: "mean", "p50" or "p99". The default is the one in
            the measured points, otherwise the mean.
        replicates: The number of runs per point. The default is the scenario's if above 1,
            otherwise 3.
        out: The parent folder for the results.
        budget: The wall-clock time after which the search stops and lists what it has tried, such
            as "10 min". `sim.resume` continues it.
        workers: The number of worker processes, or a `WorkerPool` with a Dask scheduler. The
            default is one per core, and 0 runs everything in this process.
        progress: Whether to print a line after each point, or a callback that receives each line.

    Raises:
        ValueError: An argument, a scenario or the table is not valid.
        RunError: A simulation failed.
    """
    problems = _replicate_problems(replicates)
    if not _LEAST_POINTS <= points <= MOST_POINTS:
        problems.append(f"a curve needs {_LEAST_POINTS} to {MOST_POINTS} points, not {points}")
    if statistic is not None and statistic not in STATISTICS:
        problems.append(f"the statistic must be one of {', '.join(STATISTICS)}, not `{statistic}`")
    if where and beside is None:
        problems.append("`where` requires `beside`, the table whose rows it selects")
    with Work(workers, progress, budget, problems) as work, suppress(OutOfTime):
        loaded = [load_scenario(each) for each in scenarios]
        measured = [] if beside is None else read_points(beside, where)
        axes = {key: [v] if isinstance(v, str) else list(v) for key, v in (vary or {}).items()}
        names = [labels] if isinstance(labels, str) else list(labels)
        curves = scenarios_by_label(loaded, axes, names)
        loads = list(map(own_load, curves.values()))
        colours = colour_indices(measured, curves)
        statistic = statistic or (measured[0].statistic if measured else "mean")
        asked: dict[str, Any] = {"points": points, "statistic": statistic, "replicates": replicates}
        asked |= {"labels": names} if names else {}
        folder = folder_for(out, loaded[0], "curve", *curves.values(), loads, measured, asked)
        table = None if beside is None else kept_points(beside, where)
        work.begin("curve", folder, *loaded, vary=axes, beside=table, where=where, **asked)
        return make_curves(curves, colours, points, statistic, replicates, work)
    return work.give_up("Latency vs. throughput")


def _replicate_problems(replicates: int | None) -> list[str]:
    is_valid = replicates is None or replicates >= 1
    return [] if is_valid else [f"a point needs at least 1 replicate, not {replicates}"]
