"""The command `verify`: repeat a run in a fresh process and compare its digests."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

import typer

from sim.cli import options
from sim.cli.consent import NoCode, ask_for_consent
from sim.cli.exit_codes import (
    FAILED,
    INCONCLUSIVE,
    INTERNAL,
    MET,
    print_error,
    with_exit_code,
)

if TYPE_CHECKING:
    from sim.record.runs import Run

app = typer.Typer()
HASH_SEED = "4211"
"""PYTHONHASHSEED of a run that verifies another: fixed, and unlike the usual random or zero one."""


@app.command(epilog="Example: creto-sim verify results/smoke/latest")
@with_exit_code
def verify(run: options.RunFolder, no_code: NoCode = False) -> int:
    """Run a finished run again in a fresh process and compare every digest.

    First the files are compared with the manifest; then the scenario runs again under another hash
    seed. Exits with 0 if every table is equal, with 1 and the first row that differs if not,
    and with 3 if a file of your own has changed since.
    """
    from sim.record.compare import check_digests, compare_digests
    from sim.record.machine import changed_versions
    from sim.record.own_files import changes
    from sim.record.runs import open_run
    from sim.record.stored_scenario import scenario_to_simulate

    first = open_run(run)
    if first.replay_of is not None:
        print_error(f"{run}: a replay; it was compared with its run when it was made, verify that")
        return INCONCLUSIVE
    if first.state != "complete":
        print_error(f"{run}: the run {first.standing}; only a complete run can be verified")
        return INCONCLUSIVE
    if edited := "\n".join(changes(first.path, first.manifest)):
        print_error(edited)
        return INCONCLUSIVE
    changed = check_digests(first)
    for difference in changed:
        print(f"file and manifest differ: {difference}")
    if changed:
        return FAILED
    ask_for_consent(first.path, no_code)
    scenario_to_simulate(first)
    other_versions = changed_versions(first.manifest["versions"])
    for name, (then, now) in other_versions.items():
        print(f"made with other versions: {name} {then[:16]}, here {now[:16]}")
    digests = first.digests()
    rows = sum(digest.rows for digest in digests.values())
    print(f"{len(digests)} tables, {rows:,} rows: files are what the manifest says")
    with tempfile.TemporaryDirectory(prefix="creto-sim-verify-") as folder:
        second = _run_again(first, Path(folder))
        if second is None:
            return INTERNAL
        differences = compare_digests(first, second)
        for difference in differences:
            print(f"runs differ: {difference}")
        if differences:
            if other_versions:
                print("digests are equal for equal versions only: see sim/docs/upgrading.md")
            return INCONCLUSIVE if other_versions else FAILED
    print(f"run again in a fresh process: every digest equal, {first.digest}")
    return MET


def _run_again(run: Run, folder: Path) -> Run | None:
    """Run the scenario of `run` in another process; return None, with its errors, if that fails."""
    from sim.record.runs import open_run

    scenario = run.path / "scenario.yaml"
    ended = subprocess.run(
        [sys.executable, "-P", "-m", "sim", "run", str(scenario), "--quiet", "--out", str(folder)],
        env={
            **os.environ,
            "PYTHONHASHSEED": HASH_SEED,
            # The path has to come back unchanged, whatever this terminal can show.
            "PYTHONIOENCODING": "utf-8",
            # The child imports what this process imports, and nothing from the working folder.
            "PYTHONPATH": os.pathsep.join(filter(None, sys.path)),
        },
        capture_output=True,
        check=False,
        encoding="utf-8",
        errors="surrogateescape",
    )
    lines = ended.stdout.splitlines()
    if not lines or not Path(lines[-1]).is_dir():
        print_error(f"the second run failed with exit code {ended.returncode}:\n{ended.stderr}")
        return None
    return open_run(lines[-1])
