"""Compile kernels with plain `njit`, for versions of Numba that the tuned pipeline does not know.

The results are the same. Compiling takes longer and the machine code is slower.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import cache, wraps
from typing import Any

import numba

from sim.world.kernels.cache import TUNED_NUMBA, plain_folder
from sim.world.kernels.interpreter import config, is_interpreted
from sim.world.kernels.layouts import extending, kernel_arguments

log = logging.getLogger("creto-sim")


def kernel(function: Callable[..., Any], options: dict[str, Any], cached: bool) -> Any:
    """Return a kernel that Python can call; if `cached`, its machine code is kept on disk."""

    @cache
    def compiled() -> Any:
        return _cached_njit(function, options) if cached else numba.njit(**options)(function)

    @wraps(function)
    def call(*arguments: Any) -> Any:
        if is_interpreted():
            return function(*arguments)
        return compiled()(*kernel_arguments(arguments))

    # Kernels call one another too. `prepare` compiles nothing ahead here.
    extending.overload(call, jit_options=options, strict=False)(lambda *arguments: function)
    vars(call).update(py_func=function, prepare=lambda *arguments: None)
    return call


def inner_kernel(
    function: Callable[..., Any], options: dict[str, Any], attributes: tuple[str, ...]
) -> Any:
    """Return a function that kernels can call. LLVM's `attributes` are hints, and are ignored."""
    vars(function)["py_func"] = function
    return extending.register_jitable(**options)(function)


def _cached_njit(function: Callable[..., Any], options: dict[str, Any]) -> Any:
    """Apply `njit` with Numba's own cache, in a folder named after all the kernels' sources.

    In its default folder, that cache would miss a change in a function that the kernel calls.
    """
    folder, before = _cache_folder(), config.CACHE_DIR
    config.CACHE_DIR = folder
    try:
        return numba.njit(cache=bool(folder), **options)(function)
    finally:
        config.CACHE_DIR = before


@cache
def _cache_folder() -> str:
    """Return the cache folder, or "" without one. Explain the slowdown before the first use."""
    folder = plain_folder()
    if not numba.__version__.startswith(f"{TUNED_NUMBA}.") and not (
        folder and any(folder.iterdir())
    ):
        log.warning(
            "the kernels are tuned for Numba %s and are slower with Numba %s; results are the same",
            TUNED_NUMBA,
            numba.__version__,
        )
    return str(folder or "")
