"""Runs that a release has stored open whole, and its scenario files keep their defaults."""

from __future__ import annotations

import json
from pathlib import Path

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.record.runs import Run
from sim.scenario.schema import schema
from tests.release.facts import differences, read
from tests.release.interface import promised
from tests.release.keys import keys_of

STORED = Path(__file__).parents[1] / "release" / "stored"
RULE = "a default changes only with a new schema version: see sim/docs/upgrading.md"


def assert_files_are_read(run: Run) -> None:
    """Assert that today's reader returns every stored row, column and metric."""
    assert run.state == "complete"
    assert run.verdict == run.manifest["verdict"]
    assert sim.load_scenario(run.path / "scenario.yaml").seed == run.manifest["seed"]
    summary = json.loads((run.path / "summary.json").read_text("utf-8"))
    assert run.summary["replicates"] == summary["replicates"]
    assert run.table("runs").collect().height == len(run.replicates())
    for point, replicate in run.replicates():
        for file in run.folder(point, replicate).glob("*.parquet"):
            stored = pl.read_parquet(file, hive_partitioning=False)
            table = run.table(file.stem, point=point, replicate=replicate)
            assert table.select(stored.columns).collect().rows() == stored.rows(), file


def test_the_runs_beside_the_notebooks_open(release):
    """These runs hold only the tables that their notebooks read."""
    manifests = sorted(release.glob("notebooks/data/*/manifest.json"))
    assert len(manifests) >= 12
    for manifest in manifests:
        assert_files_are_read(sim.open_run(manifest.parent))


@pytest.mark.parametrize("name", ["smoke_2e66ae2", "smoke"], ids=["2e66ae2", "38c7d23"])
def test_a_complete_run_opens_whole(name, tmp_path):
    run = sim.open_run(STORED / name)
    assert_files_are_read(run)
    rows = {table: run.table(table).collect().height for table in run.tables()}
    stated = {table: digest.rows for (_, _, table), digest in run.digests().items()}
    assert stated.items() <= rows.items()
    page = tmp_path / "report.html"
    for command in (["show"], ["compare", str(run.path)], ["report", "--out", str(page)]):
        ended = CliRunner().invoke(app, [*command, str(run.path)])
        assert ended.exit_code == 0, ended.output
    assert run.digest[:16] in page.read_text("utf-8")


def test_the_schema_states_the_defaults_of_its_version():
    keys = keys_of(schema())
    assert schema()["properties"]["schema"]["const"] == "creto-sim/1", (
        "store the keys of the new version, and keep testing files of creto-sim/1"
    )
    assert not differences(promised("keys", keys), keys), RULE


@pytest.mark.parametrize("release", ["38c7d23"], indirect=True)
def test_a_released_file_resolves_to_the_same_scenario(release):
    """The digest covers every default. The stored digests were computed by the release itself."""
    stored = read(Path(__file__).with_name("scenario_digests.json"))
    found = {name: sim.load_scenario(f"scenarios/{name}").digest[:16] for name in stored}
    assert found == stored, RULE
