"""Draw latency against throughput, and fit the costs of a transaction to measured points."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from sim.api.running import ScenarioLike
from sim.api.scenarios import load_scenario
from sim.search.curve.curves import Curves, make_curves
from sim.search.curve.fitting import Fit, make_fit
from sim.search.curve.measured import read_points
from sim.search.curve.runs import MOST_POINTS, CurveProgress
from sim.search.curve.samples import STATISTICS, Statistic
from sim.search.curve.testbeds import Crashed
from sim.search.curve.variants import labelled
from sim.search.errors import Unworkable
from sim.study.runner import WorkerPool

__all__ = ["Curves", "Fit", "curve", "fit"]

USUAL_COSTS = ("verify", "delay")
_LEAST_POINTS = 3


def curve(
    *scenarios: ScenarioLike,
    vary: Mapping[str, Iterable[Any]] | None = None,
    beside: Any = None,
    where: Mapping[str, object] | None = None,
    points: int = 8,
    statistic: Statistic | None = None,
    replicates: int | None = None,
    out: str | os.PathLike[str] = "results",
    workers: WorkerPool | int | None = None,
    progress: bool | CurveProgress = True,
) -> Curves:
    """Raise the load from idle to past saturation, and draw latency against committed throughput.

    The loads are chosen from the results so far. The figure is written as PDF, SVG and PNG at the
    width of a paper's column, and its numbers as CSV. The same call reuses all finished runs.

    Args:
        scenarios: Scenarios with transactions, as objects, paths, shipped names or dicts. Each is
            one curve, or one for each point of its sweep.
        vary: Settings with several values, such as `{"validators.count": [4, 10]}`. Every
            combination is a curve.
        beside: Measured points to add: the path of a table, a data frame, or a dict with `file`
            and other keys of a table file, such as `columns`.
        where: Keeps the rows of `beside` that have these values, such as `{"system": "tusk"}`.
        points: The number of loads of each curve. Finding the knee may take a few more.
        statistic: The latency to draw: "mean", "p50" or "p99". The default is that of the measured
            points, or else the mean.
        replicates: The number of runs of each point. The default is the scenario's if that is above
            1, and otherwise 3.
        out: The folder below which the results are stored.
        workers: The number of worker processes, or a `WorkerPool` with a Dask scheduler. The
            default is one per core, and 0 runs everything in this process.
        progress: Whether to print a line after each point.

    Raises:
        ValueError: An argument, a scenario or the table is not valid.
        RunError: A simulation failed.
    """
    if not _LEAST_POINTS <= points <= MOST_POINTS:
        raise Unworkable(f"a curve has {_LEAST_POINTS} to {MOST_POINTS} points, not {points}")
    if statistic is not None and statistic not in STATISTICS:
        raise Unworkable(f"the statistic is one of {', '.join(STATISTICS)}, not `{statistic}`")
    if where and beside is None:
        raise Unworkable("`where` chooses rows of the table `beside`, and there is none")
    loaded = [load_scenario(each) for each in scenarios]
    measured = [] if beside is None else read_points(beside, where)
    return make_curves(
        labelled(loaded, vary or {}),
        measured,
        points=points,
        statistic=statistic or (measured[0].statistic if measured else "mean"),
        **_running(replicates, out, workers, progress),
    )


def fit(
    scenario: ScenarioLike,
    points: Any,
    *,
    costs: str | Sequence[str] = USUAL_COSTS,
    size: int | Sequence[int] = (),
    crashed: Crashed = "last",
    where: Mapping[str, object] | None = None,
    replicates: int | None = None,
    out: str | os.PathLike[str] = "results",
    workers: WorkerPool | int | None = None,
    progress: bool | CurveProgress = True,
) -> Fit:
    """Fit at most three costs of a transaction to measured points, and test them on the others.

    The fit sees the points of one network size without crashes. It then predicts the knee and the
    latencies below it for every other size and number of crashed validators in the table. If there
    is no other, it keeps every second point from itself and predicts those.

    Args:
        scenario: The testbed, as a scenario with `clients`, a path, a shipped name or a dict.
        points: The measured points: the path of a table, a data frame, or a dict with `file` and
            other keys of a table file, such as `columns`.
        costs: The keys of `clients.costs` to fit: "receive", "execute", "delay", and one of
            "verify", "hash_per_kib" and "store_per_kib". The others keep the scenario's values, and
            are 0 if it has no costs. In place of "delay", "message" fits the CPU time of a
            consensus message, `validators.process.receive`.
        size: The number of validators whose points the fit sees, or several. The default is the
            scenario's.
        crashed: Whether the crashed validators of the table are the "first" or the "last" ones of
            a round over the regions.
        where: Keeps the rows that have these values, such as `{"system": "tusk"}`.
        replicates: The number of runs of each point. The default is the scenario's, and at least
            3 with crashes.
        out: The folder below which the results are stored.
        workers: As for `curve`.
        progress: Whether to print a line after each point.

    Raises:
        ValueError: An argument, the scenario or the table is not valid, or the points cannot
            determine the costs.
        RunError: A simulation failed.
    """
    if crashed not in ("first", "last"):
        raise Unworkable(f"`crashed` is first or last, not `{crashed}`")
    found = make_fit(
        load_scenario(scenario),
        read_points(points, where),
        costs=[costs] if isinstance(costs, str) else costs,
        sizes=[size] if isinstance(size, int) else size,
        crashed=crashed,
        **_running(replicates, out, workers, progress),
    )
    return replace(found, scenario=load_scenario(found.scenario))


def _running(
    replicates: int | None,
    out: str | os.PathLike[str],
    workers: WorkerPool | int | None,
    progress: bool | CurveProgress,
) -> dict[str, Any]:
    """Return the arguments that say how to simulate."""
    if replicates is not None and replicates < 1:
        raise Unworkable(f"a point needs at least 1 replicate, not {replicates}")
    if not isinstance(progress, CurveProgress):
        progress = CurveProgress(print) if progress else CurveProgress()
    pool = workers if isinstance(workers, WorkerPool) else WorkerPool(count=workers)
    return {"replicates": replicates, "out": Path(out), "pool": pool, "progress": progress}
