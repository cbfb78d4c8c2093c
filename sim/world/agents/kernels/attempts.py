"""Time requests out, and decide whether an attempt that timed out or was lost is retried.

A request whose attempts overlap is *shared*: see `SHARED_ROW`. Timers are read at the start
of each time step, and every decision uses only the answers that had come by then.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.protocol.units import PPM
from sim.world.agents import kinds
from sim.world.agents.kernels.blame import mark_wronged, step_mark
from sim.world.agents.kernels.outcomes import count_message, end_attempt, is_flooded
from sim.world.agents.kernels.requests import (
    attach,
    copy_row,
    fails_over,
    is_answered,
    lose,
    request_of,
    share,
)
from sim.world.agents.kinds import GRID_NS, NEVER
from sim.world.agents.state import codes
from sim.world.kernels.events import NOTE_SHIFT, NOTES, SLOT, TIME_SHIFT, schedule, take_by_station
from sim.world.kernels.shared import (
    compiled,
    inlined,
    mix64,
    modulo64,
    noinline,
    subroutine,
    trailing_zeros,
)
from sim.world.kernels.slots import REACH, WORD

UNANSWERED, UNCOMMITTED = range(2)
"""The notes of the stage EXPIRING: which of an agent's two timers has run out."""


@inlined
def wait_ns(model: Any, message: Any) -> int:
    """Return how long the sender waits for an attempt, counted from its sending."""
    wait = model.retry_waits_ns[message.attempt]
    if model.constants[0].retry_jitter_ns > 0:
        bits = mix64(model.draw[0].retry, message.ident, message.attempt)
        wait += modulo64(bits, model.constants[0].retry_jitter_ns)
    return int(wait)


@compiled
def list_timeouts(model: Any, boundary_ns: int) -> int:
    """Mark the attempts whose timers have run out, and list them in the stage EXPIRING.

    Return a time before which no further timer runs out.
    """
    messages = model.messages
    shortest_ns = model.retry_waits_ns[0]
    earliest_ns = boundary_ns + shortest_ns
    for word in range(messages.marks[REACH]):
        taken = messages.taken[word]
        while taken:
            slot = word * WORD + trailing_zeros(taken)
            taken &= taken - np.uint64(1)
            message = messages.row[slot]
            if not 0 <= message.sent_ns <= boundary_ns or fails_over(message.ident, message.kind):
                continue
            due_ns = message.sent_ns + shortest_ns
            if due_ns <= boundary_ns:
                due_ns = message.sent_ns + wait_ns(model, message)
            if due_ns <= boundary_ns:
                message.sent_ns = codes.ABANDONED
                schedule(model.pending, codes.EXPIRING, due_ns + GRID_NS, slot, 0, UNANSWERED)
            else:
                earliest_ns = min(earliest_ns, due_ns)
    return int(earliest_ns)


@compiled
def list_uncommitted(model: Any, heads: Any, counts: Any, due_ns: Any) -> None:
    """List the transactions of some batches in the stage EXPIRING, each batch at its `due_ns`."""
    for batch in range(len(heads)):
        slot = heads[batch]
        for _ in range(counts[batch]):
            schedule(model.pending, codes.EXPIRING, due_ns[batch], slot, 0, UNCOMMITTED)
            slot = model.messages.row[slot].following


@compiled
def retry_expired(model: Any, t0: int) -> None:
    """Schedule a further attempt for each timer that has run out by `t0`, if one is allowed."""
    row = model.messages.row
    order = model.order
    count = take_by_station(model.pending, codes.EXPIRING, row, t0, t0 + GRID_NS, 1, order)
    for key in order.keys[:count]:
        slot = key & SLOT
        t = t0 + (key >> TIME_SHIFT)
        is_resubmission = (key >> NOTE_SHIFT) & NOTES == UNCOMMITTED
        if is_resubmission:
            closed_ns = t - GRID_NS - model.constants[0].commit_timeout_ns
            is_awaited = awaits_commit(model, slot, closed_ns)
        else:
            is_awaited = awaits_answer(model, slot, t)
        if is_awaited and pays_for_retry(model, slot, t):
            request = share(model, slot)
            if is_resubmission:
                model.shared[request].answered_ns = NEVER
            retry = copy_row(model, slot)
            attach(model, retry, request)
            row[retry].attempt = row[request].attempt
            row[retry].reason = kinds.TIMED_OUT
            schedule_retry(model, retry, t)


@inlined
def awaits_answer(model: Any, slot: int, t: int) -> bool:
    """Return whether an attempt is the latest of a request that has had no answer."""
    request = request_of(model, slot)
    if request < 0:
        return True
    is_latest = model.messages.row[slot].attempt == model.messages.row[request].attempt
    return bool(is_latest and not is_answered(model, request, t))


