"""The sentences of a plan say what its evidence holds, without any run."""

from __future__ import annotations

from sim.search.plan import records
from sim.search.plan.wording import _damage

SECOND = 10**9


def test_the_damage_is_the_largest_of_all_tested_losses():
    def loss(stage, place, requests, pause_s):
        metrics = {"requests_lost": requests, "longest_commit_gap_ns": pause_s * SECOND}
        return records.TestedLoad(stage=stage, lost=place, metrics=metrics)

    losses = [loss("rehearsal", "west", 7_320, 2), loss("full run", "central", 5_132, 4)]
    assert _damage(losses).startswith("longest pause 4 s, 7,320 requests failed (without west);")
