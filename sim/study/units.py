"""What a worker does with one unit of a study, which is one replicate of one point.

A worker simulates in a staging folder and publishes the result with one rename, so a replicate's
folder is never half written. Workers may be on other machines, where signals do not reach them.
They therefore report progress, and learn of a stop, through small files in the staging folder:

    <run>/.staging/<session>/
        go                         removed to ask workers to stop, which works on a full disk too
        <point>-<replicate>.claim  names the one attempt that may save or publish this replicate
        <point>-<replicate>.json   the progress of that attempt
        <point>-<replicate>.<id>/  its tables
"""

from __future__ import annotations

import errno
import gc
import json
import os
import platform
import secrets
import shutil
import time
import traceback
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from sim.engine.lifecycle.checkpoints import folder_of, stamp_of
from sim.engine.lifecycle.phases import Phase
from sim.engine.run import Progress, ReplicateIndex, StopRequest, replicate
from sim.monitor.verdict import Verdict, VerdictLine
from sim.record.folder.runs import ReplicateResult, RunError, StoredResult, read_result
from sim.record.folder.store import sync_folder
from sim.record.machine import restart_peak_memory
from sim.scenario.model import Scenario
from sim.settings.user_code.imported import StaleModule, check_modules
from sim.settings.user_code.own import installed_digest
from sim.shortages import disk_error, memory_error
from sim.study.slots import IS_LEAVING
from sim.study.workers import TaskError

STAGING = ".staging"
"""The folder of a study that holds the work in progress."""
_REPORT_EVERY_S = 1.0
_LISTEN_EVERY_S = 0.2


@dataclass(frozen=True, slots=True)
class Session:
    """One call of `run_study` or `resume_study` on the directory `study`, an absolute path.

    Each has a staging folder of its own, so workers that outlive one cannot disturb the next.
    """

    study: Path
    name: str = field(default_factory=lambda: secrets.token_hex(4))

    @property
    def folder(self) -> Path:
        return self.study / STAGING / self.name

    def open(self) -> None:
        """Make the staging folder, and remove those of earlier sessions."""
        shutil.rmtree(self.folder.parent, ignore_errors=True)
        self.folder.mkdir(parents=True)
        (self.folder / "go").touch()

    def ask_to_stop(self) -> None:
        """Ask all workers to save their replicates and return."""
        with suppress(OSError):
            (self.folder / "go").unlink()

    def is_stopping(self) -> bool:
        return _text(self.folder / "go", unreadable="") is None

    def close(self) -> None:
        """Remove the staging folder. Workers that are still running then drop their replicates."""
        shutil.rmtree(self.folder, ignore_errors=True)
        with suppress(OSError):
            self.folder.parent.rmdir()


def _text(path: Path, *, unreadable: str) -> str | None:
    """Return the text of a file, None if it is gone, or `unreadable` after any other error.

    Opening a file makes an NFS client ask the server, where `exists` may answer from its cache.
    """
    try:
        return path.read_text(encoding="ascii")
    except FileNotFoundError:
        return None
    except OSError:
        return unreadable


@dataclass(frozen=True, slots=True, eq=False)
class StudyTask:
    """A unit as a worker's task. `folder` is the absolute path at which it is published.

    Tasks are compared by identity, which is how the supervisor tells them apart.
    """

    scenario: Scenario
    place: ReplicateIndex
    session: Session
    folder: Path
    time_limit_s: float | None = None
    installed: Mapping[str, str] = field(default_factory=dict)
    """The digest of each `package.module:Class`, whose code does not travel with the scenario."""

    def staging_path(self, suffix: str) -> Path:
        """Return the path of one of this unit's files in the staging folder."""
        return self.session.folder / f"{self.place.point}-{self.place.replicate}.{suffix}"

    @property
    def progress_file(self) -> Path:
        return self.staging_path("json")

    @property
    def claim_file(self) -> Path:
        return self.staging_path("claim")

    @property
    def checkpoint_folder(self) -> Path:
        return folder_of(self.session.study, self.place.point, self.place.replicate)


