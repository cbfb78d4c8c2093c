"""Machine code is kept by the state of its sources, and a cache that fails never ends a run."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from sim.compiled import cache as places
from sim.world.kernels import cache as kernel_cache

USE = """
import sys
from sim.world.kernels.compiler import entry_kernel

@entry_kernel()
def twice(x):
    return 2 * x

results = [twice(eval(value)) for value in sys.argv[1:]]
# What was read from the cache knows nothing of its compilation.
print(results, sum(made.metadata is not None for made in twice.dispatcher.overloads.values()))
"""


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("NUMBA_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.setenv("NUMBA_DISABLE_JIT", "0")
    return tmp_path / "cache"


def start(*values: str, program: str = USE) -> subprocess.Popen[str]:
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    command = [sys.executable, "-c", program, *values]
    return subprocess.Popen(
        command, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    )


def use(*values: str, program: str = USE) -> tuple[str, str]:
    """Double values in a new process; return the results with how many signatures it compiled, and
    what it complained of."""
    process = start(*values, program=program)
    told, complaints = process.communicate()
    assert process.returncode == 0, complaints
    return told.strip(), complaints.strip()


def files(root: Path) -> list[Path]:
    return sorted(root.rglob("*.code"))


@pytest.mark.integration
def test_a_second_process_reads_what_the_first_compiled(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(6):
        (root / f"kernels-{number}").mkdir(parents=True)
    assert use("4", "0.5") == ("[8, 1.0] 2", "")
    assert use("4", "0.5") == ("[8, 1.0] 0", "")
    assert len(files(root)) == 2
    assert len(list(root.glob("kernels-*"))) == 3, "few folders of other sources are kept"
    name = files(root)[0].name.rsplit("-", 1)[0]
    assert kernel_cache.is_compiled(name)
    assert not kernel_cache.is_compiled("another")


@pytest.mark.slow
def test_a_damaged_file_is_compiled_again(root: Path) -> None:
    use("4")
    (file,) = files(root)
    whole = file.read_bytes()
    for damage in (whole[:-1], b""):
        file.write_bytes(damage)
        assert use("4") == ("[8] 1", "")
        assert len(file.read_bytes()) == len(whole)


@pytest.mark.integration
def test_a_folder_that_takes_no_files_is_reported_once(root: Path) -> None:
    root.write_text("a file where the folder should be", encoding="utf-8")
    told, complaint = use("4", "0.5")
    assert told == "[8, 1.0] 2"
    assert len(complaint.splitlines()) == 1
    assert str(root) in complaint


@pytest.mark.slow
def test_processes_that_write_at_once_leave_whole_files(root: Path) -> None:
    running = [start("4") for _ in range(3)]
    assert [process.communicate()[1] for process in running] == ["", "", ""]
    assert [process.returncode for process in running] == [0, 0, 0]
    assert len(files(root)) == 1
    assert use("4") == ("[8] 0", "")


def test_nothing_is_kept_where_no_folder_is_known(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(kernel_cache, "roots", tuple)
    kernel_cache._write("name", b"data")
    assert len(caplog.messages) == 1


def test_a_missing_home_directory_is_no_error(monkeypatch: pytest.MonkeyPatch) -> None:
    def no_home() -> Path:
        raise RuntimeError("Could not determine home directory.")

    for name in ("NUMBA_CACHE_DIR", "XDG_CACHE_HOME", "LOCALAPPDATA"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(Path, "home", no_home)
    assert places.roots() == (places.PACKAGE / "world" / "__pycache__",)


def test_the_folder_changes_with_any_source(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "agents" / "stages").mkdir(parents=True)
    (tmp_path / "kernels.py").write_text("A = 1\n", encoding="utf-8")
    far = tmp_path / "agents" / "stages" / "kernels.py"
    far.write_text("B = 1\n", encoding="utf-8")
    monkeypatch.setattr(kernel_cache, "_WORLD", tmp_path)
    before = kernel_cache.sources_digest()
    assert kernel_cache.sources_digest() == before
    far.write_text("B = 2\n", encoding="utf-8")
    assert kernel_cache.sources_digest() != before


SHIP = """
import os, pathlib
from sim.world.kernels import cache
cache.SHIPPED = pathlib.Path(os.environ["SHIPPED"])
cache._X86_64_V3 += tuple(os.environ["ALSO_NEEDED"].split())
"""


@pytest.mark.slow
@pytest.mark.skipif(places.portable_processor() == "generic", reason="one level of processors")
def test_shipped_kernels_are_loaded_only_by_a_processor_that_runs_them(root, monkeypatch) -> None:
    shipped = root.with_name("shipped")
    with monkeypatch.context() as building:
        building.setenv("NUMBA_CACHE_DIR", str(shipped))
        building.setenv("NUMBA_CPU_NAME", places.portable_processor())
        building.setenv("NUMBA_CPU_FEATURES", "")
        assert use("4") == ("[8] 1", "")
    monkeypatch.setenv("SHIPPED", str(shipped))
    monkeypatch.setenv("ALSO_NEEDED", "")
    assert use("4", program=SHIP + USE) == ("[8] 0", "")
    assert not files(root)
    monkeypatch.setenv("ALSO_NEEDED", "an-instruction-that-no-processor-has")
    assert use("4", program=SHIP + USE) == ("[8] 1", "")
    assert len(files(root)) == len(files(shipped)) == 1
