"""The code in somebody else's result runs only if the user trusts it."""

import inspect
import json
import pickle
import shlex
import shutil
import signal
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from typer.main import get_command
from typer.testing import CliRunner

import sim
from sim.answers.stored import FORMAT
from sim.cli.exit_codes import INTERNAL
from sim.cli.main import app
from sim.protocol.rules import AuthorError
from sim.search.probe import probe
from sim.settings.user_code import own, signatures
from sim.settings.user_code.signatures import signature
from sim.settings.user_code.trust import UntrustedCode
from tests.tiers import slow_after

pytestmark = pytest.mark.integration

SMALL = {
    "schema": "creto-sim/2",
    "name": "small",
    "duration": "2 s",
    "validators": {"count": 4},
    "consensus": {"timer_base": "500 ms", "min_block_interval": "100 ms"},
    "clients": {"rate": "20 /s"},
    "waive": ["service"],
}
MARKS = "import os\nopen(os.environ['MARK'], 'w').close()\n"
PROTOCOL = f"{MARKS}from sim.protocol.baselines.simplex import Simplex\nclass Mine(Simplex): pass\n"
MONITOR = (
    f"{MARKS}from sim.protocol.invariant import Invariant\n"
    "class Quiet(Invariant):\n    def committed(self, node, now_ns, block): pass\n"
)
STOPS_ONCE = """\
import os, signal
from sim.protocol.invariant import Invariant
class Quiet(Invariant):
    def committed(self, node, now_ns, block):
        if not os.path.exists("stopped"):
            open("stopped", "w").close()
            signal.raise_signal(signal.SIGINT)
"""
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


def program(*command, files=()):
    protocol = {"kind": "program", "command": ["python", *map(str, command)]}
    return {"protocol": protocol | ({"files": files} if files else {}), "consensus": {}}


PROGRAM = program("-c", MARKS.replace("\n", ";"))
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
    for name in ("quiet", "mine", *own._EXECUTED):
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


def search_of(values):
    """Return the folder of a search that has hardly begun, with a finding beside its scenario."""
    folder = sim.curve(values, points=3, budget="1 us", workers=0, progress=False).path
    shutil.copy(folder / "scenario.yaml", folder / "best.yaml")
    return folder


def files_in(folder):
    return sorted(Path(folder).rglob("*"))


RECEIVED = [FILE | ASKED_BY_RULES, MODULE | {"protocol": {"kind": "mine:Mine"}}, PROGRAM]


@pytest.fixture
def sources(code, send):
    """Return the scenario files and the folders of a received run and a received search."""
    values = SMALL | code
    with suppress(AuthorError):  # The program leaves its mark and exits.
        sim.run(values, "sent")
    Path("sent/small/latest").resolve().rename("sent/run")
    shutil.rmtree("sent/small")
    search_of(values).rename("sent/search")
    send("sent")
    return ["received/run/scenario.yaml", "received/search/best.yaml"], [
        "received/run",
        "received/search",
    ]


SCENARIOS = {"scenario", "scenarios", "protocol", "protocols", "network", "topology", "source"}
SCENARIOS |= {"dht_scenario"}
RESULTS = {"run", "runs", "dht_run", "result", "results", "a", "path", "folder", "threats"}
"""The names of the parameters that take a scenario, and of those that take a folder."""
TAKE_NEITHER = {"calibrate", "compile", "explain", "machines", "new", "schema"}
SIMULATE = {
    *("capacity", "curve", "explore", "resilience", "run", "shrink", "targets", "worst"),
    *("check", "live", "timeline", "run_live", "run_study", "sweep"),
}
"""These must refuse every scenario with received code, rather than fail for another reason."""
MORE_WORDS = {
    "compare": ["received/run"],
    "dht_run": ["--run", "received/run"],
    "export": ["--out", "plans"],
    "fuzz": ["--runs", 1],
    "replay": WINDOW,
    "show": ["--causes"],
}
MORE_ARGUMENTS = {
    "compare": {"b": "received/run"},
    "export_plans": {"out": "plans"},
    "fuzz": {"runs": 1},
    "plot_data": {"name": "latency"},
    "replay": {"start": "0.5 s", "end": "0.51 s"},
    "save_plots": {"folder": "plots"},
    "sweep": {"axes": {"quorum.initial_level": [0]}},
}


