"""Copy a scenario's input files into its run, sign them, and detect later changes to them."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from sim.inputs.extracts import EXTRACTS, is_extract, source_digest
from sim.paths import set_aside
from sim.record.folder.store import whole_file, write_text
from sim.settings.input_files import has_digest
from sim.settings.user_code.origins import COPIES, signed_part_of_run, signed_place
from sim.settings.user_code.signatures import signature


def keep(folder: Path, files: Mapping[str, tuple[Path, bytes]]) -> dict[str, dict[str, str]]:
    """Copy files into a run's folder, and return their entry for the manifest.

    The entry gives each file's digest, and the path of its original relative to the run's folder.
    For an extract of a table, it also gives the digest of that original.
    """
    entry = {}
    for name, (origin, content) in files.items():
        copy = folder / COPIES / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        if copy.is_file() and not has_digest(copy, hashlib.sha256(content).hexdigest()):
            set_aside(copy)
        with whole_file(copy) as temporary:
            temporary.write_bytes(content)
        path = Path(os.path.relpath(origin.resolve(), folder.resolve())).as_posix()
        entry[name] = {"sha256": hashlib.sha256(content).hexdigest(), "path": path}
        if is_extract(content):
            entry[name]["source_sha256"] = source_digest(content)
    if entry:  # Git's conversion of mixed line ends could not be undone.
        write_text(folder / COPIES / ".gitattributes", "* -text\n")
    return entry


def copies_in(manifest: Mapping[str, Any]) -> dict[str, dict[str, str]]:
    """Return the entry of each input that a run keeps, without the extracts beside whole tables."""
    entries = manifest.get("own", {}).items()
    return {name: entry for name, entry in entries if not name.startswith(f"{EXTRACTS}/")}


def source_digests(manifest: Mapping[str, Any]) -> dict[str, str]:
    """Return the digest of the original of each file that a run keeps, by the name of its copy."""
    entries = copies_in(manifest).items()
    return {name: entry.get("source_sha256", entry["sha256"]) for name, entry in entries}


def seal(folder: Path, manifest: Mapping[str, Any]) -> dict[str, str]:
    """Return the entries to add to a run's manifest: signatures, and a hash of the folder's path.

    The signatures are made with this user's secret key, and `origin_of` checks them. The hash shows
    without that key whether the run has been moved or copied.
    """
    return {
        "own_signature": signature(signed_part_of_run(manifest)),
        "place_signature": signature(signed_place(folder)),
        "own_place": _place(folder),
    }


def _place(folder: Path) -> str:
    """Return a short hash of a folder's absolute path."""
    return hashlib.sha256(os.fsencode(folder.resolve())).hexdigest()[:16]


def damaged_copies(folder: Path, manifest: Mapping[str, Any]) -> Iterator[str]:
    """Yield a sentence for each copy that is missing or does not have its digest."""
    for name, entry in manifest.get("own", {}).items():
        copy = folder / COPIES / name
        if not has_digest(copy, entry["sha256"]):
            yield f"{copy} differs from the file that the run used"


def changed_originals(folder: Path, manifest: Mapping[str, Any]) -> Iterator[str]:
    """Yield a sentence for each Python file that its author has edited since the run.

    The author probably expects the new code to run. A run that was moved or copied has no
    originals, and data files are always taken from their copies.
    """
    if manifest.get("own_place", _place(folder)) != _place(folder):
        return
    for name, entry in manifest.get("own", {}).items():
        copy = folder / COPIES / name
        origin = (folder / entry["path"]).resolve()
        is_there = name.endswith(".py") and origin.is_file()
        if is_there and not has_digest(origin, entry["sha256"]):
            yield f"{os.path.relpath(origin)} has changed since the run, which used {copy}"


def changes(folder: Path, manifest: Mapping[str, Any]) -> list[str]:
    """Return the damaged copies of a run, and the originals that have changed, as sentences."""
    return [*damaged_copies(folder, manifest), *changed_originals(folder, manifest)]
