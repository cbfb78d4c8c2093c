"""Implicit routing tables: compute a bucket's contacts on demand from the sorted ids.

The bucket of node x at level l for digit d covers the ids in a ring that share l digits with x and
have d as the next digit. Its contacts are the first k distinct keyed positions in that range whose
nodes were alive when x's table was filled. If the range has at most k nodes, all of those that were
alive are contacts. A node behind a link that was already blocked then does not count as alive, nor
does one that x has dropped since. A bucket with room also takes the nodes that have joined since.

A ring is the set of DHT nodes of one zone, one region or the world (its kind). A position is an
index into the ids of all rings. A cell is one entry of the index that maps id prefixes to
positions.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.world.kernels.shared import choose, compiled, inlined, leading_zeros, mix64, noinline
from sim.world.routing.kernels.contacts import (
    admit_newcomers,
    alive,
    draw_positions,
    lower_bound,
    moment_of,
    node_at,
    plant,
    prefer_own_region,
)
from sim.world.routing.nodes import BUCKETS, CONTACT_DRAW, CONTACTS, SHORT, STALE, TRIES

_ZERO = np.uint64(0)
_ONE = np.uint64(1)
_ALL = np.uint64(0xFFFFFFFFFFFFFFFF)
_FEW = 8
"""With fewer contacts than this, the closest is found by reading all their ids."""

# A bucket's draws are keyed by period << 18 | level << 10 | kind << 8 | digit.
PERIOD_SHIFT = 18
LEVEL_SHIFT = 10
KIND_SHIFT = 8


@inlined
def span(dht: Any, ring: Any, value: Any, bits: int) -> Any:
    """Return a ring's positions [first, end) whose ids share `bits` bits with `value`."""
    cell = np.int64(value >> np.uint64(64 - ring.bits))
    if bits <= ring.bits:
        width = 1 << (ring.bits - bits)
        cell = ring.cells + (cell & -width)
        return np.int64(dht.cells[cell]), np.int64(dht.cells[cell + width])
    cell += ring.cells
    return span_in_cell(dht, np.int64(dht.cells[cell]), np.int64(dht.cells[cell + 1]), value, bits)


@noinline
def span_in_cell(dht: Any, low: int, high: int, value: Any, bits: int) -> Any:
    """Return the part of the positions low .. high whose ids share `bits` bits with `value`."""
    rest = (_ONE << np.uint64(64 - bits)) - _ONE
    low = lower_bound(dht.ids, low, high, value & ~rest)
    while high > low and dht.ids[high - 1] > value | rest:
        high -= 1
    return low, high


@inlined
def digit_of(value: Any, level: int, b: int) -> Any:
    """Return the digit of an id at `level`. A digit has b bits; the last may have fewer."""
    width = min(b, 64 - level * b)
    return np.int64(
        (value >> np.uint64(64 - level * b - width)) & ((_ONE << np.uint64(width)) - _ONE)
    )


@inlined
def with_digit(value: Any, level: int, b: int, digit: int) -> Any:
    """Return `value` with its digit at `level` replaced by `digit`."""
    width = min(b, 64 - level * b)
    shift = np.uint64(64 - level * b - width)
    mask = ((_ONE << np.uint64(width)) - _ONE) << shift
    return (value & ~mask) | (np.uint64(digit) << shift)


@inlined
def seen_from(own: Any, key: Any, level: int, b: int, digit: int) -> Any:
    """Return a bucket's prefix followed by the key's remaining bits.

    Distances to this value order the bucket's ids as distances to `key` do, because the bits that
    those ids share do not affect their order.
    """
    bits = min(64, (level + 1) * b)
    low = (_ONE << np.uint64(64 - bits)) - _ONE if bits < 64 else _ZERO
    return (with_digit(own, level, b, digit) & ~low) | (key & low)


@inlined
def ring_number(node: Any, kind: int, regions: int) -> Any:
    """Return the ring of a kind to which a node belongs."""
    if kind == 0:
        return 0
    if kind == 1:
        return 1 + np.int64(node.region)
    return 1 + regions + np.int64(node.zone)


@inlined
def table_of(dht: Any, x: int, t_ns: int) -> Any:
    """Return a node's refresh period number, and the time and moment its table was last filled.

    The last item is the node, or -1 if it shuns no contact. A node that joined after its last
    scheduled refresh filled its table when it joined.
    """
    node = dht.node[x]
    refresh_ns = dht.constants[0].refresh_ns
    period = (t_ns + node.phase_ns) // refresh_ns
    filled_ns = period * refresh_ns - node.phase_ns
    if node.up == 1 and node.since_ns > filled_ns:
        filled_ns = node.since_ns
    may_shun = dht.constants[0].cuts != 0 or node.has_dropped != 0
    return period, filled_ns, moment_of(filled_ns), np.int64(x) if may_shun else np.int64(-1)


