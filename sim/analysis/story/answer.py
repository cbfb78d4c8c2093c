"""The sentences that open `show`, cards and reports: the verdict, what happened, and why.

Causes and limits are quoted from `sim.analysis.diagnosis`.
"""

from __future__ import annotations

from collections.abc import Container, Mapping

from sim.analysis.diagnosis.account import FailureKind
from sim.analysis.diagnosis.account_text import views_text
from sim.analysis.diagnosis.causes import fault_text
from sim.analysis.diagnosis.wording import INHERENT, Incident, instant_text
from sim.analysis.formatting import capitalise, deadline_text, in_words, join, plural, time_text
from sim.analysis.results import point_label, shown_replicate, stored_results, stored_scenario
from sim.analysis.story.agent_outages import limit_on_failover
from sim.analysis.story.headlines import Headlines
from sim.analysis.story.requests import (
    Metrics,
    expired_text,
    in_time_shares,
    of_honest_users,
    share_text,
    unregistered_text,
)
from sim.analysis.story.terms import concessions
from sim.analysis.story.victims import targeted_agents, targeted_validators
from sim.monitor.verdict import OUTCOMES, lines_of
from sim.protocol.units import PPM
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import Run, StoredResult
from sim.scenario.model import Scenario
from sim.scenario.names import Names
from sim.scenario.sections.checks import LivenessCheck, MetricCheck, metric_value, summary_name
from sim.settings.quantities import AtLeast, Between, share_at_best

_FAR_BELOW_PPM = 50_000
"""A group of requests is named if its share served in time is this far below that of all."""
_PROBABLY = "probably because "
_VERDICTS = {
    "met": "met all checks",
    "missed": "missed a check",
    "violated": "violated an invariant",
    "not tested": "left a check untested",
    "inconclusive": "left a check undecided",
}


def answer(run: Run) -> list[str]:
    """Return up to three short passages on a run or a study; none without a readable replicate."""
    return [text.replace("`", "") for text in marked_answer(run)]


def marked_answer(run: Run, lines: Headlines | None = None) -> list[str]:
    """Return the `answer` with backticks around its keys and commands.

    A caller that has the headlines of the shown replicate passes them, to save diagnosing it again.
    """
    if (stored := shown_replicate(run)) is None:
        return []
    try:
        scenario = stored_scenario(run)
    except NotRecorded as error:
        return [str(error)]
    if lines is None or lines.result != stored.result:
        lines = Headlines(run, scenario.points()[stored.result.point].scenario, stored.result)
    found = dict(lines.troubles)
    worst = worst_incident(lines)
    verdict = _why_collected(stored) if run.is_collected else _why(stored, lines.scenario, found)
    happened = _sentences(_outcome_text(lines, stored), *_consequences(lines))
    limit = _limit(lines)
    names = lines.diagnosis.recorded.names
    is_met = stored.result.verdict == "met" and not run.is_collected
    is_poor = bool(found) or any(
        share_at_best(each) < PPM // 2 for each in in_time_shares(stored.result.metrics).values()
    )
    if is_met and is_poor:
        verdict, happened = f"{verdict}, but {happened[0].lower()}{happened[1:]}", ""
    if worst is not None and worst.kind == "pause":
        pause = _pause(worst, len(lines.diagnosis.pauses(0, stored.result.simulated_ns)))
        is_contrast = is_met and not is_poor
        verdict = f"{verdict}, but {pause}" if is_contrast else _sentences(verdict, pause)
        has_limit = lines.diagnosis.limits.limit is not None or lines.diagnosis.shortfalls or found
        verdict = _sentences(verdict, *_how(worst, names))
        if worst.suspects and not has_limit:
            limit = f"for this stall, {worst.reason}"
        else:
            verdict = _sentences(verdict, _reason_for_pause(worst, names))
            # Beside the cause of a pause, a resource that limits nothing is not worth a sentence.
            is_idle = not has_limit and limit == lines.diagnosis.limits.summary
            limit = "" if is_idle and worst.causes else limit
    elif worst is not None:
        limit = _sentences(*_how(worst, names), _cause_text(worst))
    passages = [verdict, happened, limit]
    if len(run.settings) > 1 or run.manifest["replicates"] > 1:
        shown = _sentences(verdict, happened)
        where = "at" if run.manifest["replicates"] == 1 else "in"
        shown = f"{where} {place_of(run, stored)}, {shown[0].lower()}{shown[1:]}"
        passages = [join(verdict_counts(run), concessions(run), by=", "), shown, limit]
    return [f"{capitalise(text)}." for text in passages if text]


