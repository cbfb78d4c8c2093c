"""Evidence: control by control, which mechanism of a run speaks for it, and with which rows.

Owns: what counts as a proof of each mechanism (`evidence.csv`: rows of the run's tables), and what
a simulation cannot show. Controls, levels and mechanisms are in `sim/world/compliance/controls`.
Must not know: terminals, HTML. It certifies nothing: no level says more than what was simulated.

Levels: `logic`, the mechanism itself ran; `partial`, a part of it did; `plan`, it is in the
exported deployment only; `no`, a simulation cannot show it.
"""

from __future__ import annotations

import csv
from collections.abc import Mapping
from dataclasses import dataclass
from importlib import resources
from pathlib import Path
from typing import Any

import polars as pl

from sim.record.runs import Run, RunError

NAME = "evidence.parquet"
FRAMEWORKS: Mapping[str, str] = {
    "cmmc_l2": "CMMC 2.0 level 2: AC, AU, SC, IR",
    "fedramp_moderate": "FedRAMP Moderate: the controls that were mapped",
    "gdpr": "GDPR: articles 7, 12, 17, 20, 33, 34",
    "ncsc": "NCSC: cloud security principles and CAF",
}
"""By data file: what it maps."""
LEVELS = ("logic", "partial", "plan", "no")
DISCLAIMER = (
    "Evidence from a simulation: it shows how mechanisms behave under the faults and attacks of "
    "this run. It is no assessment, certifies nothing, and says nothing about people, sites, "
    "validated modules or configurations of a real system."
)


@dataclass(frozen=True, slots=True)
class ControlEvidence:
    """One control. `proof`: where in this run; `rows`, `contrary`: how many for and against it."""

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
        """Return the state: shown, contradicted, not in this run, plan only, cannot be shown."""
        if self.level in ("plan", "no"):
            return {"plan": "plan only", "no": "cannot be shown"}[self.level]
        if self.contrary:
            return "contradicted"
        return "shown" if self.rows else "not in this run"


def _read(folder: str, file: str) -> list[dict[str, str]]:
    text = resources.files(folder).joinpath(file).read_text(encoding="utf-8")
    return list(csv.DictReader(text.splitlines()))


PROBES = {row.pop("probe"): row for row in _read("sim.export.report", "evidence.csv")}
"""Rows that speak for a mechanism, and rows against it, as SQL conditions on tables of the run; by
the name that the controls use."""


def controls() -> list[dict[str, Any]]:
    """Read the data files: framework, control, level, mechanism, probe, limit."""
    return [
        {"framework": framework, **row}
        for framework in FRAMEWORKS
        for row in _read("sim.world.compliance", f"controls/{framework}.csv")
    ]


def collect(run: Run) -> list[ControlEvidence]:
    """Hold a finished run against every control, over all its points and replicates.

    RunError: it has no `compliance` section, so there is nothing to hold against.
    """
    if not _count(run, "audit", "true"):
        raise RunError(
            f"{run.path.name}: its scenario has no `compliance` section; creto-sim list compliance "
            "shows some that have"
        )
    proofs: dict[str, dict[str, Any]] = {"": {"proof": "", "rows": 0, "contrary": 0}}
    for name, probe in PROBES.items():
        against = probe["against_table"]
        proofs[name] = {
            "proof": f"{probe['table']}: {probe['words']}",
            "rows": _count(run, probe["table"], probe["rows"]),
            "contrary": _count(run, against, probe["against"]) if against else 0,
        }
    return [ControlEvidence(**proofs[row.pop("probe")], **row) for row in controls()]


def _count(run: Run, table: str, condition: str) -> int:
    return int(run.table(table).filter(pl.sql_expr(condition)).select(pl.len()).collect().item())


def frame(lines: list[ControlEvidence]) -> pl.DataFrame:
    """Return the lines as a table: control -> mechanism -> proof -> level."""
    names = ("framework", "control", "mechanism", "proof", "rows", "contrary", "level", "shown")
    columns: dict[str, list[Any]] = {
        name: [getattr(line, name) for line in lines] for name in (*names, "limit")
    }
    return pl.DataFrame(columns)


def summary(lines: list[ControlEvidence]) -> list[dict[str, Any]]:
    """Count the controls of each framework by level, and how many of them this run shows."""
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
    """Return what the compliance dashboard of a report shows."""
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
    """Write the evidence of a run as Parquet, into the run unless `out`; return path and lines."""
    lines = collect(run)
    path = run.path / NAME if out is None else out
    frame(lines).write_parquet(path)
    return path, lines
