"""The manual's lists of scenarios name exactly the scenarios that ship."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SECTIONS = {
    "threats": "Attack scenarios",
    "faults": "Fault scenarios",
    "clouds": "Cloud scenarios",
    "compliance": "Compliance scenarios",
    "drills": "Alert drills",
}


@pytest.mark.parametrize(("folder", "title"), SECTIONS.items())
def test_a_section_names_each_scenario_of_its_folder_once(folder: str, title: str) -> None:
    page = (ROOT / "sim/docs/model/shipped-scenarios.md").read_text("utf-8")
    lines = page.partition(f"\n## {title}\n")[2].partition("\n## ")[0].splitlines()
    second_column = " ".join(line.split("|")[2] for line in lines if line.startswith("| "))
    scenarios = ROOT / "scenarios" / folder
    shipped = sorted(path.stem for path in scenarios.glob("*.yaml"))
    assert sorted(re.findall(r"`(\w+)`", second_column)) == shipped
    assert "/model/shipped-scenarios.md#" in (scenarios / "README.md").read_text("utf-8")
