"""Write the report and the figures of a run, a study, a capacity search or a plan."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TypeAlias

from sim.analysis.frames import csv_text
from sim.export.report.page import NAME, filled, write_report
from sim.plots.catalogue import save_plots
from sim.plots.style import save_figure, svg
from sim.record.folder.runs import Run, open_run
from sim.record.folder.store import write_text
from sim.search.capacity.answer import Capacity
from sim.search.capacity.resources import amount_text
from sim.search.capacity.store import is_capacity, open_capacity
from sim.search.plan.page import plan_page
from sim.search.plan.result import Plan, is_plan, open_plan

Reported: TypeAlias = Run | Capacity | Plan | str | os.PathLike[str]


def _opened(result: Reported) -> Run | Capacity | Plan:
    if isinstance(result, Run | Capacity | Plan):
        return result
    if is_plan(folder := Path(result)):
        return open_plan(folder)
    return open_capacity(folder) if is_capacity(folder) else open_run(folder)


def report(
    result: Run | Capacity | Plan | str | os.PathLike[str],
    file: str | os.PathLike[str] | None = None,
) -> Path:
    """Write the HTML report of a run, a study, a capacity search or a plan, and return its path.

    Args:
        result: A result, or its folder.
        file: The file to write. By default it is `report.html` in the result's folder.

    Raises:
        RunError: If the folder holds no result that has ended.
    """
    found = _opened(result)
    path = found.path / NAME if file is None else Path(file)
    if isinstance(found, Run):
        return write_report(found, path)
    if isinstance(found, Plan):
        write_text(path, plan_page(found))
        return path
    of = found.plan.of
    trials = [
        (
            amount_text(of, trial.amount),
            trial.setting,
            trial.verdict,
            trial.loads[0].description if trial.loads else "",
            "; ".join(trial.missed),
        )
        for trial in sorted(found.trials, key=lambda trial: (trial.setting, trial.amount))
    ]
    values = {
        "title": found.title,
        "heading": f"Capacity: {found.scenario.title}",
        "answer": found.answer(),
        "facts": found.facts(),
        "figure": svg(found.plot()),
        "of": of,
        "trials": trials,
        "scenario": found.scenario.to_yaml(),
    }
    write_text(path, filled("capacity.html.j2", values))
    return path


def save_figures(result: Reported, folder: Path) -> list[Path]:
    """Write each figure of a result as SVG, PNG and PDF, with its data as CSV; return the files."""
    found = _opened(result)
    if isinstance(found, Run):
        return save_plots(found, folder)
    folder.mkdir(parents=True, exist_ok=True)
    if isinstance(found, Plan):  # Its page draws bars without figures, so there is only the data.
        write_text(data := folder / "plan.csv", csv_text(found.frame()))
        return [data]
    write_text(data := folder / "capacity.csv", csv_text(found.frame()))
    return [*save_figure(found.plot(), folder, "capacity", pdf=True), data]
