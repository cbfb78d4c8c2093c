"""A run has one writer, on any file system, and on whichever machine its last writer ran."""

import errno
import json
import os
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from sim.record.folder import locks
from sim.record.folder.locks import LockHeld, RunLock, lock_is_held
from sim.record.folder.runs import RunError, open_run
from sim.record.folder.writer import RunWriter


@pytest.fixture(autouse=True)
def _file_system_without_locks(monkeypatch):
    def refuse(*_):
        raise OSError(errno.ENOSYS, "Function not implemented")

    monkeypatch.setattr("fcntl.flock", refuse)
    monkeypatch.setattr(locks, "HEARTBEAT_S", 0.02)


def start(root):
    scenario = {"scenario_name": "s", "scenario_text": "a: b\n", "scenario_digest": "ab" * 32}
    return RunWriter.start(root, **scenario, seed=1, detail="blocks", command=[])


def left_by_another_machine(path, age_s, token="1f"):
    owner = {"token": token, "heartbeat_s": time.time() - age_s, "host": "node7", "pid": 41}
    path.write_text(json.dumps(owner))


def test_a_living_owner_keeps_its_run(tmp_path):
    writer = start(tmp_path)
    assert open_run(writer.path).state == "running"
    with pytest.raises(RunError, match=f"still in progress in process {os.getpid()} on .*"):
        RunWriter.resume(open_run(writer.path))
    writer.finish("complete")
    assert not (writer.path / "RUNNING").exists()


def test_an_owner_on_another_machine_is_known_by_its_heartbeat(tmp_path, monkeypatch):
    lock = RunLock(tmp_path / "RUNNING")
    monkeypatch.setattr(locks, "_machine", lambda: "another")
    assert lock_is_held(tmp_path / "RUNNING")
    with pytest.raises(LockHeld, match=f"process {os.getpid()} on"):
        RunLock(tmp_path / "RUNNING")
    lock.release()


@pytest.mark.integration
def test_a_silent_owner_is_waited_for_and_then_replaced(tmp_path, caplog):
    path = tmp_path / "RUNNING"
    left_by_another_machine(path, locks.STALE_S + 1)
    assert not lock_is_held(path)
    left_by_another_machine(path, locks.STALE_S - 0.5)
    expiry_s = json.loads(path.read_text())["heartbeat_s"] + locks.STALE_S
    RunLock(path).release()
    assert time.time() >= expiry_s - 0.01
    assert not list(tmp_path.iterdir())


def test_a_heartbeat_from_a_clock_that_is_ahead_expires_too(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(locks, "STALE_S", 0.1)
    left_by_another_machine(tmp_path / "RUNNING", -3600)
    RunLock(tmp_path / "RUNNING").release()
    assert "whether process 41 on 'node7' is still using" in caplog.text


@pytest.mark.parametrize("content", [b"", b'{"token": "1', bytes(64), b"[1]"])
def test_a_lock_file_that_names_nobody_is_taken_over(tmp_path, content):
    path = tmp_path / "RUNNING"
    path.write_bytes(content)
    os.utime(path, (1, 1))
    assert not lock_is_held(path)
    lock = RunLock(path)
    assert lock_is_held(path)
    lock.release()


def test_a_process_that_died_while_taking_over_blocks_nobody(tmp_path):
    left_by_another_machine(tmp_path / "RUNNING", 100)
    left_by_another_machine(tmp_path / ".RUNNING.1f", 100, token="2e")
    RunLock(tmp_path / "RUNNING").release()
    assert not list(tmp_path.iterdir())


def test_one_of_many_takes_a_dead_run_over(tmp_path):
    path, together = tmp_path / "RUNNING", threading.Barrier(6)

    def take(_):
        together.wait()
        try:
            return RunLock(path)
        except LockHeld:
            return None

    for round_ in range(10):
        left_by_another_machine(path, 100, token=f"a{round_}")
        with ThreadPoolExecutor(6) as pool:
            (winner,) = filter(None, list(pool.map(take, range(6))))
        winner.release()
        assert not winner.lost
        assert not list(tmp_path.iterdir())


def test_a_writer_that_has_lost_its_run_does_not_finish_it(tmp_path, monkeypatch):
    monkeypatch.setattr(locks, "HEARTBEAT_S", 600)  # As if the process were suspended.
    first = start(tmp_path)
    monkeypatch.setattr(locks, "_machine", lambda: "another")
    monkeypatch.setattr(locks, "STALE_S", 0)
    second = RunWriter.resume(open_run(first.path))
    with pytest.raises(RunError, match="another process has taken over this run"):
        first.finish("complete", verdict="violated")
    assert open_run(first.path).state == "running"
    second.finish("complete", verdict="met")
    assert open_run(first.path).verdict == "met"


def test_a_run_that_was_finished_meanwhile_is_not_resumed(tmp_path):
    writer = start(tmp_path)
    seen_early = open_run(writer.path)
    writer.finish("complete")
    with pytest.raises(RunError, match="is complete"):
        RunWriter.resume(seen_early)
    assert open_run(writer.path).state == "complete"
    assert not (writer.path / "RUNNING").exists()


def test_a_copy_of_a_live_run_is_not_held_for_ever(tmp_path, monkeypatch):
    writer = start(tmp_path)
    copy = shutil.copytree(writer.path, tmp_path / "copy")
    monkeypatch.setattr(locks, "STALE_S", 0)
    assert (open_run(writer.path).state, open_run(copy).state) == ("running", "died")
    writer.finish("complete")
