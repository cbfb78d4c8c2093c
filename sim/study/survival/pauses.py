"""The pause that failed leaders cause, as a walk from one leader to the next until a commit.

`recovery` and `targets` draw from this walk, and `plan` sums its probabilities. It describes the
main protocol with leaders drawn by weight, and only approximates others. The timers are the
pacemaker's.

A commit needs two certified blocks in a row. As documented, a block is certified only if the next
leader is up too. With leader reputation, its proposer hands out the certificate after a wait.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from sim.protocol.duties.backup import WAITS_PER_TIMER
from sim.protocol.pacemaker import ConsensusParameters, delay_ns
from sim.protocol.units import SECOND_NS
from sim.scenario.model import Scenario

if TYPE_CHECKING:
    import numpy as np


class Streak(NamedTuple):
    """The leaders in a row that were up, and the views in a row that have timed out."""

    up: int
    timeouts: int


class LeaderWalk:
    """What each leader adds to a pause, if a fault-free view takes `view_s` seconds."""

    def __init__(self, scenario: Scenario, view_s: float = 0) -> None:
        consensus = scenario.consensus
        self._timers = ConsensusParameters(
            timer_base_ns=consensus.timer_base_ns,
            timer_backoff_ppm=consensus.timer_backoff_ppm,
            timer_max_ns=consensus.longest_timer_ns,
        )
        self._has_backup = scenario.uses_backup_leaders
        self._view_s = view_s
        self._interval_s = consensus.min_block_interval_ns / SECOND_NS
        self._round_trip_s = max(0, view_s - self._interval_s)

    def timeout_s(self, timeouts: int, parts: int = 1) -> float:
        """Return the length of a view that times out after this many others in a row.

        It ends with a further message, after the block interval and one of `parts` of the timer.
        """
        timer_s = delay_ns(self._timers, timeouts) / SECOND_NS / parts
        return self._interval_s + timer_s + self._round_trip_s / 2

    def step(self, streak: Streak, *, is_up: bool) -> tuple[Streak | None, float]:
        """Return the streak after one more leader or None after a commit, and the added seconds."""
        up, timeouts = streak
        if is_up and up == 0:
            return Streak(1, timeouts), 0.0
        if is_up:
            return (Streak(2, 0), self._view_s) if up == 1 else (None, self._round_trip_s)
        timeout_s = self.timeout_s(timeouts)
        if up == 0:
            return Streak(0, timeouts + 1), timeout_s
        if not self._has_backup:
            # The view whose votes the lost leader should have collected times out before its own.
            return Streak(0, timeouts + 2), timeout_s + self.timeout_s(timeouts + 1)
        # Voters wait this long for the next leader, before they ask the block's proposer.
        backup_s = self.timeout_s(timeouts, WAITS_PER_TIMER)
        # Only a commit ends the timer's backoff.
        return (Streak(0, timeouts + 1), backup_s + timeout_s) if up == 1 else (None, backup_s)

    def draw_ns(self, share: float, rng: np.random.Generator) -> int:
        """Draw the time from a loss to the next commit, if `share` of the leaders are lost."""
        streak: Streak | None = Streak(0, 0)
        waited_s = 0.0
        while streak is not None:
            streak, added_s = self.step(streak, is_up=rng.random() >= share)
            waited_s += added_s
        return round(waited_s * SECOND_NS)
