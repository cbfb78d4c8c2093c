"""A test that crashes its process is reported with the place of the crash."""

import subprocess
import sys
from pathlib import Path

import pytest

SUITE = """
import os, resource

def fatal_step():
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    os.abort()

def test_crash():
    fatal_step()
"""


@pytest.mark.integration
def test_the_report_of_a_crashed_test_has_its_traceback(tmp_path):
    (tmp_path / "conftest.py").write_bytes(Path(__file__).with_name("crashes.py").read_bytes())
    (tmp_path / "test_some.py").write_text(SUITE, "utf-8")
    command = [sys.executable, "-m", "pytest", "-q", "-n", "1", "--max-worker-restart", "0"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "in fatal_step" in done.stdout.partition("FAILURES")[2]
