"""Find the causes of one time without a commit.

The stall is divided into phases with the same faults and attacks. A phase is explained by what kept
every leader from a quorum, or else by what failed the leaders whose views timed out.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cached_property, partial
from itertools import pairwise
from typing import NamedTuple

import numpy as np
import polars as pl

from sim.analysis.diagnosis.conduct import Conduct
from sim.analysis.diagnosis.course import Course
from sim.analysis.diagnosis.obstacles import Situation
from sim.analysis.diagnosis.quorums import ROUNDING, Obstacle, RoundTrips, needed
from sim.analysis.diagnosis.wording import Cause
from sim.analysis.formatting import time_text
from sim.analysis.utilisation import ClassLoad
from sim.engine.validators.pauses import PAUSE_TIMERS
from sim.record.outcomes import few

_TIMER = Cause("setting", -1, "consensus.timer_base")
RAISED = Cause("setting", -1, "quorum.adaptive")
_MOST_PHASES = 16
_MOST_CHANGES = 400
_STRAINS = (2, 4)
"""The factors on delays that are tried if the obstacles as measured do not explain a stall."""
_CONVICTED = ("double_vote", "equivocate", "twins", "flood_blocks", "sleeper", "level_then_silence")


class _Phase(NamedTuple):
    """The parts of a stall in which the same faults and attacks were in force."""

    situation: Situation
    length_ns: int
    from_ns: int
    to_ns: int


class Blame(NamedTuple):
    """The causes of a phase of a stall. `leaders` is empty if no leader could reach a quorum."""

    phase: _Phase
    trips: RoundTrips
    causes: list[Cause]
    leaders: Sequence[int] = ()

    @property
    def obstacles(self) -> list[Obstacle]:
        """The obstacles of its causes, without those that add next to nothing to another one."""
        found = []
        for cause in self.causes:
            own = [each for each in self.trips.obstacles if each.cause == cause]
            harm = [(1 - np.min(o.arrives), np.max(o.delay_ns), np.size(o.arrives)) for o in own]
            found += [own[harm.index(max(harm))]] if own else []
        return found


class QuorumRise(NamedTuple):
    """The quorum's share at first and in a stall, and the time and reason of its last rise."""

    first: float
    last: float
    at_ns: int
    reason: str


