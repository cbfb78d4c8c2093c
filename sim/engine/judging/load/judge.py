"""Judge from the tables of one run whether it carries its load.

Commands differ only in the period and the margin that they pass, and in whether they can repeat a
run that is too short to tell.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property, partial

from sim.engine.judging.limits import ResourceLimits
from sim.engine.judging.load.bursts import last_third, other_bursts, overspent, refilling
from sim.engine.judging.load.caches import are_cold, is_busy_directory, warming_levels
from sim.engine.judging.load.course import BacklogCourse
from sim.engine.judging.load.judgement import CACHE_TTL, LoadFinding, LoadJudgement, worst_of
from sim.engine.judging.load.requests import LostRequests, out_of_reach
from sim.engine.judging.load.service_levels import missed_levels
from sim.engine.judging.load.stale import stale_reasons
from sim.engine.judging.load.trend import (
    FEW_WAITING,
    GROWTH,
    LIGHT_LOAD,
    QUEUE_GROWTH,
    ROOMY,
    growth,
)
from sim.engine.judging.utilisation import (
    MEMPOOL,
    NEVER_IDLE_PPM,
    ClassLoad,
    longest_usual_gap_ns,
    never_idle,
)
from sim.engine.stations.servers import LEADER
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import NotRecorded, Run
from sim.record.metrics.outcomes import Outcomes, RequestCounts, has_attack_traffic
from sim.record.metrics.unfinished import CommitWaits, commit_waits
from sim.scenario.demand import closed_loop_kinds
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import Check
from sim.world.agents.kinds import GROUPS

LEAST_MARGIN = 0.01
"""A resource with less idle time than this hides how much more is asked of it."""
LONG_S = 60
"""In a period of this length, the estimate of a trend decides without its confidence interval."""
_FULL_S = 15
"""A resource that is full for this long is not full by chance, however much a backlog varies."""
_STUCK_S = 2
"""A request counts as stuck at most this much later than those behind it were served."""
_NEAR_TIMEOUT = 0.5
"""If a view takes this share of its timer in a short run, a longer run may see one time out."""
_OF_COLD_CACHES = ("backlog", "failures", "queue", "full")
"""The findings that a directory can cause while it fills the caches."""


def judge_load(
    limits: ResourceLimits, *, margin: float = LEAST_MARGIN, checks: Sequence[Check] = ()
) -> LoadJudgement:
    """Judge the period of some `limits`, which lasts until the end of their run.

    `margin` is the share of each resource that must stay idle. The service levels among `checks`
    are measured in the period.
    """
    return _LoadJudge(limits, margin).judgement(checks)


def judge_if_readable(limits: ResourceLimits) -> LoadJudgement:
    """Judge like `judge_load`, but judge only the machines if a table was not recorded."""
    try:
        return judge_load(limits)
    except NotRecorded:
        doubt = LoadFinding("short", to_ns=limits.account.ended_ns)
        return LoadJudgement(tuple(overloaded_machines(limits)), (doubt,))


def judge_study(run: Run, scenario: Scenario, checks: Sequence[Check] = ()) -> LoadJudgement:
    """Return the gravest judgement of a stored study's replicates, each after its warm-up."""
    stored = filter(None, (run.stored_result(*place) for place in run.replicates()))
    results = (each.result for each in stored if each.result.state == "complete")
    points = scenario.points()
    limits = (ResourceLimits.of(run, points[each.point].scenario, each) for each in results)
    return worst_of([judge_load(each, checks=checks) for each in limits] or [LoadJudgement()])


def is_full(load: ClassLoad, margin: float = LEAST_MARGIN) -> bool:
    """Return whether a resource whose work grows with the load has less idle time than a margin.

    A mempool counts as full in every second with a refusal, so its refusals decide instead.
    """
    return load.follows_load and load.lane != MEMPOOL and load.sustained_ppm >= PPM * (1 - margin)


def overloaded_machines(limits: ResourceLimits) -> Iterator[LoadFinding]:
    """Yield the longest overload, if there is one."""
    if longest := limits.longest_overload:
        yield LoadFinding(
            "machine",
            detail=limits.overload_text(longest),
            from_ns=longest.from_ns,
            to_ns=longest.to_ns,
            is_too_good=limits.is_too_good,
        )


