"""`explore` finds the known flaws, and raises no alarm in their fixed versions."""

import pytest

from sim.search.explore.portfolio import explore
from tests.search.explore.scoring.flaws import known_flaws

FLAWS = {flaw.name: flaw for flaw in known_flaws()}
QUICK = ("dbft1_fork", "pbft_lost", "streamlet_two", "dbft2_lock")
"""The flaws that take about a second to find."""


def finding(kind, budget):
    return explore(kind, budget=budget, seed=1, workers=0, progress=False, shorten=False).finding


@pytest.mark.integration
@pytest.mark.parametrize("name", QUICK)
def test_the_search_finds_a_quick_flaw(name):
    expected = {"fork": "conflict", "stall": "standstill"}[FLAWS[name].effect]
    assert finding(FLAWS[name].kind(), "2 min") == expected


@pytest.mark.slow
@pytest.mark.parametrize("name", FLAWS)
def test_a_mended_twin_raises_no_alarm(name):
    assert not finding(FLAWS[name].kind(mended=True), "3 s")
