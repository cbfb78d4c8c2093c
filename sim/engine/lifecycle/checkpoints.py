"""The checkpoint of a replicate: the state of its simulation, and the rows recorded until then.

    <run>/checkpoints/<point>-<replicate>/
        made_by.json       what must be the same for the run to continue, and the user's modules
        world              the pickled state, replaced atomically; it names the parts that count
        world.signature    shows that this user wrote the pickle
        *.parquet          the recorder's parts, as hard links where the file system has them

A checkpoint is not a dataset. Only the version that wrote it can read it, and it is removed when
the replicate is complete.
"""

from __future__ import annotations

import json
import logging
import shutil
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from sim.compiled.finder import core
from sim.engine.build import Replicate
from sim.engine.lifecycle.own_code import own_kinds, own_modules
from sim.engine.pickling import DamagedImage, check_picklable, read_image, write_image
from sim.record.folder.runs import RunError
from sim.record.folder.store import sync_folder, write_json
from sim.record.machine import cpu_time_ns
from sim.record.rocks import RocksStore
from sim.record.tables.recorder import Recorder
from sim.scenario.model import Scenario
from sim.settings.user_code.own import forget_used_files
from sim.settings.user_code.own_state import restore, state_of
from sim.settings.user_code.signatures import sign_checkpoint
from sim.world.kernels.compiler import is_interpreted

log = logging.getLogger("creto-sim")

EVERY_S = 600.0
"""Wall-clock time between two checkpoints."""
_RETRY_S = 60.0
"""Wall-clock time until the next attempt, after the disk has refused a checkpoint."""


class TimeSpent(NamedTuple):
    """Time that a replicate has taken, in all processes that worked on it."""

    wall_ns: int = 0
    cpu_ns: int = 0


def folder_of(run: Path, point: int, replicate: int) -> Path:
    return run / "checkpoints" / f"{point}-{replicate}"


def stamp_of(folder: Path) -> bytes | None:
    """Return a value that differs for each checkpoint saved in `folder`; None if there is none."""
    with suppress(OSError), (folder / "world").open("rb") as file:
        return file.read(32)  # The file begins with the digest of its content.
    return None


def remove_checkpoint(folder: Path) -> None:
    """Remove a checkpoint, if there is one."""
    with suppress(OSError):
        # This file goes first, so that a kill cannot leave a checkpoint that lacks its parts.
        (folder / "world").unlink()
    shutil.rmtree(folder, ignore_errors=True)
    with suppress(OSError):
        folder.parent.rmdir()


def warn_of_no_checkpoints(why: object) -> None:
    log.warning("cannot save checkpoints, so `resume` will repeat this work: %s", why)


