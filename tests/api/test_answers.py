"""The four rules that hold for every command and every answer."""

import inspect
import io
import json
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import polars as pl
import pytest
import typer
from matplotlib.figure import Figure
from typer.testing import CliRunner

import sim
from sim.answers.stored import read_search
from sim.cli.main import GROUPS, app

COMMANDS = typer.main.get_command(app).commands
FILES = {
    "lab.yaml": "duration: 2 s\nvalidators: {count: 4}\n"
    "consensus: {min_block_interval: 100 ms}\nclients: {rate: 200 /s, costs: {verify: 2 ms}}\n",
    "gateways.yaml": "duration: 4 s\nvalidators: {count: 4, placement: [aws:us-gov-west-1]}\n"
    "consensus: {min_block_interval: 500 ms}\n"
    "agents: {count: 80, workload: {messages: {arrivals: {kind: poisson, rate: 1 /s}}},\n"
    "  ingress: {servers: 1, service: 20 ms}}\n"
    "expect: [{metric: delivery_latency_p99, at_most: 250 ms}]\n",
    "standby.yaml": "validators: {count: 4, placement: [aws:us-gov-west-1, aws:us-gov-east-1]}\n"
    "consensus: {min_block_interval: 500 ms}\nclouds: {recovery: {standby: warm}}\n",
}
CASES = {
    "run": "run lab.yaml",
    "capacity": "capacity gateways.yaml --precision 100 --workers 0",
    "curve": "curve lab.yaml --points 3 --replicates 1 --workers 0",
    "plan": "plan gateways.yaml --survive none --keep-validators --replicates 1 --workers 0",
    "worst": "worst lab.yaml --goal fork --trials 1 --seeds 1 --small 4 --stake 60% "
    "--rules 1 --workers 0",
    "fuzz": "fuzz --protocol pbft --runs 2 --workers 0",
    "explore": "explore pbft --faults 1 --views 1 --budget 1s --workers 0",
    "recovery": "recovery standby.yaml --draws 10 --workers 0",
    "resilience": "resilience lab.yaml --no-simulate",
}
"""A small case of each command that stores an answer."""
RUN = "results/gateways/latest"
UNSTORED = {
    "verify": f"verify {RUN}",
    "replay": f"replay {RUN} --from 1s --to 2s",
    "timeline": f"timeline {RUN}",
    "compare": f"compare {RUN} {RUN} --whole",
    "cost": f"cost {RUN} --whole",
    "evidence": f"evidence {RUN}",
    "metrics": f"metrics {RUN}",
    "export": "export --out plans",
    "calibrate": "calibrate --samples 20",
}
"""A small case of each command whose answer has no folder of its own."""
LONG = {"live", "shrink", "targets"}
"""These have an answer too, which their own tests check."""
WITHOUT_AN_ANSWER = {*GROUPS["Scenarios"], "show", "report", "view", "resume", "compile"}
FUNCTIONS = {"live": "run_live", "export": "export_plans", "metrics": "export_metrics"}
SEARCHES = [name for name in GROUPS["Search"] if name != "shrink"]


def invoke(*words):
    return CliRunner().invoke(app, [str(word) for word in words], catch_exceptions=False)


def flags(name):
    return {flag for each in COMMANDS[name].params for flag in each.opts}


