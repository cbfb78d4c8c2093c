"""Write a table of text as LaTeX or Markdown. Whatever its cells hold stays text there."""

from __future__ import annotations

import re
from collections.abc import Sequence
from textwrap import wrap

from sim.analysis.card import TextTable
from sim.analysis.formatting import capitalise
from sim.analysis.markup.latex_text import code_of, latex_text, unprintable

_HEAD_COLUMNS = 13
"""The characters in a line of a head, which is about as many as a mean with its interval has."""
_MINUS = re.compile(r"(?<!\S)-(?=[0-9])")
_MARKDOWN = re.compile(r"[\\`*_\[\]<|&~$^@]")


def latex_table(table: TextTable) -> str:
    """Return a floating table, whose caption has the title and the notes."""

    def row(cells: Sequence[str]) -> str:
        texts = [_escape_latex(cell) for cell in cells]
        texts[table.labels :] = [_MINUS.sub("$-$", text) for text in texts[table.labels :]]
        return "    " + " & ".join(texts) + r" \\"

    columns = "l" * table.labels + "r" * (len(table.heads) - table.labels)
    heads = " & ".join(map(_latex_head, table.heads, columns))
    rule = r"    \hline"
    lines = [
        *_missing_letters(table),
        r"\begin{table}",
        r"  \centering",
        rf"  \caption{{{_escape_latex(_caption(table))}}}",
        rf"  \begin{{tabular}}{{{columns}}}",
        *(rule, f"    {heads}" + r" \\", rule, *map(row, table.rows), rule),
        r"  \end{tabular}",
        r"\end{table}",
    ]
    return "\n".join(lines) + "\n"


def markdown_table(table: TextTable) -> str:
    """Return a table of pipes, followed by a caption with the title and the notes."""
    sides = [":--"] * table.labels + ["--:"] * (len(table.heads) - table.labels)
    heads, *rows = ([_as_markdown(cell) for cell in cells] for cells in (table.heads, *table.rows))
    lines = [f"| {' | '.join(cells)} |" for cells in (heads, sides, *rows)]
    return "\n".join([*lines, "", f"Table: {_as_markdown(_caption(table))}"]) + "\n"


def _caption(table: TextTable) -> str:
    """Join a table's title and notes as sentences."""
    notes = [capitalise(note) for note in table.notes]
    sentences = filter(None, [table.title, *notes])
    return " ".join(text if text.endswith((".", "?", "!")) else f"{text}." for text in sentences)


def _missing_letters(table: TextTable) -> list[str]:
    """Return a comment on the letters that are printed as codes, if there are any."""
    texts = [_caption(table), *table.heads, *(cell for row in table.rows for cell in row)]
    letters = dict.fromkeys(unprintable(_one_line(" ".join(texts))))
    if not letters:
        return []
    return [
        "% LaTeX's default fonts lack these characters, so the table shows their codes.",
        "% To print them, restore them and use LuaLaTeX or XeLaTeX with a suitable font.",
        *(f"%   {code_of(letter)} {letter}" for letter in letters),
    ]


def _latex_head(text: str, side: str) -> str:
    """Return the head of a column. A long one takes several lines, to keep the table narrow."""
    lines = wrap(_one_line(text), _HEAD_COLUMNS, break_long_words=False)
    stacked = r"\\".join(map(_escape_latex, lines))
    return rf"\shortstack[{side}]{{{stacked}}}" if len(lines) > 1 else stacked


def _escape_latex(text: str) -> str:
    return latex_text(_one_line(text))


def _as_markdown(text: str) -> str:
    return _MARKDOWN.sub(r"\\\g<0>", _one_line(text))


def _one_line(text: str) -> str:
    return " ".join("".join(mark if mark.isprintable() else " " for mark in text).split())
