"""Waivers and relaxed levels stand beside a verdict, and a miss prints the line that accepts it."""

import re
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

import sim
from sim.analysis.story.terms import acceptance
from sim.cli.main import app
from sim.export.report.page import render
from tests.engine.judging.networks import clients, crash, partition, small

pytestmark = pytest.mark.integration

PAUSE = clients(100) | partition(1, 3) | {"request_deadline": "1 s", "network.connections": None}


def printed(*words):
    done = CliRunner().invoke(app, list(map(str, words)), env={"COLUMNS": "200"})
    return done.exit_code, done.output


def ran(changes, folder):
    (file := folder / "case.yaml").write_text(small(changes).to_yaml(), "utf-8")
    return printed("run", file, "--no-causes", "--out", folder)


def header_of(page):
    return page.partition("<header>")[2].partition("</header>")[0]


@pytest.mark.parametrize(
    "changes",
    [
        PAUSE,
        PAUSE | {"service_level": {"transactions": "95 %"}, "waive": ["limits"]},
        clients(1) | {"duration": "9 s"},
        clients(530) | {"duration": "3 s"},
        clients(1500),
        clients(450) | partition(2, 8),
        clients(100) | crash([0, 1], 8),
        clients(100) | crash([0], 3) | {"validators.count": 7},
    ],
    ids=["pause", "relaxed", "few", "busy", "overload", "drain", "halt", "lost gateway"],
)
def test_the_printed_line_accepts_the_result(changes, tmp_path):
    """A miss may leave other checks open. The line then says so, and another one may follow."""
    run = sim.run(small(changes), tmp_path, progress=False)
    assert run.verdict != "met"
    for _ in range(3):
        line = acceptance(run)
        changes = changes | yaml.safe_load("\n".join(re.findall(r"`(.*?)`", line)))
        run = sim.run(small(changes), tmp_path, progress=False)
        if run.verdict == "met" or "other checks are still open" not in line:
            break
    assert (run.verdict, acceptance(run)) == ("met", "")


def test_the_line_is_printed_by_run_and_show(tmp_path):
    code, said = ran(PAUSE, tmp_path)
    line = re.search(r"to accept this result, state `service_level: {transactions: \d+ %}`", said)
    assert code == 1
    assert line[0] in printed("show", tmp_path / "scenario" / "latest")[1]


def test_no_line_is_offered_for_a_missed_expectation(tmp_path):
    expect = [{"metric": "blocks_committed", "at_least": 99}]
    run = sim.run(small(clients(475) | {"duration": "2 s", "expect": expect}), tmp_path)
    assert (run.verdict, acceptance(run)) == ("missed", "")


def test_concessions_stand_beside_the_verdict_wherever_it_is_shown(tmp_path):
    conceded = {"service_level": {"transactions": "60 %"}, "waive": ["load"]}
    code, said = ran(PAUSE | conceded, tmp_path)
    terms = "waiving load; relaxing service.transactions to 60 %"
    assert (code, said.splitlines()[-1]) == (0, f"verdict: met, {terms}")
    assert "waived: load: " in said
    run = sim.open(tmp_path / "scenario" / "latest")
    assert printed("show", run.path)[1].splitlines()[0].endswith(f"met, {terms}")
    assert repr(run).splitlines()[0].endswith(f"met, {terms}")
    assert terms in run.card().html()
    assert terms in header_of(render(run))
    assert terms in header_of(Path(run.view()).read_text("utf-8"))


def test_a_stricter_level_is_no_concession_and_the_checks_are_named(tmp_path):
    code, said = ran(clients(200) | {"service_level": {"transactions": "99.5 %"}}, tmp_path)
    assert (code, said.splitlines()[-1]) == (0, "verdict: met")
    assert "met: safety held, chain, limits, load, service.transactions" in said.splitlines()
    assert "further_runs" not in said


def test_further_runs_are_reported_with_their_cost(tmp_path):
    _, said = ran(clients(475) | {"duration": "2 s"}, tmp_path)
    cost = r"simulated 8 s and took [\d.]+ s of CPU; `further_runs: false` turns them off"
    assert re.search(cost, said)
    assert re.search(cost, printed("show", tmp_path / "scenario" / "latest")[1])


def test_all_mistakes_in_the_terms_are_named_with_their_places(tmp_path):
    (file := tmp_path / "case.yaml").write_text(
        "validators: {count: 4}\n"
        "waive: [laod, service.mesages, safety]\n"
        "service_level: {transaction: 90 %, lookups: 101 %}\n",
        "utf-8",
    )
    code, said = printed("run", file, "--out", tmp_path)
    assert code == 2
    assert re.findall(r"case\.yaml:(\d+:\d+)", said) == ["2:9", "2:15", "2:32", "3:17", "3:45"]
    for meant in ("load", "service.messages", "transactions"):
        assert f"did you mean `{meant}`" in said
