"""Short summaries of results that display as text in a terminal and as HTML in a notebook."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from html import escape
from textwrap import wrap
from typing import TYPE_CHECKING

from sim.paths import relative_paths

if TYPE_CHECKING:
    from sim.scenario.model import Scenario

_BADGES = {"met": "#00795a", "missed": "#9a6700", "violated": "#c0392b"}
_ANSWER_COLUMNS = 98
_WARNING = "#d55e00"
_CELL = "padding:2px 14px 2px 0;vertical-align:top;border:0;white-space:pre-line"


@dataclass(frozen=True, slots=True)
class TextTable:
    """A table of formatted cells with notes below it.

    The first `labels` columns hold words and are aligned to the left, the others hold numbers.
    """

    heads: Sequence[str]
    rows: Sequence[Sequence[str]]
    labels: int = 1
    notes: Sequence[str] = ()
    title: str = ""

    def text(self) -> list[str]:
        """Return the lines of the table and of its notes."""
        rows = [self.heads, *self.rows] if self.rows else []
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        lines = [
            "  ".join(
                cell.ljust(width) if place < self.labels else cell.rjust(width)
                for place, (cell, width) in enumerate(zip(row, widths, strict=True))
            ).rstrip()
            for row in rows
        ]
        return [*filter(None, [self.title]), *lines, *self.notes]

    def html(self) -> str:
        """Return the table and its notes as HTML."""

        def row(cells: Sequence[str], tag: str) -> str:
            sides = ("left" if place < self.labels else "right" for place in range(len(cells)))
            return _html_row(*(_html_cell(tag, *pair) for pair in zip(cells, sides, strict=True)))

        rows = [row(self.heads, "th"), *(row(cells, "td") for cells in self.rows)]
        title = f"<div><b>{escape(self.title)}</b></div>" if self.title else ""
        return title + _html_table(rows if self.rows else ()) + "".join(map(_html_note, self.notes))


@dataclass(frozen=True, slots=True, kw_only=True)
class Card:
    """A title with a verdict, an answer, labelled lines, tables and a footer, in plain text.

    `warnings` and `lines` are (label, text) pairs; warnings come first and stand out. `reservation`
    is a clause that follows the verdict.
    """

    title: str
    verdict: str = ""
    reservation: str = ""
    answer: str = ""
    warnings: Sequence[tuple[str, str]] = ()
    lines: Sequence[tuple[str, str]] = ()
    table: TextTable | None = None
    more_tables: Sequence[TextTable] = ()
    footer: str = ""

    @property
    def tables(self) -> list[TextTable]:
        """All tables of the card."""
        return [*filter(None, [self.table]), *self.more_tables]

    def rewritten(self, rewrite: Callable[[str], str]) -> Card:
        """Return the card after `rewrite` has changed each of the texts that may name a file."""
        warnings, lines = (
            [(label, rewrite(text)) for label, text in pairs]
            for pairs in (self.warnings, self.lines)
        )
        answer, footer = rewrite(self.answer), rewrite(self.footer)
        return replace(self, answer=answer, warnings=warnings, lines=lines, footer=footer)

    def text(self) -> str:
        """Return the card as plain text."""
        pairs = [*self.warnings, *self.lines]
        width = max((len(label) for label, _ in pairs), default=0) + 2
        lines = [label.ljust(width) + t.replace("\n", "\n" + " " * width) for label, t in pairs]
        tables = (line for each in self.tables for line in each.text())
        body = [*lines, *tables, *filter(None, [self.footer])]
        answer = wrap(self.answer, _ANSWER_COLUMNS, break_on_hyphens=False)
        head = f"{self.title}: {self.verdict}" if self.verdict else self.title
        head += f", {self.reservation}" if self.reservation else ""
        return "\n".join([head, *answer, *body]).replace("\n", "\n  ")

    def html(self) -> str:
        """Return the card as HTML that takes the colours of the page around it."""
        colour = _BADGES.get(self.verdict, "#6b7280")
        badge = (
            f' <span style="background:{colour};color:#fff;border-radius:9px;padding:1px 9px;'
            f'margin-left:6px">{escape(self.verdict)}</span>'
        )
        if self.reservation:
            badge += f' <b style="color:{_WARNING}">{escape(self.reservation)}</b>'
        rows = [
            _html_row(_html_cell("th", label, "left", look), _html_cell("td", text, "left", look))
            for pairs, look in ((self.warnings, f";color:{_WARNING}"), (self.lines, ""))
            for label, text in pairs
        ]
        answer = f'<div style="max-width:85ch;margin-top:6px">{escape(self.answer)}</div>'
        # The two classes keep MathJax from reading dollar signs in users' text as formulas.
        return (
            '<div class="tex2jax_ignore mathjax_ignore" style="display:inline-block;'
            f"border:1px solid #8885;border-left:4px solid {colour};border-radius:5px;"
            'padding:8px 12px;max-width:95%;overflow-x:auto">'
            f"<div><b>{escape(self.title)}</b>{badge if self.verdict else ''}</div>"
            f"{answer if self.answer else ''}"
            f"{_html_table(rows)}{''.join(map(TextTable.html, self.tables))}"
            f"{_html_note(self.footer)}</div>"
        )


class Displayed:
    """A base class for values that display as their `card()`.

    A dataclass that derives from it needs `repr=False`.
    """

    __slots__ = ()

    def card(self) -> Card:
        """Return the summary card."""
        raise NotImplementedError

    def __repr__(self) -> str:
        return self.card().rewritten(relative_paths).text()

    def _repr_html_(self) -> str:
        return self.card().rewritten(relative_paths).html()


def _html_cell(tag: str, text: str, side: str, look: str = "") -> str:
    return f'<{tag} style="{_CELL};text-align:{side}{look}">{escape(text)}</{tag}>'


def _html_row(*cells: str) -> str:
    return f'<tr style="background:none">{"".join(cells)}</tr>'


def _html_table(rows: Sequence[str]) -> str:
    return f'<table style="margin:6px 0;table-layout:auto">{"".join(rows)}</table>' if rows else ""


def _html_note(text: str) -> str:
    return f'<div style="opacity:.7;font-size:85%">{escape(text)}</div>' if text else ""


def title_of(scenario: Scenario) -> str:
    """Return a scenario's title, or its name if it has been given a name but no title."""
    is_untitled = scenario.title == scenario.__dataclass_fields__["title"].default
    return scenario.name if is_untitled and scenario.name != "scenario" else scenario.title
