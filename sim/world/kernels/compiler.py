"""The decorators that turn functions into kernels, and all else that kernels need from Numba.

The tuned `pipeline` compiles them if it supports the installed Numba, and `plain` otherwise.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import Any

from sim.world.kernels.cache import IS_TUNED
from sim.world.kernels.interpreter import (
    COMPILING_S,
    Patience,
    interpreted,
    is_interpreted,
    patient,
)
from sim.world.kernels.layouts import by_address, extending, llvm, side_by_side, types

__all__ = [
    "COMPILING_S", "Patience", "by_address", "cgutils", "extending", "inner", "interpreted",
    "is_interpreted", "kept", "llvm", "patient", "side_by_side", "types", "whole",
]  # fmt: skip

cgutils: Any = import_module("numba.core.cgutils")
_backend: Any = import_module(f"sim.world.kernels.{'pipeline' if IS_TUNED else 'plain'}")


def kept(**options: Any) -> Callable[[Callable[..., Any]], Any]:
    """Return a decorator for kernels that Python calls, whose machine code is cached on disk.

    `options` are those of Numba's `njit`.
    """
    return partial(_backend.kernel, options=options, cached=True)


def whole(**options: Any) -> Callable[[Callable[..., Any]], Any]:
    """Return a decorator for kernels that are not cached, such as those of tests.

    Numba's own `njit` cannot replace it: that does not link what `inner` functions call.
    """
    return partial(_backend.kernel, options=options, cached=False)


def inner(*attributes: str, **options: Any) -> Callable[[Callable[..., Any]], Any]:
    """Return a decorator for functions that only kernels call, which become part of their callers.

    `attributes` are LLVM function attributes, such as `noinline`.
    """
    return partial(_backend.inner_kernel, options=options, attributes=attributes)