@inlined
def awaits_commit(model: Any, slot: int, closed_ns: int) -> bool:
    """Return whether a transaction is uncommitted, and its sender relies on this batch."""
    request = request_of(model, slot)
    if request < 0:
        return True
    shared = model.shared[request]
    return bool(shared.answered_ns == closed_ns and not shared.is_uncounted)


@subroutine
def pays_for_retry(model: Any, slot: int, t: int) -> bool:
    """Return whether the limit and the sender's budget allow a retry, and charge the budget."""
    constants = model.constants[0]
    request = request_of(model, slot)
    latest = model.messages.row[slot if request < 0 else request]
    if latest.attempt + 1 >= constants.attempts:
        return False
    if len(model.budgets) == 0:
        return True
    budget = budget_at(model, latest.source, t)
    if budget.spent_ppm + PPM > constants.budget_burst_ppm:
        return False
    budget.spent_ppm += PPM
    return True


@inlined
def budget_at(model: Any, agent: int, t: int) -> Any:
    """Return an agent's budget, after crediting what it earned before the time step of `t`."""
    budget = model.budgets[agent]
    if budget.step != step_mark(t):
        budget.step = step_mark(t)
        budget.spent_ppm = max(0, budget.spent_ppm - budget.earned_ppm)
        budget.earned_ppm = 0
    return budget


@inlined
def earn_retries(model: Any, agent: int, t: int) -> None:
    """Add what a new request earns to its sender's budget of retries, if there is one."""
    if len(model.budgets):
        constants = model.constants[0]
        budget = budget_at(model, agent, t)
        earned_ppm = budget.earned_ppm + constants.budget_ratio_ppm
        budget.earned_ppm = min(earned_ppm, constants.budget_burst_ppm)


@subroutine
def schedule_retry(model: Any, slot: int, due_ns: int) -> None:
    """Count a retry under the reason in its row, and make that row the request's next attempt."""
    message = model.messages.row[slot]
    count_message(model, message, codes.RETRIED_COLUMN + message.reason)
    message.attempt += 1
    message.sent_ns = due_ns
    request = request_of(model, slot)
    if request >= 0:
        model.messages.row[request].attempt = message.attempt
    schedule(model.pending, codes.RETRIES, due_ns, slot, 0, 0)


@noinline
def settle_pass(model: Any, t0: int, t1: int) -> None:
    """Retry or end every attempt that was lost in (t0, t1], in the order of time."""
    row = model.messages.row
    count = take_by_station(model.pending, codes.LOST, row, t0, t1, 1, model.order)
    for key in model.order.keys[:count]:
        slot = key & SLOT
        t = t0 + (key >> TIME_SHIFT)
        message = row[slot]
        if message.kind >= kinds.REGISTRATION:
            blame_lost_write(model, slot, t)
        # A failover has its own backoff, and goes to another gateway next time.
        is_final = model.final_reason[message.reason] or fails_over(message.ident, message.kind)
        is_awaited = message.sent_ns != codes.ABANDONED and awaits_answer(model, slot, t)
        if is_final or not is_awaited or not pays_for_retry(model, slot, t):
            end_attempt(model, slot, t, message.reason)
        elif message.sent_ns == NEVER:
            schedule_retry(model, slot, t + GRID_NS)
        else:
            schedule_retry(model, slot, max(message.sent_ns + wait_ns(model, message), t + GRID_NS))


@subroutine
def blame_lost_write(model: Any, slot: int, t: int) -> None:
    """Blame the network if it loses an honest agent's registration or renewal."""
    message = model.messages.row[slot]
    request = request_of(model, slot)
    is_needed = request < 0 or not is_answered(model, request, t)
    if (
        is_needed
        and not model.final_reason[message.reason]
        and not is_flooded(model, message.ident)
    ):
        mark_wronged(model.population[message.source], t)


@compiled
def drop_abandoned(model: Any, t: int) -> None:
    """Take the attempts whose senders have given up out of all queues of ingress and egress."""
    for node in range(len(model.down)):
        drop_abandoned_at(model, model.ingress.state[node], t)
        drop_abandoned_at(model, model.egress.state[node], t)


@subroutine
def drop_abandoned_at(model: Any, station: Any, t: int) -> None:
    """Take the abandoned attempts out of one queue. The others keep their order."""
    row = model.messages.row
    slot = station.head
    kept = 0
    for _ in range(station.waiting):
        following = row[slot].following
        if row[slot].sent_ns == codes.ABANDONED:
            station.dropped += 1
            lose(model, slot, t, kinds.TIMED_OUT)
        else:
            if kept == 0:
                station.head = slot
            else:
                row[station.tail].following = slot
            station.tail = slot
            kept += 1
        slot = following
    station.waiting = kept
