"""Reports open with the answer, for a run, a study and a capacity search."""

import html
import re

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.story.answer import answer
from sim.cli.main import app
from tests.support.paths import EARLIER_RESULTS

pytestmark = pytest.mark.integration

CAPACITY = EARLIER_RESULTS / "capacity"
NETWORK = {"title": "Four <b>validators</b>", "duration": "6 s", "validators": {"count": 4}}


def cli(*words):
    told = CliRunner().invoke(app, list(map(str, words)))
    assert told.exit_code == 0, told.output
    return " ".join(told.output.split())


def opening(page):
    """Return the answer, whose third sentence stands below the picture in the report of a run."""
    parts = re.findall(r'class="answer">(.*?)</p>', page.read_text("utf-8"))
    return html.unescape(" ".join(parts))


@pytest.fixture(scope="module")
def study(tmp_path_factory):
    """A calm point, and then one at which two of four validators fall silent."""
    silent = sim.load_scenario(NETWORK).with_attack("silent", nodes={"count": 2}, start="1 s")
    axes = {"adversaries.0.start": ["5.9 s", "1 s"], "adversaries.0.nodes.count": [1, 2]}
    return sim.sweep(silent, axes, design="zip", workers=0, out=tmp_path_factory.mktemp("study"))


def test_a_calm_run_says_what_it_committed_and_what_was_busiest(tmp_path):
    run = sim.run(sim.load_scenario(NETWORK).set({"duration": "1 s"}), tmp_path)
    why, happened, limit = answer(run)
    blocks = run.results[0].metrics["blocks_committed"]
    assert happened == f"The chain committed {blocks} blocks in 1 s."
    assert why == "The run met all checks."
    assert limit.startswith("No resource is saturated; the busiest is the ")
    assert happened in cli("show", run.path)


@pytest.mark.slow
def test_a_study_answers_with_the_point_that_failed_and_shows_it(study, tmp_path):
    tally, failed, cause = answer(study)
    assert tally.startswith("Of 2 runs at 2 points, 1 ")
    assert tally.endswith("and 1 missed a check.")
    assert failed.startswith("At point 1 (start 1 s, count 2), the run missed a check: ")
    assert "at most 6 s” (the chain has halted). The chain halted after its last" in failed
    assert cause.startswith("The halt occurred because 2 validators with 50 % of the voting weight")
    cli("report", study.path, "--figures", tmp_path)
    page = study.path / "report.html"
    assert opening(page) == f"{tally} {failed} {cause}"
    text = page.read_text("utf-8")
    assert "show replicate 0 of point 1" in text
    assert "<b>validators" not in text
    assert "longest_commit_gap at most" not in text.partition("<h2>Reproducibility")[0]
    assert {file.suffix for file in tmp_path.glob("latency.*")} == {".svg", ".png", ".pdf", ".csv"}


def test_a_replicate_is_named_with_its_punishments_and_an_untitled_study_by_its_name(tmp_path):
    net = sim.load_scenario({"name": "cheat", "duration": "2 s", "validators": {"count": 4}})
    cheat = net.with_attack("double_vote", nodes={"ids": [3]})
    axes = {"consensus.min_block_interval": ["50 ms", "60 ms"]}
    study = sim.sweep(cheat, axes, replicates=2, workers=0, out=tmp_path)
    shown = answer(study)[1]
    assert shown.startswith("In replicate 0 of point 0 (")
    assert "“double vote”. 1 validator was slashed or jailed." in shown
    assert study.card().title == net.card().title == "cheat"


def test_a_gap_that_is_still_open_at_the_end_does_not_meet_its_bound(tmp_path):
    outage = {"at": "1 s", "until": "6 s", "nodes": {"ids": [0, 1]}}
    bound = {"expect": [{"metric": "longest_commit_gap", "at_most": "6 s"}], "further_runs": False}
    run = sim.run(sim.load_scenario(NETWORK, bound).with_fault("crash", **outage), tmp_path)
    assert run.results[0].metrics["stalled_since_ns"] is not None
    (line,) = (each for each in run.verdict.lines if "longest_commit_gap" in each.expectation)
    assert (line.outcome, line.found.endswith("when the run ended")) == ("not tested", True)


@pytest.mark.slow
def test_a_capacity_search_is_shown_and_reported(tmp_path):
    found = sim.open_capacity(CAPACITY)
    limit, failure, cause = found.answer()
    assert f"{found.headroom * 100:.0f} % headroom" in limit
    assert ", the network fails because of a growing backlog." in failure
    assert cause.startswith(f"The bottleneck is the {found.bottleneck.resource}")
    assert limit in cli("show", CAPACITY)
    cli("report", CAPACITY, "--out", tmp_path / "page.html", "--figures", tmp_path)
    assert opening(tmp_path / "page.html") == f"{limit} {failure} {cause}".replace("`", "")
    assert pl.read_csv(tmp_path / "capacity.csv").height == len(found.trials)


def test_an_interrupted_capacity_search_reports_its_bracket(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    network = {"duration": "4 s", "validators": {"count": 4, "placement": ["aws:us-east-1"]}}
    network |= {"clients": {"rate": "2 /s"}, "consensus": {"min_block_interval": "200 ms"}}
    lines = []

    def interrupt(line):
        lines.append(line)
        if any(each.startswith("best so far") for each in lines[:-1]):
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        sim.capacity(network, workers=0, progress=interrupt)
    (folder,) = (file.parent for file in tmp_path.glob("results/*/*/search.json"))
    page = sim.open(folder).report().read_text("utf-8")
    assert f">{lines[-2].removeprefix('best so far: ')}<" in page
    assert f"<code>creto-sim resume {folder.relative_to(tmp_path)}</code>" in page
    assert "`" not in page.partition("<details>")[0]


def test_ample_headroom_is_a_factor(monkeypatch):
    found = sim.open_capacity(CAPACITY)
    monkeypatch.setattr(type(found), "headroom", 233.0)
    assert "a factor of 234 relative to" in dict(found.card().lines)["headroom"]
    assert " %" not in found.answer()[0]
