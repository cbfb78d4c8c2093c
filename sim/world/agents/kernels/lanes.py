"""Record the bits that agent traffic puts on each node's links in each time step.

A transmission is divided among the steps that it spans in proportion to time, and each part is
rounded up. The engine uses these amounts to lend bandwidth between traffic classes (lanes).
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.agents.kinds import GRID_NS
from sim.world.agents.state import codes
from sim.world.kernels.shared import compiled, inlined, subroutine


@inlined
def part_of(bits: int, start: int, end: int, low: int, high: int) -> int:
    """Return the bits of a transmission over (start, end] that are sent in (low, high].

    The range (low, high] is at most one time step long.
    """
    low, high = max(low, start), min(high, end)
    if high <= low:
        return 0
    return (bits * (high - low) + end - start - 1) // (end - start)


@compiled
def book_ahead(
    booked: Any, way: int, node: int, start: int, end: int, bits: int, present: int
) -> None:
    """Book a transmission whose end is known to the time steps that it will span.

    `present` is the current step. Bits beyond the last step that is kept are booked to that step.
    This is harmless, because a traffic class with such a backlog lends no bandwidth anyway.
    """
    left = bits
    step = start // GRID_NS
    last = present + codes.CELLS - 2
    while step < last and step * GRID_NS < end:
        part = part_of(bits, start, end, step * GRID_NS, (step + 1) * GRID_NS)
        booked[way, node, step % codes.CELLS] += part
        step += 1
        left -= part
    if left > 0:
        booked[way, node, last % codes.CELLS] += left


@inlined
def book_through(use: Any, way: int, node: int, batch_row: Any, end: int, t0: int) -> None:
    """Book the bits that a batch finishing at `end` has sent in the time step of `t0`."""
    lane = way + 2 * batch_row.leg
    # A downlink can finish a batch at its arrival, since it has served it from its first bit on.
    start = min(max(batch_row.arrival_ns, use.through_ns[lane, node]), end - 1)
    step = t0 // GRID_NS
    bits = part_of(np.int64(batch_row.size_bytes) * 8, start, end, step * GRID_NS, end)
    use.bits[way, node, step % codes.CELLS] += bits
    use.through_ns[lane, node] = end


@subroutine
def book_line(model: Any, way: int, stage: int, node: int, now_ns: int) -> None:
    """Book the bits that a stage's unfinished transmissions have sent so far in the current step.

    If `node` is -1, this covers all nodes.
    """
    use = model.use
    pending = model.pending
    step = (now_ns - 1) // GRID_NS
    for i in range(pending.size[stage]):
        entry = pending.due[stage, i]
        at = entry.station
        batch_row = model.batches.row[entry.slot]
        if node < 0 or at == node:
            start = max(batch_row.arrival_ns, use.through_ns[way + 2 * batch_row.leg, at])
            bits = np.int64(batch_row.size_bytes) * 8
            sent = part_of(bits, start, entry.time_ns, step * GRID_NS, now_ns)
            use.bits[way, at, step % codes.CELLS] += sent


@compiled
def book_running(model: Any, node: int, now_ns: int) -> None:
    """Book the unfinished transmissions on all uplinks and downlinks; see `book_line`."""
    book_line(model, codes.UP, codes.UPLINKED, node, now_ns)
    book_line(model, codes.DOWN, codes.DOWNLINKED, node, now_ns)
    if model.constants[0].relays:
        book_line(model, codes.UP, codes.UPLINKED + codes.LEG, node, now_ns)
        book_line(model, codes.DOWN, codes.DOWNLINKED + codes.LEG, node, now_ns)
