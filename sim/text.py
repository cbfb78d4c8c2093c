"""Decodes users' text files, whichever editor saved them.

The encoding is never guessed. It follows from a byte-order mark or from null bytes beside ASCII
characters (YAML 1.2, section 5.2), and is UTF-8 otherwise. A file that is not text gets an error
that says where and why.
"""

from __future__ import annotations

import codecs
import errno
import os
import re
import stat
import time
from dataclasses import dataclass
from importlib.util import decode_source

MARKS = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),  # before UTF-16, whose mark it begins with
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
UNMARKED = (
    (re.compile(rb"[^\0]\0\0\0[^\0]\0\0\0"), "utf-32-le"),
    (re.compile(rb"\0\0\0[^\0]\0\0\0[^\0]"), "utf-32-be"),
    (re.compile(rb"[^\0]\0[^\0]\0"), "utf-16-le"),
    (re.compile(rb"\0[^\0]\0[^\0]"), "utf-16-be"),
)
"""The first two ASCII characters of a file without a byte-order mark, in each wide encoding."""
KINDS = (
    (b"PK\x03\x04", "a ZIP archive or an Office file"),
    (b"\xd0\xcf\x11\xe0", "an Office file"),
    (b"\x1f\x8b", "a gzip archive"),
    (b"%PDF", "a PDF file"),
    (b"PAR1", "a Parquet file"),
)
CODE_PAGES = {
    "Windows-1252": "cp1252",
    "Windows-1251": "cp1251",
    "Shift-JIS": "cp932",
    "GBK": "gbk",
    "EUC-KR": "cp949",
}
"""Legacy encodings. They are used only to show in an error how a word would read in each."""
LINE_END = re.compile(r"\r\n|\r|\n")
_PAST_LATIN = "\u0250"
_HALF_WIDTH = re.compile(r"[\uff61-\uff9f]")
_WIDEST = 4
"""The most bytes that one character takes in any of the encodings."""
_PATIENCE = 10
"""How long to wait for a process to write to a pipe, in tenths of a second."""
_MOST_LINES = 20
_CODING = re.compile(rb"(?:.*\n)?[ \t\f]*#.*?coding[:=]")
"""The encoding declaration of a Python file (PEP 263)."""
_BROKEN = re.compile(r"[\udc80-\udcff]")


@dataclass(frozen=True, slots=True)
class TextProblem:
    """A reason why a file cannot be read as text, with its line and column, counted from 1."""

    line: int
    column: int
    message: str
    is_legacy: bool = False  # whether the bytes may be text in a legacy code page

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


def decode_text(content: bytes) -> str:
    """Return the text of a file's bytes without its byte-order mark. Raises TextError."""
    marked = (encoding for mark, encoding in MARKS if content.startswith(mark))
    evident = (encoding for begin, encoding in UNMARKED if begin.match(content))
    encoding = next(marked, None) or next(evident, "utf-8")
    if encoding == "utf-8":
        _refuse_binary(content)
    try:
        return content.decode(encoding).removeprefix("\ufeff")
    except UnicodeDecodeError as error:
        if encoding == "utf-8":
            raise TextError(*_broken_lines(content)) from None
        line, column = _place(content[: error.start].decode(encoding))
        flaw = TextProblem(line, column, f"invalid {encoding.upper()} text at this position")
        raise TextError(flaw) from None


def python_text(content: bytes) -> str:
    """Return the text of a Python file, which may declare its encoding. Raises SyntaxError."""
    if _CODING.match(content):
        return decode_source(content)
    try:
        return LINE_END.sub("\n", decode_text(content))
    except TextError as error:
        flaw = error.flaws[0]
        raise SyntaxError(flaw.message, (None, flaw.line, flaw.column, None)) from None


def _refuse_binary(content: bytes) -> None:
    kind = next((kind for begin, kind in KINDS if content.startswith(begin)), None)
    if kind is not None:
        raise TextError(TextProblem(1, 1, f"this is {kind}, not a text file"))
    null = content.find(b"\0")
    if null >= 0:
        place = _place(content[:null].decode("utf-8", "replace"))
        raise TextError(TextProblem(*place, "found a null byte, so this is not a text file"))


def _place(before: str) -> tuple[int, int]:
    """Return the line and column of the character that follows `before`."""
    lines = LINE_END.split(before)
    return len(lines), len(lines[-1]) + 1


def _broken_lines(content: bytes) -> list[TextProblem]:
    """Return a flaw for the first invalid byte of each line, with possible readings of its word."""
    flaws: list[TextProblem] = []
    for number, line in enumerate(LINE_END.split(content.decode("utf-8", "surrogateescape")), 1):
        broken = _BROKEN.search(line)
        if broken is None:
            continue
        if len(flaws) == _MOST_LINES:
            flaws.append(
                TextProblem(
                    number, broken.start() + 1, "not UTF-8 text; further lines are not listed"
                )
            )
            break
        begin = max(line.rfind(blank, 0, broken.start()) for blank in " \t,;") + 1
        word = re.split(r"[\s,;]", line[begin:], maxsplit=1)[0][:40]
        readings = _readings(word.encode("utf-8", "surrogateescape"))
        was = f"; this word reads as {readings}" if readings else ""
        byte = ord(broken[0]) - 0xDC00
        flaws.append(
            TextProblem(
                number,
                broken.start() + 1,
                f"not UTF-8 text: byte {byte:02X} suggests a legacy code page{was}. Save the file "
                "as UTF-8",
                is_legacy=True,
            )
        )
    return flaws


def _readings(word: bytes) -> str:
    """Return how a word reads in each legacy encoding in which it is plausible."""
    found: dict[str, str] = {}
    for name, encoding in CODE_PAGES.items():
        try:
            text = word.decode(encoding)
        except UnicodeDecodeError:
            continue
        if _is_word(text):
            found.setdefault(text, name)
    return " or ".join(f"`{text}` in {name}" for text, name in found.items())


def _is_word(text: str) -> bool:
    """Return whether a text is a plausible word, without half-width kana or a mix of scripts."""
    strange = [letter for letter in text if not letter.isascii()]
    if _HALF_WIDTH.search(text) or not all(letter.isalpha() for letter in strange):
        return False
    return not re.search(r"[A-Za-z]", text) or max(strange) < _PAST_LATIN
