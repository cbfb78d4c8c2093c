"""The two tiers of tests: `-m quick` selects the first, and continuous integration runs both.

A test is quick unless it is marked `slow` or `benchmark`, or its function is listed in
`second_tier.txt`. That list is measured, not written: `pytest --measure-tiers` with the whole suite
renews it. A new test is therefore quick until the list is renewed.
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Generator
from pathlib import Path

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


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("measure_tiers"):
        config.pluginmanager.register(Measurement(writes=not hasattr(config, "workerinput")))


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    second = set(LIST.read_text("utf-8").split())
    for item in items:
        is_apart = item.get_closest_marker("slow") or item.get_closest_marker("benchmark")
        if not is_apart and function_of(item.nodeid) not in second:
            item.add_marker(pytest.mark.quick)


class Measurement:
    """Measures the CPU time of tests in the workers, and writes the list in the main process."""

    def __init__(self, *, writes: bool) -> None:
        self._writes = writes
        self._fixtures_s: dict[pytest.FixtureDef[object], float] = {}
        self._began_s = 0.0
        self._costs: defaultdict[str, list[tuple[float, float]]] = defaultdict(list)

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
        self._began_s = cpu_s()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self, item: pytest.Function) -> None:
        used = (each[-1] for each in item._fixtureinfo.name2fixturedefs.values())
        shared_s = sum(self._fixtures_s.get(fixture, 0) for fixture in used)
        item.user_properties.append(("cpu_s", (cpu_s() - self._began_s, shared_s)))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if cost := report.when == "teardown" and dict(report.user_properties).get("cpu_s"):
            self._costs[function_of(report.nodeid)].append(cost)

    def pytest_sessionfinish(self) -> None:
        if not self._writes:
            return
        second = set(LIST.read_text("utf-8").split()) - self._costs.keys()
        for function, cases in self._costs.items():
            own_s, shared_s = sum(own for own, _ in cases), max(shared for _, shared in cases)
            is_long = own_s > min(TEST_S * len(cases), FUNCTION_S) or shared_s > FIXTURE_S
            if is_long and not function.startswith(ALWAYS_QUICK):
                second.add(function)
        LIST.write_text("".join(f"{function}\n" for function in sorted(second)), "utf-8")
