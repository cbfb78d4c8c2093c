"""Run each shipped scenario once per test session, whichever tests and processes ask for it."""

from __future__ import annotations

import os
import pickle
import shutil
import sys
import tempfile
from functools import partial
from pathlib import Path

import pytest

_FOLDER = "CRETO_SIM_TEST_RUNS"
"""The folder of the runs. Workers inherit it, and `.ci/run` sets it for all of its steps."""


def pytest_configure(config: pytest.Config) -> None:
    if _FOLDER not in os.environ:
        os.environ[_FOLDER] = folder = tempfile.mkdtemp(prefix="creto-sim-test-runs-")
        config.add_cleanup(partial(shutil.rmtree, folder, ignore_errors=True))


def shared_run(file: Path | str):
    """Return the outcome of `sim.run` for a shipped scenario.

    Other tests get the same run: do not change its folder, and do not call this with code patched.
    """
    import sim
    from sim.compiled.finder import core

    scenario = sim.load_scenario(file)
    build = f"{Path(sys.prefix).name}-{core().split()[0]}"
    kept = Path(os.environ[_FOLDER]) / f"{build}-{scenario.digest}.pickle"
    if not kept.exists():
        mine = Path(tempfile.mkdtemp(dir=kept.parent))
        (mine / kept.name).write_bytes(pickle.dumps(sim.run(scenario, mine)))
        os.replace(mine / kept.name, kept)
    return pickle.loads(kept.read_bytes())
