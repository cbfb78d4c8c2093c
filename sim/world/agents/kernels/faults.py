"""Apply faults to the model's state: crashes and restarts, and the registrations that follow."""

from __future__ import annotations

from typing import Any

from sim.world.agents import kinds
from sim.world.agents.kernels.attempts import settle_pass
from sim.world.agents.kernels.offline_store import release
from sim.world.agents.kernels.outcomes import release_attempt
from sim.world.agents.kernels.replicas import crash_records
from sim.world.agents.kernels.requests import attach, clear_lease_flags, new_message, share
from sim.world.agents.kernels.resolve import crash_resolve, fail
from sim.world.agents.kernels.stages import on_departure
from sim.world.agents.kernels.stations import empty_station
from sim.world.agents.kernels.transit import lose_batch
from sim.world.agents.state import codes
from sim.world.kernels.events import copy_entry, schedule
from sim.world.kernels.shared import compiled, subroutine


@compiled
def crash(model: Any, node: int, now_ns: int) -> None:
    """Crash a node at `now_ns`: lose everything located there, and retry or drop those messages."""
    pending = model.pending
    rows = model.messages.row
    model.down[node] = 1
    model.ingress.state[node].dropped += take_located(
        pending, codes.INGRESSED, node, now_ns, codes.LOST
    )
    model.egress.state[node].dropped += take_located(
        pending, codes.EGRESSED, node, now_ns, codes.LOST
    )
    take_located(pending, codes.RESOLVED, node, now_ns, codes.LOST)
    empty_station(
        model.ingress.state[node], model.ingress.free_ns[node], rows, now_ns, pending, codes.LOST
    )
    empty_station(
        model.egress.state[node], model.egress.free_ns[node], rows, now_ns, pending, codes.LOST
    )
    if model.constants[0].relays:
        model.relay.state[node].dropped += take_located(
            pending, codes.RELAYED, node, now_ns, codes.LOST
        )
        empty_station(
            model.relay.state[node], model.relay.free_ns[node], rows, now_ns, pending, codes.LOST
        )
    for i in range(pending.size[codes.LOST]):
        rows[pending.due[codes.LOST, i].slot].reason = kinds.CRASH
    crash_batches(model, 0, node, now_ns)
    if model.constants[0].relays:
        crash_batches(model, 1, node, now_ns)
    crash_shard(model, node, now_ns)
    crash_resolve(model, node, now_ns, kinds.CRASH)
    crash_records(model, node, now_ns)
    settle_pass(model, now_ns - 1, now_ns)


@compiled
def restart(model: Any, node: int, receivers: Any, now_ns: int) -> None:
    """Restart a node at `now_ns`, and release what it stores for `receivers`, which are online."""
    model.down[node] = 0
    for receiver in receivers:
        release(model, receiver, now_ns)
    settle_pass(model, now_ns - 1, now_ns)


@compiled
def note_departures(model: Any, agents: Any, now_ns: int) -> None:
    """Note that a mass disconnect ends the sessions of some agents."""
    for i in range(len(agents)):
        on_departure(model, agents[i], now_ns)


@compiled
def deregister(model: Any, agents: Any, due_ns: Any, size: int) -> None:
    """Cancel the registrations of disconnected agents. Each registers again at its `due_ns`."""
    for i in range(len(agents)):
        agent = agents[i]
        due = due_ns[i]
        row = model.population[agent]
        row.lease_until_ns = 0
        clear_lease_flags(model.contacts[agent])
        ident = kinds.RECONNECT_ID_BIT | (agent << kinds.ID_INDEX_BITS) | row.toggles
        slot = new_message(model, ident, kinds.REGISTRATION, agent, -1, size, due)
        schedule(model.pending, codes.RETURNS, due, slot, 0, 0)