class UnitState(NamedTuple):
    """The phase of a running unit, and the simulated time that it has reached."""

    phase: str
    simulated_ns: int


def state_of(unit: StudyTask) -> UnitState:
    """Return how far a running unit is; its phase is `starting` until it has reported."""
    try:
        state = json.loads(unit.progress_file.read_text(encoding="utf-8"))
        return UnitState(str(state["phase"]), int(state["simulated_ns"]))
    except (OSError, ValueError, KeyError):
        return UnitState("starting", 0)


def without_tables(unit: StudyTask, state: str, reason: str, simulated_ns: int = 0) -> StoredResult:
    """Return the result of a unit that did not finish and has published no folder."""
    verdict = Verdict("inconclusive", (VerdictLine("not finished", "inconclusive", reason),))
    place = unit.place.point, unit.place.replicate
    result = ReplicateResult(
        *place, state, verdict.outcome, simulated_ns, {}, evidence=verdict.evidence
    )
    return StoredResult(result, verdict.lines, "")


def warm_up() -> None:
    """Exclude the imported modules from garbage collection, so that units do not search them.

    This module imports all that units need, so the first unit does not pay for that either. A full
    collection takes 30 to 60 ms with the imports, a third of what four validators take for a
    simulated second.
    """
    gc.collect()
    gc.freeze()


def simulate_unit(unit: StudyTask) -> StoredResult:
    """Simulate a unit, publish its folder, and return its result.

    The result's state is complete, paused (by the time limit) or interrupted. A unit that is
    already published, because its worker died just before it could answer, is not run again.
    Raises OSError for errors of the disk, and TaskError for all others.
    """
    if not (unit.session.study / "manifest.json").is_file():
        raise OSError(
            errno.ENOENT,
            "a worker cannot access the study directory: choose an --out that all workers share",
            str(unit.session.study),
        )
    attempt = _Attempt(unit)
    try:
        return attempt.run()
    except _Stopped as stopped:
        return without_tables(unit, stopped.state, stopped.reason, attempt.reached.simulated_ns)
    except (OSError, TaskError):
        raise
    except RunError as error:
        raise TaskError(str(error)) from None
    except Exception as error:
        if lack := memory_error(error):
            raise TaskError(lack) from None
        if full := disk_error(error):
            raise full from None
        frame = traceback.extract_tb(error.__traceback__)[-1]
        where = "/".join(Path(frame.filename).parts[-3:])
        raise TaskError(f"{type(error).__name__}: {error} ({where}:{frame.lineno})") from None
    finally:
        unit.progress_file.unlink(missing_ok=True)
        shutil.rmtree(attempt.folder, ignore_errors=True)


@dataclass
class _Stopped(Exception):
    """Ends an attempt without writing its tables."""

    state: str
    reason: str


