"""The bar of links at the top of a report, made from the headings that the page really has."""

from __future__ import annotations

import re

_HEADING = re.compile(r"<h2>([^<]+)")
"""Users' text is escaped, so only the templates make headings. A link leaves out what follows in an
element of its own, such as the point of a study."""
_FEWEST_SECTIONS = 3
"""A page with fewer sections is taken in at a glance."""


def with_navigation(page: str) -> str:
    """Return a page with a link to each of its sections. The links need no script."""
    links = list[str]()
    taken = set[str]()

    def add_anchor(heading: re.Match[str]) -> str:
        title = heading[1].strip()
        anchor = "-".join(re.findall(r"[a-z0-9]+", title.lower()))
        if not anchor or anchor in taken:
            anchor = f"section_{len(links)}"
        taken.add(anchor)
        links.append(f'<a href="#{anchor}">{title}</a>')
        return f'<div class="anchor" id="{anchor}"></div>{heading[0]}'

    with_anchors = _HEADING.sub(add_anchor, page)
    if len(links) < _FEWEST_SECTIONS:
        return page
    bar = f'<nav aria-label="Sections"><div><a href="#top">Summary</a>{"".join(links)}</div></nav>'
    return with_anchors.replace("<main>", f"{bar}\n<main>", 1)
