"""Summarise a run in a few lines: what went wrong, then throughput, outcomes and latency.

A metric that an older run lacks is shown as "not recorded".
"""

from __future__ import annotations

from contextlib import suppress

from sim.analysis.agent_outages import availability_text
from sim.analysis.formatting import DIGITS, UNRECORDED, rate_text, time_text
from sim.analysis.troubles import Metrics, outcomes_of, study_troubles, troubles
from sim.analysis.utilisation import busiest_resource
from sim.protocol.units import PPM, SECOND_NS
from sim.record.outcomes import GROUPS, OUTCOMES, RequestCounts, outcome_of
from sim.record.runs import ReplicateResult, Run, RunError
from sim.scenario.model import Scenario
from sim.settings.quantities import BANDWIDTH, SHARE, SIZE, plural

OUTCOME_WORDS = dict(zip(OUTCOMES, OUTCOMES, strict=True)) | {
    "waiting": "waiting in the network",
    "held": "held for offline agents",
}
_SERVED = {
    "transactions": ("committed", "commit_latency"),
    "messages": ("delivered", "delivery_latency"),
    "lookups": ("answered", "lookup_latency"),
    "registrations": ("confirmed", "registration_latency"),
}
"""For each group of requests: the verb for a served request, and its latency metric."""
_NAMED_ALERTS = 3


def headlines(run: Run, scenario: Scenario, result: ReplicateResult) -> list[tuple[str, str]]:
    """Return (label, text) lines for a replicate, given the scenario of its point."""
    metrics, lasted_ns = result.metrics, result.simulated_ns
    outcomes, busiest = outcomes_of(run, result), busiest_resource(run, scenario, result)
    found = [*troubles(run, scenario, result, outcomes, busiest)]
    found.append(("blocks", _blocks(metrics, lasted_ns)))
    if metrics.get("rejoin_time_ns") is not None:
        found.append(("state sync", _state_sync(metrics)))
    if availability := availability_text(run, result):
        found.append(("agents", availability))
    for group, kinds in GROUPS.items():
        if f"{group}_served" not in metrics:
            if metrics.get(f"{group}_offered", metrics.get(f"{group}_committed")):
                found.append((group, _of_earlier_release(metrics, group, lasted_ns)))
        elif metrics[f"{group}_offered"]:
            requests = None if outcomes is None else outcomes.of(*kinds)
            lines = [_served(metrics, group, lasted_ns), *_counts(metrics, group, requests)]
            found.append((group, "\n".join(lines)))
    if alerts := _alerts(run, result):
        found.append(("alerts", alerts))
    found.append(("network", _network(metrics, lasted_ns)))
    return [*found, ("busiest", UNRECORDED if busiest is None else busiest.description)]


def study_headlines(run: Run, scenario: Scenario) -> list[tuple[str, str]]:
    """Return (label, text) for each trouble that some replicates of a study had."""
    return study_troubles(run, scenario)


def counted(count: int, offered: int) -> str:
    """Format a count with its share of all offered: `1,200 (3 %)`. It never rounds to 100 %."""
    share_ppm = count * PPM // offered
    if count and share_ppm < 100:
        return f"{count:,} (< 0.01 %)"
    if count < offered and share_ppm > 999_000:
        return f"{count:,} (> 99.9 %)"
    return f"{count:,} ({_share(share_ppm)})"


def _latency(metrics: Metrics, name: str) -> str:
    if metrics.get(f"{name}_p50_ns", 0) is None:
        return "unknown: none ended"
    return ", ".join(f"{p} {time_text(metrics.get(f'{name}_{p}_ns'))}" for p in ("p50", "p99"))


def _share(value: int | None) -> str:
    return f"share {UNRECORDED}" if value is None else SHARE.approximate(value, DIGITS)


def _blocks(metrics: Metrics, duration_ns: int) -> str:
    pace = rate_text(metrics.get("blocks_committed"), duration_ns)
    text = f"{pace} committed, latency {_latency(metrics, 'block_latency')}"
    gap_ns = metrics.get("longest_commit_gap_ns")
    return text if gap_ns is None else f"{text}\nlongest time without a commit: {time_text(gap_ns)}"


def _state_sync(metrics: Metrics) -> str:
    """Return how many validators needed a snapshot, and how long the slowest took to rejoin."""
    rejoined, behind = metrics["validators_rejoined"], metrics["validators_not_rejoined"]
    parts = [f"{plural(rejoined or 0, 'validator')} rejoined"]
    if rejoined:
        parts[0] += (
            f" with {SIZE.approximate(metrics['snapshots_bytes'] or 0, DIGITS)} of snapshots"
        )
    if behind:
        parts.append(f"{behind:,} still behind at the end")
    return f"{', '.join(parts)}\nlongest time to rejoin: {time_text(metrics['rejoin_time_ns'])}"


