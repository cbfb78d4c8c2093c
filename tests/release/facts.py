"""What a small run comes to, as facts that are stored and compared.

A fact is a name and a value, one a line of a JSON file: the scenario's digest, the verdict, each
figure that is not zero, each table's rows and digest. Facts may be added, never changed or lost.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import chdir
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeAlias

import polars as pl

from sim import open_run, run
from sim.record.folder.runs import Run
from tests.release.world import World

ROOT = Path(__file__).resolve().parents[2]
STORED = Path(__file__).parent / "digests"

Facts: TypeAlias = dict[str, int | str]


def facts_of(world: World, out: Path) -> tuple[Facts, list[str]]:
    """Run a world; return its facts, and what should have happened in it but did not."""
    # The scenario's digest covers the paths of its files, which are relative to the working folder.
    with chdir(ROOT):
        scenario = world.load()
        outcome = run(replace(scenario, further_runs=False), out)
    found: Facts = {"scenario": scenario.digest}
    for result in outcome.results:
        place = f"point {result.point}, replicate {result.replicate}"
        found[f"{place}: verdict"] = result.verdict
        for name, value in result.metrics.items():
            if value:
                found[f"{place}: metric {name}"] = value
        for name, table in result.tables.items():
            found[f"{place}: table {name}"] = f"{table.rows} rows, {table.digest}"
    opened = open_run(outcome.path)
    return found, [proof for proof in world.happened if not _happened(opened, found, proof)]


def _happened(opened: Run, found: Facts, proof: str) -> bool:
    """Look for a metric above zero, or for a row: `table column=value column=value`."""
    name, *conditions = proof.split()
    if not conditions:
        return any(fact.endswith(f": metric {name}") for fact in found)
    wanted = [condition.split("=", 1) for condition in conditions]
    matches = [pl.col(column).cast(pl.String) == value for column, value in wanted]
    return opened.table(name).filter(*matches).head(1).collect().height > 0


def differences(stored: Mapping[str, Any], found: Mapping[str, Any]) -> list[str]:
    """List the stored facts that no longer hold, one a line."""
    return [
        f"{name}: {value} at the release, now {found.get(name, 'nothing')}"
        for name, value in stored.items()
        if found.get(name) != value
    ]


def read(path: Path) -> dict[str, Any]:
    """Read stored facts."""
    facts: dict[str, Any] = json.loads(path.read_text(encoding="utf-8"))
    return facts


def write(path: Path, facts: Mapping[str, Any]) -> None:
    """Store facts, sorted, one a line."""
    path.parent.mkdir(exist_ok=True)
    text = json.dumps(facts, indent=1, sort_keys=True, ensure_ascii=False)
    path.write_text(text + "\n", encoding="utf-8")
