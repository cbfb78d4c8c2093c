"""The audit log: who did what to which object, when, and with which outcome.

Every record is one leaf of a Merkle tree. Strings (names) are stored once, in the leaf of the first
record that uses them, so the leaves alone contain the whole log. `tree_heads` signs and witnesses
the tree.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterator, Mapping
from enum import IntEnum
from struct import Struct
from typing import Any, NamedTuple, TypedDict, Unpack

import numpy as np
import polars as pl
from numpy.typing import NDArray

from sim.protocol.units import SECOND_NS
from sim.world.compliance.merkle import MerkleTree

_LEAF = Struct(">QQIIIBQII")
_NAME = Struct(">II")
_COLUMNS = {
    "time_ns": "q",
    "actor": "I",
    "action": "I",
    "object": "I",
    "outcome": "B",
    "acts": "Q",
    "policy": "I",
    "detail": "I",
}
"""The array type code of each column. String columns hold indices into the table of names."""
RECORD_BYTES = _LEAF.size
"""The capacity that a record uses, not counting the names that it introduces."""


class Outcome(IntEnum):
    """How an attempt ended."""

    ALLOWED = 0
    DENIED = 1
    DONE = 2
    FAILED = 3


class AuditRecord(NamedTuple):
    """One log entry. `acts` is the number of actions that it aggregates."""

    sequence: int
    time_ns: int
    actor: str
    action: str
    object: str
    outcome: Outcome
    acts: int
    policy: str
    detail: str


class Criteria(TypedDict, total=False):
    """Filters that a record must all match. The time range is since_ns <= time < until_ns."""

    actor: str
    action: str
    object_: str
    outcome: Outcome
    since_ns: int
    until_ns: int


class LogUnwritable(Exception):
    """A record could not be written, so the action that it describes must not be carried out."""


class AuditLogger:
    """An append-only log, in time order, in which a record's index is its sequence number.

    `capacity_bytes` limits the store, and 0 means no limit. A record uses `RECORD_BYTES` plus its
    new names. With `fail_closed`, an action that cannot be recorded is refused: `append` raises
    LogUnwritable. Otherwise the action is counted, and once the log is writable again, a record
    says how many are missing and since when. NIST SP 800-53 AU-5 requires choosing one of the two.
    """

    def __init__(self, *, capacity_bytes: int = 0, fail_closed: bool = True) -> None:
        if capacity_bytes < 0:
            raise ValueError(f"capacity {capacity_bytes} B: need 0 (no limit) or more")
        self.tree = MerkleTree()
        self.capacity_bytes = capacity_bytes
        self.fail_closed = fail_closed
        self.used_bytes = 0
        self.broken = ""
        """Why the store cannot be written at present; empty if it can."""
        self.missing = 0
        """The number of unrecorded actions that no gap record has reported yet."""
        self._missing_since_ns = 0
        self.first = 0
        """The sequence number of the oldest record whose content is retained."""
        self._columns = {name: array(kind) for name, kind in _COLUMNS.items()}
        self._codes: dict[str, int] = {"": 0}
        self._names = [""]
        self._introduced: dict[int, list[int]] = {}
        """For each sequence number, the names that this record's leaf introduces."""
        self._tallies: dict[tuple[int, str, str, str], int] = {}

    def __len__(self) -> int:
        """Return the number of records ever written, including those whose content was dropped."""
        return len(self.tree)

    # Writing

    def append(
        self,
        time_ns: int,
        actor: str,
        action: str,
        object_: str,
        outcome: Outcome,
        *,
        count: int = 1,
        policy: str = "",
        detail: str = "",
    ) -> int:
        """Write one record, and return its sequence number, or -1 if it could not be recorded.

        Raises LogUnwritable if the store is broken or full and the log fails closed. Raises
        ValueError if the time is before that of the last record.
        """
        times = self._columns["time_ns"]
        if times and time_ns < times[-1]:
            raise ValueError(f"time {time_ns} ns is before the last record's {times[-1]} ns")
        if self.broken or self.missing:
            reason = self.broken or self._report_missing(time_ns)
            if reason:
                return self._on_write_failure(time_ns, reason)
        return self.write_unchecked(
            (time_ns, actor, action, object_, outcome, count, policy, detail)
        )

    def write_unchecked(self, row: tuple[int, str, str, str, Outcome, int, str, str]) -> int:
        """Write one record without checking its time. `append` and `tampering` use this."""
        time_ns, actor, action, object_, outcome, count, policy, detail = row
        known = self._codes
        new: list[str] = []
        for name in (actor, action, object_, policy, detail):
            if name not in known and name not in new:
                new.append(name)
        size = RECORD_BYTES + sum(_NAME.size + len(name.encode()) for name in new)
        if self.capacity_bytes and self.used_bytes + size > self.capacity_bytes:
            return self._on_write_failure(time_ns, f"the store is full at {self.capacity_bytes} B")
        sequence = len(self.tree)
        for name in new:
            known[name] = len(self._names)
            self._names.append(name)
        if new:
            self._introduced[sequence] = [known[name] for name in new]
        codes = (known[actor], known[action], known[object_])
        values = (time_ns, *codes, outcome, count, known[policy], known[detail])
        self.tree.append(self._encode_leaf(sequence, values))
        for column, value in zip(self._columns.values(), values, strict=True):
            column.append(value)
        self.used_bytes += size
        return sequence

    def _encode_leaf(self, sequence: int, row: tuple[int, ...]) -> bytes:
        """Return a record's Merkle leaf: its packed fields, then the names that it introduces."""
        leaf = _LEAF.pack(sequence, *row)
        for code in self._introduced.get(sequence, ()):
            name = self._names[code].encode()
            leaf += _NAME.pack(code, len(name)) + name
        return leaf

    def _on_write_failure(self, time_ns: int, reason: str) -> int:
        """Raise LogUnwritable if the log fails closed; else count a lost record and return -1."""
        if self.fail_closed:
            raise LogUnwritable(reason)
        if not self.missing:
            self._missing_since_ns = time_ns
        self.missing += 1
        return -1

    def _report_missing(self, time_ns: int) -> str:
        """Write a record of how many are missing. Return the reason if that fails, else ""."""
        missing = self.missing
        since = self._missing_since_ns
        self.missing = 0
        detail = f"since {since} ns"
        row = (time_ns, "audit_log", "gap", "audit_log", Outcome.FAILED, missing, "", detail)
        if self.write_unchecked(row) >= 0:
            return ""
        self.missing = missing
        self._missing_since_ns = since
        return "the store is full"

    def tally(
        self, time_ns: int, principal_class: str, action: str, policy: str = "", *, count: int = 1
    ) -> None:
        """Count actions allowed from the cache, for `flush` to log per class, action and second."""
        key = (time_ns // SECOND_NS, principal_class, action, policy)
        self._tallies[key] = self._tallies.get(key, 0) + count

    def flush(self, now_ns: int, *, everything: bool = False) -> None:
        """Write the tallies of all seconds that are over at `now_ns`, or `everything`."""
        over = now_ns // SECOND_NS + everything
        due = sorted(key for key in self._tallies if key[0] < over)
        for key in due:
            second, principal_class, action, policy = key
            self.append(
                now_ns,
                principal_class,
                action,
                "*",
                Outcome.ALLOWED,
                count=self._tallies[key],
                policy=policy,
                detail=f"second {second}",
            )
            del self._tallies[key]

    # Reading

    def __getitem__(self, sequence: int) -> AuditRecord:
        """Return a record. Raises IndexError if there is none, and KeyError if it was dropped."""
        if not 0 <= sequence < len(self):
            raise IndexError(f"record {sequence}: the log has {len(self)}")
        if sequence < self.first:
            raise KeyError(f"record {sequence}: contents before {self.first} were forgotten")
        return self._record_at(sequence - self.first)

    def _record_at(self, place: int) -> AuditRecord:
        """Decode the record at an index among those retained, which is not its sequence number."""
        names = self._names
        time_ns, actor, action, object_, outcome, acts, policy, detail = (
            column[place] for column in self._columns.values()
        )
        return AuditRecord(
            self.first + place,
            time_ns,
            names[actor],
            names[action],
            names[object_],
            Outcome(outcome),
            acts,
            names[policy],
            names[detail],
        )

    def query(
        self, *, limit: int = 1_000, newest_first: bool = False, **wanted: Unpack[Criteria]
    ) -> list[AuditRecord]:
        """Return the first `limit` records that match."""
        found = self._matching_rows(wanted)
        chosen = found[::-1][:limit] if newest_first else found[:limit]
        return [self._record_at(place) for place in chosen.tolist()]

    def count(self, **wanted: Unpack[Criteria]) -> int:
        """Count the matching actions. An aggregated record counts for all that it represents."""
        return int(_as_numpy(self._columns["acts"])[self._matching_rows(wanted)].sum())

    def _matching_rows(self, wanted: Mapping[str, Any]) -> NDArray[np.int64]:
        """Return the indices, among the retained records, of those that match all filters."""
        times = _as_numpy(self._columns["time_ns"])
        start, end = (
            int(np.searchsorted(times, wanted[key])) if key in wanted else otherwise
            for key, otherwise in (("since_ns", 0), ("until_ns", len(times)))
        )
        found = np.ones(max(0, end - start), bool)
        for key in ("actor", "action", "object_", "outcome"):
            if key in wanted:
                value = wanted[key]
                code = value if key == "outcome" else self._codes.get(value, -1)
                found &= _as_numpy(self._columns[key.rstrip("_")])[start:end] == code
        return np.flatnonzero(found) + start

    def to_frame(self, since: int = 0) -> pl.DataFrame:
        """Return the retained records from sequence number `since` on, as a Polars frame."""
        start = max(0, since - self.first)
        texts = dict.fromkeys(
            ("actor", "action", "object", "policy", "detail"), np.array(self._names, dtype=object)
        )
        texts["outcome"] = np.array([outcome.name.lower() for outcome in Outcome], dtype=object)
        frame: dict[str, Any] = {"sequence": np.arange(self.first + start, len(self))}
        for name, column in self._columns.items():
            values = _as_numpy(column)[start:]
            frame[name] = texts[name][values].tolist() if name in texts else values.copy()
        return pl.DataFrame(frame, schema_overrides=dict.fromkeys(texts, pl.String))

    def times_ns(self) -> NDArray[np.int64]:
        """Return the times of all records that are kept."""
        return _as_numpy(self._columns["time_ns"]).copy()

    def leaves(self, since: int = 0) -> Iterator[tuple[int, bytes]]:
        """Yield (sequence, leaf) for retained records from `since` on, rebuilt from the columns."""
        start = max(since, self.first)
        columns = [column[start - self.first :] for column in self._columns.values()]
        for sequence, row in enumerate(zip(*columns, strict=True), start):
            yield sequence, self._encode_leaf(sequence, row)

    # Retention

    def forget(self, before_ns: int) -> int:
        """Drop the contents of records older than `before_ns`, and return how many were dropped.

        This frees their capacity. Their leaf hashes are kept, so all proofs remain valid.
        """
        times = self._columns["time_ns"]
        return self._drop_oldest(int(np.searchsorted(_as_numpy(times), before_ns)))

    def archive(self, size: int) -> int:
        """Drop the contents of all records before the `size`-th, as `forget` does."""
        return self._drop_oldest(min(size, len(self)) - self.first)

    def _drop_oldest(self, end: int) -> int:
        """Drop the contents of the `end` oldest retained records, and return how many that was."""
        if end <= 0:
            return 0
        for sequence in range(self.first, self.first + end):
            carried = self._introduced.pop(sequence, ())
            names = sum(_NAME.size + len(self._names[code].encode()) for code in carried)
            self.used_bytes -= RECORD_BYTES + names
        for column in self._columns.values():
            del column[:end]
        self.first += end
        return end


def _as_numpy(column: array[int]) -> NDArray[Any]:
    # The view must be short-lived, because an array cannot grow while its buffer is exported.
    return np.frombuffer(column or b"", dtype=column.typecode)
