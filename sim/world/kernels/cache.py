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
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from importlib import import_module, metadata
from pathlib import Path
from typing import Any

from sim.compiled.cache import PYTHON, SHIPPED, portable_processor, roots

log = logging.getLogger("creto-sim")

TUNED_NUMBA = "0.68"
"""The version of Numba whose internals the tuned pipeline and `KernelCache` use."""
_FOLDERS_KEPT = 3
_LONGEST_TURN_S = 600.0
"""How long a process waits for another one that compiles, which may have been suspended."""
_POLL_S = 0.1
"""How often the waiting process looks again."""
_DIGEST_BYTES = hashlib.sha256().digest_size
_X86_64_V3 = ("avx", "avx2", "bmi", "bmi2", "cx16", "f16c", "fma", "lzcnt", "movbe", "popcnt")
"""The features that x86-64-v3 requires, by LLVM's names; AVX implies the older extensions."""
_WORLD = Path(__file__).resolve().parents[1]


@cache
def numba_version() -> str:
    """Return the version of Numba without importing it."""
    return str(getattr(sys.modules.get("numba"), "__version__", "") or metadata.version("numba"))


@cache
def is_tuned() -> bool:
    """Return whether the tuned pipeline compiles the kernels. Otherwise plain `njit` does."""
    is_refused = os.environ.get("CRETO_SIM_PLAIN_NUMBA") == "1"
    return numba_version().startswith(f"{TUNED_NUMBA}.") and not is_refused


def _njit_tag() -> str:
    return f"numba-{numba_version()}-{sys.implementation.cache_tag}"


def name_of(kernel: Callable[..., Any]) -> str:
    """Return the name under which a kernel is cached, such as `agents.kernels.stages.submit`."""
    return f"{kernel.__module__.removeprefix('sim.world.')}.{kernel.__qualname__}"


def serialise_kernel(compiled: Any) -> bytes:
    """Return a compilation as the cache stores it.

    Numba adds the bitcode, for other functions to link with, and parses it on every load. Nothing
    links with a cached kernel, so a module with only the names of its symbols replaces it.
    """
    llvm = import_module("llvmlite.binding")
    (name, kind, (machine_code, bitcode)), *rest = compiled._reduce()
    module = llvm.parse_bitcode(bitcode)
    symbols = (each for each in module.functions if not each.is_declaration)
    names = llvm.parse_assembly("\n".join(f'@"{each.name}" = global i8 0' for each in symbols))
    library = name, kind, (machine_code, names.as_bitcode())
    return bytes(import_module("numba.core.serialize").dumps((library, *rest)))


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
            folder = _ensure_folder(root) / _njit_tag()
            folder.mkdir(exist_ok=True)
            tempfile.TemporaryFile(dir=folder).close()
            return folder
    _warn_cache_unwritable("no cache folder can be written")
    return None


def _ensure_folder(root: Path) -> Path:
    """Return the folder of the loaded sources below `root`, and create it if it is missing."""
    folder = root / folder_name()
    if not folder.exists():
        folder.mkdir(parents=True, exist_ok=True)
        _remove_old(root)
    return folder


