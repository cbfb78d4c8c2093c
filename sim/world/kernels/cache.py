"""The disk cache of compiled kernels: a folder per version of their sources, a file per signature.

Numba's own cache checks only the file of the function that it loads, so a change in an inlined
function from another file would leave stale machine code. It also ends the program if a folder
cannot be written or an index is damaged. With this cache the run continues in those cases.
"""

from __future__ import annotations

import hashlib
import logging
import os
import pickle
import shutil
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any

import numba

from sim.cgroups import cores
from sim.compiled.cache import PYTHON, SHIPPED, portable_processor, roots
from sim.world.kernels.helper import Helper

compiler: Any = import_module("numba.core.compiler")
event: Any = import_module("numba.core.event")
runtime: Any = import_module("numba.core.runtime")
binding: Any = import_module("llvmlite.binding")
serialize: Any = import_module("numba.core.serialize")

log = logging.getLogger("creto-sim")

TUNED_NUMBA = "0.68"
"""The version of Numba whose internals the tuned pipeline and `KernelCache` use."""
IS_TUNED = (
    numba.__version__.startswith(f"{TUNED_NUMBA}.")
    and os.environ.get("CRETO_SIM_PLAIN_NUMBA") != "1"
)
"""Whether the tuned pipeline compiles the kernels. Otherwise plain `njit` does."""
_PLAIN = f"numba-{numba.__version__}-{sys.implementation.cache_tag}"
_FOLDERS_KEPT = 3
_DIGEST_BYTES = hashlib.sha256().digest_size
_X86_64_V3 = ("avx", "avx2", "bmi", "bmi2", "cx16", "f16c", "fma", "lzcnt", "movbe", "popcnt")
"""The features that x86-64-v3 requires, by LLVM's names; AVX implies the older extensions."""
_WORLD = Path(__file__).resolve().parents[1]


def sources_digest() -> str:
    """Return the SHA-256 of the files that kernels are made of."""
    whole = hashlib.sha256()
    folders = [_WORLD / name for name in ("kernels", "agents", "routing", "registry")]
    files = [*_WORLD.glob("*.py"), *(path for f in folders for path in f.rglob("*.py"))]
    for path in sorted(files):
        whole.update(path.relative_to(_WORLD).as_posix().encode())
        whole.update(path.read_bytes())
    return whole.hexdigest()


@cache
def folder_name() -> str:
    """Return the name of the folder for the sources that this process has loaded."""
    return f"kernels-{sources_digest()[:16]}"


def plain_folder() -> Path | None:
    """Create and return a folder for the cache of plain `njit`; None if none can be written."""
    for root in roots():
        with suppress(OSError):
            folder = _created_folder(root) / _PLAIN
            folder.mkdir(exist_ok=True)
            tempfile.TemporaryFile(dir=folder).close()
            return folder
    _warn("no cache folder can be written")
    return None


def _created_folder(root: Path) -> Path:
    """Return the folder of the loaded sources below `root`, and create it if it is missing."""
    folder = root / folder_name()
    if not folder.exists():
        folder.mkdir(parents=True, exist_ok=True)
        _remove_old(root)
    return folder


