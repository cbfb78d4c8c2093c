"""Exit codes of `creto-sim`, and how errors become them.

A user's mistake, or a lack of disk space or memory, is reported in one line on standard error, and
a bug with a traceback.
"""

from __future__ import annotations

import errno
import functools
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import ParamSpec

import typer
from rich.markup import escape

from sim.answers.errors import Unworkable
from sim.escapes import printable
from sim.extras import MissingLibrary
from sim.paths import IN_COMMAND
from sim.shortages import disk_error, memory_error

MET = 0
FAILED = 1
USAGE = 2
INCONCLUSIVE = 3
INTERNAL = 70
INTERRUPTED = 130

P = ParamSpec("P")


class UsageError(Exception):
    """The user asked for something impossible; the text gives the reason and the remedy."""


def invocation() -> list[str]:
    """Return the command of this process, as run directories record it."""
    return ["creto-sim", *sys.argv[1:]]


def print_error(text: str) -> None:
    """Print a line to standard error."""
    with suppress(OSError):  # It may be a file on the disk that is full.
        print(printable(text), file=sys.stderr)


def with_exit_code(command: Callable[P, int | None]) -> Callable[P, None]:
    """Return a command that exits with the code that `command` returns, or that fits its error.

    A command that returns None exits with 0.
    """

    @functools.wraps(command)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        raise typer.Exit(_run_for_exit_code(lambda: command(*args, **kwargs)))

    # `--help` would keep the source's line breaks in all paragraphs but the first, so remove them.
    paragraphs = (command.__doc__ or "").split("\n\n")
    run.__doc__ = escape("\n\n".join(" ".join(paragraph.split()) for paragraph in paragraphs))
    return run


def _run_for_exit_code(command: Callable[[], int | None]) -> int:
    """Run a command and return its exit code, reporting errors and interrupts as codes too."""
    token = IN_COMMAND.set(True)
    try:
        code = command() or MET
        if sys.stdout is not None:
            sys.stdout.flush()  # A full disk would otherwise show only when Python exits.
        return code
    except UsageError as error:
        print_error(f"creto-sim: {error}")
        return USAGE
    except KeyboardInterrupt:
        print_error("creto-sim: interrupted")
        return INTERRUPTED
    except Exception as error:
        return _error_code(error)
    except BaseException as error:
        if type(error).__name__ != "PanicException":  # Polars raises it for some lack of resources.
            raise
        return _error_code(error)
    finally:
        IN_COMMAND.reset(token)


def _error_code(error: BaseException) -> int:
    """Print an error that ended a command, and return its exit code."""
    if lack := memory_error(error):
        print_error(f"creto-sim: {lack}")
        return USAGE
    from sim.settings.errors import ScenarioErrors

    if isinstance(error, ScenarioErrors):
        for each in error.errors:
            print_error(str(each))
        count = len(error.errors)
        print_error(f"creto-sim: {count} error{'s' if count > 1 else ''}; nothing was run")
        return USAGE
    if isinstance(error, Unworkable):
        print_error(f"creto-sim: {error.text('--')}")
        return USAGE
    if any(kind.__name__ == "AuthorError" for kind in type(error).__mro__):
        print_error(str(error))
        return USAGE
    if isinstance(error, NotADirectoryError):
        print_error(f"creto-sim: {error.filename}: expected a folder, but this is a file")
        return USAGE
    if isinstance(error, OSError) and error.errno in (errno.EACCES, errno.EROFS):
        print_error(
            f"creto-sim: {error.filename}: {error.strerror}. If the folder is read-only, work on a "
            "copy of it, or name another place for the output (see --help)"
        )
        return USAGE
    is_run_error = any(kind.__name__ == "RunError" for kind in type(error).__mro__)
    if is_run_error or isinstance(error, MissingLibrary):
        print_error(f"creto-sim: {error}")
        return USAGE
    if refusal := error if isinstance(error, OSError) else disk_error(error):
        where = f"{refusal.filename}: " if refusal.filename else ""
        print_error(f"creto-sim: {where}{refusal.strerror or refusal}")
        return USAGE
    import traceback

    traceback.print_exc()
    print_error("creto-sim: internal error; please report it with the traceback above")
    return INTERNAL
