"""Keep the messages of each connection between two validators in their order."""

from __future__ import annotations

from sim.compiled.arrays import i64, vec
from sim.engine.links.shares import NEVER


class MessageOrder:
    """When the latest message of each connection arrives, and when it is verified.

    A connection is given by its sender and its receiver. A further one between the same two adds
    `Transmission.connection` to the sender.
    """

    def __init__(self, validators: int, per_pair: int = 1) -> None:
        self._validators: i64 = validators
        self.may_overtake = False
        """Whether jitter can reorder messages, as it does with UDP."""
        self.is_strict = False
        """Whether not even link rules and parallel workers can reorder messages."""
        self._arrived_ns = vec[i64]([0] * (per_pair * validators * validators))
        self._verified_ns: dict[tuple[int, int], int] = {}

    def first_bit_ns(self, sender: int, to: int, due_ns: int) -> int:
        """Return when the first bit of a message arrives, which is due at `due_ns`."""
        last_ns: int = self._arrived_ns[self._validators * sender + to]
        return due_ns if self.may_overtake or due_ns > last_ns else last_ns

    def last_bit_ns(self, sender: int, to: int, due_ns: int, ruled_ns: int) -> int:
        """Return when the last bit of a message arrives, which link rules delay by `ruled_ns`."""
        if self.may_overtake:
            return due_ns + ruled_ns
        if self.is_strict:
            due_ns += ruled_ns
            ruled_ns = 0
        place = self._validators * sender + to
        last_ns: int = self._arrived_ns[place]
        if due_ns < last_ns:
            return last_ns + ruled_ns
        self._arrived_ns[place] = due_ns if due_ns < NEVER else NEVER
        return due_ns + ruled_ns

    def verified_ns(self, sender: int, to: int, due_ns: int) -> int:
        """Return when a message counts as verified, which is not before the one ahead of it."""
        self._verified_ns[sender, to] = due_ns = max(due_ns, self._verified_ns.get((sender, to), 0))
        return due_ns

    def close(self, node: int) -> None:
        """End all connections of a validator that has crashed."""
        count = int(self._validators)
        for sender in range(len(self._arrived_ns) // count):
            for to in list(range(count)) if sender % count == node else [node]:
                self._arrived_ns[count * sender + to] = 0
                self._verified_ns.pop((sender, to), None)
