"""Decide whether a run has enough requests to support a stated share or percentile.

Both allow some share of the requests to fare badly, which is their *tolerance*. A sample supports
one if the bound also holds with the tolerance that 95 % confidence leaves. The test takes the
requests to be independent.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping
from dataclasses import replace

from sim.engine.judging.asked_metrics import value_of
from sim.engine.judging.checks import NamedCheck, shortfall, too_few
from sim.engine.judging.machine_use import MachineAccount
from sim.monitor.binomial import upper_bound_ppm
from sim.monitor.verdict import NOT_TESTED, judge_metric
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.sections.checks import (
    CountCheck,
    DurationCheck,
    MetricCheck,
    ShareCheck,
    bounds,
    first_second,
    percentile_of,
    summary_name,
    traits_of,
)
from sim.world.agents.kinds import GROUPS

_OF_ALL = ("requests", "agents")
"""The subjects of the metrics that rest on the requests of all groups."""


def tolerance_ppm(check: MetricCheck) -> int:
    """Return the share of requests that may fare badly; 0 if the check is no such statistic.

    A bound that allows none, such as `at_least: 100 %`, is about the run itself.
    """
    traits = traits_of(check.metric)
    at_least, at_most = bounds(check)
    if traits.subject not in (*GROUPS, *_OF_ALL):
        return 0
    if isinstance(check, DurationCheck) and (found := percentile_of(check.metric)):
        return 0 if at_most is None else PPM - found[1]
    if isinstance(check, ShareCheck) and traits.is_achieved:
        return PPM - at_least if at_least else 0
    return (at_most or 0) % PPM if isinstance(check, ShareCheck) and traits.is_unserved else 0


def support(
    check: MetricCheck, account: MachineAccount, metrics: Mapping[str, int | None], parts: int = 1
) -> NamedCheck:
    """Judge the side of a check that has a tolerance, with the sample of one run.

    With `parts`, the check must hold even if all that fared badly fell into one such part of it.
    """

    def judged(tolerated_ppm: int) -> NamedCheck:
        asked = _with_tolerance(check, tolerated_ppm)
        value = value_of(account, metrics, asked)
        return NamedCheck(*judge_metric(asked, {**metrics, summary_name(asked): value}, True))

    stated_ppm = tolerance_ppm(check)
    plain = judged(stated_ppm)
    if plain.outcome != "met":
        return plain
    subject = traits_of(check.metric).subject
    counts = (
        CountCheck(metric=f"{group}_offered", region=check.region)
        for group in (GROUPS if subject in _OF_ALL else [subject])
    )
    offered = sum(value_of(account, metrics, each) or 0 for each in counts)
    requests = round(offered * (1 - first_second(check) * SECOND_NS / account.ended_ns))
    most = bisect_right(range(requests), stated_ppm, key=lambda n: upper_bound_ppm(n, requests)) - 1
    few = too_few(requests, PPM - stated_ppm)
    if most < 0:
        wants = shortfall(requests, PPM - stated_ppm)
        return plain._replace(outcome=NOT_TESTED, found=few, wants=wants, lacks_requests=True)
    left_ppm = most * PPM // requests // parts
    if held_ppm := _held_ppm(check, account, metrics):
        left_ppm -= held_ppm
        few = "messages that are still held for offline agents will add to it"
    if left_ppm < 0 or judged(left_ppm).outcome != "met":
        return plain._replace(outcome=NOT_TESTED, found=few)
    return plain


def _with_tolerance(check: MetricCheck, ppm: int) -> MetricCheck:
    """Return the side of a check that has a tolerance, with another one."""
    if isinstance(check, DurationCheck):
        latency = check.metric.rpartition("_p")[0]
        rank = f"{(PPM - ppm) / 1e4:.4f}".rstrip("0").rstrip(".")
        return replace(check, metric=f"{latency}_p{rank}", at_least_ns=None)
    assert isinstance(check, ShareCheck)
    if traits_of(check.metric).is_achieved:
        return replace(check, at_least_ppm=PPM - ppm, at_most_ppm=None)
    return replace(check, at_least_ppm=None, at_most_ppm=ppm)


def _held_ppm(
    check: MetricCheck, account: MachineAccount, metrics: Mapping[str, int | None]
) -> int:
    """Return the share of messages that a bound on their latency has yet to see delivered."""
    agents = account.scenario.agents
    if not isinstance(check, DurationCheck) or traits_of(check.metric).subject != "messages":
        return 0
    if agents is None or 0 < agents.store.ttl_ns < (check.at_most_ns or 0):
        return 0
    held, expiring, offered = (
        metrics.get(f"messages_{what}") or 0 for what in ("held", "expiring", "offered")
    )
    return (held - expiring) * PPM // max(1, offered)