class KernelCache:
    """The machine code of one kernel, with the methods that Numba's dispatchers call."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._name = name_of(function)
        self._held: dict[Any, bytes] = {}
        """The machine code that this process has found or was given, by signature."""

    def load_overload(self, signature: Any, target: Any) -> Any:
        """Return the cached compilation for a signature, or None if it has to be compiled."""
        if not self.has_code(signature, target):
            target.refresh()
            return None
        # Not `refresh`: it imports all that Numba can compile, for half a second.
        import_module("numba.core.runtime").rtsys.initialize(target)
        compiled = import_module("numba.core.compiler").CompileResult
        return compiled._rebuild(target, *pickle.loads(self._held[signature]))

    def save_overload(self, signature: Any, compiled: Any) -> None:
        """Write the compilation for a signature to the cache."""
        self.keep(signature, compiled.target_context, serialise_kernel(compiled))

    def keep(self, signature: Any, target: Any, data: bytes) -> None:
        """Write machine code to the cache. This process has it even if no folder takes it."""
        self._held[signature] = data
        _write(self._file_name(signature, target), data)

    def has_code(self, signature: Any, target: Any) -> bool:
        """Return whether the machine code for a signature is there, and hold on to it."""
        if signature not in self._held:
            name = self._file_name(signature, target)
            if data := self._read_cached(name) or self._read_shipped(signature, target):
                self._held[signature] = data
        return signature in self._held

    def _read_cached(self, name: str) -> bytes | None:
        found = (_read(root / folder_name() / name) for root in roots())
        return next((data for data in found if data is not None), None)

    def _read_shipped(self, signature: Any, target: Any) -> bytes | None:
        """Return the machine code that a platform wheel has brought, if this processor runs it."""
        name = self._file_name(signature, target, portable=True)
        return _read(SHIPPED / folder_name() / name) if _runs_shipped_code() else None

    def _file_name(self, signature: Any, target: Any, *, portable: bool = False) -> str:
        """Return the cache file of a signature, for this processor or for any (`portable`)."""
        system, *processor = target.codegen().magic_tuple()
        if portable:
            processor = [portable_processor(), ""]
        checks = import_module("numba.core.config").BOUNDSCHECK
        facts = (str(signature), system, processor, numba_version(), PYTHON, bool(checks))
        return f"{self._name}-{hashlib.sha256(repr(facts).encode()).hexdigest()[:16]}.code"


@cache
def _runs_shipped_code() -> bool:
    """Return whether the processor has every instruction that a platform wheel's kernels use."""
    if not SHIPPED.is_dir():
        return False
    if portable_processor() == "generic":
        return True
    with suppress(RuntimeError):
        return all(map(import_module("llvmlite.binding").get_host_cpu_features().get, _X86_64_V3))
    return False


def is_compiled(kernel: str) -> bool:
    """Return whether a kernel (`agents.kernels.stages.submit`) is cached for any signature."""
    folders = [root / folder_name() for root in roots() + (SHIPPED,) * _runs_shipped_code()]
    module_and_name = ".".join(kernel.split(".")[-2:])
    pattern = f"{kernel}-*.code" if is_tuned() else f"{_njit_tag()}/*/{module_and_name}-*.nbc"
    with suppress(OSError):
        return any(any(folder.glob(pattern)) for folder in folders)
    return False


@contextmanager
def turn_to_compile() -> Iterator[None]:
    """Wait until no other process compiles for this cache, and keep the others waiting meanwhile.

    The system releases the lock of a process that dies. Without `flock`, nobody waits.
    """
    file = None
    end_s = time.monotonic() + _LONGEST_TURN_S
    try:
        with suppress(ImportError, OSError):
            fcntl = import_module("fcntl")
            file = _lock_file()
            while time.monotonic() < end_s:
                with suppress(BlockingIOError):
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                time.sleep(_POLL_S)
        yield
    finally:
        if file is not None:
            os.close(file)


def _lock_file() -> int:
    """Open the cache's lock file or, if no folder can be written, the folder of the sources."""
    for root in roots():
        with suppress(OSError):
            return os.open(_ensure_folder(root) / "lock", os.O_RDWR | os.O_CREAT, 0o666)
    return os.open(_WORLD, os.O_RDONLY)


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
            folder = _ensure_folder(root)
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
    _warn_cache_unwritable(problem)


@cache
def _warn_cache_unwritable(problem: str) -> None:
    log.warning("compiled kernels can't be kept (%s): each run compiles them again", problem)


def _remove_old(root: Path) -> None:
    """Remove the folders of other versions of the sources, except the newest few."""
    old = sorted(root.glob("kernels-*"), key=lambda path: path.stat().st_mtime, reverse=True)
    for folder in old[_FOLDERS_KEPT:]:
        shutil.rmtree(folder, ignore_errors=True)
