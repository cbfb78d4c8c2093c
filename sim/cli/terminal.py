"""The terminal: consoles, tables, and streams that survive a closed pipe."""

from __future__ import annotations

import codecs
import errno
import io
import os
import re
import sys
from collections.abc import Iterable
from textwrap import wrap
from typing import Any, TextIO, cast

from rich.box import SIMPLE_HEAD
from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment
from rich.table import Column, Table

from sim.escapes import printable

WIDEST = 110
"""The widest output. Longer lines are hard to read, however wide the terminal is."""
COLOURS = {"met": "green", "missed": "yellow", "violated": "red", "inconclusive": "magenta"}
COLOURS["not tested"] = "cyan"
_BEFORE_UNIT = re.compile(r"(?<=\d) (?=%|(?:[num]?s|min|h|[kMGT]?(?:B|bit))\b)")


class _TextConsole(Console):
    """A console on which control characters in the text are shown instead of being obeyed."""

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterable[Segment]:
        for segment in super().render(renderable, options):
            yield segment if segment.control else Segment(printable(segment.text), segment.style)


def console(*, stderr: bool = False) -> Console:
    """Return the console of standard output or error, at most `WIDEST` columns wide.

    It prints text as it is: `[eu]` in a folder's name is no markup, `:on:` in a title no emoji. Its
    method `out` prints a line without wrapping it.
    """
    screen = _TextConsole(stderr=stderr, highlight=False, markup=False, emoji=False)
    if screen.width > WIDEST:
        screen.width = WIDEST
    return screen


def print_hanging(screen: Console, label: str, text: str, style: str | None = None) -> None:
    """Print lines of text beside a label, wrapped to the screen."""
    width = max(20, screen.width - len(label))
    # A no-break space keeps a number on one line with its unit.
    glued = _BEFORE_UNIT.sub("\N{NO-BREAK SPACE}", text).splitlines()
    lines = [
        part.replace("\N{NO-BREAK SPACE}", " ")
        for line in glued
        for part in wrap(line, width, break_on_hyphens=False)
    ]
    screen.out(label + f"\n{' ' * len(label)}".join(lines), style=style)


def table(*columns: str | Column, **options: Any) -> Table:
    """Return an empty table in the style of all tables here; text is folded, not cut."""
    made = (Column(each, overflow="fold") if isinstance(each, str) else each for each in columns)
    return Table(*made, box=SIMPLE_HEAD, padding=(0, 1, 0, 0), pad_edge=False, **options)


def figures(*heads: str) -> list[Column]:
    """Return columns for figures, aligned to the right; long heads are folded, not cut."""
    return [Column(head, justify="right", overflow="fold") for head in heads]


_ERRORS = "creto-sim"
"""Name of the handler of characters that a stream cannot encode."""
_PLAIN = {"±": "+-", "µ": "u", "…": ".", "\u2013": "-", "\u2019": "'"}
"""ASCII replacements for characters that a terminal may lack."""
_CLOSED = (errno.EPIPE, errno.EIO)
"""Errors of a pipe without a reader, and of a terminal that hung up."""


def _replacement(error: UnicodeError) -> tuple[str | bytes, int]:
    """Return an equally wide replacement for the first character that cannot be encoded.

    A byte of a file name that is not valid text is written unchanged.
    """
    if not isinstance(error, UnicodeEncodeError):
        raise error
    character = error.object[error.start]
    if "\udc80" <= character <= "\udcff":
        return bytes([ord(character) - 0xDC00]), error.start + 1
    return _PLAIN.get(character, "?" * cell_len(character)), error.start + 1


class _PersistentStream:
    """A text stream that accepts output after its reader has gone."""

    def __init__(self, stream: io.TextIOWrapper) -> None:
        self._stream = stream

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def write(self, text: str) -> int:
        """Write text and return its length, discarding the output after an OSError."""
        try:
            return self._stream.write(text)
        except OSError as error:
            self._discard_output(error)
            return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.write(line)

    def flush(self) -> None:
        """Flush the stream, discarding the output after an OSError."""
        try:
            self._stream.flush()
        except OSError as error:
            self._discard_output(error)

    def _discard_output(self, error: OSError) -> None:
        """Send buffered and later output nowhere. Raise the error unless the reader has gone."""
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, self._stream.fileno())
        os.close(nowhere)
        if error.errno not in _CLOSED:
            raise error


def protect_output() -> None:
    """Keep closed pipes and characters that the terminal lacks from ending the program."""
    codecs.register_error(_ERRORS, _replacement)
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors=_ERRORS)
            setattr(sys, name, cast(TextIO, _PersistentStream(stream)))


def print_data(text: str) -> None:
    """Print text for other programs: as UTF-8 to a file or pipe, and printably to a terminal."""
    stream = sys.stdout
    buffer = getattr(stream, "buffer", None)
    if buffer is None or stream.isatty():
        stream.write(printable(text) if stream.isatty() else text)
        return
    stream.flush()
    try:
        buffer.write(text.encode("utf-8"))
        buffer.flush()
    except BrokenPipeError:
        stream.flush()  # which discards all further output, if the stream is ours


WIDE = 100
"""On a terminal with at least this many columns, tables get a last column of explanations."""
