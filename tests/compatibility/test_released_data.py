"""The runs that any release has stored open whole, and say what they did not record."""

import json
import shutil
from pathlib import Path

import polars as pl
import pytest

import sim
from sim.record.folder.errors import NotRecorded
from sim.record.metrics.fault_effects import RecordedEffects
from sim.record.tables.definitions import tables_kept
from tests.compatibility.samples import STORED, assert_files_are_read, contents, printed, unpacked

pytestmark = pytest.mark.integration

RUNS = {
    "smoke_2e66ae2": "2e66ae2",
    "smoke": "38c7d23",
    "stall_4149a9c1": "4149a9c1",
    "flood_4149a9c1": "4149a9c1",
    **{
        f"{name}_{commit}": commit
        for name in ("smoke", "stall")
        for commit in ("fcdf6e9e", "96e2b87a", "c250e0f8")
    },
    **{f"{name}_d34be446": "d34be446" for name in ("stall", "second_format", "study", "table")},
    **{f"{name}_8924deea": None for name in ("stall", "study", "phase7", "workbook")},
}
"""The complete runs, each with the release that made it if its manifest has to be migrated."""


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    folder = unpacked("runs_8924deea", unpacked("runs", tmp_path_factory.mktemp("runs")))
    return shutil.copytree(STORED, folder, dirs_exist_ok=True)


@pytest.fixture(scope="module")
def notebooks(tmp_path_factory):
    folder = unpacked("notebooks", tmp_path_factory.mktemp("notebooks"))
    shutil.copytree(Path(__file__).with_name("notebook_data"), folder / "c250e0f8")
    return folder


@pytest.mark.parametrize(
    ("release", "count"),
    [
        ("2e66ae2", 13),
        ("38c7d23", 12),
        ("4149a9c1", 3),
        ("fcdf6e9e", 3),
        ("96e2b87a", 4),
        ("c250e0f8", 4),
    ],
)
def test_the_runs_beside_the_notebooks_open(notebooks, release, count):
    manifests = sorted(notebooks.glob(f"{release}/*/manifest.json"))
    assert len(manifests) == count
    for manifest in manifests:
        assert_files_are_read(sim.open_run(manifest.parent))


@pytest.mark.parametrize("name", RUNS)
def test_a_complete_run_opens_whole(runs, name, tmp_path):
    """`test_standing_alone.py` shows these runs, as far as that needs no reader of files."""
    before = contents(runs / name)
    run = sim.open_run(runs / name)
    assert run.manifest.get("release") == RUNS[name]
    assert_files_are_read(run)
    for (point, replicate, table), digest in run.digests().items():
        assert run.table(table, point=point, replicate=replicate).collect().height == digest.rows
    page = tmp_path / "report.html"
    if any(run.path.glob("own/inputs/*")):
        printed("show", "--all", run.path)
    for command in (
        ["compare", run.path],
        ["report", "--out", page],
        ["view", "--out", tmp_path / "view.html"],
    ):
        printed(*command, run.path)
    assert run.digest[:16] in page.read_text("utf-8")
    assert before.items() <= contents(run.path).items()


@pytest.mark.parametrize(
    ("name", "newest", "first_unrecorded"),
    [
        ("smoke_2e66ae2", "recovery", "ending"),
        ("smoke", "flows", "availability"),
        ("stall_4149a9c1", "rejoins", "pauses"),
        ("stall_fcdf6e9e", "blame", "service"),
        ("stall_96e2b87a", "duplicates", "fault_effects"),
        ("stall_c250e0f8", "idle", "lookup_hops"),
    ],
)
def test_a_table_that_a_release_never_recorded_is_not_empty(runs, name, newest, first_unrecorded):
    run = sim.open_run(runs / name)
    unrecorded = set(tables_kept(run.detail, None)) - set(run.tables())
    assert newest in run.tables()
    assert first_unrecorded in unrecorded
    for table in unrecorded:
        with pytest.raises(NotRecorded, match=f"'{table}' was not recorded"):
            run.table(table)


@pytest.mark.parametrize("name", ["stall_4149a9c1", "stall_96e2b87a", "stall_d34be446"])
def test_the_crashes_of_a_run_explain_its_stall_with_or_without_their_effects(runs, name):
    run = sim.open_run(runs / name)
    crashes = run.table("faults").filter(event="begin").collect().to_dicts()
    assert [RecordedEffects(run.table).of(row) for row in crashes] == [("down",), ("down",)]
    assert "crash" in printed("show", run.path)


@pytest.mark.parametrize("name", ["stall_4149a9c1", "flood_4149a9c1"])
def test_a_run_without_the_later_tables_is_billed_and_compared(runs, name, tmp_path):
    old = sim.open_run(runs / name)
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
    ("commit", "version"),
    [("fcdf6e9e", "0.1.0"), ("96e2b87a", "0.5.0"), ("c250e0f8", "0.6.0"), ("d34be446", "0.7.0")],
)
def test_a_run_is_billed_and_compared_with_a_new_one(runs, commit, version, tmp_path):
    old = sim.open_run(runs / f"stall_{commit}")
    assert "per month" in printed("cost", old.path)
    new = sim.run(old.scenario, tmp_path)
    assert "different versions" in printed("compare", old.path, new.path)
    assert ".".join(map(str, old.version)) == version
    assert "blocks_committed" in sim.compare(old, new).frame()["metric"]


