"""Where compiled kernels are kept: a folder for each state of their sources, a file a signature.

Numba's own cache looks only at the file of the function that it loads, not at what was inlined into
it from other files, so a changed constant would leave stale machine code behind, and it ends the
program where a folder can't be written or an index is damaged. Here a run goes on without the cache
in each of these cases, and says so in one line.
Must not know: what the kernels do, or how they are compiled.
"""

from __future__ import annotations

import hashlib
import logging
import os
import pickle
import shutil
import tempfile
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any

import numba

from sim.compiled.cache import PYTHON, SHIPPED, portable_processor, roots
from sim.world.kernels.helper import Helper

compiler: Any = import_module("numba.core.compiler")
event: Any = import_module("numba.core.event")
runtime: Any = import_module("numba.core.runtime")
binding: Any = import_module("llvmlite.binding")
serialize: Any = import_module("numba.core.serialize")

log = logging.getLogger("creto-sim")

_FOLDERS_KEPT = 3
_DIGEST_BYTES = hashlib.sha256().digest_size
_X86_64_V3 = ("avx", "avx2", "bmi", "bmi2", "cx16", "f16c", "fma", "lzcnt", "movbe", "popcnt")
"""What that level asks of a processor, by LLVM's names; AVX implies the older extensions."""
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


class KernelCache:
    """The machine code of one kernel, with the methods that Numba's dispatchers call."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._name = f"{function.__module__.removeprefix('sim.world.')}.{function.__qualname__}"
        self._helper: Helper | None = None

    def load_overload(self, signature: Any, target: Any) -> Any:
        """Return what was compiled for a signature, None if it has to be compiled."""
        name = self._file_name(signature, target)
        data = self._kept(name) or self._shipped(signature, target) or self._helped(name)
        if data is None:
            target.refresh()
            return None
        # Not `refresh`: it imports all that Numba can compile, for half a second.
        runtime.rtsys.initialize(target)
        return compiler.CompileResult._rebuild(target, *pickle.loads(data))

    def save_overload(self, signature: Any, compiled: Any) -> None:
        """Keep what was compiled for a signature."""
        _write(*self.packed(signature, compiled))

    def packed(self, signature: Any, compiled: Any) -> tuple[str, bytes]:
        """Return the name and the content of what is kept."""
        name = self._file_name(signature, compiled.target_context)
        return name, serialize.dumps(compiled._reduce())

    def prepare(self, signature: Any, target: Any) -> None:
        """Start compiling for a signature in another process, unless the machine code is there."""
        there = self._kept(self._file_name(signature, target)) or self._shipped(signature, target)
        if (os.cpu_count() or 1) > 1 and there is None:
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
        """Wait for the helper, if there is one; return what it compiled, and keep it."""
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
    """Return whether a kernel (`agents.kernels.stages.deliver`) is kept for any signature."""
    folders = [root / folder_name() for root in roots() + (SHIPPED,) * _runs_shipped_code()]
    with suppress(OSError):
        return any(any(folder.glob(f"{kernel}-*.code")) for folder in folders)
    return False


def _read(path: Path) -> bytes | None:
    """Return the data of a whole file, None for one that is missing or damaged."""
    try:
        content = path.read_bytes()
    except OSError:
        return None
    data = content[_DIGEST_BYTES:]
    return data if hashlib.sha256(data).digest() == content[:_DIGEST_BYTES] else None


def _write(name: str, data: bytes) -> None:
    """Write a file whole or not at all, to the first folder that takes it."""
    problem = "there is no folder for them"
    for root in roots():
        folder = root / folder_name()
        try:
            if not folder.exists():
                folder.mkdir(parents=True)
                _remove_old(root)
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
    """Remove folders of other sources, but for the newest few."""
    old = sorted(root.glob("kernels-*"), key=lambda path: path.stat().st_mtime, reverse=True)
    for folder in old[_FOLDERS_KEPT:]:
        shutil.rmtree(folder, ignore_errors=True)