def _alerts(run: Run, result: ReplicateResult) -> str:
    """Return how many alert rules fired, naming the critical ones; empty if none fired."""
    fired: list[tuple[str, str]] = []
    with suppress(RunError):
        rows = run.table("alerts", point=result.point, replicate=result.replicate)
        fired = sorted(rows.select("rule", "severity").unique().collect().iter_rows())
    if not fired:
        return ""
    critical = [rule for rule, severity in fired if severity == "critical"]
    rest = len(critical) - _NAMED_ALERTS
    named = ", ".join(critical[:_NAMED_ALERTS]) + (f" and {rest} more" if rest > 0 else "")
    return f"{len(fired)} rule{'s' * (len(fired) > 1)} fired; critical: {named or 'none'}"


def _network(metrics: Metrics, duration_ns: int) -> str:
    """Return the mean rate of all bytes between validators, and of those between regions."""
    sent, across = metrics.get("network_bytes"), metrics.get("cross_region_bytes")
    if sent is None or across is None or not duration_ns:
        return UNRECORDED
    whole, part = (
        BANDWIDTH.approximate(size * 8 * SECOND_NS // duration_ns, DIGITS)
        for size in (sent, across)
    )
    return f"{whole} between validators" + (f", {part} of it between regions" if across else "")


def _served(metrics: Metrics, group: str, duration_ns: int) -> str:
    """Return the rate and latency of a group of requests, with the refused share beside it."""
    word, latency = _SERVED[group]
    text = f"{rate_text(metrics[f'{group}_served'], duration_ns)} {word}"
    if metrics[f"{latency}_p50_ns"] is not None:
        text += f", latency{' by id' * (group == 'lookups')} {_latency(metrics, latency)}"
    if metrics[f"{group}_refused"]:
        share_ppm = metrics[f"{group}_refused_share_ppm"] or 0
        text += f", without the {_share(share_ppm) if share_ppm >= 100 else '< 0.01 %'} refused"
    released = metrics["messages_released"] or 0
    if group == "messages" and released * 100 > (metrics["messages_served"] or 0):
        text += f"\nthe latency includes the time for which {released:,} were held"
    return text


def _counts(metrics: Metrics, group: str, requests: RequestCounts | None) -> list[str]:
    """Return a line for what was offered and served, and one for each other outcome that occurs."""
    offered = metrics[f"{group}_offered"] or 0
    served = counted(metrics[f"{group}_served"] or 0, offered)
    lines = [f"of {offered:,} offered: {served} {_SERVED[group][0]}"]
    for outcome in OUTCOMES[1:]:
        if count := metrics.get(f"{group}_{outcome}"):
            note = _will_expire(metrics) if outcome == "held" else _reason(requests, outcome)
            lines.append(f"{counted(count, offered)} {OUTCOME_WORDS[outcome]}{note}")
    return lines


def _will_expire(metrics: Metrics) -> str:
    expiring = metrics.get("messages_expiring")
    if expiring is None:
        return ""
    return f"; {expiring:,} of them will expire" if expiring else "; none will expire"


def _reason(requests: RequestCounts | None, outcome: str) -> str:
    """Return the commonest reason for which requests were dropped with an outcome."""
    dropped = {} if requests is None else requests.dropped
    counts = sorted((int(n.sum()), why) for why, n in dropped.items() if outcome_of(why) == outcome)
    if not counts or counts[-1][1] == outcome:
        return ""
    most, reason = counts[-1]
    return f": {reason}" if len(counts) == 1 else f", most often {reason} ({most:,})"


def _of_earlier_release(metrics: Metrics, group: str, duration_ns: int) -> str:
    """Describe transactions or messages of an older run, which has no separate outcomes."""
    word, latency = _SERVED[group]
    pace = rate_text(metrics.get(f"{group}_{word}"), duration_ns)
    share = _share(metrics.get(latency.replace("latency", "share_ppm")))
    counts = (metrics.get(f"{group}_{state}") for state in ("offered", "pending"))
    offered, pending = (UNRECORDED if count is None else f"{count:,}" for count in counts)
    rest = "waiting or held for offline agents" if group == "messages" else "waiting"
    return (
        f"{pace} {word} ({share}), latency {_latency(metrics, latency)}\n"
        f"offered: {offered}, {rest} at the end: {pending}"
    )
