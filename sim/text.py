"""Decodes users' text files, whichever editor saved them.

The encoding is never guessed. As in JSON and YAML, it follows from a byte-order mark or from null
bytes beside the first character. Otherwise it is the stated one, or UTF-8.
"""

from __future__ import annotations

import errno
import json
import os
import re
import stat
import time
from dataclasses import dataclass
from importlib.util import decode_source

ENCODINGS = {
    "Windows-1252": "cp1252",
    "Windows-1251": "cp1251",
    "Shift-JIS": "cp932",
    "GBK": "gbk",
    "EUC-KR": "cp949",
}
"""The codec of each encoding that a user may state."""
LINE_END = re.compile(r"\r\n|\r|\n")
_WIDEST = 4
"""The most bytes that one character takes in any of the encodings."""
_PATIENCE = 10
"""How long to wait for a process to write to a pipe, in tenths of a second."""
_CODING = re.compile(rb"(?:.*\n)?[ \t\f]*#.*?coding[:=]")
"""The encoding declaration of a Python file (PEP 263)."""


@dataclass(frozen=True, slots=True)
class TextProblem:
    """A reason why a file cannot be read as text, with its line and column, counted from 1."""

    line: int
    column: int
    message: str

    def __str__(self) -> str:
        return f"{self.line}:{self.column}: {self.message}"


class TextError(ValueError):
    """A file is not text, or its encoding is not certain."""

    def __init__(self, *flaws: TextProblem) -> None:
        super().__init__("\n".join(str(flaw) for flaw in flaws))
        self.flaws = flaws


def read_text(path: str | os.PathLike[str], most: int) -> str:
    """Return the text of a file that has at most `most` characters.

    No more bytes are read than such a file can have. A pipe is read if a process writes to it.
    Raises TextError, or OSError if the file cannot be opened.
    """
    mode = os.stat(path).st_mode
    if stat.S_ISDIR(mode):
        raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), os.fspath(path))
    if stat.S_ISCHR(mode) or stat.S_ISBLK(mode) or stat.S_ISSOCK(mode):
        raise TextError(TextProblem(1, 1, "is a device or a socket, not a file"))
    # Without O_NONBLOCK, opening a pipe that has no writer would block forever.
    handle = os.open(path, os.O_RDONLY | getattr(os, "O_NONBLOCK", 0) | getattr(os, "O_BINARY", 0))
    with open(handle, "rb") as file:
        content = _first_of_pipe(handle) if stat.S_ISFIFO(mode) else b""
        content += file.read(_WIDEST * (most + 1) + 1)
    text = decode_text(content) if len(content) <= _WIDEST * (most + 1) else None
    if text is None or len(text) > most:
        raise TextError(TextProblem(1, 1, f"the file is longer than {most} characters"))
    return text


def _first_of_pipe(handle: int) -> bytes:
    """Wait briefly for the first byte of a pipe and return it. Later reads will block."""
    content = b""
    for _ in range(_PATIENCE):
        try:
            content = os.read(handle, 1)
        except BlockingIOError:
            break
        if content:
            break
        time.sleep(0.1)
    else:
        raise TextError(TextProblem(1, 1, "no process is writing to this pipe"))
    os.set_blocking(handle, True)
    return content


def decode_text(content: bytes, encoding: str | None = None, advice: str = "") -> str:
    """Return the text of a file's bytes without its byte-order mark. Raises TextError.

    `encoding` is a key of `ENCODINGS`, and `advice` ends the error by saying how to state one.
    """
    codec: str = json.detect_encoding(content)
    codec = ENCODINGS[encoding] if encoding and codec == "utf-8" else codec
    try:
        before, null, _ = content.decode(codec).partition("\0")
        if not null:
            return before
        byte = 0
    except UnicodeDecodeError as error:
        before, byte = error.object[: error.start].decode(codec), error.object[error.start]
    lines = LINE_END.split(before)
    name = encoding or codec.upper().removesuffix("-SIG")
    problem = f"not {name} text: byte {byte:02X}; save the file as text in UTF-8{advice}"
    raise TextError(TextProblem(len(lines), len(lines[-1]) + 1, problem))


def python_text(content: bytes) -> str:
    """Return the text of a Python file, which may declare its encoding. Raises SyntaxError."""
    if _CODING.match(content):
        return decode_source(content)
    try:
        return LINE_END.sub("\n", decode_text(content))
    except TextError as error:
        flaw = error.flaws[0]
        raise SyntaxError(flaw.message, (None, flaw.line, flaw.column, None)) from None
