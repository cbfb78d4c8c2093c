"""An entry of the reference, and its form in Markdown.

The pages in `reference/` and the command `creto-sim explain` show the same entries.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class Entry:
    """The description of one key, table, metric or alert rule. All texts are Markdown."""

    name: str
    category: str
    """What the entry describes, such as `scenario key` or `table`."""
    text: str
    facts: Sequence[tuple[str, str]] = ()
    """Short facts with their labels, such as `("Default", "1 s")`."""
    example: str = ""
    """A part of a scenario file."""
    heads: Sequence[str] = ()
    rows: Sequence[Sequence[str]] = ()
    """Its keys or columns, under `heads`: a name, a description, and further facts."""

    def markdown(self, heading: str) -> str:
        """Return the entry as a section of a page."""
        return paragraphs(
            heading,
            prose(self.text),
            "\n".join(f"- **{label}:** {prose(fact)}" for label, fact in self.facts),
            self.example and f"```yaml\n{self.example}\n```",
            table(self.heads, self.rows),
        )


def paragraphs(*parts: str) -> str:
    """Join the parts that are not empty, with an empty line between them."""
    return "\n\n".join(part.strip("\n") for part in parts if part)


def table(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table, or an empty text if there are no rows."""
    lines = ["| " + " | ".join(map(_markdown_cell, row)) + " |" for row in rows]
    return "\n".join(
        [f"| {' | '.join(heads)} |", "|---" * len(heads) + "|", *lines] if lines else []
    )


def _markdown_cell(text: str) -> str:
    return " ".join(prose(text).split()).replace("|", "&#124;")


def prose(text: str) -> str:
    """Escape the characters outside code spans that Markdown would take for HTML or emphasis."""
    return re.sub(r"(`[^`]*`)|<(?=\S)|\*", lambda m: m[1] or {"<": "&lt;", "*": r"\*"}[m[0]], text)


def code(*names: object) -> str:
    """Return names as a list of code spans."""
    return ", ".join(f"`{name}`" for name in names)


def sentence(text: str) -> str:
    """Return a phrase with a capital letter and a full stop."""
    return text[:1].upper() + text[1:] + ("" if text.endswith((".", "?")) or not text else ".")


def first_sentence(text: str) -> str:
    """Return a text up to its first full stop."""
    return re.split(r"(?<=\.)\s", text, maxsplit=1)[0]
