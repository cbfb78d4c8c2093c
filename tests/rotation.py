"""The share of the slow tests that continuous integration runs for one commit.

`pytest -m slow --rotate COMMIT` puts all slow tests in an order that depends only on the commit,
and draws them until their times fill the share. The last one may overfill it, so a long test is
drawn about as often as a short one. `slow_tests.txt` supplies the times, and a test that it lacks
is assumed to be long. `pytest -m slow --measure-slow` renews the times of the tests that pass.
"""

from __future__ import annotations

import hashlib
import math
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from tests.tiers import cost_of

LIST = Path(__file__).with_name("slow_tests.txt")
SHARE_S = 400
"""No further test is drawn once the drawn ones take this many seconds together."""
ASSUMED_S = 200
"""The seconds of a test that has not been measured. Nine of ten measured tests take less."""
MARGIN = 2.5
"""A test starts only if it would end by the limit at this multiple of its time. Some machines take
twice as long as the one that measured it."""
NEVER_DRAWN = (
    "tests/test_scenarios.py::test_the_main_job_is_met[phase7_under_fire]",
    "tests/export/deploy/test_cluster.py::",
    "tests/export/deploy/test_chart.py::",
    "tests/engine/programs/",
    "tests/compiled/test_compiled_core.py::test_digests_are_those",
    "tests/compiled/test_compiled_core.py::test_a_resumed_run",
    "tests/compiled/test_compiled_core.py::test_a_named_tuple",
    "tests/compiled/test_compiled_core.py::test_the_exhaustive_search",
)
"""How the ids of the slow tests begin that `.ci/run` and its checks of portability name."""


def read_list() -> dict[str, int]:
    """Return the measured seconds of slow tests, by test id."""
    rows = (line.split(maxsplit=1) for line in LIST.read_text("utf-8").splitlines())
    return {test: int(seconds) for seconds, test in rows}


def draw(seconds: Mapping[str, int], commit: str) -> list[str]:
    """Return the tests of a commit's share, in the order in which they should start."""

    def place(test: str) -> bytes:
        return hashlib.sha256(f"{commit} {test}".encode()).digest()

    chosen = []
    total_s = 0
    for test in sorted(seconds, key=place):
        if total_s >= SHARE_S:
            break
        chosen.append(test)
        total_s += seconds[test]
    # The longest starts first, so that the others run beside it and the deadline cannot skip it.
    longest = max(chosen, key=seconds.__getitem__, default=None)
    return sorted(chosen, key=lambda test: test != longest)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rotate", metavar="COMMIT", help="run this commit's share of the slow tests")
    parser.addoption(
        "--deadline",
        type=float,
        default=math.inf,
        metavar="UNIX_TIME",
        help="with --rotate, start no test after this time",
    )
    parser.addoption(
        "--limit",
        type=float,
        default=math.inf,
        metavar="UNIX_TIME",
        help="with --rotate, skip each test that might not end by this time",
    )
    parser.addoption(
        "--measure-slow", action="store_true", help=f"renew {LIST.name} for the tests that pass"
    )


def pytest_configure(config: pytest.Config) -> None:
    if commit := config.getoption("rotate"):
        rotation = Rotation(commit, config.getoption("deadline"), config.getoption("limit"))
        config.pluginmanager.register(rotation)
    if config.getoption("measure_slow") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(Renewal())


class Rotation:
    """Selects a commit's share, skips what is too late, and prints what was chosen.

    It stops no test that has started. `.ci/run` does that from outside, which also works for a
    test that hangs in machine code or in a child process.
    """

    def __init__(self, commit: str, deadline_s: float, limit_s: float) -> None:
        self._commit = commit
        self._deadline_s = deadline_s
        self._limit_s = limit_s
        self._measured = read_list()
        self._chosen: list[str] = []
        self._running: set[str] = set()

    def _seconds(self, test: str) -> int:
        return self._measured.get(test, ASSUMED_S)

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        slow = {
            item.nodeid: item
            for item in items
            if item.get_closest_marker("slow") and not item.nodeid.startswith(NEVER_DRAWN)
        }
        self._chosen = draw({test: self._seconds(test) for test in slow}, self._commit)
        config.hook.pytest_deselected(items=[i for i in items if i.nodeid not in self._chosen])
        items[:] = [slow[test] for test in self._chosen]

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, ids: Sequence[str]) -> None:
        """Learn the share from a worker, because the main process of `-n` collects nothing."""
        self._chosen = list(ids)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        now_s = time.time()
        if now_s > self._deadline_s:
            pytest.skip(f"NOT TESTED: {item.nodeid} did not start by the deadline")
        if now_s + MARGIN * self._seconds(item.nodeid) > self._limit_s:
            pytest.skip(f"NOT TESTED: {item.nodeid} might not end by the limit")

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        self._running.add(nodeid)

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        self._running.discard(nodeid)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        say = terminalreporter.line
        terminalreporter.section(f"this commit's share: {len(self._chosen)} slow tests")
        for test in self._chosen:
            note = "" if test in self._measured else " (assumed time)"
            say(f"{self._seconds(test):5} s  {test}{note}")
        for test in sorted(self._running):
            say(f"STOPPED before its end: {test}")
        say(f"Repeat this choice with: pytest -m slow --rotate {self._commit}")
        say("Renew the times with: pytest -m slow --measure-slow")


class Renewal:
    """Writes the list after each slow test, so that an interrupted measurement is kept.

    A test that fails or is skipped keeps its entry, because it did not run for its usual time.
    """

    def __init__(self) -> None:
        self._not_passed: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if not report.passed:
            self._not_passed.add(report.nodeid)
        cost = cost_of(report)
        if cost is None or "slow" not in report.keywords or report.nodeid in self._not_passed:
            return
        seconds = read_list()
        # Wall time counts waiting, and CPU time counts work on several processors. A shared
        # fixture counts for each of its tests, because any of them may be drawn alone.
        seconds[report.nodeid] = math.ceil(max(cost.wall_s, cost.own_s + cost.shared_s))
        LIST.write_text("".join(f"{seconds[test]:4} {test}\n" for test in sorted(seconds)), "utf-8")
