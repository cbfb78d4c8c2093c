"""Add to a verdict what keeps the network from going on as it has: its load, a limit, or a halt.

These lines need no expectation. They are left out if the scenario expects harm, as one that
demonstrates an overload or an attack does.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import ceil
from statistics import median

from sim.engine.build import Replicate
from sim.engine.judging.halts import coming_halt
from sim.engine.judging.limits import ResourceLimits
from sim.engine.judging.load.judge import LONG_S, judge_load, overloaded_machines
from sim.engine.judging.load.judgement import LoadFinding, LoadJudgement
from sim.engine.judging.machine_use import WARM_UP_SHARE, MachineAccount
from sim.monitor.verdict import (
    KEEPS_QUORUM,
    NOT_TESTED,
    SUSTAINED,
    WITHIN_LIMITS,
    VerdictLine,
    halt_text,
)
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.summary import Metrics
from sim.record.metrics.unfinished import commit_waits
from sim.scenario import sizing
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import (
    LivenessCheck,
    MetricCheck,
    bounds_losses,
    expects_harm,
)
from sim.settings.fields import Derived
from sim.settings.quantities import DURATION, SHARE
from sim.world.agents.kinds import GROUPS

_MANY_AGENTS = 10_000
_MANY_BYTES_PER_S = 10_000_000
"""With fewer agents and less traffic between regions, a run is far below every provider's limit."""
_PROMPT_NS = 50_000_000
"""The time that a transaction may take beyond its block's, without having queued anywhere."""
_HALT_MARGIN = 2
"""A run of this many times the estimated time of a halt shows it, however the leaders are drawn."""


def outlook(
    replicate: Replicate, account: MachineAccount, metrics: Metrics, *, is_overdue: bool
) -> list[VerdictLine]:
    """Return the lines that a complete replicate misses or leaves untested, if it has any.

    `is_overdue` says whether the run ended in an unusually long wait for a commit.
    """
    if any(map(expects_harm, account.scenario.expect)):
        return []
    lines = list(_of_quorum(replicate, account, metrics))
    if exceeded := _exceeded_limits(account, metrics):
        lines.append(VerdictLine(WITHIN_LIMITS, "missed", "; ".join(exceeded)))
    return [*lines, *_of_load(account, metrics, is_overdue=is_overdue)]


def _of_quorum(
    replicate: Replicate, account: MachineAccount, metrics: Metrics
) -> Iterator[VerdictLine]:
    """Yield a line for a halt that is to come, or one that no expectation reports."""
    scenario = account.scenario
    if halted := halt_text(metrics):
        names = (each.metric for each in scenario.expect if isinstance(each, MetricCheck))
        is_bounded = any(isinstance(each, LivenessCheck) for each in scenario.expect)
        if not is_bounded and "longest_commit_gap" not in names:
            yield VerdictLine(KEEPS_QUORUM, "missed", halted)
    elif metrics["signing_weight_ppm"] != PPM and (halt := coming_halt(replicate)):
        consensus = scenario.consensus
        gap_ns = median(commit_waits(account.tables).lengths_ns() or [consensus.timer_base_ns])
        timer_ns = min(2 * consensus.timer_base_ns, consensus.longest_timer_ns)  # It backs off.
        # A lost leader also fails the view before its own, whose votes it should have collected.
        timeouts = halt.timeouts * (1 + PPM / max(1, halt.signing_ppm))
        at_ns = account.ended_ns + halt.blocks * gap_ns + timeouts * timer_ns
        signing, quorum = (SHARE.approximate(e, 3) for e in (halt.signing_ppm, halt.quorum_ppm))
        found = f"only {signing} of the voting weight can still sign, and the quorum is {quorum}"
        if halt.blocks:
            found = (
                f"the chain is heading for a permanent halt at about {_rounded(at_ns)}, when the "
                f"adaptive quorum is {quorum} and only {signing} of the voting weight can sign"
            )
        yield _untested(KEEPS_QUORUM, found, _HALT_MARGIN * at_ns)


