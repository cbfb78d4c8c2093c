"""Describe what became of a run's requests: those of honest users first, the attackers' apart.

A transaction is *confirmed* once a quorum has committed it. The word keeps these figures apart from
the metric `transactions_committed`, which counts a block from its first commit by any validator.
"""

from __future__ import annotations

from collections.abc import Mapping

from sim.analysis.formatting import DIGITS, UNRECORDED, deadline_text, join, time_text
from sim.protocol.units import PPM
from sim.record.metrics.outcomes import OUTCOMES, RequestCounts, outcome_of
from sim.scenario.sections.checks import HONEST
from sim.settings.quantities import SHARE, AtLeast, Between, merged, shown_values
from sim.world.agents.kinds import GROUPS

Metrics = Mapping[str, int | None]

OUTCOME_WORDS = dict(zip(OUTCOMES, OUTCOMES, strict=True)) | {
    "waiting": "still pending",
    "held": "held for offline agents",
}
SERVED = {
    "transactions": ("confirmed", "commit_latency"),
    "messages": ("delivered", "delivery_latency"),
    "lookups": ("answered", "lookup_latency"),
    "registrations": ("confirmed", "registration_latency"),
}
"""For each group of requests: the verb for a served request, and its latency metric."""
_TELLING_PPM = 1_000
"""From this share on, the refused requests that a latency leaves out are named beside it."""
_MANY_REFUSED_PPM = 10_000


def of_honest_users(metrics: Metrics) -> dict[str, int | None]:
    """Return the metrics with the honest users' values under the plain names, where recorded."""
    honest = {
        name.removeprefix(HONEST): metrics[name] for name in metrics if name.startswith(HONEST)
    }
    return {**metrics, **honest}


def by_attackers(metrics: Metrics, name: str) -> int:
    """Return the part of a count of requests that attacks sent; 0 if that was not recorded."""
    whole = metrics.get(name)
    honest = metrics.get(HONEST + name)
    return 0 if whole is None or honest is None else whole - honest


def share_text(share_ppm: int) -> str:
    """Format a share, or the range that it lies in, with three digits."""
    if isinstance(share_ppm, Between) and share_ppm.most < PPM:
        ends: tuple[int, ...] = int(share_ppm), share_ppm.most
    elif isinstance(share_ppm, AtLeast):
        ends = (share_ppm,)
    else:
        ends = shown_values(share_ppm, DIGITS)
    return " to ".join(dict.fromkeys(map(_rounded_share, merged(ends, is_share=True))))


def _rounded_share(share_ppm: int) -> str:
    """Format one share. It never rounds to 0 % or to 100 %."""
    if 0 < share_ppm < 100:
        return "< 0.01 %"
    if 999_000 < share_ppm < PPM:
        return "> 99.9 %"
    text = SHARE.approximate(share_ppm, DIGITS)
    return f"at least {text}" if isinstance(share_ppm, AtLeast) and share_ppm < PPM else text


def count_text(count: int, offered: int) -> str:
    """Format a count with its share of all offered: `1,200 (3 %)`."""
    return f"{count:,} ({share_text(max(count * PPM // offered, min(count, 1)))})"


def latency_text(metrics: Metrics, name: str) -> str:
    """Format the median and the 99th percentile of a latency."""
    if metrics.get(f"{name}_p50_ns", 0) is None:
        is_opaque = name == "block_latency" and metrics.get("blocks_discarded", 0) is None
        return (
            "unknown: external programs do not report proposals"
            if is_opaque
            else "unknown: none completed"
        )
    return ", ".join(f"{p} {time_text(metrics.get(f'{name}_{p}_ns'))}" for p in ("p50", "p99"))


def in_time_shares(metrics: Metrics) -> dict[str, int]:
    """Return the share of each group's honest requests that was served in time, where recorded."""
    shares = {group: metrics.get(f"{group}_served_in_time_ppm") for group in GROUPS}
    return {group: share for group, share in shares.items() if share is not None}


def in_time_text(metrics: Metrics, deadline_ns: int) -> str:
    """Return each group's share that was served within the deadline; empty if not recorded."""
    shares = in_time_shares(metrics).items()
    named = ", ".join(f"{share_text(share)} of {group}" for group, share in shares)
    return named and f"served within {deadline_text(deadline_ns)}: {named}"


