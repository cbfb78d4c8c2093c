"""With another version of Numba, plain `njit` compiles the kernels to the same results."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.support.paths import ROOT

PROGRAM = """
import sys, numba
numba.__version__ = "0.99.0"
import numpy as np
from sim.world.kernels.cache import is_compiled
from sim.world.registry.kernels.reads import quorum_wait
from tests.world.kernels.test_compiler import count, fresh

was_cached = is_compiled("registry.kernels.reads.quorum_wait")
print(was_cached, quorum_wait(np.array([5, -1, 3, 4]), 4, 2), count(fresh(), 3))
assert "sim.world.kernels.pipeline" not in sys.modules
"""


def python(*arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    ended = subprocess.run(
        [sys.executable, *arguments],
        cwd=ROOT,
        env={**os.environ, "NUMBA_DISABLE_JIT": "0", **environment},
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.returncode == 0, ended.stdout[-3000:] + ended.stderr
    return ended


@pytest.mark.integration
def test_an_unknown_numba_compiles_and_caches_kernels_and_says_so_once(tmp_path):
    first, second = (python("-c", PROGRAM, NUMBA_CACHE_DIR=str(tmp_path)) for _ in range(2))
    assert first.stdout.split() == ["False", "4", "15"]
    assert "slower with Numba 0.99.0" in first.stderr
    assert (second.stdout.split(), second.stderr) == (["True", "4", "15"], "")


@pytest.mark.slow
def test_plain_kernels_give_the_released_digests():
    tests = "tests/release/test_release_digests.py"
    program = (
        "import sys, pytest, sim.world.kernels.compiler as compiler\n"
        "compiler.InterpretedTime.spent_s = float('inf')  # No run may interpret its kernels.\n"
        f"sys.exit(pytest.main(['-q', '-p', 'no:cacheprovider', '{tests}']))"
    )
    python("-c", program, CRETO_SIM_PLAIN_NUMBA="1", CRETO_SIM_COMPILED="0")
