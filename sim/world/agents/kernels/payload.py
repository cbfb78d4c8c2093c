"""Transactions into batches, batches to all validators, commits.

Owns: when each validator holds a batch. Must not know: blocks, mempools.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np

from sim.world.agents import state
from sim.world.agents.kernels.lanes import book_ahead
from sim.world.agents.kernels.outcomes import count_delivered
from sim.world.agents.kernels.requests import lose
from sim.world.agents.kernels.transit import inlined_wire_ns, wire_bytes
from sim.world.agents.kernels.ways import most_of, over_links
from sim.world.agents.kinds import CRASH, GRID_NS, NEVER, PPM, TRANSACTION
from sim.world.chance import I64
from sim.world.kernels.compiler import kept
from sim.world.kernels.events import SLOT, TIME_SHIFT, order_keys
from sim.world.kernels.shared import (
    BLOCK,
    apart,
    brief,
    choose,
    compiled,
    inlined,
    mix64,
    passed,
    prefetch,
    scaled64,
)

GATEWAY, FIRST, LAST, SIZE, COUNT, CLOSED, HEAD = COLUMNS = range(7)
"""Columns of a closed batch; the first four are its reference."""


@passed
def collect(plane: Any, batches: Any, closed: Any, t0: int, t1: int) -> int:
    """Add this slice's transactions to their gateways' batches; return how many batches closed.

    The events of `TRANSACTIONS` are in service order, gateway by gateway. `closed`: int64[2, room,
    column]; the first gets the batches, by time and then gateway.
    """
    events, kind = plane.pending.due[state.TRANSACTIONS], plane.kinds[TRANSACTION]
    loose, count, i = closed[1], 0, 0
    for node in range(len(batches.items)):
        while i < plane.pending.size[state.TRANSACTIONS] and events[i].station == node:
            slot, t, i = events[i].slot, events[i].time_ns, i + 1
            message = plane.messages.row[slot]
            count = close_aged(batches, node, t - 1, loose, count)
            if batches.items[node] == 0:
                batches.opened_ns[node] = t
                batches.size[node] = batches.header_bytes
                batches.head[node] = -1
            message.following = batches.head[node]
            batches.head[node] = slot
            batches.items[node] += 1
            size = wire_bytes(message.size_bytes, kind.signature_bytes, kind.ratio_ppm)
            batches.size[node] += size
            if batches.items[node] >= batches.most or batches.size[node] >= batches.most_bytes:
                count = close(batches, node, t, loose, count)
        count = close_aged(batches, node, t1, loose, count)
    plane.pending.size[state.TRANSACTIONS] = 0
    for i in range(count):
        plane.keys[i] = (loose[i, CLOSED] - t0) << TIME_SHIFT | i
    order_keys(plane.keys, 0, count, None)
    for i in range(count):
        for column in range(loose.shape[1]):
            closed[0, i, column] = loose[plane.keys[i] & SLOT, column]
    return count


@inlined
def close_aged(batches: Any, node: int, until_ns: int, closed: Any, count: int) -> int:
    """Close a gateway's batch if it comes of age by `until_ns`."""
    t = batches.opened_ns[node] + batches.age_ns
    if batches.items[node] > 0 and t <= until_ns:
        return int(close(batches, node, t, closed, count))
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
    row[LAST] = batches.numbers[node] - 1
    batches.items[node] = 0
    return count + 1


def checking_ns(verify_ns: int, workers: int, count: int) -> int:
    """Time unthrottled workers need for a batch's signatures."""
    return (count + workers - 1) // workers * verify_ns