def attackers_text(metrics: Metrics) -> str:
    """Return a line for each group of requests that attacks sent; empty if they sent none."""
    return "\n".join(
        f"sent {offered:,} {group} ({by_attackers(metrics, f'{group}_served'):,} "
        f"{SERVED[group][0]}), excluded from the other figures"
        for group in GROUPS
        if (offered := by_attackers(metrics, f"{group}_offered"))
    )


def group_text(metrics: Metrics, group: str, rate: str, requests: RequestCounts | None) -> str:
    """Return the rate and latency of a group, then its outcomes; empty if none was offered."""
    if not metrics.get(f"{group}_offered", metrics.get(f"{group}_served")):
        return ""
    return "\n".join([_rate_text(metrics, group, rate), *_counts(metrics, group, requests)])


def expired_text(metrics: Metrics) -> str:
    """Return a clause on the share of messages that expire while they are held.

    The share of requests served in time leaves these messages out, so the clause stands beside it.
    It is empty if only few expire.
    """
    expired, expiring, offered = (
        metrics.get(f"messages_{what}") or 0 for what in ("expired", "expiring", "offered")
    )
    if not offered or (expired + expiring) * PPM < _TELLING_PPM * offered:
        return ""
    share = share_text((expired + expiring) * PPM // offered)
    return f"the {share} of messages that expire while their recipients are offline"


def unregistered_text(metrics: Metrics) -> str:
    """Return a clause on refused messages that the share served in time leaves out, if many."""
    refused_ppm = metrics.get("messages_refused_share_ppm") or 0
    in_time_ppm = metrics.get("messages_served_in_time_ppm")
    if in_time_ppm is None or refused_ppm - (PPM - in_time_ppm) < _MANY_REFUSED_PPM:
        return ""
    share = share_text(refused_ppm)
    return f"the {share} of messages that were refused"


def _rate_text(metrics: Metrics, group: str, rate: str) -> str:
    """Return the rate and latency of a group of requests, with the refused share beside it."""
    verb, latency = SERVED[group]
    text = f"{rate} {verb}"
    if metrics[f"{latency}_p50_ns"] is not None:
        which = "latency by id" if group == "lookups" else "latency"
        text += f", {which} {latency_text(metrics, latency)}"
    text = join(text, unfinished_text(metrics, group), by="; ")
    released = metrics.get("messages_released") or 0
    if group == "messages" and released * 100 > (metrics["messages_served"] or 0):
        text += f"\nthe latency includes {released:,} messages that waited for offline agents"
    return text


def unfinished_text(metrics: Metrics, group: str, of: str = "") -> str:
    """Return a clause on the refused and pending requests of a group, if there are many."""
    refused_ppm = metrics.get(f"{group}_refused_share_ppm") or 0
    waiting, offered = (metrics.get(f"{group}_{what}") or 0 for what in ("waiting", "offered"))
    waiting_ppm = waiting * PPM // max(offered, 1)
    return join(
        f"{share_text(refused_ppm)}{of} were refused" if refused_ppm >= _TELLING_PPM else "",
        f"{share_text(waiting_ppm)}{of} were still pending" if waiting_ppm >= PPM // 4 else "",
        by=" and ",
    )


def _counts(metrics: Metrics, group: str, requests: RequestCounts | None) -> list[str]:
    """Return a line for what was offered and served, and one for each other outcome that occurs."""
    if (offered := metrics.get(f"{group}_offered")) is None:
        return [f"offered: {UNRECORDED}"]
    served = count_text(metrics[f"{group}_served"] or 0, offered)
    lines = [f"of {offered:,} offered: {served} {SERVED[group][0]}"]
    for outcome in OUTCOMES[1:]:
        if count := metrics.get(f"{group}_{outcome}"):
            note = _expiry_clause(metrics) if outcome == "held" else _reason(requests, outcome)
            lines.append(f"{count_text(count, offered)} {OUTCOME_WORDS[outcome]}{note}")
    return lines


def _expiry_clause(metrics: Metrics) -> str:
    """Return a clause on how many messages will expire, or "" if that was not measured."""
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
    return f": {reason}" if len(counts) == 1 else f", mostly {reason} ({most:,})"
