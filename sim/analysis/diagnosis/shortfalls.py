"""Find the unserved users and the failed expectations of a replicate, and have them explained."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TypeAlias

from sim.analysis.diagnosis.causes import Cause, entries_of
from sim.analysis.diagnosis.conclusions import Conclusion
from sim.analysis.diagnosis.course import RunCourse
from sim.analysis.diagnosis.effects import STRANDED, Effect, Shortfall, unserved_count
from sim.analysis.diagnosis.recorded import Recorded
from sim.analysis.diagnosis.service import Metrics
from sim.analysis.diagnosis.unserved import absence_text, absent_at_the_end, worst_served
from sim.analysis.diagnosis.wording import Incident
from sim.analysis.formatting import capitalise, in_words, plural
from sim.analysis.replicate import RunData
from sim.monitor.verdict import FAILED
from sim.scenario.sections.checks import Check, LivenessCheck, MetricCheck, Safety

Conclude: TypeAlias = Callable[[Effect, Sequence[Cause]], Conclusion]
_MOST_EXPECTATIONS = 3
_OF_FORKS = tuple(
    f"{monitor} holds" for monitor in ("agreement", "certificate_uniqueness", "ledger_equality")
)
"""The lines of a verdict that only restate a fork, if the scenario expects nothing of safety."""
_OF_STALLS = ("longest_commit_gap", "halted_since", "stalled_since")
"""The metrics that only restate a time without a commit."""


def unserved_users(course: RunCourse, metrics: Metrics, conclude: Conclude) -> Incident | None:
    """Return the users that fared worst, with the cause; None if all were served."""
    subject = worst_served(metrics)
    count = unserved_count(metrics, subject)
    if not count:
        return None
    end_ns = course.recorded.end_ns
    absent = absent_at_the_end(course)
    names = course.recorded.names
    entries = entries_of(course.recorded.scenario, before_ns=end_ns)
    entries.sort(key=lambda entry: entry not in absent)
    found = conclude(Shortfall(subject, end_ns, count), entries)
    what = f"{count:,} {subject} from honest users were not served"
    if subject == STRANDED:
        what = f"{plural(count, 'agent')} had no gateway"
    return found.incident(
        *("unserved", 0, end_ns, end_ns),
        title="Unserved requests",
        when="at the end",
        what=what,
        event=what,
        reason=found.reason(
            lambda cause: absence_text(*absent[cause], names) if cause in absent else ""
        ),
        evidence=[f"{capitalise(what)} at the end."],
        form="name" if found.causes and found.causes[0] not in absent else None,
    )


def missed_expectations(
    recorded: Recorded, incidents: Sequence[Incident], conclude: Conclude
) -> Iterator[Incident]:
    """Yield the first expectations that failed, except those that only restate an incident."""
    end_ns = recorded.end_ns
    # What has caused an incident is the most likely cause of a failed expectation too.
    likely = [e for each in incidents for e in (*each.causes, *each.suspects[:1])]
    entries = entries_of(recorded.scenario, before_ns=end_ns)
    entries.sort(key=lambda entry: entry not in likely)
    for expectation, outcome, seen in _failed_lines(recorded.data, incidents)[:_MOST_EXPECTATIONS]:
        found = conclude(Shortfall(expectation, end_ns), entries)
        what = f"the run {outcome} “{in_words(expectation)}”"
        yield found.incident(
            *("missed", 0, end_ns, end_ns),
            title=f"{capitalise(outcome)} expectation",
            when="over the whole run",
            what=what,
            event=what,
            reason=found.reason(lambda _: ""),
            evidence=[f"Expected: {in_words(expectation)}. Found: {seen.partition(': ')[0]}."],
            form="name" if found.causes else None,
        )


def _failed_lines(data: RunData, incidents: Sequence[Incident]) -> list[tuple[str, str, str]]:
    """Return the failed lines of the verdict, which begins with one line for each expectation."""
    kinds = {each.kind for each in incidents}
    has_forked = bool(kinds & {"fork", "conflict"})
    has_waited = bool(kinds & {"halt", "stall", "pause"})

    def is_restated(expectation: str, check: Check | None) -> bool:
        if isinstance(check, MetricCheck):
            return has_waited and check.metric in _OF_STALLS
        if isinstance(check, LivenessCheck):
            return has_waited
        if check is None and not expectation.endswith((" holds", " held")):
            return True  # The built-in checks name their own causes.
        is_safety = isinstance(check, Safety) or expectation in (*_OF_FORKS, "safety held")
        return has_forked and is_safety

    stored = data.run.stored_result(data.point, data.replicate)
    lines = () if stored is None else stored.lines
    checks = dict(enumerate(data.scenario.expect))
    return [
        line
        for index, line in enumerate(lines)
        if line[1] in FAILED and not is_restated(line[0], checks.get(index))
    ]
