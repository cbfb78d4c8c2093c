"""Draw up the account of a time without a commit: who was absent, and why each view failed."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple, TypeAlias

import numpy as np
import polars as pl

from sim.analysis.diagnosis.account import (
    Absence,
    Account,
    FailedView,
    FailureKind,
    Hindrance,
    Role,
    SlowView,
)
from sim.analysis.diagnosis.course import RunCourse
from sim.analysis.diagnosis.hindrances import (
    absence,
    attacks_by,
    bad_links,
    cuts_of,
    faults_on,
    holding_back,
    late_votes,
    long_queue,
    silence,
)
from sim.analysis.diagnosis.situation import Situation
from sim.analysis.diagnosis.views import ViewKey, leaders_of
from sim.faults.effects import FaultEffect
from sim.scenario.sections import protocols

Period: TypeAlias = tuple[int, int]
_WITH_COLLECTORS = (protocols.Creto, protocols.HotStuffSettings)
"""The protocols in which the next leader collects the votes of a view."""
_WITH_REIGNS = (protocols.PbftSettings, protocols.AlpenglowSettings)
"""The protocols in which a leader goes on after its block is committed, and may then time out."""
_DAGS = (protocols.MysticetiSettings, protocols.BullsharkSettings, protocols.TuskSettings)
_MOST_TIMES = 8
"""A validator's state is looked up at this many changes of the faults within one period."""


class _View(NamedTuple):
    """A row of `views_of`, with its `place` in that table."""

    place: int
    epoch: int
    view: int
    from_ns: int
    to_ns: int
    leader: int | None
    blocks: int | None
    proposed_ns: int | None
    certified_ns: int | None
    committed_ns: int | None
    last_entered_ns: int | None
    timed_out: bool

    @property
    def key(self) -> ViewKey:
        return self.epoch, self.view

    @property
    def next_key(self) -> ViewKey:
        return self.epoch, self.view + 1

    @property
    def is_certified(self) -> bool:
        """Whether its certificate was formed before anybody had left the view."""
        return self.certified_ns is not None and self.certified_ns <= self.to_ns


def account_of(
    course: RunCourse,
    period: Period,
    parts: Mapping[Period, Situation],
    situation_at: Callable[[int], Situation],
) -> Account:
    """Return the account of a period. `parts` divides it where the faults and attacks change."""
    lost = {each: part for each, part in sorted(parts.items()) if part.lacks_quorum}
    without_quorum = _join_adjacent(list(lost))
    has_views = _has_views(course)
    views = _ViewFailures(course, period, without_quorum, situation_at)
    failed = {each.place: views.explain_view(each) for each in views.failed if has_views}
    places = [place for place, each in failed.items() if each.failure != FailureKind.NO_QUORUM]
    return Account(
        *period,
        is_final=period[1] >= course.recorded.end_ns,
        without_quorum=tuple(without_quorum),
        absences=tuple(_absences(list((lost or parts).values()))),
        has_views=has_views,
        views=tuple(failed.values()),
        in_a_row=all(later == earlier + 1 for earlier, later in pairwise(places)),
        has_rounds=isinstance(course.scenario.protocol, _DAGS),
        slow_view=_slow_view(course, period),
        entered_views=course.views.filter(pl.col("from_ns").is_between(*period)).height,
    )


def _slow_view(course: RunCourse, period: Period) -> SlowView | None:
    """Return the slowest view of a period that did not time out, if it outlasted a first timer."""
    waited = pl.col("certified_ns") - pl.col("proposed_ns")
    is_inside = (pl.col("proposed_ns") >= period[0]) & (pl.col("certified_ns") <= period[1])
    is_slow = ~pl.col("timed_out") & (waited > course.recorded.timer_ns)
    slow = course.views.filter(is_inside, is_slow, blocks=1).sort(waited)
    if slow.is_empty():
        return None
    epoch, view, waited_ns = slow.select("epoch", "view", waited).row(-1)
    block = course.recorded.table("blocks").filter(epoch=epoch, view=view)
    return SlowView(waited_ns, block.select(pl.max("payload_bytes")).collect().item())


def _has_views(course: RunCourse) -> bool:
    """Return whether the replicate has views. In PBFT, its first view has no row."""
    has_rows = course.views["entered"].is_not_null().any()
    is_pbft = isinstance(course.scenario.protocol, protocols.PbftSettings)
    return has_rows or is_pbft


def _join_adjacent(periods: Sequence[Period]) -> list[Period]:
    """Join the periods of an ordered list that follow each other without a gap."""
    found: list[Period] = []
    for start_ns, end_ns in periods:
        if found and found[-1][1] == start_ns:
            start_ns = found.pop()[0]
        found.append((start_ns, end_ns))
    return found


