"""The manual lists every shipped scenario with what it checks, and every simplification."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from notebooks.evidence.reference.pages import MANUAL
from notebooks.evidence.reference.scenario_page import section
from sim.export.report.simplifications import simplifications
from sim.scenario.loading.library import shipped, short_name, subfolders
from tests.docs.test_site import anchors, links
from tests.engine.test_drills import DRILLS

STATED = """\
title: A calm chain
question: Does it commit?
duration: 10 s
validators: {count: 4}
expect:
  - safety: held
  - liveness: {commit_within: 2 s, after: 1 s}
  - level: {reached: 2, returned: 0}
  - {metric: blocks_committed, at_least: 1000}
  - {metric: offenders_accused, at_most: 0}
  - {metric: longest_commit_gap, at_least: 1 s, at_most: 3 s}
"""


def test_the_page_names_each_shipped_scenario_once() -> None:
    page = (MANUAL / "reference/scenarios.md").read_text("utf-8")
    listed = re.findall(r"^### `(.+)`$", page, re.M)
    assert sorted(listed) == sorted(map(short_name, shipped().rglob("*.yaml")))


def test_a_section_has_the_title_the_question_and_the_expectations(tmp_path: Path) -> None:
    file = tmp_path / "calm.yaml"
    file.write_text(STATED, "utf-8")
    _, asked, checked = section(file).split("\n\n")
    assert asked == "**A calm chain.** Does it commit?"
    assert checked == (
        "*Checked:* safety holds; a commit at least every 2 s from 1 s on; "
        "the quorum reaches level 2 and returns to level 0; `blocks_committed` at least 1,000; "
        "`offenders_accused` exactly 0; `longest_commit_gap` from 1 s to 3 s."
    )


def test_a_section_says_if_a_sweep_changes_the_expectations() -> None:
    assert "The sweep changes" in section(shipped() / "compliance/revocation_race.yaml")
    assert "The sweep changes" not in section(shipped() / "threats/silence_at_each_level.yaml")


@pytest.mark.parametrize("folder", [shipped(), *subfolders(shipped())], ids=lambda path: path.name)
def test_the_readme_of_a_folder_links_to_the_manual(folder: Path) -> None:
    found = links(folder / "README.md")
    assert any(file.is_relative_to(MANUAL) for file, _ in found)
    for file, place in found:
        assert file.exists(), file
        assert not place or place in anchors(file), place


@pytest.mark.parametrize("name", DRILLS)
def test_a_drill_names_the_alerts_that_its_test_requires(name: str) -> None:
    text = (shipped() / f"drills/{name}.yaml").read_text("utf-8")
    comment = re.search(r"^# At least these alerts fire:([^.]*)", text, re.M)
    assert comment
    assert set(re.findall(r"\w+", comment[1])) - {"and"} == set(DRILLS[name])


def test_the_page_of_limits_has_a_row_for_every_simplification() -> None:
    """A row is missing if its `page` is not in the index."""
    page = (MANUAL / "evidence/limits.md").read_text("utf-8")
    rows = re.findall(r"^\| (?!Part \|)", page, re.M)
    assert len(rows) == len(simplifications())
    assert all(all(each.cells) for each in simplifications())
