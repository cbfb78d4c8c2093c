"""The course of each attack and fault: to its detection, its punishment and the recovery."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from itertools import pairwise
from statistics import median
from typing import Any, TypeAlias

import polars as pl

from sim.analysis.alert_credit import AlertCredit
from sim.analysis.diagnosis import Cause
from sim.analysis.diagnosis.recorded import shortest_pause_ns
from sim.analysis.events import active_spans
from sim.analysis.results import stored_scenario
from sim.analysis.story.victims import may_have_unserved_victims
from sim.faults.effects import FaultEffect
from sim.record.folder.runs import Run, RunError
from sim.record.metrics.fault_effects import RecordedEffects
from sim.record.metrics.measures import SharedMetricData
from sim.record.metrics.outcomes import known_rows
from sim.record.metrics.recovery import (
    observed_outages,
    possible_outages,
    served_again_ns,
    user_outages,
)
from sim.record.metrics.service import ServiceOutage
from sim.record.metrics.unfinished import CommitWaits
from sim.scenario.model import Scenario
from sim.scenario.names import Names
from sim.settings.alerting import OF_THE_GLOBAL_VIEW
from sim.settings.user_code.own import is_own

Rows: TypeAlias = list[dict[str, Any]]
Waits: TypeAlias = list[tuple[int, int]]
"""The start and end of each wait for a commit. The last one ends with the run."""
BASELINE_COMMITS = 5
"""The least number of commits before an attack from which a usual gap is derived."""
STALL = 2
"""A gap between commits that is more than this many times the usual one is a stall.