def _sentences(*clauses: str) -> str:
    """Join clauses as sentences. The last one gets no full stop."""
    return ". ".join(capitalise(each) for each in clauses if each)


def _how(incident: Incident, names: Names) -> list[str]:
    """Return how a time without a commit came about, as far as its tested causes do not say it."""
    if incident.account is None:
        return []
    if incident.causes:
        absences = incident.account.absences if incident.account.without_quorum else ()
        if any(each.failure is FailureKind.CUT_OFF for each in absences):
            return ["no side of the partition had a quorum"]
        is_by_views = incident.kind == "pause" and not incident.account.without_quorum
        return [views_text(incident.account, names, with_entries=False)] if is_by_views else []
    return [text.removesuffix(".") for text in incident.how]


def _consequences(lines: Headlines) -> list[str]:
    """Return a wait at the end, and what became of victims, offenders and those left behind."""
    metrics = lines.result.metrics
    waited_ns = lines.diagnosis.unfinished_pause_ns
    limit = limit_on_failover(lines.scenario, metrics)
    return [
        f"nothing was committed in the last {time_text(waited_ns)}" if waited_ns else "",
        *victims(lines),
        limit and f"agents must register to fail over, and {limit}",
        penalties(metrics),
        left_behind(metrics),
    ]


def victims(lines: Headlines) -> list[str]:
    """Return clauses on the targets of attacks. An incident matters more than a few validators."""
    metrics = lines.result.metrics
    validators = [] if lines.diagnosis.incidents else targeted_validators(lines.scenario, metrics)
    return targeted_agents(lines.scenario, metrics) + validators


def penalties(metrics: Metrics) -> str:
    """Return a clause on slashing and jailing; empty if there was none."""
    if count := metrics.get("offenders_punished"):
        return f"{plural(count, 'validator')} {'were' if count > 1 else 'was'} slashed or jailed"
    return "stake was slashed for downtime" if metrics.get("stake_slashed") else ""


def left_behind(metrics: Metrics) -> str:
    """Return a clause on the validators that were still catching up; empty if none was."""
    count = metrics.get("validators_not_rejoined")
    return f"{plural(count, 'validator')} had not caught up" if count else ""


def worst_incident(lines: Headlines, kinds: Container[str] | None = None) -> Incident | None:
    """Return the worst incident. A pause that ended before any bound applied comes last."""
    checks = [check for check in lines.scenario.expect if isinstance(check, LivenessCheck)]
    bound_from_ns = min((check.liveness.after_ns or 0 for check in checks), default=0)

    def is_excused(incident: Incident) -> bool:
        return incident.kind == "pause" and incident.to_ns <= bound_from_ns

    incidents = (e for e in lines.diagnosis.incidents if kinds is None or e.kind in kinds)
    return min(incidents, key=is_excused, default=None)


def _outcome_text(lines: Headlines, stored: StoredResult) -> str:
    """Return the outcome, and under which faults and attacks if none of them is blamed."""
    diagnosis = lines.diagnosis
    # Where causes or suspects are named, other faults and attacks would only look guilty.
    is_blamed = diagnosis.incidents or any(each.causes for each in diagnosis.shortfalls)
    return _outcome(lines) + ("" if is_blamed else _events(lines, stored))


