"""Find in a run when the disturbance of a lasting loss is over, and what it has cost.

What comes afterwards is the service that the remaining network gives for as long as the loss lasts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
import polars as pl

from sim.engine.judging.checks import load_check, service_checks
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.requests import HELD, REGISTERED
from sim.engine.judging.service_levels import missed_levels
from sim.engine.judging.utilisation import NEVER_IDLE_PPM
from sim.engine.judging.window import RunWindow
from sim.monitor.verdict import NOT_TESTED, VerdictLine
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.availability import LEFT_BEHIND
from sim.record.metrics.histogram import bucket_edges
from sim.record.metrics.outcomes import Outcomes, few, known_rows
from sim.record.metrics.service import TOLERATED, recorded_service
from sim.record.metrics.unfinished import commit_waits
from sim.scenario.sections.checks import Check
from sim.scenario.sections.service import LOAD
from sim.settings.quantities import DURATION
from sim.world.agents.kinds import GROUPS
from sim.world.agents.settings import Agents
from sim.world.chance import I64

LONG_S = 60
"""A period of this length tells the pauses of a chain from a growing backlog."""
_FEW_LOST = 2
_FEW_WAITING = 10
"""Up to this many lost or waiting requests count as noise."""
_SHORTEST_S = 6
"""The service afterwards is judged over at least so many seconds, and the run's last quarter."""
_FIRST_TURNS = 10
"""Within so many views for each validator, nearly every lost leader has had its first turn. Leader
reputation keeps one that has failed away for longer, so no failure has recurred by then."""
_USUAL_SPREAD = 0.25
"""Retries and failures are at their lasting level while they are at most this share above it."""
_NEGLIGIBLE = 0.0005
"""Retries or failures of this share of the requests move no percentile that is in common use."""
_PARTS = 4
"""A lasting lack of service shows in each of so many parts of a run's second half. The pauses of a
chain whose lost leaders keep their turns come at random, and rarely reach into all of them."""
_DRAINED_S = 0.1
"""A backlog has drained once it exceeds its lasting level by only so many seconds of requests."""


class UnmetCheck(NamedTuple):
    """A line that does not pass, with the key that bears on it, or the expectation behind it."""

    line: VerdictLine
    setting: str = ""
    stated: Check | None = None
    is_late: bool = False
    """Whether it is a service level that only late requests miss."""

    def __str__(self) -> str:
        return f"{self.line.expectation}: {self.line.found}"


@dataclass(frozen=True, slots=True)
class Aftermath:
    """The checks of a run from the second `first` on, and the damage before that second."""

    first: int
    has_settled: bool
    """If False, the disturbance outlasted the run, and `first` begins the run's last part."""
    unmet: tuple[UnmetCheck, ...]
    """The checks and the stated service levels that do not pass afterwards, the worst first."""
    lost_requests: int
    """The honest requests that failed or were refused at a limit during the disturbance."""
    retried_share: float
    """The retries per request afterwards."""
    failed_share: float
    """The share of the requests that failed afterwards."""
    unserved_share: float
    """The share of the worst region's requests that were not served after the disturbance.

    It is 0 if that share is tolerated, both from `first` on and in the run's last part. Late
    requests count too, although their load is carried.
    """
    is_unserved_throughout: bool
    """Whether that was so in every part of the run's second half, and not just now and then."""
    may_improve: bool
    """Whether a longer run may pass the checks that this one does not."""


