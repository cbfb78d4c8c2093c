"""The list of stored runs that `creto-sim list` shows, with each run's start, verdict and size.

The list is made from the names of folders, so that the newest few of thousands of runs are found
quickly. A damaged run is listed like any other.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from sim.record.folder.runs import RunError, open_run
from sim.scenario.loading.run_folders import LATEST, RUN_NAME, manifest_of


class ListedRun(NamedTuple):
    """The folder of a run. Runs sort by their start."""

    started: str
    """The start in UTC, such as `2025-03-01 14:05:09`. It is empty if that is not known."""
    path: Path

    def outcome(self) -> str:
        """Return the verdict, or the state of a run that is not complete, or `damaged`."""
        try:
            run = open_run(self.path)
            state = run.state
            verdict = run.verdict
        except (RunError, OSError, KeyError):
            return "damaged"
        if state != "complete":
            return state if verdict == "inconclusive" else f"{state}, {verdict}"
        return verdict if run.replay_of is None else "replay"

    def size_bytes(self) -> int:
        """Return the size of all files in the folder. Links are not followed."""
        return _size_bytes(str(self.path))


def stored_runs(folder: Path) -> list[ListedRun]:
    """Return the runs in a folder of results, or in that of one scenario, the oldest first."""
    return sorted(_runs_below(folder, levels=2))


def _runs_below(folder: Path, levels: int) -> Iterator[ListedRun]:
    """Yield the runs in a folder, searching at most `levels` levels deep."""
    for entry in _entries(str(folder)):
        if entry.name == LATEST or entry.name.startswith(".") or not os.path.isdir(entry):
            continue
        path = folder / entry.name
        if named := RUN_NAME.fullmatch(entry.name):
            yield ListedRun(_time_text(named["started"]), path)
        elif (manifest := manifest_of(path)) and "started_utc" in manifest:
            # The user has renamed this run.
            yield ListedRun(_time_text(str(manifest["started_utc"])), path)
        elif levels > 1:
            yield from _runs_below(path, levels - 1)


def _time_text(stamp: str) -> str:
    """Return a folder's or manifest's timestamp as `YYYY-MM-DD HH:MM:SS`, or "" if invalid."""
    parts = re.match(r"(\d{4})-?(\d\d)-?(\d\d)T(\d\d):?(\d\d):?(\d\d)", stamp)
    return "" if parts is None else "{}-{}-{} {}:{}:{}".format(*parts.groups())


def _size_bytes(folder: str) -> int:
    """Return the total size of the readable files below a folder, without following links."""
    total = 0
    for entry in _entries(folder):
        # A run that is still running removes its temporary files.
        with suppress(OSError):
            if entry.is_dir(follow_symlinks=False):
                total += _size_bytes(entry.path)
            else:
                total += entry.stat(follow_symlinks=False).st_size
    return total


def _entries(folder: str) -> list[os.DirEntry[str]]:
    """Return what a folder holds, or nothing if it cannot be read."""
    try:
        with os.scandir(folder) as entries:
            return list(entries)
    except OSError:
        return []
