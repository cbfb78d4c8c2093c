"""In a user's own `multiprocessing.Pool`, a run works or fails with the remedy; it never hangs."""

import subprocess
import sys

import pytest

from tests.study.studies import ROOT, study_file

SCRIPT = """
import multiprocessing, sys
import sim

def one(how):
    try:
        return getattr(sim, how)(sys.argv[1], sys.argv[2]).state
    except RuntimeError as error:
        return str(error)

{before}
with multiprocessing.get_context("fork").Pool(1) as pool:
    print(*pool.map_async(one, ["run", "run_study"]).get(100), sep="\\n")
"""
REMEDY = "Use sim.run_study to run in parallel"
USE_POLARS = "import polars as pl; pl.LazyFrame({'a': [2, 1]}).group_by('a').len().collect()"


@pytest.mark.integration
@pytest.mark.parametrize(
    ("before", "said"),
    [
        ("one('run')", REMEDY),
        pytest.param("sim.run", "complete", marks=pytest.mark.slow),
        pytest.param(USE_POLARS, REMEDY, marks=pytest.mark.slow),
    ],
    ids=["after a run", "after the import", "after the user's own query"],
)
def test_a_forked_pool(tmp_path, before, said):
    command = [sys.executable, "-c", SCRIPT.format(before=before), study_file(tmp_path), tmp_path]
    lines = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    assert [said in line for line in lines[-2:]] == [True, True], lines