def after_loss(account: MachineAccount, loss_ns: int, checks: Sequence[Check]) -> Aftermath:
    """Judge the service after a loss at `loss_ns`, apart from the disturbance that it causes."""
    seconds = account.ended_ns // SECOND_NS
    latest = max(0, seconds - max(_SHORTEST_S, seconds // 4))
    outcomes = Outcomes(account.tables, honest=True, end_ns=account.ended_ns)
    requests = outcomes.of(*(kind for kinds in GROUPS.values() for kind in kinds))
    offered = requests.offered[:seconds]
    lost = (requests.entered["failed"] + requests.over_a_limit)[:seconds]
    retries = _agent_retries_by_second(account, seconds)
    chain_ns = _chain_ns(account, loss_ns, latest)
    repaired = -(-max(chain_ns, _agents_ns(account, loss_ns)) // SECOND_NS)
    first = repaired
    if repaired <= latest:
        ends = [_end_of_excess(each, offered, repaired, latest) for each in (retries, lost)]
        for kinds in GROUPS.values():
            group = outcomes.of(*kinds)
            ends.append(_end_of_backlog(group.backlog, group.offered, repaired, latest))
            held_up = _held_up(account, kinds, repaired, seconds)
            ends.append(_end_of_excess(held_up, group.offered[:seconds], repaired, latest))
        first = max(ends)
    has_settled = first <= latest
    first = min(first, latest)
    window = RunWindow(account, {}, first)
    unmet = sorted(_unmet(window, checks), key=lambda each: each.line.outcome != "missed")
    # Nothing that fades with time helps a resource that is full, and falls further behind.
    lacks_capacity = window.busiest[0] * PPM >= NEVER_IDLE_PPM and 1 in window.trends.values()
    if not has_settled and not lacks_capacity:
        found = f"the service had not settled after {DURATION.format(account.ended_ns)}"
        unmet = [UnmetCheck(VerdictLine(LOAD, NOT_TESTED, found))]
    later = max(1, int(offered[first:].sum()))
    retried_share = float(retries[first:].sum() / later)
    failed_share = float(lost[first:].sum() / later)
    return Aftermath(
        first=first,
        has_settled=has_settled,
        unmet=tuple(unmet),
        lost_requests=int(lost[loss_ns // SECOND_NS : first].sum()),
        retried_share=retried_share,
        failed_share=failed_share,
        unserved_share=_unserved_share(account, first, latest),
        is_unserved_throughout=_is_unserved_throughout(account),
        may_improve=bool(unmet) and not lacks_capacity,
    )


def _unmet(window: RunWindow, stated: Sequence[Check]) -> Iterator[UnmetCheck]:
    """Yield what does not pass in a window. A level that it meets with few requests passes.

    A scenario's waivers are about its own faults, and slow state does not depend on the loss.
    """
    for each in (load_check(window, is_last=True), *service_checks(window, 0, is_last=True)):
        if (
            each.outcome != "met"
            and not each.lacks_requests
            and each.name not in (HELD, REGISTERED)
        ):
            counts = window.services.get(each.name)
            is_late = counts is not None and not counts.are_lost
            is_late &= window.trends.get(each.name.partition(".")[2]) != 1
            yield UnmetCheck(each.line, counts.setting if counts else "", is_late=is_late)
    for check, line in missed_levels(window.account, window.first, stated):
        yield UnmetCheck(line, stated=check)


def retry_horizon_ns(agents: Agents) -> int:
    """Return the time from an agent's first attempt at a request to its last."""
    retries = agents.retries
    waits = (retries.timeout_ns * (retries.backoff_micro / 1e6) ** n for n in range(retries.limit))
    return round(sum(min(wait_ns, retries.max_ns) + retries.jitter_ns for wait_ns in waits))


def _unserved_share(account: MachineAccount, first: int, latest: int) -> float:
    """Return the highest share of a region's requests that are not served from either second on.

    Pauses that recur may by luck spare the last part, and a late trouble hardly shows in the whole.
    """
    # A request is known to be late only after its deadline, so the last part begins that earlier.
    starts_ns = (first * SECOND_NS, latest * SECOND_NS - account.scenario.deadline_ns)
    regions = recorded_service(account.tables) or {}
    counts = (each.unserved_since(from_ns) for each in regions.values() for from_ns in starts_ns)
    worst = max((failed / decided for failed, decided in counts if failed > _FEW_LOST), default=0.0)
    return worst if worst > TOLERATED else 0.0


def _is_unserved_throughout(account: MachineAccount) -> bool:
    """Return whether too many of some region's requests fail in each part of the second half.

    A pause of the chain that is as long as a part would fill several, and so shows nothing lasting.
    """
    known_ns = account.ended_ns - account.scenario.deadline_ns
    marks_ns = [known_ns * (_PARTS + part) // (2 * _PARTS) for part in range(_PARTS + 1)]
    waits = commit_waits(account.tables)
    pauses_ns = (b - a for a, b in waits.until(account.ended_ns) if b > marks_ns[0])
    if max(pauses_ns, default=0) > max(marks_ns[1] - marks_ns[0], account.scenario.deadline_ns):
        return False
    for region in (recorded_service(account.tables) or {}).values():
        later = np.array([region.unserved_since(from_ns) for from_ns in marks_ns])
        failed, decided = (later[:-1] - later[1:]).T
        if (failed > TOLERATED * decided).all():
            return True
    return False


def _chain_ns(account: MachineAccount, loss_ns: int, latest: int) -> int:
    """Return when the chain had adapted to the loss.

    That is when it had committed a block after the loss, and after each lost leader's first turn.
    In a large network, those turns go on beyond the second `latest`. The later ones then count
    towards the service, which can only make it look worse than it will be.
    """
    setbacks_ns = [loss_ns, *_first_failures_ns(account, loss_ns)]
    ends_ns = _next_commits_ns(account, setbacks_ns)
    if ends_ns[-1] <= latest * SECOND_NS:
        return ends_ns[-1]
    limit_ns = account.ended_ns - (LONG_S + _SHORTEST_S) * SECOND_NS
    return max((end_ns for end_ns in ends_ns if end_ns <= limit_ns), default=ends_ns[0])


def _first_failures_ns(account: MachineAccount, loss_ns: int) -> list[int]:
    """Return when those views timed out from which leader reputation learns of the lost leaders."""
    scenario = account.scenario
    if scenario.consensus.leader_reputation is None:
        return []
    later = account.tables("rounds").filter(pl.col("first_ns") > loss_ns).sort("first_ns")
    views = later.head(_FIRST_TURNS * scenario.validators.count)
    return few(views.filter(reason="timeout").select("first_ns")).to_series().to_list()


def _next_commits_ns(account: MachineAccount, times_ns: Sequence[int]) -> list[int]:
    """Return for each time when a quorum had committed a later block, or else the run's end."""
    committed = account.tables("blocks").filter(pl.col("quorum_committed_ns") >= 0)
    blocks = few(committed.select("proposed_ns", "quorum_committed_ns").sort("proposed_ns"))
    quorum_ns = [*blocks["quorum_committed_ns"], account.ended_ns]
    places = np.searchsorted(blocks["proposed_ns"].to_numpy(), times_ns, side="right")
    return [quorum_ns[place] for place in places]


def _agents_ns(account: MachineAccount, loss_ns: int) -> int:
    """Return when nearly all agents that can fail over had done so, or else when the run ended."""
    agents = account.scenario.agents
    if agents is None or agents.failover is None:
        return loss_ns
    counts = known_rows(account.tables, "availability").group_by("time_ns").agg(pl.sum("cut_off"))
    steps = few(counts.sort("time_ns")).rows()
    if not steps:
        return loss_ns
    peak_ns, peak = max(steps, key=lambda step: step[1])
    moved = (at_ns for at_ns, left in steps if at_ns >= peak_ns and left <= peak * LEFT_BEHIND)
    return int(next(moved, account.ended_ns))


def _agent_retries_by_second(account: MachineAccount, seconds: int) -> I64:
    rows = few(account.tables("traffic").filter(lane="agents", outcome="retried"))
    return _by_second(rows, "messages", seconds)


def _held_up(account: MachineAccount, kinds: Sequence[str], repaired: int, seconds: int) -> I64:
    """Count by second the served requests that had begun over a second before `repaired`.

    One that waits long for its next attempt is no longer among the retries, and too few such
    requests are left to show in a backlog. They would still spoil a percentile of the latency.
    """
    is_own = pl.col("kind").cast(pl.String).is_in(kinds)
    rows = few(account.tables("latency").filter(is_own, pl.col("second") >= repaired))
    least_s = {bucket: bucket_edges(bucket)[0] / SECOND_NS for bucket in rows["bucket"].unique()}
    began_by = pl.col("second") + 1 - pl.col("bucket").replace_strict(least_s, default=0.0)
    return _by_second(rows.filter(began_by < repaired - 1), "count", seconds)


def _by_second(rows: pl.DataFrame, column: str, seconds: int) -> I64:
    sums = np.bincount(rows["second"].to_numpy(), rows[column].to_numpy(), minlength=seconds)
    return sums[:seconds].astype(np.int64)


def _end_of_excess(counts: I64, offered: I64, first: int, latest: int) -> int:
    """Return the second from which some events are as rare as in the run's last part.

    That is where the running sum of their excess peaks (Page, "Continuous inspection schemes",
    1954). One more second lets the last retries arrive.
    """
    usual = counts[latest:].mean() * (1 + _USUAL_SPREAD) + _NEGLIGIBLE * offered[latest:].mean()
    excess = np.concatenate(([0], np.cumsum(counts[first:latest] - usual)))
    peak = int(excess.argmax())
    return min(latest, first + peak + 1) if peak else first


def _end_of_backlog(backlog: Sequence[int], offered: I64, first: int, latest: int) -> int:
    """Return the first second that begins with a backlog as small as in the run's last part."""
    usual = np.median(backlog[latest:]) + max(_FEW_WAITING, _DRAINED_S * offered[latest:].mean())
    return next(second for second in range(first, len(backlog) + 1) if backlog[second - 1] <= usual)
