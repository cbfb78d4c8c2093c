"""Give stored tables today's column types, and estimate tables that a run never recorded."""

from __future__ import annotations

from collections.abc import Callable

import polars as pl

from sim.faults.effects import FaultEffect
from sim.record.tables.definitions import TableDefinition

_EFFECTS = {
    "crash": [FaultEffect.DOWN],
    "amnesia_crash": [FaultEffect.DATA_LOST, FaultEffect.DOWN],
    "zone_outage": [FaultEffect.DOWN],
    "region_outage": [FaultEffect.DOWN],
    "provider_outage": [FaultEffect.DOWN],
    "full_disk": [FaultEffect.NO_DISK],
    "kms_outage": [FaultEffect.NO_KEYS],
    "restart": [FaultEffect.DOWN],
}
"""The effects that follow from the kind of a fault alone, or from the step of a rollout."""


def with_current_enums(rows: pl.LazyFrame, table: TableDefinition) -> pl.LazyFrame:
    """Return stored rows with the current enum types, which may have gained values since."""
    enums = [column for column in table.columns if column.values]
    stored = rows.collect_schema() if enums else pl.Schema()
    older = [column for column in enums if stored[column.name] != column.storage]
    return rows.with_columns(pl.col(c.name).cast(pl.String).cast(c.storage) for c in older)


def estimate_of(name: str, tables: Callable[[str], pl.LazyFrame]) -> pl.LazyFrame | None:
    """Return those rows of a table that was not recorded which the other tables imply, if any."""
    if name != "fault_effects":
        return None
    effects = pl.LazyFrame({"cause": list(_EFFECTS), "effect": list(_EFFECTS.values())})
    cause = pl.when(kind="rollout").then("target").otherwise("kind")
    faults = tables("faults").filter(source="fault").with_columns(cause=cause)
    rows = faults.join(effects.explode("effect"), on="cause")
    return rows.select("index", "kind", "target", "node", "effect").unique()