@inlined
def contacts(dht: Any, x: int, kind: int, bucket: int, first: int, end: int, table: Any) -> int:
    """Write the positions of a bucket's contacts to `found`, and return their number.

    `bucket` is level << 10 | digit, and [first, end) is its range. `table` comes from `table_of`.
    """
    c = dht.constants[0]
    size = end - first
    count = 0
    if size <= c.k:
        for position in range(first, end):
            dht.found[count] = position
            count += alive(dht, position, table)
    else:
        code = (table[0] << PERIOD_SHIFT) | bucket | (kind << KIND_SHIFT)
        begun = mix64(dht.draw[CONTACT_DRAW], dht.node[x].ident, code)
        near = c.proximity != 0 and kind == 0 and c.regions > 1
        count = draw_positions(dht, begun, first, size, 2 * c.k if near else c.k, table)
        if near:
            count = prefer_own_region(dht, x, count)
    if c.changed != 0 and count < min(c.k, size) and size <= TRIES * c.k:
        count = admit_newcomers(dht, first, end, count, table)
    if c.planted_ppm > 0:
        code = (table[0] << PERIOD_SHIFT) | bucket | (kind << KIND_SHIFT)
        plant(dht, x, code, count, first, end)
    dht.tally[BUCKETS] += 1
    dht.tally[CONTACTS] += count
    dht.tally[SHORT] += np.int64(count < min(c.k, size))
    if c.changed != 0:
        stale: Any = count
        for i in range(count):
            stale -= np.int64(dht.states[dht.found[i]] & 1)
        dht.tally[STALE] += stale
    return count


@inlined
def bucket_contacts(
    dht: Any, x: int, level: int, digit: int, inner: int, outer: int, table: Any
) -> Any:
    """Write a bucket's contacts from the innermost ring that has any; return (count, its kind).

    Only the kinds of rings from `inner` to `outer` are used.
    """
    c = dht.constants[0]
    node = dht.node[x]
    value = with_digit(node.ident, level, c.b, digit)
    bits = min(64, (level + 1) * c.b)
    kind = inner
    while kind >= outer:
        if not is_prefix_unique(node, level * c.b, kind):
            first, end = span(dht, dht.rings[ring_number(node, kind, c.regions)], value, bits)
            if end > first:
                count = contacts(dht, x, kind, (level << LEVEL_SHIFT) | digit, first, end, table)
                if count > 0:
                    return count, kind
        kind -= 1
    return 0, 0


@inlined
def nearest(dht: Any, ring: Any, count: int, key: Any, bits: int) -> Any:
    """Return the position in `found` whose id is closest to `key`.

    All of them share `bits` bits with the key. The ids of a large range are not in the CPU cache,
    but its prefix index is. So the index is used to halve the range until one contact is left or
    the index is too coarse. The first step jumps to the depth at which two to four of the `count`
    contacts are expected to remain.
    """
    deep = bits + 62 - leading_zeros(np.uint64(count))
    if count < _FEW or deep >= ring.bits:
        return closest_of(dht, dht.found, count, key)
    left = keep_within(dht, dht.found, count, span(dht, ring, key, deep))
    if left == 0:
        return closest_of(dht, dht.found, count, key)
    while left > 1 and deep < ring.bits:
        deep += 1
        inside = keep_within(dht, dht.near, left, span(dht, ring, key, deep))
        # If no contact is on the key's side, continue the search in the other half.
        key ^= np.uint64(inside == 0) << np.uint64(64 - deep)
        left = choose(inside == 0, left, inside)
    return closest_of(dht, dht.near, left, key) if left > 1 else dht.near[0]


@inlined
def keep_within(dht: Any, positions: Any, count: int, limits: Any) -> Any:
    """Copy those of `count` positions that lie within `limits` to `near`; return how many.

    If there are none, `near` stays as it is.
    """
    kept: Any = 0
    for i in range(count):
        position = positions[i]
        inside = (position >= limits[0]) & (position < limits[1])
        dht.near[choose(inside, kept, len(dht.near) - 1)] = position
        kept += np.int64(inside)
    return kept


