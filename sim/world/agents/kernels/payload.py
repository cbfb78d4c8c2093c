"""Transactions into batches, batches to all validators, commits.

Owns: when each validator holds a batch. Must not know: blocks, mempools.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents import state
from sim.world.agents.kernels.lanes import book_ahead
from sim.world.agents.kernels.outcomes import count_delivered
from sim.world.agents.kernels.requests import lose
from sim.world.agents.kernels.transit import inlined_wire_ns, wire_bytes
from sim.world.agents.kernels.ways import link_delay, verdict
from sim.world.agents.kinds import CRASH, GRID_NS, NEVER, PPM
from sim.world.kernels.compiler import kept
from sim.world.kernels.shared import compiled, inlined, mix64, passed, prefetch, scaled64

CLOSED, GATEWAY, FIRST, COUNT, SIZE, HEAD = range(6)
"""Columns of a closed batch."""


@passed
def collect(plane: Any, batches: Any, closed: Any, t1: int) -> int:
    """Add this slice's transactions to their gateways' batches; return how many batches closed.

    The events of `TRANSACTIONS` are in service order. `closed`: int64[room, 6], filled from 0.
    """
    pending = plane.pending
    count = 0
    for i in range(pending.size[state.TRANSACTIONS]):
        slot, t = (
            pending.due[state.TRANSACTIONS, i].slot,
            pending.due[state.TRANSACTIONS, i].time_ns,
        )
        message = plane.messages.row[slot]
        node = pending.due[state.TRANSACTIONS, i].station
        if batches.items[node] > 0 and batches.opened_ns[node] + batches.age_ns < t:
            count = close(batches, node, batches.opened_ns[node] + batches.age_ns, closed, count)
        if batches.items[node] == 0:
            batches.opened_ns[node] = t
            batches.size[node] = batches.header_bytes
            batches.head[node] = -1
        message.following = batches.head[node]
        batches.head[node] = slot
        batches.items[node] += 1
        batches.size[node] += wire_bytes(message, plane.kinds)
        if batches.items[node] >= batches.most or batches.size[node] >= batches.most_bytes:
            count = close(batches, node, t, closed, count)
    pending.size[state.TRANSACTIONS] = 0
    for node in range(len(batches.items)):
        if batches.items[node] > 0 and batches.opened_ns[node] + batches.age_ns <= t1:
            count = close(batches, node, batches.opened_ns[node] + batches.age_ns, closed, count)
    return count


@passed
def close(batches: Any, node: int, t: int, closed: Any, count: int) -> int:
    """Close a gateway's batch at `t`: its range is fixed now."""
    row = closed[count]
    row[CLOSED] = t
    row[GATEWAY] = node
    row[FIRST] = batches.numbers[node]
    row[COUNT] = batches.items[node]
    row[SIZE] = batches.size[node]
    row[HEAD] = batches.head[node]
    batches.numbers[node] += batches.items[node]
    batches.items[node] = 0
    return count + 1


def checking_ns(verify_ns: int, workers: int, count: int) -> int:
    """Time unthrottled workers need for a batch's signatures."""
    return (count + workers - 1) // workers * verify_ns


