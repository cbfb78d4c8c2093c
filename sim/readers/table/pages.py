"""Notices that the rows of a table are only some pages of a longer response."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

_OFFSET = "offset|skip"
_PAGE = "page|pagenumber|currentpage"
_NEXT = r"next(?:key|token|cursor|page|pagetoken|pagelink|link|url)?|has(?:more|next|nextpage)"
_COUNT = r"total(?:count|items|results|records|elements|rows|entries)?|recordstotal"
_PAGING = r"(?i)(?:(?:result|data|meta|metadata|_meta|pag\w+)\.)*[^.]+"
"""The paths at which a common word such as `count` may be about pages."""
_PAGES = r"(?:total|num|last)pages?|pages|pagecount"
_PAGE_TEXT = (
    r"(?i)\b(?:top|first) \d+ of \d+"
    r"|\bpage \d+ ?(?:of|/) ?(?!1\b)\d+|\b\d+ ?(?:-|\u2013|to) ?(\d+) of (?!\1\b)\d+"
)


class Page(NamedTuple):
    """One of the responses that a file joins."""

    rows: int | None
    """The length of its list, or None if it has no list, as an error response."""
    around: Mapping[str, str]
    """Its single values, by their dotted paths."""


def missing_page(pages: Sequence[Page]) -> str | None:
    """Return what shows that a page is missing among joined responses, or None."""
    rows = sum(page.rows or 0 for page in pages)
    before = 0
    for number, page in enumerate(pages, 1):
        if page.rows is None:
            return f"response {number} of {len(pages)} has no list of rows"
        for path, value in page.around.items():
            # Cosmos reports the total only on the first page, so every page counts.
            limits = {_COUNT: rows, _OFFSET: before, _PAGE: number}
            most = next((limits[it] for it in limits if re.fullmatch(it, _key_of(path))), None)
            is_count = re.fullmatch(_PAGING, path) and re.fullmatch("[0-9]{1,7}", value)
            if is_count and most is not None and int(value) > most:
                return f"`{path}` is {value} in response {number}, but the file has {rows:,} rows"
        before += page.rows
    return None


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
            _OFFSET: number > 0 and not is_joined,
            _PAGE: number > 1 and not is_joined,
            "limit|perpage|pagesize": number == rows and not is_last,
            "(?:end)?cursor|continuation(?:token)?": has_value and not is_last,
        }
        if any(holds and re.fullmatch(names, key) for names, holds in signs.items()):
            return f"`{path}` is {value:.60}"
    return None


def _key_of(path: str) -> str:
    return re.sub(r"[_ -]", "", path.rpartition(".")[2].lower())