@inlined
def closest_of(dht: Any, positions: Any, count: int, key: Any) -> Any:
    """Return the position, among the first `count`, whose id is closest to `key`."""
    best = positions[0]
    least = dht.ids[best] ^ key
    for i in range(1, count):
        distance = dht.ids[positions[i]] ^ key
        best = choose(distance < least, positions[i], best)
        least = min(least, distance)
    return best


@inlined
def is_prefix_unique(node: Any, bits: int, kind: int) -> bool:
    """Return whether a node's first `bits` bits are unique within its ring of the given kind."""
    return bool(bits >= (np.int64(node.unique_bits) >> (8 * kind)) & 0xFF)


@noinline
def closer_alive(dht: Any, kind: int, x: int, key: Any, limit: int) -> Any:
    """Count the live nodes of x's ring of a kind that are closer to `key` than x, up to `limit`."""
    node = dht.node[x]
    ident = node.ident
    row = dht.rings[ring_number(node, kind, dht.constants[0].regions)]
    changed = dht.constants[0].changed != 0
    count: Any = 0
    rest = ident ^ key
    while rest != _ZERO and count < limit:
        bit = leading_zeros(rest)
        if is_prefix_unique(node, bit, kind):
            break
        first, end = span(dht, row, ident ^ (_ONE << np.uint64(63 - bit)), bit + 1)
        if changed:
            for position in range(first, end):
                count += np.int64(dht.states[position] & 1)
                if count >= limit:
                    break
        else:
            count += end - first
        rest &= (_ONE << np.uint64(63 - bit)) - _ONE
    return min(count, limit)


@compiled
def closest(dht: Any, ring: int, key: Any) -> Any:
    """Return the live node of a ring that is closest to `key`, or -1 if there is none."""
    row = dht.rings[ring]
    bits = row.bits
    first, end = span(dht, row, key, bits)
    while True:
        best: Any = -1
        least = _ALL
        for position in range(first, end):
            distance = dht.ids[position] ^ key
            if (best < 0 or distance < least) and dht.states[position] & 1 == 1:
                best = node_at(dht, position)
                least = distance
        # A longer common prefix means a smaller distance, so a hit in this range is final.
        if best >= 0 or bits == 0:
            return best
        bits -= 1
        first, end = span(dht, row, key, bits)


@noinline
def list_nearest(dht: Any, y: int, key: Any, outer: int, t_ns: int, want: int) -> int:
    """Write y's contacts that are closest to `key` to `dht.known`, sorted; return their number.

    Buckets are visited in order of distance: first those closer to the key than y, from the top
    level down, then the others from the bottom up. So only the contacts within a bucket need
    sorting.
    """
    c = dht.constants[0]
    ident = dht.node[y].ident
    table = table_of(dht, y, t_ns)
    level = leading_zeros(ident ^ key) // c.b if ident != key else 0
    count = 0
    while not is_prefix_unique(dht.node[y], level * c.b, outer):
        mine = digit_of(ident, level, c.b)
        wanted = digit_of(key, level, c.b)
        for step in range(mine ^ wanted):
            count = add_known(dht, y, key, level, wanted ^ step, outer, table, count)
            if count >= want:
                return want
        level += 1
    while level > 0:
        level -= 1
        mine = digit_of(ident, level, c.b)
        wanted = digit_of(key, level, c.b)
        for step in range((mine ^ wanted) + 1, 1 << min(c.b, 64 - level * c.b)):
            count = add_known(dht, y, key, level, wanted ^ step, outer, table, count)
            if count >= want:
                return want
    return count


@inlined
def add_known(
    dht: Any, y: int, key: Any, level: int, digit: int, outer: int, table: Any, count: int
) -> int:
    """Append a bucket's contacts to `known`, sorted among themselves; return the new count."""
    more, _ = bucket_contacts(dht, y, level, digit, dht.constants[0].inner, outer, table)
    start = count
    for i in range(more):
        position = dht.found[i]
        distance = dht.ids[position] ^ key
        count = insert(dht.known, start, count, len(dht.known), distance, node_at(dht, position))
    return count


@inlined
def insert(rows: Any, first: int, count: int, limit: int, distance: Any, node: int) -> int:
    """Insert a node into `rows`, which are sorted by distance from `first` on; return the count.

    At most `limit` rows are kept.
    """
    i = count
    while i > first and rows[i - 1].distance > distance:
        i -= 1
    if i >= limit:
        return count
    count = min(count + 1, limit)
    for j in range(count - 1, i, -1):
        rows[j].distance = rows[j - 1].distance
        rows[j].node = rows[j - 1].node
    rows[i].distance = distance
    rows[i].node = node
    return count
