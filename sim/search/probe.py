"""Run one scenario without tables or files, and decide whether it failed.

Within the protocol's fault tolerance, any broken invariant is a failure. If more weight may
equivocate than two quorums have in common, conflicting commits and their consequences are excused.
All other invariants must still hold: enough offenders are convicted, and no honest validator is.
Faults outside the protocol's declared fault model excuse a loss of safety or liveness too.
A stall is also excused if so many validators have lost their state that no snapshot can be trusted.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from sim.engine.build import Replicate
from sim.engine.judging.explanation import explanation_of
from sim.engine.probe import Probe
from sim.engine.transport.node import state_machine_of
from sim.monitor.base import Violation
from sim.monitor.progress import Liveness as LivenessMonitor
from sim.monitor.verdict import CONFLICT, SAFETY
from sim.protocol.rules import AuthorError
from sim.protocol.state_sync.trust import vouching_weight
from sim.protocol.validator import Validator
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario, validate
from sim.scenario.notes.fault_model import fault_model_of
from sim.scenario.sections.checks import Safety
from sim.settings.user_code.trust import UntrustedCode

ALL_REJOIN = {"metric": "validators_not_rejoined", "at_most": 0}
"""The expectation that every validator which needed a snapshot votes again by the end."""
INTERNAL_ERROR = "internal_error"
"""Takes the place of a monitor's name if the run raised an exception.

The protocol must handle any behaviour of its peers, so an exception is always a bug.
"""
REJOIN = "rejoin"
"""Takes the place of a monitor's name if a validator that needed a snapshot is behind at the end.

This counts only in scenarios that expect the metric `validators_not_rejoined` to be 0.
"""


@dataclass(frozen=True, slots=True)
class BrokenInvariant:
    """A broken invariant: its monitor, the simulated time, and the proof as text."""

    monitor: str
    time_ns: int
    text: str


@dataclass(frozen=True, slots=True)
class ProbeResult:
    """The result of one scenario.

    `breaches` are the violations that are not excused, earliest first. `over` says that so much
    weight may have equivocated that safety was not expected. `conflicts` says that honest
    validators disagreed.
    """

    breaches: tuple[BrokenInvariant, ...]
    over: bool
    conflicts: bool
    refused: str = ""
    """Why the scenario is invalid, in which case nothing ran."""

    @property
    def monitors(self) -> tuple[str, ...]:
        return tuple(breach.monitor for breach in self.breaches)


def probe(plain: Mapping[str, Any]) -> ProbeResult:
    """Run a scenario given as plain YAML values, replicate 0, and return what broke."""
    scenario, findings = validate(plain)
    if scenario is None:
        path, message = findings[0]
        where = ".".join(str(step) for step in path)
        return ProbeResult((), over=False, conflicts=False, refused=f"{where}: {message}")
    rejoins: list[Mapping[str, Any]] = []
    try:
        ran = Probe(scenario, rows=NullRecorder())
        ran.world.rows.on_row["rejoins"].append(rejoins.append)
        replicate = ran.run().world
        violations = ran.violations
    except UntrustedCode:
        raise
    except Exception as error:
        breach = BrokenInvariant(INTERNAL_ERROR, 0, f"{type(error).__name__}: {error}")
        if isinstance(error, AuthorError):
            breach = BrokenInvariant("error", 0, str(error))
        return ProbeResult((breach,), over=False, conflicts=False)
    over = _asks_for_conflict(scenario) or may_disagree(replicate)
    conflicts = any(violation.monitor == "agreement" for violation in violations)
    excused = CONFLICT if over else frozenset[str]()
    if over and conflicts:
        # A validator that has seen conflicting commits halts, or is busy reconciling them.
        excused |= {LivenessMonitor.name}
    explanation = explanation_of(replicate, violations)
    if explanation.excuse:
        excused |= SAFETY | {LivenessMonitor.name}
    behind = [row["node"] for row in rejoins if row["outcome"] == "behind"]
    if (violations or behind) and _too_few_can_vouch(replicate):
        excused |= {LivenessMonitor.name}
        behind = []
    breaches = [_breach(v, explanation.stall) for v in violations if v.monitor not in excused]
    if behind and not conflicts and ALL_REJOIN in plain["expect"]:
        text = f"validator {behind[0]} needed a snapshot and has not rejoined"
        breaches.append(BrokenInvariant(REJOIN, scenario.duration_ns, text))
    return ProbeResult(tuple(breaches), over=over, conflicts=conflicts)


def _breach(violation: Violation, stall: str) -> BrokenInvariant:
    """Convert a violation to a report, appending the `stall` description to one of liveness."""
    text = str(violation)
    if stall and violation.monitor == LivenessMonitor.name:
        text += f". At the end, {stall}"
    return BrokenInvariant(violation.monitor, violation.time_ns, text)


def _asks_for_conflict(scenario: Scenario) -> bool:
    return any(isinstance(c, Safety) and c.safety == "violated" for c in scenario.expect)


def _too_few_can_vouch(replicate: Replicate) -> bool:
    """Return True if faults beyond an epoch's tolerance have left too few to vouch for a snapshot.

    Within the tolerance W - Q, enough signers of the epoch's last block still have their state. An
    adaptive quorum lowers that tolerance during the run, so the scenario alone does not tell.
    """
    cores = [state_machine_of(node) for node in replicate.nodes]
    chains = {core.me: core.chain for core in cores if isinstance(core, Validator)}
    lowest = max((chain.tree.lowest_height for chain in chains.values()), default=0)
    behind = {who: c.epoch.epoch for who, c in chains.items() if c.tree.final.height + 1 < lowest}
    accountable = replicate.monitors.accountable
    for epoch in replicate.chain_rows.epochs() if behind else ():
        weights = epoch.weights.weights
        faulty = sum(w for who, w in enumerate(weights) if not accountable >> who & 1)
        current = sum(w for who, w in enumerate(weights) if who not in behind)
        is_needed = epoch.epoch >= min(behind.values())
        if is_needed and faulty > sum(weights) - epoch.quorum and current < vouching_weight(epoch):
            return True
    return False


def may_disagree(replicate: Replicate) -> bool:
    """Return True if the validators that may equivocate exceeded the safety limit in an epoch.

    These are the Byzantine validators and those that lost their persisted state. A scenario's
    expectations follow from the genesis weights, but reputation, uptime and slashing change the
    weights later.
    """
    accountable = replicate.monitors.accountable
    for parameters in replicate.chain_rows.epochs():
        weights = parameters.weights
        model = fault_model_of(replicate.scenario, parameters.level)
        held = sum(w for i, w in enumerate(weights.weights) if not accountable >> i & 1)
        # Silent attackers count here too, and a protocol for crashes tolerates those.
        if held > max(model.safety_limit(weights.total), model.tolerated(weights.total)):
            return True
    return False