class _Attempt:
    """One worker's attempt at a unit. It reports progress, and stops when it has to."""

    def __init__(self, unit: StudyTask) -> None:
        self.unit = unit
        self.id = secrets.token_hex(4)
        self.folder = unit.staging_path(self.id)
        self.reached = UnitState("building", 0)
        self._stop = StopRequest()
        self._started_s = time.monotonic()
        self._reported_s = self._listened_s = float("-inf")
        self._has_begun = False
        self._old_checkpoint: bytes | None = None

    def run(self) -> StoredResult:
        """Claim the unit and simulate its replicate, unless a complete result is already stored."""
        unit = self.unit
        # The claim comes first: after a stop, the supervisor waits only for claimed units.
        unit.claim_file.write_text(self.id, encoding="ascii")
        found = read_result(unit.folder)
        if found is None or found.result.state != "complete":
            if unit.session.is_stopping():
                raise _Stopped("interrupted", "stopped before it started")
            self._check_modules()
            restart_peak_memory()  # An earlier unit of this worker may have been larger.
            replicate(
                unit.scenario,
                self.folder,
                unit.place,
                self.progress,
                self._stop,
                phase=self.phase,
                saved=unit.checkpoint_folder,
                publish=self._publish,
            )
            found = read_result(unit.folder)
        assert found is not None
        return found

    def _check_modules(self) -> None:
        """Raise TaskError if a worker's custom module is stale or differs from the study's."""
        for kind, digest in self.unit.installed.items():
            if installed_digest(kind) != digest:
                raise TaskError(
                    f"process {os.getpid()} on {platform.node()!r} has a different version of "
                    f"module {kind.partition(':')[0]}; install the study's version there and "
                    "restart the process"
                )
            try:
                check_modules(kind)
            except StaleModule as error:
                raise TaskError(f"process {os.getpid()} on {platform.node()!r}: {error}") from None

    def _stop_if_claim_lost(self) -> None:
        if _text(self.unit.claim_file, unreadable=self.id) != self.id:
            raise _Stopped("interrupted", "the study has ended, or another worker has taken over")

    def _publish(self) -> None:
        """Move the finished replicate from its staging folder into the run."""
        self._stop_if_claim_lost()
        target = self.unit.folder
        outdated = self.unit.staging_path(f"{self.id}.old")
        target.parent.mkdir(parents=True, exist_ok=True)
        with suppress(FileNotFoundError):
            os.replace(target, outdated)  # These are the tables of an earlier interruption.
        os.replace(self.folder, target)
        sync_folder(target.parent)
        shutil.rmtree(outdated, ignore_errors=True)

    def phase(self, phase: Phase) -> None:
        """Report a new phase at once, because the next progress report may be far off."""
        if phase == "writing" and self.reached.simulated_ns < self.unit.scenario.duration_ns:
            self._skip_tables()
        self.reached = self.reached._replace(phase=phase)
        self._write_progress()

    def _skip_tables(self) -> None:
        """End an unfinished attempt here, unless the user has stopped it and may read its tables.

        Writing the tables of a long run takes time that a limit or a closing worker does not have.
        """
        reached_s = self.reached.simulated_ns / 1e9
        limit_s = self.unit.time_limit_s
        if self.unit.session.is_stopping() and reached_s:
            return
        if limit_s is None or time.monotonic() - self._started_s <= limit_s:
            raise _Stopped("interrupted", "its worker was stopped")
        if stamp_of(self.unit.checkpoint_folder) in (None, self._old_checkpoint):
            raise TaskError(
                f"it exceeded its time limit of {limit_s:g} s after {reached_s:g} s of simulated "
                "time, and no checkpoint could be saved"
            )
        reason = f"paused at {reached_s:g} s of simulated time by the {limit_s:g} s time limit"
        raise _Stopped("paused", reason)

    def progress(self, progress: Progress) -> None:
        """Report progress once per second, and request a stop when one is due."""
        now_s = time.monotonic()
        limit_s = self.unit.time_limit_s
        # Skip the first report, so that a unit advances even if building it exceeds the limit.
        is_due = limit_s is not None and now_s - self._started_s > limit_s and self._has_begun
        self._has_begun = True
        if now_s - self._listened_s >= _LISTEN_EVERY_S:
            self._listened_s = now_s
            self._stop_if_claim_lost()
            is_due = is_due or self.unit.session.is_stopping() or IS_LEAVING.get()()
        if is_due and not self._stop.requested:
            self._stop.requested = True
            self._old_checkpoint = stamp_of(self.unit.checkpoint_folder)
        self.reached = self.reached._replace(simulated_ns=progress.simulated_ns)
        if now_s - self._reported_s >= _REPORT_EVERY_S:
            self._write_progress()

    def _write_progress(self) -> None:
        """Replace the unit's progress file atomically, ignoring I/O errors."""
        self._reported_s = time.monotonic()
        temporary = self.unit.staging_path("tmp")
        with suppress(OSError):  # A full disk must not end a run that needs no space right now.
            temporary.write_text(json.dumps(self.reached._asdict()), encoding="utf-8")
            os.replace(temporary, self.unit.progress_file)
