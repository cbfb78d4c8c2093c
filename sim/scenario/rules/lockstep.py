"""Checks of the `lockstep` section against the protocol and the other sections."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.attacks.lies import AGAINST_ONE
from sim.scenario.rules.rulebook import Finding, each, needs
from sim.scenario.sections.lockstep import Lockstep
from sim.scenario.sections.protocols import Creto, Protocol


@needs("lockstep!", "validators", "protocol")
def _of_rules(lockstep: Lockstep, validators: Any, protocol: Protocol) -> Iterator[Finding]:
    """Refuse scripted batches and actions in the main protocol, and invalid batch gateways."""
    is_main = isinstance(protocol, Creto)
    if is_main and lockstep.batches:
        yield ("lockstep", "batches"), "requires a protocol based on `Rules`"
    for path, batch in each("batches", lockstep.batches or ()):
        if batch.gateway >= validators.count:
            last = validators.count - 1
            yield ("lockstep", *path, "gateway"), f"expected a validator from 0 to {last}"
        elif batch.withheld and batch.gateway not in (lockstep.byzantine or ()):
            yield ("lockstep", *path, "withheld"), "requires a gateway in `lockstep.byzantine`"
    for path, action in each("deeds", lockstep.deeds):
        if is_main and action.does == "scripted":
            yield ("lockstep", *path, "does"), "requires a protocol based on `Rules`"


@needs("lockstep!", "validators", "crypto", "adversaries", "agents", "clients", "clouds")
def _by_itself(lockstep: Lockstep, validators: Any, crypto: Any, *others: Any) -> Iterator[Finding]:
    """Refuse `lockstep` with incompatible sections, and `deeds` with invalid fields."""
    if any(others) or crypto.signatures == "real":
        message = "cannot be combined with adversaries, agents, clients, clouds or real signatures"
        yield ("lockstep",), message
    for path, action in each("deeds", lockstep.deeds):
        named = max(action.node, action.victim or 0, *action.peers or ())
        if named >= validators.count or action.round > lockstep.rounds:
            yield ("lockstep", *path), "refers to a validator or round that does not exist"
        if (action.victim is not None) != (action.does in AGAINST_ONE):
            yield (
                ("lockstep", *path),
                f"`victim` is required for {' and '.join(AGAINST_ONE)}, and not allowed otherwise",
            )
        if bool(action.peers) != (action.does == "twin"):
            yield ("lockstep", *path), "`peers` is required for twin, and not allowed otherwise"
