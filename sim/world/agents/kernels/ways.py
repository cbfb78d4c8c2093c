"""What links and last miles do to what is sent over them: its loss, or its delay.

Must not know: what is sent, or what follows a loss.
"""

from __future__ import annotations

from typing import Any

from sim.world.agents.kinds import PPB
from sim.world.agents.state import BLOCKED, LOST_ON_LINK
from sim.world.kernels.events import DUE, write_event
from sim.world.kernels.shared import (
    BLOCK,
    LINE_BYTES,
    apart,
    below64,
    between,
    choose,
    delay_at,
    inlined,
    jittered64,
    mix64,
    mix_spread,
    padded,
    place_of,
    prefetch,
    scaled64,
    seldom,
    spread64,
)

_HALF = (1 << 32) - 1
_EVENTS_A_LINE = LINE_BYTES // DUE.itemsize


@inlined
def lost_on_link(links: Any, source: int, target: int, key: Any, ident: int, attempt: int) -> int:
    """Make the draw of (key, ident, attempt) and give the `verdict` of a link by it."""
    return verdict(links, source, target, mix64(key, ident, attempt))


@inlined
def verdict(links: Any, source: int, target: int, bits: Any) -> int:
    """Return what a link does to a transmission, by its draw: 0 passes, 1 lost, 2 blocked."""
    if links.altered[source] and links.special[source, target]:
        loss = links.loss_ppb[source, target]
    else:
        loss = links.region_loss_ppb[links.region[source], links.region[target]]
    if loss > PPB:
        return 2
    return 1 if below64(bits, loss) else 0


@inlined
def link_delay(links: Any, source: int, target: int, bits: Any) -> int:
    """Draw the delay of a transmission that begins now."""
    here, there = links.region[source], links.region[target]
    drawn = jittered64(
        links.median_ns[here, there], links.spread_ns[here, there], links.shape, bits
    )
    special = links.altered[source] and links.special[source, target]
    return drawn + links.extra_ns[source, target] if special else drawn


@inlined
def enter(block: Any, j: int, job: Any) -> None:
    """Make a job the j-th of the block: its draws are keyed by its id and attempt."""
    block.ident[j], block.attempt[j] = job.ident, job.attempt


@apart
def draw(block: Any, count: int, loss: Any, delay: Any) -> int:
    """Make the two draws of the block's first `count` ways; return the least of those for loss."""
    least = PPB
    for j in range(padded(count)):
        ident, attempt = spread64(block.ident[j]), spread64(block.attempt[j])
        block.loss[j] = scaled64(mix_spread(loss, ident, attempt), PPB)
        block.cell[j], block.fraction[j] = place_of(mix_spread(delay, ident, attempt))
        least = min(least, block.loss[j])
    return least


@apart
def delay_all(block: Any, count: int, timing: Any, first: int, ways: Any) -> None:
    """Turn the block's draws into delays. `ways`: of each job, counted from `first`."""
    if len(timing.steps) == 0:
        for j in range(count):
            cell, way = block.cell[j], first + ways[j]
            quantile = between(timing.shape[cell], timing.shape[cell + 1], block.fraction[j])
            block.delay[j] = delay_at(timing.median_ns[way], timing.spread_ns[way], quantile)
        return
    # Two words are looked up, and the rest is reckoned for many jobs at a time: twice as fast.
    packed = timing.packed[first:]
    for j in range(count):
        block.steps[j], block.delay[j] = timing.steps[block.cell[j]], packed[ways[j]]
    for j in range(padded(count)):
        low, way = block.steps[j] >> 32, block.delay[j]
        quantile = between(low, low + (block.steps[j] & _HALF), block.fraction[j])
        block.delay[j] = delay_at(way >> 32, way & _HALF, quantile)


@inlined
def most_of(values: Any) -> int:
    """Return the largest of some values, none of which is below zero."""
    most = 0
    for i in range(len(values)):
        most = max(most, values[i])
    return most


@apart
def over_links(links: Any, block: Any, source: int, count: int, loss: Any, delay: Any) -> int:
    """Draw the block's ways from `source` to its nodes, as `verdict` and `link_delay` would.

    `loss`, `delay`: the keys of the draws. The way of a node to itself takes no time. Returns how
    many arrive; the others are behind them then.
    """
    here, least = links.region[source], draw(block, count, loss, delay)
    delay_all(block, count, links.timing, here * len(links.region), block.to)
    for j in range(padded(count)):
        block.delay[j] = choose(block.to[j] == source, 0, block.delay[j])
    if not links.altered[source] and least >= most_of(links.region_loss_ppb[here]):
        return count
    for j in range(count):
        target = block.to[j]
        if target != source:
            ppb = links.region_loss_ppb[here, links.region[target]]
            if links.special[source, target]:
                ppb = links.loss_ppb[source, target]
                block.delay[j] += links.extra_ns[source, target]
            if block.loss[j] < ppb:
                block.delay[j] = BLOCKED if ppb > PPB else LOST_ON_LINK
    return int(put_lost_last(block, count))


@apart
def over_last_miles(plane: Any, count: int, loss: Any, delay: Any) -> int:
    """Do so for ways between agents and their gateways."""
    block, access = plane.block, plane.access
    least, lost = draw(block, count, loss, delay), False
    delay_all(block, count, access.timing, 0, block.access)
    most = most_of(access.loss_ppb)
    for j in range(count if least < most else 0):
        if block.loss[j] < most and block.loss[j] < access.loss_ppb[block.access[j]]:
            block.delay[j], lost = LOST_ON_LINK, True
    return int(put_lost_last(block, count)) if lost else count


@seldom
def put_lost_last(block: Any, count: int) -> int:
    """Move the jobs without a delay behind the others, with what is read of them after a way;
    return how many the others are."""
    read = (
        block.key, block.time_ns, block.slot, block.to, block.delay, block.marks, block.kind,
        block.since_ns,
    )  # fmt: skip
    for j in range(count - 1, -1, -1):
        if block.delay[j] < 0:
            count -= 1
            for column in read:
                column[j], column[count] = column[count], column[j]
    return count


@apart
def schedule_all(pending: Any, stage: int, block: Any, count: int, note: int) -> None:
    """Schedule the block's rows at their nodes, for when their ways end."""
    events = pending.due[stage][pending.size[stage] :]
    for j in range(padded(count)):
        write_event(events[j], block.time_ns[j] + block.delay[j], block.slot[j], block.to[j], note)
    pending.size[stage] += count
    for j in range(count, count + BLOCK, _EVENTS_A_LINE):
        prefetch(events, j)
