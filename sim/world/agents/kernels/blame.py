"""Attribute a refusal or a long latency to the agent or the network, where its reason misleads.

An agent is *wronged* from the time step after the registry lost its record, or after an attempt
of its registration or renewal failed, until a registration or a renewal of it takes effect.
"""

from __future__ import annotations

from typing import Any

from sim.world.agents import kinds
from sim.world.agents.kernels.requests import leased_at
from sim.world.agents.kinds import GRID_NS
from sim.world.kernels.shared import inlined, subroutine


@inlined
def step_mark(t: int) -> int:
    """Return a positive number that is equal for all times of one time step, and grows with it."""
    return (t + GRID_NS - 1) // GRID_NS + 1


@inlined
def mark_wronged(agent: Any, t: int) -> None:
    """Note in an agent's row that the network has cost it its registration at `t`."""
    if agent.wronged == 0:
        agent.wronged = step_mark(t)


@subroutine
def is_wrongly_refused(model: Any, message: Any, t: int, reason: int) -> bool:
    """Return whether a request is dropped at `t` for lack of a record that the network owes."""
    if reason != kinds.UNKNOWN_TARGET and reason != kinds.NOT_REGISTERED:
        return False
    is_of_target = reason == kinds.UNKNOWN_TARGET
    agent = model.population[message.target if is_of_target else message.source]
    return bool(0 < agent.wronged < step_mark(t) or (is_of_target and t < agent.lease_until_ns))


@subroutine
def is_answered_falsely(model: Any, lookup: Any, is_found: bool, t: int) -> bool:
    """Return whether the answer to an agent's lookup denies a record, or names a wrong gateway."""
    if lookup.kind == kinds.LOOKUP_CAPABILITY:
        return not is_found
    if lookup.kind != kinds.LOOKUP_ID:
        return False
    if not is_found:
        return leased_at(model, lookup.target, t)
    contact = model.contacts[lookup.target]
    has_left = lookup.home != contact.home and lookup.home != contact.secondary
    return bool(model.constants[0].moves and has_left)
