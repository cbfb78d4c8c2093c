"""The picture of the whole system shows the scenario `phase7` as it is."""

from __future__ import annotations

import pytest

import sim
from notebooks.evidence.system_picture import FILE, system_svg


def test_the_stored_picture_is_current() -> None:
    drawn = system_svg(sim.load_scenario("phase7"))
    assert FILE.read_text("utf-8") == drawn, "run python -m notebooks.evidence.system_picture"


def test_the_picture_follows_the_scenario() -> None:
    phase7 = sim.load_scenario("phase7")
    drawn = system_svg(phase7.set({"validators.count": 100, "agents.count": 500_000}))
    assert drawn.count(">20 validators<") == drawn.count(">100,000 agents<") == 5
    assert drawn.count('r="3.6"') == 2 * 100, "each is in its region's ring and in the global one"
    with pytest.raises(ValueError, match="hierarchical"):
        system_svg(phase7.set({"agents.directory.routing": {"kind": "kademlia"}}))