class CheckpointKeeper:
    """Saves and restores the checkpoint of one replicate. It does nothing if it has no folder.

    `identity` names the replicate. `recorder` and `store` hold open files, so only their contents
    are saved, and a restored replicate writes to the new ones.
    """

    def __init__(
        self, folder: Path | None, identity: str, recorder: Recorder, store: RocksStore | None
    ) -> None:
        self._folder = folder
        self._recorder = recorder
        self._store = store
        self._made_by = {"replicate": identity, "validators": core()}
        self._began = TimeSpent(time.monotonic_ns(), cpu_time_ns())
        self._before = TimeSpent()
        self._saved_s = time.monotonic()
        self._possible = True

    @property
    def time_spent(self) -> TimeSpent:
        """The wall-clock and CPU time of the replicate so far, including that before a resume."""
        return TimeSpent(
            self._before.wall_ns + time.monotonic_ns() - self._began.wall_ns,
            self._before.cpu_ns + cpu_time_ns() - self._began.cpu_ns,
        )

    @property
    def is_due(self) -> bool:
        return time.monotonic() - self._saved_s >= EVERY_S

    @property
    def needs_compiled_kernels(self) -> bool:
        """Whether compiled kernels wrote the checkpoint; interpreted ones cannot use its arrays."""
        with suppress(OSError, ValueError):  # `restore` reports damage.
            if self._folder is not None:
                made_by = json.loads((self._folder / "made_by.json").read_bytes())
                return not made_by.get("interpreted_kernels")
        return False

    def check_possible(self, replicate: Replicate) -> None:
        """Warn before the first event if a replicate holds state that no checkpoint can save."""
        scenario = replicate.scenario
        if self._folder is None:
            return
        if scenario.protocol.kind == "program":
            self._give_up("the validators are external programs")
        elif own_kinds(scenario):
            try:
                state = replicate, state_of(own_modules(scenario))
                check_picklable(state, self._recorder, self._store)
            except Exception as error:  # A user-defined class may hold or raise anything.
                self._give_up(error)

    def _give_up(self, why: object) -> None:
        self._possible = False
        warn_of_no_checkpoints(why)

    def save(self, replicate: Replicate) -> None:
        """Replace the checkpoint. If that fails, log a warning and let the run continue."""
        early_s = 0.0
        if self._folder is not None and self._possible:
            try:
                self._write_checkpoint(self._folder, replicate)
            except OSError as error:
                log.warning("cannot save a checkpoint at %g s: %s", replicate.now_ns / 1e9, error)
                early_s = max(0.0, EVERY_S - _RETRY_S)
            except Exception as error:  # A user-defined class may hold or raise anything.
                self._give_up(error)
        self._saved_s = time.monotonic() - early_s

    def _write_checkpoint(self, folder: Path, replicate: Replicate) -> None:
        """Write and sign the replicate's state, atomically replacing the previous checkpoint."""
        try:
            folder.mkdir(parents=True, exist_ok=True)
        except FileNotFoundError:  # Another worker has just removed the empty parent folder.
            folder.mkdir(parents=True, exist_ok=True)
        modules = own_modules(replicate.scenario)
        names = [module.__name__ for module in modules]
        made_by = {**self._made_by, "modules": names, "interpreted_kernels": is_interpreted()}
        write_json(folder / "made_by.json", made_by)
        parts = self._recorder.share_parts(folder)
        own_state = state_of(modules)
        # It is signed before it takes effect, so that a kill leaves none that `resume` refuses.
        new = folder / "world.new"
        stored = {} if self._store is None else self._store.contents()
        state = replicate, parts, stored, self.time_spent, own_state
        write_image(new, state, self._recorder, self._store)
        sign_checkpoint(new)
        new.replace(folder / "world")
        sync_folder(folder)

    def restore(self, scenario: Scenario) -> Replicate | None:
        """Load the simulation from its checkpoint, or return None if there is no checkpoint.

        The table rows that were recorded before the checkpoint are handed back to the recorder.

        Raises RunError for a checkpoint that cannot be used. Deleting it is left to the user.
        """
        folder = self._folder
        if folder is None or not (folder / "world").exists():
            return None
        forget_used_files()
        try:
            made_by = json.loads((folder / "made_by.json").read_bytes())
            self._check_compatible(made_by)
            # A pickle only names its classes, so their modules are loaded first.
            modules = own_modules(scenario, made_by.get("modules", ()))
            state = read_image(folder / "world", self._recorder, self._store)
            replicate, parts, stored, self._before, own_state = state
            self._recorder.adopt_parts(folder, parts)
        except (DamagedImage, FileNotFoundError, ValueError) as error:
            name = f"{folder.parent.name}/{folder.name}"
            raise RunError(f"{name}: {error}; remove that folder to start over") from None
        assert isinstance(replicate, Replicate)
        if self._store is not None:
            self._store.load(stored)
        saved = {name for name, _, _ in own_state}
        restore([module for module in modules if module.__name__ in saved], own_state)
        log.warning("resuming from checkpoint %s at %g s", folder.name, replicate.now_ns / 1e9)
        return replicate

    def _check_compatible(self, made_by: dict[str, Any]) -> None:
        """Raise ValueError if the checkpoint is of another replicate or compilation mode."""
        if made_by.get("replicate") != self._made_by["replicate"]:
            raise ValueError("it belongs to another scenario or replicate")
        if (then := made_by.get("validators")) != core():
            how = "set CRETO_SIM_COMPILED=0" if then == "interpreted" else "run `creto-sim compile`"
            raise ValueError(f"its validators were {then} but are now {core()}; {how} to resume")
