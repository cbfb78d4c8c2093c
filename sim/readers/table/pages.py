"""Notices that the rows of a table are only some pages of a longer response."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

_OFFSET = "offset|skip"
_PAGE = "page|pagenumber|currentpage"
_LINK = "(?:page)?(?:key|token|cursor|marker|offset|link|ur[li])?"
_NEXT = (
    rf"next{_LINK}|hasnext(?:page)?|(?:has)?more(?:pages|results|items|data)?|(?:is)?truncated"
    "|incompleteresults|lastevaluatedkey"
)
_PREVIOUS = rf"(?:has)?prev(?:ious)?{_LINK}"
_NOTHING = ("", "false", "null", "none", "0", "-1")
_COUNT = r"total(?:count|items|results|records|elements|rows|entries)?|recordstotal"
_PAGING = r"(?i)(?:.*\.(?=pag\w+\.))?(?:(?:result|data|meta|metadata|_meta|pag\w+)\.)*[^.]+"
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
            if re.fullmatch(_PAGING, path) and most is not None and _number(value) > most:
                return f"`{path}` is {value} in response {number}, but the file has {rows:,} rows"
        before += page.rows
    return earlier_page(pages[0].around, rows)


def earlier_page(around: Mapping[str, str], rows: int) -> str | None:
    """Return what shows that a response is not the first page, or None."""
    for key, path, value in [] if _has_all(around, rows) else _markers(around):
        if re.fullmatch(_PREVIOUS, key) and value not in _NOTHING:
            return f"`{path}` points to an earlier page"
        signs = {
            "(?:is)?first(?:page)?": value == "false",
            _OFFSET: _number(value) > 0,
            _PAGE: _number(value) > 1,
        }
        if re.fullmatch(_PAGING, path) and _shows(signs, key):
            return f"`{path}` is {value}"
    return None


def page_sign(around: Mapping[str, str], rows: int, text: str) -> str | None:
    """Return what shows that more rows follow, or may follow, or None.

    `around` has the values that stand around the rows in a JSON file, by their dotted paths.
    `text` is the title and the last row.
    """
    if found := re.search(_PAGE_TEXT, text):
        return f"it contains `{found[0]}`"
    markers = _markers(around)
    has_all = _has_all(around, rows)
    may_go_on = not has_all and not any(re.fullmatch(_NEXT, m[0]) for m in markers)
    for key, path, value in markers:
        if re.fullmatch(_COUNT, key) and _number(value) > rows:
            return f"it has {rows:,} of the {int(value):,} rows that `{path}` reports"
        if re.fullmatch(_NEXT, key) and value not in _NOTHING:
            return f"`{path}` points to another page"
        signs = {
            "count|numresults|recordsfiltered": _number(value) > rows and not has_all,
            "(?:is)?last(?:page)?": value == "false",
            "limit|perpage|pagesize": may_go_on and _number(value) == rows,
            "(?:end)?cursor|continuation(?:token)?": may_go_on and value not in _NOTHING,
        }
        has_pages = re.fullmatch(_PAGES, key) and _number(value) > 1
        if has_pages or (re.fullmatch(_PAGING, path) and _shows(signs, key)):
            return f"`{path}` is {value:.60}"
    return None


def _markers(around: Mapping[str, str]) -> list[tuple[str, str, str]]:
    """Return the key, path and value of everything that is close enough to describe the rows."""
    return [
        (_key_of(path.removesuffix(".href")), path, value.lower())
        for path, value in around.items()
        # GraphQL puts `pageInfo` beside its list, however deep that is.
        if path.count(".") <= 2 or re.search(r"(?i)\.(?:page_?info|pagination|paging)\.", path)
    ]


def _has_all(around: Mapping[str, str], rows: int) -> bool:
    return any(re.fullmatch(_COUNT, key) and it == str(rows) for key, _, it in _markers(around))


def _shows(signs: Mapping[str, bool], key: str) -> bool:
    return any(holds and re.fullmatch(names, key) for names, holds in signs.items())


def _number(value: str) -> int:
    return int(value) if re.fullmatch("[0-9]{1,7}", value) else 0


def _key_of(path: str) -> str:
    return re.sub(r"[_ -]", "", path.rpartition(".")[2].lower())
