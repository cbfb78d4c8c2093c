"""What holds for all tests: the sources run, not machine code made of them, and Hypothesis makes
the same examples each time.

Tests plant bugs in modules and look into them; what is compiled cannot be changed so.
CRETO_SIM_COMPILED=1 runs the suite on the compiled core where there is one.
"""

from __future__ import annotations

import atexit
import gc
import os
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

import pytest
import typer.testing
from hypothesis import given, settings
from hypothesis import strategies as st

os.environ.setdefault("CRETO_SIM_COMPILED", "0")
# Idle threads of NumPy's linear algebra spin for a tenth of a second in every new process.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
# The tables of tests are small, and every core has a process of its own.
os.environ.setdefault("POLARS_MAX_THREADS", "1")
# The tests sign their results with an existing key, and leave that of the developer alone.
_CONFIGURATION = tempfile.TemporaryDirectory(prefix="creto-sim-tests-")
atexit.register(_CONFIGURATION.cleanup)
os.environ["XDG_CONFIG_HOME"] = _CONFIGURATION.name
Path(_CONFIGURATION.name, "creto-sim").mkdir()
Path(_CONFIGURATION.name, "creto-sim", "signing-key").write_bytes(os.urandom(32))
pytest_plugins = [
    "tests.shared_runs",
    "tests.support.scenario_texts",
    "tests.tiers",
    "tests.seeds",
    "tests.crashes",
]


def _leave_to_the_system(file: object) -> None:
    """Stand in for `os.fsync`: no test outlives a power cut, and a small run waited for the disk
    longer than it computed."""


os.fsync = _leave_to_the_system
# Typer would build all commands again for each one that a test invokes.
typer.testing._get_command = cache(typer.testing._get_command)

settings.register_profile("repeatable", derandomize=True, deadline=None)
settings.load_profile("repeatable")


@given(st.none())
def _first_example(nothing: None) -> None:
    """Run one example: Hypothesis makes its random source then, and warns if that comes later."""


@pytest.fixture
def monkeypatch(monkeypatch):
    """Also undo a patch in the modules that were first imported during it, and so copied it."""
    known = set(sys.modules)
    yield monkeypatch
    imported = [vars(sys.modules[name]) for name in set(sys.modules) - known if name[:4] == "sim."]
    for target, name, original in reversed(monkeypatch._setattr):
        for names in imported:
            if name in names and names[name] is getattr(target, name, None):
                names[name] = original


@pytest.fixture(scope="module", autouse=True)
def _clean_up_after_module():
    """Unload the users' files, which every run would check, and free the worlds of small runs."""
    yield
    if own := sys.modules.get("sim.settings.user_code.own"):
        while own._EXECUTED:
            sys.modules.pop(own._EXECUTED.popitem()[0], None)
    _collect_and_freeze()


def _collect_and_freeze() -> None:
    """Free the garbage, and keep later collections from searching what is left."""
    gc.collect()
    gc.freeze()


_OBJECTS_PER_COLLECTION = 50_000
"""With Python's 700, a test that builds many objects spends most of its time collecting."""
gc.set_threshold(_OBJECTS_PER_COLLECTION)


def pytest_collection_finish() -> None:
    """Collect garbage after each module and around large runs, but not between small ones."""
    from sim.engine.lifecycle import garbage

    class LargeRunCollector(garbage.EarlierRunCollector):
        def collect(self, *, large: bool) -> None:
            if large or self._due_ns == 0:
                super().collect(large=large)

    garbage._COLLECTOR = LargeRunCollector()
    _first_example()
    _collect_and_freeze()


# -- several processes ---------------------------------------------------------------------------

_COMPILING = pytest.StashKey[subprocess.Popen[bytes]]()


def pytest_configure(config: pytest.Config) -> None:
    """Deal neighbouring tests to one process: those of a module share what they simulate.

    The quick tests interpret the agents' kernels, which is quicker for them than compiling.
    """
    if getattr(config.option, "dist", None) == "load":
        config.option.dist = "worksteal"
    if config.getoption("markexpr") == "quick":
        os.environ.setdefault("NUMBA_DISABLE_JIT", "1")
        # Hashes overflow on purpose, and only interpreted kernels warn about it.
        ignored = r"ignore:(overflow|invalid value) encountered:RuntimeWarning:sim\.world.*"
        config.addinivalue_line("filterwarnings", ignored)


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """Compile the agents' kernels once for the whole suite, while processes collect its tests.

    Else each of them would spend a minute of CPU on the same machine code.
    """
    config = session.config
    whole = config.args_source is pytest.Config.ArgsSource.TESTPATHS
    is_compiled = os.environ.get("NUMBA_DISABLE_JIT", "0") == "0"
    if whole and is_compiled and getattr(config.option, "numprocesses", None):
        command = "from tests.world.agents.scripts import compile_kernels; compile_kernels()"
        config.stash[_COMPILING] = subprocess.Popen(
            [sys.executable, "-c", command], cwd=config.rootpath
        )


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_node_collection_finished(node: object) -> None:
    """Hand out no test before the kernels are there."""
    if _COMPILING in node.config.stash:
        node.config.stash[_COMPILING].wait()
