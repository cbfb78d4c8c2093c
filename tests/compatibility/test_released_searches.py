"""The folders of searches and experiments that the releases stored open whole."""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path

import pytest

import sim
from tests.compatibility.samples import assert_files_are_read, printed, unpacked

pytestmark = pytest.mark.integration

RUNS_INSIDE = {"fcdf6e9e": 15, "96e2b87a": 13, "c250e0f8": 12, "d34be446": 13, "8924deea": 15}
"""The number of runs in the archive of each release."""
SEARCHES = ("capacity", "curve", "explore", "fit", "fuzz", "plan", "worst", "unfinished")
EXPERIMENTS = ("baselines", "dht", "phase", "published", "recovery", "resilience")
FOLDERS = [(commit, name) for commit in RUNS_INSIDE for name in (*SEARCHES, *EXPERIMENTS)]
FOLDERS += [(commit, name) for commit in ("d34be446", "8924deea") for name in ("flaws", "targets")]
FOLDERS += [
    ("8924deea", name)
    for name in (
        *("dht_attack", "dht_churn", "dht_cost", "dht_hierarchy", "live", "mutants"),
        *("published_causes", "published_quirks", "resilience_simulated"),
    )
]


@pytest.fixture(params=RUNS_INSIDE)
def commit(request):
    """Return the commit of each release that has an archive."""
    return request.param


@pytest.fixture(scope="module")
def shared_copy(tmp_path_factory):
    return cache(lambda commit: unpacked(f"searches_{commit}", tmp_path_factory.mktemp(commit)))


@pytest.fixture
def answers(commit, shared_copy, monkeypatch):
    """Change into the folder of an archive, and return what the release printed."""
    monkeypatch.chdir(shared_copy(commit))
    return json.loads(Path("answers.json").read_text("utf-8"))


@pytest.fixture
def own_copy(answers, commit, tmp_path, monkeypatch):
    """Change into a copy of the archive that the test may write to."""
    monkeypatch.chdir(unpacked(f"searches_{commit}", tmp_path))


@pytest.mark.parametrize(("commit", "name"), FOLDERS)
def test_a_folder_opens_with_the_values_and_frames_that_were_printed(answers, name, tmp_path):
    then = answers[name]
    found = sim.open(then["path"])
    now = json.loads(found.to_json())
    assert now["kind"] == then["kind"]
    assert now["exit_code"] == then["exit_code"]
    assert then["values"].items() <= now["values"].items()
    for frame, rows in then["frames"].items():
        for row, row_now in zip(rows, now["frames"][frame], strict=True):
            # Some columns are recomputed, and `sum` rounds differently from Python 3.12 on.
            close = {k: pytest.approx(v, rel=1e-12) for k, v in row.items() if isinstance(v, float)}
            assert {key: row_now[key] for key in row} == row | close, frame
    title = found.card().title
    assert " ".join(title.split()) in printed("show", then["path"])
    assert "</html>" in found.report(tmp_path / "report.html").read_text("utf-8")


def test_the_runs_inside_the_searches_open(answers, commit):
    manifests = sorted(Path("results").glob("**/2*/manifest.json"))
    assert len(manifests) == RUNS_INSIDE[commit]
    for manifest in manifests:
        assert_files_are_read(sim.open_run(manifest.parent))


def test_an_unfinished_search_is_completed_from_its_request(answers, own_copy):
    found = sim.resume(answers["unfinished"]["path"], budget="5 min", workers=0, progress=False)
    assert found.exit_code == 0
    assert found.frame().height >= 3


@pytest.mark.parametrize("commit", ["d34be446"])
def test_an_explore_search_with_a_removed_strategy_opens_but_does_not_go_on(answers, own_copy):
    path = Path(answers["explore"]["path"])
    stored = json.loads((path / "search.json").read_text("utf-8"))
    assert "exhaustive" in stored["request"]["arguments"]["strategies"]
    assert sim.resume(path, budget="1 s", trust=True, progress=False).exit_code == 1
    (path / "search.json").write_text(json.dumps(stored | {"can_go_on": True}), "utf-8")
    with pytest.raises(ValueError, match='"exhaustive", which was removed: start a new search'):
        sim.resume(path, budget="1 s", trust=True, progress=False)


@pytest.mark.replay
@pytest.mark.parametrize(
    ("pattern", "verdict"),
    [("net/worst-*/attack.yaml", "met"), ("explore/*_conflict.yaml", "violated")],
)
def test_the_scenario_of_a_finding_runs(answers, pattern, verdict, tmp_path):
    (file,) = Path("results").glob(pattern)
    assert sim.run(sim.load_scenario(file, trust=True), tmp_path, progress=False).verdict == verdict


@pytest.mark.parametrize("commit", ["fcdf6e9e", "96e2b87a", "c250e0f8", "d34be446"])
def test_a_found_scenario_keeps_its_defaults_in_the_folder_of_its_search(own_copy):
    for name in ("attack.yaml", "fitted.yaml", "best.yaml"):
        (file,) = Path("results").glob(f"*/*/{name}")
        assert sim.load_scenario(file, run_code=False).validators.fsync_ns == 0
        # The first three releases stored no `search.json`, and a `scenario.yaml` only for a plan.
        for later in ("search.json", "scenario.yaml")[: 1 if name == "best.yaml" else 2]:
            file.with_name(later).unlink()
            assert sim.load_scenario(file, run_code=False).validators.fsync_ns == 0
        copy = file.with_name("mine.yaml")
        copy.write_bytes(file.read_bytes())
        assert sim.load_scenario(copy, run_code=False).validators.fsync_ns > 0


def test_a_counterexample_keeps_the_defaults_of_its_release(answers, commit):
    (file,) = Path("results").glob("explore/*_conflict.yaml")
    lanes = sim.load_scenario(file, run_code=False).network.lanes
    assert lanes == ("shared" if commit == "8924deea" else "isolated")


@pytest.mark.parametrize("commit", ["8924deea"])
def test_an_unfinished_result_of_a_removed_command_opens_but_does_not_go_on(answers, own_copy):
    file = Path(answers["phase"]["path"], "search.json")
    file.write_text(json.dumps(json.loads(file.read_bytes()) | {"state": "unfinished"}), "utf-8")
    assert sim.open(file.parent).frame().height
    with pytest.raises(sim.RunError, match="`phase` was removed"):
        sim.resume(file.parent, trust=True, progress=False)
