"""Run the stages of the agent model in order over one interval (t0, t1].

Each pass takes the events that are due at its stage, in service order where that matters, and
schedules events for later stages. Every feedback takes at least one time step, so a single sweep is
exact. `sim/world/agents/README.md` states the rules.
"""

from __future__ import annotations

from typing import Any

from sim.protocol.units import SECOND_NS
from sim.world.agents import kinds
from sim.world.agents.kernels.answers import shard_pass
from sim.world.agents.kernels.attempts import settle_pass
from sim.world.agents.kernels.egress import arrival_pass
from sim.world.agents.kernels.ingress import gateway_pass, offer_pass, retry_pass
from sim.world.agents.kernels.offline_store import release
from sim.world.agents.kernels.payload import collect
from sim.world.agents.kernels.requests import new_message
from sim.world.agents.kernels.resolve import fail_pass
from sim.world.agents.kernels.transit import entry_pass, locate_pass, relay_pass
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.population import ALWAYS_NS
from sim.world.agents.state import codes
from sim.world.kernels.events import SLOT, TIME_SHIFT, schedule, take_due
from sim.world.kernels.shared import compiled, interpolate64, mix64, modulo64, subroutine
from sim.world.kernels.slots import rewind


@compiled
def submit(model: Any, arrivals: Any, open_batches: Any, closed: Any, t0: int, t1: int) -> int:
    """Run the first stages of (t0, t1], and return how many transaction batches closed.

    These stages cover what agents send, up to directory queries and transaction batches, which is
    all that the validators wait for. The next four kernels run the rest; they are separate so that
    several processes can compile them at once.
    """
    rewind(model.messages)
    rewind(model.queries)
    rewind(model.batches)
    if t0 % SECOND_NS == 0:
        rewind(model.offline_store)
    offer_pass(model, arrivals, t0, t1)
    retry_pass(model, t0, t1)
    gateway_pass(model, t0, t1)
    return int(collect(model, open_batches, closed, t0, t1))


@compiled
def answer_queries(model: Any, t0: int, t1: int) -> None:
    """Run the stages in which the directory's queries are answered or fail."""
    shard_pass(model, t0, t1)
    fail_pass(model, t0, t1)


@compiled
def send_batches(model: Any, t0: int, t1: int) -> None:
    """Run the stages that batch messages and send them to other gateways."""
    locate_pass(model, t0, t1)


@compiled
def run_relays(model: Any, t0: int, t1: int) -> None:
    """Run the stages of relays. Only a model that has relays needs this kernel."""
    entry_pass(model, t0, t1)
    relay_pass(model, t0, t1)


@compiled
def deliver(model: Any, t0: int, t1: int) -> None:
    """Run the last stages: delivery, sessions and retries."""
    arrival_pass(model, t0, t1)
    session_pass(model, t0, t1)
    settle_pass(model, t0, t1)


@subroutine
def session_pass(model: Any, t0: int, t1: int) -> None:
    """Start and end the sessions that change by `t1`, and handle the agents that return."""
    count = take_due(model.sessions, codes.SOON, t0, t1, model.keys)
    for i in range(count):
        index = model.keys[i] & SLOT
        t = t0 + (model.keys[i] >> TIME_SHIFT)
        agent = model.population[index]
        online = 1 - (agent.session & 1)
        number = int(agent.toggles)
        agent.toggles = number + 1
        model.online[model.contacts[index].region] += 2 * online - 1
        if model.session_tables.shape[1] == 1:
            until = ALWAYS_NS
        else:
            bits = mix64(model.draw[0].session, index, number)
            until = t + max(GRID_NS, interpolate64(model.session_tables[online], bits) * 1000)
        agent.session = (until << 1) | online
        if until <= model.horizon_ns[0]:
            soon = (until - 1) // SECOND_NS <= t0 // SECOND_NS
            schedule(model.sessions, codes.SOON if soon else codes.LATER, until, index, 0, 0)
        if online:
            on_return(model, index, t, number + 1)
        else:
            on_departure(model, index, t)


@subroutine
def on_departure(model: Any, index: int, t: int) -> None:
    """Note a session that ends at `t`, and whether it outlasted the deadline of held messages."""
    constants = model.constants[0]
    presence = model.presence[index]
    step = int(presence.returned_step)
    presence.began_step = step
    presence.left_ns = t
    if t - step * GRID_NS - constants.release_delay_ns > constants.deadline_ns:
        presence.stayed_step = step


@subroutine
def on_return(model: Any, index: int, t: int, number: int) -> None:
    """Release what is stored for an agent that came back at `t`, and renew its lease."""
    constants = model.constants[0]
    model.presence[index].returned_step = (t + GRID_NS - 1) // GRID_NS
    release(model, index, t)
    if constants.renew_within_ns > 0:
        bits = mix64(model.draw[0].return_, index, number)
        due = t + GRID_NS + modulo64(bits, constants.renew_within_ns)
        ident = kinds.RETURN_ID_BIT | (index << 24) | number
        slot = new_message(model, ident, kinds.RENEWAL, index, -1, constants.renew_bytes, due)
        schedule(model.pending, codes.RETURNS, due, slot, 0, 0)