def at_rate(whole_ns: int, ppm: int) -> int:
    """Time of a piece of work at `ppm` / 10**6 of its length."""
    return max(1, whole_ns if ppm == PPM else whole_ns * ppm // PPM)


_checking_ns, _at_rate = inlined(checking_ns), inlined(at_rate)


@inlined
def shuffle(drawn: Any, root: int, order: Any, nodes: int) -> None:
    """Fill `order` with the validators, `root` first, the others as `drawn` orders them.

    Source: R. A. Fisher and F. Yates' shuffle in place: R. Durstenfeld, Algorithm 235,
    Communications of the ACM 7(7), 1964.
    """
    order[0] = root
    place = 1
    for validator in range(nodes):
        if validator != root:
            order[place] = validator
            place += 1
    for last in range(nodes - 1, 1, -1):
        other = 1 + scaled64(drawn[last], last)
        order[last], order[other] = order[other], order[last]


@passed
def copy(
    plane: Any, lanes: Any, batch: Any, held: Any, depart: Any, sender: Any, before: Any
) -> None:
    """Fix when each validator holds a closed batch; reserve the stations of its lane.

    `held`, `depart` (ns) and `sender` (node), by validator, are filled; NEVER where no copy comes,
    sender -1 where none is sent. `before`: `held` of the gateway's batch before, or NEVERs.
    """
    nodes, order = len(held), lanes.order
    root, size = batch[GATEWAY], batch[SIZE]
    uid = (root << 40) | batch[FIRST]
    metered, cell = plane.constants[0].metered, (batch[CLOSED] - 1) // GRID_NS
    up_ns = inlined_wire_ns(lanes.uplink_bps, size)
    down_ns = inlined_wire_ns(lanes.downlink_bps, size)
    check_ns = _checking_ns(lanes.verify_ns, lanes.workers, batch[COUNT])
    # All draws at once, before anything depends on them: several at a time.
    keys, drawn = (
        (plane.draw[0].copy_order, plane.draw[0].copy_loss, plane.draw[0].copy_delay),
        lanes.drawn,
    )
    for validator in range(nodes):
        drawn[0, validator] = mix64(keys[0], uid, validator)
    for validator in range(nodes):
        drawn[1, validator] = mix64(keys[1], uid, validator)
    for validator in range(nodes):
        drawn[2, validator] = mix64(keys[2], uid, validator)
    shuffle(drawn[0], root, order, nodes)
    held[:] = NEVER
    depart[:] = NEVER
    sender[:] = -1
    held[root] = batch[CLOSED]
    above, children = 0, 0
    for place in range(1, nodes):
        validator = order[place]
        parent = root
        if lanes.fanout > 0:
            parent = order[above]
            children += 1
            if children == lanes.fanout:
                above, children = above + 1, 0
        if held[parent] == NEVER:
            continue
        begin = max(held[parent], lanes.up_free_ns[parent])
        leave = begin + _at_rate(up_ns, lanes.uplink_ppm[parent])
        if metered:
            book_ahead(plane.use.bits, state.UP, parent, begin, leave, size * 8, cell)
        lanes.up_free_ns[parent] = leave
        depart[validator] = leave
        sender[validator] = parent
        if (
            verdict(plane.links, parent, validator, drawn[1, validator]) != 0
            or plane.down[validator]
        ):
            continue
        arrive = leave + link_delay(plane.links, parent, validator, drawn[2, validator])
        begin = max(arrive, lanes.down_free_ns[validator])
        held[validator] = begin + _at_rate(down_ns, lanes.downlink_ppm[validator])
        lanes.down_free_ns[validator] = held[validator]
        if metered:
            book_ahead(
                plane.use.bits, state.DOWN, validator, begin, held[validator], size * 8, cell
            )
    for validator in range(nodes):
        if held[validator] != NEVER:
            done = max(held[validator], lanes.verify_free_ns[validator])
            done += _at_rate(check_ns, lanes.service_ppm[validator])
            lanes.verify_free_ns[validator] = done
            held[validator] = done
        if before[validator] != NEVER and held[validator] < before[validator]:
            held[validator] = before[validator]


@compiled
def copy_all(plane: Any, lanes: Any, book: Any, closed: Any, free: Any, base: int, n: int) -> None:
    """Send out closed batches in the order given, into the book's rows from the n-th on.

    `free`: a place for each. Numbers are rows plus `base`.
    """
    for i in range(len(closed)):
        row, gateway, place = n + i, closed[i, GATEWAY], free[i]
        for column in range(closed.shape[1]):
            book.batch[row, column] = closed[i, column]
        before = book.newest[gateway]
        book.place[row], book.before[row], book.committed[row] = place, before, NEVER
        book.handed[row, :] = False
        book.newest[gateway] = base + row
        book.ends[gateway] = max(book.ends[gateway], closed[i, FIRST] + closed[i, COUNT])
        # Whoever has held the one before for long does not wait for it.
        known = before >= base and book.place[before - base] >= 0
        earlier = book.held[book.place[before - base]] if known else book.nevers
        held, depart, sender = book.held[place], book.depart[place], book.sender[place]
        copy(plane, lanes, closed[i], held, depart, sender, earlier)


@kept()
def keep(column: Any, stays: Any) -> None:
    """Move the rows that stay to the front of `column`, in their order."""
    kept_rows = 0
    for row in range(len(stays)):
        if stays[row]:
            if kept_rows < row:
                for j in range(column.shape[1]):
                    column[kept_rows, j] = column[row, j]
            kept_rows += 1


@kept()
def revoke(root: int, node: int, now_ns: int, held: Any, depart: Any, sender: Any) -> None:
    """Take back the copies of one batch that a node's crash after `now_ns` keeps from coming."""
    changed = True
    lost = np.zeros(len(held), dtype=np.uint8)
    while changed:
        changed = False
        for validator in range(len(held)):
            if validator == root or lost[validator] or held[validator] == NEVER:
                continue
            parent = sender[validator]
            unsent = depart[validator] > now_ns and (
                parent == node or (parent >= 0 and lost[parent])
            )
            if unsent or (validator == node and held[validator] > now_ns):
                lost[validator] = 1
                held[validator] = NEVER
                changed = True


@compiled
def lose_open(plane: Any, batches: Any, node: int, now_ns: int) -> None:
    """Lose the transactions in a crashed gateway's open batch."""
    slot = batches.head[node]
    for _ in range(batches.items[node]):
        following = plane.messages.row[slot].following
        lose(plane, slot, now_ns, CRASH)
        slot = following
    batches.items[node] = 0


@compiled
def commit_batches(desk: Any, row: Any, batches: Any, order: Any, now_ns: int) -> None:
    """Count the transactions of closed batches as final; fill `order` with their slots.

    Their lists lie anywhere in memory, so all are walked at once, a step of each in turn.
    """
    count, most = len(batches), 0
    for i in range(count):
        prefetch(row, batches[i, HEAD])
        most = max(most, batches[i, COUNT])
    for step in range(most):
        first = 0
        for i in range(count):
            if step < batches[i, COUNT]:
                slot = batches[i, HEAD] if step == 0 else row[order[first + step - 1]].following
                order[first + step] = slot
                prefetch(row, slot)
            first += batches[i, COUNT]
    count_delivered(desk, row, order, now_ns)