@pytest.mark.parametrize(
    ("folder", "answer"),
    [
        ("4149a9c1/capacity", "3.82x"),
        ("4149a9c1/plan", "$357,000"),
        ("fcdf6e9e/capacity", "3.82x"),
        ("fcdf6e9e/plan", "$357,000"),
        ("fcdf6e9e/daily_plan", "$12,300,000"),
        ("96e2b87a/capacity", "3.82x"),
        ("96e2b87a/plan", "$357,000"),
        ("96e2b87a/daily_plan", "$12,400,000"),
    ],
)
def test_a_stored_search_opens_with_its_answer(notebooks, folder, answer, tmp_path):
    assert answer in printed("show", notebooks / folder)
    assert answer in sim.report(notebooks / folder, tmp_path / "report.html").read_text("utf-8")
    assert json.loads(printed("show", notebooks / folder, "--json"))


def test_a_study_that_was_copied_without_some_tables_opens_but_is_not_shown():
    study = sim.open_run(STORED / "split")
    assert_files_are_read(study)
    assert study.frame(metrics=["commit_share"])["commit_share_percent"].is_null().all()
    with pytest.raises(sim.RunError, match=r"violations\.parquet: this file is missing"):
        study.card()


def test_a_run_with_a_whole_copy_of_its_table_keeps_its_labels_and_its_digest(runs):
    run = sim.open_run(runs / "table_d34be446")
    assert "ssh_host" in run.table("roster").collect()["labels"][0]
    assert run.verify().exit_code == 0


@pytest.mark.parametrize("name", ["smoke_2e66ae2", "smoke"])
def test_a_run_without_the_traffic_between_gateways_is_not_billed(runs, name):
    with pytest.raises(NotRecorded, match="lanes batches and gateways"):
        sim.cost(sim.open_run(runs / name))


def test_an_old_plan_says_what_its_planner_left_out(notebooks):
    assert "ignored provider limits" in printed("show", notebooks / "4149a9c1/plan", "--all")


def test_a_run_that_stored_only_the_outcomes_gets_its_service_rows(runs):
    run = sim.open_run(runs / "stall_c250e0f8")
    assert not (run.folder(0, 0) / "service.parquet").exists()
    rows = run.table("service").collect().sort("time_ns")
    end_ns = run.table("ending").collect()["time_ns"].max()
    until_ns = pl.col("time_ns").shift(-1, fill_value=end_ns).over("source_region")
    minutes = rows.select((pl.col("unserved") * (until_ns - pl.col("time_ns")) / 60e9).sum()).item()
    assert 0 <= run.results[0].metrics["agent_minutes_lost"] - minutes < 1 < minutes


def test_a_renamed_key_of_a_stored_scenario_keeps_its_meaning(runs):
    run = sim.open_run(runs / "second_format_d34be446")
    assert "small_stakes_last: true" in run.scenario_text
    assert run.scenario.consensus.fair_queueing.members_first


@pytest.mark.parametrize("name", ["smoke_2e66ae2", "stall_96e2b87a", "stall_d34be446"])
def test_an_edited_scenario_is_refused(runs, name, tmp_path):
    file = shutil.copytree(runs / name, tmp_path / "run") / "scenario.yaml"
    file.write_text(file.read_text("utf-8").replace("seed: 1", "seed: 2"), "utf-8")
    with pytest.raises(sim.RunError, match=r"scenario\.yaml does not match"):
        sim.open_run(file.parent).card()


@pytest.mark.replay
@pytest.mark.parametrize("name", RUNS)
def test_the_scenario_of_a_stored_run_fills_the_same_columns_and_metrics(runs, name, tmp_path):
    def informative_columns(run, table):
        rows = run.table(table).drop("point", "replicate").cast(pl.String).collect()
        return {column.name for column in rows if set(column) - {None, "", "0", "-1", "0" * 64}}

    old = sim.open_run(runs / name)
    new = sim.run_study(old.scenario, tmp_path, workers=0, progress=False)
    lost = {
        f"{table}.{column}"
        for table in {file.stem for file in old.path.glob("**/replicate=*/*.parquet")}
        for column in informative_columns(old, table) - informative_columns(new, table)
    }
    for before, now in zip(old.summary["replicates"], new.summary["replicates"], strict=True):
        measured = (metric for metric, value in before["metrics"].items() if value is not None)
        lost |= {metric for metric in measured if now["metrics"].get(metric) is None}
    # Today's run of that one scenario misses no weight. The others still cover the column.
    assert lost <= ({"epochs.missed_weight"} if name == "smoke_2e66ae2" else set())
