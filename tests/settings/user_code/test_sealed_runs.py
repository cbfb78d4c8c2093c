"""A run folder holds all its inputs, and says what code it would execute."""

import json
import os
import pty
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.engine.probe import Probe
from sim.engine.run import ReplicateIndex, StopRequest, replicate
from sim.engine.run import run as simulate
from sim.protocol.rules import AuthorError
from sim.record.folder.runs import RunError, open_run
from sim.record.folder.stored_scenario import code_of, recorded_scenario
from sim.scenario.loading.load import load_scenario
from sim.scenario.loading.own import seen_from
from sim.settings.document import yaml_text
from sim.settings.errors import ScenarioErrors
from sim.settings.fields import to_plain
from sim.settings.user_code.own import forget_used_files
from sim.study.runner import resume_study, run_study
from sim.world.compliance.access_controller import POLICIES

SCENARIO = """\
schema: creto-sim/1
title: Four validators
question: Do they commit?
duration: 1 s
network: {bandwidth: 1 Gbit/s}
validators: {count: 4, placement: [aws:us-gov-west-1]}
consensus: {timer_base: 500 ms, min_block_interval: 100 ms}
expect: [{safety: held}]
"""
PLAIN = "from sim.protocol.baselines.simplex import Simplex\nclass Mine(Simplex): pass\n"
OWN = "protocol={kind: 'mine.py:Mine'}"
REPLAY = ("--from", "0.5s", "--to", "0.51s", "--detail", "blocks")


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "me"))
    Path("s.yaml").write_text(SCENARIO)
    Path("mine.py").write_text(PLAIN)


def cli(*words):
    return CliRunner().invoke(app, list(map(str, words)))


def load(*overrides):
    return load_scenario("s.yaml", overrides)


def write_costs(verify_ns, file="costs.json", encoding="utf-8"):
    times = ("keygen_ns", "sign_fixed_ns", "sign_attempt_ns", "hash_ns_per_kib")
    suite = dict.fromkeys((*times, "decode_ns_per_kib"), 500)
    suites = {"mine": suite | {"verify_ns": verify_ns, "source": "a test"}}
    Path(file).parent.mkdir(exist_ok=True)
    Path(file).write_text(json.dumps({"schema": "creto-sim/costs/1", "suites": suites}), encoding)


def received(run):
    """Return a copy of a run in another place, after removing all that it was made of."""
    archive = shutil.make_archive("sent", "zip", run)
    for name in set(os.listdir()) - {"sent.zip", "me"}:
        (shutil.rmtree if os.path.isdir(name) else os.unlink)(name)
    shutil.unpack_archive(archive, "home/got")
    return Path("home/got")


def lose_replicate(run):
    shutil.rmtree(run / "replicate=001")
    (run / "DONE").unlink()


# -- inputs --------------------------------------------------------------------------------------


@pytest.mark.integration
def test_resume_uses_the_cost_file_of_the_run_and_not_the_edited_one():
    write_costs(150_000)
    first = simulate(load("crypto.costs=costs.json", "replicates=2"))
    lose_replicate(first.path)
    write_costs(15_000_000)
    assert resume_study(first.path, workers=0).digest == first.digest
    assert simulate(load("crypto.costs=costs.json", "replicates=2")).digest != first.digest


@pytest.mark.slow
def test_a_copy_is_enough_and_nothing_is_written_elsewhere():
    write_costs(150_000, encoding="utf-16")
    first = simulate(load("crypto.costs=costs.json", "replicates=2", OWN))
    copy = received(first.path)
    write_costs(15_000_000)
    before = sorted(os.listdir())
    for command in (("verify",), ("report",), ("metrics",), ("replay", *REPLAY)):
        told = cli(command[0], copy, *command[1:])
        assert told.exit_code == 0, told.output
    lose_replicate(copy)
    assert resume_study(copy, workers=0).digest == first.digest
    assert sorted(os.listdir()) == before
    assert [open_run(each).replay_of is None for each in sorted(copy.parent.iterdir())] == [
        False,
        True,
    ]


