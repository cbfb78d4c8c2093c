"""Refuses faults whose effects have no meaning, or no model, beside other parts of a scenario."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.faults.effects import FaultEffect, stated_effects
from sim.faults.rollout import MONITORS_OF_ANY_PROTOCOL, Rollout
from sim.scenario.rules.rulebook import Finding, each, needs
from sim.scenario.sections.alerts import rules_in_force
from sim.scenario.sections.protocols import Creto, ProgramSettings, Protocol
from sim.settings.alerting import OF_THE_LEDGER
from sim.settings.errors import Path

_NOT_FROZEN = {
    "agents": "agent gateways cannot be frozen: use `clients` as the load",
    "compliance": "`compliance` services cannot be frozen: remove that section",
    "standby": (
        "standby health checks and replication cannot be frozen: remove `clouds.recovery.sites`"
    ),
    "lockstep": (
        "under `lockstep`, every validator acts in every round: delay its messages in "
        "`lockstep.script` instead"
    ),
}
"""The parts that would go on working on a frozen machine, each with its error."""


def _with_effect(faults: Any, *effects: FaultEffect) -> Iterator[Path]:
    """Yield the path of the `kind` of each fault that has one of some effects."""
    for path, fault in each("faults", faults):
        if stated_effects(fault).has(*effects):
            yield (*path, "kind")


@needs("faults", "protocol")
def _programs_have_sound_disks(faults: Any, protocol: Protocol) -> Iterator[Finding]:
    """Refuse disk faults for an external program."""
    if not isinstance(protocol, ProgramSettings):
        return
    message = (
        "slow or failed writes cannot be injected into an external program: use `freeze` if it "
        "would wait for its disk, or `crash` if it would exit"
    )
    for path in _with_effect(faults, FaultEffect.BAD_DISK, FaultEffect.NO_DISK):
        yield path, message


@needs("faults", "protocol", "lockstep!")
def _scripts_keep_their_data(faults: Any, protocol: Protocol, lockstep: Any) -> Iterator[Finding]:
    """Refuse data loss in a `lockstep` run of any protocol but the main one."""
    if isinstance(protocol, Creto):
        return
    message = "a `lockstep` script cannot erase validators' data for this protocol: use `crash`"
    for path in _with_effect(faults, FaultEffect.DATA_LOST):
        yield path, message


@needs("faults", "agents", "compliance", "clouds", "lockstep")
def _whole_machines_freeze(
    faults: Any, agents: Any, compliance: Any, clouds: Any, lockstep: Any
) -> Iterator[Finding]:
    """Refuse freezing machines together with agents, compliance, standby sites or `lockstep`."""
    has_standby = clouds is not None and clouds.recovery.standby != "none"
    stated = {
        "agents": agents is not None,
        "compliance": compliance is not None,
        "standby": has_standby and bool(clouds.recovery.sites),
        "lockstep": lockstep is not None,
    }
    reasons = [reason for part, reason in _NOT_FROZEN.items() if stated[part]]
    for path in _with_effect(faults, FaultEffect.FROZEN) if reasons else ():
        yield from ((path, f"freezes machines, but {reason}") for reason in reasons)


@needs("faults", "protocol", "alerts")
def _aborting_monitors_watch(faults: Any, protocol: Protocol, alerts: Any) -> Iterator[Finding]:
    """Refuse rollout aborts on alerts or monitors that only the main protocol can trigger."""
    if protocol.has_ledger:
        return
    blind = {rule.name for rule in rules_in_force(alerts) if rule.metric in OF_THE_LEDGER}
    for path, fault in each("faults", faults, Rollout):
        if (abort := fault.abort_on) is None:
            continue
        idle = set(abort.monitors).difference(MONITORS_OF_ANY_PROTOCOL)
        named = [("alerts", n, name) for n, name in enumerate(abort.alerts) if name in blind]
        named += [("monitors", n, name) for n, name in enumerate(abort.monitors) if name in idle]
        for key, rank, name in named:
            yield (
                (*path, "abort_on", key, rank),
                f"`{name}` monitors only the main protocol, so it would never abort this rollout: "
                "use the `agreement` monitor or `no_commit_for`",
            )
