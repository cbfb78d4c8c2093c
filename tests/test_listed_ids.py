"""Every test that a list or a script names exists.

Otherwise a test that was moved or renamed would silently change its tier, or lose its time.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests import rotation, tiers
from tests.compiled.test_compiled_core import INTERPRETED_ONLY, NOT_ABOUT_THE_CORE, SUITES

ROOT = Path(__file__).parents[1]
COLLECT = """
import json, pathlib, sys, pytest
class Writer:
    def pytest_collection_finish(self, session):
        is_slow = {item.nodeid: bool(item.get_closest_marker("slow")) for item in session.items}
        pathlib.Path(sys.argv[1]).write_text(json.dumps(is_slow))
sys.exit(pytest.main(["--collect-only", "-qq", "-p", "no:cacheprovider"], [Writer()]))
"""
BEGINNINGS = {
    "ALWAYS_QUICK": [tiers.ALWAYS_QUICK],
    "NEVER_DRAWN": rotation.NEVER_DRAWN,
    "INTERPRETED_ONLY": INTERPRETED_ONLY,
    "NOT_ABOUT_THE_CORE": NOT_ABOUT_THE_CORE,
    "SUITES": [f"tests/{suite}/" for suite in SUITES],
}


@pytest.fixture(scope="module")
def is_slow(tmp_path_factory):
    """Return, for the id of each test of the whole suite, whether it is marked as slow."""
    file = tmp_path_factory.mktemp("collected") / "ids.json"
    command = [sys.executable, "-c", COLLECT, file]
    ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert ended.returncode == 0, ended.stdout[-4000:]
    return json.loads(file.read_text())


def test_every_function_of_the_second_tier_exists(is_slow):
    functions = {tiers.function_of(test) for test in is_slow}
    assert [name for name in tiers.LIST.read_text("utf-8").split() if name not in functions] == []


def test_every_measured_test_exists_and_is_slow(is_slow):
    assert [test for test in rotation.read_list() if not is_slow.get(test)] == []


@pytest.mark.parametrize("name", BEGINNINGS)
def test_every_beginning_of_an_id_matches_a_test(is_slow, name):
    unmatched = [b for b in BEGINNINGS[name] if not any(test.startswith(b) for test in is_slow)]
    assert unmatched == []


def test_the_slow_tests_that_are_never_drawn_are_those_that_the_scripts_run(is_slow):
    run = "".join((ROOT / ".ci" / name).read_text("utf-8") for name in ("run", "portability"))
    commands = re.findall(r"(?m)\.venv/bin/pytest .*", run.replace("\\\n", ""))
    named = tuple(re.findall(r'tests/[^\s"]+', "\n".join(commands)))
    python = (ROOT / ".ci/python").read_text("utf-8")
    file, words = re.search(r'(tests/\S+) \\\s+-k "(.+?)"', python).groups()
    selected = re.compile(f"{file}::.*({words.replace(' or ', '|')})")
    slow = [test for test in is_slow if is_slow[test]]
    always = [test for test in slow if test.startswith(named) or selected.match(test)]
    assert always == [test for test in slow if test.startswith(rotation.NEVER_DRAWN)]


@pytest.mark.parametrize(
    "file", [".ci/run", ".ci/portability", ".ci/python", ".ci/share", "tests/README.md"]
)
def test_every_path_of_tests_in_a_file_exists(file):
    text = (ROOT / file).read_text("utf-8")
    patterns = re.findall(r"(?<![\w/])tests/(?:[\w/*.]|\{[\w/,]+\})*[\w/]", text)
    assert patterns
    # The shell expands braces and stars, as it does in the scripts.
    ended = subprocess.run(
        ["bash", "-c", f"ls -d {' '.join(patterns)}"], cwd=ROOT, capture_output=True, text=True
    )
    assert ended.returncode == 0, ended.stderr
