"""The dictionary of tables is sound."""

from __future__ import annotations

import re

import pytest

from sim.record.metrics.catalogue import METRICS
from sim.record.tables.definitions import DETAILS, TABLES, TableDefinition


@pytest.mark.parametrize("table", TABLES.values(), ids=lambda t: t.name)
def test_a_table_is_sound(table: TableDefinition) -> None:
    assert table.detail in DETAILS
    assert len(set(table.names)) == len(table.names)
    assert table.keys
    for column in table.columns:
        assert column.meaning
        assert (column.dtype == "enum") == bool(column.values)
        if column.merge != "key":
            assert column.dtype == "int"
        if re.search(r"time|latency|waited|busy", column.name):
            assert column.name.endswith("_ns") or column.name in ("timeouts", "uptime")


def test_names_are_unique() -> None:
    assert len({m.name for m in METRICS}) == len(METRICS)
