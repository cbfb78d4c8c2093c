"""Build a wheel that holds Numba kernels, besides the compiled validators that every wheel has.

The kernels are compiled in processes of their own, into an empty cache, for the portable processor
level of `cache.portable_processor`. The build hook adds that cache to the wheel.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path

from sim.compiled import build, cache, toolchain
from sim.extras import require

SCENARIOS = ("phase7_under_fire", "million_agents_dht", "million_agents")
"""Running these compiles the kernels that the wheel holds; others compile on first use."""


def build_wheel(folder: Path, tell: Callable[[str], None] = print) -> Path:
    """Build the wheel of this checkout into `folder`, and return its path. Raises BuildError."""
    if not (cache.PACKAGE.parent / "pyproject.toml").exists():
        raise toolchain.MissingTool(
            "building a wheel requires a git clone; run pip install -e '.[compile]' there"
        )
    require("building a wheel", "hatchling", *build.TOOLS)
    toolchain.check()
    with tempfile.TemporaryDirectory(prefix="creto-sim-wheel-") as scratch:
        kernels = os.path.join(scratch, "kernels")
        portable = {
            "NUMBA_CACHE_DIR": kernels,
            "NUMBA_CPU_NAME": cache.portable_processor(),
            "NUMBA_CPU_FEATURES": "",
        }
        for scenario in SCENARIOS:
            tell(f"compiling the kernels of {scenario} ...")
            _python(portable, "sim", "run", scenario, "--quiet", "--out", scratch)
        tell("compiling the validators ...")
        settings = {cache.KERNELS: kernels, cache.SWITCH: "1"}
        said = _python(settings, "hatchling", "build", "-t", "wheel", "-d", str(folder.resolve()))
    return folder / Path(said.splitlines()[-1]).name


def _python(settings: Mapping[str, str], module: str, *arguments: str) -> str:
    """Run a module in a new process, in the checkout, and return its output. Raises BuildError."""
    ended = subprocess.run(
        [sys.executable, "-m", module, *arguments],
        cwd=cache.PACKAGE.parent,
        env={**os.environ, **settings},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    if ended.returncode != 0:
        raise toolchain.BuildError(f"`{module} {arguments[0]}` failed:\n{ended.stdout}")
    return ended.stdout
