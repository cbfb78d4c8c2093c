"""Copy the newest answer of an experiment to the fixed paths that programs read.

Each request has a folder of its own, such as `results/dht/dht-1a2b3c4d`. The files of the newest
answer are also copied to `results/dht`, whose `search.json` names that folder.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from sim.answers import stored
from sim.record.folder.errors import RunError
from sim.record.folder.naming import fresh_folder
from sim.record.folder.store import whole_file, write_json
from sim.record.migrations.searches import files_of_own_answer


def copy_to_parent(folder: Path, search: dict[str, Any]) -> None:
    """Copy the `search.json` of a folder, and the files that it lists, to the parent folder.

    Only earlier copies are replaced. Any other file that is in the way is first saved in a new
    folder called `earlier`.
    """
    parent = folder.parent
    names = search.get("files", [])
    before: dict[str, Any] = {}
    with suppress(RunError):
        before = stored.read_search(parent) or {}
    copies = before.get("copies", {})
    if (own := files_of_own_answer(before)) is None:
        _save(parent, (name for name in names if name not in copies))
    else:
        _save(parent, (stored.NAME, *names, *own))
        copies = dict.fromkeys((Path(name).name for name in before.get("files", ())), "earlier")
    # The remaining files of a replaced answer would look as if they belonged to the new one.
    replaced = {copies.get(name, folder.name) for name in names}
    for name in [name for name in copies if copies[name] in replaced and name not in names]:
        (parent / Path(name).name).unlink(missing_ok=True)
        del copies[name]
    for name in names:
        with whole_file(parent / name) as temporary:
            shutil.copyfile(folder / name, temporary)
    copies |= dict.fromkeys(names, folder.name)
    write_json(parent / stored.NAME, search | {"folder": folder.name, "copies": copies})


def _save(folder: Path, names: Iterable[str]) -> None:
    """Copy those of some files that exist into a new subfolder."""
    found = [name for name in names if ".." not in Path(name).parts and not Path(name).anchor]
    if found := [name for name in found if (folder / name).is_file()]:
        earlier = fresh_folder(folder, "earlier")
        for name in found:
            (earlier / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(folder / name, earlier / name)
