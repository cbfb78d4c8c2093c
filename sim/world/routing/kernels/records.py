"""Replica placement: which nodes should store a record, and which ones do.

A record has a *group* of replicas in the global ring and, in a hierarchical DHT, one in its home
region's ring or in every region's. A group's *targets* are the ring's live nodes closest to the
key. Its replicas are the nodes that the record has actually reached, which `dht.replicas` lists.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.protocol.units import PPM, SECOND_NS
from sim.world.kernels.shared import (
    compiled,
    inlined,
    leading_zeros,
    mix64,
    noinline,
    prefetch,
    scaled64,
    subroutine,
)
from sim.world.routing.kernels.contacts import alive_at, node_at
from sim.world.routing.kernels.tables import closer_alive, insert, span
from sim.world.routing.nodes import HANDOVER, PAST_DRAW, PAST_INTERVALS, UNDIALABLE_NS
from sim.world.routing.parameters import QUORUM, REGION, WORLD

NOW = 1 << 62
"""The time that stands for the nodes' current states."""
_AHEAD = 8
"""The prefetch distance, in records."""
_ONE = np.uint64(1)
_ALL = np.uint64(0xFFFFFFFFFFFFFFFF)


@inlined
def regional_slot(dht: Any, home_region: int, region: int) -> Any:
    """Return the first slot of a record's group in a region's ring, or -1 if it has none."""
    c = dht.constants[0]
    if c.replicas_per_region > 0:
        return c.holders + region * c.regional
    return c.holders if c.regional > 0 and region == home_region else -1


@subroutine
def group_of(dht: Any, record: int, group: int) -> Any:
    """Return a group's ring, its first index in `dht.replicas`, and its size. Group 0 is global."""
    c = dht.constants[0]
    first = record * c.slots
    if group == 0:
        return 0, first, c.holders
    region = group - 1 if c.replicas_per_region > 0 else np.int64(dht.record[record].home_region)
    return 1 + region, first + c.holders + (group - 1) * c.regional, c.regional * (region >= 0)


@inlined
def is_listed(dht: Any, first: int, size: int, node: int) -> bool:
    """Return whether a node is among `size` entries of `dht.replicas`."""
    found = False
    for slot in range(first, first + size):
        found |= dht.replicas[slot] == node
    return found


@inlined
def stores(dht: Any, record: int, slot: int, node: int) -> bool:
    """Return whether a node is in a record's global group, or in the regional one at `slot`."""
    c = dht.constants[0]
    first = record * c.slots
    return is_listed(dht, first, c.holders, node) or (
        slot >= 0 and is_listed(dht, first + slot, c.regional, node)
    )


@inlined
def is_replica(dht: Any, p: Any, node: int) -> bool:
    """Return whether the lookup path `p` may end at a node."""
    c = dht.constants[0]
    region = np.int64(dht.node[node].region)
    slot = -1 if p.purpose & QUORUM else regional_slot(dht, p.home_region, region)
    if p.record >= 0:
        return bool(stores(dht, p.record, slot, node))
    if node >= c.nodes or dht.node[node].up == 0:
        return False
    if slot >= 0 and closer_alive(dht, REGION, node, p.key, c.regional) < c.regional:
        return True
    return bool(closer_alive(dht, WORLD, node, p.key, c.holders) < c.holders)


@inlined
def was_up(dht: Any, position: int, t_ns: int) -> bool:
    """Return whether a node was up at `t_ns`. Before its last two states, that is sampled."""
    if t_ns == NOW or dht.constants[0].changed == 0:
        return bool(dht.states[position] & 1 == 1)
    node = dht.node[node_at(dht, position)]
    if t_ns >= node.before_ns:
        return bool(alive_at(node, t_ns) and node.since_ns != UNDIALABLE_NS)
    return bool(
        scaled64(mix64(dht.draw[PAST_DRAW], node.ident, 0), PPM) < dht.constants[0].online_ppm
    )


@noinline
def list_targets(dht: Any, ring: int, key: Any, size: int, t_ns: int) -> int:
    """Write a ring's `size` closest nodes that are up at `t_ns` to `targets`; return how many."""
    row = dht.rings[ring]
    members = np.uint64(row.last - row.first)
    bits = max(0, leading_zeros(np.uint64(size)) - leading_zeros(members) - 1)
    count = 0
    while count < size and bits >= 0:
        count = 0
        first, end = span(dht, row, key, bits)
        for position in range(first, end):
            if was_up(dht, position, t_ns):
                node = node_at(dht, position)
                count = insert(dht.targets, 0, count, size, dht.ids[position] ^ key, node)
        bits -= 1
    return count


@subroutine
def is_target(dht: Any, count: int, node: int) -> bool:
    """Return whether a node is among the first `count` of `dht.targets`."""
    found = False
    for i in range(count):
        found |= dht.targets[i].node == node
    return found


@subroutine
def spare_slot(dht: Any, first: int, size: int, count: int) -> int:
    """Return the slot of a group that a new target takes: an empty or dead one if there is any."""
    spare = -1
    for slot in range(first, first + size):
        if live_replica(dht, slot, 1) < 0:
            return slot
        if not is_target(dht, count, dht.replicas[slot]):
            spare = slot
    return spare


