"""The entries of a scenario in which one coalition carries out one kind of attack.

They may differ in their times and settings, so each may have an attack object of its own.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Sequence
from typing import Any, NamedTuple


class EntryPeriod(NamedTuple):
    """The validators of one entry of `adversaries`, and the time for which it is scheduled."""

    nodes: tuple[int, ...]
    start_ns: int = 0
    end_ns: int | None = None

    def includes(self, now_ns: int) -> bool:
        return self.start_ns <= now_ns and (self.end_ns is None or now_ns < self.end_ns)


class SameKind:
    """Who carries out one kind of attack for a coalition, and when. Triggers are ignored.

    - `nodes` are the validators of all these entries.
    - `key` seeds the random numbers on which all of them must agree.
    - `memory` holds the state that they share during a run.
    """

    def __init__(self, entries: Sequence[EntryPeriod], key: int) -> None:
        self.nodes = _nodes_of(entries)
        self.key = key
        self.memory: dict[str, Any] = {}
        times_ns = {0, *(each.start_ns for each in entries)}
        times_ns.update(each.end_ns for each in entries if each.end_ns is not None)
        self._changes_ns = sorted(times_ns)
        self._scheduled = [
            _nodes_of([each for each in entries if each.includes(at_ns)])
            for at_ns in self._changes_ns
        ]

    def stage_at(self, now_ns: int) -> int:
        """Return a number that rises whenever an entry starts or ends."""
        return bisect_right(self._changes_ns, now_ns) - 1

    def scheduled_at(self, now_ns: int) -> Collection[int]:
        """Return the validators whose entry has started and not ended, in ascending order."""
        return self._scheduled[self.stage_at(now_ns)]

    def next_change_ns(self, now_ns: int) -> int | None:
        """Return the next time after `now_ns` at which an entry starts or ends, if there is one."""
        return next((at_ns for at_ns in self._changes_ns if at_ns > now_ns), None)


def _nodes_of(entries: Sequence[EntryPeriod]) -> Collection[int]:
    return dict.fromkeys(sorted(node for each in entries for node in each.nodes))
