"""Read what the faults of a replicate did to validators, without executing a user's fault."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from sim.faults.effects import FaultEffect
from sim.record.folder.runs import NotRecorded
from sim.record.metrics.outcomes import Tables, few

_KEY = ("index", "kind", "target", "node")
_OF_EARLIER_RUNS = {
    "crash": (FaultEffect.DOWN,),
    "amnesia_crash": (FaultEffect.DATA_LOST, FaultEffect.DOWN),
    "zone_outage": (FaultEffect.DOWN,),
    "region_outage": (FaultEffect.DOWN,),
    "provider_outage": (FaultEffect.DOWN,),
    "full_disk": (FaultEffect.NO_DISK,),
    "kms_outage": (FaultEffect.NO_KEYS,),
    "restart": (FaultEffect.DOWN,),
}
"""For runs without the table `fault_effects`: the effects by kind, or by the step of a rollout."""


class RecordedEffects:
    """The table `fault_effects` of one replicate."""

    def __init__(self, tables: Tables) -> None:
        self._effects: defaultdict[tuple[Any, ...], list[FaultEffect]] = defaultdict(list)
        with suppress(NotRecorded):
            for *key, effect in few(tables("fault_effects").select(*_KEY, "effect")).iter_rows():
                self._effects[tuple(key)].append(FaultEffect(effect))

    def of(self, row: Mapping[str, Any]) -> tuple[FaultEffect, ...]:
        """Return the effects that belong to a row of the table `faults`, in alphabetical order."""
        if row["source"] != "fault":
            return ()
        if self._effects:
            return tuple(sorted(self._effects.get(tuple(row[name] for name in _KEY), ())))
        return _OF_EARLIER_RUNS.get(row["target" if row["kind"] == "rollout" else "kind"], ())
