"""End the second tier in time on a machine that is too slow for all of it, and say what is left.

`pytest --cutoff UNIX_TIME` starts no test after that time. `--first-file-by COMMIT` begins at a
file that the commit determines, so that no test is always among the last.
"""

from __future__ import annotations

import math
import time
import zlib
from collections import Counter

import pytest

_CUT_OFF = ("cut_off", True)
"""The property of a report whose test did not start."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--cutoff",
        type=float,
        default=math.inf,
        metavar="UNIX_TIME",
        help="start no test after this time, and list what was left out",
    )
    parser.addoption("--first-file-by", metavar="COMMIT", help="let a commit draw the first file")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    commit = config.getoption("first_file_by")
    if commit and items:
        files = [item.path for item in items]
        drawn = files[zlib.crc32(commit.encode()) % len(files)]
        first = files.index(drawn)
        items[:] = items[first:] + items[:first]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if time.time() > item.config.getoption("cutoff"):
        item.user_properties.append(_CUT_OFF)
        pytest.skip("NOT TESTED: the time of this run was over")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    skipped = terminalreporter.stats.get("skipped", [])
    left = Counter(
        each.fspath for each in skipped if _CUT_OFF in getattr(each, "user_properties", ())
    )
    if left:
        terminalreporter.section(f"NOT TESTED for lack of time: {left.total()} tests")
        for file, count in sorted(left.items()):
            terminalreporter.line(f"{count:5}  {file}")