@inlined
def live_replica(dht: Any, first: int, size: int) -> Any:
    """Return the first live node among `size` entries of `dht.replicas`, or -1."""
    for slot in range(first, first + size):
        node = np.int64(dht.replicas[slot])
        if node >= 0 and dht.states[node] & 1 == 1:
            return node
    return -1


@subroutine
def count_copies(dht: Any, record: int) -> None:
    """Update a record's `copies`. A node that is in two of its groups stores it once."""
    c = dht.constants[0]
    first = record * c.slots
    copies = 0
    for slot in range(c.slots):
        node = dht.replicas[first + slot]
        copies += node >= 0 and (slot < c.holders or not is_listed(dht, first, c.holders, node))
    dht.record[record].copies = copies


@compiled
def place_records(dht: Any) -> None:
    """Place each record as its last copy before the start, and handovers since, left it."""
    c = dht.constants[0]
    for i in range(len(dht.by_key)):
        later = np.int64(dht.by_key[min(i + _AHEAD, len(dht.by_key) - 1)])
        prefetch(dht.record, later)
        prefetch(dht.replicas, later * c.slots)
        record = np.int64(dht.by_key[i])
        if dht.record[record].expires_s <= 0:
            continue
        copied_ns = last_copy_s(dht, record) * SECOND_NS
        fill_groups(dht, record, copied_ns, -NOW)
        if c.changed != 0 and live_replica(dht, record * c.slots, c.slots) >= 0:
            fill_groups(dht, record, NOW, copied_ns + 1)
        count_copies(dht, record)


@inlined
def last_copy_s(dht: Any, record: int) -> Any:
    """Return the second before the start at which a record was last sent to its targets.

    Replicas that had all left for good by the time of the next copy could not make it.
    """
    c = dht.constants[0]
    published_s = dht.record[record].republish_s - c.republish_s
    found_s = later_s = max(published_s, dht.record[record].replicate_s - c.replicate_s)
    for _ in range(PAST_INTERVALS if c.changed != 0 else 0):
        if later_s == published_s:
            break
        earlier_s = max(published_s, later_s - c.replicate_s)
        if have_left(dht, record, earlier_s * SECOND_NS, later_s * SECOND_NS):
            found_s = earlier_s
        later_s = earlier_s
    return found_s


@noinline
def have_left(dht: Any, record: int, t_ns: int, by_ns: int) -> bool:
    """Return whether a record had targets at `t_ns`, which have all been down since `by_ns`."""
    targets = 0
    for group in range(dht.constants[0].groups):
        ring, _, size = group_of(dht, record, group)
        count = list_targets(dht, ring, dht.record[record].key, size, t_ns)
        for i in range(count):
            node = dht.node[dht.targets[i].node]
            if node.up == 1 or node.since_ns > by_ns:
                return False
        targets += count
    return targets > 0


@noinline
def fill_groups(dht: Any, record: int, t_ns: int, joined_ns: int) -> None:
    """Set each group to its targets at `t_ns`, if any of them changed state from `joined_ns` on."""
    for group in range(dht.constants[0].groups):
        ring, first, size = group_of(dht, record, group)
        count = list_targets(dht, ring, dht.record[record].key, size, t_ns)
        is_due = False
        for i in range(count):
            is_due = is_due or dht.node[dht.targets[i].node].since_ns >= joined_ns
        for i in range(count if is_due else 0):
            dht.replicas[first + i] = dht.targets[i].node
        for i in range(count, size if is_due else 0):
            dht.replicas[first + i] = -1


@compiled
def note_joins(dht: Any, start_ns: int, end_ns: int) -> None:
    """Make a handover due for each record with a target that joined in [start_ns, end_ns)."""
    c = dht.constants[0]
    for x in range(c.nodes if c.changed != 0 else 0):
        if start_ns <= dht.node[x].since_ns < end_ns and dht.node[x].up == 1:
            for kind in range(1 + (c.regional > 0)):
                note_join(dht, x, kind, c.regional if kind == REGION else c.holders)


@noinline
def note_join(dht: Any, x: int, kind: int, size: int) -> None:
    """Make a handover due for the records whose target x is in its ring of the given kind."""
    ident = dht.node[x].ident
    region = np.int64(dht.region[x])
    # A key that leaves x's prefix towards a subtree with `size` live nodes has all targets there.
    bits = 0
    while (
        bits < 63 and closer_alive(dht, kind, x, ident ^ _ONE << np.uint64(63 - bits), size) == size
    ):
        bits += 1
    rest = _ALL >> np.uint64(bits)
    low = 0
    high = len(dht.by_key)
    while low < high:
        middle = (low + high) >> 1
        if dht.record[dht.by_key[middle]].key < ident & ~rest:
            low = middle + 1
        else:
            high = middle
    for i in range(low, len(dht.by_key)):
        row = dht.record[dht.by_key[i]]
        if row.key > ident | rest:
            return
        has_group = kind == WORLD or regional_slot(dht, row.home_region, region) >= 0
        if has_group and row.due == 0 and closer_alive(dht, kind, x, row.key, size) < size:
            row.due = HANDOVER
