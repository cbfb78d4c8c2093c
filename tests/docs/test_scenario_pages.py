"""The manual's lists of scenarios name exactly the scenarios that ship."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGES = {
    "threats": "attack-scenarios.md",
    "faults": "fault-scenarios.md",
    "clouds": "cloud-scenarios.md",
    "compliance": "compliance-scenarios.md",
    "drills": "alert-drills.md",
}


@pytest.mark.parametrize(("folder", "page"), PAGES.items())
def test_a_page_names_each_scenario_of_its_folder_once(folder: str, page: str) -> None:
    lines = (ROOT / "sim/docs/model" / page).read_text("utf-8").splitlines()
    second_column = " ".join(line.split("|")[2] for line in lines if line.startswith("| "))
    scenarios = ROOT / "scenarios" / folder
    shipped = sorted(path.stem for path in scenarios.glob("*.yaml"))
    assert sorted(re.findall(r"`(\w+)`", second_column)) == shipped
    assert f"/model/{page})" in (scenarios / "README.md").read_text("utf-8")
