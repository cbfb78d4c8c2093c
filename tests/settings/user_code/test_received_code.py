"""The code in somebody else's result runs only if the user trusts it."""

import json
import shutil
import signal
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.protocol.rules import AuthorError
from sim.settings.user_code import own

pytestmark = pytest.mark.integration

SMALL = {
    "schema": "creto-sim/2",
    "name": "small",
    "duration": "2 s",
    "validators": {"count": 4},
    "consensus": {"timer_base": "500 ms", "min_block_interval": "100 ms"},
    "clients": {"rate": "20 /s"},
}
MARKS = "import os\nopen(os.environ['MARK'], 'w').close()\n"
PROTOCOL = f"{MARKS}from sim.protocol.baselines.simplex import Simplex\nclass Mine(Simplex): pass\n"
MONITOR = (
    f"{MARKS}from sim.protocol.invariant import Invariant\n"
    "class Quiet(Invariant):\n    def committed(self, node, now_ns, block): pass\n"
)
FILE = {"monitors": [{"kind": "quiet.py:Quiet"}]}
MODULE = {"monitors": [{"kind": "quiet:Quiet"}]}
ASKED_BY_RULES = {
    "protocol": {"kind": "mine.py:Mine"},
    "adversaries": [
        {
            "kind": "message_rules",
            "nodes": {"ids": [0]},
            "rules": [{"message": "proposal", "action": "drop"}],
        }
    ],
}
"""Validation asks this protocol for its messages, and the warnings ask for its fault model."""
WINDOW = ("--from", "0.5s", "--to", "0.51s", "--detail", "blocks")


@pytest.fixture(autouse=True)
def sender(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "sender"))
    monkeypatch.setenv("MARK", str(tmp_path / "executed"))
    monkeypatch.setattr(sys, "path", [*sys.path, ""])
    Path("mine.py").write_text(PROTOCOL)
    Path("quiet.py").write_text(MONITOR)
    yield
    forget_code()


@pytest.fixture
def send(monkeypatch):
    """Return a function that gives a copy of a folder to another user, who lacks its sources."""

    def copy_of(folder):
        copy = shutil.copytree(folder, Path("received").absolute())
        for name in ("mine.py", "quiet.py", "executed"):
            Path(name).unlink(missing_ok=True)
        forget_code()
        monkeypatch.setenv("XDG_CONFIG_HOME", str(Path("recipient").absolute()))
        return copy

    return copy_of


def forget_code():
    sys.path_importer_cache.clear()
    for name in ("quiet", *own._EXECUTED):
        sys.modules.pop(name, None)


def was_executed():
    return Path("executed").exists()


def cli(*words):
    return CliRunner().invoke(app, list(map(str, words)))


def interrupted(values):
    def stop(progress):
        if progress.simulated_ns == 500_000_000:
            signal.raise_signal(signal.SIGINT)

    with pytest.raises(sim.Interrupted) as stopped:
        sim.run(values, progress=stop)
    return stopped.value.result.path


@pytest.mark.parametrize("code", [FILE, MODULE, ASKED_BY_RULES])
def test_no_command_executes_received_code_unasked(code, send):
    run = send(sim.run(SMALL | code).path)
    for command in (
        ("verify", run),
        ("metrics", run),
        ("replay", run, *WINDOW),
        ("show", run, "--causes"),
        ("targets", "--run", run),
        ("run", run / "scenario.yaml"),
        ("run", run / "scenario.yaml", "--seed", 2),
        ("capacity", run / "scenario.yaml"),
        ("export", run / "scenario.yaml", "--out", "plans"),
    ):
        told = cli(*command)
        if command[0] != "export" or code is ASKED_BY_RULES:  # A deployment has no monitors.
            assert (told.exit_code, "--trust" in told.output) == (2, True), (command, told.output)
            assert "quiet.py" in told.output or "mine.py" in told.output
    for command in (
        ("show",),
        ("report",),
        ("view",),
        ("timeline",),
        ("compare", run),
        ("cost", run),
    ):
        told = cli(*command, run)
        assert told.exit_code in (0, 3), (command, told.output)
    assert not was_executed()
    assert [each.name for each in Path("results/small").iterdir() if each.name != "latest"][
        1:
    ] == []


@pytest.mark.parametrize("code", [FILE, MODULE, ASKED_BY_RULES])
def test_no_function_executes_received_code_unasked(code, send):
    run = sim.open_run(send(sim.run(SMALL | code).path))
    Path("child.yaml").write_text("extends: received/scenario.yaml\n")
    for work in (
        run.verify,
        run.export_metrics,
        lambda: run.replay("0.5 s", "0.51 s"),
        lambda: sim.targets(run),
        lambda: sim.run(run.scenario),
        lambda: sim.run(run.scenario.set(seed=2)),
        lambda: sim.run("child.yaml"),
        lambda: sim.sweep(run.scenario, {"quorum.initial_level": [0]}, workers=0),
        lambda: sim.curve(run.scenario, workers=0),
    ):
        with pytest.raises(sim.RunError, match="trust=True"):
            work()
    assert str(run)
    assert run.scenario.card()
    assert not was_executed()


