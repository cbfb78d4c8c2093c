"""The build hook that adds compiled validators to a wheel, and thus to every plain installation.

Hatchling loads this file by its path, before the package or any of its libraries is installed.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

sys.path.insert(0, str(Path(__file__).parents[2]))

from sim.compiled import build, cache, toolchain
from sim.extras import REQUIREMENTS, MissingLibrary


class CompileValidators(BuildHookInterface):  # type: ignore[type-arg]
    """Compiles the validators. If that fails, the wheel holds only their sources."""

    def dependencies(self) -> list[str]:
        if os.environ.get(cache.SWITCH) == "0" or toolchain.missing():
            return []
        return [REQUIREMENTS[tool] for tool in build.TOOLS]

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._scratch = TemporaryDirectory(prefix="creto-sim-hook-")
        if version == "editable" or os.environ.get(cache.SWITCH) == "0":
            return
        kernels = os.environ.get(cache.KERNELS)
        code = kernels or self._scratch.name
        try:
            build.build(self.app.display_info, Path(code))
        except (toolchain.BuildError, MissingLibrary) as error:
            if kernels:
                raise  # `compile --wheel` has promised machine code.
            self.app.display_warning(f"the validators will be interpreted: {error}")
            return
        build_data["force_include"][code] = str(cache.SHIPPED.relative_to(cache.PACKAGE.parent))
        build_data.update(infer_tag=True, pure_python=False)

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._scratch.cleanup()
