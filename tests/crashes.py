"""Add the traceback of a crashed pytest-xdist worker to the report of the test that it ran.

Python prints that traceback at the time of the crash, where it is lost among the progress marks.
"""

from __future__ import annotations

import faulthandler
import shutil
import tempfile
from pathlib import Path
from typing import IO, Any

import pytest

_FOLDER = pytest.StashKey[Path]()
_FILE = pytest.StashKey[IO[str]]()
_NO_TRACEBACK = "There is no traceback, so the process has exited or was killed from outside."


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Give a new worker the path of the file for its traceback."""
    stash = node.config.stash
    if _FOLDER not in stash:
        stash[_FOLDER] = Path(tempfile.mkdtemp(prefix="crashes-"))
    node.workerinput["crash_file"] = str(stash[_FOLDER] / node.gateway.id)


def pytest_sessionstart(session: pytest.Session) -> None:
    config = session.config
    if name := getattr(config, "workerinput", {}).get("crash_file"):
        config.stash[_FILE] = Path(name).open("w", encoding="utf-8")  # noqa: SIM115
        faulthandler.enable(config.stash[_FILE])


@pytest.hookimpl(optionalhook=True)
def pytest_handlecrashitem(report: Any) -> None:
    file = Path(report.node.workerinput["crash_file"])
    report.longrepr = f"{report.longrepr}\n{file.read_text('utf-8') or _NO_TRACEBACK}"


def pytest_unconfigure(config: pytest.Config) -> None:
    if _FILE in config.stash:
        faulthandler.disable()
        config.stash[_FILE].close()
    if _FOLDER in config.stash:
        shutil.rmtree(config.stash[_FOLDER], ignore_errors=True)
