"""The tiers, `--ci` and `--seed-offset`, each on a small suite in a separate pytest process."""

import os
import re
import subprocess
import sys

import pytest

from sim.world.chance import Chance
from tests.support.paths import ROOT
from tests.support.startup.sitecustomize import VARIABLE

pytestmark = pytest.mark.integration

SUITE = """
import pytest
from tests import tiers

spent = []
tiers.cpu_s = lambda: sum(spent)
too_long_s = tiers.CPU_LIMITS_S["quick"] + 1

def test_short(): pass
def test_long(): spent.append(too_long_s)
@pytest.mark.integration
def test_long_and_marked(): spent.append(too_long_s)
def test_missing_tool(): pytest.skip("no helm")
@pytest.mark.skipif(True, reason="another platform")
def test_other_platform(): pass
"""


@pytest.fixture
def outcomes(tmp_path):
    def run(suite, *options):
        (tmp_path / "test_some.py").write_text(suite, "utf-8")
        command = [sys.executable, "-m", "pytest", "-v", "-p", "tests.tiers", "-p", "tests.seeds"]
        env = {name: value for name, value in os.environ.items() if name != VARIABLE}
        env |= {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        done = subprocess.run([*command, *options], cwd=tmp_path, env=env, capture_output=True)
        return done.returncode, dict(re.findall(r"::test_(\w+) ([A-Z]+)", done.stdout.decode()))

    return run


def test_unmarked_tests_are_quick_and_have_no_limits_outside_ci(outcomes):
    code, found = outcomes(SUITE, "-m", "quick")
    assert (code, list(found)) == (0, ["short", "long", "missing_tool", "other_platform"])


def test_ci_fails_a_long_test_and_a_missing_tool(outcomes):
    code, found = outcomes(SUITE, "--ci")
    assert (code, len(found)) == (1, 5)
    assert [name for name in found if found[name] == "FAILED"] == ["long", "missing_tool"]


def test_ci_fails_a_module_whose_library_is_missing(outcomes):
    code, _ = outcomes("import pytest\npytest.importorskip('nonesuch')", "--ci")
    assert code == pytest.ExitCode.INTERRUPTED


@pytest.mark.replay
def test_a_seed_offset_reaches_child_processes_and_deselects_replays(outcomes):
    draws = Chance(12, 0).key("a"), Chance(12, 0).stream("a").random()
    check = "from sim.world.chance import Chance; chance = Chance(5, 0); "
    check += f"assert (chance.key('a'), chance.stream('a').random()) == {draws}"
    suite = f"""
import pytest, subprocess, sys
def test_here(): {check}
def test_child(): subprocess.run([sys.executable, "-c", {check!r}], check=True)
@pytest.mark.replay
def test_stored(): pass
"""
    assert outcomes(suite, "--seed-offset", "7") == (0, {"here": "PASSED", "child": "PASSED"})
