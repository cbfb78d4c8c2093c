"""Write the files of an answer that its user may edit, and never replace such an edit."""

from __future__ import annotations

import hashlib
import json
from contextlib import suppress
from pathlib import Path

from sim.paths import set_aside
from sim.record.folder.store import write_json, write_text
from sim.settings.input_files import has_digest

_WRITTEN = ".written.json"
"""The digests of the files in its folder, as they were written."""


def write_editable(file: Path, text: str | None) -> Path:
    """Write a file of an answer, or with None, remove it. An edited one is first set aside.

    A file without a recorded digest, such as one of an earlier release, counts as edited.
    """
    written: dict[str, str] = {}
    with suppress(OSError, ValueError, TypeError):
        written = dict(json.loads(file.with_name(_WRITTEN).read_bytes()))
    digest = None if text is None else hashlib.sha256(text.encode()).hexdigest()
    if file.is_file() and not any(has_digest(file, e) for e in (written.get(file.name), digest)):
        set_aside(file)
    if text is None:
        file.unlink(missing_ok=True)
    else:
        write_text(file, text)
        write_json(file.with_name(_WRITTEN), written | {file.name: digest})
    return file