@pytest.mark.integration
def test_a_sweep_keeps_files_of_one_name_apart():
    write_costs(150_000, "a/costs.json")
    write_costs(15_000_000, "b/costs.json")
    first = simulate(load("sweep={grid: {crypto.costs: [a/costs.json, b/costs.json]}}"))
    stored = recorded_scenario(open_run(received(first.path)))
    again = [Probe(point.scenario).run().table_digests for point in stored.points()]
    assert again == [result.tables for result in first.results]
    assert again[0] != again[1]


@pytest.mark.integration
@pytest.mark.parametrize("folders", [("a", "b"), ("a/src", "b/src")])
def test_code_of_one_name_from_outside_the_folder_stays_apart(folders):
    for number, folder in enumerate(folders):
        Path(folder).mkdir(parents=True)
        Path(folder, "mine.py").write_text(f"{PLAIN}N = {number}\n")
    kinds = ", ".join(f"'{Path(folder).absolute()}/mine.py:Mine'" for folder in folders)
    first = simulate(load(f"sweep.grid={{protocol.kind: [{kinds}]}}", "duration=100 ms"))
    stored = recorded_scenario(open_run(received(first.path)))
    kinds = [point.scenario.protocol.kind for point in stored.points()]
    assert [kind.sources[0][1][-6:] for kind in kinds] == [b"N = 0\n", b"N = 1\n"]
    assert kinds[0] != kinds[1]


def test_a_cost_file_that_every_point_replaces_is_kept_too():
    write_costs(150_000)
    write_costs(150_001, "other.json")
    first = simulate(load("crypto.costs=costs.json", "sweep.grid={crypto.costs: [other.json]}"))
    assert recorded_scenario(open_run(received(first.path))).crypto.costs.content


def test_a_saved_scenario_names_the_same_files(caplog):
    write_costs(150_000)
    write_costs(15_000_000, "sub/costs.json")
    axes = "{crypto.costs: [costs.json, sub/costs.json], protocol.kind: ['mine.py:Mine']}"
    plain = seen_from(Path("sub"), to_plain(load(f"sweep.grid={axes}")))
    Path("sub/s.yaml").write_text(yaml_text(plain))
    origins = [point.scenario.crypto.costs.origin for point in load_scenario("sub/s.yaml").points()]
    assert origins == [Path("costs.json").resolve(), Path("sub/costs.json").resolve()]
    assert not caplog.text
    Path("sub/s.yaml").write_text(f"{SCENARIO}crypto: {{costs: costs.json}}\n")
    assert load_scenario("sub/s.yaml").crypto.costs.origin == Path("sub/costs.json").resolve()


@pytest.mark.integration
def test_reading_an_earlier_run_writes_nothing_into_it():
    def files():
        return {file: file.stat().st_mtime_ns for file in earlier.rglob("*")}

    earlier = simulate(load("storage=rocksdb", "duration=100 ms")).path
    before = files()
    Probe(load(f"start_from={earlier}"))
    assert files() == before
    told = cli("run", "s.yaml", "--set", f"start_from={earlier}", "--set", "validators.count=5")
    assert (told.exit_code, "has accounts for 4 validators" in told.output) == (2, True)


@pytest.mark.integration
def test_an_installed_module_must_stay_the_same_within_a_run(monkeypatch):
    Path("edited_later.py").write_text(PLAIN)
    monkeypatch.syspath_prepend(".")
    scenario = load("protocol.kind=edited_later:Mine", "replicates=2", "duration=100 ms")
    run = run_study(scenario, workers=0).path
    lose_replicate(run)
    Path("edited_later.py").write_text(f"{PLAIN}N = 1\n")
    with pytest.raises(RunError, match="`N` in the imported module `edited_later` differs"):
        run_study(scenario, workers=0)
    shutil.copytree(run, "copy")
    with pytest.raises(RunError, match="edited_later\\.py differs from the one that the run used"):
        resume_study("copy", workers=0)
    Path("edited_later.py").unlink()
    del sys.modules["edited_later"]
    assert cli("replay", "copy", "--from", "0s", "--to", "0.01s").exit_code == 0


