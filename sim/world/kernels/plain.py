"""Compile kernels with plain `njit`, for versions of Numba that the tuned pipeline does not know.

The results are the same. Compiling takes longer and the machine code is slower.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import cache
from importlib import import_module
from typing import Any

import numba

from sim.world.kernels.cache import TUNED_NUMBA, plain_folder
from sim.world.kernels.pointers import extending

config: Any = import_module("numba.core.config")

log = logging.getLogger("creto-sim")


def dispatcher(function: Callable[..., Any], options: dict[str, Any], cached: bool) -> Any:
    """Return a Numba dispatcher for a kernel; if `cached`, its machine code is kept on disk."""
    return _cached_njit(function, options) if cached else numba.njit(**options)(function)


def announce(called: Any, options: dict[str, Any], attributes: tuple[str, ...]) -> None:
    """Register a function with Numba for kernels to call, ignoring the LLVM hints `attributes`."""
    extending.overload(called, jit_options=options, strict=False)(lambda *a, **k: called.py_func)


def _cached_njit(function: Callable[..., Any], options: dict[str, Any]) -> Any:
    """Apply `njit` with Numba's own cache, in a folder named after all the kernels' sources.

    In its default folder, that cache would miss a change in a function that the kernel calls.
    """
    folder = _cache_folder()
    before = config.CACHE_DIR
    config.CACHE_DIR = folder
    try:
        return numba.njit(cache=bool(folder), **options)(function)
    finally:
        config.CACHE_DIR = before


@cache
def _cache_folder() -> str:
    """Return the cache folder, or "" without one. Explain the slowdown before the first use."""
    folder = plain_folder()
    is_tuned = numba.__version__.startswith(f"{TUNED_NUMBA}.")
    if not is_tuned and not (folder and any(folder.iterdir())):
        log.warning(
            "the kernels are tuned for Numba %s and are slower with Numba %s; results are the same",
            TUNED_NUMBA,
            numba.__version__,
        )
    return str(folder or "")
