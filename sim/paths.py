"""Resolve the paths that users pass, and shorten them again for display."""

from __future__ import annotations

import os
from contextlib import suppress
from contextvars import ContextVar
from pathlib import Path

IN_COMMAND = ContextVar("IN_COMMAND", default=False)
"""True inside a CLI command. It never changes directory, so it prints paths as they were typed."""


def user_path(path: str | os.PathLike[str], *below: str) -> Path:
    """Return a path with `~` expanded, whose meaning no later change of directory affects."""
    expanded = Path(os.path.expanduser(path), *below)
    return expanded if IN_COMMAND.get() else expanded.absolute()


def relative_paths(text: str) -> str:
    """Return a text in which the paths below the working directory are relative to it."""
    with suppress(OSError):  # The working directory may have been deleted.
        if (here := Path.cwd()) != here.parent:
            return text.replace(f"{here}{os.sep}", "")
    return text