@compiled
def register_elsewhere(
    model: Any, agents: Any, gateways: Any, turns: Any, due_ns: Any, requests: Any, size: int
) -> None:
    """Schedule the registration of each of `agents` at its entry of `gateways`, at its `due_ns`.

    All registrations of one search are attempts of one shared request. Its slot is in `requests`,
    where a -1 is replaced by that of a new request. `turns` says which host of the directory each
    asks, as the number of the attempt does for other requests.
    """
    for i in range(len(agents)):
        agent = agents[i]
        due = due_ns[i]
        step = (due - 1) // kinds.GRID_NS % (1 << kinds.ID_INDEX_BITS)
        ident = kinds.FAILOVER_ID_BIT | (agent << kinds.ID_INDEX_BITS) | step
        slot = new_message(model, ident, kinds.REGISTRATION, agent, -1, size, due)
        message = model.messages.row[slot]
        message.home = gateways[i]
        message.attempt = turns[i]
        if requests[i] < 0:
            message.reason = kinds.TIMED_OUT
            requests[i] = share(model, slot)
            model.shared[requests[i]].is_uncounted = 1
            model.shared[requests[i]].attempts += 1
        else:
            message.reason = model.messages.row[requests[i]].reason
            attach(model, slot, requests[i])
        schedule(model.pending, codes.RETURNS, due, slot, 0, 0)


@compiled
def end_searches(model: Any, requests: Any, now_ns: int) -> None:
    """End searches for a gateway. One that has had no answer, and can get none, is withdrawn."""
    for request in requests:
        release_attempt(model, request, now_ns)


@subroutine
def take_located(pending: Any, stage: int, node: int, now_ns: int, gone: int) -> int:
    """Move a stage's events at `node` to the stage `gone`, and return their number."""
    kept = 0
    due = pending.due[stage]
    count = pending.size[stage]
    for i in range(count):
        if due[i].station == node:
            schedule(pending, gone, now_ns, due[i].slot, 0, 0)
        else:
            copy_entry(due, i, kept)
            kept += 1
    pending.size[stage] = kept
    return count - kept


@subroutine
def crash_batches(model: Any, leg: int, node: int, now_ns: int) -> None:
    """Lose one hop's (`leg`) message batches that are open at a node or on its links."""
    pending = model.pending
    rows = model.batches.row
    take_located(pending, codes.OPEN + leg * codes.LEG, node, now_ns, codes.UNLINKED)
    uplink = model.relay_uplink if leg else model.uplink
    downlink = model.relay_downlink if leg else model.downlink
    up = uplink.state[node]
    down = downlink.state[node]
    up.dropped += take_located(
        pending, codes.UPLINKED + leg * codes.LEG, node, now_ns, codes.UNLINKED
    )
    down.dropped += take_located(
        pending, codes.DOWNLINKED + leg * codes.LEG, node, now_ns, codes.UNLINKED
    )
    empty_station(up, uplink.free_ns[node], rows, now_ns, pending, codes.UNLINKED)
    empty_station(down, downlink.free_ns[node], rows, now_ns, pending, codes.UNLINKED)
    for i in range(pending.size[codes.UNLINKED]):
        lose_batch(model, pending.due[codes.UNLINKED, i].slot, now_ns, kinds.CRASH)
    pending.size[codes.UNLINKED] = 0


@subroutine
def crash_shard(model: Any, node: int, now_ns: int) -> None:
    """Fail the queries that are queued, in service or awaiting a quorum at a crashed host."""
    pending = model.pending
    rows = model.queries.row
    station = model.shard.state[node]
    station.dropped += take_located(pending, codes.SHARDED, node, now_ns, codes.UNASKED)
    take_located(pending, codes.CONFIRMING, node, now_ns, codes.UNASKED)
    empty_station(station, model.shard.free_ns[node], rows, now_ns, pending, codes.UNASKED)
    for i in range(pending.size[codes.UNASKED]):
        fail(model, pending.due[codes.UNASKED, i].slot, now_ns)
    pending.size[codes.UNASKED] = 0