def at_rate(whole_ns: int, ppm: int) -> int:
    """Time of a piece of work at `ppm` / 10**6 of its length."""
    return max(1, whole_ns if ppm == PPM else whole_ns * ppm // PPM)


_checking_ns, _at_rate = inlined(checking_ns), inlined(at_rate)


@apart
def shuffle(key: Any, uid: int, root: int, order: Any, drawn: Any) -> None:
    """Fill `order` with the validators, `root` first, the others as a batch's draws order them.

    Source: R. A. Fisher and F. Yates' shuffle in place: R. Durstenfeld, Algorithm 235,
    Communications of the ACM 7(7), 1964.
    """
    for place in range(len(order)):
        drawn[place] = 1 + scaled64(mix64(key, uid, place), place)
    for place in range(len(order)):
        order[place] = place - (place <= root)
    order[0] = root
    for last in range(len(order) - 1, 1, -1):
        other = drawn[last]
        order[last], order[other] = order[other], order[last]


class Copies(NamedTuple):
    """Of one batch, by validator: when it holds it, when its copy leaves whom (ns, ns, node)."""

    held: I64
    depart: I64
    sender: Any


@passed
def copy(plane: Any, lanes: Any, batch: Any, copies: Any, before: Any) -> None:
    """Fix when each validator holds a closed batch; reserve the stations of its lane.

    `copies` are filled; NEVER where no copy comes, sender -1 where none is sent. `before`: `held`
    of the gateway's batch before, or NEVERs.
    """
    held, order, root = copies.held, lanes.order, batch[GATEWAY]
    shuffle(plane.draw[0].copy_order, (root << 40) | batch[FIRST], root, order, lanes.drawn)
    held[:] = NEVER
    copies.depart[:] = NEVER
    copies.sender[:] = -1
    held[root] = batch[CLOSED]
    fanout = lanes.fanout if lanes.fanout > 0 else len(order)
    for above, first in enumerate(range(1, len(order), fanout)):
        last = min(first + fanout, len(order))
        for low in range(first, last if held[order[above]] != NEVER else first, BLOCK):
            pass_on(plane, lanes, batch, copies, order[above], order[low : min(low + BLOCK, last)])
    check_ns = _checking_ns(lanes.verify_ns, lanes.workers, batch[COUNT])
    for validator in range(len(held)):
        done = held[validator]
        if done != NEVER:
            done = max(done, lanes.verify_free_ns[validator])
            done += _at_rate(check_ns, lanes.service_ppm[validator])
            lanes.verify_free_ns[validator] = done
        held[validator] = max(done, choose(before[validator] == NEVER, 0, before[validator]))


@apart
def pass_on(plane: Any, lanes: Any, batch: Any, copies: Any, parent: int, children: Any) -> None:
    """Send a batch from one who holds it to up to a block of others, one after the other."""
    block, draws, count, size = lanes.block, plane.draw[0], len(children), batch[SIZE]
    metered, cell = plane.constants[0].metered, (batch[CLOSED] - 1) // GRID_NS
    up_ns = _at_rate(inlined_wire_ns(lanes.uplink_bps, size), lanes.uplink_ppm[parent])
    down_ns, uid = inlined_wire_ns(lanes.downlink_bps, size), batch[GATEWAY] << 40 | batch[FIRST]
    first_ns = max(copies.held[parent], lanes.up_free_ns[parent])
    lanes.up_free_ns[parent] = first_ns + count * up_ns
    for j in range(count):
        block.ident[j], block.time_ns[j] = uid, first_ns + (j + 1) * up_ns
        block.attempt[j] = block.to[j] = children[j]
    for j in range(count):
        copies.depart[block.to[j]], copies.sender[block.to[j]] = block.time_ns[j], parent
    for leave in block.time_ns[: count if metered else 0]:
        book_ahead(plane.use.bits, state.UP, parent, leave - up_ns, leave, size * 8, cell)
    for j in range(
        over_links(plane.links, block, parent, count, draws.copy_loss, draws.copy_delay)
    ):
        child = block.to[j]
        if not plane.down[child]:
            begin = max(block.time_ns[j] + block.delay[j], lanes.down_free_ns[child])
            end = begin + _at_rate(down_ns, lanes.downlink_ppm[child])
            copies.held[child] = lanes.down_free_ns[child] = end
            if metered:
                book_ahead(plane.use.bits, state.DOWN, child, begin, end, size * 8, cell)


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
        book.ends[gateway] = max(book.ends[gateway], closed[i, LAST] + 1)
        # Whoever has held the one before for long does not wait for it.
        known = before >= base and book.place[before - base] >= 0
        earlier = book.held[book.place[before - base]] if known else book.nevers
        copies = Copies(book.held[place], book.depart[place], book.sender[place])
        copy(plane, lanes, closed[i], copies, earlier)


@brief
def hand_over(
    book: Any, validator: int, base: int, start: int, now_ns: int, rows: Any
) -> tuple[int, int]:
    """Hand a validator what it holds of `len(rows)` batches from row `start` on, if it has their
    gateways' batches before. Begins `rows` with them; returns how many, and the first row left."""
    count, left = 0, start + len(rows)
    for row in range(start, start + len(rows)):
        if settled(book, row, validator):
            continue
        place, before = book.place[row], book.before[row] - base
        held = place < 0 or book.held[place, validator] <= now_ns
        if held and (before < 0 or settled(book, before, validator)):
            book.handed[row, validator], rows[count] = True, row
            count += 1
        else:
            left = min(left, row)
    return count, left


@inlined
def settled(book: Any, row: int, validator: int) -> bool:
    """Return whether a batch was handed to a validator, or needs not be."""
    return bool(book.handed[row, validator] or book.committed[row] != NEVER)


@brief
def release_places(book: Any, rows: int, before_ns: int, freed: Any) -> int:
    """Take their places from the batches that all hold since `before_ns`, and begin `freed` with
    them; return how many. `freed` is as long as places are taken: mostly by the last of `rows`."""
    count, left = 0, len(freed)
    while left > 0:
        rows -= 1
        place = book.place[rows]
        if place >= 0:
            left -= 1
            if most_of(book.held[place]) <= before_ns:
                freed[count], book.place[rows] = place, -1
                count += 1
    return count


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
