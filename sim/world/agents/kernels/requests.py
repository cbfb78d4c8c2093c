"""Steps that every stage of the agent plane takes: make a message, lose it, ask about an agent.

Owns: what happens to one message at one time, and agents' marks.
Must not know: the order of stages, batches.
"""

from __future__ import annotations

from typing import Any

from sim.world.agents import kinds, state
from sim.world.agents.kernels.stations import Completions
from sim.world.agents.population import AWAY, LEASED, ONLINE, UNKNOWN, UNSURE, WRITTEN
from sim.world.kernels.events import schedule
from sim.world.kernels.shared import apart, choose, compiled, inlined, seldom
from sim.world.kernels.slots import take_free


@inlined
def online_at(plane: Any, agent: int, t: int) -> bool:
    """Return whether an agent is online at `t`. It toggles at most once a slice, and first."""
    marks = plane.contacts[agent].marks
    if marks & UNSURE:
        session = plane.people[agent].session
        return (session & 1 == 1) != (session >> 1 <= t)
    return (marks & ONLINE) != 0


@inlined
def leased_at(plane: Any, agent: int, t: int) -> bool:
    """Return whether an agent's lease lasts beyond `t`, which is within the slice."""
    return (plane.contacts[agent].marks & LEASED) != 0 or t < plane.people[agent].lease_until_ns


@inlined
def doubt_lease(contact: Any) -> None:
    """Take back what marks say of an agent's lease and record: they were changed by a fault."""
    contact.marks &= ONLINE | UNSURE
    contact.known = UNKNOWN


@inlined
def gateway_of(message: Any) -> int:
    """Return the gateway at which this attempt looks for a message's receiver."""
    return message.secondary if message.attempt & 1 else message.home


@inlined
def dated_ns(plane: Any) -> int:
    """Return up to when messages were made whose `receiver` may no longer be true."""
    return max(plane.marked_ns[0], plane.registry.moved_ns[0])


@seldom
def lose(plane: Any, slot: int, t: int, reason: int) -> None:
    """End an attempt; `settle_pass` retries or drops the message."""
    plane.messages.row[slot].reason = reason
    schedule(plane.pending, state.LOST, t, slot, 0, 0)


@inlined
def completions(plane: Any, keys: Any, stage: int, node: int, t0: int, t1: int) -> Completions:
    """Return where the services of a station at `node` end: in `keys`, or later at `stage`."""
    return Completions(keys, plane.block.slot, plane.pending, stage, state.REFUSED, node, t0, t1)


@apart
def lose_refused(plane: Any, reason: int) -> None:
    """Lose the messages that a station has refused."""
    pending = plane.pending
    for i in range(pending.size[state.REFUSED]):
        event = pending.due[state.REFUSED, i]
        lose(plane, event.slot, event.time_ns, reason)
    pending.size[state.REFUSED] = 0


@apart
def new_message(
    plane: Any, ident: int, kind: int, source: int, target: int, size: int, t: int
) -> int:
    """Take a free row for a message created at `t`."""
    slot = take_free(plane.messages)
    sender, other = plane.contacts[source], plane.contacts[addressee(kind, source, target)]
    write_message(plane.messages.row[slot], ident, kind, source, target, size, t)
    write_ends(plane.messages.row[slot], sender, other, UNKNOWN)
    return int(slot)


@inlined
def addressee(kind: int, source: int, target: int) -> int:
    """Return the agent in whose region a message is counted to end."""
    return int(choose(kind <= kinds.LOOKUP_ID, target, source))


@inlined
def write_message(
    message: Any, ident: int, kind: int, source: int, target: int, size: int, t: int
) -> None:
    """Fill in what a new message is."""
    message.ident, message.size_bytes = ident, size
    message.created_ns = message.sent_ns = t
    message.source, message.target = source, target
    message.attempt, message.reason, message.kind = 0, 0, kind


@inlined
def write_ends(message: Any, sender: Any, other: Any, known: int) -> None:
    """Fill in the rest, from the contacts of its sender and addressee. `known`: its `receiver`."""
    here, there, home, secondary = sender.region, other.region, other.home, other.secondary
    message.source_region, message.target_region = here, there
    message.home, message.secondary, message.receiver = home, secondary, known


@compiled
def mark(people: Any, contacts: Any, records: Any, copied_ns: int, end_ns: int) -> int:
    """Set the marks that hold until `end_ns`; return how many agents are unsure.

    `copied_ns`: the copies of what was written before have arrived, if they could leave.
    """
    unsure = 0
    for agent in range(len(people)):
        session = people[agent].session
        marks = ONLINE if session & 1 == 1 else 0
        if session >> 1 <= end_ns:
            marks |= UNSURE
            unsure += 1
        if people[agent].lease_until_ns > end_ns:
            marks |= LEASED
        if contacts[agent].marks & WRITTEN and (
            records[agent].missed or records[agent].written_ns >= copied_ns
        ):
            marks |= WRITTEN
        contacts[agent].marks = marks
        known = choose(marks & ONLINE != 0, min(contacts[agent].access, UNKNOWN), AWAY)
        contacts[agent].known = choose(marks & (UNSURE | LEASED) == LEASED, known, UNKNOWN)
    return unsure


@compiled
def list_unsure(contacts: Any, agents: Any) -> None:
    """Fill `agents`, which is as long as there are, with those who are unsure."""
    count = 0
    for agent in range(len(contacts)):
        if contacts[agent].marks & UNSURE:
            agents[count] = agent
            count += 1