def _outcome(lines: Headlines) -> str:
    """Return the worst thing that happened, how honest users fared, and what was committed."""
    result = lines.result
    found = dict(lines.troubles)
    users = service(lines)
    worst = worst_incident(lines)
    if worst is not None and worst.kind != "pause":
        what = worst.event
        if lines.diagnosis.limits.is_too_good:
            users = "a machine was overloaded, so the other figures are too optimistic"
        return join(what[0].lower() + what[1:], users, by=", and ")
    blocks = plural(result.metrics.get("blocks_committed") or 0, "block")
    chain = f"the chain committed {blocks} in {time_text(result.simulated_ns)}"
    # Another sentence tells of a pause, which says more about the chain than its count of blocks.
    text = users if users and worst is not None else join(chain, users, by=", and ")
    if "stranded" in found:
        agents = plural(result.metrics["agents_stranded"] or 0, "agent")
        return f"the network left {agents} without a gateway: {text}"
    if "overloaded" in found and lines.diagnosis.limits.is_too_good:
        return f"a machine was overloaded, so these figures are too optimistic: {text}"
    return f"the network was overloaded: {text}" if "overloaded" in found else text


def service(lines: Headlines) -> str:
    """Return the share of honest requests served in time, and that of a group far below it."""
    metrics = lines.result.metrics
    if (share_ppm := metrics.get("served_in_time_ppm")) is None:
        return ""
    within = deadline_text(lines.scenario.deadline_ns)
    text = f"{share_text(share_ppm)} of honest requests were served within {within}"
    shares = in_time_shares(metrics)
    group = min(shares, key=shares.__getitem__)
    is_far_below = shares[group] < share_ppm - _FAR_BELOW_PPM
    worst = f" (but only {share_text(shares[group])} of {group})"
    text += worst if is_far_below else ""
    if lines.confirms_on_rival_branch:
        text += ", including confirmations on a conflicting branch"
    excluded = join(unregistered_text(of_honest_users(metrics)), expired_text(metrics), by=" and ")
    return f"{text}; this excludes {excluded}" if excluded else text


def _pause(pause: Incident, pauses: int) -> str:
    """Return how long the worst of some pauses lasted, and when it began."""
    length = time_text(pause.to_ns - pause.from_ns)
    start = f", starting at {instant_text(pause.from_ns)}" if pause.from_ns else " at the start"
    if pauses > 1:
        times = "twice" if pauses == 2 else f"{pauses:,} times"
        return f"the chain stalled {times}. The worst stall lasted {length}{start}"
    return f"the chain stalled for {length}{start}"


def _reason_for_pause(pause: Incident, names: Names) -> str:
    """Return the cause of a pause. It is only named after failed leaders, or beside others."""
    is_explained = pause.form == "explanation" and any(_how(pause, names))
    if sum(map(len, pause.sufficient)) > 1 or (pause.sufficient and is_explained):
        return f"the chain stalled {pause.because_of}"
    return _cause_text(pause)


def _cause_text(incident: Incident) -> str:
    """Return a clause that states an incident's cause, hedged if it is only probable."""
    is_probable = incident.certainty == "probable"
    noun = "stall" if incident.kind == "pause" else incident.kind
    if incident.form == "unknown":
        return f"the cause of the {noun} is unknown"
    if incident.form == "inherent":
        doubt = "probably " if is_probable else ""
        return f"the {noun} {doubt}{INHERENT.removeprefix('it ')}"
    if not incident.causes or incident.form == "explanation":
        return incident.reason
    if is_probable:
        cause = incident.reason.removeprefix(_PROBABLY)
        return f"the {noun} probably occurred because {cause}"
    return f"the {noun} occurred because {incident.reason}"


def _limit(lines: Headlines) -> str:
    """Return a clause on why users went unserved or an expectation failed, or on the bottleneck."""
    found = dict(lines.troubles)
    limits = lines.diagnosis.limits
    for each in lines.diagnosis.shortfalls[:1]:
        subject = "transactions are stuck" if "unserved" in found else "requests went unserved"
        subject = "the expectation failed" if each.kind == "missed" else subject
        is_single = each.is_explained and len(each.causes) == 1
        if is_single and each.form != "name":
            return f"{subject} because {each.reason}"
        if each.causes:
            return f"{subject} {each.because_of}"
        if each.suspects and limits.limit is None:
            return f"{subject}; {each.reason}"
    if "unserved" in found:
        limits = limits.on_path_of("transactions")
        is_explained = any(each.causes for each in lines.diagnosis.incidents)
        has_news = limits.limit is not None or not is_explained
        return f"transactions are stuck, but {limits.summary}" if has_news else ""
    # If limits refuse requests, the busiest resource is not the cause.
    return "" if lines.diagnosis.load.refusals and limits.limit is None else resources(lines)


