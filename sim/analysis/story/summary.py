"""The summary that `run` prints: a few status lines, a table of rates and latencies, and notes."""

from __future__ import annotations

from collections.abc import Iterator

from sim.analysis.card import TextTable
from sim.analysis.diagnosis import Diagnosis
from sim.analysis.diagnosis.conclusions import suspects_text
from sim.analysis.diagnosis.wording import Incident, instant_text, list_text
from sim.analysis.formatting import in_words, join, time_text
from sim.analysis.story import answer
from sim.analysis.story.headlines import ON_ANY_BRANCH, Headlines, Line
from sim.analysis.story.requests import SERVED, attackers_text, of_honest_users, unfinished_text
from sim.analysis.story.troubles import study_troubles
from sim.monitor.verdict import SAFETY
from sim.record.folder.runs import Run, StoredResult
from sim.scenario.model import Scenario
from sim.world.agents.kinds import GROUPS

_UNTESTED = "not confirmed by a rerun"


def status_lines(lines: Headlines) -> list[Line]:
    """Return the labelled lines on safety, liveness, service and load, each with its cause."""
    diagnosis = lines.diagnosis
    metrics = lines.result.metrics
    violation = _violation(diagnosis)
    safety = f"violated: {violation}" if violation else "held"
    waited = diagnosis.stop or answer.worst_incident(lines, ("pause",))
    found = [
        ("Safety", join(safety, answer.penalties(metrics), by="; ")),
        *_cause(_first_safety_incident(diagnosis)),
        ("Liveness", join(_liveness_text(lines, waited), answer.left_behind(metrics), by="; ")),
        *_cause(waited),
        ("Service", answer.service(lines)),
        ("Victims", "; ".join(answer.victims(lines))),
        *((label.capitalize(), text) for label, text in diagnosis.user_troubles),
        *_cause(diagnosis.unserved),
        ("Resources", _resources(lines)),
        ("Attackers", attackers_text(metrics)),
    ]
    if missed := next((e for e in diagnosis.shortfalls if e.kind == "missed"), None):
        found += [("Expectation", missed.what), *_cause(missed)]
    return [(label, text.replace("`", "")) for label, text in found if text]


def study_lines(run: Run, scenario: Scenario, stored: StoredResult) -> list[Line]:
    """Return labelled lines on a study's verdicts and failures, and on which run is shown."""
    troubles = [(label.capitalize(), text) for label, text in study_troubles(run, scenario)]
    place = answer.place_of(run, stored)
    return [("Runs", answer.verdict_counts(run)), *troubles, ("Shown below", place)]


def failures(diagnosis: Diagnosis) -> dict[str, str]:
    """Map "Liveness" to "halted" or "stalled" and "Safety" to "violated", where they failed."""
    found = {} if diagnosis.stop is None else {"Liveness": f"{diagnosis.stop.kind}ed"}
    return {**found, "Safety": "violated"} if _violation(diagnosis) else found


def _first_safety_incident(diagnosis: Diagnosis) -> Incident | None:
    return next((e for e in diagnosis.incidents if e.kind in ("fork", "conflict")), None)


def _violation(diagnosis: Diagnosis) -> str:
    """Return how safety was violated, or "" if it held."""
    if conflict := _first_safety_incident(diagnosis):
        return conflict.event
    return list_text(in_words(e) for e in diagnosis.recorded.violations if e in SAFETY)


def _liveness_text(lines: Headlines, waited: Incident | None) -> str:
    """Summarise liveness: a halt or final stall, transient stalls, or the longest commit gap."""
    diagnosis = lines.diagnosis
    if waited is not None and waited.kind != "pause":
        return f"{waited.kind}ed {waited.when}: {waited.what}"
    open_ns = diagnosis.unfinished_pause_ns
    ongoing = f"no commit in the last {time_text(open_ns)}" if open_ns else ""
    if waited is None:
        gap_ns = lines.result.metrics.get("longest_commit_gap_ns")
        gap = "" if gap_ns is None else f"longest gap between commits {time_text(gap_ns)}"
        return ongoing or join("no stalls", gap, by="; ")
    pauses = diagnosis.pauses(0, lines.result.simulated_ns)
    span = f"{time_text(waited.to_ns - waited.from_ns)} at {instant_text(waited.from_ns)}"
    which = "longest" if pauses[0] == (waited.from_ns, waited.to_ns) else "one of"
    text = f"{len(pauses):,} stalls, {which} {span}" if pauses[1:] else f"1 stall of {span}"
    return join(text, ongoing, by="; ")


def _cause(incident: Incident | None) -> Iterator[Line]:
    """Yield the tested cause of an incident, or else what the tables show and the suspects."""
    if incident is None:
        return
    how = () if incident.causes else incident.how[:1]
    reason = incident.reason
    if incident.suspects and not incident.causes:
        is_named = any(each.name in text for each in incident.suspects for text in how)
        reason = join("" if is_named else suspects_text(incident.suspects), _UNTESTED, by="; ")
    yield "  cause", join(*(text[0].lower() + text[1:-1] for text in how), reason, by="; ")


def _resources(lines: Headlines) -> str:
    """Return the bottleneck or the busiest resource, unless another line has explained more."""
    diagnosis = lines.diagnosis
    limits = diagnosis.limits
    if any(label == "overloaded" for label, _ in diagnosis.user_troubles):
        return ""
    if limits.limit is None and (diagnosis.incidents or diagnosis.load.refusals):
        return ""
    return answer.resources(lines)


def rates_table(lines: Headlines) -> TextTable:
    """Return the rate and latency of the blocks, and of each kind of honest request."""
    metrics = of_honest_users(lines.result.metrics)
    measured = [("blocks", "blocks_committed", "block_latency")]
    measured += [(g, f"{g}_served", SERVED[g][1]) for g in GROUPS if metrics.get(f"{g}_offered")]
    rows = []
    for name, count, latency in measured:
        times = (metrics.get(f"{latency}_{rank}_ns") for rank in ("p50", "p99"))
        rate = lines.rate(count)
        rows.append([name.capitalize(), rate, *("-" if t is None else time_text(t) for t in times)])
    return TextTable(("", "rate", "p50", "p99"), rows)


def notes(lines: Headlines) -> list[str]:
    """Return what a reader must know before quoting the figures."""
    metrics = of_honest_users(lines.result.metrics)
    found = [unfinished_text(metrics, group, f" of {group}") for group in GROUPS]
    if lines.has_rival_branch:
        others = f"transactions are {ON_ANY_BRANCH}" if lines.confirms_on_rival_branch else ""
        found.append(join("only the blocks of the main branch are counted", others, by=", but "))
    found += [text[0].lower() + text[1:-1] for text in lines.diagnosis.limits.unlimited]
    return [f"{text}.".replace("`", "") for text in found if text]
