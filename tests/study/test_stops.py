"""Signals, time limits and kills: what each leaves, and that `resume` finishes it."""

import os
import pickle
import pty
import random
import signal
import subprocess
import sys
import time
from contextlib import suppress
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

from sim.cli.main import app
from sim.engine.build import Replicate
from sim.engine.lifecycle import checkpoints
from sim.engine.lifecycle.stopping import graceful_stop
from sim.engine.run import run
from sim.record.folder.runs import open_run
from sim.study import units
from sim.study.memory_budget import MemoryBudget
from sim.study.runner import WorkerPool, resume_study, run_study
from sim.study.schedule import Sweep
from tests.study.studies import start, study, study_file, wait_until
from tests.support.paths import python_path

S = 10**9


@pytest.fixture
def at(monkeypatch):
    """Return a dictionary from simulated times to what happens then, once, in this process."""
    plan, advance = {}, Replicate.advance

    def advance_and_act(world, now_ns):
        advance(world, now_ns)
        plan.pop(now_ns, lambda: None)()

    monkeypatch.setattr(Replicate, "advance", advance_and_act)
    monkeypatch.setattr(units, "_LISTEN_EVERY_S", 0)
    return plan


@pytest.fixture
def hangups():
    """Let SIGHUP have its usual effect, even if the tests run under `nohup`."""
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGHUP, before)


def ctrl_c():
    signal.raise_signal(signal.SIGINT)


def sigterm():
    signal.raise_signal(signal.SIGTERM)


def files_of(path):
    return sorted(file.relative_to(path) for file in path.glob("replicate=*/*"))


