"""Turn the parameter of a shipped notebook into the result or the scenario that it analyses."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from pathlib import Path

import polars as pl

from sim.api.results import Result, open_run
from sim.api.running import ScenarioLike, run, run_study
from sim.api.scenarios import Scenario, load_scenario
from sim.record.folder.runs import Run
from sim.scenario.loading.run_folders import LATEST, resolve_latest

TRIALS = "results/notebook-trials"
"""Where notebooks store their own runs, so that these never become the user's `latest`."""


def notebook_result(source: ScenarioLike | Run) -> Result:
    """Open a stored run or study, or run a scenario into `results/notebook-trials`.

    Args:
        source: A result, its folder, or anything that `load_scenario` accepts. Relative paths are
            resolved against the notebook's folder and, if that folder is named `notebooks`, also
            against its parent.

    Raises:
        ValueError: If a relative path exists in both folders.
    """
    found = _find_run_or_scenario(source)
    if isinstance(found, Run):
        return open_run(found)
    is_single = found.sweep is None and found.replicates == 1 and found.until is None
    return run(found, TRIALS) if is_single else run_study(found, TRIALS)


def notebook_scenario(source: ScenarioLike | Run) -> Scenario:
    """Load a scenario, either directly or from a stored run.

    Args:
        source: As for `notebook_result`.
    """
    found = _find_run_or_scenario(source)
    return open_run(found).scenario if isinstance(found, Run) else found


def notebook_tables(
    result: Result | Mapping[str, Result], *, point: int | None = 0
) -> Callable[[str], pl.DataFrame]:
    """Return a function that loads a table of the first replicate by name, as `frame` does.

    Args:
        result: A run or study. Given several by name, the function concatenates their tables and
            puts each name in the column `design`.
        point: The point of a sweep. With None, the tables keep every point and the `point` column.
    """
    constant = ["replicate"] if point is None else ["point", "replicate"]

    def of_one(each: Result, name: str) -> pl.DataFrame:
        return each.frame(name, point=point, replicate=0).drop(constant)

    def table(name: str) -> pl.DataFrame:
        if not isinstance(result, Mapping):
            return of_one(result, name)
        return pl.concat(
            of_one(each, name).with_columns(design=pl.lit(label)) for label, each in result.items()
        )

    return table


def _find_run_or_scenario(source: ScenarioLike | Run) -> Scenario | Run:
    """Resolve a path or name to a stored run or a scenario, raising ValueError if ambiguous."""
    if isinstance(source, Run):
        return source
    if not isinstance(source, str | os.PathLike):
        return load_scenario(source)
    path = Path(source).expanduser()
    places = [path, ".." / path] if Path.cwd().name == "notebooks" else [path]
    found = sorted({each.resolve() for each in map(resolve_latest, places) if each.exists()})
    if len(found) > 1:
        raise ValueError(f"`{source}` is ambiguous ({found[0]} or {found[1]}); use the full path")
    if found and found[0].is_file():
        return load_scenario(found[0])
    # A shipped name, such as "smoke", wins over a folder of that name that holds no run.
    if found and ((found[0] / "manifest.json").exists() or len(path.parts) > 1):
        return open_run(found[0])
    return open_run(path) if path.name == LATEST else load_scenario(source)
