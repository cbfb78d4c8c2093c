"""Find and call the C compiler, with the settings that this Python needs for an extension."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

_FLAGS = ("-w", "-fwrapv", "-fno-strict-aliasing", "-fvisibility=hidden", "-DNDEBUG", "-g0")
_ELF_FLAGS = ("-fno-plt", "-fno-semantic-interposition") if sys.platform == "linux" else ()
"""Nearly every line calls into Python; these flags make the calls direct instead of via the PLT."""
_LINES_SHOWN = 20


class BuildError(Exception):
    """The validators cannot be compiled. The message gives the reason."""


class MissingTool(BuildError):
    """A tool has to be installed first. The message names it."""


def missing() -> str | None:
    """Return what this machine lacks to compile an extension, or None if it lacks nothing."""
    lacking = []
    compiler = _compiler()[0]
    if shutil.which(compiler) is None:
        lacking.append(f"a C compiler ({compiler!r} was not found; CC selects another)")
    if not Path(sysconfig.get_path("include"), "Python.h").is_file():
        lacking.append("Python's headers (the package python3-dev or python3-devel)")
    return " and ".join(lacking) or None


def check() -> None:
    """Raise MissingTool unless this machine can compile an extension."""
    if sys.platform == "win32":
        raise MissingTool("compiling needs Linux or macOS")
    if lacking := missing():
        raise MissingTool(f"compiling needs {lacking}")


def compile_object(source: Path, level: int, headers: list[Path]) -> Path:
    """Compile a C file at an optimisation level, and return its object file. Raises BuildError."""
    flags = [f"-O{level}", *_FLAGS, *_ELF_FLAGS, *_setting("CCSHARED")]
    flags += shlex.split(os.environ.get("CFLAGS", ""))
    flags += [f"-I{folder}" for folder in (*headers, sysconfig.get_path("include"))]
    target = source.with_suffix(".o")
    _run_compiler([*flags, "-c", str(source), "-o", str(target)])
    return target


def link(objects: list[Path], library: Path) -> None:
    """Link object files into a shared library. Raises BuildError."""
    _run_compiler([*_setting("LDSHARED")[1:], *map(str, objects), "-o", str(library)])


def _compiler() -> list[str]:
    return shlex.split(os.environ.get("CC", "")) or _setting("CC") or ["cc"]


def _setting(name: str) -> list[str]:
    """Return the words of a build setting of this Python."""
    return shlex.split(sysconfig.get_config_var(name) or "")


def _run_compiler(arguments: list[str]) -> None:
    compiler = _compiler()
    ended = subprocess.run([*compiler, *arguments], capture_output=True, text=True, check=False)
    if ended.returncode != 0:
        text = "\n".join(ended.stderr.splitlines()[:_LINES_SHOWN])
        raise BuildError(f"the C compiler {compiler[0]} failed:\n{text}")
