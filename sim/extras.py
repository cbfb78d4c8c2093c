"""The libraries that are imported lazily, and the advice for a user who lacks one.

The advice names the library, never an extra of this package: the package is not on PyPI, so pip
could fetch somebody else's under its name.
"""

from __future__ import annotations

import shlex
import sys
from importlib.util import find_spec
from pathlib import Path

REQUIREMENTS = {
    "cedarpy": "cedarpy>=4.8.7,<5",
    "distributed": "distributed>=2024.8",
    "hatchling": "hatchling>=1.27",
    "jupyterlab": "jupyterlab>=4.3",
    "matplotlib": "matplotlib>=3.9",
    "mypyc": "mypy>=2.5,<2.6",
    "optuna": "optuna>=5.1,<6",
    "plotly": "plotly>=6.0",
    "pqcrypto": "pqcrypto>=1.0",
    "rocksdict": "rocksdict>=0.3.29",
    "setuptools": "setuptools>=75.3",
    "zensical": "zensical>=0.1.6,<0.2",
}
"""The requirement that provides each such module, as pyproject.toml states it."""


class MissingLibrary(ModuleNotFoundError):
    """An optional library is not installed. The message has the command that installs it."""


def install_command(*modules: str) -> str:
    """Return the shell command that installs optional modules where this program runs.

    A bare `pip` may belong to another environment, and those of pipx and uv have no pip at all.
    """
    requirements = [REQUIREMENTS.get(module, module) for module in modules]
    environment = Path(sys.prefix)
    if (environment / "pipx_metadata.json").is_file():
        return shlex.join(["pipx", "inject", environment.name, *requirements])
    if _is_made_by_uv(environment):
        return shlex.join(["uv", "pip", "install", *requirements, "--python", sys.executable])
    return shlex.join([sys.executable, "-m", "pip", "install", *requirements])


def _is_made_by_uv(environment: Path) -> bool:
    """Return whether `uv venv`, `uv sync` or `uv tool` made an environment."""
    try:
        lines = (environment / "pyvenv.cfg").read_bytes().splitlines()
    except OSError:
        return False
    return any(line.partition(b"=")[0].strip() == b"uv" for line in lines)


def is_installed(module: str) -> bool:
    """Return whether a top-level module can be imported, without importing it."""
    return find_spec(module) is not None


def require(purpose: str, *modules: str) -> None:
    """Raise MissingLibrary unless these top-level modules are installed."""
    if missing := [module for module in modules if not is_installed(module)]:
        raise missing_library(purpose, *missing)


def missing_library(purpose: str, *modules: str) -> MissingLibrary:
    """Return the error for a purpose, such as "the viewer", that lacks these modules."""
    message = f"{purpose} needs {' and '.join(modules)}: {install_command(*modules)}"
    return MissingLibrary(message, name=modules[0])