class _LoadJudge:
    """Collects the findings and the doubts about one period."""

    def __init__(self, limits: ResourceLimits, margin: float) -> None:
        self._limits = limits
        self._margin = margin
        self._account = account = limits.account
        self._first = account.first if limits.first is None else limits.first
        self._seconds = account.ended_ns // SECOND_NS
        self._middle_ns = (self._first * SECOND_NS + account.ended_ns) // 2
        self._is_long = self._seconds - self._first >= LONG_S
        self._closed = closed_loop_kinds(account.scenario)
        self._findings: list[LoadFinding] = []
        self._doubts: list[LoadFinding] = []
        self._draining: list[str] = []
        """The groups of requests whose backlog is still shrinking when the period ends."""
        scenario = account.scenario
        self._is_disturbed = bool(scenario.faults or scenario.adversaries or scenario.network.rules)
        agents = scenario.agents
        delay_ns = 0 if agents is None else agents.store.release_delay_ns
        outcomes = partial(Outcomes, end_ns=account.ended_ns, release_delay_ns=delay_ns)
        try:
            self._is_flooded = has_attack_traffic(account.tables)
            self._outcomes = outcomes(account.tables, honest=True)
        except NotRecorded:
            self._is_flooded = True
            self._outcomes = outcomes(account.tables)

    def judgement(self, checks: Sequence[Check]) -> LoadJudgement:
        """Look at the requests, the resources and the expectations."""
        refusals = []
        has_open_loop = not self._closed
        for group, kinds in GROUPS.items():
            requests = self._outcomes.of(*kinds)
            if not requests.count("offered"):
                continue
            lost = LostRequests(self._account, group, requests)
            self._judge_losses(lost)
            refusals += lost.many_refusals()
            # The agents of a closed loop wait for their answers, which bounds its backlog.
            if any(self._outcomes.of(k).count("offered") for k in kinds if k not in self._closed):
                has_open_loop = True
                self._judge_backlog(group, requests)
        self._findings.sort(key=lambda each: -each.share)
        self._findings[:0] = overloaded_machines(self._limits)
        if has_open_loop:
            self._findings += self._growing_queues()
        self._judge_full_resources()
        if has_open_loop:
            self._doubt_timeouts()
        self._doubt_cold_caches()
        self._doubts += other_bursts(self._account, self._first)
        self._judge_levels(checks)
        self._doubts.sort(key=lambda each: each.reason == "short")
        found = tuple(self._findings), tuple(self._doubts)
        waiting = (e.requests for e in (*self._findings, *self._doubts) if e.reason == "backlog")
        limits = next(map(self._limits.on_path_of, waiting), self._limits)
        return LoadJudgement(*found, limits.limit, tuple(refusals))

    def _judge_losses(self, lost: LostRequests) -> None:
        """Count requests that are refused or fail in the period's last two thirds, to its end."""
        length = self._seconds - self._first
        middle = self._first + length // 3
        late = last_third(self._account, self._first)
        if not lost.are_many(late, self._seconds):
            return
        finding = lost.finding(late, self._seconds)
        stale = stale_reasons(self._account, self._outcomes, late)
        if lost.are_few_without(stale, late, self._seconds):
            self._doubts.append(replace(finding, reason="stale", setting=CACHE_TTL))
            return
        reaches_the_end = lost.share(self._first + 5 * length // 6, self._seconds) > 0
        is_lasting = reaches_the_end and (middle == late or lost.are_many(middle, late))
        (self._findings if is_lasting else self._doubts).append(finding)

    def _judge_backlog(self, group: str, requests: RequestCounts) -> None:
        """Add a finding if the group's backlog grows, or a doubt if the run cannot decide that."""
        limits = self._limits.on_path_of(group)
        # The leader's resources take turns.
        loads = (each for each in limits.loads if each.lane != LEADER)
        busiest = max((each.sustained_ppm for each in loads), default=0) / PPM
        from_ns = self._first * SECOND_NS
        found = LoadFinding("backlog", group, from_ns=from_ns, to_ns=self._account.ended_ns)
        is_free = limits.limit is None
        short = replace(found, reason="short", is_at_limit=not is_free)
        share = self._growth(group, requests, busiest)
        since_ns = self._steep_since_ns(requests, limits)
        is_stuck = group == "transactions" and self._keep_getting_stuck(requests)
        if share == 0 and since_ns is None and busiest < ROOMY and not is_stuck:
            return
        waits = self._commit_waits if group == "transactions" else None
        course = BacklogCourse(requests, self._first, waits)
        if self._is_disturbed and course.has_receded and (course.is_shrinking or not is_stuck):
            self._draining += [group] if course.is_shrinking else []
            return
        if since_ns is not None:
            share = share or self._late_growth(requests)
            found = replace(found, from_ns=since_ns, is_steep=True)
        elif is_stuck and not share and (not self._is_long or self._are_left_behind(requests)):
            share = requests.stuck.total() / requests.count("offered")
        elif not share:
            is_steep = requests.behind_since_ns is not None
            self._doubts += [replace(short, is_steep=is_steep)] if share is None else []
            return
        found = replace(found, share=share)
        if (is_free or self._is_disturbed) and course.is_within_a_pause and not is_stuck:
            left = replace(found, detail="a pause left a backlog that is not yet seen to drain")
            self._doubts.append(short if is_free and course.was_cleared else left)
        elif is_free and course.has_cleared_as_much and not (self._is_disturbed or is_stuck):
            # A few distant leaders in a row raise a backlog as steeply as an overload does.
            self._doubts.append(short)
        elif found.is_steep or self._is_long or busiest >= LIGHT_LOAD:
            self._findings.append(found)
        else:
            # With room everywhere, a backlog also rises until the first requests are served.
            (self._findings if self._are_left_behind(requests) else self._doubts).append(found)

    def _keep_getting_stuck(self, requests: RequestCounts) -> bool:
        """Return whether newer requests keep overtaking many stuck ones, as at a failed gateway.

        The pauses of a chain can hide that in the backlog's trend.
        """
        period_ns = self._account.ended_ns - self._first * SECOND_NS
        stuck = {age_ns: n for age_ns, n in requests.stuck.items() if age_ns <= period_ns}
        if sum(stuck.values()) <= max(FEW_WAITING, GROWTH * requests.count("offered")):
            return False
        is_recent = min(stuck) <= (requests.backlog_ages_s[-1] + _STUCK_S + 1) * SECOND_NS
        return is_recent and max(stuck) - min(stuck) >= _STUCK_S * SECOND_NS // 2

    @cached_property
    def _commit_waits(self) -> CommitWaits:
        return commit_waits(self._account.tables)

    def _are_left_behind(self, requests: RequestCounts) -> bool:
        """Return whether many requests are overdue and have waited for half of the period."""
        half_ns = (self._seconds - self._first) * SECOND_NS // 2
        overdue = requests.older_than(max(half_ns, self._account.scenario.deadline_ns))
        has_served = bool(requests.entered["served"].any())
        return has_served and overdue > max(FEW_WAITING, GROWTH * requests.count("offered"))

    def _growth(self, group: str, requests: RequestCounts, busiest: float) -> float | None:
        """Return the share of a group's requests that adds to its backlog; None if unclear."""
        offered = requests.count("offered")
        if not requests.backlog:
            return 0
        trend = partial(
            growth,
            offered,
            calm=busiest < LIGHT_LOAD,
            has_room=busiest < ROOMY,
            tolerance=GROWTH + out_of_reach(self._account.scenario, group),
            first=self._first,
            is_long=self._is_long,
        )
        if (share := trend(requests.backlog)) == 0:
            return 0
        # A backlog also grows with a rising load that is served, but its age does not.
        per_s = offered / len(requests.backlog)
        aged = [round(age_s * per_s) for age_s in requests.backlog_ages_s]
        return 0 if trend(aged) == 0 else share

    def _steep_since_ns(self, requests: RequestCounts, limits: ResourceLimits) -> int | None:
        """Return when a backlog began that grows steeply throughout the run's second half.

        This needs no trend, so it also finds an overload that begins late, or in a short run.
        """
        if self._first > self._seconds // 2 or requests.behind_since_ns is None:
            return None
        if requests.overloaded_since_ns is not None:
            return requests.overloaded_since_ns
        # For a few seconds, a backlog also grows at the start of a run, or by chance.
        limit = limits.limit
        is_real = limit is not None and limit.sustained_ppm >= NEVER_IDLE_PPM
        return requests.behind_since_ns if is_real else None

    def _late_growth(self, requests: RequestCounts) -> float:
        """Return the backlog's growth in the second half, as a share of the requests offered."""
        late = slice(self._seconds // 2, self._seconds)
        offered = int(requests.offered[late].sum())
        return float(requests.entered["waiting"][late].sum() / max(1, offered))

    def _growing_queues(self) -> Iterator[LoadFinding]:
        """Yield the stations whose waits grow. One among many holds back too little traffic."""
        for station, waits_ms in never_idle(self._account, self._limits.loads):
            # A wait is a backlog in units of time. A station does 1,000 ms of work per second.
            work_ms = 1_000 * len(waits_ms)
            share = growth(work_ms, waits_ms, calm=False, tolerance=QUEUE_GROWTH, first=self._first)
            if share:
                yield LoadFinding("queue", share=share, detail=station)

    def _judge_full_resources(self) -> None:
        """Add a finding or a doubt if a resource lacks headroom, however slowly its queue grows.

        A closed loop or a flood may keep a resource busy while the honest users are served. That
        is known only once the token buckets have spent what they started with.
        """
        if self._closed or self._is_flooded:
            self._doubts += overspent(self._account, self._first)
            return
        if full := next(iter(self._full), None):
            # In a run that is too short for a trend, the busiest of many may be full by chance.
            has_lasted = self._seconds - self._first >= _FULL_S
            is_sure = has_lasted or not self._doubts
            finding = LoadFinding("full", detail=f"the {full.description}")
            (self._findings if is_sure else self._doubts).append(finding)

    @cached_property
    def _full(self) -> list[ClassLoad]:
        """The resources without the margin, the busiest first."""
        full = [load for load in self._limits.loads if is_full(load, self._margin)]
        # What works off a backlog is busy until that has drained.
        full = [load for load in full if not any(map(load.carries, self._draining))]
        paid = refilling(self._account, self._first) if full else set()
        return [load for load in full if load.station not in paid]

    def _doubt_timeouts(self) -> None:
        """Add a doubt if busy consensus brings a view of an undisturbed chain near its timeout.

        What piles up in one stall is more work for the next views, so the network can tip into an
        overload after many seconds with a flat backlog. Only a long period can rule that out.
        """
        if self._is_long or self._is_disturbed:
            return
        loads = (e for e in self._limits.loads if e.lane == "consensus" and e.has_series)
        busy = next((each for each in loads if each.sustained_ppm >= LIGHT_LOAD * PPM), None)
        if busy is None or not self._outcomes.of(*GROUPS["transactions"]).count("offered"):
            return
        gaps_ns = self._commit_waits.lengths_ns(self._first * SECOND_NS)
        scenario = self._account.scenario
        if gaps_ns and gaps_ns[-1] > longest_usual_gap_ns(scenario, gaps_ns, _NEAR_TIMEOUT):
            detail = f"views may time out without any fault because the {busy.located} is busy"
            self._doubts.append(LoadFinding("backlog", "transactions", detail=detail))

    def _doubt_cold_caches(self) -> None:
        """Turn findings into doubts if they may pass once the gateways' caches have filled."""
        signs = [each for each in self._findings if each.reason in _OF_COLD_CACHES]
        if not signs:
            return
        is_busy = any(map(is_busy_directory, self._limits.loads))
        is_alone = all(map(is_busy_directory, self._full))
        if is_busy and is_alone and are_cold(self._account, self._middle_ns):
            self._findings = [each for each in self._findings if each not in signs]
            self._doubts[:0] = signs

    def _judge_levels(self, checks: Sequence[Check]) -> None:
        """Measure the service levels. Those that cold caches may spoil skip the first half."""
        account = self._account
        warming = warming_levels(self._limits, checks, self._first)
        others = [each for each in checks if each not in warming]
        for each in missed_levels(account, self._first, others):
            self._add_level(each, is_certain=True)
        for each in missed_levels(account, self._middle_ns // SECOND_NS, warming):
            self._add_level(each, is_certain=not are_cold(account, self._middle_ns))

    def _add_level(self, found: LoadFinding, *, is_certain: bool) -> None:
        is_missed = is_certain and found.reason != "undecided"
        (self._findings if is_missed else self._doubts).append(found)
