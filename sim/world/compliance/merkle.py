"""A Merkle tree over an append-only list, with consistency proofs.

Hashes and proofs follow RFC 6962, section 2.1, and verification follows RFC 9162, sections 2.1.3.2
and 2.1.4.2. Leaves and inner nodes are hashed with different prefixes, so that one cannot be passed
off as the other. The project has its own implementation because pymerkle is GPL-licensed and
slower. The tests check it against the RFC's recursive definition and published roots.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import sha256

HASH_BYTES = 32
EMPTY_ROOT = sha256(b"").digest()


def leaf_hash(data: bytes) -> bytes:
    """Hash one leaf."""
    return sha256(b"\x00" + data).digest()


def node_hash(left: bytes, right: bytes) -> bytes:
    """Hash two subtrees into their parent."""
    return sha256(b"\x01" + left + right).digest()


class MerkleTree:
    """The Merkle tree of a log. Leaves are indexed from 0, and each takes 64 bytes of memory.

    A method that takes `size` answers for the tree as it was with that many leaves, by default the
    whole tree. An index or size beyond the tree raises IndexError.
    """

    __slots__ = ("_levels",)

    def __init__(self) -> None:
        self._levels: list[bytearray] = [bytearray()]
        """For each height, the concatenated hashes of the complete subtrees of 2**height leaves."""

    def __len__(self) -> int:
        return len(self._levels[0]) // HASH_BYTES

    def append(self, data: bytes) -> int:
        """Add a leaf; return its index."""
        levels = self._levels
        hashes = levels[0]
        hashes += sha256(b"\x00" + data).digest()
        count = len(hashes) // HASH_BYTES
        index = count - 1
        height = 0
        while not count & 1:
            pair = levels[height][-2 * HASH_BYTES :]
            height += 1
            if height == len(levels):
                levels.append(bytearray())
            hashes = levels[height]
            hashes += sha256(b"\x01" + pair).digest()
            count >>= 1
        return index

    def extend(self, leaves: Iterable[bytes]) -> None:
        """Add leaves in order."""
        hashes = self._levels[0]
        hashes += b"".join([sha256(b"\x00" + leaf).digest() for leaf in leaves])
        height = 0
        while True:
            below = self._levels[height]
            pairs = len(below) // (2 * HASH_BYTES)
            if not pairs:
                return
            height += 1
            if height == len(self._levels):
                self._levels.append(bytearray())
            here = self._levels[height]
            first, last = 2 * len(here), 2 * HASH_BYTES * pairs
            view = bytes(below[first:last])
            here += b"".join(
                [
                    sha256(b"\x01" + view[at : at + 2 * HASH_BYTES]).digest()
                    for at in range(0, last - first, 2 * HASH_BYTES)
                ]
            )

    def leaf(self, index: int) -> bytes:
        """Return the hash of a leaf."""
        if not 0 <= index < len(self):
            raise IndexError(f"leaf {index} is not in a tree of {len(self)}")
        return self._hash_at(0, index)

    def root(self, size: int | None = None) -> bytes:
        """Return the root hash. The root of an empty tree is the hash of the empty string."""
        size = self._size_or_default(size)
        return self._subtree_hash(0, size) if size else EMPTY_ROOT

    def consistency_proof(self, old: int, size: int | None = None) -> list[bytes]:
        """Return the proof that the tree of `old` leaves is a prefix of that of `size` leaves."""
        size = self._size_or_default(size)
        if not 0 <= old <= size:
            raise IndexError(f"a tree of {old} leaves is not a prefix of one of {size}")
        if old in (0, size):
            return []
        proof: list[bytes] = []
        start = 0
        end = size
        whole = True
        while old != end:
            middle = start + _largest_power_below(end - start)
            if old <= middle:
                proof.append(self._subtree_hash(middle, end))
                end = middle
            else:
                proof.append(self._subtree_hash(start, middle))
                start = middle
                whole = False
        if not whole:
            proof.append(self._subtree_hash(start, end))
        proof.reverse()
        return proof

    def _size_or_default(self, size: int | None) -> int:
        """Return `size`, or the number of leaves for None. Raises IndexError if out of range."""
        if size is None:
            return len(self)
        if not 0 <= size <= len(self):
            raise IndexError(f"{size} leaves asked for; the tree has {len(self)}")
        return size

    def _hash_at(self, height: int, place: int) -> bytes:
        at = place * HASH_BYTES
        return bytes(self._levels[height][at : at + HASH_BYTES])

    def _subtree_hash(self, start: int, end: int) -> bytes:
        """Return the hash of the leaves [start, end), combined from stored complete subtrees."""
        parts = []
        while start < end:
            length = 1 << (end - start).bit_length() - 1
            parts.append(self._hash_at(length.bit_length() - 1, start // length))
            start += length
        found = parts.pop()
        while parts:
            found = node_hash(parts.pop(), found)
        return found


def verify_consistency(
    old: int, size: int, proof: Sequence[bytes], old_root: bytes, root: bytes
) -> bool:
    """Return whether `proof` shows that the tree of `old` leaves is a prefix of that of `size`."""
    if not 0 <= old <= size:
        return False
    if old == size or old == 0:
        return not proof and (old_root == root if old else old_root == EMPTY_ROOT)
    path = list(proof)
    if old & (old - 1) == 0:
        path.insert(0, old_root)
    if not path:
        return False
    node = old - 1
    last = size - 1
    while node & 1:
        node = node >> 1
        last = last >> 1
    was = now = path[0]
    for sibling in path[1:]:
        if last == 0:
            return False
        if node & 1 or node == last:
            was = node_hash(sibling, was)
            now = node_hash(sibling, now)
            while not node & 1 and node:
                node = node >> 1
                last = last >> 1
        else:
            now = node_hash(now, sibling)
        node = node >> 1
        last = last >> 1
    return last == 0 and was == old_root and now == root


def _largest_power_below(count: int) -> int:
    """Return the largest power of two that is less than `count`, which is at least 2."""
    return 1 << (count - 1).bit_length() - 1
