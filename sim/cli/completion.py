"""The names that the shell offers for an argument. Only folders are read, to keep Tab quick."""

from __future__ import annotations

import glob
import os
from collections.abc import Iterable

from sim.cli.stored_runs import RESULTS
from sim.scenario.loading.library import FOLDER, files_of, shipped, short_name, subfolders


def scenario_names(incomplete: str) -> list[str]:
    """Return the names of the project's scenarios and of the shipped ones."""
    folders = [each for top in (FOLDER, shipped()) for each in (top, *subfolders(top))]
    return _complete(incomplete, (short_name(file) for each in folders for file in files_of(each)))


def run_names(incomplete: str) -> list[str]:
    """Return the names of the scenarios that have stored runs."""
    folders = (each for each in RESULTS.glob("*") if any(each.glob("*/manifest.json")))
    return _complete(incomplete, (each.name for each in folders))


def folder_names(incomplete: str) -> list[str]:
    """Return the names of the folders of scenarios."""
    folders = [*subfolders(FOLDER), *subfolders(shipped())]
    return _complete(incomplete, map(short_name, folders))


def _complete(incomplete: str, names: Iterable[str]) -> list[str]:
    """Return the names that begin with a text, and the paths that do.

    The shell completes paths by itself, and better, but only if nothing is offered.
    """
    matching = {name for name in names if name.startswith(incomplete)}
    if not matching:
        return []
    paths = glob.glob(f"{glob.escape(incomplete)}*")
    return sorted(matching | {f"{path}/" if os.path.isdir(path) else path for path in paths})