@pytest.mark.parametrize("code", slow_after(1, RECEIVED))
def test_no_command_executes_received_code_unasked(sources):
    scenarios, folders = sources
    for name, command in get_command(app).commands.items():
        taking = [each for each in command.params if each.name in SCENARIOS | RESULTS]
        taking = [each for each in taking if (name, each.name) != ("fuzz", "runs")]
        assert taking or name in TAKE_NEITHER, f"which parameter of {name} takes a scenario?"
        for parameter in () if name in TAKE_NEITHER else taking:
            option = parameter.opts[:1] if parameter.param_type_name == "option" else []
            is_scenario = parameter.name in SCENARIOS
            for source in scenarios + folders * (name == "show") if is_scenario else folders:
                before = files_in("received")
                more = MORE_WORDS.get(parameter.name, MORE_WORDS.get(name, ()))
                more = () if name == "show" and source in scenarios else more
                told = cli(name, *option, source, *more)
                assert not was_executed(), (name, source)
                assert told.exit_code != INTERNAL, (name, told.output)
                is_refused = "is not signed by you" in told.output
                assert is_refused or not (is_scenario and name in SIMULATE), (name, told.output)
                if is_refused:
                    assert (told.exit_code, files_in("received")) == (2, before), name
                    assert "trust" in [each.name for each in command.params], name
    assert cli("show", "received/run").exit_code != 2


@pytest.mark.parametrize("code", slow_after(1, RECEIVED))
def test_no_function_executes_received_code_unasked(sources, monkeypatch):
    monkeypatch.setattr("sim.plots.catalogue.save_figure", lambda *_, **__: [])
    scenarios, folders = sources
    for name in (*sim.__all__, "open"):
        if not inspect.isfunction(function := getattr(sim, name)) or name in TAKE_NEITHER:
            continue
        parameters = inspect.signature(function).parameters
        first = next(iter(parameters))
        assert {first, *parameters} & (SCENARIOS | RESULTS), f"what does {name} take?"
        key = next(each for each in parameters if each in SCENARIOS | RESULTS | {"agents"})
        key = "protocol" if name == "fuzz" else key
        is_scenario = key in SCENARIOS or name in ("load_scenario", "targets")
        for source in scenarios if is_scenario else folders:
            given, named = ([source], {}) if key == first else ([], {key: source})
            error = None
            try:
                repr(function(*given, **named, **MORE_ARGUMENTS.get(name, {})))
            except (sim.RunError, ValueError, OSError, AttributeError) as raised:
                error = raised
            assert not was_executed(), (name, source)
            if is_scenario and name in SIMULATE:
                assert isinstance(error, UntrustedCode), (name, error)


@pytest.mark.parametrize("code", RECEIVED)
def test_received_code_stays_received_wherever_it_is_named(sources):
    run = sim.open_run("received/run")
    Path("child.yaml").write_text("extends: received/search/best.yaml\n")
    Path("received/link.yaml").symlink_to("search/best.yaml")
    Path("linked").symlink_to("received/search")
    # The sender has put a scenario next to the result, and one inside that extends it.
    shutil.copy("received/search/best.yaml", "received/beside.yaml")
    if Path("received/search/own").exists():
        shutil.copytree("received/search/own", "received/own")
    Path("received/search/outward.yaml").write_text("extends: ../beside.yaml\n")
    Path("grandchild.yaml").write_text("extends: received/search/outward.yaml\n")
    derived = [run.scenario, run.scenario.set(seed=2), pickle.loads(pickle.dumps(run.scenario))]
    files = ["child.yaml", "received/link.yaml", "linked/best.yaml", "grandchild.yaml"]
    for scenario in (*derived, *files):
        with pytest.raises(UntrustedCode):
            sim.run(scenario)
    with pytest.raises(UntrustedCode):
        sim.run(run.scenario.save("saved.yaml"))
    with pytest.raises(UntrustedCode):
        probe(run.scenario.to_dict())
    assert run.scenario.card()
    assert not was_executed()
    assert not Path("results/small/latest").exists()


