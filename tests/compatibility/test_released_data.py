"""Runs that a release has stored open whole, and its scenario files keep their defaults."""

from __future__ import annotations

import json
from pathlib import Path

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.record.folder.runs import Run
from sim.scenario.schema import schema
from tests.compatibility.releases import since
from tests.release.facts import differences, read
from tests.release.interface import promised
from tests.release.keys import keys_of

pytestmark = pytest.mark.integration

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
            read_now = table.select(stored.columns).collect()
            # Comparing rows is slow, but also accepts a column whose type has changed.
            assert read_now.equals(stored) or read_now.rows() == stored.rows(), file


@pytest.mark.parametrize(
    ("release", "count"),
    [
        ("2e66ae2", 12),
        ("38c7d23", 12),
        ("4149a9c1", 3),
        ("fcdf6e9e", 3),
        ("96e2b87a", 4),
        ("c250e0f8", 5),
    ],
    indirect=["release"],
)
def test_the_runs_beside_the_notebooks_open(release, count):
    """These runs hold only the tables that their notebooks read."""
    manifests = sorted(release.glob("notebooks/data/*/manifest.json"))
    assert len(manifests) >= count
    for manifest in manifests:
        assert_files_are_read(sim.open_run(manifest.parent))


def printed(*words: object) -> str:
    """Return the output of a command that must succeed, with its lines joined."""
    ended = CliRunner().invoke(app, [str(word) for word in words])
    assert ended.exit_code == 0, ended.output
    return " ".join(ended.output.split())


@pytest.mark.parametrize(
    "name",
    [
        "smoke_2e66ae2",
        "smoke",
        "stall_4149a9c1",
        "flood_4149a9c1",
        *(f"smoke_{commit}" for commit in since("fcdf6e9e")),
    ],
)
def test_a_complete_run_opens_whole(name, tmp_path):
    """The run `smoke` is that of 38c7d23."""
    run = sim.open_run(STORED / name)
    assert_files_are_read(run)
    rows = {table: run.table(table).collect().height for table in run.tables()}
    stated = {table: digest.rows for (_, _, table), digest in run.digests().items()}
    assert stated.items() <= rows.items()
    page = tmp_path / "report.html"
    for command in (["show"], ["compare", run.path], ["report", "--out", page]):
        printed(*command, run.path)
    assert run.digest[:16] in page.read_text("utf-8")


@pytest.mark.parametrize("name", ["stall_4149a9c1", "flood_4149a9c1"])
def test_a_run_without_the_later_tables_is_viewed_billed_and_compared(name, tmp_path):
    old = sim.open_run(STORED / name)
    assert old.view(tmp_path / "view.html").path.exists()
    assert "per month" in printed("cost", old.path)
    new = sim.run(old.scenario, tmp_path)
    warned = printed("compare", old.path, new.path)
    assert "different versions" in warned
    assert ("metrics of A include the requests that attacks sent" in warned) == ("flood" in name)
    compared = sim.compare(old, new).frame()["metric"]
    assert "blocks_committed" in compared
    assert not compared.str.starts_with("honest_").any()
    assert old.frame(metrics=["served_in_time"])["served_in_time_percent"].to_list() == [None]


@pytest.mark.parametrize(
    ("commit", "version"), [("fcdf6e9e", "0.1.0"), ("96e2b87a", "0.5.0"), ("c250e0f8", "0.6.0")]
)
def test_a_run_of_the_last_release_is_compared_with_a_new_one(commit, version, tmp_path):
    old = sim.open_run(STORED / f"smoke_{commit}")
    new = sim.run(old.scenario, tmp_path)
    warned = printed("compare", old.path, new.path)
    assert f"different versions of creto-sim ({version}, source" in warned
    assert f"; {sim.__version__}, source" in warned
    assert "blocks_committed" in sim.compare(old, new).frame()["metric"]


@pytest.mark.parametrize(
    ("release", "name", "answer"),
    [
        ("4149a9c1", "capacity", "3.82x"),
        ("4149a9c1", "plan", "$357,000"),
        ("fcdf6e9e", "capacity", "3.82x"),
        ("fcdf6e9e", "plan", "$357,000"),
        ("fcdf6e9e", "daily_plan", "$12,300,000"),
        ("96e2b87a", "capacity", "3.82x"),
        ("96e2b87a", "plan", "$357,000"),
        ("96e2b87a", "daily_plan", "$12,400,000"),
    ],
    indirect=["release"],
)
def test_a_stored_search_opens_with_its_answer(release, name, answer, tmp_path):
    folder = release / "notebooks" / "data" / name
    assert answer in printed("show", folder)
    assert answer in sim.report(folder, tmp_path / "report.html").read_text("utf-8")
    assert json.loads(printed("show", folder, "--json"))


def test_the_schema_states_the_defaults_of_its_version():
    keys = keys_of(schema())
    assert schema()["properties"]["schema"]["enum"] == ["creto-sim/1", "creto-sim/2"], (
        "pin the defaults of the new version as tests/scenario/formats does, and keep these"
    )
    assert not differences(promised("keys", keys), keys), RULE


@pytest.mark.parametrize(
    ("release", "name"),
    [(name, name) for name in since("38c7d23")],
    indirect=["release"],
)
def test_a_released_file_resolves_to_the_same_scenario(release, name):
    """The digest covers every default. The stored digests were computed by the release itself."""
    stored = read(Path(__file__).with_name("scenario_digests.json"))[name]
    found = {file: sim.load_scenario(f"scenarios/{file}").digest[:16] for file in stored}
    assert found == stored, RULE
