"""Start, resume and finish a run directory. `sim.record.folder.runs` describes its layout."""

from __future__ import annotations

import contextlib
import hashlib
import shutil
import time
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from sim.paths import user_path
from sim.record import machine
from sim.record.folder import own_files
from sim.record.folder.locks import LockHeld, RunLock
from sim.record.folder.naming import folder_name, fresh_folder, is_text, point_latest
from sim.record.folder.runs import (
    SCHEMA,
    ReplicateResult,
    Run,
    RunError,
    check_resumable,
    open_run,
    portable,
    stored_metrics,
)
from sim.record.folder.store import write_frame, write_json, write_text
from sim.record.tables.columns import frame_of
from sim.record.tables.definitions import DETAILS, TABLES, tables_kept
from sim.record.tables.digests import run_digest
from sim.record.tables.recorder import Window
from sim.scenario.loading.run_folders import LATEST

_STATES = ("complete", "paused", "interrupted", "failed")
_ENDINGS = ("verdict", "digest", "digests", "finished_utc", "error")
"""Keys that the manifest gets when the run ends."""


def _utc_text(time: datetime) -> str:
    return f"{time:%Y-%m-%dT%H:%M:%SZ}"


class RunWriter:
    """Writes one run directory. Use `RunWriter.start` or `RunWriter.resume` to make one."""

    def __init__(self, path: Path, manifest: dict[str, Any], lock: RunLock) -> None:
        self.path = path
        self._manifest = manifest
        self._lock = lock
        self._results: list[ReplicateResult] = []
        self._wall_start_ns = time.monotonic_ns()
        self._cpu_start_ns = machine.cpu_time_ns()
        # `latest` must not point to a replay, nor be created next to a copy that is resumed.
        is_copy = "resumed_utc" in manifest and not path.with_name(LATEST).is_symlink()
        if "replay" not in manifest and not is_copy:
            point_latest(path)

    @classmethod
    def start(
        cls,
        root: Path,
        *,
        scenario_name: str,
        scenario_text: str,
        scenario_digest: str,
        seed: int,
        detail: str,
        command: Sequence[str],
        points: int | None = None,
        replicates: int = 1,
        settings: Sequence[Sequence[tuple[str, str]]] = (),
        implied: Sequence[Mapping[str, Any]] = (),
        window: Window | None = None,
        replay: Mapping[str, Any] | None = None,
        own: Mapping[str, tuple[Path, bytes]] | None = None,
    ) -> RunWriter:
        """Make the directory and its manifest, before the run begins.

        - `points` is the number of points of a sweep, or None without a sweep.
        - `settings` holds the (path, value) pairs that each point sets.
        - `implied` holds the other values in which each point differs from the scenario, by path.
        - `window` is the part of the run that is recorded in more detail.
        - `replay` says which time window of which run this run repeats.

        Raises OSError if `root` cannot be written, and RunError if its name is not valid UTF-8.
        """
        if detail not in DETAILS:
            raise ValueError(f"detail must be one of {list(DETAILS)}, not {detail!r}")
        if not is_text(root := user_path(root)):
            raise RunError(
                f"{root}: Parquet files need a UTF-8 folder name; use another folder, or set "
                "PYTHONUTF8=1 if the locale is not UTF-8"
            )
        started = datetime.now(UTC)
        name = folder_name(scenario_name)
        stem = f"{started:%Y%m%dT%H%M%SZ}-{scenario_digest[:8]}"
        path = fresh_folder(root if replay else root / name, stem)
        manifest = {
            "schema": SCHEMA,
            "state": "running",
            "scenario": {"name": name, "digest": scenario_digest},
            "scenario_sha256": hashlib.sha256(scenario_text.encode()).hexdigest(),
            "seed": seed,
            "detail": detail,
            "tables": tables_kept(detail, window and window.detail),
            "points": points,
            "replicates": replicates,
            "settings": [[[path, portable(text)] for path, text in point] for point in settings],
            "command": [portable(argument) for argument in command],
            "started_utc": _utc_text(started),
            "versions": machine.versions(),
            "platform": machine.platform_facts(),
        }
        more = {"implied": any(implied) and list(implied), "window": window and window._asdict()}
        manifest |= {key: each for key, each in (more | {"replay": replay}).items() if each}
        with contextlib.ExitStack() as undo:
            # Nothing has run yet, so an error leaves no directory rather than half of one.
            undo.callback(shutil.rmtree, path, ignore_errors=True)
            lock = RunLock(path / "RUNNING")
            undo.callback(lock.release)
            if own:
                manifest["own"] = own_files.keep(path, own)
            manifest |= own_files.seal(path, manifest)
            # The manifest comes last: a directory that has one can be resumed.
            write_text(path / "scenario.yaml", scenario_text)
            write_json(path / "manifest.json", manifest)
            undo.pop_all()
        return cls(path, manifest, lock)

    @classmethod
    def resume(cls, run: Run) -> RunWriter:
        """Continue the directory of a run that is paused, dead, failed or interrupted.

        Raises RunError if a process still works on it, if it is complete, or if other versions
        made it, because old and new replicates would then not belong to one run.
        """
        check_resumable(run)
        try:
            lock = RunLock(run.path / "RUNNING")
        except LockHeld as holder:
            raise RunError(
                f"{run.path.name}: cannot resume, because the run is still in progress in {holder}"
            ) from None
        try:
            run = open_run(run.path)  # Another process may have finished it before we had the lock.
            check_resumable(run)
            manifest = {k: v for k, v in run.manifest.items() if k not in _ENDINGS}
            resumed = [*run.manifest.get("resumed_utc", ()), _utc_text(datetime.now(UTC))]
            manifest |= {"state": "running", "resumed_utc": resumed}
            (run.path / "DONE").unlink(missing_ok=True)
            write_json(run.path / "manifest.json", manifest)
        except BaseException:
            lock.release()
            raise
        return cls(run.path, manifest, lock)

    def check_lock(self) -> None:
        """Raise RunError if this process has lost its lock. The check is cheap to repeat."""
        if self._lock.lost:
            raise RunError(
                f"{self.path.name}: another process has taken over this run, or its folder was "
                "removed; stopping without finishing it"
            )

    def mark_collected(self) -> None:
        """State in the manifest that the run holds the records of real validators."""
        self._manifest["collected"] = True

    def replicate_path(self, point: int, replicate: int) -> Path:
        """Return the folder of a replicate, which the replicate's recorder creates."""
        return Run(self.path, self._manifest).folder(point, replicate)

    def add(self, result: ReplicateResult) -> None:
        """Add the result of a replicate."""
        self._results.append(result)

    def finish(
        self,
        state: str,
        *,
        summary: Mapping[str, Any] | None = None,
        verdict: str = "inconclusive",
        error: BaseException | str | None = None,
    ) -> str:
        """Write runs.parquet, summary.json, the manifest and DONE; return the run's digest.

        `state` is complete, paused, interrupted or failed. After a failure the manifest is written
        first, and files for which a full disk has no room are left out. An OSError in another state
        marks the run as failed and is raised. Raises RunError, and writes nothing, if another
        process has taken the run over.
        """
        if state not in _STATES:
            raise ValueError(f"state must be one of {list(_STATES)}, not {state!r}")
        results = self._results
        results.sort(key=lambda r: (r.point, r.replicate))
        total = run_digest((r.point, r.replicate, r.digest) for r in results)
        self._manifest |= {
            "state": state,
            "verdict": verdict,
            "digest": total,
            "digests": [
                {
                    "point": r.point,
                    "replicate": r.replicate,
                    "digest": r.digest,
                    "tables": {name: table._asdict() for name, table in r.tables.items()},
                }
                for r in results
            ],
            "finished_utc": _utc_text(datetime.now(UTC)),
            "wall_ns": time.monotonic_ns() - self._wall_start_ns,
            "cpu_ns": machine.cpu_time_ns() - self._cpu_start_ns,
            "peak_memory_bytes": max(
                [machine.peak_memory_bytes(), *(r.peak_memory_bytes for r in self._results)]
            ),
        }
        if error is not None:
            kind = "" if isinstance(error, str) else f"{type(error).__name__}: "
            self._manifest["error"] = portable(f"{kind}{error}")
        whole = {**(summary or {}), "verdict": verdict}
        try:
            self._lock.verify()
            self.check_lock()
            if state == "failed":
                self._write_failure(total, whole)
            else:
                self._write_ending(state, total, whole)
        finally:
            self._lock.release()
        return total

    def _write_ending(self, state: str, total: str, summary: Mapping[str, Any]) -> None:
        """Write the results, the manifest and DONE. On OSError, mark the run failed and raise."""
        try:
            self._write_results(summary)
            write_json(self.path / "manifest.json", self._manifest)
            write_text(self.path / "DONE", f"{state} {total}\n")
        except OSError as full:
            error = portable(f"{type(full).__name__}: {full}")
            self._manifest |= {"state": "failed", "verdict": "inconclusive", "error": error}
            self._write_failure(total, summary)
            raise

    def _write_failure(self, total: str, summary: Mapping[str, Any]) -> None:
        """Free the reserved disk space, write the manifest, and try to write results and DONE."""
        # The disk may be full: free the space of RUNNING, write the error, then what still fits.
        self._lock.free_ballast()
        write_json(self.path / "manifest.json", self._manifest)
        with contextlib.suppress(Exception):
            self._write_results(summary)
            write_text(self.path / "DONE", f"failed {total}\n")

    def _write_results(self, summary: Mapping[str, Any]) -> None:
        """Write `runs.parquet` and `summary.json` from the replicates' results."""
        table = TABLES["runs"]
        seed = self._manifest["seed"]
        columns = {name: [getattr(r, name, seed) for r in self._results] for name in table.names}
        columns["verdict"] = [word.replace(" ", "_") for word in columns["verdict"]]
        write_frame(self.path / "runs.parquet", frame_of(table, columns, {}))
        replicates = [
            {
                "point": r.point,
                "replicate": r.replicate,
                "verdict": r.verdict,
                **stored_metrics(r.metrics),
                "evidence": [portable(line) for line in r.evidence],
            }
            for r in self._results
        ]
        write_json(self.path / "summary.json", {**summary, "replicates": replicates})


def decline_causes(folder: Path) -> None:
    """State in the manifest of a run that has ended that it was made with `--no-causes`."""
    write_json(folder / "manifest.json", {**open_run(folder).manifest, "no_causes": True})
