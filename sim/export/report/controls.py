"""Compliance evidence: the rows of a run's tables that support or contradict each control.

The files in `sim/world/compliance/controls` give each control a mechanism, a level, a limit and a
probe. `evidence.csv` defines the probes, which are queries on a run's tables. The result describes
only what was simulated, and certifies nothing.

The level says how much of a control a simulation can show:

- `logic`: the mechanism itself runs in the simulation.
- `partial`: a part of the mechanism runs.
- `plan`: the mechanism exists only in the exported deployment plans.
- `no`: a simulation cannot show the control.
"""

from __future__ import annotations

import csv
from collections.abc import Mapping
from dataclasses import dataclass
from importlib import resources
from pathlib import Path
from typing import Any

import polars as pl

from sim.record.folder.runs import Run, RunError
from sim.record.folder.store import write_frame

NAME = "evidence.parquet"
FRAMEWORKS: Mapping[str, str] = {
    "cmmc_l2": "CMMC 2.0 level 2: AC, AU, SC, IR",
    "fedramp_moderate": "FedRAMP Moderate: selected controls",
    "gdpr": "GDPR: articles 7, 12, 17, 20, 33, 34",
    "ncsc": "NCSC: cloud security principles and CAF",
}
"""The title of each framework, by the name of its data file."""
LEVELS = ("logic", "partial", "plan", "no")
DISCLAIMER = (
    "This is evidence from a simulation. It shows how the modelled mechanisms behave under the "
    "faults and attacks of this run. It is not an assessment and certifies nothing. It does not "
    "cover the people, sites, cryptographic modules or configuration of a real system."
)


@dataclass(frozen=True, slots=True)
class ControlEvidence:
    """The evidence for one control.

    `proof` describes the rows of the run that support the control, and `rows` counts them.
    `contrary` counts the rows that contradict it. `limit` says what the simulation leaves out.
    """

    framework: str
    control: str
    level: str
    mechanism: str
    proof: str
    rows: int
    contrary: int
    limit: str

    @property
    def shown(self) -> str:
        """The result: shown, contradicted, not in this run, plan only, or cannot be shown."""
        if self.level in ("plan", "no"):
            return {"plan": "plan only", "no": "cannot be shown"}[self.level]
        if self.contrary:
            return "contradicted"
        return "shown" if self.rows else "not in this run"


def _read_packaged_csv(folder: str, file: str) -> list[dict[str, str]]:
    text = resources.files(folder).joinpath(file).read_text(encoding="utf-8")
    return list(csv.DictReader(text.splitlines()))


PROBES = {row.pop("probe"): row for row in _read_packaged_csv("sim.export.report", "evidence.csv")}
"""The probes by name. Each has an SQL condition for the rows that support a control, and may have
another for the rows that contradict it."""


def controls() -> list[dict[str, Any]]:
    """Return every control with its framework, level, mechanism, probe and limit."""
    return [
        {"framework": framework, **row}
        for framework in FRAMEWORKS
        for row in _read_packaged_csv("sim.world.compliance", f"controls/{framework}.csv")
    ]


def collect(run: Run) -> list[ControlEvidence]:
    """Return the evidence for every control, over all points and replicates of a finished run.

    Raises RunError if the run's scenario has no `compliance` section.
    """
    if not _count_rows_where(run, "audit", "true"):
        raise RunError(
            f"{run.path.name}: its scenario has no `compliance` section; "
            "`creto-sim list compliance` lists scenarios that do"
        )
    proofs: dict[str, dict[str, Any]] = {"": {"proof": "", "rows": 0, "contrary": 0}}
    for name, probe in PROBES.items():
        against = probe["against_table"]
        proofs[name] = {
            "proof": f"{probe['words']} (table {probe['table']})",
            "rows": _count_rows_where(run, probe["table"], probe["rows"]),
            "contrary": _count_rows_where(run, against, probe["against"]) if against else 0,
        }
    return [ControlEvidence(**proofs[row.pop("probe")], **row) for row in controls()]


def _count_rows_where(run: Run, table: str, condition: str) -> int:
    return int(run.table(table).filter(pl.sql_expr(condition)).select(pl.len()).collect().item())


def frame(lines: list[ControlEvidence]) -> pl.DataFrame:
    """Return the evidence as a table with one row per control."""
    names = ("framework", "control", "mechanism", "proof", "rows", "contrary", "level", "shown")
    columns: dict[str, list[Any]] = {
        name: [getattr(line, name) for line in lines] for name in (*names, "limit")
    }
    return pl.DataFrame(columns)


def summary(lines: list[ControlEvidence]) -> list[dict[str, Any]]:
    """Count the controls of each framework, by level and by their result in this run."""
    found = []
    for framework, title in FRAMEWORKS.items():
        own = [line for line in lines if line.framework == framework]
        row: dict[str, Any] = {"framework": framework, "title": title, "controls": len(own)}
        for level in LEVELS:
            row[level] = sum(line.level == level for line in own)
        for state in ("shown", "contradicted", "not in this run"):
            row[state.replace(" ", "_")] = sum(line.shown == state for line in own)
        found.append(row)
    return found


def compliance_section(run: Run) -> dict[str, Any]:
    """Return the data for the compliance section of a run's HTML report."""
    lines = collect(run)
    return {
        "summary": summary(lines),
        "frameworks": [
            (title, [line for line in lines if line.framework == framework])
            for framework, title in FRAMEWORKS.items()
        ],
        "disclaimer": DISCLAIMER,
        "insiders": run.table("insiders").collect().to_dicts(),
        "breaches": run.table("breaches").collect().to_dicts(),
    }


def write_evidence(run: Run, out: Path | None = None) -> tuple[Path, list[ControlEvidence]]:
    """Write a run's evidence as Parquet, and return the file's path and the evidence.

    The file goes to `out`, or by default into the run's directory.
    """
    lines = collect(run)
    path = run.path / NAME if out is None else out
    write_frame(path, frame(lines))
    return path, lines
