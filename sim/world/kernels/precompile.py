"""Compile all kernels that a run may call before its first step, on all cores.

One process per core takes the largest kernel that is left. A process that fails only costs time:
what no process delivers is compiled here.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, suppress
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import Any, NamedTuple, TypeAlias

from sim.cgroups import cores
from sim.world.kernels.cache import is_compiled, is_tuned, name_of, turn_to_compile
from sim.world.kernels.compiler import dispatcher_of, is_interpreted
from sim.world.kernels.status import WATCHER, Compilation
from sim.world.kernels.worker import CompilingProcess
from sim.world.memory import machine_memory_bytes

KernelCall: TypeAlias = tuple[Any, ...]
"""A kernel, followed by arguments of the types with which it will be called."""

_MOST_PROCESSES = 8
_MEMORY_PER_PROCESS = 1 << 30
"""A process needs about half of this, which leaves the other half to the run."""


class _Version(NamedTuple):
    """A kernel with the types of its arguments."""

    kernel: Any
    signature: tuple[Any, ...]

    def is_missing(self) -> bool:
        dispatcher = dispatcher_of(self.kernel)
        if self.signature in dispatcher.overloads:
            return False
        if not is_tuned():
            return not is_compiled(name_of(self.kernel))
        return not dispatcher._cache.has_code(self.signature, dispatcher.targetctx)


def precompile(calls: Iterable[KernelCall]) -> None:
    """Make sure that the machine code for `calls` exists, unless kernels are interpreted."""
    if is_interpreted():
        return
    type_of = import_module("sim.world.kernels.pointers").type_of  # This imports Numba.
    wanted = dict.fromkeys(
        _Version(kernel, tuple(map(type_of, arguments))) for kernel, *arguments in calls
    )
    if not any(version.is_missing() for version in wanted):
        return
    WATCHER.get()(True)
    try:
        with turn_to_compile():
            # Whoever had the turn before may have compiled the same.
            _compile(list(filter(_Version.is_missing, wanted)))
    finally:
        Compilation.share = None
        WATCHER.get()(False)


def _compile(versions: list[_Version]) -> None:
    """Compile `versions`, the largest first."""
    sizes = {version: _bytecode_size(version.kernel) for version in versions}
    done = list[_Version]()
    versions.sort(key=sizes.__getitem__, reverse=True)
    total = sum(sizes.values())
    Compilation.share = 0.0

    def finished(version: _Version) -> None:
        done.append(version)
        Compilation.share = sum(map(sizes.__getitem__, done)) / total

    if versions and is_tuned():
        useful = -(-total // sizes[versions[0]])  # More could not finish before the largest.
        most = min(cores(), _MOST_PROCESSES, machine_memory_bytes() // _MEMORY_PER_PROCESS, useful)
        _compile_in_workers(deque(versions), most, finished)
    for version in versions:
        if version not in done:
            dispatcher_of(version.kernel).compile(version.signature)
            finished(version)


def _compile_in_workers(
    left: deque[_Version], count: int, finished: Callable[[_Version], None]
) -> None:
    """Compile in up to `count` processes, and leave none of them behind."""

    def feed(process: CompilingProcess) -> None:
        with suppress(IndexError):
            while data := process.compile_kernel(*(version := left.popleft())):
                dispatcher = dispatcher_of(version.kernel)
                dispatcher._cache.keep(version.signature, dispatcher.targetctx, data)
                finished(version)
        process.close()

    with ThreadPoolExecutor(_MOST_PROCESSES, "compiling") as threads, ExitStack() as processes:
        feeding = []
        with suppress(OSError):
            for _ in range(count):
                process = CompilingProcess()
                processes.callback(process.kill)
                feeding.append(threads.submit(feed, process))
        # Windows delivers Ctrl-C only between waits.
        while wait(feeding, timeout=0.2).not_done:
            pass


@cache
def _bytecode_size(kernel: Any) -> int:
    """Return the bytes of bytecode in a kernel and all that it calls, which predict the time."""
    found = set()
    left = [kernel.py_func]
    while left:
        if (function := left.pop()) not in found:
            found.add(function)
            names = function.__code__.co_names
            known = function.__globals__
            modules = [vars(known[n]) for n in names if isinstance(known.get(n), ModuleType)]
            values = (space.get(name) for space in (known, *modules) for name in names)
            left += [value.py_func for value in values if hasattr(value, "py_func")]
    return sum(len(function.__code__.co_code) for function in found)