def test_the_users_scenario_cannot_name_a_received_file_unasked(send):
    search = send(search_of(SMALL | FILE))
    Path("s.yaml").write_text(json.dumps(SMALL))
    Path("helper.py").symlink_to(search / "own/quiet.py")
    Path("uses.py").write_text("from helper import Quiet\n")
    for changes in (
        {"monitors": [{"kind": "received/own/quiet.py:Quiet"}]},
        {"monitors": [{"kind": "helper.py:Quiet"}]},
        {"monitors": [{"kind": "uses.py:Quiet"}]},
        program("quiet.py", files=["received/own/quiet.py"]),
        program(search / "own/quiet.py"),
    ):
        told = cli("run", "s.yaml", *(f"--set={k}={json.dumps(v)}" for k, v in changes.items()))
        assert (told.exit_code, "--trust" in told.output) == (2, True), told.output
        with pytest.raises(UntrustedCode):
            sim.run(SMALL | changes)
    assert "--trust" in cli("explore", "received/own/quiet.py:Quiet").output
    assert not was_executed()


@pytest.mark.parametrize(
    "entries",
    [("attack.yaml", "answer.txt"), ("best.yaml", "scenario.yaml", "request.json", "answer.json")],
)
def test_a_search_without_a_record_is_received(entries):
    Path("old").mkdir()
    for name in entries:
        Path("old", name).write_text(
            json.dumps(SMALL | {"monitors": [{"kind": "../quiet.py:Quiet"}]})
        )
    assert cli("check", f"old/{entries[0]}").exit_code == 2
    assert not was_executed()
    assert cli("check", f"old/{entries[0]}", "--trust").exit_code == 0
    assert was_executed()


def test_a_finding_belongs_to_the_searches_beside_it(send):
    finding = search_of(SMALL | MODULE).with_name("found.yaml")
    finding.write_text(f"# creto-sim fuzz, scenario 1 of seed 1\n{json.dumps(SMALL | MODULE)}")
    assert cli("check", finding).exit_code == 0
    assert "--trust" in cli("check", send(finding.parent) / finding.name).output


@pytest.mark.parametrize("record", [{"name": "a web page"}, {"format": FORMAT, "folder": "dht-1"}])
def test_a_project_is_not_mistaken_for_a_result(record):
    Path("scenario.yaml").write_text(json.dumps(SMALL))
    Path("s.yaml").write_text(json.dumps(SMALL | FILE))
    for name in ("manifest.json", "search.json", "plan.json", "request.json"):
        Path(name).write_text(json.dumps(record))
    assert cli("check", "s.yaml").exit_code == 0


@pytest.mark.parametrize("code", [FILE, MODULE, PROGRAM])
def test_the_users_own_finding_may_be_edited(code):
    folder = search_of(SMALL | code)
    copy = shutil.copytree(folder, Path("copy"))
    for file in (folder / "best.yaml", copy / "best.yaml"):
        file.write_text(file.read_text().replace("seed: 1", "seed: 3"))
        assert cli("check", file).exit_code == 0
    # New code is the user's only where they made the result: a copy may have been with others.
    for new in ({"monitors": [{"kind": "new.py:Quiet"}]}, program("-c", "pass")):
        for place, exit_code in ((folder, 0), (copy, 2)):
            (place / "new.py").write_text(f"{MONITOR}# new\n")
            (place / "best.yaml").write_text(json.dumps(SMALL | new))
            assert cli("check", place / "best.yaml").exit_code == exit_code


