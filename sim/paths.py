"""Resolve the paths that users pass, shorten them for display, and keep their edited files."""

from __future__ import annotations

import logging
import os
from contextlib import suppress
from contextvars import ContextVar
from itertools import count
from pathlib import Path

log = logging.getLogger("creto-sim")

IN_COMMAND = ContextVar("IN_COMMAND", default=False)
"""True inside a CLI command. It never changes directory, so it prints paths as they were typed."""


def user_path(path: str | os.PathLike[str], *below: str) -> Path:
    """Return a path with `~` expanded, whose meaning no later change of directory affects."""
    expanded = Path(os.path.expanduser(path), *below)
    return expanded if IN_COMMAND.get() else expanded.absolute()


def set_aside(file: Path) -> None:
    """Rename a file that its user may have edited, so that its name is free, and tell them."""
    names = (file.with_stem(f"{file.stem}-edited{f'-{n}' if n > 1 else ''}") for n in count(1))
    kept = file.rename(next(name for name in names if not os.path.lexists(name)))
    log.warning("%s may hold your edits, so it is kept as %s", relative_paths(str(file)), kept.name)


def relative_paths(text: str) -> str:
    """Return a text in which the paths below the working directory are relative to it."""
    with suppress(OSError):  # The working directory may have been deleted.
        if (here := Path.cwd()) != here.parent:
            return text.replace(f"{here}{os.sep}", "")
    return text


def path_in_pages(folder: Path) -> Path:
    """Return a result's folder as the commands of a page name it.

    A page may be sent to others, so it shows no path outside the working directory. A folder
    elsewhere keeps only its name.
    """
    folder = folder.resolve()
    here = Path.cwd()
    return folder.relative_to(here if folder.parent.is_relative_to(here) else folder.parent)


def with_page_paths(text: str, folder: Path) -> str:
    """Return a text that names an absolute `folder` and its neighbours as `path_in_pages` does."""
    if not folder.is_absolute() or folder.parent == folder.parent.parent:
        return text
    above = path_in_pages(folder).parent
    return text.replace(f"{folder.parent}{os.sep}", f"{above}{os.sep}" if above.parts else "")
