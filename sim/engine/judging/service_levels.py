"""Measure a scenario's service levels over the later part of a run, such as after a failover."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from sim.engine.judging.asked_metrics import measured_from
from sim.engine.judging.machine_use import MachineAccount
from sim.monitor.verdict import VerdictLine, is_too_close, judge_metric
from sim.record.metrics.asked import asked_metric
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import (
    UTILISATIONS,
    Check,
    DurationCheck,
    LivenessCheck,
    MetricCheck,
    ShareCheck,
    expects_harm,
    summary_name,
    traits_of,
)


def is_service_level(check: Check) -> bool:
    """Return whether an expectation says how well the network serves, and not what happens."""
    if not isinstance(check, MetricCheck):
        return isinstance(check, LivenessCheck)
    return traits_of(check.metric).is_service and not expects_harm(check)


def bounds_damage(check: Check) -> bool:
    """Return whether an expectation bounds what a disturbance may cost, such as its pause."""
    if not isinstance(check, MetricCheck):
        return isinstance(check, LivenessCheck)
    return traits_of(check.metric).is_damage and not expects_harm(check)


def needs_whole_run(check: Check) -> bool:
    """Return whether a service level has no table, so that only a run's verdict can judge it."""
    if not isinstance(check, MetricCheck) or check.metric in UTILISATIONS:
        return False
    return is_service_level(check) and asked_metric(check.metric).measure is None


def missed_levels(
    account: MachineAccount, first: int, checks: Sequence[Check]
) -> Iterator[tuple[Check, VerdictLine]]:
    """Yield the service levels that a run misses from the second `first` on, with their lines.

    One whose bound lies within the error of a histogram is `not tested`.
    """
    for stated in filter(is_service_level, checks):
        check = stated
        if isinstance(stated, LivenessCheck):
            bound_ns = stated.liveness.commit_within_ns
            check = DurationCheck(metric="longest_commit_gap", at_most_ns=bound_ns)
        assert isinstance(check, MetricCheck)
        if isinstance(check, DurationCheck | ShareCheck) and stated not in account.scenario.expect:
            check = replace(check, after_ns=None)  # It refers to the events of another scenario.
        value = measured_from(account, first, check)
        line = judge_metric(check, {summary_name(check): value}, complete=True)
        # A wait that is still open and within its bound does not count against the run.
        if line.outcome == "missed" or is_too_close(check, value):
            yield stated, line


def key_of(check: Check, scenario: Scenario) -> str:
    """Return the key under which a scenario states an expectation, or "" if it does not."""
    return f"expect.{scenario.expect.index(check)}" if check in scenario.expect else ""
