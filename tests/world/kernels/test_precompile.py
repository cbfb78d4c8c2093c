"""Other processes compile kernels ahead, once, and neither fail a run nor outlive it."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from sim.world.kernels import precompile, worker
from sim.world.kernels.cache import is_tuned
from sim.world.kernels.compiler import dispatcher_of, entry_kernel, is_interpreted
from sim.world.kernels.status import WATCHER, Compilation

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(
        is_interpreted() or not is_tuned() or sys.platform != "linux", reason="needs the processes"
    ),
]

KERNELS = """
import os, pathlib, time
from sim.world.kernels.compiler import entry_kernel

with open(pathlib.Path(__file__).with_name("importers"), "a") as importers:
    print(os.getpid(), os.getppid(), file=importers)
if os.environ.setdefault("FIRST", str(os.getpid())) != str(os.getpid()):
    time.sleep(int(os.environ.get("HANG_S", 0)))

@entry_kernel()
def twice(x):
    return x * 2

@entry_kernel()
def thrice(x):
    return x * 3
"""
SCRIPT = """
import signal
from two_kernels import thrice, twice
from sim.world.kernels import precompile

signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job inherits "ignore".
precompile.cores = lambda: 2
precompile.precompile([(twice, 0), (thrice, 0)])
answers = twice(4), thrice(4)
versions = [made for kernel in (twice, thrice) for made in kernel.dispatcher.overloads.values()]
print(*answers, "compiled here:", sum(made.metadata is not None for made in versions))
"""
ELSEWHERE = "8 12 compiled here: 0\n"


class Script:
    """Starts a script without a main guard, which has two kernels compiled."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.cache = folder, folder / "cache"
        (folder / "two_kernels.py").write_text(KERNELS, encoding="utf-8")
        (folder / "script.py").write_text(SCRIPT, encoding="utf-8")
        (folder / "importers").touch()

    def start(self, **settings: str) -> subprocess.Popen[str]:
        paths = os.pathsep.join([str(self.folder), *sys.path])
        settings |= {"NUMBA_CACHE_DIR": str(self.cache), "PYTHONPATH": paths}
        return subprocess.Popen(
            [sys.executable, self.folder / "script.py"],
            env=os.environ | settings,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )

    def compilers(self) -> list[int]:
        """Return the ids of the processes that the scripts have started."""
        lines = (self.folder / "importers").read_text(encoding="utf-8").splitlines()
        return [int(own) for own, parent in map(str.split, lines) if int(parent) != os.getpid()]


def wait_until(holds: Callable[[], bool]) -> None:
    end_s = time.monotonic() + 120
    while not holds():
        assert time.monotonic() < end_s
        time.sleep(0.05)


def is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[0] != b"Z"
    except OSError:
        return False


@pytest.mark.slow
def test_scripts_that_start_at_once_compile_each_kernel_once(tmp_path: Path) -> None:
    script = Script(tmp_path)
    running = [script.start() for _ in range(3)]
    assert [process.communicate() for process in running] == [(ELSEWHERE, "")] * 3
    assert len(script.compilers()) == len(list(script.cache.rglob("*.code"))) == 2
    assert not any(map(is_running, script.compilers()))


@pytest.mark.slow
def test_kernels_arrive_although_no_folder_takes_them(tmp_path: Path) -> None:
    script = Script(tmp_path)
    script.cache.write_text("a file where the folder should be", encoding="utf-8")
    told, complaint = script.start().communicate()
    assert told == ELSEWHERE
    assert len(complaint.splitlines()) == 1
    assert str(script.cache) in complaint


def test_plain_numba_compiles_ahead_in_the_script_and_only_once(tmp_path: Path) -> None:
    script = Script(tmp_path)
    told = [script.start(CRETO_SIM_PLAIN_NUMBA="1").communicate() for _ in range(2)]
    assert told == [("8 12 compiled here: 2\n", ""), (ELSEWHERE, "")]
    assert script.compilers() == []


@pytest.mark.slow
def test_the_kernel_of_a_process_that_dies_is_compiled_here(tmp_path: Path) -> None:
    script = Script(tmp_path)
    process = script.start(HANG_S="100")
    wait_until(lambda: len(script.compilers()) == 2)
    for pid in script.compilers():
        os.kill(pid, signal.SIGKILL)
    assert process.communicate() == ("8 12 compiled here: 2\n", "")
    assert len(list(script.cache.rglob("*.code"))) == 2


@pytest.mark.parametrize("ending", ["SIGINT", "SIGKILL"])
def test_no_process_outlives_the_script(tmp_path: Path, ending: str) -> None:
    script = Script(tmp_path)
    process = script.start(HANG_S="1000")
    wait_until(lambda: len(script.compilers()) == 2)
    process.send_signal(signal.Signals[ending])
    assert process.communicate(timeout=120)[0] == ""
    wait_until(lambda: not any(map(is_running, script.compilers())))


@pytest.mark.parametrize(("cores", "gibibytes", "tried"), [(1, 64, 1), (64, 64, 3), (64, 2, 2)])
def test_processes_are_limited_by_cores_memory_and_work(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cores: int, gibibytes: int, tried: int
) -> None:
    started, told = [], []

    class Counted(worker.CompilingProcess):
        def __init__(self) -> None:
            started.append(Compilation.share)
            super().__init__()

    monkeypatch.setenv("NUMBA_CACHE_DIR", str(tmp_path))
    monkeypatch.setattr(sys, "executable", "false")
    monkeypatch.setattr(precompile, "CompilingProcess", Counted)
    monkeypatch.setattr(precompile, "cores", lambda: cores)
    monkeypatch.setattr(precompile, "machine_memory_bytes", lambda: gibibytes << 30)
    same = entry_kernel()(lambda x: x)
    before = WATCHER.set(told.append)
    for _ in range(2):
        precompile.precompile([(same, 0), (same, 0.5), (same, True), (same, 7)])
    WATCHER.reset(before)
    assert (started, told, Compilation.share) == ([0.0] * tried, [True, False], None)
    assert len(dispatcher_of(same).overloads) == 3


def test_kernels_are_compiled_here_if_no_process_can_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NUMBA_CACHE_DIR", str(tmp_path))
    monkeypatch.setattr(sys, "executable", str(tmp_path / "no-such-python"))
    negated = entry_kernel()(lambda x: -x)
    precompile.precompile([(negated, 0)])
    assert len(list(tmp_path.rglob("*.code"))) == 1
    assert negated(3) == -3