Without a usual gap, as under an attack from the start, a stall is what the diagnosis calls a pause.
"""
_MAY_OFFEND = ("level_then_silence", "long_range", "adaptive_corruption")
"""The attacks that can lead to evidence although they do not declare `signs_twice`."""
_OF_OFFENCES = ("offences_proved", "offences_punished", "proven_weight")
"""The alert metrics that only an accusation can raise."""
_TEXTS = (
    *("alert", "source", "kind", "validators", "other_alerts", "no_control", "validator_names"),
    *("recovery_unknown", "name"),
)
_CONTROLS_S = 30.0
"""The nominal CPU time that all control runs for one run or study may take."""
_SECTIONS = {"adversary": "adversaries", "fault": "faults"}


@dataclass(frozen=True, slots=True)
class ThreatTimeline:
    """The instants of one attack or fault, in nanoseconds after it began; None if never.

    Accusations, punishments and exclusions are those of its own validators. Alerts, levels and
    gaps are those of the whole network, until this one has ended and another one begins. An alert
    counts only if operators could watch its metric, and a control run without this one does not
    fire it.

    Attributes:
        attack_ns: When it began, counted from the start of the run.
        alerted_ns: When the first alert fired. `alert` names the rules that fired then.
        detected_ns: The first accusation with proof.
        level_ns: The start of the first epoch at a higher quorum level.
        punished_ns: The first punishment on the committed chain.
        excluded_ns: The start of the first epoch in which no punished validator has a vote.
        usual_gap_ns: The longest time between two commits before any attack or fault. None if
            there were too few commits.
        longest_gap_ns: The longest time without a commit after it began.
        recovered_ns: The end of the last stall of the chain or outage for the users, or 0 if there
            was neither. None if one of them lasted until the run ended, or if it is unknown.
        source: `adversary` or `fault`. `index` is its position in that list of the scenario.
        validators: The numbers of its attackers, or of the validators that it struck.
        shared_ns: From when another attack or fault was under way too, and may have caused the
            network's events. It is 0 if a gap or an outage had begun under an earlier one.
        other_alerts: The rules that fired before `alerted_ns`, but also fire without this one.
        no_control: Why no control run was made, as one of the diagnosis's obstacles. The first
            alert may then have another cause. It is empty if one was made, or no alert fired.
        validator_names: `validators`, with the user's name in place of each number that has one.
        recovery_unknown: `victims` if the attack aims at single users who were not all served. No
            table says when they were served again. `waiting` if the requests that still wait at
            the end may be late. `offline` if service may have come back while the agents were
            offline. It is empty if `recovered_ns` is known.
        name: The name that the scenario gives to the fault. It is empty if there is none.
    """

    attack_ns: int
    alerted_ns: int | None
    alert: str
    detected_ns: int | None
    level_ns: int | None
    punished_ns: int | None
    excluded_ns: int | None
    usual_gap_ns: int | None
    longest_gap_ns: int
    recovered_ns: int | None
    source: str = ""
    index: int = 0
    kind: str = ""
    validators: str = ""
    shared_ns: int | None = None
    other_alerts: str = ""
    no_control: str = ""
    validator_names: str = ""
    recovery_unknown: str = ""
    name: str = ""


@dataclass(frozen=True, slots=True)
class _Party:
    """An attack or a fault, with the periods in which it acted on each of its validators."""

    source: str
    index: int
    kind: str
    begin_ns: int
    end_ns: int
    spans: dict[int, list[tuple[int, int]]]
    may_offend: bool

    def last_active_ns(self, validator: int, now_ns: int) -> int | None:
        """Return the latest time up to `now_ns` at which it acted on a validator, if it did."""
        begun = (until_ns for at_ns, until_ns in self.spans.get(validator, ()) if at_ns <= now_ns)
        return max((min(until_ns, now_ns) for until_ns in begun), default=None)


def _timelines(
    run: Run, scenario: Scenario, point: int, replicate: int, budget_s: float
) -> Iterator[ThreatTimeline]:
    """Yield the timeline of each attack and fault of a replicate, in the order of their starts.

    Their control runs share `budget_s` of nominal CPU time.
    """

    def table(name: str) -> pl.DataFrame:
        return run.table(name, point=point, replicate=replicate).collect()

    faults = table("faults")
    if faults.filter(event="begin").is_empty():
        return
    if (ended := table("runs")).is_empty():
        raise RunError(f"{run.path.name}: no replicate has ended, the run {run.standing}")
    end_ns = ended["simulated_ns"][0]
    rows = {name: table(name).to_dicts() for name in ("levels", "epochs", "validators")}
    rows["alerts"] = _seen_by_operators(table("alerts"), scenario)
    commits = sorted(table("blocks").filter(status="committed")["committed_ns"])
    tables = partial(run.table, point=point, replicate=replicate)
    waits = CommitWaits.of(commits, known_rows(tables, "idle")).until(end_ns)
    effects = RecordedEffects(tables)
    parties = _parties(faults, effects, scenario, end_ns)
    of_offences = {rule.name for rule in scenario.alert_rules() if rule.metric in _OF_OFFENCES}
    median_ns = median(b - a for a, b in pairwise(commits)) if commits[BASELINE_COMMITS:] else 0
    pause_ns = shortest_pause_ns(scenario, median_ns)
    usual_ns = _usual_gap_ns(commits, waits, parties[0].begin_ns)
    stall_ns = pause_ns if usual_ns is None else STALL * usual_ns
    names = Names(scenario)
    stored = run.stored_result(point, replicate)
    metrics = {} if stored is None else stored.result.metrics
    shared = SharedMetricData(tables, metrics.get("halted_since_ns"), scenario.deadline_ns)
    outages = user_outages(shared)
    observed = observed_outages(shared)
    possible = possible_outages(shared)
    starts_ns = [party.begin_ns for party in parties]
    credit = AlertCredit(run, point, replicate, starts_ns, end_ns, budget_s / len(parties))
    for party, evidence in zip(parties, _evidence_of(parties, table("evidence")), strict=True):
        later = (each.begin_ns for each in parties if each.begin_ns > party.begin_ns)
        until_ns = min((at_ns for at_ns in later if at_ns >= party.end_ns), default=end_ns + 1)
        gaps = usual_ns, *_recovery(waits, party.begin_ns, until_ns, stall_ns)
        own = _timeline(party, evidence, rows, of_offences, until_ns, gaps, credit)
        its = _outages_of(party, outages, until_ns)
        own = _with_users(own, its, _outages_of(party, observed, until_ns), until_ns)
        first_ns = _troubled_since_ns(waits, its, party.begin_ns)
        over_ns = end_ns if own.recovered_ns is None else party.begin_ns + own.recovered_ns
        last_ns = max(until_ns, over_ns)
        attack = scenario.adversaries[party.index] if party.source == "adversary" else None
        has_victims = may_have_unserved_victims(attack, metrics, scenario.deadline_ns)
        if has_victims and own.recovered_ns is not None:
            own = replace(own, recovered_ns=None, recovery_unknown="victims")
        if _outages_of(party, possible, until_ns) and own.recovered_ns is not None:
            own = replace(own, recovered_ns=None, recovery_unknown="waiting")
        beside = (
            max(0, each.begin_ns - party.begin_ns)
            for each in parties
            if each is not party and each.end_ns > first_ns and each.begin_ns < last_ns
        )
        named = ", ".join(map(names.short, sorted(party.spans)))
        own = replace(own, shared_ns=min(beside, default=None), validator_names=named)
        yield replace(own, name=_fault_name(scenario, party))


def _seen_by_operators(alerts: pl.DataFrame, scenario: Scenario) -> Rows:
    """Leave out the alerts whose rules need the simulator's global view."""
    hidden = {
        rule.name
        for rule in scenario.alert_rules()
        if rule.metric in OF_THE_GLOBAL_VIEW or rule.per in OF_THE_GLOBAL_VIEW
    }
    return [row for row in alerts.to_dicts() if row["rule"] not in hidden]


