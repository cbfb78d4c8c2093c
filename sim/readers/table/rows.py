"""Decides which rows of a table are data: the filter `where`, totals by their label, and pages.

It works on lists of cells and knows nothing of files. `totals` checks totals by their sums.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Mapping, Sequence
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
_NEXT = r"next(?:key|token|cursor|page|pagetoken|pagelink|link|url)?|has(?:more|next|nextpage)"
_COUNT = r"total(?:count|items|results|records|elements|rows|entries)?|recordstotal"
_PAGING = r"(?i)(?:(?:result|data|meta|metadata|_meta|pag\w+)\.)*[^.]+"
"""The paths at which a common word such as `count` may be about pages."""
_PAGES = r"(?:total|num|last)pages?|pages|pagecount"
_PAGE_TEXT = (
    r"(?i)\b(?:top|first) \d+ of \d+"
    r"|\bpage \d+ ?(?:of|/) ?(?!1\b)\d+|\b\d+ ?(?:-|\u2013|to) ?(\d+) of (?!\1\b)\d+"
)


def is_summary(cell: str) -> bool:
    """Return whether a cell is just a word such as `Total`, `Subtotal:` or `Average`."""
    return _SUMMARY.fullmatch(cell[:40].lower()) is not None


def matching(cells: Sequence[str], values: Sequence[str]) -> list[bool]:
    """Return whether each cell meets a condition of `where`.

    A cell must equal one of the plain values, if there are any, and meet every value that begins
    with `not` or with a comparison. A value that some cell equals is always plain.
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
    return re.sub(r"(?<![0-9])[ _-]|[ _-](?![0-9])", "", fold_label(text))


def page_sign(around: Mapping[str, str], rows: int, text: str) -> str | None:
    """Return what shows that some rows are one page of a longer answer, or None.

    `around` has the values that stand around the rows in a JSON file, by their dotted paths.
    `text` is the title and the last row.
    """
    if found := re.search(_PAGE_TEXT, text):
        return f"it contains `{found[0]}`"
    for path, value in around.items():
        key = _key_of(path)
        # GraphQL puts `pageInfo` beside its list, however deep that is.
        is_unrelated = path.count(".") > 2 and ".pageInfo." not in path
        if is_unrelated or value.lower() in ("", "false", "null", "0"):
            continue
        if re.fullmatch(_COUNT, key) and re.fullmatch("[0-9]{1,7}", value) and int(value) > rows:
            return f"it has {rows:,} of the {int(value):,} rows that `{path}` reports"
        if re.fullmatch(_PAGES, key) and value.isdecimal() and value != "1":
            return f"`{path}` is {value}"
        if re.fullmatch(_NEXT, key):
            return f"`{path}` points to another page"
    return None


def page_hint(around: Mapping[str, str], rows: int, *, is_joined: bool) -> str | None:
    """Return a phrase for a key that hints at paging without proving it, or None.

    `is_joined` tells that the rows are from several pages, of which `around` describes the last.
    """
    near = {_key_of(path): path for path in around if re.fullmatch(_PAGING, path)}
    counts = (around[path] for key, path in near.items() if re.fullmatch(_COUNT, key))
    if str(rows) in counts:
        return None
    # `page_sign` has refused an answer that points to a further page.
    is_last = any(re.fullmatch(_NEXT, key) for key in near)
    for key, path in near.items():
        value = around[path]
        number = int(value) if re.fullmatch("[0-9]{1,7}", value) else 0
        has_value = value.lower() not in ("", "false", "null", "0")
        signs = {
            "count|numresults|recordsfiltered": number > rows,
            "offset|skip": number > 0 and not is_joined,
            "page|pagenumber|currentpage": number > 1 and not is_joined,
            "limit|perpage|pagesize": number == rows and not is_last,
            "(?:end)?cursor|continuation(?:token)?": has_value and not is_last,
        }
        if any(holds and re.fullmatch(names, key) for names, holds in signs.items()):
            return f"`{path}` is {value:.60}"
    return None


def _key_of(path: str) -> str:
    return re.sub(r"[_ -]", "", path.rpartition(".")[2].lower())


def flow_text(text: str) -> str:
    """Return a header or a cell as advice must write it, so that YAML reads the same text."""
    is_plain = re.fullmatch(r"[\w$€£][\w$€£ ()/.%+-]*", text)
    is_date = re.match(r"\d{4}-\d\d?-\d", text)
    return text if is_plain and not is_date else "'" + text.replace("'", "''") + "'"