def _absences(parts: Sequence[Situation]) -> list[Absence]:
    """Return who could not vote at some times, the heaviest group first."""
    shares: dict[Hindrance, dict[int, float]] = {}
    for part in parts:
        for node, found in _hindered_voters(part):
            shares.setdefault(found, {})[node] = float(part.weights[node])
    groups = (Absence(*why, tuple(sorted(who)), sum(who.values())) for why, who in shares.items())
    return sorted(groups, key=lambda each: -each.share)


def _hindered_voters(part: Situation) -> Iterator[tuple[int, Hindrance]]:
    """Yield the members that could not vote and, if a quorum could, those that were slow."""
    is_missing = (part.down | part.silent | part.is_cut_off) & (part.weights > 0)
    for node in np.flatnonzero(is_missing).tolist():
        if found := absence(part, node) or silence(part, node):
            yield node, found
    wait = None if part.lacks_quorum else part.longest_wait()
    for node in () if wait is None else wait[1].nodes:
        if not is_missing[node] and (found := late_votes(part, node) or long_queue(part, node)):
            yield node, found


class _ViewFailures:
    """The views of a time without a commit. `failed` lists those that need an explanation."""

    def __init__(
        self,
        course: RunCourse,
        period: Period,
        without_quorum: Sequence[Period],
        situation_at: Callable[[int], Situation],
    ) -> None:
        self._course = course
        self._from_ns, self._to_ns = period
        self._without_quorum = without_quorum
        self._situation_at = situation_at
        self._changes_ns = course.changes_ns()
        self._protocol = course.scenario.protocol
        self._consensus = course.scenario.consensus
        self._half_timer_ns = course.recorded.timer_ns // 2
        self._allowed_ns = self._consensus.min_block_interval_ns + self._half_timer_ns
        """A leader may take this long to propose, since it has to keep the block interval."""
        overlaps = (pl.col("to_ns") >= self._from_ns) & (pl.col("from_ns") <= self._to_ns)
        rows = course.views.with_row_index("place").filter(overlaps).select(_View._fields)
        self._views = {view.key: view for view in map(_View._make, rows.iter_rows())}
        self.failed = list(filter(self._has_failed, self._views.values()))
        wanted = {key for each in self.failed for key in (each.key, each.next_key)}
        self._scheduled = leaders_of(course.recorded, course.views, wanted)
        self._proposals = rows.select("leader", "proposed_ns")

    def _has_failed(self, view: _View) -> bool:
        """Return whether a view timed out in this period, or was overdue when the run ended."""
        if view.timed_out:
            # A certificate that ends this pause leaves any timeout of its view to the next one.
            return view.to_ns < self._to_ns if view.is_certified else view.to_ns <= self._to_ns
        is_last = view.to_ns >= self._course.recorded.end_ns == self._to_ns
        is_overdue = view.to_ns - view.from_ns > self._course.scenario.longest_timer_ns
        # A user's protocol may pace its views in any way, so its last one may not be overdue.
        return is_last and is_overdue and not isinstance(self._protocol, protocols.OwnProtocol)

    def explain_view(self, view: _View) -> FailedView:
        """Return a failed view with the first thing that the tables show to have hindered it."""
        place = (*view.key, view.from_ns, view.to_ns)
        if any(start < view.to_ns and view.from_ns < end for start, end in self._without_quorum):
            return FailedView(*place, FailureKind.NO_QUORUM)
        if self._is_cut_short(view):
            attacks = tuple(self._at(view.from_ns).early_timeouts)
            return FailedView(*place, FailureKind.CUT_SHORT, attacks)
        leader = self._leader_of(view.key, view.to_ns)
        if leader is None or isinstance(self._protocol, _DAGS):
            return FailedView(*place, FailureKind.UNKNOWN)
        if view.is_certified and (following := self._views.get(view.next_key)) is not None:
            # Most validators stay in a view until the next block brings them its certificate.
            place = (*view.key, view.from_ns, following.proposed_ns or view.to_ns)
        for role, validator, found in self._hindrances(view, leader):
            if found is not None:
                return FailedView(*place, *found, validator, role)
        lacks_votes = self._proposed_ns(view) is not None and not view.is_certified
        return FailedView(*place, FailureKind.FEW_VOTES if lacks_votes else FailureKind.UNKNOWN)

    def _is_cut_short(self, view: _View) -> bool:
        """Return whether a view timed out long before its timer was due.

        In the main protocol, a view without a certificate ends only when a quorum has timed out.
        A certificate travels with the next block, so a certified view fails with the next one.
        """
        deciding = self._views.get(view.next_key) if view.is_certified else view
        if deciding is None or not isinstance(self._protocol, protocols.Creto):
            return False
        is_brief = deciding.to_ns - view.from_ns < self._half_timer_ns
        return is_brief and deciding.timed_out and not deciding.is_certified

    def _hindrances(self, view: _View, leader: int) -> Iterator[tuple[Role, int, Hindrance | None]]:
        """Yield (role, validator, hindrance or None) for a failed view, fatal causes first."""
        yield "leader", leader, self._without_timely_block(view, leader)
        proposed_ns = self._proposed_ns(view)
        if proposed_ns is None:
            return
        votes_ns = (proposed_ns, proposed_ns + self._half_timer_ns)
        collector = None
        if isinstance(self._protocol, _WITH_COLLECTORS):
            collector = self._leader_of(view.next_key, view.to_ns)
        if collector is not None and view.is_certified:
            # The certificate travels with the next block, so the others have waited for that.
            if (following := self._views.get(view.next_key)) is not None:
                yield "vote collector", collector, self._without_timely_block(following, collector)
                yield "vote collector", collector, self._unheard(following, collector)
            return
        yield "leader", leader, self._absence(leader, view.from_ns, proposed_ns)
        if collector is not None:
            yield "vote collector", collector, self._absence(collector, *votes_ns)
        yield "leader", leader, self._unheard(view, leader)
        if collector is not None:
            part = self._at(proposed_ns)
            links = bad_links(part, collector, self._half_timer_ns, outgoing=False)
            yield "vote collector", collector, links or long_queue(part, collector)
            following = self._views.get(view.next_key)
            if following is not None and not following.blocks and attacks_by(part, collector):
                mute = Hindrance(FailureKind.NO_PROPOSAL, attacks_by(part, collector))
                yield "vote collector", collector, mute

    def _leader_of(self, key: ViewKey, at_ns: int) -> int | None:
        """Return who led a view that was awaited at a time; None if the tables cannot tell."""
        if key in self._views and self._views[key].leader is not None:
            return self._views[key].leader
        scheduled = self._scheduled.get(key)
        is_exact = self._consensus.leader_seed == "hash_chain"
        if scheduled is None or is_exact or self._consensus.leader_reputation is None:
            return scheduled
        # It may have been replaced, so it counts only if the others are known to have awaited it.
        times = (at_ns - 1, at_ns - self._half_timer_ns)
        is_awaited = any(self._at(each).activity.copies("led")[scheduled] for each in times)
        return scheduled if is_awaited else None

    def _proposed_ns(self, view: _View) -> int | None:
        """Return when the block was proposed for which the others waited; None if it never was."""
        is_done = view.committed_ns is not None and view.committed_ns <= self._from_ns
        return None if is_done and isinstance(self._protocol, _WITH_REIGNS) else view.proposed_ns

    def _without_timely_block(self, view: _View, leader: int) -> Hindrance | None:
        """Return why a leader proposed late or not at all; None if it proposed in time."""
        proposed_ns = self._proposed_ns(view)
        late_ns = max(self._allowed_ns, (view.to_ns - view.from_ns) // 2)
        if proposed_ns is not None and proposed_ns - view.from_ns < late_ns:
            return None
        due_ns = view.from_ns + self._allowed_ns
        if absent := self._absence(leader, view.from_ns, min(due_ns, view.to_ns)):
            return absent
        part = self._at(min(due_ns, view.to_ns - 1))
        if proposed_ns is None and self._course.branch_of(leader, view.from_ns):
            return Hindrance(FailureKind.OTHER_BRANCH, cuts_of(part, leader))
        if part.activity.value("waited", "held proposal")[leader] >= self._half_timer_ns:
            return Hindrance(FailureKind.LATE, holding_back(part, leader))
        if found := long_queue(part, leader):
            return found
        if proposed_ns is None and (found := silence(part, leader)):
            is_mute = found.failure == FailureKind.SILENT
            return found if is_mute else found._replace(failure=FailureKind.NO_PROPOSAL)
        if found := self._return(leader, view.from_ns):
            return found
        if proposed_ns is not None and self._has_just_entered(view, leader, proposed_ns):
            return Hindrance(FailureKind.BEHIND, cuts_of(part, leader))
        # A leader paces its blocks by its own clock, and no table records that wait.
        clocks = faults_on(part, leader, FaultEffect.WRONG_CLOCK)
        if proposed_ns is not None:
            is_measured = part.activity.is_recorded
            others = () if is_measured else holding_back(part, leader)
            return Hindrance(FailureKind.LATE, (*clocks, *others))
        # A baseline's leader may propose an earlier block again, which gets no second row.
        may_repeat = not isinstance(self._protocol, _WITH_COLLECTORS)
        if may_repeat and (
            part.activity.copies("proposed")[leader] or not part.activity.is_recorded
        ):
            return None
        return Hindrance(FailureKind.NO_PROPOSAL, (*clocks, *holding_back(part, leader)))

    def _has_just_entered(self, view: _View, leader: int, proposed_ns: int) -> bool:
        """Return whether the table `views` shows that a leader proposed soon after its entry."""
        is_recent = pl.col("time_ns").is_between(proposed_ns - self._allowed_ns, proposed_ns)
        entries = self._course.recorded.table("views")
        own = entries.filter(is_recent, node=leader, epoch=view.epoch, view=view.view)
        return not own.head(1).collect().is_empty()

    def _unheard(self, view: _View, leader: int) -> Hindrance | None:
        """Return why a block that was proposed in time did not reach a quorum."""
        proposed_ns = view.proposed_ns or view.from_ns
        part = self._at(proposed_ns)
        if (view.blocks or 0) > 1:
            return Hindrance(FailureKind.RIVAL_BLOCKS, attacks_by(part, leader))
        if attacks_by(part, leader) and self._has_left_peers_out(part, leader):
            return Hindrance(FailureKind.HEARD_BY_FEW, attacks_by(part, leader))
        return (
            self._absence(leader, proposed_ns, proposed_ns + self._half_timer_ns)
            or bad_links(part, leader, self._half_timer_ns, outgoing=True)
            or long_queue(part, leader)
            or self._heard_late(view, part, leader)
        )

    def _heard_late(self, view: _View, part: Situation, leader: int) -> Hindrance | None:
        """Return the attacks of a leader whose block went to too few before the pause began.

        A pause usually begins with the commit that this very block brings, so its copies are not
        counted. But whoever it missed enters its view late, and the leader goes on sending less.
        """
        proposed_ns = view.proposed_ns or view.from_ns
        if proposed_ns > part.activity.from_ns or view.last_entered_ns is None:
            return None
        has_stragglers = view.last_entered_ns - proposed_ns >= self._half_timer_ns
        attacks = self._course.controlling("proposals", attacks_by(part, leader))
        periods = (each for each in part.periods_on(leader) if each.cause in attacks)
        if has_stragglers and any(leader in part.sent_too_few(each) for each in periods):
            return Hindrance(FailureKind.HEARD_BY_FEW, tuple(attacks))
        return None

    def _has_left_peers_out(self, part: Situation, leader: int) -> bool:
        """Return whether a leader sent fewer copies of its blocks than there are other members."""
        activity = part.activity
        inside = pl.col("proposed_ns").is_between(activity.from_ns, activity.to_ns, closed="none")
        blocks = self._proposals.filter(inside, leader=leader).height
        others = np.count_nonzero(part.weights) - 1
        return bool(0 < activity.copies("proposed")[leader] < max(1, blocks) * others)

    def _return(self, node: int, at_ns: int) -> Hindrance | None:
        """Return the absence from which a validator has come back shortly before a time."""
        changes = self._change_times_ns(at_ns - recovery_ns(self._course), at_ns + 1)
        for time_ns in reversed(changes[-_MOST_TIMES:]):
            if found := absence(self._situation_at(max(0, time_ns - 1)), node):
                return Hindrance(FailureKind.RETURNING, found.causes)
        return None

    def _absence(self, node: int, from_ns: int, to_ns: int) -> Hindrance | None:
        """Return the first absence of a validator in a period."""
        times = [from_ns, *self._change_times_ns(from_ns, to_ns)[:_MOST_TIMES]]
        return next(filter(None, (absence(self._at(each), node) for each in times)), None)

    def _change_times_ns(self, from_ns: int, to_ns: int) -> list[int]:
        changes = self._changes_ns
        return list(changes[(from_ns < changes) & (changes < to_ns)].tolist())

    def _at(self, time_ns: int) -> Situation:
        """Return the situation at a time, or at the nearest one without a commit."""
        return self._situation_at(min(max(time_ns, self._from_ns), self._to_ns - 1))


def recovery_ns(course: RunCourse) -> int:
    """Return for how long a fault that has ended may still keep validators behind.

    A validator learns of a later view when the others time out, within the longest timer.
    """
    return course.scenario.longest_timer_ns
