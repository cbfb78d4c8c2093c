"""The incidents of a table, before they are matched with validators."""

from __future__ import annotations

from typing import NamedTuple

from sim.scenario.files.incident_targets import Cells
from sim.scenario.files.incident_targets import IncidentSetting as IncidentSetting


class ListedIncident(NamedTuple):
    """One incident, in the table's time since the start of the run."""

    begin_ns: int
    end_ns: int | None
    effect: str
    factor_micro: int
    cells: Cells


class IncidentRows(NamedTuple):
    """The incidents of a table, before their cells are matched with validators."""

    columns: dict[str, str]
    incidents: list[ListedIncident]
    start: str


class IncidentTable(NamedTuple):
    """The rows of a table and how it was read. `is_whole` says that it holds nothing else."""

    rows: IncidentRows
    account: tuple[str, ...]
    instant: int = 0
    unused_columns: tuple[str, ...] = ()
    is_whole: bool = False
