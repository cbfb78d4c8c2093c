"""Create a new folder for each run, and the link `latest` beside these folders."""

from __future__ import annotations

import contextlib
import os
import re
from itertools import chain, count
from pathlib import Path

from sim.record.folder.store import sync_folder, write_text
from sim.scenario.loading.naming import disambiguate
from sim.scenario.loading.run_folders import LATEST

_RESERVED = re.compile(r"(?:con|prn|aux|nul|com\d|lpt\d)(?=\.|$)", re.IGNORECASE)
"""Device names, which Windows does not allow as folder names, even with an extension."""
_LONGEST = 100
"""The longest folder name, in ASCII characters. A whole path on Windows must fit into 260."""


def folder_name(scenario: str) -> str:
    """Return the name of the folder for the runs of a scenario, valid on any file system."""
    plain = re.sub(r"[^A-Za-z0-9._-]+", "_", scenario)[:_LONGEST].rstrip(".")
    name = disambiguate(scenario, plain)
    return _RESERVED.sub(r"\g<0>_", name, count=1) if _RESERVED.match(name) else name


def is_text(path: Path) -> bool:
    """Return True if a path decodes in this locale. Other bytes appear as lone surrogates."""
    return not any("\ud800" <= character <= "\udfff" for character in str(path))


def fresh_folder(parent: Path, stem: str) -> Path:
    """Create and return a new folder. If the name is taken, a number is appended."""
    parent.mkdir(parents=True, exist_ok=True)
    for number in range(1, 10_000):
        path = parent / (stem if number == 1 else f"{stem}-{number}")
        try:
            path.mkdir()
        except FileExistsError:
            continue
        sync_folder(parent)
        return path
    raise FileExistsError(f"{parent.name}: over 9,999 runs of one scenario in one second")


def free_name(path: Path, content: bytes | None) -> Path:
    """Return a path for some content, or for any, with a number added if another has that name."""
    others = (path.with_stem(f"{path.stem}_{number}") for number in count(2))
    files = chain([path], others)
    return next(file for file in files if not file.exists() or file.read_bytes() == content)


def write_new_file(path: Path, text: str) -> Path:
    """Write a text file under a `free_name`, and return its path."""
    write_text(file := free_name(path, text.encode()), text)
    return file


def point_latest(path: Path) -> None:
    """Point the link `latest` to a run. Do nothing on a file system without links."""
    link = path.parent / LATEST
    temporary = path.parent / f".latest.{path.name}"
    with contextlib.suppress(OSError):
        temporary.symlink_to(path.name, target_is_directory=True)
        os.replace(temporary, link)
