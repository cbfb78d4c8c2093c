"""The offline store, in which gateways keep messages for agents that are offline.

An agent's messages form a linked list, newest first, of which only the first `stored` are valid.
The oldest expire first, so expiry only has to decrement that count.
"""

from __future__ import annotations

from typing import Any

from sim.world.agents import kinds
from sim.world.agents.kernels.outcomes import conclude, count_message, drop, is_flooded
from sim.world.agents.kernels.requests import lose, new_message
from sim.world.agents.kinds import GRID_NS, ID_INDEX_BITS, MESSAGE
from sim.world.agents.state import codes
from sim.world.agents.tables import HELD_TOO_LONG
from sim.world.kernels.events import AHEAD, copy_entry, prefetch_ahead, schedule
from sim.world.kernels.shared import compiled, holds_gil, inlined, prefetch, subroutine
from sim.world.kernels.slots import free_slot


@inlined
def store(model: Any, slot: int, t: int, place: int) -> bool:
    """Store a message in the free row `place`. Return False if its receiver's store is full."""
    message = model.messages.row[slot]
    agent = model.population[message.target]
    if agent.stored >= model.constants[0].store_limit:
        lose(model, slot, t, kinds.STORE_FULL)
        return False
    conclude(model, slot, t)
    agent.stored += 1
    model.counts.kept[MESSAGE] += 1
    count_message(model, message, codes.STORED_COLUMN)
    kept = model.offline_store.row[place]
    kept.ident = message.ident
    kept.stored_ns = t
    kept.in_step_ns = message.created_ns - (message.ident >> ID_INDEX_BITS) * GRID_NS
    kept.source = message.source
    kept.target = message.target
    kept.size_bytes = message.size_bytes
    kept.station = message.station
    kept.attempt = message.attempt
    kept.following = agent.stored_head
    agent.stored_head = place
    free_slot(model.messages, slot)
    return True


@subroutine
def take_out(model: Any, place: int) -> int:
    """Move a stored message back to the table of messages in flight, and return its slot."""
    kept = model.offline_store.row[place]
    created_ns = (kept.ident >> ID_INDEX_BITS) * GRID_NS + kept.in_step_ns
    slot = new_message(
        model, kept.ident, MESSAGE, kept.source, kept.target, kept.size_bytes, created_ns
    )
    message = model.messages.row[slot]
    message.sent_ns = kinds.NEVER
    message.station = kept.station
    message.attempt = kept.attempt
    model.population[kept.target].stored -= 1
    model.counts.kept[MESSAGE] -= 1
    free_slot(model.offline_store, place)
    return slot


@subroutine
def release(model: Any, index: int, t: int) -> None:
    """Release the messages that running gateways store for an agent that is online at `t`.

    Those of crashed gateways stay in the agent's list, in their order.
    """
    agent = model.population[index]
    rows = model.offline_store.row
    place = agent.stored_head
    last_left = -1
    for _ in range(agent.stored):
        following = rows[place].following
        if not model.down[rows[place].station]:
            forward_stored(model, place, t)
        elif last_left < 0:
            agent.stored_head = place
            last_left = place
        else:
            rows[last_left].following = place
            last_left = place
        place = following


@subroutine
def forward_stored(model: Any, place: int, t: int) -> None:
    """Hand a stored message to its gateway's egress, or drop it if it has expired."""
    constants = model.constants[0]
    expired = 0 < constants.store_ttl_ns < t - model.offline_store.row[place].stored_ns
    slot = take_out(model, place)
    if expired:
        lose(model, slot, t, kinds.EXPIRED)
        return
    message = model.messages.row[slot]
    due = t + constants.release_delay_ns
    count_message(model, message, codes.RELEASED_COLUMN)
    is_late = due - message.created_ns > constants.deadline_ns
    if is_late and not is_flooded(model, message.ident):
        model.counts.blame[MESSAGE, message.source_region, HELD_TOO_LONG] += 1
    schedule(model.pending, codes.EGRESS, due, slot, message.station, 0)


@compiled
def expire(model: Any, places: Any, t: int) -> None:
    """Drop the stored messages in the rows `places` as expired."""
    for i in range(len(places)):
        prefetch_ahead(model.offline_store.row, places, i, len(places))
        soon = model.offline_store.row[places[min(i + AHEAD // 2, len(places) - 1)]]
        prefetch(model.contacts, soon.source)
        prefetch(model.contacts, soon.target)
        prefetch(model.population, soon.target)
        drop(model, take_out(model, places[i]), t, kinds.EXPIRED)


@holds_gil
def promote_sessions(model: Any, end_ns: int) -> None:
    """Move the session changes that are due by `end_ns` from the list LATER to the list SOON."""
    sessions = model.sessions
    kept = 0
    later = sessions.due[codes.LATER]
    for i in range(sessions.size[codes.LATER]):
        if later[i].time_ns <= end_ns:
            schedule(sessions, codes.SOON, later[i].time_ns, later[i].slot, 0, 0)
        else:
            copy_entry(later, i, kept)
            kept += 1
    sessions.size[codes.LATER] = kept
