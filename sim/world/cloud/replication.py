"""The replication stream from a region to its standby site, tracked as sizes and times.

Record contents are not kept. One record stands for a block, for one second's other data, or for a
whole backup.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Generic, TypeVar

Marks = TypeVar("Marks")


@dataclass(frozen=True, slots=True)
class ReplicatedRecord(Generic[Marks]):
    """Data written at `written_ns`. `marks` is what it tells a standby about the region."""

    written_ns: int
    size_bytes: int
    marks: Marks


class Stream(Generic[Marks]):
    """The records of one region, sent one after another in the order in which they were written.

    `copy` is the newest record that has arrived. The standby starts with everything written before
    the run. Records are sent in pieces: call `next_piece_bytes` and then `on_sent` for each
    piece, and `on_arrival` in the same order.
    """

    __slots__ = (
        "_piece_bytes",
        "_under_way",
        "arrived_bytes",
        "copy",
        "newest_ns",
        "steady",
        "waiting",
        "waiting_bytes",
        "written_bytes",
    )

    def __init__(self, piece_bytes: int, first: ReplicatedRecord[Marks]) -> None:
        if piece_bytes < 1:
            raise ValueError(f"pieces of {piece_bytes} bytes; need at least 1")
        self._piece_bytes = piece_bytes
        self._under_way: deque[ReplicatedRecord[Marks]] = deque()
        self.copy = first
        self.newest_ns = first.written_ns
        """When data was last written, whether or not it is part of a record yet."""
        self.steady = False
        """Whether data is being written continuously."""
        self.waiting: deque[tuple[ReplicatedRecord[Marks], int]] = deque()
        """The records that have not been sent completely, each with its remaining bytes."""
        self.waiting_bytes = 0
        """Bytes that have not arrived."""
        self.written_bytes = self.arrived_bytes = 0
        """The bytes written and the bytes arrived since the last `drain`."""

    def write(self, record: ReplicatedRecord[Marks]) -> None:
        """Append a record, which must have at least 1 byte and be no older than the last."""
        self.waiting.append((record, record.size_bytes))
        self.waiting_bytes += record.size_bytes
        self.written_bytes += record.size_bytes
        self.newest_ns = record.written_ns

    def next_piece_bytes(self) -> int:
        """Return the size of the next piece without removing it, or 0 if nothing is waiting."""
        return min(self._piece_bytes, self.waiting[0][1]) if self.waiting else 0

    def on_sent(self, size_bytes: int) -> bool:
        """Record that a piece has been sent, and return whether it is the last of its record."""
        record, rest = self.waiting[0]
        if rest > size_bytes:
            self.waiting[0] = (record, rest - size_bytes)
            return False
        self.waiting.popleft()
        self._under_way.append(record)
        return True

    def on_arrival(self, size_bytes: int, *, last: bool) -> None:
        """Record that a piece has arrived. If it is the `last`, the standby now has its record."""
        self.waiting_bytes -= size_bytes
        self.arrived_bytes += size_bytes
        if last:
            self.copy = self._under_way.popleft()

    def restart(self, copy: ReplicatedRecord[Marks]) -> None:
        """Reset the stream to a standby that is up to date with `copy`.

        Call this only if no earlier piece can still arrive.
        """
        self.waiting.clear()
        self._under_way.clear()
        self.waiting_bytes = 0
        self.copy = copy
        self.newest_ns = copy.written_ns

    def age_ns(self, now_ns: int) -> int:
        """Return the age of the standby's newest record, or 0 if nothing newer has been written."""
        newer = self.steady or self.newest_ns > self.copy.written_ns
        return now_ns - self.copy.written_ns if newer else 0

    def drain(self) -> tuple[int, int]:
        """Return the bytes written and arrived since the last call."""
        counted = self.written_bytes, self.arrived_bytes
        self.written_bytes = self.arrived_bytes = 0
        return counted
