"""A second process that compiles one kernel while this process compiles another.

Numba compiles under a lock, so a thread would not help. A failure only costs time: the parent then
compiles the kernel itself.
"""

from __future__ import annotations

import atexit
import os
import pickle
import subprocess
import sys
from contextlib import suppress
from importlib import import_module
from typing import Any

_COMMAND = "from sim.world.kernels.helper import answer; answer()"


class Helper:
    """Compiles the kernel `name` of `module` for the types of its arguments."""

    def __init__(self, module: str, name: str, types: tuple[Any, ...]) -> None:
        path = os.pathsep.join(folder or os.getcwd() for folder in sys.path)
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-c", _COMMAND],
            env={**os.environ, "PYTHONPATH": path},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        )
        atexit.register(self._process.kill)
        assert self._process.stdin is not None
        with suppress(OSError):
            pickle.dump((module, name, types), self._process.stdin)
            self._process.stdin.flush()

    def result(self) -> tuple[str, bytes] | None:
        """Wait for the machine code; return its file name and data, or None after a failure."""
        told, _ = self._process.communicate()
        atexit.unregister(self._process.kill)
        if self._process.returncode != 0:
            return None
        name, data = pickle.loads(told)
        return name, data


class _Outbox:
    """Replaces the cache in the child process, and holds the file that would be written."""

    def __init__(self, cache: Any) -> None:
        self._cache = cache
        self.made: tuple[str, bytes] | None = None

    def load_overload(self, signature: Any, target: Any) -> None:
        target.refresh()

    def save_overload(self, signature: Any, compiled: Any) -> None:
        self.made = self._cache.packed(signature, compiled)


def answer() -> None:
    """Compile the kernel named on standard input, and write its code to standard output."""
    module, name, types = pickle.load(sys.stdin.buffer)
    kernel = getattr(import_module(module), name)
    outbox = kernel._cache = _Outbox(kernel._cache)
    kernel.compile(types)
    sys.stdout.buffer.write(pickle.dumps(outbox.made))
