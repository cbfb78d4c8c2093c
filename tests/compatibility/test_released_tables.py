"""A table or a metric that a release filled for a scenario is still filled.

Each release stored the row counts of small scenarios in `tests/release/digests/`.
`test_release_digests.py` holds today's runs to today's files, so comparing the files needs no run.
"""

from __future__ import annotations

import json
import subprocess
import zipfile
from io import BytesIO
from pathlib import Path

import polars as pl
import pytest

import sim
from tests.compatibility.releases import since
from tests.release.facts import ROOT, STORED, read

pytestmark = pytest.mark.integration

RUNS = sorted(path.name for path in STORED.with_name("stored").iterdir() if path.is_dir())
TRULY_ZERO = {"smoke_2e66ae2": {"epochs.missed_weight"}}
"""Counts that are zero in today's run of one scenario. The other scenarios still cover them."""


def facts_at(release):
    """Return the facts that a release stored, by the name of their scenario."""
    command = ["git", "archive", "--format=zip", "-0", f"{release}:tests/release/digests"]
    try:
        content = subprocess.run(command, cwd=ROOT, capture_output=True, check=True).stdout
    except (FileNotFoundError, subprocess.CalledProcessError):
        pytest.skip(f"release {release} is not in this clone: try `git fetch --unshallow`")
    archive = zipfile.ZipFile(BytesIO(content))
    return {Path(name).stem: json.loads(archive.read(name)) for name in archive.namelist()}


def filled(facts):
    """Return the tables that have rows in any point of a scenario."""
    tables = {name: value for name, value in facts.items() if ": table " in name}
    return {name.split()[-1] for name, value in tables.items() if not value.startswith("0 rows")}


@pytest.mark.parametrize("commit", since("38c7d23"))
def test_a_table_that_a_release_filled_is_still_filled(commit):
    """Where a scenario has been edited since, any of today's scenarios may fill the table."""
    today = {path.stem: read(path) for path in STORED.glob("*.json")}
    anywhere = set().union(*map(filled, today.values()))
    lost = {}
    for name, facts in facts_at(commit).items():
        is_same = facts["scenario"] == today[name]["scenario"]
        lost[name] = filled(facts) - (filled(today[name]) if is_same else anywhere)
    assert len(lost) >= 39
    assert not {name: missing for name, missing in lost.items() if missing}


def informative_columns(run, table):
    """Return the columns that hold a value other than a placeholder."""
    rows = run.table(table).drop("point", "replicate").cast(pl.String).collect()
    return {column.name for column in rows if set(column) - {None, "", "0", "-1", "0" * 64}}


def test_a_run_of_the_release_without_service_rows_gets_them(files_of):
    run = sim.open_run(files_of("c250e0f8") / "notebooks" / "data" / "main_run")
    assert not (run.folder(0, 0) / "service.parquet").exists()
    rows = run.table("service").collect().sort("time_ns")
    end_ns = run.table("ending").collect()["time_ns"].max()
    span_ns = pl.col("time_ns").shift(-1, fill_value=end_ns).over("source_region") - pl.col(
        "time_ns"
    )
    minutes = rows.select((pl.col("unserved") * span_ns / 60e9).sum()).item()
    stated = run.summary["replicates"][0]["metrics"]["agent_minutes_lost"]
    assert minutes == pytest.approx(stated, rel=0.001)


@pytest.mark.replay
@pytest.mark.parametrize("name", RUNS)
def test_the_scenario_of_a_stored_run_fills_the_same_columns_and_metrics(name, tmp_path):
    old = sim.open_run(STORED.with_name("stored") / name)
    new = sim.run(old.scenario, tmp_path, progress=False)
    lost = {
        f"{table}.{column}"
        for table in {file.stem for file in old.path.glob("**/replicate=*/*.parquet")}
        for column in informative_columns(old, table) - informative_columns(new, table)
    }
    for before, now in zip(old.summary["replicates"], new.summary["replicates"], strict=True):
        measured = (metric for metric, value in before["metrics"].items() if value is not None)
        lost |= {metric for metric in measured if now["metrics"].get(metric) is None}
    assert lost <= TRULY_ZERO.get(name, set())
