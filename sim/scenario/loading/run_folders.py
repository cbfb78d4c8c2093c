"""Which run `latest` means, and the manifest of a run folder, as loading a scenario needs them."""

from __future__ import annotations

import json
import logging
import os
import re
from pathlib import Path
from typing import Any

log = logging.getLogger("creto-sim")

LATEST = "latest"
RUN_NAME = re.compile(r"(?P<started>\d{8}T\d{6})Z-[0-9a-f]{8}(-\d+)?")
"""The name that a run's folder gets: its start in UTC, the scenario's digest, and a number."""


def manifest_of(folder: Path) -> dict[str, Any] | None:
    """Return the manifest of a run folder; None if there is none that can be read."""
    try:
        manifest = json.loads((folder / "manifest.json").read_bytes())
    except (OSError, ValueError):
        return None
    return manifest if isinstance(manifest, dict) else None


def resolve_latest(path: Path) -> Path:
    """Return the run that a path ending in `latest` means; any other path is returned unchanged.

    That is the run that was started or resumed last. The link `latest` usually names it, but the
    link is missing on file systems without links, and `cp -L` or zip turn it into a folder that
    later runs cannot replace. If `latest` shows an older run, one line says so.
    """
    if path.name != LATEST or not path.parent.is_dir():
        return path
    shown = path.parent / os.readlink(path) if path.is_symlink() else path
    manifest = manifest_of(shown)
    since = _last_start(manifest) if manifest else ""
    runs = [each for each in path.parent.iterdir() if RUN_NAME.fullmatch(each.name)]
    # A run that was resumed has an older name, so only a good link spares reading all manifests.
    if manifest and path.is_symlink():
        runs = [each for each in runs if each.name[:16] > since]
    others = [(each, found) for each in runs if (found := manifest_of(each))]
    newer = [
        (_last_start(found), (each / "manifest.json").stat().st_mtime_ns, each)
        for each, found in others
        if "replay" not in found and _last_start(found) >= since and found != manifest
    ]
    if not newer:
        return shown if manifest else path
    newest = max(newer)[2]
    if os.path.lexists(path):
        log.warning("%s is out of date; using the newest run, %s", path, newest.name)
    return newest


def _last_start(manifest: dict[str, Any]) -> str:
    """Return when a run was started or last resumed, in the form that its folder's name has."""
    times = [manifest.get("started_utc", ""), *manifest.get("resumed_utc", ())]
    return re.sub("[-:]", "", str(times[-1]))
