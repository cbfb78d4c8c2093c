"""Find the result that a file lies in, and how much of that result this user has signed.

A signed result that is still where it was made is the user's own, with all their edits. Anywhere
else, only what its signature covers is theirs, since anybody can add files to a copy and return it.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from sim.settings.input_files import with_original_line_ends
from sim.settings.user_code.signatures import is_key_kept_with, is_own_checkpoint, is_signed

COPIES = "own"
"""The folder in which a result keeps copies of its inputs."""
_RECORDS = {"manifest.json": "schema", "search.json": "format"}
"""The files that describe a run and a search, with the key that names their format."""
_WITHOUT_RECORD = (
    ("attack.yaml", "answer.txt"),
    ("fitted.yaml", "fit.csv"),
    ("scenario.yaml", "curve.csv", "curve.parquet"),
    ("scenario.yaml", "request.json", "answer.json"),
    ("scenario.yaml", "request.json", "runs"),
    ("scenario.yaml", "plan.json", "summary.json"),
    ("scenario.yaml", "plan.json", "trials"),
)
"""The entries by which the searches of the first three releases are recognised."""
_FINDINGS = (b"# creto-sim fuzz", b"# creto-sim explore")
"""The first words of the scenarios that these searches write beside their folders."""


@dataclass(slots=True)
class Origin:
    """The folder of a result, and the digests of the files in it that this user has signed."""

    folder: Path
    signed: dict[Path, str] = field(default_factory=dict)
    is_in_place: bool = False
    """Whether this user made the result in this very folder."""

    def covers(self, contents: Iterable[bytes]) -> bool:
        """Return whether this user has signed files with all of these contents."""
        digests = self.signed.values()
        return all(any(with_original_line_ends(e, digest) for digest in digests) for e in contents)


def signed_part_of_run(manifest: Mapping[str, Any]) -> bytes:
    """Return what a run's signature covers: the digests of its scenario and of its copies."""
    keys = ("scenario", "own", "scenario_sha256")
    return json.dumps([manifest.get(key) for key in keys], sort_keys=True).encode()


def signed_part_of_search(request: Mapping[str, Any]) -> bytes:
    """Return what a search's signature covers: its arguments and the digests of its files."""
    parts = [request.get(key) for key in ("scenarios", "arguments", "files")]
    return json.dumps(parts, sort_keys=True).encode()


def signed_place(folder: Path) -> bytes:
    """Return what the `place_signature` of a result covers: the absolute path of its folder."""
    return b"place " + os.fsencode(os.path.realpath(folder))


def is_own_run(manifest: Mapping[str, Any]) -> bool:
    """Return whether a run's manifest carries this user's signature."""
    # Up to 0.8, the signature covered the scenario's settings but not the bytes of its file.
    earlier = json.dumps([manifest.get("scenario"), manifest.get("own")], sort_keys=True).encode()
    parts = (signed_part_of_run(manifest), earlier)
    return any(is_signed(part, manifest.get("own_signature")) for part in parts)


def is_own_search(request: Mapping[str, Any]) -> bool:
    """Return whether the request of a search carries this user's signature."""
    return is_signed(signed_part_of_search(request), request.get("signature"))


def origin_of(folder: Path) -> Origin | None:
    """Return what this user has signed in the folder of a result; None for any other folder."""
    found = None
    if any(all(os.path.lexists(folder / name) for name in names) for names in _WITHOUT_RECORD):
        found = Origin(folder)
    for name, key in _RECORDS.items() if os.path.lexists(folder / "scenario.yaml") else ():
        if not os.path.isfile(folder / name):
            continue
        # A damaged record leaves the result unsigned.
        with suppress(OSError, ValueError, LookupError, TypeError, AttributeError):
            found, before = found or Origin(folder), found
            record = json.loads((folder / name).read_bytes())
            if str(record.get(key)).startswith("creto-sim") and "folder" not in record:
                _add_signed(found, record)
            else:
                found = before  # It is another program's file, or a copy of a subfolder's.
    return found


def _add_signed(origin: Origin, record: Mapping[str, Any]) -> None:
    """Add what a manifest or a `search.json` lists, if it has this user's signature."""
    if is_own_run(record):
        files = {f"{COPIES}/{name}": e["sha256"] for name, e in record.get("own", {}).items()}
        if is_signed(signed_part_of_run(record), record["own_signature"]):
            files["scenario.yaml"] = record["scenario_sha256"]
    elif is_own_search(record := record["request"]):
        files = record["files"]
    else:
        return
    origin.signed |= {origin.folder / name: digest for name, digest in files.items()}
    origin.is_in_place |= is_signed(signed_place(origin.folder), record.get("place_signature"))


def origins_of(file: str | Path) -> Iterator[Origin]:
    """Yield the innermost result around a file and around its links' targets, unless in place."""
    named = Path(os.path.abspath(file))
    in_real_folder = Path(os.path.realpath(os.path.dirname(file)), named.name)
    for path in dict.fromkeys((named, in_real_folder, Path(os.path.realpath(file)))):
        found = _origin_of_finding(path) or next(filter(None, map(origin_of, path.parents)), None)
        if found and not found.is_in_place:
            yield found


def _origin_of_finding(file: Path) -> Origin | None:
    """Return the searches beside a scenario that `fuzz` or `explore` has found, as one result."""
    if file.suffix != ".yaml" or not os.path.isfile(file):
        return None
    with suppress(OSError):
        records = file.parent.glob("*/search.json")
        is_finding = file.read_bytes().startswith(_FINDINGS)
        if is_finding and (beside := [*filter(None, (origin_of(e.parent) for e in records))]):
            signed = {name: digest for each in beside for name, digest in each.signed.items()}
            return Origin(file.parent, signed, any(each.is_in_place for each in beside))
    return None


def received_folder(file: Path, content: bytes) -> Path | None:
    """Return the folder of the result that a file lies in, unless the file is this user's own."""
    return next((each.folder for each in origins_of(file) if not each.covers([content])), None)


def may_need_trust(folder: Path) -> bool:
    """Return whether a later process may not recognise a result that this process has worked on."""
    origin = origin_of(folder)
    is_own = origin is None or bool(origin.signed)
    checkpoints = folder.glob("**/checkpoints/*/world")
    return not (is_own and is_key_kept_with(folder) and all(map(is_own_checkpoint, checkpoints)))
