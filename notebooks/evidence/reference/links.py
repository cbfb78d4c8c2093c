"""The links inside a generated page: anchors of headings, and descriptions that entries share."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable

_SHARED_FROM = 3
"""A page states a description only once if this many entries have it."""


def anchor(heading: str) -> str:
    """Return the link target that the site and code hosts give a heading."""
    return "#" + re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def shared_descriptions(described: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return, by name, the commonest description of each name, if several entries have it."""
    shared: dict[str, str] = {}
    for (name, text), count in Counter(described).most_common():
        if count >= _SHARED_FROM:
            shared.setdefault(name, text)
    return dict(sorted(shared.items()))
