"""Verify a stored run: check its files against its manifest, and repeat it in a fresh process."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from sim.record.folder.compare import TableDifference, check_digests, compare_digests
from sim.record.folder.own_files import changes
from sim.record.folder.runs import Run, RunError, open_run
from sim.record.folder.stored_scenario import (
    check_simulated,
    recorded_scenario,
    scenario_to_simulate,
)
from sim.record.machine import changed_versions

HASH_SEED = "4211"
"""PYTHONHASHSEED of the second run. It differs from the usual values, which are random or zero."""
_INTERNAL_ERROR = 70
"""The exit code with which the second run reports a bug."""


class NotVerifiable(RunError):
    """The run is a replay, is incomplete or has a changed file, or cannot be repeated here."""


class RepeatFailed(RuntimeError):
    """The second process ended with an internal error. The message has its traceback."""


@dataclass(frozen=True, slots=True)
class Verification:
    """The result of `verify`. The run is reproduced if `damaged` and `different` are empty."""

    damaged: tuple[TableDifference | str, ...] = ()
    """The tables, or the scenario, that differ from the manifest. The run was then not repeated."""
    different: tuple[TableDifference, ...] = ()
    """Tables that differ in the second run."""
    other_versions: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """For each package whose version has changed: the run's version and the installed one."""


def verify(run: Run, files_checked: Callable[[Verification], None] | None = None) -> Verification:
    """Check a run's files, repeat the run under another hash seed, and compare every digest.

    Repeating a run executes the user-defined classes in it. `files_checked` is called with the
    result so far before any of them is executed, and may raise an exception to prevent that.
    Raises NotVerifiable or RepeatFailed, and RunError for a run of real validators.
    """
    check_simulated(run)
    if run.replay_of is not None:
        raise NotVerifiable(f"{run.path}: this is a replay; verify the original run instead")
    if run.state != "complete":
        raise NotVerifiable(
            f"{run.path}: the run {run.standing}; only a complete run can be verified"
        )
    if edited := changes(run.path, run.manifest):
        raise NotVerifiable(f"{'; '.join(edited)}: restore the file, or run the scenario again")
    if damaged := check_digests(run):
        return Verification(damaged=tuple(damaged))
    try:
        recorded_scenario(run)
    except RunError as error:
        return Verification(damaged=(str(error),))
    found = Verification(other_versions=changed_versions(run.manifest["versions"]))
    if files_checked is not None:
        files_checked(found)
    scenario_to_simulate(run)  # Raises unless the code may run, so the second process trusts it.
    with tempfile.TemporaryDirectory(prefix="creto-sim-verify-") as folder:
        return replace(found, different=tuple(compare_digests(run, _repeat(run, Path(folder)))))


def _repeat(run: Run, folder: Path) -> Run:
    """Run the scenario of `run` in another process, with its results in `folder`."""
    scenario = run.path / "scenario.yaml"
    options = ["--trust", "--quiet", "--set", "further_runs=false", "--out", str(folder)]
    # The child imports what this process imports. The empty entry, with which a notebook finds the
    # modules beside it, comes last, so that no file in the working folder replaces a library.
    places = map(os.path.abspath, sorted(sys.path, key=lambda entry: not entry))
    ended = subprocess.run(
        [sys.executable, "-P", "-m", "sim", "run", str(scenario), *options],
        env={
            **os.environ,
            "PYTHONHASHSEED": HASH_SEED,
            # The printed path must arrive unchanged, whatever the terminal's encoding is.
            "PYTHONIOENCODING": "utf-8",
            "PYTHONPATH": os.pathsep.join(places),
        },
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
        encoding="utf-8",
        errors="surrogateescape",
    )
    lines = ended.stdout.splitlines()
    if not lines or not Path(lines[-1]).is_dir():
        failure = RepeatFailed if ended.returncode == _INTERNAL_ERROR else NotVerifiable
        raise failure(f"the second run failed with exit code {ended.returncode}:\n{ended.stderr}")
    second = open_run(lines[-1])
    if second.state != "complete":
        why = second.manifest.get("error", "it was stopped")
        raise NotVerifiable(f"nothing was compared, because the second run did not finish: {why}")
    return second
