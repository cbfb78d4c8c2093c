"""Draw a bucket's contacts: distinct keyed positions in its range, whose nodes were alive.

A ring is the set of DHT nodes of one zone, one region or the world (its kind). A position is an
index into the ids of all rings. Planted nodes are those that an attacker inserts into routing
tables.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.protocol.units import PPM
from sim.world.kernels.shared import cold, inlined, mix64, noinline, prefetch, scaled64, subroutine
from sim.world.routing import nodes

_GOLDEN = np.uint64(0x9E3779B97F4A7C15)
_M1 = np.uint64(0xBF58476D1CE4E5B9)
_M2 = np.uint64(0x94D049BB133111EB)
_27 = np.uint64(27)
_30 = np.uint64(30)
_31 = np.uint64(31)
_32 = np.uint64(32)
_ZERO = np.uint64(0)
_ONE = np.uint64(1)
_LOW = np.uint64(0xFFFFFFFF)
_6 = np.uint64(6)
_63 = np.uint64(63)


@inlined
def lower_bound(ids: Any, low: int, high: int, value: Any) -> int:
    """Return the first position in [low, high) of sorted `ids` whose id is at least `value`."""
    while high - low > 8:
        middle = (low + high) >> 1
        if ids[middle] < value:
            low = middle + 1
        else:
            high = middle
    while low < high and ids[low] < value:
        low += 1
    return low


@inlined
def node_at(dht: Any, position: int) -> Any:
    """Return the node at a position. In the global ring, which comes first, they are equal."""
    return position if position < dht.constants[0].nodes else np.int64(dht.at[position])


@inlined
def alive_at(node: Any, t_ns: int) -> bool:
    """Return whether a node was alive at `t_ns`. Before its last two states it counts as absent."""
    if t_ns >= node.since_ns:
        return node.up == 1
    return t_ns >= node.before_ns and node.up == 0


@inlined
def moment_of(t_ns: int) -> int:
    """Convert a time to a moment, the coarse time that `nodes.packed_states` packs."""
    return min(max((t_ns >> nodes.MOMENT_SHIFT) + nodes.MOMENT_ZERO, 0), nodes.MOMENT_LAST)


@inlined
def alive(dht: Any, position: int, table: Any) -> int:
    """Return 1 if the node at a position was alive when `table` was filled, and otherwise 0.

    A node that the table's owner shuns counts as dead. The packed word in `states` is usually
    enough, and is a sixteenth the size of a node's row.
    """
    if table[3] >= 0 and is_shunned(dht, position, table[3], table[1]):
        return 0
    word = np.int64(dht.states[position])
    if (word >> 1) & nodes.MOMENT_LAST < table[2]:
        return int(word & 1)
    return int(was_alive(dht, position, table[1], table[2]))


@noinline
def is_shunned(dht: Any, position: int, x: int, filled_ns: int) -> bool:
    """Return whether x has been cut off from a node since `filled_ns`, or has dropped it since.

    A dropped node is back once it has joined again, or once the link to it has changed.
    """
    c = dht.constants[0]
    y = node_at(dht, position)
    entry = dht.dropped[x * c.dropped_slots + (y & (c.dropped_slots - 1))]
    failed_ns = entry >> nodes.NODE_BITS << nodes.FAILED_SHIFT
    has_failed = entry & nodes.NODE_MASK == y + 1 and failed_ns >= filled_ns
    if c.cuts == 0 and not has_failed:
        return False
    other = dht.node[y]
    here = dht.node[x].host
    there = other.host
    if dht.cut[here, there] != 0 and dht.cut_ns[here, there] <= filled_ns:
        return True
    if dht.cut[there, here] != 0 and dht.cut_ns[there, here] <= filled_ns:
        return True
    if not has_failed or (other.up == 1 and other.since_ns > failed_ns):
        return False
    return bool(max(dht.cut_ns[here, there], dht.cut_ns[there, here]) <= failed_ns)


@noinline
def admit_newcomers(dht: Any, first: int, end: int, count: int, table: Any) -> int:
    """Append to `found` the nodes of a range that have joined since `table` was filled, up to k."""
    for position in range(first, end):
        word = np.int64(dht.states[position])
        if word & 1 == 0 or (word >> 1) & nodes.MOMENT_LAST < table[2]:
            continue
        if count < dht.constants[0].k and dht.node[node_at(dht, position)].since_ns > table[1]:
            dht.found[count] = position
            count += table[3] < 0 or not is_shunned(dht, position, table[3], table[1])
    return count


@noinline
def was_alive(dht: Any, position: int, filled_ns: int, moment: int) -> bool:
    """Return whether a node whose state changed in or after `moment` was alive at `filled_ns`."""
    word = np.int64(dht.states[position])
    since = (word >> 1) & nodes.MOMENT_LAST
    before = word >> 16
    if moment == since or moment == before:
        return alive_at(dht.node[node_at(dht, position)], filled_ns)
    return (moment > before) & (word & 1 == 0)


@cold
def is_found(dht: Any, count: int, position: int) -> bool:
    """Return whether a position is among the first `count` of `found`."""
    i = 0
    while i < count and dht.found[i] != position:
        i += 1
    return i < count


@inlined
def draw_bits(begun: Any, number: int) -> Any:
    """Draw 64 bits like `chance.proceed`. They yield two positions, the high half first."""
    z = begun + np.uint64(number + 1) * _GOLDEN
    z = (z ^ (z >> _30)) * _M1
    z = (z ^ (z >> _27)) * _M2
    return z ^ (z >> _31)


@noinline
def draw_positions(dht: Any, begun: Any, first: int, size: int, draws: int, table: Any) -> int:
    """Write distinct positions of nodes that were alive for `table` to `found`; return how many.

    These are the positions hit by the first `draws` draws (k or 2k), or by as many more as it takes
    to find k. Draws are made in groups, so that their nodes' states are fetched together.
    """
    k = dht.constants[0].k
    length = np.uint64(size)
    tries = nodes.TRIES * k
    for word in range(nodes.SEEN_WORDS):
        dht.seen[word] = _ZERO
    block, enough = (draws, draws) if draws > k else (k + (k & 1) + nodes.SPARE_DRAWS, k)
    count: Any = 0
    drawn = 0
    while count < k and drawn < tries:
        for pair in range(block >> 1):
            bits = draw_bits(begun, (drawn >> 1) + pair)
            dht.near[2 * pair] = one = first + np.int64(((bits >> _32) * length) >> _32)
            dht.near[2 * pair + 1] = other = first + np.int64(((bits & _LOW) * length) >> _32)
            prefetch(dht.states, one)
            prefetch(dht.states, other)
        count = keep_new(dht, block, count, enough, size > 64 * nodes.SEEN_WORDS, table)
        if drawn == 0 and size < 2 * k:
            # Without this, a range with fewer than k live nodes would use up all draws.
            k = min(k, count_alive(dht, first, size, table))
        drawn += block
        block = min(2 * nodes.SPARE_DRAWS, tries - drawn)
        enough = k
    return count


@noinline
def keep_new(dht: Any, block: int, count: Any, enough: int, wide: bool, table: Any) -> Any:
    """Append the live and new positions in `near` to `found`, until it holds `enough`.

    Each position sets a bit of `seen`. Two positions can share a bit only if the range is `wide`.
    """
    may_be_silent = dht.constants[0].changed != 0 or table[3] >= 0
    for i in range(block):
        position = dht.near[i]
        place = np.uint64(position)
        word = (place >> _6) & _63
        bit = _ONE << (place & _63)
        new = np.int64(dht.seen[word] & bit == _ZERO)
        dht.seen[word] |= bit
        if np.int64(wide) > new:
            new = np.int64(not is_found(dht, count, position))
        dht.found[count] = position
        count += new & alive(dht, position, table) if may_be_silent else new
        if count == enough:
            break
    return count


@inlined
def count_alive(dht: Any, first: int, size: int, table: Any) -> Any:
    """Return how many nodes of a range were alive when `table` was filled."""
    count = 0
    for position in range(first, first + size):
        count += alive(dht, position, table)
    return count


@inlined
def prefer_own_region(dht: Any, x: int, count: int) -> int:
    """Keep k of the drawn positions: those in x's region first, and otherwise in drawing order.

    Only the global ring spans several regions, and there a position equals its node.
    """
    k = dht.constants[0].k
    if count <= k:
        return count
    region = dht.region[x]
    own: Any = 0
    rest: Any = 0
    for i in range(count):
        position = dht.found[i]
        here = np.int64(dht.region[position] == region)
        dht.near[own] = position
        dht.found[rest] = position
        own += here
        rest += 1 - here
    for i in range(k - own):
        dht.near[own + i] = dht.found[i]
    for i in range(k):
        dht.found[i] = dht.near[i]
    return k


@subroutine
def plant(dht: Any, x: int, code: int, count: int, first: int, end: int) -> None:
    """Replace some of x's contacts in `found` with planted nodes from the same range, if any.

    `code` identifies the bucket, and each replacement is keyed by the contact. One planted node may
    replace several contacts, because it can claim several ids.
    """
    low = lower_bound(dht.planted, 0, len(dht.planted), first)
    room = lower_bound(dht.planted, low, len(dht.planted), end) - low
    if room == 0:
        return
    begun = mix64(dht.draw[nodes.PLANTED_DRAW], dht.node[x].ident, code)
    for i in range(count):
        bits = mix64(begun, dht.ids[dht.found[i]], 0)
        if scaled64(bits, PPM) < dht.constants[0].planted_ppm:
            dht.found[i] = dht.planted[low + np.int64(((bits & _LOW) * np.uint64(room)) >> _32)]
