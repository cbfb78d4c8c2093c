"""Run kernels as plain Python, which is quicker than compiling them if a run is short."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar

import numpy as np

_ALWAYS = os.environ.get("NUMBA_DISABLE_JIT", "0") not in ("0", "")

_INTERPRETED: ContextVar[bool] = ContextVar("interpreted", default=_ALWAYS)


@contextmanager
def interpreted(on: bool = True) -> Iterator[None]:
    """Run kernels as plain Python inside the block: 1,000 times slower, with the same results.

    The arrays that they work on must be created inside the block too; compiled kernels also accept
    such arrays. NUMBA_DISABLE_JIT=1 has this effect on the whole process.
    """
    if not on:
        yield
        return
    before = _INTERPRETED.set(True)
    try:
        # Hashes overflow on purpose, and compiled code does not warn about it either.
        with np.errstate(over="ignore"):
            yield
    finally:
        _INTERPRETED.reset(before)


def is_interpreted() -> bool:
    """Return whether kernels run as plain Python in the current context."""
    return _INTERPRETED.get()


COMPILING_S = 20.0
"""The CPU time worth spending in interpreted kernels: about the least that compiling them takes."""


class InterpretedTime:
    """CPU time that this process has spent in interpreted kernels."""

    spent_s = 0.0


def compile_if_slow() -> AbstractContextManager[None]:
    """Count the CPU time of interpreted kernels; switch to compiled ones after `COMPILING_S`.

    Blocks may be nested, so that a long one can switch before it ends.
    """
    return _count_interpreted_time() if _INTERPRETED.get() else _UNCOUNTED


_UNCOUNTED = nullcontext()


@contextmanager
def _count_interpreted_time() -> Iterator[None]:
    offset_s = InterpretedTime.spent_s - time.thread_time()
    yield
    InterpretedTime.spent_s = offset_s + time.thread_time()
    if InterpretedTime.spent_s > COMPILING_S:
        _INTERPRETED.set(_ALWAYS)
