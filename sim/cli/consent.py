"""Ask before a command executes code from a run that somebody else made."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Annotated

import typer

from sim.cli.exit_codes import UsageError, print_error

NoCode = Annotated[
    bool,
    typer.Option(
        "--no-code",
        help="Refuse to execute a run's Python files or external program, or to unpickle its "
        "checkpoints. By default they are listed, and in a terminal you are asked to confirm "
        "unless the run is your own.",
    ),
]


def ask_for_consent(
    path: Path, no_code: bool, *, checkpoints: bool = False, of_search: bool = False
) -> None:
    """Raise UsageError if the user does not allow the code in a run or a search to be executed."""
    from sim.answers.request import code_of_request
    from sim.answers.stored import read_search
    from sim.record.folder.runs import open_run
    from sim.record.folder.stored_scenario import code_of, recorded_scenario

    if not of_search:
        run = open_run(path)
        code = code_of(run, recorded_scenario(run), checkpoints=checkpoints)
    elif search := read_search(path):
        code = code_of_request(path, search["request"])
    else:
        return
    if code.actions and no_code:
        raise UsageError(f"{path}: refused by --no-code, because this would {code}")
    if code.is_own or not (sys.stdin and sys.stdin.isatty()):
        return
    print_error(f"{path} was not created by you. To continue, creto-sim must")
    for action in code.actions:
        print_error(f"  {action}")
    print_error("That code runs with your privileges. Execute it? [y/N]")
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise UsageError("nothing was executed")