def _exceeded_limits(account: MachineAccount, metrics: Metrics) -> list[str]:
    """Name the exceeded limits that are only accounted, and so do not slow the run down."""
    scenario = account.scenario
    is_stated = scenario.validators.disk or any(each.machine for each in account.servers.hardware)
    found = sizing.exhausted(scenario) if is_stated else []
    bytes_per_s = (metrics["cross_region_bytes"] or 0) * SECOND_NS / account.ended_ns
    has_many_agents = scenario.agents is not None and scenario.agents.count >= _MANY_AGENTS
    if has_many_agents or bytes_per_s >= _MANY_BYTES_PER_S:
        found += sizing.exceeded_limits(account.provider_uses())
    return found


def _of_load(
    account: MachineAccount, metrics: Metrics, *, is_overdue: bool
) -> Iterator[VerdictLine]:
    """Yield the gravest finding of the judge of load, or else its gravest doubt."""
    limits = ResourceLimits(account)
    if _may_fall_behind(account.scenario, metrics):
        load = judge_load(limits)
    else:
        load = LoadJudgement(tuple(overloaded_machines(limits)))
    findings = [each for each in load.findings if _counts(each, load, account)]
    doubts = [e for e in load.doubts if _is_alarming(e) and _counts(e, load, account)]
    if metrics["halted_since_ns"] is not None:
        # The halt has its own line, and is why transactions wait.
        findings = [each for each in findings if each.spares_chain]
        doubts = []
    elif is_overdue and load.resource is None:
        # The chain may resume, and then work its backlog off.
        doubts[:0] = (each for each in findings if each.requests == "transactions")
        findings = [each for each in findings if each not in doubts]
    if metrics["stalled_since_ns"] and metrics["transactions_waiting"]:
        doubts.insert(0, LoadFinding("backlog", detail="transactions pile up at a stalled chain"))
    if findings:
        yield VerdictLine(SUSTAINED, "missed", str(findings[0]))
    elif doubts:
        long_ns = round(LONG_S / (1 - WARM_UP_SHARE)) * SECOND_NS
        yield _untested(SUSTAINED, str(doubts[0]), max(long_ns, 2 * account.ended_ns))


def _may_fall_behind(scenario: Scenario, metrics: Metrics) -> bool:
    """Return False without requests, or if clients' transactions made the next block throughout.

    That spares the smallest runs of a sweep the queries of the judge, a fifth of their time.
    """
    if not any(metrics[f"{group}_offered"] for group in GROUPS):
        return False
    if (
        scenario.agents
        or scenario.faults
        or metrics["transactions_refused"]
        or metrics["transactions_failed"]
    ):
        return True
    taken_ns, block_ns = metrics["commit_latency_p99_ns"], metrics["block_latency_p50_ns"]
    if taken_ns is None or block_ns is None or (scenario.clouds and scenario.clouds.custody):
        return True
    return taken_ns > block_ns + scenario.consensus.min_block_interval_ns + _PROMPT_NS


def _counts(finding: LoadFinding, load: LoadJudgement, account: MachineAccount) -> bool:
    """Return whether a finding counts: a brief machine overload or an accepted loss does not."""
    checks = account.scenario.expect
    match finding.reason:
        case "machine":
            return not finding.is_burst(account.ended_ns - account.first * SECOND_NS)
        case "failures":
            return isinstance(checks, Derived)
        case "refusals" | "full" | "short" if load.refusals:
            # A network that sheds its excess can stay saturated forever.
            return not any(map(bounds_losses, checks))
    return True


def _is_alarming(doubt: LoadFinding) -> bool:
    """Return whether a doubt is a sign of overload. That a run is short is none by itself."""
    if doubt.reason == "short":
        return doubt.is_steep or doubt.is_at_limit
    return doubt.reason in ("backlog", "queue", "full")


def _untested(expectation: str, found: str, needed_ns: float) -> VerdictLine:
    """Return a `not tested` line that says how long a run would decide the expectation."""
    return VerdictLine(
        expectation, NOT_TESTED, f"{found}; a run of {_rounded(needed_ns)} would decide"
    )


def _rounded(time_ns: float) -> str:
    """Format a duration, rounded up to a multiple of 5 s."""
    return DURATION.format(ceil(time_ns / (5 * SECOND_NS)) * 5 * SECOND_NS)