def _outages_of(party: _Party, outages: list[ServiceOutage], until_ns: int) -> list[ServiceOutage]:
    """Leave out the outages of the attack or fault that follows a party at `until_ns`.

    The requests that it holds up were submitted before it, so its outage begins before it does.
    """
    return [each for each in outages if each.end_ns <= until_ns or each.begin_ns < party.end_ns]


def _fault_name(scenario: Scenario, party: _Party) -> str:
    return (scenario.faults[party.index].name or "") if party.source == "fault" else ""


def _troubled_since_ns(waits: Waits, outages: Sequence[ServiceOutage], attack_ns: int) -> int:
    """Return the earliest start of a wait for a commit, or of an outage, that an attack began in.

    Both count for the attack as a whole, although what came before it may have caused them.
    """
    spans = [*waits, *((outage.begin_ns, outage.end_ns) for outage in outages)]
    begun = (from_ns for from_ns, to_ns in spans if from_ns <= attack_ns <= to_ns)
    return min(begun, default=attack_ns)


def _with_users(
    timeline: ThreatTimeline,
    outages: list[ServiceOutage],
    observed: list[ServiceOutage],
    until_ns: int,
) -> ThreatTimeline:
    """Add the users' recovery, which is unknown if it may have come while they were offline."""
    earliest = _put_off(timeline, served_again_ns(observed, timeline.attack_ns, until_ns))
    latest = _put_off(timeline, served_again_ns(outages, timeline.attack_ns, until_ns))
    if earliest == latest:
        return latest
    return replace(timeline, recovered_ns=None, recovery_unknown="offline")


def _put_off(timeline: ThreatTimeline, served_ns: int | None) -> ThreatTimeline:
    """Delay the timeline's recovery until `served_ns`, or clear it if that is None (never)."""
    if timeline.recovered_ns is None or served_ns is None:
        return replace(timeline, recovered_ns=None)
    return replace(
        timeline, recovered_ns=max(timeline.recovered_ns, served_ns - timeline.attack_ns)
    )


def _parties(
    faults: pl.DataFrame, effects: RecordedEffects, scenario: Scenario, end_ns: int
) -> list[_Party]:
    """Return the attacks and faults that began, the earliest first."""
    found = []
    for (source, index, kind), rows in faults.group_by("source", "index", "kind"):
        if not (whole := active_spans(rows, end_ns)):
            continue
        by_node = rows.filter(pl.col("node") >= 0).group_by("node")
        spans = {node: active_spans(own, end_ns) for (node,), own in by_node}
        attack = scenario.adversaries[index] if source == "adversary" else None
        may_offend = getattr(attack, "signs_twice", False) or kind in _MAY_OFFEND or is_own(kind)
        may_offend |= any(FaultEffect.DATA_LOST in effects.of(row) for row in rows.to_dicts())
        found.append(_Party(source, index, kind, whole[0][0], whole[-1][1], spans, may_offend))
    return sorted(found, key=lambda party: (party.begin_ns, party.source, party.index))


def _evidence_of(parties: Sequence[_Party], evidence: pl.DataFrame) -> list[Rows]:
    """Return the accusations and punishments of each party.

    An offender may belong to several parties. Its offence is then that of the ones that can lead to
    evidence, and among these, of the ones that acted on it last before the accusation.
    """
    found: list[Rows] = [[] for _ in parties]
    for _, offence in evidence.sort("time_ns").group_by("offender", "kind", "epoch", "view"):
        rows = offence.to_dicts()
        claims = {}
        for place, party in enumerate(parties):
            active_ns = party.last_active_ns(rows[0]["offender"], rows[0]["time_ns"])
            if active_ns is not None:
                claims[place] = party.may_offend, active_ns
        for place, claim in claims.items():
            if claim == max(claims.values()):
                found[place] += rows
    return found


