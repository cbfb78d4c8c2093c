"""Read what the faults of a replicate did to validators, without executing a user's fault."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from sim.faults.effects import FaultEffect
from sim.record.metrics.outcomes import Tables, few, known_rows

_KEY = ("index", "kind", "target", "node")


class RecordedEffects:
    """The table `fault_effects` of one replicate."""

    def __init__(self, tables: Tables) -> None:
        self._effects: defaultdict[tuple[Any, ...], list[FaultEffect]] = defaultdict(list)
        rows = known_rows(tables, "fault_effects").select(*_KEY, "effect")
        for *key, effect in few(rows).iter_rows():
            self._effects[tuple(key)].append(FaultEffect(effect))

    def of(self, row: Mapping[str, Any]) -> tuple[FaultEffect, ...]:
        """Return the effects that belong to a row of the table `faults`, in alphabetical order."""
        if row["source"] != "fault":
            return ()
        return tuple(sorted(self._effects.get(tuple(row[name] for name in _KEY), ())))
