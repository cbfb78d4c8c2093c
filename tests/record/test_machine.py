"""What a manifest says of the software, and what a process says of its memory."""

import subprocess
import sys
from pathlib import Path

import pytest

import sim
from sim.record.machine import source_names

PACKAGE = Path(sim.__file__).parent


def test_the_source_digest_covers_all_data_files_of_the_simulation():
    layers = ("protocol", "settings", "world", "scenario", "record", "monitor", "engine")
    files = {path for layer in layers for path in (PACKAGE / layer).rglob("*.*")}
    files = {path for path in files if "__pycache__" not in path.parts}
    left_out = {path.suffix for path in files - {PACKAGE / name for name in source_names(PACKAGE)}}
    assert left_out <= {".md"}


def test_a_wheel_has_the_source_files_of_a_checkout(tmp_path):
    shared = ["a.py", "scenario/rules.yaml", "world/access.cedar"]
    for name in [*shared, "scenarios/own/b.py", "compiled-1f/a.json", ".a.py", ".copies/a.py"]:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    assert source_names(tmp_path) == shared


@pytest.mark.integration
def test_a_new_process_reports_its_own_memory_and_not_that_of_its_parent():
    held = b"x" * (200 << 20)
    code = "from sim.world.memory import peak_memory_bytes; print(peak_memory_bytes())"
    assert 1 << 20 < int(subprocess.check_output([sys.executable, "-c", code])) < len(held) // 2
