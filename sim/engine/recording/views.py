"""Record how validators move through views, in the tables `views`, `rounds` and `ending`."""

from __future__ import annotations

from sim.engine.events.row_stream import RowStream
from sim.engine.recording.epochs import EpochRows
from sim.protocol.effects import (
    ViewChanged,
)
from sim.protocol.messages import TimeoutMessage
from sim.record.tables.definitions import table_of


class _ViewEntries:
    """How many validators have entered one view for one reason, and when."""

    def __init__(self, now_ns: int) -> None:
        self.count = 0
        self.first_ns = now_ns
        self.last_ns = now_ns


class ViewRows:
    """Gathers each second's view changes, since writing them together is cheaper."""

    def __init__(self, rows: RowStream, epochs: EpochRows) -> None:
        self._rows = rows
        self._epochs = epochs
        self._keeps_views = rows.keeps("views")
        self._views: list[tuple[int, int, int, int, str]] = []
        self._rounds: dict[ViewChanged, _ViewEntries] = {}
        self._timeout_view = (-1, -1)
        """The latest epoch and view in which any validator signed a timeout."""
        self._timed_out = 0
        """Bitmap of the validators that signed a timeout in that view."""

    def _on_view_changed(self, node: int, now_ns: int, seen: ViewChanged) -> None:
        """Record a validator's entry into a view, for the `rounds` and `views` tables."""
        entered = self._rounds.get(seen)
        if entered is None:
            entered = self._rounds[seen] = _ViewEntries(now_ns)
        entered.count += 1
        entered.last_ns = now_ns
        if self._keeps_views:
            self._views.append((now_ns, node, seen.epoch, seen.view, seen.reason))

    def _on_timeout(self, node: int, now_ns: int, message: TimeoutMessage) -> None:
        """Track who has timed out in the latest view, which the chain leaves only with a quorum."""
        view = (message.timeout.epoch, message.timeout.view)
        if view > self._timeout_view:
            self._timeout_view = view
            self._timed_out = 0
        if view == self._timeout_view:
            self._timed_out |= 1 << node

    def close_second(self) -> None:
        """Write the view changes of the second that has ended."""
        rounds = [(*key, e.count, e.first_ns, e.last_ns) for key, e in self._rounds.items()]
        self._rows.append_rows("views", table_of("views").names, self._views)
        self._rows.append_rows("rounds", table_of("rounds").names, rounds)
        self._views.clear()
        self._rounds.clear()

    def write_ending(self, end_ns: int, height: int) -> None:
        """Write the final height, and the weight that has timed out in the latest view."""
        epoch, view = self._timeout_view
        pinned = self._epochs.epoch_of(epoch) if epoch >= 0 else None
        weights = () if pinned is None else pinned.weights.weights
        signing = sum(weight for who, weight in enumerate(weights) if self._timed_out >> who & 1)
        self._rows.append_row(
            "ending",
            time_ns=end_ns,
            height=height,
            epoch=epoch,
            view=view,
            signing_weight=signing,
            quorum=0 if pinned is None else pinned.quorum,
            total_weight=sum(weights),
            level=0 if pinned is None else pinned.level,
        )
