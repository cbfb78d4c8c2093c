"""What the validators did during a time without commits, read from the table `pauses`."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from sim.analysis.diagnosis.course import Mask
from sim.analysis.stats.intervals import F64

_FEWEST = 2
"""A single message shows nothing, since the validator that collects the votes sends none."""
MISSING = 0.75
"""A validator withholds messages if it sends less than this share of what the others send."""
_FLOOD = 3
"""A validator floods if it sends more than this many times as many messages as the others do."""


class ValidatorActivity:
    """The messages and waits of each validator from `from_ns` to `to_ns`.

    `rows` holds (node, event, what, value). Without any, the period `is_recorded` is False.
    """

    def __init__(
        self, size: int, from_ns: int, to_ns: int, rows: Iterable[tuple[int, str, str, int]]
    ) -> None:
        self.from_ns = from_ns
        self.to_ns = to_ns
        self.is_recorded = False
        self._size = size
        self._values: dict[tuple[str, str], F64] = {}
        for node, event, what, value in rows:
            self.is_recorded = True
            if node >= 0:
                if (event, what) not in self._values:
                    self._values[event, what] = np.zeros(size)
                self._values[event, what][node] += value

    def value(self, event: str, what: str) -> F64:
        """Return each validator's value for (`event`, `what`) in `pauses`, or zeros if absent."""
        return self._values.get((event, what), np.zeros(self._size))

    def copies(self, *events: str) -> F64:
        """Return how many copies of some classes of messages each validator sent."""
        chosen = (each for (event, _), each in self._values.items() if event in events)
        return sum(chosen, np.zeros(self._size))

    def taking_part(self, others: Mask) -> F64 | None:
        """Return which share of its signed messages each validator sent, compared with `others`.

        The kind of message of which it sent the smallest share counts. Proposals count only where
        there is nothing else, as in a DAG. The result is None if the others signed nothing.
        """
        shares = self._shares_by_kind(others)
        return np.min(shares, axis=0).clip(max=1) if shares else None

    def sends_a_part(self, others: Mask) -> Mask:
        """Return who sent some messages of a kind, but clearly fewer than `others` did."""
        found = np.zeros(self._size, np.bool_)
        for shares in self._shares_by_kind(others):
            found |= (shares > 0) & (shares < MISSING)
        return found

    def _shares_by_kind(self, others: Mask) -> list[F64]:
        """Return each validator's share of the copies, for each kind that `others` signed."""
        for wanted in ("signed", "proposed") if others.any() else ():
            shares = [
                self._share(what, copies, usual)
                for (event, what), copies in self._values.items()
                if event == wanted
                if (usual := np.quantile(copies[others], 0.5, method="lower")) >= _FEWEST
            ]
            if shares:
                return shares
        return []

    def _share(self, what: str, copies: F64, usual: float) -> F64:
        """Return each validator's copies as a share of those due, or 1 if too few were due."""
        due = np.full(self._size, usual)
        if what == "vote":
            due -= self.value("led", "collector")  # A collector does not send votes to itself.
        return np.where(due >= _FEWEST, copies / due.clip(min=1), 1.0)

    def floods(self, nodes: Iterable[int], others: Mask) -> bool:
        """Return whether one of `nodes` sent far more messages than `others` did."""
        copies = self.copies("proposed", "signed", "sent")
        usual = max(self._size, float(np.median(copies[others])) if others.any() else 0)
        return bool(copies[list(nodes)].max(initial=0) > _FLOOD * usual)
