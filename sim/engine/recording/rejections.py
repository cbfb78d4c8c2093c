"""Count what validators refuse or drop, in the table `rejections`."""

from __future__ import annotations

from collections import Counter

from sim.engine.events.row_stream import RowStream
from sim.engine.recording.conduct import ROUTINE_REASONS, ConductRows
from sim.protocol.effects import (
    Dropped,
    NoVote,
    Rejected,
)
from sim.protocol.peer_defences import PEER_METRICS
from sim.record.tables.definitions import table_of


def alert_metric_of(event: str, what: str, reason: str) -> tuple[str, str] | None:
    """Return the alert metric and the series that count a row of `rejections`, if any do.

    A refused proposal counts only if its leader is to blame.
    """
    if event == "no_vote":
        return "votes_withheld", reason
    if event == "dropped":
        return None if what == "late_votes" else ("queue_overflows", what)
    if reason == "invalid_signature":
        return "invalid_messages", ""
    if what == "timeout" and reason == "wrong_epoch":
        return "old_epoch_timeouts", ""
    if what == "proposal" and reason not in ROUTINE_REASONS and reason != "disk_full":
        return "proposals_refused", reason
    return None


class RejectionRows:
    """Counts the refusals of each second. `conduct` also counts them by their sender."""

    def __init__(self, rows: RowStream, conduct: ConductRows | None) -> None:
        self._rows = rows
        self._conduct = conduct
        self._counts: dict[tuple[int, str, str, str], int] = {}
        self.suspects = Counter[tuple[str, str]]()
        """The totals of the alert metrics that name a peer, by metric and peer."""

    def _on_no_vote(self, node: int, now_ns: int, seen: NoVote) -> None:
        self._count_rejection(node, "no_vote", "proposal", seen.reason)

    def _on_rejected(self, node: int, now_ns: int, seen: Rejected) -> None:
        """Count a rejected message by its reason and, where that is tracked, against its sender."""
        self._count_rejection(node, "rejected", seen.what, seen.reason)
        if seen.reason in PEER_METRICS:
            self.suspects[PEER_METRICS[seen.reason], str(seen.sender)] += 1
        if self._conduct is not None:
            self._conduct.count_rejection(node, seen)

    def _on_dropped(self, node: int, now_ns: int, seen: Dropped) -> None:
        self._count_rejection(node, "dropped", seen.queue, seen.reason, seen.dropped)

    def _count_rejection(self, node: int, event: str, what: str, reason: str, n: int = 1) -> None:
        key = (node, event, what, reason)
        self._counts[key] = self._counts.get(key, 0) + n

    def close_second(self, second: int) -> None:
        """Write the counts of a second that has ended."""
        rows = [(second, *key, count) for key, count in self._counts.items()]
        self._rows.append_rows("rejections", table_of("rejections").names, rows)
        self._counts.clear()
