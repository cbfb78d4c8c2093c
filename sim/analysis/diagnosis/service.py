"""How users were served, by the records alone: stranded agents, waiting requests and overloads."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from sim.analysis.diagnosis.recorded import stop_of
from sim.analysis.formatting import DIGITS, join, moment_text
from sim.analysis.load.judgement import LoadFinding
from sim.analysis.load.requests import LOST
from sim.analysis.story.agent_outages import has_stranded, stranded_text
from sim.analysis.utilisation import SATURATED_PPM
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import ReplicateResult, Run, RunError
from sim.record.metrics.outcomes import GROUPS, Outcomes, RequestCounts, has_attack_traffic
from sim.settings.quantities import SHARE, AtLeast

if TYPE_CHECKING:
    from sim.analysis.diagnosis.incidents import Diagnosis

_REFUSED_PPM = round(LOST * PPM)
"""Users are unserved if this share of their transactions is refused, or stuck past the deadline."""
_MACHINE_OVERLOADED = "machine_overloaded_since_ns"
_LATENCIES = ("commit", "delivery", "lookup", "registration")

Metrics = Mapping[str, int | None]


def outcomes_of(run: Run, result: ReplicateResult) -> Outcomes | None:
    """Return the outcomes of a replicate's requests; None if its traffic cannot be read."""
    with suppress(RunError):
        return Outcomes(partial(run.table, point=result.point, replicate=result.replicate))
    return None


def honest_outcomes(run: Run, result: ReplicateResult) -> tuple[Outcomes | None, str]:
    """Return the outcomes of honest users' requests, and the words that qualify these requests.

    The words are empty if no attack sent any. Earlier releases did not record those apart.
    """
    tables = partial(run.table, point=result.point, replicate=result.replicate)
    try:
        whose = " of honest users" if has_attack_traffic(tables) else ""
        return Outcomes(tables, honest=True), whose
    except RunError:
        outcomes = outcomes_of(run, result)
        return outcomes, "" if outcomes is None else ", the attackers' included,"


def user_troubles(diagnosis: Diagnosis) -> Iterator[tuple[str, str]]:
    """Yield (label, text) for each trouble of the users, without its cause."""
    if has_stranded(diagnosis.result.metrics):
        yield "stranded", stranded_text(diagnosis.run, diagnosis.scenario, diagnosis.result)
    if unserved := unserved_text(diagnosis):
        yield "unserved", unserved
    if overload := overload_text(diagnosis):
        yield "overloaded", overload


def may_be_overloaded(metrics: Metrics) -> bool:
    """Return False if the metrics rule out an overload, so that the tables need not be read."""
    shares = (f"{whose}{group}_refused_share_ppm" for group in GROUPS for whose in ("", "honest_"))
    refused = max(metrics.get(name) or 0 for name in shares)
    latencies = (metrics.get(f"{name}_latency_p99_ns") for name in _LATENCIES)
    grows = any(metrics.get(n) is not None for n in ("overloaded_since_ns", _MACHINE_OVERLOADED))
    grows |= (metrics.get("transactions_served_in_time_ppm") or PPM) < PPM
    return grows or refused >= _REFUSED_PPM or any(isinstance(v, AtLeast) for v in latencies)


def unserved_text(diagnosis: Diagnosis) -> str:
    """Return a line if transactions pile up at absent validators, or while all is idle."""
    outcomes, whose = honest_outcomes(diagnosis.run, diagnosis.result)
    requests = outcomes and outcomes.of(*GROUPS["transactions"])
    if not requests or stop_of(diagnosis.result.metrics)[1] is not None:
        return ""
    overdue = requests.older_than(diagnosis.scenario.deadline_ns) if requests.stuck else 0
    is_stuck = overdue * PPM >= _REFUSED_PPM * max(1, requests.count("offered"))
    oldest_ns = max(requests.recorded_ages, default=0)
    since_ns = requests.end_ns - oldest_ns if is_stuck else requests.behind_since_ns
    if since_ns is None:
        return ""
    from sim.analysis.diagnosis.unserved import waits_at_absent_validators

    is_lasting = requests.overloaded_since_ns is not None or is_stuck
    if not waits_at_absent_validators(diagnosis.course) and not (
        is_lasting and _is_idle(diagnosis)
    ):
        return ""
    return _backlog_text(since_ns, requests, f"transactions{whose}")


def _backlog_text(since_ns: int, requests: RequestCounts, what: str) -> str:
    return (
        f"from {moment_text(since_ns)} on, a backlog builds up, and at the end "
        f"{requests.count('waiting'):,} {what} wait"
    )


def _is_idle(diagnosis: Diagnosis) -> bool:
    """Return whether the records show that no resource was busy for even half of the time."""
    limits = diagnosis.limits
    return limits.limit is None and bool(limits.busiest and limits.busiest.sustained_ppm < PPM // 2)


def overload_text(diagnosis: Diagnosis) -> str:
    """Return a line for each way in which honest users' requests or a machine are overloaded."""
    outcomes, whose = honest_outcomes(diagnosis.run, diagnosis.result)
    load = diagnosis.load
    lines = []
    for group, kinds in GROUPS.items():
        for backlog in load.findings:
            is_ours = (backlog.reason, backlog.requests) == ("backlog", group)
            if is_ours and outcomes and _is_due_to_load(backlog, diagnosis):
                text = _backlog_text(backlog.from_ns, outcomes.of(*kinds), group + whose)
                lines.append(join(text, diagnosis.limits.summary, by="; "))
        lines += [_refusals_text(each, whose) for each in load.refusals if each.requests == group]
    # Earlier releases lack the metric, and their tables may still show an overloaded machine.
    if diagnosis.result.metrics.get(_MACHINE_OVERLOADED, 0) is not None:
        lines += filter(None, [diagnosis.limits.overload])
    return ";\n".join(lines)


def _is_due_to_load(backlog: LoadFinding, diagnosis: Diagnosis) -> bool:
    """Return False for a queue behind a stopped chain, or behind a gateway that is down."""
    busiest = diagnosis.limits.busiest
    busy_ppm = 0 if busiest is None else busiest.sustained_ppm
    if busy_ppm >= SATURATED_PPM or not backlog.is_steep:
        return busy_ppm >= SATURATED_PPM
    if backlog.requests != "transactions":
        return busy_ppm > PPM // 2
    return stop_of(diagnosis.result.metrics)[1] is None and not unserved_text(diagnosis)


def _refusals_text(refusals: LoadFinding, whose: str) -> str:
    share = SHARE.approximate(int(refusals.share * PPM), DIGITS)
    return (
        f"from {refusals.from_ns // SECOND_NS:,} s to {refusals.to_ns // SECOND_NS:,} s, limits "
        f"refused {share} of all {refusals.requests}{whose.rstrip(',')} (`{refusals.setting}`)"
    )
