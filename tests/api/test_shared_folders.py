"""No request deletes or overwrites the results of another."""

import json
import shutil
from pathlib import Path

import polars as pl
import pytest

import sim
from sim.answers.edits import write_editable
from sim.record.folder.naming import write_new_file
from tests.api.test_answers import CASES, FILES, UNSTORED, invoke

QUIET = {"workers": 0, "progress": False}
SECOND_REQUESTS = (
    "run lab.yaml --seed 2",
    *(f"{CASES[name]} --seed 2" for name in ("fuzz", "curve")),
    "recovery standby.yaml --draws 20 --workers 0",
    "resilience lab.yaml --no-simulate --largest 1",
    "resilience lab.yaml --largest 4 --workers 0",
    "resilience lab.yaml --largest 5 --workers 0",
    "targets gateways.yaml --workers 0",
    "targets lab.yaml --workers 0",
)


@pytest.fixture(autouse=True)
def _empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def _no_figures_or_trials(monkeypatch):
    monkeypatch.setattr("sim.study.survival.budget.MESSAGES", 0)
    monkeypatch.setattr("sim.plots.style.save_figure", lambda *_, **__: [])


def recovery(draws=10, **options):
    Path("standby.yaml").write_text(FILES["standby.yaml"])
    return sim.recovery("standby.yaml", draws=draws, **QUIET, **options)


def contents(folder):
    return {file: file.read_bytes() for file in Path(folder).rglob("*") if file.is_file()}


@pytest.mark.slow
def test_every_command_leaves_all_earlier_results_intact():
    for name, text in FILES.items():
        Path(name).write_text(text)
    kept = {}
    for command in (*CASES.values(), *SECOND_REQUESTS, "run gateways.yaml --set compliance={}"):
        ran = invoke(*command.split(), "--out", "results", "--json")
        own = contents(json.loads(ran.stdout)["path"])
        assert own, command
        assert not own.keys() & kept.keys(), command
        kept |= own
    run = "results/gateways/latest"
    for command in (*UNSTORED.values(), f"report {run}", f"view {run}"):
        assert invoke(*command.split()).exit_code in (0, 1, 3), command
    now = contents(Path("results").absolute()) | contents("results")
    assert [file for file, content in kept.items() if now.get(file) != content] == []


@pytest.mark.integration
@pytest.mark.usefixtures("_no_figures_or_trials")
def test_each_request_has_a_folder_and_the_newest_is_at_the_released_path():
    first = recovery()
    before = contents(first.path)
    assert pl.read_parquet("results/recovery/recovery.parquet").equals(first.frame())
    second = recovery(draws=20)
    assert not second.frame().equals(first.frame())
    assert pl.read_parquet("results/recovery/recovery.parquet").equals(second.frame())
    assert contents(first.path) == before
    assert sim.open("results/recovery").path == second.path
    assert not Path("results/recovery/earlier").exists()
    shutil.copy(first.path / "recovery.parquet", second.path)
    with pytest.raises(sim.RunError, match=r"recovery\.parquet: this file is corrupt"):
        sim.open(second.path)


@pytest.mark.integration
@pytest.mark.usefixtures("_no_figures_or_trials")
@pytest.mark.parametrize("has_request", [True, False])
def test_an_answer_of_an_earlier_release_is_saved_before_it_is_replaced(has_request):
    old = recovery(out="old")
    shutil.copytree(
        old.path, "results/recovery"
    )  # Releases stored the answer in that folder itself.
    if not has_request:
        Path("results/recovery/search.json").unlink()
    recovery(draws=20)
    assert sim.open("results/recovery/earlier").frame().equals(old.frame())


@pytest.mark.integration
@pytest.mark.usefixtures("_no_figures_or_trials")
def test_resuming_the_parent_folder_finishes_the_newest_request():
    cut = recovery(budget="0 s")
    whole = sim.resume("results/recovery", budget="1 h", **QUIET)
    assert whole.path == cut.path
    assert pl.read_parquet("results/recovery/recovery.parquet").equals(whole.frame())
    assert not Path("results/recovery/so_far.parquet").exists()


def test_a_finding_never_replaces_another():
    files = [write_new_file(Path("found.yaml"), text) for text in ("a", "b", "a", "b")]
    assert [file.name for file in files] == 2 * ["found.yaml", "found_2.yaml"]


def texts(folder="."):
    return {file.name: file.read_text() for file in Path(folder).glob("*.yaml")}


def test_a_file_of_an_answer_is_replaced_or_removed_only_as_it_was_written():
    file = Path("best.yaml")
    write_editable(file, "first")
    write_editable(file, "second")
    assert texts() == {"best.yaml": "second"}
    for edit, answer in (("mine", "second"), ("mine too", None)):
        file.write_text(edit)
        write_editable(file, answer)
    assert texts() == {"best-edited.yaml": "mine", "best-edited-2.yaml": "mine too"}


def test_a_file_of_an_earlier_release_is_kept_if_it_differs():
    for name in ("same.yaml", "other.yaml"):
        Path(name).write_text(name)
        write_editable(Path(name), "same.yaml")
    assert texts().keys() == {"same.yaml", "other.yaml", "other-edited.yaml"}


@pytest.mark.integration
def test_repeating_a_search_keeps_the_edits_in_its_folder(caplog):
    Path("quiet.py").write_text(
        "from sim.protocol.invariant import Invariant\n"
        "class Quiet(Invariant):\n    def committed(self, node, now_ns, block): pass\n"
    )
    tiny = {"validators": {"count": 4}, "monitors": [{"kind": "quiet.py:Quiet"}]}
    folder = sim.worst(tiny, budget="1 us", **QUIET).path
    edited = ["attack.yaml", "own/quiet.py", "rules-1.yaml"]
    for name in edited:
        (folder / name).write_text(f"# {name}")
    for _ in range(2):
        assert sim.worst(tiny, budget="1 us", **QUIET).path == folder
    kept = sorted(folder.rglob("*edited*"))
    assert [file.read_text() for file in kept] == [f"# {name}" for name in edited]
    assert "kept as attack-edited.yaml" in caplog.text
