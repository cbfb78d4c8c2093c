"""The scenario of a stored run, and the code that simulating it again would execute."""

from __future__ import annotations

import hashlib
import logging
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

from sim.record.folder.errors import DamagedRun, NotRecorded, RunError
from sim.record.folder.own_files import damaged_copies
from sim.record.migrations.scenarios import digest_as_written
from sim.scenario.loading.inputs import code_files
from sim.scenario.loading.load import stored_values
from sim.scenario.loading.received import code_actions, release, sender_of
from sim.scenario.loading.used_data import readings_by_file
from sim.scenario.model import Scenario
from sim.settings.errors import ScenarioErrors
from sim.settings.input_files import has_digest
from sim.settings.user_code.origins import is_own_run
from sim.settings.user_code.own import COPIES
from sim.settings.user_code.signatures import is_own_checkpoint
from sim.settings.user_code.trust import RunCode, require_trust

if TYPE_CHECKING:
    from sim.record.folder.runs import Run

log = logging.getLogger("creto-sim")


def recorded_scenario(run: Run) -> Scenario:
    """Return the scenario of a run, without executing any code of the run.

    Raises RunError if the scenario or a copy of an input is not what the manifest states.
    """
    if damaged := "; ".join(damaged_copies(run.path, run.manifest)):
        raise DamagedRun(f"{damaged}: get an intact copy of the run, or run the scenario again")
    _check_digest(run, scenario := checked_scenario(run))
    return scenario


def checked_scenario(run: Run, *, cached: bool = False) -> Scenario:
    """Return the scenario in a run's folder. Raises NotRecorded, or DamagedRun if it has changed.

    With `cached`, a file that has been loaded lately is not loaded again, and neither are the
    inputs that it names.
    """
    if not (file := run.path / "scenario.yaml").is_file():
        raise DamagedRun(f"{file}: this file is missing; the run has been moved or damaged")
    load = _load if cached else _load.__wrapped__
    is_intact = has_digest(file, run.manifest.get("scenario_sha256", ""))
    try:
        scenario = load(file, run.path.resolve(), file.read_bytes())
    except NotRecorded:
        if not is_intact:
            _check_digest(run, None)
        raise
    if not is_intact:
        _check_digest(run, scenario)
    return scenario


@lru_cache(maxsize=4)
def _load(file: Path, _folder: Path, _content: bytes) -> Scenario:
    """Load a stored scenario. It is cached until the file's real folder or its content changes."""
    return open_scenario(file)


def open_scenario(file: Path) -> Scenario:
    """Return the scenario of a run or a search from its stored values. Raises NotRecorded.

    Up to 0.8, a result could keep a table without an extract. That table is parsed now, and
    whatever goes wrong with it must not keep the result's own tables from opening.
    """
    try:
        scenario = stored_values(file)
        points = [point.scenario for point in scenario.points()]
        readings_by_file(points if (file.parent / COPIES).is_dir() else ())
    except Exception as error:
        cause = error.errors[0].message if isinstance(error, ScenarioErrors) else str(error)
        raise NotRecorded(
            "Only this result's verdict, metrics and tables are available, because its scenario "
            f"cannot be read by this version: {cause.rstrip('.')}."
        ) from error
    return scenario


def _check_digest(run: Run, scenario: Scenario | None) -> None:
    """Raise DamagedRun unless the stored scenario has the digest that the manifest states."""
    stated = run.manifest["scenario"]["digest"]
    is_same = scenario is not None and scenario.digest == stated
    if not is_same and digest_as_written(run.path / "scenario.yaml") != stated:
        raise DamagedRun(f"{run.path.name}: scenario.yaml does not match the manifest")


def code_of(run: Run, scenario: Scenario, *, checkpoints: bool = False) -> RunCode:
    """Return the code that simulating a run would execute; with `checkpoints`, resuming it."""
    actions = list(code_actions(scenario))
    is_own = not actions or (is_own_run(run.manifest) and not sender_of(scenario))
    for file in sorted(run.path.glob("checkpoints/*/world")) if checkpoints else ():
        actions.append(f"unpickle {file.relative_to(run.path).as_posix()}")
        is_own = is_own and is_own_checkpoint(file)
    return RunCode(tuple(actions), is_own)


def check_simulated(run: Run) -> None:
    """Raise RunError if a run was collected from real validators, as no simulation repeats it."""
    if run.is_collected:
        raise RunError(
            f"{run.path}: this run was collected from real validators, so it cannot be reproduced; "
            "simulate its scenario.yaml with `creto-sim run`, and `compare` the two runs"
        )


def allowed_scenario(run: Run, *, checkpoints: bool = False) -> Scenario:
    """Return `recorded_scenario(run)` with code that may run. Raises UntrustedCode."""
    scenario = recorded_scenario(run)
    require_trust(run.path, code_of(run, scenario, checkpoints=checkpoints))
    release(scenario)
    return scenario


def scenario_to_simulate(run: Run, *, checkpoints: bool = False) -> Scenario:
    """Return `allowed_scenario(run)`, and log which code of the run is about to be executed.

    Raises RunError for a collected run, and if an installed module that the scenario names is
    missing. One that differs from the run's copy gets a warning, or an error with `checkpoints`: a
    run must not mix two versions.
    """
    check_simulated(run)
    scenario = allowed_scenario(run, checkpoints=checkpoints)
    code = code_of(run, scenario, checkpoints=checkpoints)
    if code.actions:
        whose = "" if code.is_own else " (not signed by you)"
        log.warning("run %s%s: about to %s", run.path.name, whose, code)
        if other := ", ".join(_other_installed_files(run, scenario)):
            text = f"{run.path.name}: the installed {other} differs from the one that the run used"
            if checkpoints:
                raise RunError(f"{text}; to resume, install the version in its {COPIES}/ folder")
            log.warning("%s, so the results may differ", text)
    return scenario


def _other_installed_files(run: Run, scenario: Scenario) -> list[str]:
    """Import the installed modules of a scenario; return their files that differ from the run's."""
    try:
        files = code_files(scenario)
    except ImportError as error:
        raise RunError(
            f"{run.path.name}: {error}; install the package that its scenario uses"
        ) from None
    listed = run.manifest.get("own", {})
    return [
        str(origin)
        for name, (origin, content) in files.items()
        if name in listed and listed[name]["sha256"] != hashlib.sha256(content).hexdigest()
    ]
