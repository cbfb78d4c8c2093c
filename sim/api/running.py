"""Run scenarios and sweeps from Python, with a progress bar and an orderly stop."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Literal, TypeAlias

from sim.api.processes import Process, starter
from sim.api.results import Result, result_of
from sim.api.scenarios import load_scenario
from sim.engine import run as engine
from sim.engine.lifecycle.phases import Phase
from sim.engine.run import Detail, Progress, RunOutcome
from sim.record.folder.runs import Run
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import compile_advice
from sim.settings.user_code.origins import may_need_trust
from sim.settings.user_code.trust import trusting
from sim.settings.values import plain_arguments
from sim.study import runner
from sim.study.display import display_status, ipython_shell
from sim.study.progress import RunStatus, StudyStatus
from sim.study.runner import StudyProgress, WorkerPool

ScenarioLike: TypeAlias = Scenario | str | os.PathLike[str] | Mapping[str, Any]
"""A scenario, or anything that `load_scenario` accepts."""


class Interrupted(KeyboardInterrupt):
    """Raised after Ctrl-C or a notebook's Stop button, once the run is saved.

    `result` is the saved run. Finish it with `sim.resume_study(result)`.
    """

    def __init__(self, result: Result) -> None:
        path = result.path.as_posix()
        trust = ", trust=True" if may_need_trust(result.path) else ""
        super().__init__(f"the run is saved; sim.resume_study({path!r}{trust}) finishes it")
        self.result = result

    def _render_traceback_(self) -> list[str]:
        """Return the lines that IPython shows instead of a traceback."""
        return [f"Interrupted: {self}"]


def run(
    scenario: ScenarioLike,
    out: str | os.PathLike[str] = "results",
    *,
    progress: Callable[[Progress], None] | bool | None = None,
    processes: Sequence[Process] = (),
    phase: Callable[[Phase], None] | None = None,
    started: Callable[[Path], None] | None = None,
    detail: Detail | None = None,
    command: Sequence[str] = (),
) -> Result:
    """Run a scenario in this process, and store it in a new folder.

    Points and replicates run sequentially; `sweep` and `run_study` use all cores.

    Args:
        scenario: A scenario, the path of a file, a shipped name or a dict.
        out: The parent folder for the run.
        progress: By default, a progress bar appears in notebooks and terminals, but not in piped
            output. False hides it. A callback receives the progress instead, four times per
            simulated second.
        processes: Custom SimPy processes: generator functions that take `(env, network)`. They
            restart in every replicate and do not affect tables or digests. They are not stored, so
            `verify`, `replay` and `resume` run without them. A run with processes writes no
            checkpoints. Their exceptions mark the run as `failed` and propagate.
        phase: Called with `building`, `compiling`, `simulating`, `writing` or `continuing` as each
            begins.
        started: Called with the run's folder before the first event.
        detail: Replaces the scenario's level of detail: `rounds`, `blocks` or `messages`.
        command: The command line to record in the run's manifest.

    Raises:
        Interrupted: After Ctrl-C or Stop, once the run is saved.
        ScenarioErrors: If the scenario is not valid.
        ValueError: If the scenario has `until`, which needs `run_study`.
        OSError: If `out` cannot be written.
    """
    loaded = load_scenario(scenario)
    built = starter(processes)
    status = RunStatus()

    def note(name: Phase) -> None:
        status.phase(name)
        if phase is not None:
            phase(name)

    with display_status(status, progress, compile_advice(loaded)) as report:
        outcome = engine.run(
            loaded,
            Path(out),
            progress=report,
            phase=note,
            started=started,
            detail=detail,
            command=command,
            built=built,
        )
    return _raise_if_interrupted(result_of(outcome))


@plain_arguments
def sweep(
    scenario: ScenarioLike,
    axes: Mapping[str, Iterable[Any]],
    *,
    replicates: int | None = None,
    design: Literal["grid", "zip", "sobol"] = "grid",
    out: str | os.PathLike[str] = "results",
    workers: WorkerPool | int | None = None,
    progress: Callable[[StudyProgress], None] | bool | None = None,
    detail: Detail | None = None,
    names: Iterable[str] | Mapping[str, Iterable[str]] | None = None,
) -> Result:
    """Run a scenario for several values of some settings, on all cores.

    Replicates with the same number use the same random numbers at every point, so differences
    between points can be paired. Worker processes import the calling script, so guard the call with
    `if __name__ == "__main__":`. Without the guard, everything runs in this process.

    Args:
        scenario: A scenario, the path of a file, a shipped name or a dict.
        axes: The values of each setting, by its dotted path: `{"validators.count": [4, 7]}`. A
            value of None omits the setting.
        replicates: The number of runs per point. By default it is the scenario's own.
        design: `grid` runs every combination of values, `zip` pairs the lists element by element,
            and `sobol` samples each setting between two bounds.
        out: The parent folder for the study.
        workers: The number of worker processes, or a `WorkerPool`; 0 runs everything in this
            process. By default there are as many as cores and memory allow.
        progress: As for `run`, but a callback receives the progress of the whole study.
        detail: Replaces the scenario's level of detail: `rounds`, `blocks` or `messages`.
        names: Point labels for tables and figures, one per point of a zip or single-setting sweep.
            For a larger grid, give them by path: `{"quorum.adaptive": ["adaptive", "fixed"]}`.

    Raises:
        Interrupted: After Ctrl-C or Stop, once the study is saved.
        ScenarioErrors: If any sweep point is invalid. It is raised before anything runs.
    """
    swept = load_scenario(scenario).with_sweep(
        axes, replicates=replicates, design=design, names=names
    )
    result = run_study(swept, out, workers=workers, progress=progress, detail=detail)
    return _raise_if_interrupted(result)


@plain_arguments
def run_study(
    scenario: ScenarioLike,
    out: str | os.PathLike[str] = "results",
    *,
    workers: WorkerPool | int | None = None,
    progress: Callable[[StudyProgress], None] | bool | None = None,
    started: Callable[[Path], None] | None = None,
    detail: Detail | None = None,
    command: Sequence[str] = (),
) -> Result:
    """Run a scenario's own sweep and replicates on all cores.

    The folder and its digests are the same as with `run`. If a replicate fails, the others are kept
    and the study is marked `failed`.

    Args:
        scenario: A scenario, the path of a file, a shipped name or a dict.
        out: The parent folder for the study.
        workers: As for `sweep`.
        progress: As for `sweep`.
        started: Called with the study's folder before the first replicate starts.
        detail: Replaces the scenario's level of detail: `rounds`, `blocks` or `messages`.
        command: The command line to record in the study's manifest.

    Raises:
        Interrupted: After Ctrl-C or Stop under IPython or in a notebook, once the study is saved.
            Elsewhere the result is returned, in the state `interrupted`.
        ScenarioErrors: If the scenario is not valid.
        OSError: If `out` cannot be written.
    """
    loaded = load_scenario(scenario)
    pool = runner.pool_of(workers)
    with display_status(StudyStatus(), progress, pool.compile_advice(loaded)) as report:
        outcome = runner.run_study(
            loaded,
            Path(out),
            workers=pool,
            progress=report,
            started=started,
            detail=detail,
            command=command,
        )
    return _study_result(outcome)


@plain_arguments
def resume_study(
    path: Run | str | os.PathLike[str],
    *,
    workers: WorkerPool | int | None = None,
    progress: Callable[[StudyProgress], None] | bool | None = None,
    started: Callable[[Path], None] | None = None,
    trust: bool = False,
) -> Result:
    """Resume a run or study that was interrupted, paused, failed or killed.

    Completed replicates are kept. The others continue from their checkpoints or restart.

    Args:
        path: The result, or its folder.
        workers: As for `sweep`.
        progress: As for `sweep`.
        started: Called with the folder before the first replicate starts.
        trust: Whether to execute the code in a result that somebody else made. Without it, such
            a result raises a RunError that lists the code.

    Raises:
        Interrupted: As for `run_study`.
        RunError: If there is nothing to resume, or the run is from another creto-sim version.
    """
    folder = path.path if isinstance(path, Run) else Path(path)
    pool = runner.pool_of(workers)
    with trusting(trust), display_status(StudyStatus(), progress) as report:
        outcome = runner.resume_study(folder, workers=pool, progress=report, started=started)
    return _study_result(outcome)


def _study_result(outcome: RunOutcome) -> Result:
    """Return a study's result, whose state scripts check. IPython raises, to stop later cells."""
    result = result_of(outcome)
    return result if ipython_shell() is None else _raise_if_interrupted(result)


def _raise_if_interrupted(result: Result) -> Result:
    if result.state == "interrupted":
        raise Interrupted(result)
    return result