@pytest.mark.integration
def test_a_package_that_is_not_installed_is_named(monkeypatch):
    Path("removed_later").mkdir()
    Path("removed_later/rules.py").write_text(PLAIN)
    monkeypatch.syspath_prepend(".")
    run = simulate(load("protocol.kind=removed_later.rules:Mine", "duration=100 ms")).path
    shutil.rmtree("removed_later")
    del sys.modules["removed_later"], sys.modules["removed_later.rules"]
    told = cli("replay", run, "--from", "0s", "--to", "0.01s")
    assert (told.exit_code, "install the package" in told.output) == (2, True)


@pytest.mark.slow
def test_verify_does_not_compare_with_a_second_run_that_failed(monkeypatch):
    fails = "import os\nassert 'FAIL' not in os.environ, 'no licence'\n"
    Path("mine.py").write_text(PLAIN + fails)
    run = simulate(load(OWN, "replicates=2", "duration=100 ms")).path
    monkeypatch.setenv("FAIL", "1")
    told = cli("verify", run)
    assert told.exit_code == 3
    assert "no licence" in told.output


@pytest.mark.integration
def test_compare_names_a_file_that_was_edited_between_two_runs():
    first = simulate(load(OWN)).path
    assert "different contents" not in cli("compare", first, first).output
    Path("mine.py").write_text(f"{PLAIN}# edited\n")
    told = cli("compare", first, simulate(load(OWN)).path)
    assert "different contents of own/mine.py" in " ".join(told.output.split())


def test_a_saved_scenario_keeps_the_file_that_it_meant():
    write_costs(150_000)
    write_costs(15_000_000, "sub/costs.json")
    saved = sim.load_scenario("s.yaml").set({"crypto.costs": "sub/costs.json"}).save("sub/s.yaml")
    assert b"15000000" in load_scenario(saved).crypto.costs.content


@pytest.mark.integration
def test_policies_are_kept():
    Path("p.cedar").write_bytes((POLICIES / "access.cedar").read_bytes())
    run = open_run(received(simulate(load("compliance.access.policies=p.cedar")).path))
    assert Probe(recorded_scenario(run)).run().digest == run.digest


@pytest.mark.integration
def test_start_from_latest_means_the_run_that_was_latest_then():
    earlier = simulate(load("storage=rocksdb", "validators.stake={kind: zipf, largest: 1000000}"))
    scenario = load("start_from=results/s/latest")
    simulate(load("storage=rocksdb"))
    second = simulate(scenario)
    assert second.digest == simulate(load(f"start_from={earlier.path}")).digest
    run = open_run(received(second.path))
    assert Probe(recorded_scenario(run)).run().digest == second.digest


def test_a_damaged_copy_of_data_is_not_replaced_by_the_original():
    write_costs(150_000)
    run = simulate(load("crypto.costs=costs.json")).path
    next(run.glob("own/inputs/*")).unlink()
    with pytest.raises(RunError, match="differs from the file that the run used"):
        recorded_scenario(open_run(run))
    with pytest.raises(ScenarioErrors, match="differs from the file that the run used"):
        load_scenario(run / "scenario.yaml")


@pytest.mark.integration
def test_a_table_beside_own_code_is_kept():
    Path("waits.txt").write_text("7")
    reads = "from pathlib import Path\nN = int(Path(__file__).with_name({}).read_text())\n"
    Path("mine.py").write_text(PLAIN + reads.format("'waits' + '.txt'"))
    with pytest.raises(ScenarioErrors, match="write its relative path as a single string"):
        load(OWN)
    Path("mine.py").write_text(PLAIN + reads.format("'waits.txt'"))
    run = simulate(load(OWN)).path
    assert (run / "own/waits.txt").read_text() == "7"
    assert cli("replay", received(run), *REPLAY).exit_code == 0


@pytest.mark.integration
def test_a_folder_that_cannot_be_written_gets_a_remedy(monkeypatch):
    run = simulate(load()).path

    def refuse(path, *_):
        raise OSError(30, "Read-only file system", str(path))

    with monkeypatch.context() as patch:
        patch.setattr(Path, "mkdir", lambda path, **_: refuse(path))
        told = cli("replay", run, *REPLAY)
    assert (told.exit_code, "name another place" in told.output) == (2, True)
    assert cli("replay", run, *REPLAY, "--out", "elsewhere").exit_code == 0
    assert open_run(next(Path("elsewhere").iterdir())).replay_of["run"] == run.name


# -- latest --------------------------------------------------------------------------------------


