"""Build a platform wheel that holds compiled validators and Numba kernels beside the sources.

The machine code is made in processes of their own, into an empty cache, for the portable processor
level of `cache.portable_processor`. That cache becomes the folder `cache.SHIPPED` of the wheel.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path

from sim.compiled import cache
from sim.compiled.build import BuildError, MissingTool, made_by
from sim.extras import require

SCENARIOS = ("phase7_under_fire", "million_agents_dht", "million_agents")
"""Running these compiles the kernels that the wheel holds; others compile on first use."""


def build_wheel(folder: Path, tell: Callable[[str], None] = print) -> Path:
    """Build the wheel of this checkout into `folder`, and return its path. Raises BuildError."""
    checkout = cache.PACKAGE.parent
    if not (checkout / "pyproject.toml").exists():
        raise MissingTool(
            "building a wheel requires a git clone; run pip install -e '.[compile]' there"
        )
    made_by()
    require("building a wheel", "hatchling", "wheel")
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="creto-sim-wheel-") as name:
        scratch = Path(name)
        _compile_into(scratch / "code", scratch / "runs", tell)
        tell("packing the wheel ...")
        _python("hatchling", "build", "-t", "wheel", "-d", scratch / "pure")
        return repack(next((scratch / "pure").iterdir()), scratch / "code", folder)


def _compile_into(code: Path, runs: Path, tell: Callable[[str], None]) -> None:
    """Fill an empty cache with the machine code of the validators and of the Numba kernels."""
    settings = {
        "NUMBA_CACHE_DIR": str(code),
        "NUMBA_CPU_NAME": cache.portable_processor(),
        "NUMBA_CPU_FEATURES": "",
        cache.SWITCH: "1",
    }
    tell("compiling the validators ...")
    _python("sim", "compile", settings=settings)
    for scenario in SCENARIOS:
        tell(f"compiling the kernels of {scenario} ...")
        _python("sim", "run", scenario, "--quiet", "--out", runs, settings=settings)


def repack(pure: Path, code: Path, folder: Path) -> Path:
    """Add a cache of machine code to a pure wheel, and tag it for this Python and platform.

    The wheel requires the version of mypyc's run-time library for which the code was compiled.
    """
    python = f"cp{sys.version_info.major}{sys.version_info.minor}"
    tag = f"{python}-{python}{sys.abiflags}-{re.sub(r'[-.]', '_', sysconfig.get_platform())}"
    with tempfile.TemporaryDirectory(prefix="creto-sim-wheel-") as scratch:
        _python("wheel", "unpack", pure, "-d", scratch)
        (tree,) = Path(scratch).iterdir()
        # Without the files' modes: the cache's temporary files were readable by their owner only.
        shipped = tree / cache.SHIPPED.relative_to(cache.PACKAGE.parent)
        shutil.copytree(code, shipped, copy_function=shutil.copyfile)
        (facts,) = tree.glob("*.dist-info/WHEEL")
        text = facts.read_text(encoding="utf-8").replace("Purelib: true", "Purelib: false")
        facts.write_text(re.sub(r"(?m)^Tag: .*$", f"Tag: {tag}", text), encoding="utf-8")
        metadata = facts.with_name("METADATA")
        first, rest = metadata.read_text(encoding="utf-8").split("\nRequires-Dist: ", 1)
        needed = (first, f"librt=={cache.librt_version()}", rest)
        metadata.write_text("\nRequires-Dist: ".join(needed), encoding="utf-8")
        _python("wheel", "pack", tree, "-d", folder.resolve())
        return folder / f"{tree.name}-{tag}.whl"


def _python(module: str, *arguments: str | Path, settings: Mapping[str, str] | None = None) -> None:
    """Run a module in a new process, in the checkout. Raises BuildError with its output."""
    ended = subprocess.run(
        [sys.executable, "-m", module, *map(str, arguments)],
        cwd=cache.PACKAGE.parent,
        env={**os.environ, **(settings or {})},
        capture_output=True,
        text=True,
        check=False,
    )
    if ended.returncode != 0:
        raise BuildError(f"`{module} {arguments[0]}` failed:\n{ended.stdout}{ended.stderr}")
