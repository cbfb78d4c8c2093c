"""What links and last miles do to what is sent over them: its loss, or its delay.

Must not know: what is sent, or what follows a loss.
"""

from __future__ import annotations

from typing import Any

from sim.world.agents.kinds import PPB
from sim.world.agents.state import BLOCKED, LOST_ON_LINK
from sim.world.kernels.shared import (
    apart,
    below64,
    choose,
    inlined,
    jittered64,
    mix64,
    mix_spread,
    scaled64,
    spread64,
)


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
def enter(block: Any, j: int, job: Any, to: int) -> None:
    """Make a job the j-th of the block, on its way to a node or over an access class."""
    block.ident[j], block.attempt[j], block.to[j] = job.ident, job.attempt, to


@apart
def draw(block: Any, count: int, loss: Any, delay: Any) -> None:
    """Make the two draws of the block's first `count` ways, by their keys."""
    for j in range(count):
        ident, attempt = spread64(block.ident[j]), spread64(block.attempt[j])
        block.loss[j] = scaled64(mix_spread(loss, ident, attempt), PPB)
        block.bits[j] = mix_spread(delay, ident, attempt)


@apart
def over_links(links: Any, block: Any, source: int, count: int) -> None:
    """Turn the block's draws into delays from `source`, as `verdict` and `link_delay` would.

    The way of a node to itself takes no time.
    """
    here, altered = links.region[source], links.altered[source]
    loss, median, spread = links.region_loss_ppb[here], links.median_ns[here], links.spread_ns[here]
    for j in range(count):
        target = block.to[j]
        there = links.region[target]
        delay = jittered64(median[there], spread[there], links.shape, block.bits[j])
        if altered and links.special[source, target]:
            ppb = links.loss_ppb[source, target]
            delay += links.extra_ns[source, target]
        else:
            ppb = loss[there]
        if block.loss[j] < ppb:
            delay = BLOCKED if ppb > PPB else LOST_ON_LINK
        block.delay[j] = choose(target == source, 0, delay)


@apart
def over_last_miles(plane: Any, count: int) -> None:
    """Turn the block's draws into delays between agents and their gateways."""
    block, shape = plane.block, plane.links.access_shape
    for j in range(count):
        access = plane.access[block.to[j]]
        delay = jittered64(access.median_ns, access.spread_ns, shape, block.bits[j])
        block.delay[j] = choose(block.loss[j] < access.loss_ppb, LOST_ON_LINK, delay)
