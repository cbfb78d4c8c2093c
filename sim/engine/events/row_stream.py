"""The stream of a replicate's rows, which listeners see on their way to the recorder."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias

from sim.record.tables.recorder import Sink

Listeners: TypeAlias = defaultdict[str, list[Callable[[Any], None]]]
"""The listeners of each table."""


class RowStream:
    """The recorder of a replicate, with listeners by table.

    Alerts, the audit log and the store of accounts listen. A listener is called before the rows are
    recorded, in the order in which listeners were added.
    """

    def __init__(self, recorder: Sink) -> None:
        self.recorder = recorder
        self.keeps = recorder.keeps
        self.latency = recorder.latency
        self.revise = recorder.revise
        self.on_row: Listeners = defaultdict(list)
        """Called with each row as a mapping, except for rows that are added as columns."""
        self.on_columns: Listeners = defaultdict(list)
        """Called with rows as columns. The agent model's columns are arrays of codes."""
        self.on_rows: Listeners = defaultdict(list)
        """Called with rows as tuples, in the column order that their writer gives."""

    def append(self, table: str, columns: Mapping[str, Any]) -> None:
        """Add rows, given as columns."""
        for listener in self.on_columns.get(table, ()):
            listener(columns)
        self.recorder.append(table, columns)

    def append_row(self, table: str, **values: Any) -> None:
        """Add one row."""
        for listener in self.on_row.get(table, ()):
            listener(values)
        self.recorder.append_row(table, **values)

    def append_rows(self, table: str, names: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        """Add rows, each with its values in the order of `names`."""
        for listener in self.on_rows.get(table, ()):
            listener(rows)
        for listener in self.on_row.get(table, ()):
            for row in rows:
                listener(dict(zip(names, row, strict=True)))
        self.recorder.append_rows(table, names, rows)
