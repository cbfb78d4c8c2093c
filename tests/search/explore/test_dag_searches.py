"""`explore` and `fuzz` find planted bugs in the commit rules of the DAG protocols."""

from __future__ import annotations

import pytest

from sim.search.explore.portfolio import explore
from sim.search.fuzz.campaign import FuzzTask, work
from tests.search.explore import wrong_dags

WRONG = "tests.search.explore.wrong_dags"
BUGS = [each.__name__ for each in (*wrong_dags.PLANTED, wrong_dags.ReachedFromTheNewest)]
QUIET = {"workers": 0, "shorten": False, "progress": False, "nodes": 4}


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS)
def test_explore_finds_a_planted_bug(bug: str) -> None:
    found = explore({"kind": f"{WRONG}:{bug}"}, 5, strategies=("timed", "guided"), **QUIET)
    assert found.finding == "conflict"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "bug"), [("mysticeti", "SkipsOnOneBlame"), ("bullshark", "SkipsEarlierAnchors")]
)
def test_fuzz_finds_a_planted_bug_where_the_real_protocol_agrees(kind: str, bug: str) -> None:
    def failures(protocol: str, first: int) -> list[str]:
        counts, found = work(FuzzTask(1, first, 1, {"protocol": {"kind": protocol}}))
        return [] if counts.over else [each.monitor for each in found]

    number = next(each for each in range(30) if "agreement" in failures(f"{WRONG}:{bug}", each))
    assert failures(kind, number) == []