@pytest.fixture
def place(tmp_path, monkeypatch):
    (tmp_path / "here").mkdir()
    monkeypatch.chdir(tmp_path / "here")
    for name, text in FILES.items():
        Path(name).write_text(text)
    return tmp_path


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_an_answer_is_printed_stored_opened_reported_and_resumed(name, place, monkeypatch):
    ran = invoke(*CASES[name].split(), "--json")
    printed = json.loads(ran.stdout)
    assert (printed["format"], printed["kind"]) == ("creto-sim-answer/1", name)
    assert printed["exit_code"] == ran.exit_code
    # The folder needs nothing outside itself.
    folder = shutil.copytree(printed["path"], place / "moved")
    monkeypatch.chdir(place)
    shutil.rmtree("here")
    found = sim.open(folder)
    assert isinstance(found, sim.Answer)
    assert (found.kind, found.exit_code) == (name, ran.exit_code)
    again = json.loads(invoke("show", folder, "--json", "--whole").stdout)
    assert (again["values"], again["frames"]) == (printed["values"], printed["frames"])
    rows = next(iter(printed["frames"].values()))
    assert pl.read_csv(io.StringIO(invoke("show", folder, "--csv").stdout)).height == len(rows)
    assert isinstance(found.plot(), Figure)
    assert found.card().title == printed["card"]["title"]
    assert invoke("show", folder, "--csv", "--table", "none_such").exit_code == 2
    shown = invoke("show", folder)
    assert (shown.exit_code, bool(shown.stdout)) == (0, True)
    assert invoke("report", folder).exit_code == 0
    assert "<h1" in (folder / "report.html").read_text()
    assert sim.resume(folder, progress=False).exit_code == ran.exit_code


@pytest.mark.slow
@pytest.mark.parametrize("name", UNSTORED)
def test_an_answer_without_a_folder_has_all_its_parts(name, place, monkeypatch):
    answers, to_json = [], sim.Answer.to_json
    monkeypatch.setattr(sim.Answer, "to_json", lambda self: answers.append(self) or to_json(self))
    invoke("run", "gateways.yaml", "--set", "compliance={}" if name == "evidence" else "seed=1")
    ran = invoke(*UNSTORED[name].split(), "--json")
    printed, (found,) = json.loads(ran.stdout), answers
    assert (printed["kind"], printed["exit_code"]) == (name, ran.exit_code)
    assert list(printed["frames"]) == list(found.frames()) != []
    assert isinstance(found.plot(), Figure)
    assert "<h1" in found.report("page.html").read_text()


@pytest.mark.parametrize("name", sorted(COMMANDS.keys() - WITHOUT_AN_ANSWER))
def test_every_command_that_computes_is_a_function_and_prints_data(name):
    assert name in {*CASES, *UNSTORED, *LONG}
    assert {"--csv", "--json"} <= flags(name)
    assert FUNCTIONS.get(name, name) in sim.__all__


@pytest.mark.parametrize("name", SEARCHES)
def test_every_search_takes_the_same_options(name):
    assert {"--workers", "--scheduler", "--budget", "--seed", "--out"} <= flags(name)
    assert {"workers", "budget", "progress"} <= {*inspect.signature(getattr(sim, name)).parameters}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["capacity", "curve", "plan", "worst"])
def test_a_spent_budget_claims_nothing_and_resuming_gives_the_whole_answer(name, place):
    cut = invoke(*CASES[name].split(), "--budget", "1 us", "--json")
    printed = json.loads(cut.stdout)
    assert cut.exit_code == 3
    assert not any(value for key, value in printed["values"].items() if key != "goal")
    assert "0 s of CPU time" in dict(printed["card"]["warnings"])["unfinished"]
    assert "Found no way" not in json.dumps(printed["card"])
    assert "unfinished" in invoke("show", printed["path"]).stdout
    whole = json.loads(invoke(*CASES[name].split(), "--out", "other", "--json").stdout)
    for file in FILES:
        Path(file).unlink()
    lines = []
    pool = sim.WorkerPool(count=0)
    resumed = sim.resume(printed["path"], budget="1 h", workers=pool, progress=lines.append)
    assert lines
    assert all(isinstance(line, str) for line in lines)
    assert resumed.path == Path(printed["path"]).resolve()
    assert json.loads(resumed.to_json())["frames"] == whole["frames"]
    assert read_search(resumed.path)["state"] == "complete"


@pytest.mark.slow
def test_a_campaign_that_is_cut_short_says_how_many_scenarios_were_asked_for(place):
    card = sim.fuzz(runs=100_000, budget="1 ms", workers=0, progress=False).card()
    assert re.fullmatch(r"fuzz, only [01] of 100,000 scenarios with seed 1", card.title)


