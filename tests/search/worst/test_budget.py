"""A search is either complete, or has spent its budget."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from sim.answers.work import Work
from sim.search.worst.schedule import SearchStep, carry_out
from tests.search.worst.test_known_attacks import baseline
from tests.search.worst.test_worst import search


class Clock:
    """A clock that only steps advance."""

    def __init__(self) -> None:
        self.now_s = 0.0

    def step(self, needs_s: float, share: float) -> SearchStep:
        """Return a step that ends once it has had some time in all."""

        def run(deadline_s: float) -> bool:
            nonlocal needs_s
            used_s = min(needs_s, deadline_s - self.now_s)
            self.now_s += used_s
            needs_s -= used_s
            return needs_s == 0

        return SearchStep(run, share)


@pytest.mark.parametrize(("needs_s", "ends_s"), [(50, 55), (500, 60)])
def test_a_step_that_exceeds_its_share_gets_the_time_that_others_leave(
    needs_s: int, ends_s: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = Clock()
    monkeypatch.setattr(time, "time", lambda: clock.now_s)
    steps = [clock.step(needs_s, 0.5), clock.step(5, 1.0)]
    is_complete = carry_out(steps, Work(0, False, "1 min"), lambda: False)
    assert (is_complete, clock.now_s) == (ends_s < 60, ends_s)


@pytest.mark.integration
@pytest.mark.usefixtures("without_figure")
def test_an_unfinished_search_has_used_its_whole_budget(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    was_late = []
    finish = Work.finish

    def noting(work: Work, *arguments: object, **named: object) -> object:
        was_late.append(work.is_late)
        return finish(work, *arguments, **named)

    monkeypatch.setattr(Work, "finish", noting)
    found = search(baseline("hotstuff"), tmp_path, budget="2 s", rules=200, seeds=1)
    assert (found.is_complete, was_late) == (False, [True])