def make_older(run):
    """Date a run a year back; return its new path."""
    manifest = json.loads((run / "manifest.json").read_text())
    (run / "manifest.json").write_text(
        json.dumps(manifest | {"started_utc": "2020-01-01T00:00:00Z"})
    )
    return run.rename(run.with_name("20200101T000000Z-00000000"))


@pytest.mark.integration
@pytest.mark.parametrize("latest", ["copy", "old link", "dangling", "missing"])
def test_latest_never_shows_an_old_run_in_silence(latest, caplog):
    old = make_older(simulate(load()).path)
    caplog.clear()  # The first run announces its new key.
    new = simulate(load("seed=2")).path
    link = old.with_name("latest")
    assert open_run(link).path == new
    assert not caplog.text
    link.unlink()
    if latest == "copy":
        shutil.copytree(old, link)
    elif latest != "missing":
        link.symlink_to(old.name if latest == "old link" else "gone")
    assert open_run(link).path == new
    assert ("is out of date" in caplog.text) == (latest != "missing")
    assert load_scenario(link / "scenario.yaml").seed == 2


def test_a_copy_of_the_newest_run_is_still_latest(caplog):
    simulate(load())
    caplog.clear()  # The first run announces its new key.
    shutil.copytree("results", "copied")
    assert open_run("copied/s/latest").path == Path("copied/s/latest").absolute()
    assert not caplog.text


def test_latest_is_a_run_from_its_start():
    seen = []
    outcome = simulate(load(), started=lambda _: seen.append(open_run("results/s/latest").path))
    assert seen == [outcome.path]


# -- state on classes and modules ----------------------------------------------------------------

STATEFUL = {
    "class": ("    calls = []\n", "self.calls.append(1); n = len(self.calls)", ""),
    "class counter": ("", "n = Mine.k = getattr(Mine, 'k', 0) + 1", ""),
    "module": ("", "global N; n = N = N + 1", "N = 0\n"),
    "bound method": ("", "n = step()", "step = iter(range(1, 10**9)).__next__\n"),
    "lambda": ("", "n = S['n'] = S['f'](S['n'])", "S = {'n': 0, 'f': lambda n: n + 1}\n"),
    "default": ("", "n = count()", "def count(seen=[]):\n    seen.append(1); return len(seen)\n"),
}


def write_stateful(where, file="mine.py"):
    """Write a protocol whose timing depends on how often its rules have been applied."""
    attribute, count, below = STATEFUL[where]
    Path(file).write_text(
        "from sim.protocol.baselines.simplex import Simplex\n"
        f"class Mine(Simplex):\n{attribute}    def upon(self):\n        {count}\n"
        f"        return None if n % 37 == 0 else super().upon()\n{below}"
    )


def one(scenario, name, stop_ns=None, saved=None):
    stop = StopRequest()

    def look(progress):
        stop.requested = progress.simulated_ns == stop_ns

    return replicate(scenario, Path(name), ReplicateIndex(0, 1, 0, 1), look, stop, saved=saved)[0]


@pytest.mark.slow
@pytest.mark.parametrize("where", STATEFUL)
@pytest.mark.parametrize("installed", [False, True])
def test_state_neither_leaks_nor_is_lost_at_a_checkpoint(where, installed, monkeypatch):
    module = f"stateful_{where.replace(' ', '_')}"
    write_stateful(where, f"{module}.py")
    monkeypatch.syspath_prepend(".")
    scenario = load(f"protocol.kind={module}{'' if installed else '.py'}:Mine", "duration=750 ms")
    whole = one(scenario, "a").digest
    assert one(scenario, "b").digest == whole
    assert one(scenario, "c", 500_000_000, Path("saved")).state == "interrupted"
    assert one(scenario, "d", saved=Path("saved")).digest == whole


@pytest.mark.integration
def test_a_generator_on_a_module_does_not_leak(monkeypatch):
    monkeypatch.setitem(STATEFUL, "it", ("", "n = next(G)", "G = (n for n in range(1, 10**9))\n"))
    write_stateful("it")
    scenario = load(OWN, "duration=750 ms")
    assert one(scenario, "a").digest == one(scenario, "b").digest


