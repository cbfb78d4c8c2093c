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
from sim.settings.values import plain_arguments
from sim.study import runner
from sim.study.display import display_status, ipython_shell
from sim.study.progress import RunStatus, StudyStatus
from sim.study.runner import StudyProgress, WorkerPool

ScenarioLike: TypeAlias = Scenario | str | os.PathLike[str] | Mapping[str, Any]
"""A scenario, or anything that `load_scenario` accepts."""


class Interrupted(KeyboardInterrupt):
    """Raised after Ctrl-C or a notebook's Stop button, once the run is saved.

    `result` is the saved run, which `sim.resume_study(result)` finishes.
    """

    def __init__(self, result: Result) -> None:
        path = result.path.as_posix()
        super().__init__(f"the run is saved; sim.resume_study({path!r}) finishes it")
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

    Points and replicates run one after the other; `sweep` and `run_study` use all cores.

    Args:
        scenario: A scenario, the path of a file, a shipped name or a dict.
        out: The folder below which the run's folder is made.
        progress: By default, notebooks and terminals show a progress bar, and pipes nothing.
            False shows none. A function is called with the progress instead, four times per
            simulated second.
        processes: SimPy processes of your own: generator functions that take `(env, network)`.
            Each starts anew in every replicate, and none changes the run's tables or digests. They
            are not stored, so `verify`, `replay` and `resume` run without them. A run with
            processes writes no checkpoints. An exception in a process ends the run as `failed`,
            and reaches the caller.
        phase: Called with `building`, `compiling`, `simulating` or `writing` as each begins.
        started: Called with the run's folder before the first event.
        detail: Replaces the scenario's level of detail: `rounds`, `blocks` or `messages`.
        command: The command line to note in the run's manifest.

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
    between points can be paired. Worker processes import the calling script, so a script should
    call this below `if __name__ == "__main__":`. Without that line, all runs use this process.

    Args:
        scenario: A scenario, the path of a file, a shipped name or a dict.
        axes: The values of each setting, by its dotted path: `{"validators.count": [4, 7]}`. None
            leaves a setting out.
        replicates: The number of runs per point. By default it is the scenario's own.
        design: `grid` runs every combination of the values, `zip` takes the lists side by side,
            and `sobol` samples between two ends for each setting.
        out: The folder below which the study's folder is made.
        workers: The number of worker processes, or a `WorkerPool`; 0 runs all in this process.
            By default there are as many as cores and memory allow.
        progress: As for `run`. A function is called with the progress of the study.
        detail: Replaces the scenario's level of detail: `rounds`, `blocks` or `messages`.
        names: Names that tables and figures show: one for each point of a zip or of a single
            setting. A larger grid takes them by path: `{"quorum.adaptive": ["adaptive", "fixed"]}`.

    Raises:
        Interrupted: After Ctrl-C or Stop, once the study is saved.
        ScenarioErrors: If the scenario is not valid at some point. Nothing has run then.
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
    """Run the sweep and the replicates that a scenario states, on all cores.

    The folder and its digests are those that `run` gives. If a replicate fails, the others are
    kept, and the study has the state `failed`.

    Args:
        scenario: A scenario, the path of a file, a shipped name or a dict.
        out: The folder below which the study's folder is made.
        workers: As for `sweep`.
        progress: As for `sweep`.
        started: Called with the study's folder before the first replicate starts.
        detail: Replaces the scenario's level of detail: `rounds`, `blocks` or `messages`.
        command: The command line to note in the study's manifest.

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
) -> Result:
    """Finish a run or a study that was interrupted or paused, or that failed or died.

    Complete replicates are kept. The others continue from their checkpoints, or run again.

    Args:
        path: The result, or its folder.
        workers: As for `sweep`.
        progress: As for `sweep`.
        started: Called with the folder before the first replicate starts.

    Raises:
        Interrupted: As for `run_study`.
        RunError: If there is nothing to resume, or another version of creto-sim made the run.
    """
    folder = path.path if isinstance(path, Run) else Path(path)
    pool = runner.pool_of(workers)
    with display_status(StudyStatus(), progress) as report:
        outcome = runner.resume_study(folder, workers=pool, progress=report, started=started)
    return _study_result(outcome)


def _study_result(outcome: RunOutcome) -> Result:
    """Return the result of a study. Scripts written for earlier releases check its state."""
    result = result_of(outcome)
    return result if ipython_shell() is None else _raise_if_interrupted(result)


def _raise_if_interrupted(result: Result) -> Result:
    if result.state == "interrupted":
        raise Interrupted(result)
    return result
