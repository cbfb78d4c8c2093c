"""Stored runs on the command line: which run a name means, and the rows that `list` prints."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from rich.console import Console

from sim.cli.exit_codes import UsageError, print_error
from sim.cli.outdated_runs import remark_on_run
from sim.escapes import command_line, printable
from sim.scenario.loading import library
from sim.scenario.loading.run_folders import LATEST, resolve_latest

if TYPE_CHECKING:
    from sim.record.folder.listing import ListedRun

RESULTS = Path("results")
"""The folder in which runs are stored unless `--out` names another."""
_NEWEST = 3
"""So many runs follow the scenarios in `list`, and still leave room on one screen."""
_SCENARIO_SUFFIXES = (".yaml", ".yml", ".json")


def run_folder(given: Path) -> Path:
    """Return the folder that a command's argument RUN means.

    A folder means itself. A scenario, by its file or its name, means its latest run in `results/`,
    and a line says which that is. Another says if the file now states something else. Raises
    UsageError if there is no run. Any other path is returned unchanged, for the command to refuse.
    """
    if os.path.isdir(given) or given.name == LATEST:
        return given
    file = _scenario_file(given)
    names = _scenario_names(given, file)
    if not names:
        return given
    if latest := latest_run(given):
        print_error(f"the latest run of {given} is {latest}")
        if file is not None and (remark := remark_on_run(latest, file)):
            print_error(printable(remark))
        return latest
    what = "this command needs a run" if os.path.isfile(given) else "no such directory"
    raise UsageError(
        f"{given}: {what}, and {results_of(names[0])} has no run. "
        "See `creto-sim list`; for a search, or a run with --out, specify its folder"
    )


def latest_run(given: Path) -> Path | None:
    """Return the latest run in `results/` of a scenario, by its file or its name, if it has one."""
    names = _scenario_names(given, _scenario_file(given))
    folders = (resolve_latest(results_of(name) / LATEST) for name in names)
    return next(filter(Path.is_dir, folders), None)


def names_only_runs(given: Path) -> bool:
    """Return whether runs are stored under a name by which no scenario is found."""
    return _scenario_file(given) is None and latest_run(given) is not None


def results_of(name: str) -> Path:
    """Return the folder for the runs of the scenario that has this `name`."""
    from sim.record.folder.naming import folder_name

    return RESULTS / folder_name(name)


def _scenario_file(given: Path) -> Path | None:
    """Return the file of the scenario that an argument names, unless it belongs to a run."""
    try:
        file = library.find(str(given))
        is_in_run = file.with_name("manifest.json").exists()
    except OSError:
        return None
    return file if file.suffix in _SCENARIO_SUFFIXES and not is_in_run else None


def _scenario_names(given: Path, file: Path | None) -> list[str]:
    """Return the names under which the runs of a scenario may be stored, the likeliest first."""
    from sim.scenario.loading.load import name_in

    # The file of a scenario may be gone, or have another name than the scenario.
    is_bare_name = len(given.parts) == 1 and not os.path.lexists(given)
    names = [given.name] if is_bare_name else []
    with suppress(OSError):
        return names if file is None else [name_in(file), *names]
    return names


def print_newest_runs(screen: Console) -> None:
    """Print the newest runs in `results/`, and how to see the others."""
    from sim.record.folder.listing import stored_runs

    runs = stored_runs(RESULTS)
    if runs:
        screen.out("")
    print_runs(screen, runs[-_NEWEST:])
    if len(runs) > _NEWEST:
        screen.out(f"the newest {_NEWEST} of {len(runs):,}; all: {command_line('list', RESULTS)}")


def print_runs(screen: Console, runs: Sequence[ListedRun]) -> None:
    """Print one line for each run. No line is wrapped, so that its path can be copied."""
    from sim.settings.quantities import SIZE

    if not runs:
        return
    rows = [("started (UTC)", "verdict", "size", "stored run")]
    for run in runs:
        minute = run.started.rpartition(":")[0]
        rows.append((minute, _outcome(run), SIZE.approximate(run.size_bytes(), 3), str(run.path)))
    width = max(len(outcome) for _, outcome, _, _ in rows)
    head, *lines = (
        f"{started:<16}  {outcome:<{width}}  {size:>7}  {path}"
        for started, outcome, size, path in rows
    )
    screen.out(head, style="dim")
    screen.out("\n".join(lines))


def _outcome(run: ListedRun) -> str:
    """Return a run's verdict. The study of an experiment has none that answers its question."""
    from sim.analysis.story.terms import concessions
    from sim.answers.stored import NAME
    from sim.record.folder.runs import open_run

    if (run.path / NAME).is_file():
        return "experiment"
    outcome = run.outcome()
    is_qualified = outcome == "met" and concessions(open_run(run.path))
    return "met, relaxed" if is_qualified else outcome
