"""The files of a user's own that a run has used: their copies, their digests, and what changed."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from sim.settings.own import COPIES


def keep(folder: Path, files: Mapping[str, tuple[Path, bytes]]) -> dict[str, dict[str, str]]:
    """Copy files into a run; return the manifest's entry: digests, and paths from the run."""
    entry = {}
    for name, (origin, text) in files.items():
        copy = folder / COPIES / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(text)
        path = Path(os.path.relpath(origin.resolve(), folder.resolve())).as_posix()
        entry[name] = {"sha256": hashlib.sha256(text).hexdigest(), "path": path}
    return entry


def changes(folder: Path, manifest: Mapping[str, Any]) -> Iterator[str]:
    """Yield a sentence for each file, or copy, that is not what the run has used.

    An original may be gone, as when the run was moved: the copy is enough.
    """
    for name, entry in manifest.get("own", {}).items():
        copy, origin = folder / COPIES / name, (folder / entry["path"]).resolve()
        if not copy.is_file() or hashlib.sha256(copy.read_bytes()).hexdigest() != entry["sha256"]:
            yield f"{copy} is not the file that the run has used"
        elif origin.is_file() and origin.read_bytes() != copy.read_bytes():
            yield f"{os.path.relpath(origin)} has changed since the run, which used {copy}"