def test_repeating_a_search_does_not_sign_what_a_sender_left_in_its_folder(monkeypatch):
    folder = search_of(SMALL)
    (folder / "best.yaml").write_text(json.dumps(SMALL | MODULE))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(Path("recipient").absolute()))
    assert sim.curve(SMALL, points=3, budget="1 us", workers=0, progress=False).path == folder
    assert cli("check", folder / "best.yaml").exit_code == 2
    assert not was_executed()


def test_a_run_that_release_0_8_signed_is_still_the_users_own():
    run = sim.run(SMALL | MODULE)
    manifest = {key: each for key, each in run.manifest.items() if key != "place_signature"}
    covered = json.dumps([manifest["scenario"], manifest["own"]], sort_keys=True).encode()
    manifest["own_signature"] = signature(covered)
    (run.path / "manifest.json").write_text(json.dumps(manifest))
    file = run.path / "scenario.yaml"
    assert cli("check", file).exit_code == 0
    file.write_text(file.read_text().replace("quiet:Quiet", "mine:Mine"))
    assert "--trust" in cli("check", file).output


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
def test_a_copy_of_the_users_own_run_needs_no_option_unless_it_names_other_code(code):
    run = sim.open_run(shutil.copytree(sim.run(SMALL | code).path, "copy"))
    assert run.replay("0.5 s", "0.51 s", detail="blocks").exit_code == 0
    assert sim.run(run.scenario).digest == run.digest
    assert cli("run", "copy/scenario.yaml", "--seed", 2, "--quiet").exit_code == 0
    file = Path("copy/scenario.yaml")
    file.write_text(file.read_text().replace("seed: 1", "seed: 3"))
    assert cli("check", file).exit_code == (0 if code is FILE else 2)
    file.write_text(file.read_text().replace(code["monitors"][0]["kind"], "mine:Mine"))
    assert "--trust" in cli("run", file).output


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


def start_container(monkeypatch, home):
    """Continue as a new process would whose configuration folder is `home`."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(Path(home).absolute()))
    monkeypatch.setattr(signatures, "_CREATED", {})


@pytest.mark.parametrize("command", [("run",), ("curve", "--points", 3, "--workers", 0)])
@pytest.mark.parametrize(
    ("first", "second"),
    [("new", "newer"), ("s.yaml/unwritable", "s.yaml/unwritable"), ("kept", "kept")],
)
def test_the_printed_resume_command_works(command, first, second, monkeypatch, caplog):
    Path("quiet.py").write_text(STOPS_ONCE)
    Path("s.yaml").write_text(json.dumps(SMALL | FILE))
    start_container(monkeypatch, "kept")
    signature(b"")
    caplog.clear()
    start_container(monkeypatch, first)
    told = cli(command[0], "s.yaml", *command[1:])
    assert told.exit_code == 130, told.output
    assert ("`resume` needs --trust" in caplog.text) == (first != "kept")
    printed = shlex.split(told.output.rpartition("creto-sim resume")[2].splitlines()[0])
    assert ("--trust" in printed) == (first != "kept")
    start_container(monkeypatch, second)
    if first != "kept":
        assert cli("resume", printed[0]).exit_code == 2
    resumed = cli("resume", *printed, "--workers", 0, *("--budget", "1 s") * (len(command) > 1))
    assert resumed.exit_code in (0, 3), resumed.output


def test_without_a_stored_key_a_process_knows_its_own_results(monkeypatch):
    start_container(monkeypatch, "quiet.py/unwritable")
    Path("quiet.py").write_text(STOPS_ONCE)
    with pytest.raises(sim.Interrupted, match="trust=True") as stopped:
        sim.run(SMALL | FILE)
    assert sim.resume(stopped.value.result, workers=0).state == "complete"
