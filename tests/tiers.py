"""The test tiers, and the rules that `--ci` enforces.

A test belongs to the slowest tier that it is marked with, and is `quick` if it has no such marker.
"""

from __future__ import annotations

import re
from collections.abc import Generator, Iterable
from os import times  # Some tests replace `os.times`.
from pathlib import Path

import pytest

CPU_LIMITS_S = {"benchmark": float("inf"), "slow": 900, "integration": 60, "quick": 30}
"""The limit for one test, or for its fixtures. Each leaves room for compiling a kernel.
They count CPU time, including that of child processes, because wall time depends on other load."""
_MODULE_TIER = re.compile(r"(?m)^pytestmark = .*pytest\.mark\.(integration|slow)\b")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--ci",
        action="store_true",
        help="fail tests that lack a tool or library, or that exceed their tier's CPU time limit",
    )


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("ci"):
        config.pluginmanager.register(CiRules())


def slow_after(count: int, cases: Iterable[object]) -> list[object]:
    """Mark all but the first `count` cases as slow. A tuple holds the arguments of one case."""
    rows = (case if isinstance(case, tuple) else (case,) for case in cases)
    slow = pytest.mark.slow
    return [pytest.param(*row, marks=slow if n >= count else ()) for n, row in enumerate(rows)]


def tier_of(item: pytest.Item) -> str:
    return next((tier for tier in CPU_LIMITS_S if item.get_closest_marker(tier)), "quick")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """For `-m quick`, skip the modules of other tiers. Some import libraries that `dev` lacks."""
    if config.getoption("markexpr") != "quick" or not collection_path.match("test_*.py"):
        return None
    return bool(_MODULE_TIER.search(collection_path.read_text("utf-8"))) or None


def pytest_itemcollected(item: pytest.Item) -> None:
    if tier_of(item) == "quick":
        item.add_marker(pytest.mark.quick)


def cpu_s() -> float:
    """Return the CPU time of this process and of its finished children."""
    return sum(times()[:4])


class CiRules:
    """Turns skips and overlong tests into failures.

    A `skipif` marker is still honoured: it says that a test does not apply to this platform or
    build. `pytest.skip` and `importorskip` say that something is missing.
    """

    def __init__(self) -> None:
        self._phase_started_s = 0.0

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(self) -> Generator[None, pytest.CollectReport, object]:
        report = yield
        if report.skipped:
            _fail(report, f"{report.longrepr[2]} (--ci allows no skips)")
        return report

    def pytest_runtest_logstart(self) -> None:
        self._phase_started_s = cpu_s()

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item
    ) -> Generator[None, pytest.TestReport, object]:
        report = yield
        spent_s = cpu_s() - self._phase_started_s
        self._phase_started_s += spent_s
        tier = tier_of(item)
        if report.skipped and not hasattr(report, "wasxfail"):
            if not any(marker.args[0] for marker in item.iter_markers("skipif")):
                _fail(report, f"{report.longrepr[2]} (--ci allows no skips)")
        elif report.passed and spent_s > CPU_LIMITS_S[tier]:
            limit = f"the limit for {tier} tests is {CPU_LIMITS_S[tier]}"
            _fail(report, f"took {spent_s:.0f} CPU-seconds, and {limit}: see tests/README.md")
        return report


def _fail(report: pytest.TestReport | pytest.CollectReport, reason: str) -> None:
    report.outcome = "failed"
    report.longrepr = reason
