"""The options and the question with which a user allows the code of a stored result to run."""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any, TypeVar

import typer

from sim.cli.exit_codes import UsageError, print_error
from sim.escapes import command_line

_Result = TypeVar("_Result")

Trust = Annotated[
    bool,
    typer.Option(
        "--trust",
        help="Execute the Python files, external program and checkpoints of a result that "
        "somebody else made. Without it, a terminal asks and a script is refused.",
    ),
]
NoCode = Annotated[
    bool,
    typer.Option(
        "--no-code",
        help="Refuse to execute a result's Python files, external program or checkpoints, even "
        "if it is your own.",
    ),
]


def resume_command(folder: Path, *arguments: str) -> str:
    """Return the command that resumes a result whose code this process has been running."""
    from sim.settings.user_code.origins import may_need_trust

    return command_line("resume", folder, *arguments, *["--trust"] * may_need_trust(folder))


def with_trust_option(command: Callable[..., _Result]) -> Callable[..., _Result]:
    """Give a command the option --trust, for a scenario that may come from a received result."""

    @functools.wraps(command)
    def run(*given: Any, trust: bool = False, **named: Any) -> _Result:
        return with_consent(lambda: command(*given, **named), trust)

    stated = inspect.signature(command, eval_str=True)
    kind = inspect.Parameter.KEYWORD_ONLY
    option = inspect.Parameter("trust", kind, default=False, annotation=Trust)
    vars(run)["__signature__"] = stated.replace(parameters=[*stated.parameters.values(), option])
    return run


def with_consent(work: Callable[[], _Result], trust: bool, no_code: bool = False) -> _Result:
    """Return the result of `work`. If it refuses a result's code, ask at a terminal and repeat."""
    from sim.settings.user_code.trust import UntrustedCode, allowing

    if trust and no_code:
        raise UsageError("--trust and --no-code cannot be used together")
    try:
        with allowing("all" if trust else "none" if no_code else "own"):
            return work()
    except UntrustedCode as refused:
        if no_code:
            why = f"refused by --no-code, because this would {refused.code}"
            raise UsageError(f"{refused.folder}: {why}") from None
        if not (sys.stdin and sys.stdin.isatty()):
            raise
        print_error(f"{refused.folder} was not created by you. To continue, creto-sim must")
        for action in refused.code.actions:
            print_error(f"  {action}")
    print_error("That code runs with your privileges. Execute it? [y/N]")
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise UsageError("nothing was executed")
    with allowing("all"):
        return work()