def resources(lines: Headlines) -> str:
    """Return the bottleneck or the busiest resource. That of a backlog is on its requests' path."""
    load, limits = lines.diagnosis.load, lines.diagnosis.limits
    return next(map(limits.on_path_of, load.growing), limits).summary


def _events(lines: Headlines, stored: StoredResult) -> str:
    """Name the attacks and faults that really began in a replicate, or count them if many."""
    result = stored.result
    table = lines.run.table("faults", point=result.point, replicate=result.replicate)
    begun = table.filter(event="begin").sort("time_ns").select("source", "kind", "index")
    rows = begun.unique(maintain_order=True).collect().rows()
    attacks = []
    faults = []
    for source, kind, index in rows:
        if source == "fault":
            faults.append(fault_text(kind, lines.scenario.faults[index].name))
        else:
            attacks.append(f"the attack “{kind.replace('_', ' ')}”")
    parts = [
        plural(len(named), noun) if named[1:] else named[0]
        for noun, named in (("attack", attacks), ("fault", faults))
        if named
    ]
    return f", under {' and '.join(parts)}" if parts else ""


def _why(stored: StoredResult, scenario: Scenario, found: Mapping[str, str]) -> str:
    """Return why a replicate has its verdict."""
    verdict = stored.result.verdict
    lines = [index for index, (_, outcome, _) in enumerate(stored.lines) if outcome == verdict]
    if verdict == "met" or not lines:
        return f"the run {_VERDICTS[verdict]}"
    expectation, _, evidence = stored.lines[lines[0]]
    what = in_words(expectation)
    seen = evidence.partition(": ")[0]
    # A verdict begins with one line for each expectation.
    check = dict(enumerate(scenario.expect)).get(lines[0])
    if isinstance(check, MetricCheck):
        value = metric_value(stored.result.metrics, summary_name(check))
        is_open = isinstance(value, AtLeast) or check.metric == "longest_commit_gap"
        if value is not None and not isinstance(value, Between):
            # The wait so far may still be within the bound, which would read like a contradiction.
            is_endless = is_open and verdict == "missed" and "halted" in found
            seen = "the chain has halted" if is_endless else f"the value was {seen}"
    more = f", and {len(lines) - 1} more" if len(lines) > 1 else ""
    if lines_of(stored)[lines[0]].check:
        did = "missed" if verdict == "missed" else "could not decide"
        return f"the run {did} the check “{expectation}” ({evidence}){more}"
    return f"the run {_VERDICTS[verdict]}: “{what}” ({seen}){more}"


def _why_collected(stored: StoredResult) -> str:
    """Return why a run of real validators has its verdict, in which `expect` has no part."""
    verdict = stored.result.verdict
    seen = "they committed the same blocks, and none equivocated"
    if verdict != "met":
        seen = " and ".join(text for _, outcome, text in stored.lines if outcome == verdict)
    return f"this run was recorded from real validators: {seen}. Expectations were not checked"


def verdict_counts(run: Run) -> str:
    """Return how many runs of a study had each verdict."""
    verdicts = [s.result.verdict for s in stored_results(run) if s.result.state == "complete"]
    points = len(run.settings)
    planned = max(len(verdicts), points * int(run.manifest["replicates"]))
    runs = plural(planned, "run") + (f" at {points:,} points" if points > 1 else "")
    if verdicts.count("met") == planned:
        return f"all {runs} {_VERDICTS['met']}"
    parts = [f"{n:,} {_VERDICTS[word]}" for word in OUTCOMES if (n := verdicts.count(word))]
    parts += [f"{planned - len(verdicts):,} did not finish"] if planned > len(verdicts) else []
    return f"of {runs}, {', '.join(parts[:-1])}{' and ' if len(parts) > 1 else ''}{parts[-1]}"


def place_of(run: Run, stored: StoredResult) -> str:
    """Name the replicate that is shown, with the settings of its point."""
    result = stored.result
    if len(run.settings) == 1:
        return f"replicate {result.replicate}"
    point = f"point {result.point} ({point_label(run, result.point)})"
    if run.manifest["replicates"] == 1:
        return point
    return f"replicate {result.replicate} of {point}"
