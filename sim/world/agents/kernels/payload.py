"""Collect transactions into batches, give batches to validators, and count their commits.

`copies.py` models how the batches travel between validators.

The book is the table of closed batches. A place is a row of the dissemination tables, which a batch
occupies while a validator lacks it.
"""

from __future__ import annotations

from typing import Any

from sim.world.agents.kernels.outcomes import count_delivered, count_duplicate
from sim.world.agents.kernels.requests import answer, lose, request_of
from sim.world.agents.kernels.transit import wire_bytes
from sim.world.agents.kernels.ways import max_of
from sim.world.agents.kinds import CRASH, NEVER, TRANSACTION
from sim.world.agents.state import codes
from sim.world.kernels.events import SLOT, TIME_SHIFT, order_keys
from sim.world.kernels.shared import compiled, holds_gil, inlined, prefetch, subroutine

GATEWAY, FIRST, LAST, SIZE, COUNT, CLOSED, HEAD = COLUMNS = range(7)
"""Columns of a closed batch; the first four are its reference."""


@subroutine
def collect(model: Any, batches: Any, closed: Any, t0: int, t1: int) -> int:
    """Add this interval's transactions to their gateways' batches; return how many batches closed.

    The events of `TRANSACTIONS` are in service order, gateway by gateway. `closed` has the shape
    [2, room, column]. `closed[0]` receives the batches, ordered by time and then by gateway, and
    `closed[1]` is scratch space.
    """
    events = model.pending.due[codes.TRANSACTIONS]
    kind = model.kinds[TRANSACTION]
    loose = closed[1]
    count = 0
    i = 0
    for node in range(len(batches.items)):
        while i < model.pending.size[codes.TRANSACTIONS] and events[i].station == node:
            slot = events[i].slot
            t = events[i].time_ns
            i = i + 1
            message = model.messages.row[slot]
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
    model.pending.size[codes.TRANSACTIONS] = 0
    for i in range(count):
        acknowledge(model, loose[i])
        model.keys[i] = (loose[i, CLOSED] - t0) << TIME_SHIFT | i
    order_keys(model.keys, 0, count, None)
    for i in range(count):
        for column in range(loose.shape[1]):
            closed[0, i, column] = loose[model.keys[i] & SLOT, column]
    return count


@subroutine
def acknowledge(model: Any, batch: Any) -> None:
    """Stop the timers of a closed batch's transactions, which their gateway now keeps safe."""
    slot = batch[HEAD]
    for _ in range(batch[COUNT]):
        model.messages.row[slot].sent_ns = NEVER
        request = request_of(model, slot)
        if request >= 0:
            answer(model, request, batch[CLOSED])
        slot = model.messages.row[slot].following


@inlined
def close_aged(batches: Any, node: int, until_ns: int, closed: Any, count: int) -> int:
    """Close a gateway's batch if it reaches its age limit by `until_ns`; return the new count."""
    t = batches.opened_ns[node] + batches.age_ns
    if batches.items[node] > 0 and t <= until_ns:
        return int(close(batches, node, t, closed, count))
    return count


@subroutine
def close(batches: Any, node: int, t: int, closed: Any, count: int) -> int:
    """Close a gateway's batch at `t`, which fixes its transaction numbers; return the new count."""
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


@holds_gil
def enter_all(book: Any, closed: Any, places: Any, base: int, n: int) -> None:
    """Write closed batches to the book from row `n` on. A batch's number is its row plus `base`."""
    for i in range(len(closed)):
        row = n + i
        gateway = closed[i, GATEWAY]
        for column in range(closed.shape[1]):
            book.batch[row, column] = closed[i, column]
        book.place[row] = places[i]
        book.committed[row] = NEVER
        book.handed[row, :] = False
        book.before[row] = book.newest[gateway]
        book.newest[gateway] = base + row
        book.ends[gateway] = max(book.ends[gateway], closed[i, LAST] + 1)


@holds_gil
def hand_over(
    book: Any, held: Any, validator: int, base: int, start: int, now_ns: int, rows: Any
) -> tuple[int, int]:
    """Give a validator the batches that it holds among the `len(rows)` rows from `start` on.

    A batch is given only after the previous batch of the same gateway. The rows given are written
    to `rows`. Returns their number, and the first row that is still outstanding.
    """
    count = 0
    left = start + len(rows)
    for row in range(start, start + len(rows)):
        if is_settled(book, row, validator):
            continue
        place = book.place[row]
        before = book.before[row] - base
        holds = place < 0 or held[place, validator] <= now_ns
        if holds and (before < 0 or is_settled(book, before, validator)):
            book.handed[row, validator] = True
            rows[count] = row
            count += 1
        else:
            left = min(left, row)
    return count, left


@inlined
def is_settled(book: Any, row: int, validator: int) -> bool:
    """Return whether a batch has been given to a validator or is already committed."""
    return bool(book.handed[row, validator] or book.committed[row] != NEVER)


@holds_gil
def release_places(book: Any, net: Any, rows: int, before_ns: int, freed: Any) -> int:
    """Free the dissemination rows (places) of batches held by all validators since `before_ns`.

    The places are written to `freed`, and their number is returned. `freed` has one entry per
    occupied place. The search runs backwards, because mostly the newest batches occupy places.
    """
    count = 0
    left = len(freed)
    while left > 0:
        rows -= 1
        place = book.place[rows]
        if place >= 0:
            left -= 1
            # The slow copy of a batch that was pulled may still be in transit.
            if max_of(net.held[place]) <= before_ns and net.batches[place].under_way == 0:
                freed[count] = place
                book.place[rows] = -1
                count += 1
    return count


@holds_gil
def compact_rows(column: Any, stays: Any) -> None:
    """Move the rows that stay to the front of `column`, in their order."""
    kept_rows = 0
    for row in range(len(stays)):
        if stays[row]:
            if kept_rows < row:
                for j in range(column.shape[1]):
                    column[kept_rows, j] = column[row, j]
            kept_rows += 1


@compiled
def lose_open(model: Any, batches: Any, node: int, now_ns: int) -> None:
    """Lose the transactions in a crashed gateway's open batch."""
    slot = batches.head[node]
    for _ in range(batches.items[node]):
        following = model.messages.row[slot].following
        lose(model, slot, now_ns, CRASH)
        slot = following
    batches.items[node] = 0


@compiled
def commit_batches(
    commit_state: Any, row: Any, shared: Any, batches: Any, order: Any, now_ns: int
) -> int:
    """Count the transactions of `batches` as committed, and return their number.

    Their slots are written to `order`, followed by those of duplicates, which do not count.

    Each batch is a linked list scattered over memory, so all lists are walked in lockstep to
    overlap their cache misses.
    """
    count = len(batches)
    most = 0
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
    counted = put_duplicates_last(commit_state, row, shared, order) if len(shared) else len(order)
    count_delivered(commit_state, row, order[:counted], now_ns)
    return int(counted)


@subroutine
def put_duplicates_last(commit_state: Any, row: Any, shared: Any, slots: Any) -> int:
    """Move the transactions that were not committed before to the front; return their number."""
    counted = 0
    for i in range(len(slots)):
        slot = slots[i]
        request = shared[slot].request - 1
        if request >= 0:
            if commit_state.committed[request] == row[slot].ident + 1:
                count_duplicate(commit_state.counts, row[slot])
                continue
            commit_state.committed[request] = row[slot].ident + 1
        slots[i] = slots[counted]
        slots[counted] = slot
        counted += 1
    return counted
