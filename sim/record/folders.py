"""Folders of runs: a new one for each run, and the link `latest` beside them."""

from __future__ import annotations

import contextlib
import os
import re
from pathlib import Path

from sim.record.store import sync_folder
from sim.scenario.naming import marked
from sim.scenario.run_folders import LATEST

_RESERVED = re.compile(r"(?:con|prn|aux|nul|com\d|lpt\d)(?=\.|$)", re.IGNORECASE)
"""Names of devices: Windows has no folders called so, whatever follows a dot."""
_LONGEST = 100
"""Characters, here all of one byte: paths of 260 have to hold the root and what is in a run too."""


def folder_name(scenario: str) -> str:
    """Return the name of the folder for the runs of a scenario, valid on any file system."""
    plain = re.sub(r"[^A-Za-z0-9._-]+", "_", scenario)[:_LONGEST].rstrip(".")
    name = marked(scenario, plain)
    return _RESERVED.sub(r"\g<0>_", name, count=1) if _RESERVED.match(name) else name


def is_text(path: Path) -> bool:
    """Return True if a path is text in this locale: other bytes are read as lone surrogates."""
    return not any("\ud800" <= character <= "\udfff" for character in str(path))


def fresh_folder(parent: Path, stem: str) -> Path:
    """Make a new folder and return it; a second run in one second gets a number."""
    parent.mkdir(parents=True, exist_ok=True)
    for number in range(1, 10_000):
        path = parent / (stem if number == 1 else f"{stem}-{number}")
        try:
            path.mkdir()
        except FileExistsError:
            continue
        sync_folder(parent)
        return path
    raise FileExistsError(f"{parent.name}: 9,999 runs of one scenario in one second")


def point_latest(path: Path) -> None:
    """Link `latest` beside the run to it; do nothing on a file system without links."""
    link = path.parent / LATEST
    temporary = path.parent / f".latest.{path.name}"
    with contextlib.suppress(OSError):
        temporary.symlink_to(path.name, target_is_directory=True)
        os.replace(temporary, link)
