"""The lines of a verdict as they are shown, with a remark where a metric's name could mislead.

Some metrics count nearly the same thing as a figure in the headlines, or sound as if they did. The
remark says what the metric counts, so that the two figures do not seem to contradict each other.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress

from sim.analysis.formatting import in_words, join, plural
from sim.analysis.results import is_single, stored_results
from sim.analysis.story.requests import Metrics
from sim.monitor.verdict import PASSING, VerdictLine
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import Run
from sim.scenario.sections.checks import HONEST

_MOST_RANGES = 8
_OVER_TIME = "averaged over time; `served_in_time` averages over requests"
_REMARKS = {
    "lookup_success": "counts the gateways' directory queries, not the agents' lookups",
    "lost_messages": "a self-check of the simulator; failed messages are not counted",
    "registrations_lost": "failed registrations are not counted",
    "agent_availability": _OVER_TIME,
    "worst_region_availability": _OVER_TIME,
    "commit_share": "in committed blocks, whether or not confirmed by a quorum",
}
_COUNTED_AS = {
    "transactions_committed": "transactions_served",
    "commit_share": "transactions_offered",
    "messages_delivered": "messages_served",
    "delivery_share": "messages_offered",
}
"""For metrics without a twin for honest users, one whose twin shows if attackers are included."""


def remark(metric: str, metrics: Metrics) -> str:
    """Return the words that follow a metric's value; empty if it cannot be misread."""
    parts = [_REMARKS[metric]] if metric in _REMARKS else []
    if metric == "transactions_committed" and metrics.get("transactions_served") is not None:
        ahead = (metrics[metric] or 0) - (metrics["transactions_served"] or 0)
        if ahead > 0:
            parts.append(f"in committed blocks, {ahead:,} of them not yet confirmed by a quorum")
    name = _COUNTED_AS.get(metric, metric)
    names = (name, f"{name}_ns", f"{name}_ppm")
    if any(HONEST + n in metrics and metrics[HONEST + n] != metrics.get(n) for n in names):
        parts.append("including the attackers' own requests")
    return ", ".join(parts)


def with_remarks(lines: Iterable[VerdictLine], metrics: Metrics) -> list[VerdictLine]:
    """Return the lines of one replicate's verdict, each with the remark on its metric."""
    found = []
    for line in lines:
        text = remark(line.expectation.partition(" ")[0], metrics)
        has_value = text and line.found != "nothing to measure"
        found.append(line._replace(found=f"{line.found} ({text})") if has_value else line)
    return found


def line_text(line: VerdictLine) -> str:
    """Return what was expected and what was found, with the metric's title for its name."""
    return f"{in_words(line.expectation)}: {line.found}"


def parse_lines(evidence: Iterable[str]) -> list[VerdictLine]:
    """Return the lines of a verdict from their stored text."""
    lines = []
    for text in evidence:
        outcome, _, rest = text.partition(": ")
        expectation, _, found = rest.partition(": ")
        lines.append(VerdictLine(expectation, outcome, found))
    return lines


def verdict_lines(run: Run) -> list[VerdictLine]:
    """Return the lines of a stored run's verdict, the worst first; none if it has not ended."""
    with suppress(NotRecorded):
        stored = stored_results(run) if is_single(run) else []
        metrics = stored[0].result.metrics if stored else {}
        return with_remarks(parse_lines(run.summary.get("evidence", ())), metrics)
    return []


def unmet_in_sweep(run: Run) -> list[VerdictLine]:
    """Return one line for each expectation that runs of a sweep did not meet, with their points.

    An expectation that was met with a remark on what was not tested gets a line with that remark.
    """
    stored = stored_results(run)
    points = defaultdict[VerdictLine, list[int]](list)
    for each in stored:
        for at, (expectation, outcome, found) in enumerate(each.lines):
            if outcome not in PASSING or at in each.remarked:
                line = VerdictLine(expectation, outcome, found if outcome == "met" else "")
                points[line].append(each.result.point)
    lines = []
    for line, own in points.items():
        runs = f"{len(own):,} of {plural(len(stored), 'run')}"
        where = f"in {runs}, at {_points_text(sorted(set(own)))}"
        lines.append(line._replace(found=join(line.found, where, by="; ")))
    return lines


def _points_text(points: Sequence[int]) -> str:
    """List ascending points with ranges, as in `points 2, 5 to 9`, or count them if scattered."""
    ranges: list[list[int]] = []
    for point in points:
        if ranges and ranges[-1][-1] == point - 1:
            ranges[-1][1:] = [point]
        else:
            ranges.append([point])
    if len(ranges) > _MOST_RANGES:
        return plural(len(points), "point")
    listed = ", ".join(" to ".join(map(str, ends)) for ends in ranges)
    return f"point{'s' if points[1:] else ''} {listed}"
