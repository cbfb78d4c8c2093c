"""The ways in which an insider with full access to the store can tamper with an audit log.

Except for `edit`, the insider rebuilds the tree, so the store stays self-consistent. The insider
cannot sign for others or retract heads that witnesses have seen. `tree_heads.audit` says which
tampering is detected.
"""

from __future__ import annotations

from typing import Any

from sim.world.compliance.audit_logger import AuditLogger, AuditRecord, Outcome

_STATE_OUTSIDE_STORE = ("broken", "missing", "_missing_since_ns", "_tallies")


def edit(log: AuditLogger, sequence: int, **changes: Any) -> None:
    """Change a record's content without updating the tree, as a careless insider would."""
    tree = log.tree
    rewrite(log, sequence, **changes)
    log.tree = tree


def rewrite(log: AuditLogger, sequence: int, **changes: Any) -> None:
    """Change a record and rebuild the tree over it."""
    records = _all_records(log)
    records[sequence] = records[sequence]._replace(**changes)
    _replace_records(log, records)


def delete(log: AuditLogger, sequence: int) -> None:
    """Remove a record and renumber those after it."""
    records = _all_records(log)
    del records[sequence]
    _replace_records(log, records)


def truncate(log: AuditLogger, size: int) -> None:
    """Cut off all records from the `size`-th on."""
    _replace_records(log, _all_records(log)[:size])


def insert(log: AuditLogger, record: AuditRecord) -> None:
    """Insert a record at the position that matches its time, as if it had always been there."""
    records = _all_records(log)
    place = sum(known.time_ns <= record.time_ns for known in records)
    _replace_records(log, [*records[:place], record, *records[place:]])


def back_date(log: AuditLogger, record: AuditRecord) -> None:
    """Add a record at the end that claims an earlier time."""
    _replace_records(log, [*_all_records(log), record])


def twin(log: AuditLogger) -> AuditLogger:
    """Return a second log with the same history, to show to some witnesses in a split view."""
    other = AuditLogger(capacity_bytes=log.capacity_bytes, fail_closed=log.fail_closed)
    _replace_records(other, _all_records(log))
    return other


def _all_records(log: AuditLogger) -> list[AuditRecord]:
    """Return every record of a log. Raises ValueError if any contents have been dropped."""
    if log.first:
        raise ValueError("contents were forgotten: an insider cannot rebuild the tree over them")
    return [log[sequence] for sequence in range(len(log))]


def _replace_records(log: AuditLogger, records: list[AuditRecord]) -> None:
    """Rebuild a log and its Merkle tree in place from `records`, renumbering them."""
    fresh = AuditLogger(capacity_bytes=log.capacity_bytes, fail_closed=log.fail_closed)
    for record in records:
        _, time_ns, actor, action, object_, outcome, acts, policy, detail = record
        row = (time_ns, actor, action, object_, Outcome(outcome), acts, policy, detail)
        fresh.write_unchecked(row)
    # Keep the state that is not in the store: pending tallies and counts of unrecorded actions.
    kept = {name: log.__dict__[name] for name in _STATE_OUTSIDE_STORE}
    log.__dict__.update(fresh.__dict__ | kept)