@pytest.mark.integration
def test_ctrl_c_in_resume_leaves_what_ctrl_c_in_run_leaves(tmp_path, at):
    scenario = study(tmp_path, duration="1500 ms")
    at[S] = ctrl_c
    plain = run(scenario, tmp_path)
    at[S // 2] = at[S] = ctrl_c
    resumed = resume_study(run(scenario, tmp_path).path, workers=0)
    assert (resumed.state, resumed.exit_code) == ("interrupted", 130)
    assert (resumed.digest, resumed.verdict) == (plain.digest, plain.verdict)
    assert files_of(resumed.path) == files_of(plain.path)
    assert sorted(os.listdir(resumed.path)) == sorted(os.listdir(plain.path))
    assert open_run(resumed.path).table("blocks").collect().height > 0
    assert resume_study(resumed.path, workers=0).digest == run(scenario, tmp_path).digest


@pytest.mark.integration
def test_a_resume_that_is_stopped_at_once_keeps_the_earlier_tables(tmp_path, at):
    at[S // 4] = ctrl_c
    first = run(study(tmp_path), tmp_path)
    files = files_of(first.path)
    again = resume_study(first.path, workers=0, started=lambda _: ctrl_c())
    assert (again.state, again.digest, files_of(again.path)) == ("interrupted", first.digest, files)


@pytest.mark.integration
@pytest.mark.parametrize("options", [[], ["--workers", "0"]])
@pytest.mark.parametrize(("number", "code"), [(signal.SIGTERM, 143), (signal.SIGHUP, 129)])
@pytest.mark.usefixtures("hangups")
def test_a_signal_saves_and_prints_the_command_that_resumes(tmp_path, at, options, number, code):
    at[S // 4] = lambda: signal.raise_signal(number)
    words = ["run", str(study_file(tmp_path)), "--out", str(tmp_path), *options]
    result = CliRunner().invoke(app, words)
    path = (tmp_path / "study" / "latest").resolve()
    assert result.exit_code == code, result.output
    assert " ".join(["to continue: creto-sim resume", str(path), *options]) in result.stdout
    assert (path / "checkpoints" / "0-0" / "world").exists()
    assert open_run(path).state == "interrupted"


@pytest.mark.integration
def test_sigterm_ends_a_script_unless_it_has_its_own_handler(tmp_path, at):
    at[S // 4] = sigterm
    with pytest.raises(SystemExit) as caught:
        run(study(tmp_path), tmp_path)
    assert caught.value.code == 143
    states, latest = [], tmp_path / "study" / "latest"
    before = signal.signal(signal.SIGTERM, lambda *_: states.append(open_run(latest).state))
    try:
        at[S // 4] = sigterm
        run(study(tmp_path), tmp_path)
    finally:
        signal.signal(signal.SIGTERM, before)
    assert states == ["interrupted"]


@pytest.mark.usefixtures("hangups")
def test_an_ignored_sighup_stays_ignored():
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    with graceful_stop() as stop:
        signal.raise_signal(signal.SIGHUP)
    assert not stop.requested


PRINTING = """
import fcntl, sys, termios, sim
fcntl.ioctl(1, termios.TIOCSCTTY, 0)
sim.run(sys.argv[1], sys.argv[2], progress=lambda now: print(now.simulated_ns, flush=True))
"""


@pytest.mark.integration
@pytest.mark.usefixtures("hangups")
def test_a_script_whose_terminal_closes_saves_its_run(tmp_path):
    screen, terminal = pty.openpty()
    with subprocess.Popen(
        [sys.executable, "-c", PRINTING, study_file(tmp_path, duration="1 h"), tmp_path],
        env={**os.environ, "PYTHONPATH": python_path()},
        stdout=terminal,
        stderr=terminal,
        start_new_session=True,
    ) as script:
        try:
            os.close(terminal)
            while b"500000000" not in os.read(screen, 4096):
                pass
            os.close(screen)
            script.wait(60)
        finally:
            script.kill()
    left = open_run(tmp_path / "study" / "latest")
    assert (script.returncode, left.state) == (129, "interrupted")
    assert (left.path / "checkpoints" / "0-0" / "world").exists()


def test_only_a_second_ctrl_c_stops_at_once():
    with graceful_stop() as stop:
        sigterm()
        sigterm()
        assert stop.requested
        with pytest.raises(KeyboardInterrupt):
            ctrl_c()


def test_a_time_limit_without_a_checkpoint_is_no_pause(tmp_path, monkeypatch):
    monkeypatch.setattr(checkpoints, "write_image", lambda *_: pickle.dumps(n for n in ()))
    pool = WorkerPool(count=0, time_limit_s=1e-6)
    outcome = run_study(study(tmp_path), tmp_path, workers=pool)
    assert outcome.state == "failed"
    assert "no checkpoint could be saved" in open_run(outcome.path).manifest["error"]


@pytest.mark.integration
def test_the_checkpoint_stays_until_the_replicate_is_published(tmp_path, monkeypatch, caplog):
    def die(_):
        raise KeyboardInterrupt

    scenario = study(tmp_path)
    paused = run_study(scenario, tmp_path, workers=WorkerPool(count=0, time_limit_s=1e-6))
    assert (paused.state, paused.exit_code, paused.results[0].simulated_ns) == ("paused", 3, S // 4)
    assert open_run(paused.path).table("runs").collect()["state"].to_list() == ["paused"]
    with monkeypatch.context() as patched:
        patched.setattr(units._Attempt, "_publish", die)
        with pytest.raises(KeyboardInterrupt):
            resume_study(paused.path, workers=0)
    assert (paused.path / "checkpoints" / "0-0" / "world").exists()
    assert resume_study(paused.path, workers=0).digest == run(scenario, tmp_path).digest


@pytest.mark.integration
def test_a_worker_whose_replicate_was_given_to_another_drops_it(tmp_path, at):
    def claim_by_another():
        (claim,) = tmp_path.glob("study/2*/.staging/*/0-0.claim")
        claim.write_text("another")

    at[S // 4] = claim_by_another
    scenario = study(tmp_path)
    outcome = run_study(scenario, tmp_path, workers=0)
    assert open_run(outcome.path).summary["supervision"]["units_run"] == 2
    assert outcome.digest == run(scenario, tmp_path).digest


def test_until_does_not_decide_without_a_replicate_that_is_unfinished(tmp_path):
    until = {"metric": "forks", "relative_width": "1 %", "max_replicates": 60}
    scenario = study(tmp_path, replicates=30, until=until)
    writer = SimpleNamespace(replicate_path=lambda *_: tmp_path / "unit")
    sweep = Sweep(scenario, writer, units.Session(tmp_path), MemoryBudget([scenario], 1))
    tasks = [sweep.next() for _ in range(30)]
    results = [units.without_tables(task, "complete", "") for task in tasks]
    for number, result in enumerate(results):
        result.result.metrics["forks"] = number
    for task, result in zip(tasks[1:], results[1:], strict=True):
        sweep.on_result(task, result)
    sweep.on_result(tasks[0], units.without_tables(tasks[0], "paused", "time"))
    assert sweep.replicates_needed() == [30]
    resumed = Sweep(scenario, writer, units.Session(tmp_path), MemoryBudget([scenario], 1))
    resumed.keep({(0, number): result for number, result in enumerate(results)})
    assert resumed.replicates_needed() == [60]


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
@pytest.mark.usefixtures("hangups")
def test_a_signal_to_all_processes_of_a_job_saves_every_running_replicate(tmp_path, number):
    path = study_file(tmp_path, duration="1 h", replicates=3)
    process = start("run", path, "--out", tmp_path, "--workers", 2)

    def both_simulate():
        with suppress(OSError):
            texts = [each.read_text() for each in tmp_path.glob("study/latest/.staging/*/*.json")]
            return sum('"simulated_ns": 0' not in text for text in texts) == 2

    try:
        wait_until(both_simulate, 120)
        os.killpg(process.pid, number)
        said, _ = process.communicate(timeout=120)
    finally:
        process.kill()
    left = open_run(tmp_path / "study" / "latest")
    assert (process.returncode, left.state) == (128 + number, "interrupted"), said
    assert "Traceback" not in said
    assert len(list(left.path.glob("checkpoints/*/world"))) == 2
    assert left.table("runs").collect()["state"].to_list() == ["interrupted"] * 2
    assert left.table("blocks").collect()["replicate"].n_unique() == 2


VICTIM = """
import sys
from sim.engine.lifecycle import checkpoints
from sim.study import runner, units

checkpoints.EVERY_S = units._LISTEN_EVERY_S = 0  # Most moments then fall into a checkpoint.
if __name__ == "__main__":
    scenario, out, workers = sys.argv[1:]
    runner.run_study(scenario, out, workers=int(workers), started=lambda _: print(flush=True))
"""


def killed(tmp_path, out, workers, number=None, delay_s=0.0):
    """Run the study, and signal it `delay_s` after its first unit began; return how long it ran."""
    command = [sys.executable, tmp_path / "victim.py", tmp_path / "study.yaml", out, str(workers)]
    environment = {**os.environ, "PYTHONPATH": python_path()}
    options = {"stdout": subprocess.PIPE, "env": environment, "start_new_session": True}
    with subprocess.Popen(command, **options) as process:
        try:
            process.stdout.readline()
            while workers and process.poll() is None:
                with suppress(OSError):
                    if any(out.glob("study/latest/.staging/*/*.claim")):
                        break
                time.sleep(0.005)
            began_s = time.monotonic()
            with suppress(subprocess.TimeoutExpired):
                process.wait(120 if number is None else delay_s)
            ran_s = time.monotonic() - began_s
            if process.poll() is None:
                os.killpg(process.pid, number)
            process.wait(120)
        finally:
            process.kill()
    return ran_s


@pytest.mark.integration
@pytest.mark.parametrize("kills", [2, pytest.param(6, marks=pytest.mark.slow)])
def test_a_study_killed_at_random_moments_resumes_to_the_right_digests(kills, tmp_path):
    scenario = study(tmp_path, duration="1 s", replicates=3)
    (tmp_path / "victim.py").write_text(VICTIM)
    expected = open_run(run(scenario, tmp_path / "expected").path).digests()
    span_s = killed(tmp_path, tmp_path / "undisturbed", 0) * 0.8 if kills > 2 else 0.3
    draws, states = random.Random(7), []
    for attempt in range(4 * kills):
        number = (signal.SIGTERM, signal.SIGKILL)[len(states) % 2]
        out, workers = tmp_path / str(attempt), 2 * (len(states) % 5 == 4)
        killed(tmp_path, out, workers, number, draws.uniform(0, span_s))
        left = open_run(out / "study" / "latest")
        if left.state != "complete":  # Otherwise the signal came too late to count.
            states.append(left.state)
            assert resume_study(left.path, workers=0).state == "complete"
            assert not {".staging", "checkpoints", "RUNNING"} & set(os.listdir(left.path))
        assert open_run(left.path).digests() == expected
        if len(states) == kills:
            break
    assert states == ["interrupted", "died"] * (kills // 2)
