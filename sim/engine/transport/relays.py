"""The chunks of an erasure-coded block: which relay gets them, and who has collected them.

A set of chunks is a bitmap, in which chunk i of slice s has the bit s x (chunks per slice) + i.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.engine.transport.transmission import Transmission
from sim.world.chance import mix
from sim.world.network.dissemination import star_order


class Forwarding(NamedTuple):
    """A message that a relay sends: the `chunks` of a number of `relays`, for its `receivers`."""

    chunks: int
    relays: int
    receivers: list[int]


@dataclass(slots=True)
class Collected:
    """The chunks of one block that a validator has verified since it last started."""

    life: int
    held: int = 0
    """A bitmap of chunks."""
    is_complete: bool = False
    roots: int = 0
    """The number of signed roots that it has verified."""
    due_ns: int = 0
    """When it asks for a repair, unless another chunk comes before."""
    repairs: int = 0


@dataclass(slots=True)
class CodedBlock:
    """One broadcast that travels as chunks. It is freed with the last of them."""

    whole: Transmission
    key: int
    sent_ns: int
    slices: int
    chunks_per_slice: int
    needed: int
    chunk_bytes: int
    """The size of a chunk's data and index."""
    proof_bytes: int
    """The size of a header, a path in the Merkle tree and the signature of its root."""
    dealt: dict[int, int]
    """The chunks of each relay."""
    plans: dict[int, list[Forwarding]] = field(default_factory=dict)
    """What each relay sends. It is empty until the first of them has its chunks."""
    collected: dict[int, Collected] = field(default_factory=dict)

    def can_rebuild(self, chunks: int) -> bool:
        """Return whether some chunks rebuild every slice of the block."""
        if chunks.bit_count() < self.slices * self.needed:
            return False
        return bool(self._by_slice(chunks).sum(axis=1).min() >= self.needed)

    def _by_slice(self, chunks: int) -> NDArray[np.bool_]:
        """Return a bitmap of chunks as a matrix with one row for each slice."""
        count = self.slices * self.chunks_per_slice
        octets = np.frombuffer(chunks.to_bytes(-(-count // 8), "little"), np.uint8)
        bits = np.unpackbits(octets, count=count, bitorder="little")
        return bits.view(np.bool_).reshape(self.slices, -1)

    def missing_chunks(self, chunks: int) -> int:
        """Return a bitmap of the first missing chunks that suffice to rebuild every slice."""
        held = self._by_slice(chunks)
        shortfall = self.needed - held.sum(axis=1, keepdims=True)
        missing = ~held
        chosen = missing & (missing.cumsum(axis=1) <= shortfall)
        return int.from_bytes(np.packbits(chosen, bitorder="little").tobytes(), "little")


@dataclass(frozen=True, slots=True)
class CodedPart:
    """The chunks in one message, as a bitmap. In a request, they are those that the sender has."""

    block: CodedBlock
    chunks: int
    is_for_relay: bool = False
    is_request: bool = False


def draw_relays(weights: Sequence[int], leader: int, chunks: int, key: int) -> list[int]:
    """Return the relay of each chunk of one slice, which is never the leader.

    This is systematic sampling in a random order: each validator gets its proportional number of
    chunks, rounded up or down at random. Independent draws would make failures more likely.
    """
    order = star_order(range(len(weights)), 0, key)
    order.remove(leader)
    ends = list(accumulate([weights[each] for each in order]))
    first = mix(key, leader) % ends[-1]
    return [order[bisect_right(ends, (first + i * ends[-1]) // chunks)] for i in range(chunks)]


def deal_chunks(
    weights: Sequence[int], leader: int, *, slices: int, chunks: int, key: int
) -> dict[int, int]:
    """Sample each slice's relays; return a bitmap of chunks by relay, in a random order."""
    octets: dict[int, bytearray] = {}
    for index in range(slices):
        relays = draw_relays(weights, leader, chunks, mix(key, index))
        for bit, relay in enumerate(relays, start=index * chunks):
            if relay not in octets:
                octets[relay] = bytearray(-(-slices * chunks // 8))
            octets[relay][bit // 8] |= 1 << bit % 8
    order = [each for each in star_order(range(len(weights)), 0, key) if each in octets]
    return {relay: int.from_bytes(octets[relay], "little") for relay in order}


def plan_group(
    group: Sequence[int], dealt: Mapping[int, int], receivers: Sequence[int]
) -> dict[int, list[Forwarding]]:
    """Return what each relay of a group sends, so that all `receivers` get the group's chunks.

    A single relay sends its chunks to everybody. In a larger group, each relay sends the chunks of
    all to a share of the receivers that equals its share of the chunks. It then sends as many bytes
    as it would alone, but in fewer messages.
    """
    pooled = 0
    for relay in group:
        pooled |= dealt[relay]
    members = set(group)
    outsiders = [each for each in receivers if each not in members]
    plans: dict[int, list[Forwarding]] = {}
    counted = 0
    start = 0
    for place, relay in enumerate(group):
        plans[relay] = []
        neighbour = group[place - 1]
        if neighbour != relay:
            lacking = pooled & ~dealt[neighbour]
            plans[relay].append(Forwarding(lacking, len(group) - 1, [neighbour]))
        counted += dealt[relay].bit_count()
        end = len(outsiders) * counted // pooled.bit_count()
        plans[relay].append(Forwarding(pooled, len(group), outsiders[start:end]))
        start = end
    return plans
