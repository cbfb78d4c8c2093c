"""Checks of `expect` and `until`: each metric is measured, and each bound can be met."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.faults.rollout import Rollout
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.notes.exposure import byzantine_ppm
from sim.scenario.rules.rulebook import Finding, each, expecting, hint, needs
from sim.scenario.rules.validators import unknown_labels
from sim.scenario.sections.checks import (
    AGENT_METRICS,
    UTILISATIONS,
    DurationCheck,
    Level,
    LivenessCheck,
    MetricCheck,
    Safety,
    ShareCheck,
    bounds,
    is_regional,
    listed_metric,
    needing,
    traits_of,
)
from sim.scenario.sections.until import LEAST_PILOT, Until
from sim.settings.errors import Path
from sim.settings.quantities import DURATION, SHARE


@needs("consensus", "faults", "network", "duration")
def _is_stable_in_time(
    consensus: Any, faults: Any, network: Any, duration: int
) -> Iterator[Finding]:
    """Refuse a `stable_from` that is not before the run's end, or while a fault is active."""
    stable_ns = consensus.stable_from_ns
    if stable_ns is None:
        return
    path = ("consensus", "stable_from")
    if stable_ns >= duration:
        end = DURATION.format(duration)
        yield path, f"must be before the end of the run ({end}), or nothing would be checked"
    ends = {f"faults.{index}": getattr(each, "until_ns", None) for index, each in enumerate(faults)}
    ends |= {f"network.rules.{index}": each.end_ns for index, each in enumerate(network.rules)}
    for name, end_ns in ends.items():
        if end_ns is None or end_ns > stable_ns:
            advice = "end it by then, or model a permanent failure with the `silent` attack"
            yield path, f"the network is declared stable while `{name}` is still active: {advice}"


@needs("expect", "consensus", "partial_synchrony")
def _gst_is_there(expect: Any, consensus: Any, partial_synchrony: Any) -> Iterator[Finding]:
    """Refuse expectations about GST if the scenario sets no global stabilisation time."""
    if partial_synchrony is None and consensus.stable_from_ns is None:
        for path, metric in expecting(expect, needing("gst")):
            yield path, f"`{metric}` requires `partial_synchrony` or `consensus.stable_from`"


@needs("expect", "compliance")
def _compliance_is_there(expect: Any, compliance: Any) -> Iterator[Finding]:
    """Refuse expectations about compliance without a `compliance` section."""
    if compliance is None:
        for path, metric in expecting(expect, needing("compliance")):
            yield path, f"`{metric}` requires a `compliance` section"


@needs("expect", "clouds")
def _sites_are_there(expect: Any, clouds: Any) -> Iterator[Finding]:
    """Refuse expectations about recovery sites if the scenario has none."""
    if clouds is None or not clouds.recovery.sites:
        for path, metric in expecting(expect, needing("sites")):
            yield path, f"`{metric}` requires `sites` in `clouds.recovery`"


@needs("expect", "faults")
def _rollouts_are_there(expect: Any, faults: Any) -> Iterator[Finding]:
    """Refuse expectations about rollouts if the scenario has none."""
    if not any(isinstance(fault, Rollout) for fault in faults):
        for path, metric in expecting(expect, needing("rollout")):
            yield path, f"`{metric}` requires a rollout in `faults`"


def _check_metric(
    path: Path, metric: str, agents: Any, clients: Any, record: Any
) -> Iterator[Finding]:
    """Yield a finding if a metric about agents would not be measured."""
    submitted = clients is not None and traits_of(metric).subject in ("transactions", "requests")
    if agents is None and listed_metric(metric) in AGENT_METRICS and not submitted:
        yield (*path, "metric"), f"`{metric}` requires an `agents` section"
    elif metric in needing("batches") and not record.batches:
        yield (*path, "metric"), f"`{metric}` is not recorded: add `record: {{batches: true}}`"


@needs("until!", "replicates", "agents", "clients", "record")
def _pilot(
    until: Until, replicates: int, agents: Any, clients: Any, record: Any
) -> Iterator[Finding]:
    """Refuse `until` with too few pilot or maximum replicates, or an unmeasured metric."""
    if replicates < LEAST_PILOT:
        yield (
            ("until",),
            f"requires at least {LEAST_PILOT} pilot replicates, but `replicates` is {replicates}",
        )
    if until.max_replicates < replicates:
        yield ("until", "max_replicates"), f"must be at least `replicates` ({replicates})"
    yield from _check_metric(("until",), until.metric, agents, clients, record)


@needs("expect", "duration", "agents", "clients", "record", maybe=("lockstep",))
def _can_be_met(
    expect: Any, duration: int, agents: Any, clients: Any, record: Any, lockstep: Any
) -> Iterator[Finding]:
    """Refuse expectations with missing or impossible bounds, or with an unmeasured metric."""
    has_batches = lockstep is not None and bool(lockstep.batches)
    for path, check in each("expect", expect):
        if isinstance(check, Level):
            if check.level.reached is None and check.level.returned is None:
                yield (*path, "level"), "requires `reached` or `returned`"
        elif isinstance(check, LivenessCheck):
            yield from _liveness((*path, "liveness"), check, duration)
        elif not isinstance(check, Safety):
            low, high = bounds(check)
            if low is None and high is None:
                yield path, f"{check.metric} requires `at_least` or `at_most`"
            elif low is not None and high is not None and low > high:
                yield (*path, "at_most"), "cannot be less than `at_least`"
            if not (has_batches and check.metric == "transactions_committed"):
                yield from _check_metric(path, check.metric, agents, clients, record)


