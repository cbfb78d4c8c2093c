"""Open, report and resume the folder of any run, study, search or experiment."""

from __future__ import annotations

import inspect
import logging
import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

from sim.analysis.frames import csv_text
from sim.answers.answer import Answer
from sim.answers.request import code_of_request, read_request
from sim.answers.stored import (
    StoredAnswer,
    check_frames,
    has_work_left,
    newest_request,
    open_stored,
    read_search,
)
from sim.answers.work import RESUMED, SearchProgress, Workers
from sim.api.results import Result, open_run
from sim.api.running import resume_study
from sim.paths import user_path
from sim.plots.style import save_figure
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import Run, RunError
from sim.record.folder.store import write_text
from sim.scenario.loading.received import admit
from sim.scenario.model import Scenario
from sim.search.capacity.store import is_capacity, open_capacity
from sim.search.plan.result import is_plan, open_plan
from sim.settings.user_code.trust import require_trust, trusting
from sim.settings.values import plain_arguments

log = logging.getLogger("creto-sim")
_RESUMABLE = {
    **{kind: kind for kind in ("capacity", "curve", "plan", "worst", "fuzz", "explore")},
    **{kind: kind for kind in ("recovery", "resilience", "targets")},
    "live": "run_live",
}
"""For each kind of search, its function in `sim`. A stored request can call no other."""


def open(path: Answer | Run | str | os.PathLike[str]) -> Answer:
    """Open the folder of any run, study, search or experiment, without executing any of its code.

    A run or study opens as a `Result`, a finished capacity search as a `Capacity`, a finished plan
    as a `Plan`, and everything else as a `StoredAnswer`.

    Args:
        path: The folder that a command printed, or the `path` of an answer.

    Raises:
        RunError: The folder holds no result, or one of its files is damaged.
    """
    if not isinstance(path, str | os.PathLike):
        return path if isinstance(path, Answer) else open_run(path)
    folder = newest_request(user_path(path))
    stored = read_search(folder)
    check_frames(folder, stored or {})
    if stored is None or stored["state"] == "complete":
        with suppress(NotRecorded):  # Its stored answer and frames need no scenario.
            if is_plan(folder):
                return open_plan(folder)
            if is_capacity(folder):
                return open_capacity(folder)
    return open_stored(folder) or open_run(folder)


@plain_arguments
def resume(
    path: Answer | Run | str | os.PathLike[str],
    *,
    budget: str | None = None,
    workers: Workers = None,
    progress: SearchProgress = True,
    trust: bool = False,
) -> Answer:
    """Continue any run, study, search or experiment, and return its answer.

    A completed result is returned unchanged, although a new `budget` lets `explore` and `fuzz`
    sample further. Resuming executes the Python files and checkpoints in the folder.

    Args:
        path: The folder that a command printed, or an answer.
        budget: Additional time for a search, such as "10 min". The default is its original budget.
        workers: The number of worker processes, or a `WorkerPool`.
        progress: Whether to show progress, or a callback that receives a search's progress lines.
        trust: Whether to execute the code in a result that somebody else made. Without it, such
            a result raises a RunError that lists the code.

    Raises:
        RunError: The folder holds no result, is damaged, or cannot be resumed by this version.
    """
    found = open(path.path if isinstance(path, Answer) and path.path else path)
    if isinstance(found, Result) and found.state != "complete":
        shown = None if progress else False
        return resume_study(found, workers=workers, progress=shown, trust=trust)
    if not isinstance(found, StoredAnswer) or not has_work_left(found, budget):
        if budget is not None:
            log.warning("ignoring the budget: this result is final, so nothing is left to run")
        return found
    with trusting(trust):
        return _resume_search(found, budget, workers, progress)


def _resume_search(
    found: StoredAnswer, budget: str | None, workers: Workers, progress: SearchProgress
) -> Answer:
    """Check that a stored search is trusted, and repeat its request in the same folder."""
    if found.kind not in _RESUMABLE:
        raise RunError(f"{found.path}: `{found.kind}` was removed; see the changelog")
    if (stored := read_search(found.path)) is None:
        raise RunError(f"{found.path}: this search cannot be resumed; repeat its command")
    function = getattr(sys.modules["sim"], _RESUMABLE[found.kind])
    scenarios, named = read_request(found.path, stored["request"])
    require_trust(found.path, code := code_of_request(found.path, found.kind, stored["request"]))
    if not code.is_own:
        log.warning("search %s (not signed by you): about to %s", found.path.name, code)
    for each in (*scenarios, *named.values()):
        if isinstance(each, Scenario):
            admit(each)
    more: dict[str, Any] = {"budget": budget or stored.get("budget"), "workers": workers}
    more |= {"progress": progress, "out": found.path.parent, "trust": False}
    accepted = inspect.signature(function).parameters
    named |= {key: value for key, value in more.items() if key in accepted and value is not None}
    token = RESUMED.set(found.path)
    try:
        answer: Answer = function(*scenarios, **named)
    finally:
        RESUMED.reset(token)
    return answer


def report(
    result: Answer | Run | str | os.PathLike[str], file: str | os.PathLike[str] | None = None
) -> Path:
    """Write the HTML report of any run, study, search or experiment, and return its path.

    Args:
        result: An answer, or its folder.
        file: The file to write. By default it is `report.html` in the result's folder.

    Raises:
        RunError: If the folder holds no result.
    """
    return open(result).report(file)


def save_figures(result: Answer | str | os.PathLike[str], folder: Path) -> list[Path]:
    """Write each figure of a result as SVG, PNG and PDF, with its data as CSV; return the files."""
    if isinstance(found := open(result), Result):
        return found.save_plots(folder)
    folder.mkdir(parents=True, exist_ok=True)
    write_text(data := folder / f"{found.kind}.csv", csv_text(found.frame()))
    return [*save_figure(found.plot(), folder, found.kind, pdf=True), data]
