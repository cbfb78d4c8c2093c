"""The `list` command: one screen that says where to start, and the other scenarios on request."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Annotated, NamedTuple

import typer
from rich.console import Console

from sim.analysis.formatting import plural
from sim.cli.completion import folder_names
from sim.cli.exit_codes import MET, USAGE, UsageError, with_exit_code
from sim.cli.scenarios import files_in, size_of
from sim.cli.stored_runs import RESULTS, print_newest_runs, print_runs
from sim.cli.terminal import console, print_hanging
from sim.escapes import command_line
from sim.scenario.loading.library import (
    FOLDER,
    files_of,
    find_folder,
    shipped,
    short_name,
    subfolders,
)
from sim.text import TextError, read_text

app = typer.Typer()

FIRST = ("smoke", "thousand_agents", "phase7", "phase7_under_fire", "designs/recommended")
"""The shipped scenarios with which to start, the quickest first."""
_OWN = 3
"""The number of the user's scenarios that fit on the first screen."""
_FEW = 3
"""Up to this number, scenarios are listed with their questions even without `--all`."""
_LARGEST_FILE_BYTES = 1 << 20


class ListedScenario(NamedTuple):
    """What `list` says of a file. If the file is broken, `title` says why."""

    name: str
    title: str
    question: str = ""
    size: str = ""
    is_broken: bool = False


@app.command("list", epilog="Example: creto-sim list threats")
@with_exit_code
def list_(
    folder: Annotated[
        str | None,
        typer.Argument(
            metavar="DIR|WORD",
            help="A folder of scenarios or results, a shipped folder such as threats, or a word to "
            "find in the scenarios' names, titles and questions.",
            autocompletion=folder_names,
        ),
    ] = None,
    all_: Annotated[
        bool,
        typer.Option("--all", help="List every scenario, with its question and size."),
    ] = False,
) -> int:
    """List scenarios, and stored runs with their dates, verdicts and sizes.

    Without arguments, prints one screen: your files in scenarios/, the shipped scenarios to run
    first, the shipped folders and the newest runs in results/.
    """
    screen = console()
    if folder is None:
        code = _list_everything(screen) if all_ else _list_first_screen(screen)
        print_newest_runs(screen)
        return code
    try:
        found = find_folder(folder)
    except FileNotFoundError as error:
        if Path(folder) == RESULTS or not (matches := _search(folder)):
            raise UsageError(f"{folder}: no scenario matches, and {error.strerror}") from None
        return _print_scenarios(screen, matches, in_full=all_ or len(matches) <= _FEW)
    return _list_folder(screen, found, in_full=all_)


def _roots() -> list[Path]:
    """Return the user's folder of scenarios, if there is one, and the shipped folder."""
    is_own = FOLDER.is_dir() and not FOLDER.samefile(shipped())
    return [FOLDER, shipped()] if is_own else [shipped()]


def _all_files() -> list[Path]:
    folders = (each for root in _roots() for each in (root, *subfolders(root)))
    return [file for folder in folders for file in files_of(folder)]


def _list_everything(screen: Console) -> int:
    return _print_scenarios(screen, [*map(_read, _all_files())], in_full=True)


def _list_first_screen(screen: Console) -> int:
    *own_roots, root = _roots()
    code = MET
    for folder in own_roots:
        own = sorted(map(_read, files_of(folder)), key=lambda each: not each.is_broken)
        if own or subfolders(folder):
            more = f"; all: {command_line('list', folder)}"
            is_whole = len(own) <= _OWN and not subfolders(folder)
            screen.out(f"Your scenarios{'' if is_whole else more}", style="bold")
            code = _print_scenarios(screen, own[:_OWN], in_full=False)
            screen.out("")
    screen.out(f"Start here: {command_line('run', FIRST[0])}", style="bold")
    _print_scenarios(screen, [_read(root / f"{name}.yaml") for name in FIRST], in_full=False)
    screen.out("")
    screen.out("More: creto-sim list FOLDER, list WORD or list --all", style="bold")
    _print_folders(screen, subfolders(root))
    return code


def _list_folder(screen: Console, folder: Path, *, in_full: bool) -> int:
    """Print the scenarios in a folder, its subfolders, and all runs in it."""
    from sim.record.folder.listing import stored_runs

    runs = stored_runs(folder)
    code = MET
    # Each run holds a copy of its scenario, and must not pass for a folder of scenarios.
    if not runs or files_of(folder):
        inside = subfolders(folder)
        files = files_of(folder) if inside else files_in(folder)
        in_full = in_full or len(files) <= _FEW
        code = _print_scenarios(screen, [*map(_read, files)], in_full=in_full)
        if inside:
            screen.out("Folders", style="bold")
            _print_folders(screen, inside)
        if not in_full:
            screen.out("Add --all to see each scenario's question and size.", style="dim")
    print_runs(screen, runs)
    return code


def _search(word: str) -> list[ListedScenario]:
    """Return the scenarios with `word` in their name, title or question, in any case."""

    def has_word(*texts: str) -> bool:
        return word.casefold() in " ".join(" ".join(texts).split()).casefold()

    # Loading every scenario takes seconds, so only the files that contain the word are loaded.
    candidates = []
    for file in _all_files():
        with suppress(OSError, TextError):
            if has_word(short_name(file), read_text(file, _LARGEST_FILE_BYTES)):
                candidates.append(_read(file))
    return [each for each in candidates if has_word(each.name, each.title, each.question)]


def _read(file: Path) -> ListedScenario:
    """Load a file without executing its code, and drop the backticks from its texts."""
    from sim.scenario.loading.load import load_scenario
    from sim.settings.errors import ScenarioErrors

    name = short_name(file)
    try:
        loaded = load_scenario(file, run_code=False)
    except ScenarioErrors as errors:
        why = f"{plural(len(errors.errors), 'error')}: {command_line('check', file)}"
        return ListedScenario(name, why, is_broken=True)
    except OSError as error:
        return ListedScenario(name, str(error.strerror), is_broken=True)
    title, question = (text.replace("`", "") for text in (loaded.title, loaded.question))
    return ListedScenario(name, title, question, size_of(loaded, needs=False))


def _print_scenarios(screen: Console, scenarios: Sequence[ListedScenario], *, in_full: bool) -> int:
    """Print names and titles, and `in_full` also questions and sizes. Return the exit code."""
    width = 0 if in_full else max((len(each.name) for each in scenarios), default=0)
    for each in scenarios:
        # One long name must not squeeze all titles.
        label = f"{'' if in_full else '  '}{each.name:<{min(width, screen.width * 2 // 5)}}  "
        style = "red" if each.is_broken else "bold" if in_full else None
        print_hanging(screen, label, each.title, style)
        if in_full:
            for text, look in ((each.question, None), (each.size, "dim")):
                if text:
                    print_hanging(screen, "  ", text, look)
            screen.out("")
    return USAGE if any(each.is_broken for each in scenarios) else MET


def _print_folders(screen: Console, folders: Sequence[Path]) -> None:
    """Print the names of folders, each with its number of scenarios."""
    counted = (f"{short_name(each)}\N{NO-BREAK SPACE}({len(files_of(each))})" for each in folders)
    print_hanging(screen, "  ", ", ".join(counted))
