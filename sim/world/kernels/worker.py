"""A process that compiles kernels for another one. Numba holds a lock, so threads would not help.

It starts as a new interpreter, so it neither imports the user's script nor inherits threads. It
ends as soon as its standard input closes, which the death of its parent also causes.
"""

from __future__ import annotations

import gc
import os
import pickle
import subprocess
import sys
import threading
from contextlib import suppress
from importlib import import_module
from queue import SimpleQueue
from typing import Any

from sim.world.kernels.cache import folder_name, serialise_kernel
from sim.world.kernels.compiler import dispatcher_of

_COMMAND = "from sim.world.kernels.worker import serve; serve()"


class CompilingProcess:
    """A subprocess that compiles kernels. The constructor starts it, or raises OSError."""

    def __init__(self) -> None:
        path = os.pathsep.join(str(folder) or os.getcwd() for folder in sys.path)
        self._process: Any = subprocess.Popen(
            [sys.executable or "", "-P", "-c", _COMMAND],
            env={**os.environ, "PYTHONPATH": path, "OPENBLAS_NUM_THREADS": "1"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            # The parent decides what Ctrl-C means; the first one lets a run save itself.
            process_group=0,
        )

    def compile_kernel(self, kernel: Any, signature: tuple[Any, ...]) -> bytes | None:
        """Return the machine code of a kernel; None if the process died or has other sources."""
        with suppress(OSError, EOFError, ValueError, pickle.UnpicklingError):
            asked = pickle.dumps((kernel.__module__, kernel.__qualname__, signature))
            pickle.dump(asked, self._process.stdin)
            self._process.stdin.flush()
            sources, data = pickle.load(self._process.stdout)
            return bytes(data) if sources == folder_name() else None
        return None

    def kill(self) -> None:
        """End the process at once, and with it a call of `compile_kernel` in another thread."""
        self._process.kill()

    def close(self) -> None:
        """End the process, and release its pipes."""
        self.kill()
        with suppress(OSError), self._process:
            pass
        self._process.wait()


def serve() -> None:
    """Compile each kernel that standard input names, and write its code to standard output."""
    answers = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)  # Whatever else is printed must not get between the answers.
    gc.disable()  # Nearly all that Numba creates lives until the end.
    _remember_call_types()
    # On Windows, loading a library with a Fortran runtime waits for a pending read of standard
    # input (NumPy's issue 24290). Numba loads this one only when it first compiles.
    import_module("scipy.linalg.cython_blas")
    requests: SimpleQueue[bytes] = SimpleQueue()
    threading.Thread(target=_listen, args=(_take_input(), requests), daemon=True).start()
    while True:
        module, name, signature = pickle.loads(requests.get())
        kernel = getattr(import_module(module), name)
        kernel.cached = False  # Only the parent writes to the cache.
        dispatcher = dispatcher_of(kernel)
        dispatcher.compile(signature)
        pickle.dump((folder_name(), serialise_kernel(dispatcher.overloads[signature])), answers)
        answers.flush()


def _remember_call_types() -> None:
    """Make Numba resolve each operator and built-in once for given types, not at every use.

    This changes Numba for the whole process, so it is done only here, where no user's code runs.
    """
    functions = import_module("numba.core.types.functions").BaseFunction
    resolve = functions.get_call_type
    known = dict[Any, Any]()

    def remembered(function: Any, context: Any, arguments: Any, keywords: Any) -> Any:
        if keywords:
            return resolve(function, context, arguments, keywords)
        if (key := (function, *arguments)) not in known:
            known[key] = resolve(function, context, arguments, keywords)
        return known[key]

    functions.get_call_type = remembered


def _take_input() -> int:
    """Return a private copy of standard input, and redirect the original to the null device."""
    pipe = os.dup(0)
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    return pipe


def _listen(pipe: int, requests: SimpleQueue[bytes]) -> None:
    """Pass on the parent's requests, and end the process when the parent is gone."""
    try:
        with open(pipe, "rb", closefd=False) as asked:
            while True:
                requests.put(pickle.load(asked))
    finally:
        os._exit(0)
