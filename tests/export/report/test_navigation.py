"""The links at the top of a report."""

from __future__ import annotations

import re

from sim.analysis.card import Card, TextTable
from sim.export.report.page import render_template


def page_with(*titles: str) -> str:
    tables = [TextTable(["a"], [["b"]], title=title) for title in titles]
    values = {"card": Card(title="t"), "tables": tables, "kind": "k", "heading": "h"}
    return render_template("answer.html.j2", values | {"figure": "", "scenario": ""})


def test_each_section_has_its_own_link_and_its_title_stays_text() -> None:
    page = page_with("costs", "costs", "東京", '<h2>"x')
    targets = re.findall(r'<a href="#([^"]+)">', page)
    assert targets == ["top", *re.findall(r'id="([^"]+)"></div><h2>', page)]
    assert len(set(targets)) == 5
    assert ">&lt;h2&gt;&#34;x</a>" in page


def test_a_short_page_has_no_links() -> None:
    assert "<nav" not in page_with("costs", "limits")