@pytest.mark.parametrize("code", [FILE, MODULE])
def test_trust_lets_received_code_run_for_one_call(code, send):
    run = sim.open_run(send(sim.run(SMALL | code).path))
    assert cli("replay", run.path, *WINDOW, "--trust").exit_code == 0
    assert was_executed()
    assert sim.run(sim.load_scenario(run.scenario, trust=True)).digest == run.digest
    assert run.export_metrics(trust=True).exit_code == 0
    assert cli("run", run.path / "scenario.yaml", "--trust", "--quiet").exit_code == 0
    for work in (run.export_metrics, lambda: sim.run(run.scenario)):
        with pytest.raises(sim.RunError, match="trust=True"):
            work()
    assert cli("replay", run.path, *WINDOW, "--trust", "--no-code").exit_code == 2


@pytest.mark.parametrize("code", [FILE, MODULE])
def test_the_users_own_run_needs_no_option_unless_its_scenario_was_edited(code):
    run = sim.open_run(shutil.copytree(sim.run(SMALL | code).path, "copy"))
    assert run.replay("0.5 s", "0.51 s", detail="blocks").exit_code == 0
    assert sim.run(run.scenario).digest == run.digest
    assert cli("run", "copy/scenario.yaml", "--seed", 2, "--quiet").exit_code == 0
    file = Path("copy/scenario.yaml")
    file.write_text(file.read_text().replace("seed: 1", "seed: 3"))
    assert cli("run", file).exit_code == 2


def test_a_received_checkpoint_is_not_unpickled_unasked(send):
    run = send(interrupted(SMALL))
    told = cli("resume", run, "--workers", 0)
    assert (told.exit_code, "unpickle checkpoints/0-0/world" in told.output) == (2, True)
    for resume in (sim.resume, sim.resume_study):
        with pytest.raises(sim.RunError, match="unpickle"):
            resume(run, workers=0)
    assert sim.resume(run, workers=0, trust=True).digest == sim.run(SMALL).digest


def test_a_received_command_is_not_started_unasked(send):
    command = ["python", "-c", MARKS.replace("\n", ";")]
    values = {key: SMALL[key] for key in ("name", "duration", "validators")}
    with pytest.raises(AuthorError, match="exited with code 0"):
        sim.run(values | {"protocol": {"kind": "program", "command": command}})
    with pytest.raises(AuthorError, match="exited with code 0"):  # Its maker needs no option.
        sim.run("results/small/latest/scenario.yaml")
    run = send("results/small/latest")
    for words in (("run", run / "scenario.yaml"), ("resume", run, "--workers", 0)):
        told = cli(*words)
        assert (told.exit_code, "run the command `python -c" in told.output) == (2, True)
    assert not was_executed()


def test_a_received_search_is_resumed_only_with_trust(send):
    Path("s.yaml").write_text(json.dumps(SMALL | FILE))
    begun = sim.curve("s.yaml", points=3, budget="1 us", workers=0, progress=False)
    search = send(begun.path)
    for words in (("resume", search), ("run", search / "scenario.yaml")):
        told = cli(*words)
        assert (told.exit_code, "execute own/quiet.py" in told.output) == (2, True)
    with pytest.raises(sim.RunError, match="trust=True"):
        sim.resume(search)
    assert not was_executed()
    sim.resume(search, budget="1 s", workers=0, progress=False, trust=True)
    assert was_executed()


def test_settings_among_the_arguments_of_a_received_search_need_trust_in_any_spelling(send):
    vary = {"consensus.timer_base": ["1 s", "2 s"]}
    begun = sim.curve(SMALL, vary=vary, points=3, budget="1 us", workers=0, progress=False)
    with pytest.raises(sim.RunError, match="any code that `vary` leads to"):
        sim.resume(send(begun.path))


def test_loading_without_run_code_executes_nothing():
    Path("s.yaml").write_text(json.dumps(SMALL | ASKED_BY_RULES))
    scenario = sim.load_scenario("s.yaml", run_code=False)
    assert not was_executed()
    assert sim.run(scenario).state == "complete"


@pytest.mark.parametrize("is_still_there", [True, False])
def test_a_run_with_a_class_from_a_module_beside_the_notebook_is_verified(is_still_there, send):
    run = sim.run(SMALL | MODULE).path
    if not is_still_there:
        run = send(run)
    assert sim.verify(run, trust=not is_still_there).exit_code == 0
