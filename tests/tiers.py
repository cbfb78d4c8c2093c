"""The two tiers of tests: `-m quick` selects the first, and continuous integration runs both.

A test is quick unless it is marked `slow` or `benchmark`, or its function is listed in
`second_tier.txt`. That list is measured, not written: `pytest --measure-tiers` with the whole suite
renews it. A new test is therefore quick until the list is renewed, and `--name-long-tests` names
the quick tests that exceed the limits. `rotation.py` chooses among the slow tests.
"""

from __future__ import annotations

import os
import time
from collections import defaultdict
from collections.abc import Generator
from pathlib import Path
from typing import NamedTuple

import pytest

LIST = Path(__file__).with_name("second_tier.txt")
ALWAYS_QUICK = "tests/release/"
TEST_S, FUNCTION_S, FIXTURE_S = 0.25, 1.0, 1.0
"""CPU time that moves a function to the second tier: of its mean case, of all its cases together,
and of the shared fixtures that it needs."""


def function_of(node_id: str) -> str:
    """Return a test's id without its parameters."""
    return node_id.partition("[")[0]


def cpu_s() -> float:
    """Return the CPU time of this process and of its children that have ended."""
    return sum(os.times()[:4])


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--measure-tiers", action="store_true", help=f"renew {LIST.name} for the tests that run"
    )
    parser.addoption(
        "--name-long-tests",
        action="store_true",
        help="name the quick tests that exceed the limits of their tier, without failing them",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Stopwatch())
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(TierLimits(config))


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    second = set(LIST.read_text("utf-8").split())
    for item in items:
        is_apart = item.get_closest_marker("slow") or item.get_closest_marker("benchmark")
        if not is_apart and function_of(item.nodeid) not in second:
            item.add_marker(pytest.mark.quick)


class Cost(NamedTuple):
    """The CPU time of a test, that of the shared fixtures that it needs, and its wall time."""

    own_s: float
    shared_s: float
    wall_s: float


def cost_of(report: pytest.TestReport) -> Cost | None:
    """Return the cost of a test from the report of its teardown, and None from other reports."""
    figures = dict(report.user_properties).get("cost")
    return Cost(*figures) if report.when == "teardown" and figures else None


class Stopwatch:
    """Measures each test in the process that runs it, and adds the cost to its last report."""

    def __init__(self) -> None:
        self._fixtures_s: dict[pytest.FixtureDef[object], float] = {}
        self._began_s = self._began_wall_s = 0.0

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[object]) -> Generator[None]:
        began_s = cpu_s()
        try:
            return (yield)
        finally:
            if fixturedef.scope != "function":
                self._fixtures_s[fixturedef] = taken_s = cpu_s() - began_s
                self._began_s += taken_s

    def pytest_runtest_logstart(self) -> None:
        self._began_s, self._began_wall_s = cpu_s(), time.monotonic()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self, item: pytest.Function) -> None:
        used = (each[-1] for each in item._fixtureinfo.name2fixturedefs.values())
        shared_s = sum(self._fixtures_s.get(fixture, 0) for fixture in used)
        wall_s = time.monotonic() - self._began_wall_s
        item.user_properties.append(("cost", (cpu_s() - self._began_s, shared_s, wall_s)))


class TierLimits:
    """Holds the costs of test functions against the quick tier's limits, in the main process."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._costs: defaultdict[str, list[Cost]] = defaultdict(list)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if (cost := cost_of(report)) and not {"slow", "benchmark"} & set(report.keywords):
            self._costs[function_of(report.nodeid)].append(cost)

    def _too_long(self) -> dict[str, str]:
        """Return the functions that belong in the second tier, each with its cost in words."""
        found = {}
        for function, cases in sorted(self._costs.items()):
            own_s, shared_s = sum(c.own_s for c in cases), max(c.shared_s for c in cases)
            is_long = own_s > min(TEST_S * len(cases), FUNCTION_S) or shared_s > FIXTURE_S
            if is_long and not function.startswith(ALWAYS_QUICK):
                found[function] = f"{own_s:.2f} s, cases: {len(cases)}, fixtures: {shared_s:.2f} s"
        return found

    def pytest_sessionfinish(self) -> None:
        if self._config.getoption("measure_tiers"):
            not_run = set(LIST.read_text("utf-8").split()) - self._costs.keys()
            second = sorted(not_run | self._too_long().keys())
            LIST.write_text("".join(f"{function}\n" for function in second), "utf-8")

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if not self._config.getoption("name_long_tests"):
            return
        second = set(LIST.read_text("utf-8").split())
        named = {name: cost for name, cost in self._too_long().items() if name not in second}
        terminalreporter.section(f"quick tests over the limit of CPU time: {len(named)}")
        for name, cost in named.items():
            terminalreporter.line(f"{name} ({cost})")
        if named:
            terminalreporter.line(f"Make them faster, or renew {LIST.name} with --measure-tiers.")