@needs("expect", "validators", "agents", "record")
def _regions_are_measured(
    expect: Any, validators: Any, agents: Any, record: Any
) -> Iterator[Finding]:
    """Refuse an expectation's `region` if it is empty or the metric is not measured there."""
    for path, check in each("expect", expect, MetricCheck):
        metric = check.metric
        region = check.region
        where = (*path, "region")
        if region is None:
            continue
        traits = traits_of(metric)
        who = "validators"
        group = validators
        if agents is not None and traits.subject not in ("validators", "directory"):
            who = "agents"
            group = agents
        counts = zip(group.placement.regions, group.placement.counts(group.count), strict=True)
        homes = list(dict.fromkeys(site.partition("/")[0] for site, count in counts if count))
        if not is_regional(metric):
            yield (
                where,
                f"`{metric}` is measured only for the whole network; `region` applies to requests, "
                "their latencies, bytes and utilisations",
            )
        elif region not in homes:
            meant = hint(region, homes, f"{who} are in {', '.join(homes)}", cutoff=0.6)
            yield where, f"there are no {who} in `{region}`; {meant}"
        elif traits.is_timed and record.step_s > 1:
            yield where, f"a regional `{metric}` requires per-second rows: remove `record.step`"


@needs("expect", "duration", "record")
def _periods_are_measured(expect: Any, duration: int, record: Any) -> Iterator[Finding]:
    """Refuse an expectation's `after` if its metric cannot be measured from that time."""
    for path, check in each("expect", expect, DurationCheck | ShareCheck):
        if check.after_ns is None:
            continue
        where = (*path, "after")
        traits = traits_of(check.metric)
        if not (traits.is_service and traits.is_regional) or check.metric in UTILISATIONS:
            yield where, f"applies to the latencies and shares of requests, not to `{check.metric}`"
        elif check.after_ns >= duration:
            yield where, f"must be before the end of the run ({DURATION.format(duration)})"
        elif check.after_ns % SECOND_NS:
            yield where, "must be a whole number of seconds, since requests are counted per second"
        elif record.step_s > 1:
            yield where, "requires per-second rows: remove `record.step`"


@needs("expect", "validators")
def _labels_are_there(expect: Any, validators: Any) -> Iterator[Finding]:
    """Refuse an expectation's `label` if unknown, beside `region`, or not on a utilisation."""
    for path, check in each("expect", expect, ShareCheck):
        if check.label is None:
            continue
        if check.metric not in UTILISATIONS:
            message = f"`label` applies only to utilisation metrics, not to `{check.metric}`"
            yield (*path, "label"), message
        elif check.region is not None:
            yield (*path, "label"), "set either `region` or `label`, not both"
        else:
            yield from unknown_labels((*path, "label"), check.label, validators)


def _liveness(path: Path, check: LivenessCheck, duration: int) -> Iterator[Finding]:
    """Yield an error if a liveness check's `after` or `commit_within` does not fit the run."""
    within = check.liveness.commit_within_ns
    after = check.liveness.after_ns or 0
    if after >= duration:
        message = (
            f"must be before the end of the run ({DURATION.format(duration)}), or nothing would be "
            "checked"
        )
        yield (*path, "after"), message
    elif within > duration - after:
        left = "" if not after else f", of which {DURATION.format(duration - after)} remain"
        message = f"is longer than the run ({DURATION.format(duration)}{left})"
        yield (*path, "commit_within"), message


@needs("expect")
def _says_something_once(expect: Any) -> Iterator[Finding]:
    if len(list(each("expect", expect, Safety))) > 1:
        yield ("expect",), "`safety` is listed more than once"


@needs("expect", "adversaries", "faults", "validators", "weights", "quorum", "protocol", "ledger")
def _safety_can_hold(
    expect: Any,
    adversaries: Any,
    faults: Any,
    validators: Any,
    weights: Any,
    quorum: Any,
    protocol: Any,
    ledger: Any,
) -> Iterator[Finding]:
    """Refuse `safety: held` if two quorums can overlap in Byzantine weight alone."""
    stated = list(each("expect", expect, Safety))
    amounts = validators.placement.amounts
    misplaced = amounts is not None and sum(amounts) != validators.count
    expects_safety = any(check.safety == "held" for _, check in stated)
    if misplaced or not protocol.has_quorum_levels or not expects_safety:
        return
    share = byzantine_ppm(validators, weights, adversaries, faults, ledger)
    limit = quorum.fault_model(quorum.initial_level).safety_limit() + 1
    # A quorum that is unsafe by itself gets a warning and runs, so that the monitors show why.
    if share >= limit > PPM // 3:
        yield (
            (*stated[0][0], "safety"),
            f"validators that can equivocate hold {SHARE.format(share)} of the voting weight at "
            "genesis, but safety is guaranteed only below the quorum overlap of "
            f"{SHARE.format(limit)} (2q - 1): expect `violated`, or give the attackers less weight",
        )
