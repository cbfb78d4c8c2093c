"""Continuous integration can draw every slow test, and none of them can exceed its time limit."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

import pytest

from tests.rotation import ASSUMED_S, MARGIN, SHARE_S, draw, read_list

ROOT = Path(__file__).parents[1]
SUITE = """
import pytest

def test_quick(): pass

@pytest.mark.slow
def test_listed(): pass

@pytest.mark.slow
def test_unlisted(): pass

@pytest.mark.slow
def test_failing(): assert False

@pytest.mark.slow
def test_skipped(): pytest.skip()
"""
TIMES = """\
   7 tests/test_some.py::test_failing
  30 tests/test_some.py::test_listed
   9 tests/test_some.py::test_skipped
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    """Change into a small project that has copies of the plugins, and a list of its own."""
    tests = tmp_path / "tests"
    (tests / "engine/programs").mkdir(parents=True)
    for name in ("cutoff.py", "rotation.py", "tiers.py"):
        shutil.copy(ROOT / "tests" / name, tests)
    (tests / "__init__.py").touch()
    (tests / "second_tier.txt").touch()
    (tests / "slow_tests.txt").write_text(TIMES)
    (tests / "test_some.py").write_text(SUITE)
    (tests / "engine/programs/test_always.py").write_text(SUITE)
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers =\n  slow\n  quick\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", "xdist.plugin,tests.tiers,tests.rotation,tests.cutoff")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    return tests


def output_of(*options):
    command = [sys.executable, "-m", "pytest", "-m", "slow", "-rA", *map(str, options)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120).stdout


def test_a_test_longer_than_a_share_is_drawn_about_as_often_as_a_short_one():
    seconds = {f"short {number}": 20 for number in range(99)} | {"long": 3 * SHARE_S}
    drawn = Counter()
    for commit in range(500):
        share = draw(seconds, str(commit))
        drawn.update(share)
        assert sum(seconds[test] for test in share) >= SHARE_S
        assert sum(seconds[test] for test in share[1:]) < SHARE_S
        assert "long" not in share[1:]
    assert drawn.keys() == seconds.keys()
    assert drawn["long"] == pytest.approx(drawn.total() / len(seconds), rel=0.5)


def test_the_commit_alone_determines_the_share():
    seconds = {str(number): 50 for number in range(100)}
    assert draw(seconds, "a") == draw(dict(reversed(seconds.items())), "a") != draw(seconds, "b")


@pytest.mark.skipif(not shutil.which("bash"), reason="needs bash")
def test_commits_draw_every_check_of_portability():
    def said(*words):
        return subprocess.check_output([ROOT / ".ci/portability", *words], text=True).split()

    drawn = Counter(name for commit in range(40) for name in said("--draw", f"{commit:012x}"))
    assert drawn.total() == 40
    assert sorted(drawn) == sorted(said("--list"))
    assert said("--draw", "abc") == said("--draw", "abc")


def test_every_measured_test_fits_between_the_deadline_and_the_limit():
    script = (ROOT / ".ci/run").read_text("utf-8")
    minute = dict(re.findall(r"(?m)^(deadline|limit)=.* \+ (\d+) \* 60", script))
    longest_s = 60 * (int(minute["limit"]) - int(minute["deadline"])) / MARGIN
    too_long = {test: seconds for test, seconds in read_list().items() if seconds > longest_s}
    assert not too_long, f"split these tests into cases of at most {longest_s:.0f} s"


@pytest.mark.parametrize("workers", [0, 2])
def test_unlisted_tests_are_drawn_but_not_those_of_every_run(project, workers):
    said = output_of("--rotate", "abc", "-n", workers)
    assert "PASSED tests/test_some.py::test_unlisted" in said
    assert f"{ASSUMED_S} s  tests/test_some.py::test_unlisted (assumed time)" in said
    assert "30 s  tests/test_some.py::test_listed\n" in said
    assert "1 failed, 2 passed, 1 skipped" in said
    assert "test_always" not in said


def test_a_test_starts_only_by_the_deadline_and_if_it_can_end_by_the_limit(project):
    assert "4 skipped" in output_of("--rotate", "abc", "--deadline", time.time())
    said = output_of("--rotate", "abc", "--limit", time.time() + ASSUMED_S)
    assert "NOT TESTED: tests/test_some.py::test_unlisted might not end" in said
    assert "PASSED tests/test_some.py::test_listed" in said


def test_a_cutoff_names_what_it_leaves_out(project):
    said = output_of("--cutoff", time.time(), "-n", 2)
    assert "NOT TESTED for lack of time: 8 tests" in said
    assert "    4  tests/test_some.py" in said


def test_before_the_cutoff_all_tests_run_from_a_file_that_the_commit_draws(project):
    outputs = [output_of("--cutoff", "inf", "--first-file-by", commit) for commit in "ad"]
    assert all("2 failed, 4 passed, 2 skipped" in said for said in outputs)
    assert len({re.search(r"PASSED (\S+)", said)[1] for said in outputs}) == 2


def test_a_test_that_does_not_pass_keeps_its_time(project):
    output_of("--measure-slow", "tests/test_some.py")
    rows = (line.split() for line in (project / "slow_tests.txt").read_text().splitlines())
    seconds = {test.partition("::test_")[2]: int(taken) for taken, test in rows}
    assert seconds.keys() == {"failing", "listed", "skipped", "unlisted"}
    assert seconds["failing"] == 7
    assert seconds["skipped"] == 9
    assert seconds["listed"] < 30


@pytest.mark.skipif(not shutil.which("timeout"), reason="needs GNU timeout")
def test_a_test_that_hangs_is_stopped_at_the_limit_and_fails_the_run(project):
    hanging = "import pytest, time\n@pytest.mark.slow\ndef test_listed(): time.sleep(100)\n"
    (project / "test_some.py").write_text(hanging)
    (project / "slow_tests.txt").write_text("0 tests/test_some.py::test_listed\n")
    limit = str(int(time.time()) + 12)
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    ended = subprocess.run(
        [ROOT / ".ci/share", "abc", limit, limit],
        env=os.environ | {"PATH": path, "PYTEST_XDIST_AUTO_NUM_WORKERS": "1"},
        capture_output=True,
        text=True,
        timeout=90,
    )
    assert ended.returncode == 124
    assert "STOPPED before its end: tests/test_some.py::test_listed" in ended.stdout
