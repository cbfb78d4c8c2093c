"""Aggregate rows per `record.step` instead of per second, on their way to the recorder.

Alert rules see each second before this stage, and the counts from which backlogs and ages follow
are kept per second in the table `flows`. Only utilisations and the overload of machines therefore
depend on the step.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from sim.protocol.units import SECOND_NS
from sim.record.tables.definitions import TableDefinition, table_of
from sim.record.tables.digests import REDUCE
from sim.record.tables.recorder import Sink
from sim.world.chance import I64

STEPPED = frozenset(
    ("traffic", "latency", "stations", "lookups", "lookup_latency", "registry", "batches")
).union(
    ("leaders", "machines", "machine_queues", "attack_traffic", "attack_latency", "blame"),
    ("duplicates", "edges", "lookup_hops", "dht_records"),
)
_PER_SECOND = {"traffic": "flows", "attack_traffic": "attack_flows"}
"""The tables that keep the counts of requests per second, by the table that is aggregated."""


class _CodedSums:
    """Merges the agent model's rows by key, while their labels are still integer codes."""

    def __init__(self, table: TableDefinition, columns: Mapping[str, Any]) -> None:
        self._texts = {name: value for name, value in columns.items() if isinstance(value, str)}
        self._names = [name for name in table.keys[1:] if name not in self._texts]
        self._shape = (1 << 62 // len(self._names),) * len(self._names)
        self._merges = {c.name: REDUCE[c.merge] for c in table.columns if c.merge != "key"}
        self._keys: I64 = np.array([1 << 62])
        """The keys in ascending order. The last one is a sentinel above all others."""
        self._sums = {name: np.zeros(1, np.int64) for name in self._merges}

    def add(self, columns: Mapping[str, Any]) -> None:
        """Merge rows into the running sums or maxima of their keys."""
        keys = np.ravel_multi_index([columns[name] for name in self._names], self._shape)
        places = self._keys.searchsorted(keys)
        new = np.unique(keys[self._keys[places] != keys])
        if len(new):
            at = self._keys.searchsorted(new)
            self._keys = np.insert(self._keys, at, new)
            for name, merge in self._merges.items():
                # A maximum starts at -1, which stands for "not measured".
                self._sums[name] = np.insert(self._sums[name], at, -(merge is np.maximum))
            places += new.searchsorted(keys)
        for name, merge in self._merges.items():
            merge.at(self._sums[name], places, columns[name])

    def columns(self, second: int) -> dict[str, Any]:
        """Return the aggregated rows as columns by name, all dated `second`."""
        keys = zip(self._names, np.unravel_index(self._keys[:-1], self._shape), strict=True)
        sums = {name: each[:-1] for name, each in self._sums.items()}
        return {"second": np.full(len(self._keys) - 1, second), **self._texts, **dict(keys), **sums}


class SteppedRecorder:
    """A stage before a recorder that moves each row to the first second of its step."""

    def __init__(self, recorder: Sink, step_s: int) -> None:
        self._recorder = recorder
        self._step_s = step_s
        self.keeps = recorder.keeps
        self.revise = recorder.revise
        self._open: dict[tuple[str, ...], _CodedSums] = {}
        """The sums of the current step, by table and by the strings that stand for whole columns.
        """
        self._flows: dict[str, list[dict[str, Any]]] = {}
        self._first = 0
        """The first second of the step that is open."""

    def _step_start_s(self, second: int) -> int:
        return second - second % self._step_s

    def append(self, table: str, columns: Mapping[str, Any]) -> None:
        """Add rows of the agent model, or of a table that is not aggregated."""
        if table not in STEPPED:
            self._recorder.append(table, columns)
            return
        seconds = columns["second"]
        first, last = int(seconds.min()), int(seconds.max())
        for second in range(first, last + 1):
            of = slice(None) if first == last else seconds == second
            rows = {n: each if isinstance(each, str) else each[of] for n, each in columns.items()}
            self._add_to_step(table, second, rows)

    def _add_to_step(self, table: str, second: int, columns: Mapping[str, Any]) -> None:
        """Aggregate one second's rows into their step, flushing first if that step is a new one."""
        if self._step_start_s(second) != self._first:
            self.flush()
            self._first = self._step_start_s(second)
        key = (table, *(value for value in columns.values() if isinstance(value, str)))
        if key not in self._open:
            self._open[key] = _CodedSums(table_of(table), columns)
        self._open[key].add(columns)
        if table in _PER_SECOND and columns.get("lane", "agents") == "agents":
            flows = _CodedSums(table_of(_PER_SECOND[table]), {})
            flows.add(columns)
            self._flows.setdefault(_PER_SECOND[table], []).append(flows.columns(second))

    def append_row(self, table: str, **values: Any) -> None:
        """Record a row under its step's first second, and agents' traffic also in `flows`."""
        if table == "traffic" and values["lane"] == "agents":
            self._recorder.append_row("flows", **{n: values[n] for n in table_of("flows").names})
        if table in STEPPED:
            values["second"] = self._step_start_s(values["second"])
        self._recorder.append_row(table, **values)

    def append_rows(self, table: str, names: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        """Add rows of the validators."""
        if rows:
            columns = dict(zip(names, zip(*rows, strict=True), strict=True))
            if table in STEPPED:
                columns["second"] = tuple(map(self._step_start_s, columns["second"]))
            self._recorder.append(table, columns)

    def latency(
        self,
        kind: str,
        source_region: str,
        destination_region: str,
        finished_ns: int,
        latency_ns: int,
    ) -> None:
        inside_ns = self._step_start_s((finished_ns - 1) // SECOND_NS) * SECOND_NS + 1
        self._recorder.latency(kind, source_region, destination_region, inside_ns, latency_ns)

    def flush(self) -> None:
        """Pass the current step to the recorder, which merges it with any later rows of it."""
        for (table, *_), sums in self._open.items():
            self._recorder.append(table, sums.columns(self._first))
        for table, flows in self._flows.items():
            joined = {name: np.concatenate([each[name] for each in flows]) for name in flows[0]}
            self._recorder.append(table, joined)
        self._open = {}
        self._flows = {}


def sink_for(recorder: Sink, step_ns: int | None) -> Sink:
    """Return the sink for a run's rows: the recorder, or a `SteppedRecorder` before it."""
    step_s = (step_ns or SECOND_NS) // SECOND_NS
    return recorder if step_s == 1 else SteppedRecorder(recorder, step_s)


def end_step(sink: Sink) -> None:
    """Flush the current step, if `sink` aggregates by step."""
    if isinstance(sink, SteppedRecorder):
        sink.flush()
