"""Share the time of a search among its steps, so that none of it is left while work remains."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from sim.answers.work import Work


class SearchStep(NamedTuple):
    """A part of a search, and the share of the remaining time that it may use at once."""

    run: Callable[[float], bool]
    """Takes a deadline, and returns whether the step has ended. Another call continues it."""
    share: float


def carry_out(steps: Sequence[SearchStep], work: Work, is_settled: Callable[[], bool]) -> bool:
    """Run some steps in turn, and return whether the search has ended within its budget.

    A step that exceeds its share is continued after the others, and the last one that is left gets
    all the time. Once `is_settled`, no further step could improve the answer.
    """
    while True:
        unfinished = []
        for step in steps:
            now_s = time.time()
            share = 1.0 if step is steps[-1] else step.share
            if not step.run(now_s + share * (work.deadline_s - now_s)):
                unfinished.append(step)
            if is_settled():
                return True
        if not unfinished or work.is_late:
            return not unfinished
        steps = unfinished
