"""The decorators that turn functions into kernels.

They only note a function. Numba is imported when machine code is first needed, so an interpreted
run never waits for it. The tuned `pipeline` compiles the kernels if it supports the installed
Numba, and `plain` otherwise.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import partial, wraps
from importlib import import_module
from typing import Any

from sim.world.kernels.cache import is_tuned
from sim.world.kernels.interpreter import (
    COMPILING_S,
    InterpretedTime,
    compile_if_slow,
    interpreted,
    is_interpreted,
)
from sim.world.kernels.layouts import by_address, kernel_arguments, side_by_side

__all__ = [
    "COMPILING_S",
    "InterpretedTime",
    "by_address",
    "compile_if_slow",
    "dispatcher_of",
    "entry_kernel",
    "interpreted",
    "is_interpreted",
    "kernel_subroutine",
    "side_by_side",
]  # fmt: skip

_unannounced: list[tuple[Any, dict[str, Any], tuple[str, ...]]] = []
"""The functions that kernels may call and that Numba does not know yet, with their options."""
_announcing = threading.Lock()


def entry_kernel(*, cached: bool = True, **options: Any) -> Callable[[Callable[..., Any]], Any]:
    """Return a decorator for kernels that Python calls; if `cached`, their code is kept on disk.

    `options` are those of Numba's `njit`, which itself would not link what subroutines call.
    """
    return partial(_kernel, options=options, cached=cached)


def kernel_subroutine(*attributes: str, **options: Any) -> Callable[[Callable[..., Any]], Any]:
    """Return a decorator for functions that only kernels call, which become part of their callers.

    `attributes` are LLVM function attributes, such as `noinline`. Python can call such a function
    too, and then runs its source.
    """

    def noted(function: Callable[..., Any]) -> Any:
        vars(function)["py_func"] = function
        _unannounced.append((function, options, attributes))
        return function

    return noted


def _kernel(function: Callable[..., Any], options: dict[str, Any], cached: bool) -> Any:
    """Return a function that runs `function` compiled, or as it is within `with interpreted()`."""

    @wraps(function)
    def call(*arguments: Any) -> Any:
        if is_interpreted():
            return function(*arguments)
        return (own["dispatcher"] or dispatcher_of(call))(*kernel_arguments(arguments))

    own = vars(call)
    own.update(py_func=function, options=options, cached=cached, dispatcher=None)
    _unannounced.append((call, options, ()))  # Kernels call one another too.
    return call


def dispatcher_of(kernel: Any) -> Any:
    """Return Numba's dispatcher of a kernel that Python calls; it holds the compiled versions."""
    with _announcing:
        if kernel.dispatcher is None:
            import_module("sim.world.kernels.intrinsics")
            backend = import_module(f"sim.world.kernels.{'pipeline' if is_tuned() else 'plain'}")
            while _unannounced:
                backend.announce(*_unannounced.pop())
            kernel.dispatcher = backend.dispatcher(kernel.py_func, kernel.options, kernel.cached)
    return kernel.dispatcher
