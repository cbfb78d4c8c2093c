"""A new run states its format, its tables and every value, so that no reader has to guess."""

import json
import re
from pathlib import Path

import pytest

import sim
from sim.record.folder.scenario_values import stored_text
from sim.scenario.loading.inputs import input_files
from sim.scenario.loading.library import files_of, shipped, subfolders
from sim.scenario.loading.load import stored_values

NET = {
    "duration": "500 ms",
    "validators": {"count": 4},
    "consensus": {"min_block_interval": "100 ms"},
}


def test_a_run_lists_its_tables_and_what_its_scenario_leaves_unset(tmp_path):
    run = sim.run(NET, tmp_path, progress=False)
    manifest = json.loads((run.path / "manifest.json").read_text("utf-8"))
    assert manifest == run.manifest
    assert manifest["schema"] == "creto-sim-run/2"
    assert {"blocks", "pauses", "replication"} <= set(manifest["tables"])
    assert "messages" not in manifest["tables"]
    for key in ("clouds", "machine"):
        assert f"{key}: null\n" in run.scenario_text
    assert "congestion_control: cubic\n" in run.scenario_text
    assert run.scenario == sim.load_scenario(NET)


def test_a_study_stores_the_defaults_that_differ_between_its_points(tmp_path):
    kinds = {"protocol.kind": ["hotstuff", "mysticeti"]}
    study = sim.sweep(NET, kinds, out=tmp_path, workers=0, progress=False)
    kept = [each.get("consensus.store_blocks") for each in study.manifest["implied"]]
    assert kept == [None, study.scenario.points()[1].scenario.consensus.store_blocks] != [None] * 2


@pytest.mark.integration
@pytest.mark.parametrize("folder", [shipped(), *subfolders(shipped())], ids=lambda each: each.name)
def test_the_stored_text_of_a_shipped_scenario_means_the_same(folder, tmp_path):
    for file in files_of(folder):
        scenario = sim.load_scenario(file, run_code=False)
        if not input_files(scenario):
            (copy := tmp_path / file.name).write_text(stored_text(scenario), "utf-8")
            assert stored_values(copy).digest == scenario.digest, file


def test_a_later_format_is_refused(tmp_path):
    (tmp_path / "manifest.json").write_text('{"schema": "creto-sim-run/3"}', "utf-8")
    with pytest.raises(sim.RunError, match="reads up to 'creto-sim-run/2'"):
        sim.open_run(tmp_path)


def test_only_the_migration_asks_which_release_made_a_run():
    package = Path(sim.__file__).parent
    asking = {
        file.relative_to(package).parent.as_posix()
        for file in package.rglob("*.py")
        if re.search(r'"release" (not )?in|run\.version|creto-sim-run/1', file.read_text("utf-8"))
    }
    assert asking == {"record/migrations"}
