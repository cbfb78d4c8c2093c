"""Split the text of an edge list into cells, comments and NetworkX's dictionaries.

It differs from other tables in that it may have no header, and blanks as its separator.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Callable
from itertools import islice
from typing import NamedTuple

from sim.readers.graph.records import Record, check_limits, without_numpy
from sim.readers.table import numbers
from sim.readers.table.formats import FIRST_ROWS, separator_of, split_at
from sim.readers.table.grid import MAX_COLUMNS, Grid, Row
from sim.readers.table.headers import is_unit

BLANK = " "
_WORD = re.compile(r'"([^"]*)"(?!\S)|(\([^()]*\)(?!\S)|\S+)')
_DICTIONARY = re.compile(r"""("?)(\{\s*(?:['"].*)?\})\1\s*$""")
_ENTRY = re.compile(
    r"""['"]([^'"]+)['"]\s*:\s*"""
    r"""(?:'([^']*)'|"([^"]*)"|(\{[^{}]*\}|\[[^\[\]]*\]|[\w.]*\([^()]*\)|[^,}]*))"""
)
"""A key and its value. `ast.literal_eval` would reject values such as `inf` and `array([1])`."""


class EdgeLines(NamedTuple):
    """An edge list, its rows, the comments above them, and the dictionaries by their lines."""

    text: str
    grid: Grid
    comments: list[str]
    dictionaries: dict[int, Record]


def split_lines(text: str, known: Callable[[Row], int]) -> EdgeLines:
    """Return the parts of a text. `known` counts the names of columns in a row."""
    comments = []
    dictionaries = {}
    lines = []
    rows = 0
    for number, line in enumerate(text.split("\n"), 1):
        # `Node #1` is a name, and `#N/A` is a cell.
        cells = re.split(r"^\s*[#%]| #(?![0-9]|N/A)", line)[0]
        if not rows and not cells.strip():
            comments.append(line.lstrip("#% \t"))
        if found := _DICTIONARY.search(cells):
            entries = _ENTRY.findall(found[2].replace('""', '"') if found[1] else found[2])
            dictionaries[number] = {key: without_numpy("".join(it)) for key, *it in entries}
            cells = cells[: found.start()]
        lines.append(cells)
        rows += bool(cells.strip())
        check_limits(edges=rows - FIRST_ROWS)
    separator, table = separator_of("\n".join(lines), known)
    if _is_separated(lines, separator, has_dictionaries=bool(dictionaries)):
        return EdgeLines(text, split_at(table, separator), comments, dictionaries)
    grid = Grid(separator=BLANK)
    for number, line in enumerate(lines, 1):
        grid.add(number, cells_of(line.partition(" #")[0], BLANK))
    return EdgeLines(text, grid, comments, dictionaries)


def _is_separated(lines: list[str], separator: str, *, has_dictionaries: bool) -> bool:
    """Return whether a separator, and not blanks, stands between the cells of some lines."""
    first = list(islice(filter(str.strip, lines), FIRST_ROWS))
    if has_dictionaries:
        return any(line.rstrip(" ").endswith(separator) for line in first)
    # Commas behind the two ends are decimal marks, and those in brackets are part of a name.
    ends = ("".join(re.sub(r"\([^()]*\)", "", line).split()[:2]) for line in first)
    is_usual = 3 * sum(separator in line for line in first) >= len(first)
    return is_usual and (separator != "," or any("," in each for each in ends))


def cells_of(line: str, separator: str) -> list[str]:
    """Split one line. A blank does not separate a number or a name from its unit."""
    if separator != BLANK:
        return [cell.strip() for cell in next(csv.reader([line[:4_096]], delimiter=separator), [])]
    words: list[str] = []
    for found in islice(_WORD.finditer(line), 2 * MAX_COLUMNS + 2):
        quoted, word = found.groups("")
        if len(words) > 2 and _is_unit_of(words[-1], word):
            words[-1] += f" {word}"
        else:
            words.append(quoted or without_numpy(word))
    return words


def _is_unit_of(before: str, word: str) -> bool:
    """Return whether a word is the unit of the one before. A single letter may be a node."""
    if word.startswith(("(", "[")):
        return numbers.is_word(before)
    is_after_number = before[-1:] in tuple("0123456789.")
    return is_after_number and (word in ("km", "s") or (len(word) > 1 and is_unit(word)))