class StallCauses:
    """The reasons for which nothing was committed from `from_ns` to `to_ns`.

    `full_between` returns the resources that were full in a period.
    """

    def __init__(
        self,
        course: Course,
        from_ns: int,
        to_ns: int,
        *,
        has_halted: bool,
        full_between: Callable[[int, int], list[ClassLoad]],
    ) -> None:
        self.course, self._recorded = course, course.recorded
        self.from_ns, self.to_ns, self._has_halted = from_ns, to_ns, has_halted
        self._is_final = to_ns >= self._recorded.end_ns
        self._full_between = full_between
        self._timer_ns = self._recorded.timer_ns
        inside = (pl.col("to_ns") > from_ns) & (pl.col("from_ns") < to_ns)
        self._rows = few(self._recorded.table("pauses").filter(inside))
        self.conduct = self._conduct(self._rows)
        self.phases = self._divided()
        self.blames = self._blamed()

    # -- results ------------------------------------------------------------------------------

    @property
    def causes(self) -> tuple[Cause, ...]:
        """What the evidence blames."""
        found = [cause for blame in self.blames for cause in blame.causes]
        return tuple(dict.fromkeys([*found, *self.raisers]))

    @property
    def situation(self) -> Situation:
        """The time that shows the stall best."""
        longest = max(self.phases, key=lambda phase: phase.length_ns)
        return (self.blames[0].phase if self.blames else longest).situation

    @property
    def silent(self) -> tuple[int, ...]:
        """The blamed validators that ran, but whose votes were missing."""
        obstacles = (each for blame in self.blames for each in blame.obstacles)
        return tuple(sorted({node for o in obstacles if o.is_silence for node in o.nodes}))

    # -- evidence -----------------------------------------------------------------------------

    def _conduct(self, rows: pl.DataFrame) -> Conduct:
        span = (min(rows["from_ns"], default=0), max(rows["to_ns"], default=0))
        values = rows.select("node", "event", "what", "value").iter_rows()
        return Conduct(self.course.size, *span, values)

    @cached_property
    def full(self) -> list[ClassLoad]:
        """The resources that were full in the stall, the busiest first."""
        return self._full_between(self.from_ns, self.to_ns)

    def _full_causes(self) -> list[Cause]:
        return [Cause("resource", load.node, load.resource) for load in self.full[:1]]

    @cached_property
    def blocks(self) -> pl.DataFrame:
        """The blocks that were proposed in the stall."""
        inside = pl.col("proposed_ns").is_between(self.from_ns, self.to_ns)
        rows = self._recorded.table("blocks").filter(inside)
        return few(rows.select("proposer", "certified_ns", "committed_ns"))

    @cached_property
    def _leaders(self) -> list[int]:
        """The validators on which the views that timed out depended; all, if that is unknown."""
        led = self.conduct.copies("led")
        return list(np.flatnonzero(led).tolist() if led.any() else range(self.course.size))

    def _divided(self) -> list[_Phase]:
        """Return the longest phases and the last one, in the order of time."""
        course = self.course
        changes = course.changes_ns()
        inside = changes[(self.from_ns < changes) & (changes < self.to_ns)].tolist()
        parts = list(pairwise([self.from_ns, *inside, self.to_ns]))
        parts[_MOST_CHANGES:-1] = []
        alike: dict[object, list[tuple[int, int]]] = {}
        for start_ns, end_ns in parts:
            spells = frozenset(each[:3] for each in course.spells_between(start_ns, start_ns))
            rules = frozenset((c, r.sources, r.destinations) for c, r in course.rules_at(start_ns))
            alike.setdefault((spells, rules), []).append((start_ns, end_ns))
        groups = sorted(
            alike.values(), key=lambda own: (parts[-1] not in own, sum(a - b for a, b in own))
        )[:_MOST_PHASES]
        groups.sort(key=lambda own: own[-1])
        middles = [sum(max(own, key=lambda part: part[1] - part[0])) // 2 for own in groups]
        certified = set(
            self.blocks.filter(pl.max_horizontal("certified_ns", "committed_ns") >= 0)["proposer"]
        )
        failed = set(self._leaders) - certified if self.conduct.is_recorded else set()
        found = []
        for own, at_ns, weights, quorum in zip(
            groups, middles, *course.weights(middles), strict=True
        ):
            rows = self._rows.filter(pl.col("from_ns") <= at_ns, pl.col("to_ns") > at_ns)
            situation = Situation(
                *(course, self._conduct(rows), weights),
                quorum=quorum,
                from_ns=self.from_ns,
                at_ns=at_ns,
                failed=failed,
                full=self._full_causes,
                has_halted=self._has_halted and parts[-1] in own,
            )
            found.append(_Phase(situation, sum(b - a for a, b in own), own[0][0], own[-1][1]))
        return found

    # -- causes -------------------------------------------------------------------------------

    def _trips(
        self, phase: _Phase, strain: int, *, unasked: bool, leaders: Sequence[int] | None = None
    ) -> RoundTrips:
        """Return the round trips of a phase, to judge all leaders or only `leaders`.

        Only with `unasked` do they have the obstacles that no fault or attack accounts for. These
        come second, because the timeouts of any stall can fill a narrow link.
        """
        situation, delays = phase.situation, self.course.delays_ns
        usual_ns = delays + delays.T + self.course.scenario.consensus.min_block_interval_ns
        obstacles = [o for o in situation.obstacles if unasked or o.cause.section != "resource"]
        trips = RoundTrips(
            situation.weights, situation.quorum, self._timer_ns, usual_ns, obstacles, strain
        )
        if not trips.stops((), leaders):
            return trips
        # A chain that usually commits within a timer shows that the timer is long enough for most.
        is_smooth = 0 < self._recorded.usual_gap_ns < self._timer_ns
        is_timed_out = self.conduct.copies("signed").any() or not self.conduct.is_recorded
        if unasked and is_timed_out and (not is_smooth or (leaders and strain == 1)):
            clause = (
                f"the view timer of {time_text(self._timer_ns)} was too short for views with "
                f"round trips of up to {time_text(int(usual_ns.max()))}"
            )
            obstacles.append(Obstacle(_TIMER, clause, delay_ns=usual_ns))
            return replace(trips, usual_ns=0.0)
        # What is left of the timer must go to the obstacles.
        return replace(trips, usual_ns=np.minimum(usual_ns, self._timer_ns / 2) / strain)

    def _blamed(self) -> list[Blame]:
        """Return the causes of the phases, by the first method that accounts for the stall."""
        lacking = self._without_quorum(self.phases, 1)
        if lacking:
            # The time before the quorum was lost, and after its return, may need its own cause.
            first_ns = min(each.phase.from_ns for each in lacking)
            last_ns = max(each.phase.to_ns for each in lacking)
            recovery_ns = PAUSE_TIMERS * self.course.scenario.consensus.longest_timer_ns
            is_early = first_ns - self.from_ns > PAUSE_TIMERS * self._timer_ns
            is_late = self.to_ns - last_ns > recovery_ns
            rest = [
                phase
                for phase in self.phases
                if (is_early and phase.from_ns < first_ns) or (is_late and phase.to_ns > last_ns)
            ]
            return lacking + self._with_quorum(rest)
        return self._with_quorum(self.phases)

    def _with_quorum(self, phases: Sequence[_Phase]) -> list[Blame]:
        """Return the causes of phases in which a quorum could have signed.

        Without the table `pauses`, nothing shows which leaders failed, or which votes were late.
        """
        if not self.conduct.is_recorded:
            return []
        leaders = self._failed_leaders(phases, 1)
        if self._explains_views(leaders):
            return leaders
        if self._explains_views(apart := self._leaders_apart(phases)):
            return apart
        for strain in _STRAINS:
            if found := self._without_quorum(phases, strain):
                return found + leaders
            if self._explains_views(found := self._failed_leaders(phases, strain)):
                return found
        return []

    def _without_quorum(self, phases: Sequence[_Phase], strain: int) -> list[Blame]:
        """Return the causes that kept every leader from a quorum, the last phase first."""
        found = []
        for phase in reversed(phases):
            for unasked in (False, True):
                trips = self._trips(phase, strain, unasked=unasked)
                if causes := needed(trips.causes, trips.stops):
                    found.append(Blame(phase, trips, causes))
                    break
        # A brief loss of the quorum matters only if the stall began or ends with it.
        least_ns = min(self._timer_ns, (self.to_ns - self.from_ns) // 4)
        lasting = sum(each.phase.length_ns for each in found) >= least_ns
        return [
            each
            for each in found
            if each.phase.length_ns >= least_ns
            or (self._is_final and each.phase.to_ns == self.to_ns)
            or each.phase.from_ns - self.from_ns <= self._timer_ns // 2
            or (lasting and all(other.phase.length_ns < least_ns for other in found))
        ]

    def _failed_leaders(self, phases: Sequence[_Phase], strain: int) -> list[Blame]:
        """Return the causes that kept the leaders of the failed views from a quorum."""
        for unasked in (False, True):
            found = []
            for phase in sorted(phases, key=lambda each: -each.length_ns):
                known = self._leaders if self.conduct.copies("led").any() else None
                trips = self._trips(phase, strain, unasked=unasked, leaders=known)
                short = trips.reach(trips.causes) < trips.quorum - ROUNDING
                able = trips.reach(()) >= trips.quorum - ROUNDING
                leaders = [n for n in self._leaders if short[n] and able[n]]
                if causes := needed(trips.causes, partial(trips.stops, leaders=leaders)):
                    found.append(Blame(phase, trips, causes, leaders))
            if found:
                return found
        return []

    def _leaders_apart(self, phases: Sequence[_Phase]) -> list[Blame]:
        """Return the causes that cut the links between the leaders of the failed views.

        A commit needs leaders in a row on one side, even if each side has a quorum, as with twins.
        """
        found = []
        for phase in sorted(phases, key=lambda each: -each.length_ns):
            links = self.course.links(phase.situation.at_ns)
            between = np.ix_(self._leaders, self._leaders)
            if causes := [cause for cause, each in links.items() if not each.passes[between].all()]:
                trips = self._trips(phase, 1, unasked=False)
                found.append(Blame(phase, trips, causes, self._leaders))
        return found

    def _explains_views(self, blames: Sequence[Blame]) -> bool:
        """Return whether failed leaders account for most views that timed out, and their time."""
        leaders = sorted({node for blame in blames for node in blame.leaders})
        views = self.conduct.value("led", "proposer").sum()
        if not leaders or not views:
            return bool(leaders) and not self._has_halted
        longest_ns = self.course.scenario.consensus.longest_timer_ns
        is_moving = self.to_ns - self.from_ns <= 2 * (views + 1) * longest_ns
        return bool(is_moving and 2 * self.conduct.copies("led")[leaders].sum() >= views)

    @cached_property
    def rise(self) -> QuorumRise | None:
        """How the adaptive quorum had risen before the stall, if it had."""
        epochs = self._recorded.epochs.filter(pl.col("started_ns") <= self.situation.at_ns)
        if epochs.is_empty() or epochs["level"][-1] <= epochs["level"][0]:
            return None
        first, last = (epochs["quorum"] / epochs["total_weight"])[[0, -1]]
        changes = self._recorded.table("levels").filter(pl.col("epoch") <= epochs["epoch"][-1])
        rises = few(changes.filter(pl.col("new_level") > pl.col("old_level"))).sort("time_ns")
        for time_ns, reason in rises.select("time_ns", "reason").tail(1).iter_rows():
            return QuorumRise(first, last, time_ns, reason.removeprefix("up:"))
        return None

    @cached_property
    def raisers(self) -> list[Cause]:
        """The adaptive quorum and the attacks that raised it, if the first quorum was in reach."""
        blame = self.blames[0] if self.blames else None
        if blame is None or blame.leaders or self.rise is None:
            return []
        first, _, risen_ns, reason = self.rise
        if replace(blame.trips, quorum=first).stops(blame.trips.causes):
            return []
        punished = self._recorded.table("evidence").filter(event="punished").select("offender")
        offenders = set(few(punished)["offender"]) if reason == "byzantine" else set()
        spells = self.course.spells_between(0, risen_ns)
        guilty = [s.cause for s in spells if s.kind in _CONVICTED and offenders & set(s.nodes)]
        return [*guilty, RAISED]
