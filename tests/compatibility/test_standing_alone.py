"""A stored result opens from its values and extracts, without today's rules and file readers."""

import json
import shutil
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path

import polars as pl
import pytest

import sim
from sim.scenario.rules import rulebook
from tests.compatibility.samples import STORED, contents, printed, unpacked
from tests.compatibility.without_readers import block_readers, opened

pytestmark = pytest.mark.integration

HERE = Path(__file__).parent
ARCHIVES = sorted(file.name.removesuffix(".tar.xz") for file in HERE.glob("*.tar.xz"))
ONLY_TABLES = "Only this result's verdict, metrics and tables are available"


@pytest.fixture
def without_readers():
    """Return a function that opens a folder in a process without the readers."""
    with ProcessPoolExecutor(1, get_context("spawn"), block_readers) as pool:
        yield lambda folder: pool.submit(opened, folder).result()


def results_in(folder):
    """Return the folders of the outermost runs and searches."""
    names = ("manifest.json", "search.json", "answer.json", "plan.json")
    found = {file.parent for name in names for file in folder.rglob(name)}
    return sorted(each for each in found if found.isdisjoint(each.parents))


def has_table_without_extract(folder):
    return any(
        b"creto-sim-extract/1" not in file.read_bytes() for file in folder.glob("own/inputs/*")
    )


@pytest.mark.parametrize("name", [*ARCHIVES, "stored", "notebook_data"])
def test_every_sample_opens_with_every_row(name, without_readers, tmp_path):
    folders = {"stored": STORED, "notebook_data": HERE / "notebook_data"}
    results = results_in(folders.get(name) or unpacked(name, tmp_path))
    assert len(results) >= 6
    for folder in results:
        before = contents(folder)
        found = without_readers(folder)
        assert before.items() <= contents(folder).items(), folder
        files = [*folder.glob("*.parquet"), *folder.glob("**/replicate=*/*.parquet")]
        if (folder / "manifest.json").exists() and not (folder / "search.json").exists():
            for table in {file.stem for file in files}:
                parts = (pl.read_parquet(file).height for file in files if file.stem == table)
                assert found["rows"][table] == sum(parts), (folder, table)
        else:
            frames = sim.open(folder).frames()
            for frame in frames.keys() & found["rows"].keys():
                assert found["rows"][frame] == frames[frame].height, (folder, frame)
            assert found["rows"].keys() == frames.keys() or has_table_without_extract(folder)
        assert ONLY_TABLES not in found["shown"] or has_table_without_extract(folder), folder


FILES = {
    "v.csv": "name,stake,region\na,4e5,ash\nb,3e5,ash\nc,2e5,box\nd,2e5,fig\n",
    "rtt.csv": "from,to,rtt (ms)\nash,box,20\nash,fig,40\nbox,fig,30\n",
    "peers.csv": "from,to\na,b\nb,c\nc,d\nd,a\n",
    "load.csv": "time (s),tps\n0,100\n1,300\n2,200\n",
    "types.csv": "name,vcpus\naws:small,4\n",
    "incidents.csv": "node,start,end\n3,2025-03-03 08:00:00,2025-03-03 08:00:01\n",
}
WITH_FILES = {
    "duration": "2 s",
    "network": {"delays": {"kind": "table", "file": "rtt.csv"}},
    "validators": {
        "file": "v.csv",
        "keep_labels": ["name", "region"],
        "machine_types": {"file": "types.csv"},
    },
    "consensus": {
        "min_block_interval": "200 ms",
        "dissemination": {"kind": "mesh", "graph": {"file": "peers.csv"}},
    },
    "clients": {"arrivals": {"kind": "table", "file": "load.csv"}},
    "faults": [{"kind": "incidents", "file": "incidents.csv"}],
}


@pytest.fixture(scope="module")
def new_run(tmp_path_factory):
    folder = tmp_path_factory.mktemp("whole")
    for name, text in FILES.items():
        (folder / name).write_text(text)
    (folder / "s.yaml").write_text(json.dumps(WITH_FILES))
    return sim.run(folder / "s.yaml", folder / "results", progress=False)


def test_a_new_run_keeps_whole_tables_and_opens_from_their_extracts(new_run, without_readers):
    kept = {
        file.name.partition("-")[2]: file.read_text() for file in new_run.path.glob("own/in*/*")
    }
    assert kept == FILES
    expected = opened(new_run.path)
    assert without_readers(new_run.path) == expected
    assert ONLY_TABLES not in expected["shown"]


def test_a_run_is_repeated_from_its_extracts_and_keeps_the_same_files(new_run, tmp_path):
    again = sim.run(sim.open_run(new_run.path).scenario, tmp_path, progress=False)
    assert again.digest == new_run.digest
    digests = [{n: e["sha256"] for n, e in run.manifest["own"].items()} for run in (again, new_run)]
    assert digests[0] == digests[1]


def test_a_whole_table_can_be_read_again_with_other_keys(new_run):
    changed = sim.open_run(new_run.path).scenario.set({"clients.arrivals.where": {"tps": "> 150"}})
    assert changed.clients.profile().rates_nhz[0] == 300 * 10**9


def test_a_rule_that_is_new_since_a_run_does_not_keep_it_from_opening(monkeypatch, tmp_path):
    run = shutil.copytree(STORED / "smoke_c250e0f8", tmp_path / "run")
    sim.load_scenario(run / "scenario.yaml")
    monkeypatch.setattr(
        "sim.scenario.rules.applied.RULES", [*rulebook.RULES, lambda _: [((), "no")]]
    )
    with pytest.raises(sim.ScenarioErrors, match="no"):
        sim.load_scenario(run / "scenario.yaml")
    assert "the chain committed" in printed("show", run).lower()