@pytest.mark.integration
def test_an_experiment_that_is_cut_short_leaves_no_frame_of_an_earlier_request(place):
    options = {"out": "shared", "workers": 0, "progress": False}
    assert (sim.recovery("standby.yaml", draws=10, **options).path / "recovery.parquet").exists()
    other = sim.load_scenario("standby.yaml", seed=2)
    cut = sim.recovery(other, draws=20, budget="1 us", **options)
    assert read_search(cut.path)["state"] == "unfinished"
    assert pl.read_parquet("shared/recovery.parquet").equals(cut.frame())


@pytest.mark.slow
def test_paused_runs_count_in_the_cpu_time_of_a_search(place):
    long = sim.load_scenario("lab.yaml").set({"duration": "1 h"})
    cut = sim.resilience(long, largest=1, budget="1 s", workers=0, progress=False)
    assert read_search(cut.path)["cpu_s"] > 0


@pytest.mark.slow
def test_the_folder_of_resilience_is_still_shown_as_a_study(place):
    words = "resilience lab.yaml --by validator --largest 1 --workers 0 --json"
    folder = json.loads(invoke(*words.split()).stdout)["path"]
    rows = json.loads(invoke("show", folder, "--json").stdout)
    # Without one of four validators, the adaptive quorum is on its way to a halt.
    assert [row["verdict"] for row in rows] == ["met", "not tested"]
    assert sim.open(folder).card().title in invoke("show", folder).stdout
    shares = json.loads(invoke("show", folder, "--json", "--table", "resilience").stdout)
    assert len(shares) == sim.open(folder).frame().height


@pytest.mark.slow
def test_a_killed_search_resumes_without_repeating_its_runs(place):
    words = [sys.executable, "-m", "sim", *CASES["curve"].split(), "--points", "8"]
    with subprocess.Popen(words, stdout=subprocess.DEVNULL) as search:
        while not any(Path("results").glob("*/*.jsonl")) and search.poll() is None:
            time.sleep(0.01)
        time.sleep(0.02)
        search.kill()
    assert search.returncode == -signal.SIGKILL
    (folder,), (journal,) = (list(Path("results").glob(f"lab/curve-*{e}")) for e in ("/", ".jsonl"))
    assert "no result yet" in invoke("show", folder).stdout
    assert invoke("resume", folder, "--workers", "0").exit_code == 0
    keys = [json.loads(line)[0] for line in journal.read_text().split("\n") if line]
    # One more run confirms the bottleneck.
    assert len(keys) == len(set(keys)) == sim.open(folder).frame().height + 1


@pytest.mark.integration
def test_resuming_asks_about_code_and_refuses_a_changed_file(place, monkeypatch, caplog):
    Path("own.py").write_text(
        "from sim.protocol.baselines.pbft import Pbft\n\n\nclass Own(Pbft):\n    pass\n"
    )
    words = (*CASES["curve"].split(), "--set", "protocol.kind=own.py:Own", "--budget", "1 us")
    folder = Path(json.loads(invoke(*words, "--json").stdout)["path"])
    Path("own.py").unlink()
    refused = invoke("resume", folder, "--no-code")
    assert (refused.exit_code, "own.py" in refused.stderr) == (2, True)
    copy = shutil.copytree(folder, place / "copy")
    with (copy / "scenario.yaml").open("a") as file:
        file.write("# changed\n")
    assert "has changed since the search used it" in invoke("resume", copy).stderr
    monkeypatch.setattr("sim.settings.user_code.origins.is_signed", lambda *_: False)
    resumed = invoke("resume", folder, "--budget", "1 h", "--workers", "0", "--trust")
    assert resumed.exit_code == 0
    assert "(not signed by you): about to execute" in resumed.stderr + caplog.text


@pytest.mark.integration
@pytest.mark.parametrize("text", ["{", "[]", '{"format": "creto-sim-search/1", "kind": 1}'])
def test_a_damaged_folder_is_named(text, tmp_path):
    (tmp_path / "search.json").write_text(text)
    for command in ("show", "report", "resume"):
        failed = invoke(command, tmp_path)
        assert (failed.exit_code, "search.json: this file is corrupt" in failed.stderr) == (2, True)


def test_importing_all_names_leaves_the_built_in_open():
    names = {}
    exec("from sim import *", names)
    assert "open" not in names
    assert names["resume"] is sim.resume
