"""How users were served, by the records alone: waiting requests and overloads."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cached_property, partial
from typing import TYPE_CHECKING

from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.diagnosis.recorded import stop_of
from sim.analysis.formatting import DIGITS, join, moment_text
from sim.engine.judging.requests import key_of_losses
from sim.engine.judging.utilisation import SATURATED_PPM
from sim.engine.judging.window import trend
from sim.monitor.verdict import lines_of
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import ReplicateResult, Run
from sim.record.metrics.outcomes import Outcomes, RequestCounts, has_attack_traffic, outcome_of
from sim.scenario.sections.service import DEFAULT_LEVEL_PPM, LOAD
from sim.settings.quantities import SHARE, AtLeast
from sim.world.agents.kinds import GROUPS

if TYPE_CHECKING:
    from sim.analysis.diagnosis.course import RunCourse

_REFUSED_PPM = PPM - DEFAULT_LEVEL_PPM
"""Users are unserved if this share of their transactions is refused, or stuck past the deadline."""
_MACHINE_OVERLOADED = "machine_overloaded_since_ns"
_LATENCIES = ("commit", "delivery", "lookup", "registration")

Metrics = Mapping[str, int | None]


def honest_outcomes(run: Run, result: ReplicateResult) -> tuple[Outcomes, str]:
    """Return the outcomes of honest users' requests, and the words that qualify these requests.

    The words are empty if no attack sent any.
    """
    tables = partial(run.table, point=result.point, replicate=result.replicate)
    try:
        whose = " from honest users" if has_attack_traffic(tables) else ""
    except NotRecorded:
        return Outcomes(tables), " (including the attackers')"
    return Outcomes(tables, honest=True), whose


def may_be_overloaded(metrics: Metrics) -> bool:
    """Return False if the metrics rule out an overload, so that the tables need not be read."""
    shares = (f"{whose}{group}_refused_share_ppm" for group in GROUPS for whose in ("", "honest_"))
    refused = max(metrics.get(name) or 0 for name in shares)
    latencies = (metrics.get(f"{name}_latency_p99_ns") for name in _LATENCIES)
    grows = any(metrics.get(n) is not None for n in ("overloaded_since_ns", _MACHINE_OVERLOADED))
    grows |= (metrics.get("transactions_served_in_time_ppm") or PPM) < PPM
    return grows or refused >= _REFUSED_PPM or any(isinstance(v, AtLeast) for v in latencies)


class ServiceEvidence:
    """The backlogs and refusals of one replicate. `get_course` is only called for a backlog."""

    def __init__(
        self,
        run: Run,
        result: ReplicateResult,
        limits: RunLimits,
        get_course: Callable[[], RunCourse],
    ) -> None:
        self._outcomes, self._whose = honest_outcomes(run, result)
        self._metrics = result.metrics
        self._limits = limits
        self._get_course = get_course
        self._stored = partial(run.stored_result, result.point, result.replicate)

    @cached_property
    def growing(self) -> list[str]:
        """The groups of requests whose backlog grows, unless the check `load` found it to pass."""
        half = self._limits.account.ended_ns // SECOND_NS // 2
        groups = ((group, self._outcomes.of(*kinds)) for group, kinds in GROUPS.items())
        found = [g for g, e in groups if e.overloaded_since_ns is not None or trend(e, half) > 0]
        lines = lines_of(stored) if found and (stored := self._stored()) else ()
        return [] if any(e.check == LOAD and e.outcome == "met" for e in lines) else found

    @cached_property
    def refusals(self) -> dict[str, str]:
        """For each group of which limits refused many, a clause on when, how many and why."""
        found = {}
        for group, kinds in GROUPS.items():
            requests = self._outcomes.of(*kinds)
            refused_ppm = (
                int(requests.over_a_limit.sum()) * PPM // max(1, requests.count("offered"))
            )
            if refused_ppm >= _REFUSED_PPM:
                seconds = requests.over_a_limit.nonzero()[0]
                limited = {k: n for k, n in requests.dropped.items() if outcome_of(k) == "refused"}
                key = key_of_losses(self._limits.account.scenario, limited)
                found[group] = (
                    f"from {seconds[0]:,} s to {seconds[-1] + 1:,} s, limits refused "
                    f"{SHARE.approximate(refused_ppm, DIGITS)} of all {group}{self._whose}"
                ) + (key and f" (`{key}`)")
        return found

    def unserved_text(self) -> str:
        """Return a line if transactions pile up at absent validators, or while all is idle."""
        requests = self._outcomes.of(*GROUPS["transactions"])
        if stop_of(self._metrics)[1] is not None:
            return ""
        limits = self._limits.on_path_of("transactions")
        overdue = requests.older_than(limits.account.scenario.deadline_ns) if requests.stuck else 0
        is_stuck = overdue * PPM >= _REFUSED_PPM * max(1, requests.count("offered"))
        oldest_ns = max(requests.recorded_ages, default=0)
        since_ns = requests.end_ns - oldest_ns if is_stuck else requests.behind_since_ns
        if since_ns is None:
            return ""
        from sim.analysis.diagnosis.unserved import waits_at_absent_validators

        is_growing = "transactions" in self.growing
        is_lasting = (is_growing and requests.overloaded_since_ns is not None) or is_stuck
        if waits_at_absent_validators(self._get_course()) or (is_lasting and _is_idle(limits)):
            what = f"transactions{self._whose}"
            if is_stuck and not is_growing:
                oldest = moment_text(since_ns)
                return f"{requests.count('waiting'):,} {what} are pending, some since {oldest}"
            return _backlog_text(since_ns, requests, what)
        return ""

    def overload_text(self) -> str:
        """Return a line for each overload of honest users' requests or of a machine."""
        whose = self._whose
        lines = []
        for group, kinds in GROUPS.items():
            requests = self._outcomes.of(*kinds)
            if group in self.growing and self._is_due_to_load(group, requests):
                since_ns = requests.overloaded_since_ns
                since_ns = self._limits.account.first * SECOND_NS if since_ns is None else since_ns
                text = _backlog_text(since_ns, requests, group + whose)
                lines.append(join(text, self._limits.on_path_of(group).summary, by="; "))
            lines += filter(None, [self.refusals.get(group)])
        # If the metric was not recorded, the tables may still show an overloaded machine.
        if self._metrics.get(_MACHINE_OVERLOADED, 0) is not None:
            lines += filter(None, [self._limits.overload])
        return ";\n".join(lines)

    def _is_due_to_load(self, group: str, requests: RequestCounts) -> bool:
        """Return False for a queue behind a stopped chain, or behind a gateway that is down."""
        busiest = self._limits.on_path_of(group).busiest
        busy_ppm = 0 if busiest is None else busiest.sustained_ppm
        if busy_ppm >= SATURATED_PPM or requests.overloaded_since_ns is None:
            return busy_ppm >= SATURATED_PPM
        if group != "transactions":
            return busy_ppm > PPM // 2
        return stop_of(self._metrics)[1] is None and not self.unserved_text()


def _backlog_text(since_ns: int, requests: RequestCounts, what: str) -> str:
    waiting = f"{requests.count('waiting'):,} {what}"
    return f"a backlog has been growing since {moment_text(since_ns)}, with {waiting} pending"


def _is_idle(limits: RunLimits) -> bool:
    """Return whether the records show that no resource was busy for even half of the time."""
    return limits.limit is None and bool(limits.busiest and limits.busiest.sustained_ppm < PPM // 2)
