"""Decides which rows of a table are data: the filter `where`, and totals by their label.

It works on lists of cells and knows nothing of files. `totals` checks totals by their sums.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Sequence
from decimal import Decimal

from sim.settings.labels import fold_label

TOTAL_WORDS = (
    r"(?:sub|grand|sub-|sous-)?tota(?:ls?|le|al)|sum|(?:zwischen|gesamt)?summe|(?:ins)?gesamt"
    r"|aggregated?|overall|итого|[合总総小][计計]|합계"
)
_MEANS = "average|avg|mean|median|mittelwert|durchschnitt|moyenne|promedio|平均"
_SUMMARY = re.compile(rf"\W*(?:(?:grand |sub )?(?:{TOTAL_WORDS})|{_MEANS})\W*")
_PLAIN = r"[-+]?[0-9]{1,30}(?:\.[0-9]{1,30})?"
_ORDERS = {"<=": operator.le, ">=": operator.ge, "<": operator.lt, ">": operator.gt}


def is_summary(cell: str) -> bool:
    """Return whether a cell is just a word such as `Total`, `Subtotal:` or `Average`."""
    return _SUMMARY.fullmatch(cell[:40].lower()) is not None


def matching(cells: Sequence[str], values: Sequence[str]) -> list[bool]:
    """Return whether each cell meets a condition of `where`.

    A cell must equal one of the plain values, if there are any, and meet every value that begins
    with `not` or with a comparison. A value that some cell equals is always plain, and an empty
    cell equals `empty`.
    """
    known = {cell: _match_key(cell) for cell in dict.fromkeys(cells)}
    kept = set(known)
    plain = set()
    for value in values:
        form = re.fullmatch(rf"not (.+)|([<>]=?) ?({_PLAIN})", value.strip())
        if form is None or _match_key(value) in known.values():
            plain.add(_match_key(value))
        elif form[1]:
            kept = {cell for cell in kept if known[cell] != _match_key(form[1])}
        else:
            order = _ORDERS[form[2]]
            limit = Decimal(form[3])
            kept = {c for c in kept if isinstance(known[c], Decimal) and order(known[c], limit)}
    return [cell in kept and (not plain or known[cell] in plain) for cell in cells]


def _match_key(text: str) -> str | Decimal:
    if re.fullmatch(_PLAIN, text):
        return Decimal(text)
    return re.sub(r"(?<![0-9])[ _-]|[ _-](?![0-9])", "", fold_label(text or "empty"))


def flow_text(text: str) -> str:
    """Return a header or a cell as advice must write it, so that YAML reads the same text."""
    is_plain = re.fullmatch(r"[\w$€£][\w$€£ ()/.%+-]*", text)
    is_date = re.match(r"\d{4}-\d\d?-\d", text)
    return text if is_plain and not is_date else "'" + text.replace("'", "''") + "'"