class KernelCache:
    """The machine code of one kernel, with the methods that Numba's dispatchers call."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._name = f"{function.__module__.removeprefix('sim.world.')}.{function.__qualname__}"
        self._helper: Helper | None = None

    def load_overload(self, signature: Any, target: Any) -> Any:
        """Return the cached compilation for a signature, or None if it has to be compiled."""
        name = self._file_name(signature, target)
        data = self._kept(name) or self._shipped(signature, target) or self._helped(name)
        if data is None:
            target.refresh()
            return None
        # Not `refresh`: it imports all that Numba can compile, for half a second.
        runtime.rtsys.initialize(target)
        return compiler.CompileResult._rebuild(target, *pickle.loads(data))

    def save_overload(self, signature: Any, compiled: Any) -> None:
        """Write the compilation for a signature to the cache."""
        _write(*self.packed(signature, compiled))

    def packed(self, signature: Any, compiled: Any) -> tuple[str, bytes]:
        """Return the name and the content of the cache file for a compilation."""
        name = self._file_name(signature, compiled.target_context)
        return name, serialize.dumps(compiled._reduce())

    def prepare(self, signature: Any, target: Any) -> None:
        """Start compiling for a signature in another process, unless the machine code is there."""
        there = self._kept(self._file_name(signature, target)) or self._shipped(signature, target)
        if cores() > 1 and there is None:
            with suppress(OSError):
                function = self._function
                self._helper = Helper(function.__module__, function.__qualname__, signature)

    def _kept(self, name: str) -> bytes | None:
        found = (_read(root / folder_name() / name) for root in roots())
        return next((data for data in found if data is not None), None)

    def _shipped(self, signature: Any, target: Any) -> bytes | None:
        """Return the machine code that a platform wheel has brought, if this processor runs it."""
        name = self._file_name(signature, target, portable=True)
        return _read(SHIPPED / folder_name() / name) if _runs_shipped_code() else None

    def _helped(self, name: str) -> bytes | None:
        """Wait for the compiling process, if there is one; cache and return its machine code."""
        helper, self._helper = self._helper, None
        if helper is None:
            return None
        with event.trigger_event("numba:compile"):
            made = helper.result()
        if made is None or made[0] != name:
            return None
        _write(*made)
        return made[1]

    def _file_name(self, signature: Any, target: Any, *, portable: bool = False) -> str:
        system, *processor = target.codegen().magic_tuple()
        if portable:
            processor = [portable_processor(), ""]
        facts = (str(signature), system, processor, numba.__version__, PYTHON)
        return f"{self._name}-{hashlib.sha256(repr(facts).encode()).hexdigest()[:16]}.code"


@cache
def _runs_shipped_code() -> bool:
    """Return whether the processor has every instruction that a platform wheel's kernels use."""
    if not SHIPPED.is_dir():
        return False
    if portable_processor() == "generic":
        return True
    with suppress(RuntimeError):
        return all(map(binding.get_host_cpu_features().get, _X86_64_V3))
    return False


def is_compiled(kernel: str) -> bool:
    """Return whether a kernel (`agents.kernels.stages.deliver`) is cached for any signature."""
    folders = [root / folder_name() for root in roots() + (SHIPPED,) * _runs_shipped_code()]
    module_and_name = ".".join(kernel.split(".")[-2:])
    pattern = f"{kernel}-*.code" if IS_TUNED else f"{_PLAIN}/*/{module_and_name}-*.nbc"
    with suppress(OSError):
        return any(any(folder.glob(pattern)) for folder in folders)
    return False


def _read(path: Path) -> bytes | None:
    """Return the data of a cache file, or None if it is missing or damaged."""
    try:
        content = path.read_bytes()
    except OSError:
        return None
    data = content[_DIGEST_BYTES:]
    return data if hashlib.sha256(data).digest() == content[:_DIGEST_BYTES] else None


def _write(name: str, data: bytes) -> None:
    """Write a cache file atomically, to the first folder that accepts it."""
    problem = "there is no folder for them"
    for root in roots():
        try:
            folder = _created_folder(root)
            with tempfile.NamedTemporaryFile(dir=folder, delete=False) as file:
                try:
                    file.write(hashlib.sha256(data).digest() + data)
                    file.close()
                    os.replace(file.name, folder / name)
                except BaseException:
                    file.close()
                    os.unlink(file.name)
                    raise
            return
        except OSError as error:
            problem = f"{root}: {error.strerror or error}"
    _warn(problem)


@cache
def _warn(problem: str) -> None:
    log.warning("compiled kernels can't be kept (%s): each run compiles them again", problem)


def _remove_old(root: Path) -> None:
    """Remove the folders of other versions of the sources, except the newest few."""
    old = sorted(root.glob("kernels-*"), key=lambda path: path.stat().st_mtime, reverse=True)
    for folder in old[_FOLDERS_KEPT:]:
        shutil.rmtree(folder, ignore_errors=True)
