"""What a stored run and a probe share: how a replicate is recorded, closed and measured."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import polars as pl

from sim.engine.agents.parameters import region_names
from sim.engine.agents.rows import VOCABULARIES
from sim.engine.build import Replicate
from sim.engine.judging.asked_metrics import asked_metrics
from sim.engine.judging.decision import RunFacts
from sim.engine.judging.explanation import absent_script, explanation_of
from sim.engine.judging.halts import chain_state, coming_halt
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.no_effect import without_effect
from sim.engine.judging.untested import absent_entries, left_to_chance
from sim.engine.judging.window import RunWindow
from sim.engine.lifecycle.garbage import rare_collections as rare_collections
from sim.engine.lifecycle.stopping import StopRequest as StopRequest
from sim.engine.lifecycle.stopping import graceful_stop as graceful_stop
from sim.monitor.base import Violation
from sim.monitor.verdict import Coverage
from sim.protocol.units import PPM
from sim.record.folder.runs import with_open_waits
from sim.record.metrics.measures import SharedMetricData
from sim.record.metrics.outcomes import few
from sim.record.metrics.service_tables import service_tables
from sim.record.metrics.summary import epoch_levels, metrics_of
from sim.record.metrics.unfinished import Tables, is_overdue, last_onset_ns
from sim.record.tables.definitions import DERIVED_FROM
from sim.record.tables.digests import TableDigest
from sim.record.tables.recorder import Recorder, Window
from sim.scenario.model import Scenario
from sim.scenario.sections.protocols import UNMEASURED

_MANY_AGENTS = 10_000
TICK_NS = 250_000_000
"""Simulated time between two checks for a stop request, and between two progress reports."""


def window_of(scenario: Scenario) -> Window | None:
    """Return the part of a run that its scenario records in more detail."""
    window = scenario.record.window
    return None if window is None else Window(window.from_ns, window.to_ns, window.detail)


def recording_of(scenario: Scenario) -> dict[str, Any]:
    """Return the keyword arguments of a recorder for a scenario."""
    names = {"region": region_names(scenario), **VOCABULARIES}
    return {"detail": scenario.record.detail, "window": window_of(scenario), "vocabularies": names}


def is_large(scenario: Scenario) -> bool:
    """Return True if a simulation is so large that its memory should be freed after the run."""
    return scenario.agents is not None and scenario.agents.count >= _MANY_AGENTS


def close_tables(
    replicate: Replicate, recorder: Recorder, violations: Sequence[Violation]
) -> tuple[dict[str, TableDigest], SharedMetricData | None]:
    """Close the tables, and add the derived ones. Return the digests and the data that was read."""
    for violation in violations:
        recorder.append_row("violations", **violation.row())
    digests = recorder.close()
    if not any(map(recorder.tables.has_rows, DERIVED_FROM)):
        return digests, None
    *_, halted_since_ns = chain_state(replicate)
    shared = SharedMetricData(recorder.tables, halted_since_ns, replicate.scenario.deadline_ns)
    return digests | recorder.add_derived(service_tables(shared)), shared


def facts_of(
    replicate: Replicate,
    violations: Sequence[Violation],
    read: Callable[[str], pl.LazyFrame],
    shared: SharedMetricData | None = None,
) -> RunFacts:
    """Return the metrics of a replicate that has ended, and all else that its verdict needs."""
    agent_model = replicate.agent_model
    counts_checks = replicate.scenario.validators.process is None
    metrics = metrics_of(
        read,
        lost_messages=replicate.monitors.messages.lost,
        routing_ppm=None if agent_model is None else agent_model.routing_ppm(),
        messages_expiring=None if agent_model is None else agent_model.expiring(),
        signature_checks=replicate.transport.inbound.signature_checks if counts_checks else None,
        gst_ns=replicate.scenario.gst_ns,
        standing=chain_state(replicate, in_whole_validators=True),
        deadline_ns=replicate.scenario.deadline_ns,
        shared=shared,
    )
    if replicate.resolved.validator_attacks:
        metrics |= replicate.victims.metrics(replicate.now_ns, few(read("operations")).to_dicts())
        metrics = with_open_waits(metrics)
    metrics |= replicate.victims.request_metrics()
    if replicate.resolved.program is not None:
        metrics |= dict.fromkeys(UNMEASURED)
    account = MachineAccount(replicate.scenario, read, replicate.now_ns)
    metrics["machine_overloaded_since_ns"] = next((o.from_ns for o in account.overloads), None)
    metrics |= asked_metrics(account, metrics)
    has_losses = metrics["signing_weight_ppm"] != PPM and metrics["halted_since_ns"] is None
    return RunFacts(
        RunWindow(account, metrics),
        [each.named(account.names.by_number) for each in violations],
        epoch_levels(read),
        _coverage(replicate, replicate.now_ns, read),
        explanation_of(replicate, violations),
        coming_halt(replicate) if has_losses else None,
    )


def _last_fault_ns(replicate: Replicate, now_ns: int, tables: Tables) -> int | None:
    """Return when a fault last began. The tables lack `network.rules` and the flaps of a link."""
    began_ns = [rule.start_ns for rule in replicate.scenario.network.rules]
    flapping = [rule for rule in replicate.transport.paths.rules if rule.period_ns]
    holding = [rule for rule in flapping if rule.holds(now_ns)]
    began_ns += [now_ns - (now_ns - rule.start_ns) % rule.period_ns for rule in holding]
    recorded_ns = last_onset_ns(tables, with_recurrences=True)
    unrecorded_ns = [each for each in began_ns if (recorded_ns or 0) < each <= now_ns]
    return max(unrecorded_ns, default=recorded_ns)


def _coverage(replicate: Replicate, now_ns: int, tables: Tables) -> Coverage:
    """Return how much of its scenario a replicate has run."""
    shortened = (replicate.scenario.shortened_from_ns or 0) > now_ns
    struck_ns = _last_fault_ns(replicate, now_ns, tables)
    is_late = is_overdue(tables, struck_ns or 0)
    healed_ns = replicate.monitors.open_heal_ns(now_ns)
    missing = absent_entries(replicate.resolved) | absent_script(replicate)
    unchecked = replicate.monitors.accountability.untested
    idle = without_effect(replicate, tables)
    idle = {name: why for name, why in idle.items() if name not in missing}
    random = left_to_chance(replicate.scenario)
    spared = [name for name in random if name in missing and not shortened]
    missing = {name: why for name, why in missing.items() if name not in spared}
    return Coverage(
        now_ns, missing, shortened, healed_ns, struck_ns, unchecked, is_late, idle, spared
    )