def _timeline(
    party: _Party,
    evidence: Rows,
    rows: dict[str, Rows],
    of_offences: set[str],
    until_ns: int,
    gaps: tuple[int | None, int, int | None],
    credit: AlertCredit,
) -> ThreatTimeline:
    """Return a party's timeline. The network's events count for it before `until_ns`.

    The alerts `of_offences`, and a level that rises for offences, count only after its own.
    """
    accused = [row["time_ns"] for row in evidence if row["event"] == "accused"]
    punished = [row["time_ns"] for row in evidence if row["event"] == "punished"]

    def counts(time_ns: int, offences_ns: list[int] | None) -> bool:
        if offences_ns is None:
            return party.begin_ns <= time_ns < until_ns
        return any(offence_ns <= time_ns for offence_ns in offences_ns)

    def first(times_ns: list[int]) -> int | None:
        return min(times_ns) - party.begin_ns if times_ns else None

    fired = [
        row
        for row in rows["alerts"]
        if counts(row["fired_ns"], accused if row["rule"] in of_offences else None)
    ]
    alerts = credit.of(Cause(_SECTIONS[party.source], party.index, party.kind), fired)
    rises = [
        row["time_ns"]
        for row in rows["levels"]
        if row["new_level"] > row["old_level"]
        if counts(row["time_ns"], punished if row["reason"] == "up:byzantine" else None)
    ]
    usual_ns, longest_ns, recovered_ns = gaps
    return ThreatTimeline(
        attack_ns=party.begin_ns,
        alerted_ns=first([row["fired_ns"] for row in alerts.first]),
        alert=_rules_text(alerts.first),
        detected_ns=first(accused),
        level_ns=first(rises),
        punished_ns=first(punished),
        excluded_ns=first(_exclusions(evidence, rows["epochs"], rows["validators"])),
        usual_gap_ns=usual_ns,
        longest_gap_ns=longest_ns,
        recovered_ns=recovered_ns,
        source=party.source,
        index=party.index,
        kind=party.kind,
        validators=", ".join(map(str, sorted(party.spans))),
        other_alerts=_rules_text(alerts.others),
        no_control=alerts.no_control,
    )


def _rules_text(alerts: Rows) -> str:
    """Name the rules of some alerts, the most severe first."""
    grave = ("critical", "warning", "info")
    ranked = sorted((grave.index(row["severity"]), row["rule"]) for row in alerts)
    return ", ".join(dict.fromkeys(rule for _, rule in ranked))


def _usual_gap_ns(commits: list[int], waits: Waits, first_fault_ns: int) -> int | None:
    """Return the longest wait between commits before a time, or None if there were too few."""
    if sum(time_ns < first_fault_ns for time_ns in commits) < BASELINE_COMMITS:
        return None
    baseline = (to_ns - from_ns for from_ns, to_ns in waits if from_ns and to_ns < first_fault_ns)
    return max(baseline, default=None)


def _recovery(
    waits: Waits, attack_ns: int, until_ns: int, stall_ns: float
) -> tuple[int, int | None]:
    """Return the longest wait for a commit after the attack, and when the last stall ended.

    A wait that spans `until_ns` counts only if it was a stall by then, and later ones do not count.
    The wait for the first commit counts from the attack on.
    """
    _, end_ns = waits[-1]
    gaps = []
    for start_ns, to_ns in waits:
        from_ns = start_ns or attack_ns
        if to_ns >= attack_ns and from_ns < until_ns:
            is_stalled = until_ns - from_ns > stall_ns
            gaps.append((from_ns, to_ns if is_stalled else min(to_ns, until_ns)))
    longest_ns = max((to_ns - from_ns for from_ns, to_ns in gaps), default=0)
    stalls = [to_ns for from_ns, to_ns in gaps if to_ns - from_ns > stall_ns]
    if not stalls:
        return longest_ns, 0
    return longest_ns, None if stalls[-1] == end_ns else stalls[-1] - attack_ns


def _exclusions(evidence: Rows, epochs: Rows, validators: Rows) -> list[int]:
    """Return the starts of the epochs in which no validator punished so far has a vote."""
    members = {(r["epoch"], r["validator"]) for r in validators if r["member"]}
    found = []
    for epoch in epochs:
        guilty = [
            row["offender"]
            for row in evidence
            if row["event"] == "punished" and row["time_ns"] <= epoch["started_ns"]
        ]
        if guilty and not any((epoch["epoch"], who) in members for who in guilty):
            found.append(epoch["started_ns"])
    return found


def courses(run: Run) -> pl.DataFrame:
    """Return one row for each attack and fault of each replicate, with times in nanoseconds."""
    points = stored_scenario(run).points()
    replicates = list(run.replicates())
    budget_s = _CONTROLS_S / max(1, len(replicates))
    found = [
        {"point": point, "replicate": replicate, **asdict(seen)}
        for point, replicate in replicates
        for seen in _timelines(run, points[point].scenario, point, replicate, budget_s)
    ]
    names = ["point", "replicate", *ThreatTimeline.__dataclass_fields__]
    schema = {name: pl.String if name in _TEXTS else pl.Int64 for name in names}
    return pl.DataFrame(found, schema=schema)


def timeline_frame(runs: Sequence[Run]) -> pl.DataFrame:
    """Return the `courses` of several runs, each row with its scenario's name and its settings."""
    if not runs:
        raise ValueError("a timeline needs at least one run")
    frames = []
    for run in runs:
        rows = courses(run)
        labels = [", ".join(f"{path}={value}" for path, value in point) for point in run.settings]
        settings = pl.Series("settings", [labels[point] for point in rows["point"]], pl.String)
        name = pl.lit(str(run.manifest["scenario"]["name"])).alias("scenario")
        frames.append(rows.select(name, settings, pl.all()))
    return pl.concat(frames)
