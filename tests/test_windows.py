"""What can be told of Windows from elsewhere: no module of Unix is needed, its calls are made."""

from __future__ import annotations

import subprocess
import sys
import tomllib
import zoneinfo
from datetime import datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from sim.world.memory import machine_memory_bytes, peak_memory_bytes

ROOT = Path(__file__).resolve().parent.parent
WITHOUT_UNIX = """
import importlib, sys
from pathlib import Path

for name in ("resource", "fcntl", "pwd", "grp", "termios"):
    sys.modules[name] = None  # importing it fails
names = [
    ".".join(path.with_suffix("").parts).removesuffix(".__init__")
    for path in sorted(Path("sim").rglob("*.py"))
    if path.name != "__main__.py"
]
for name in names:
    importlib.import_module(name)

import sim
short = ["duration=1 s", "expect.1.liveness.commit_within=1 s"]
outcome = sim.run(sim.load_scenario("scenarios/smoke.yaml", short), sys.argv[1])
for path in Path(sys.argv[1]).rglob("*"):
    assert not set(path.name) & set('<>:"|?*'), path.name
print(len(names), outcome.path.name, sim.open_run(outcome.path).state)
"""


@pytest.mark.slow
def test_everything_is_imported_and_runs_without_the_modules_of_unix(tmp_path: Path) -> None:
    ran = subprocess.run(
        [sys.executable, "-c", WITHOUT_UNIX, str(tmp_path)],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert ran.returncode == 0, ran.stderr
    count, name, state = ran.stdout.split()[-3:]
    assert int(count) > 300
    assert state == "complete"
    assert (tmp_path / "smoke" / name / "DONE").is_file()


def test_windows_is_asked_for_memory_by_psutil(monkeypatch: pytest.MonkeyPatch) -> None:
    process = SimpleNamespace(memory_info=lambda: SimpleNamespace(peak_wset=890 << 20))
    monkeypatch.setattr(psutil, "Process", lambda: process)
    monkeypatch.setattr(psutil, "virtual_memory", lambda: SimpleNamespace(total=24 << 30))
    monkeypatch.setattr(sys, "platform", "win32")
    found = machine_memory_bytes(), peak_memory_bytes()
    monkeypatch.undo()
    assert found == (24 << 30, 890 << 20)


@pytest.mark.integration
def test_a_compiling_process_loads_scipy_first_and_does_not_read_standard_input() -> None:
    """On Windows, SciPy's Fortran runtime waits for any read of standard input while it loads."""
    script = (
        "import os, sys\n"
        "from sim.world.kernels import worker\n"
        "def listen(pipe, requests):\n"
        "    is_loaded = 'scipy.linalg.cython_blas' in sys.modules\n"
        "    print(is_loaded, os.read(0, 9), os.read(pipe, 9), file=sys.stderr, flush=True)\n"
        "    os._exit(0)\n"
        "worker._listen = listen\n"
        "worker.serve()"
    )
    command = [sys.executable, "-c", script]
    ran = subprocess.run(command, cwd=ROOT, input=b"asked", capture_output=True, timeout=300)
    assert ran.stderr.strip() == b"True b'' b'asked'"


def test_time_zones_are_known_without_a_database_of_the_system() -> None:
    required = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    assert any(each.startswith("tzdata") for each in required)
    zoneinfo.reset_tzpath([])
    try:
        berlin = zoneinfo.ZoneInfo.no_cache("Europe/Berlin")
    finally:
        zoneinfo.reset_tzpath()
    assert berlin.utcoffset(datetime(2024, 1, 15)) == timedelta(hours=1)
