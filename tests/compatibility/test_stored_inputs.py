"""The results that earlier releases made from input files, which today's readers may refuse."""

import hashlib
import json
from pathlib import Path

import pytest

import sim
from sim.record.migrations.scenarios import digest_as_written
from tests.compatibility.samples import assert_tables_are_read, printed, unpacked

KINDS = ("trace", "latencies", "underlay", "peers", "machines", "incidents")
READABLE = ["table", "workbook", *KINDS, *(f"{kind}_extract" for kind in KINDS)]


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    return unpacked("runs_8924deea", tmp_path_factory.mktemp("runs"))


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    return unpacked("inputs_d34be446", tmp_path_factory.mktemp("inputs")) / "results"


@pytest.mark.integration
@pytest.mark.replay
@pytest.mark.parametrize("name", READABLE)
def test_a_run_of_0_8_is_repeated_from_its_copies(runs, name, tmp_path):
    old = sim.open_run(runs / f"{name}_8924deea")
    assert sim.run(old.path / "scenario.yaml", tmp_path, progress=False).digest == old.digest


@pytest.mark.parametrize("name", ["trace", "trace_extract"])
def test_a_stored_trace_still_repeats_but_not_in_a_copy_of_its_scenario(runs, name):
    folder = runs / f"{name}_8924deea"
    assert sim.open_run(folder).scenario.clients.arrivals.repeat
    (copy := folder / "mine.yaml").write_bytes((folder / "scenario.yaml").read_bytes())
    with pytest.raises(sim.ScenarioErrors, match="repeat: true"):
        sim.load_scenario(copy)


@pytest.mark.integration
def test_a_run_whose_table_is_now_refused_shows_its_tables_and_says_why(runs, tmp_path):
    run = sim.open_run(runs / "delegated_8924deea")
    assert_tables_are_read(run)
    shown = printed("show", run.path)
    assert "cannot be read by this version" in shown
    assert "delegated" in shown
    assert "blocks committed" in shown.lower()
    assert "cannot be read by this version" in run.report(tmp_path / "r.html").read_text("utf-8")
    assert "blocks_committed" in sim.compare(run, runs / "table_8924deea").frame()["metric"]
    with pytest.raises(sim.RunError, match="cannot be read by this version"):
        run.view(tmp_path / "view.html")


@pytest.mark.integration
@pytest.mark.parametrize("name", ["tables", "graphs", "sections", "plain_base", "guessed_base"])
def test_a_study_of_refused_files_keeps_its_points_and_its_tables(results, name, tmp_path):
    (folder,) = (results / name).iterdir()
    run = sim.open_run(folder)
    assert_tables_are_read(run)
    assert run.frame()["point"].to_list() == list(range(len(run.settings)))
    assert run.means(["blocks_committed"]).height == len(run.settings)
    assert "</html>" in run.report(tmp_path / "report.html").read_text("utf-8")


@pytest.mark.parametrize(("pattern", "kind"), [("twin/worst-*", "worst"), ("net/cap*", "capacity")])
def test_a_search_with_refused_files_opens_with_its_answer(results, pattern, kind):
    (folder,) = results.glob(pattern)
    stored = json.loads((folder / "search.json").read_text("utf-8"))
    found = sim.open(folder)
    assert (found.kind, found.card().answer) == (kind, stored["card"]["answer"])
    assert found.frames().keys() == {Path(name).stem for name in stored["digests"]}


def test_an_earlier_scenario_with_nulls_has_the_digest_of_its_manifest_until_it_changes(tmp_path):
    file = tmp_path / "scenario.yaml"
    file.write_bytes(content := b"schema: creto-sim/3\nuntil: null\n")
    manifest = {"scenario": {"digest": "d"}, "scenario_sha256": hashlib.sha256(content).hexdigest()}
    manifest["versions"] = {"creto-sim": "0.8.0"}
    (tmp_path / "manifest.json").write_text(json.dumps(manifest))
    assert digest_as_written(file) == "d"
    file.write_bytes(content + b"seed: 2\n")
    assert digest_as_written(file) != "d"