@pytest.mark.integration
def test_state_in_a_file_that_a_method_imports_is_in_the_checkpoint(monkeypatch):
    monkeypatch.setitem(STATEFUL, "it", ("", "import tally; n = tally.N = tally.N + 1", ""))
    write_stateful("it")
    Path("tally.py").write_text("N = 0\n")
    scenario = load(OWN, "duration=750 ms")
    whole = one(scenario, "a").digest
    one(scenario, "b", 500_000_000, Path("saved"))
    forget_used_files()  # As in a new process.
    assert one(scenario, "c", saved=Path("saved")).digest == whole


# -- code in a received run ----------------------------------------------------------------------

COMMANDS = (("verify",), ("metrics",), ("replay", *REPLAY), ("resume", "--workers", "0"))


@pytest.mark.integration
def test_a_copy_that_fails_its_digest_never_runs():
    run = simulate(load(OWN, "replicates=2")).path
    for file in (run / "own/mine.py", run / "mine.py"):
        file.write_text(f"open('ran', 'w').close()\n{PLAIN}")
    for command, *options in COMMANDS:
        if command == "resume":
            lose_replicate(run)
        told = cli(command, run, *options)
        assert told.exit_code in (2, 3)
        assert "differs from the file that the run used" in told.output
    with pytest.raises(AuthorError, match="it was not executed"):
        simulate(run / "scenario.yaml")
    assert not Path("ran").exists()


@pytest.mark.integration
def test_a_file_that_the_manifest_does_not_list_never_runs():
    Path("mine.py").write_text(f"import heapq\n{PLAIN}")
    run = simulate(load(OWN)).path
    (run / "own/heapq.py").write_text("open('ran', 'w').close()")
    assert cli("replay", run, *REPLAY).exit_code == 2
    assert not Path("ran").exists()


@pytest.mark.slow
def test_code_is_announced_and_can_be_refused(caplog):
    run = simulate(load(OWN)).path
    assert "nothing to resume" in cli("resume", run).output
    assert "about to" not in caplog.text
    for command, *options in COMMANDS:
        if command == "resume":
            (run / "DONE").unlink()
        told = cli(command, run, *options, "--no-code")
        assert (told.exit_code, "would execute own/mine.py" in told.output) == (2, True)
    assert cli("replay", run, *REPLAY).exit_code == 0
    assert "about to execute own/mine.py" in caplog.text
    assert cli("replay", simulate(load()).path, *REPLAY, "--no-code").exit_code == 0


@pytest.mark.integration
def test_a_run_is_own_only_for_its_maker_and_only_unchanged(monkeypatch):
    def is_own():
        run = open_run(path)
        return code_of(run, recorded_scenario(run), checkpoints=True).is_own

    path = simulate(load(OWN)).path
    one(load(OWN), "a", 500_000_000, path / "checkpoints/0-0")
    assert is_own()
    with monkeypatch.context() as patch:
        patch.setenv("XDG_CONFIG_HOME", str(Path("other").absolute()))
        assert not is_own()
        assert not Path("other").exists()
    (path / "checkpoints/0-0/world").write_bytes(bytes(64))
    assert not is_own()


@pytest.mark.slow
@pytest.mark.parametrize(("answer", "code"), [("n", 2), ("y", 0)])
def test_a_terminal_asks_about_a_received_run(answer, code):
    run = simulate(load(OWN)).path
    keyboard, terminal = pty.openpty()
    os.write(keyboard, f"{answer}\n".encode())
    ended = subprocess.run(
        [sys.executable, "-P", "-m", "sim", "replay", run, *REPLAY],
        stdin=terminal,
        env=os.environ | {"XDG_CONFIG_HOME": os.path.abspath("other")},
        capture_output=True,
        text=True,
        timeout=300,
    )
    os.close(keyboard)
    os.close(terminal)
    assert "was not created by you" in ended.stderr
    assert ended.returncode == code


@pytest.mark.slow
def test_nothing_is_imported_from_the_working_folder():
    run = simulate(load("replicates=2")).path
    for module in ("pickle", "signal", "typer"):
        Path(f"{module}.py").write_text("open('ran', 'w').close()")
    program = Path(sys.executable).with_name("creto-sim")
    assert subprocess.run([program, "verify", run], capture_output=True).returncode == 0
    assert not Path("ran").exists()
