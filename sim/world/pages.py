"""Memory for large arrays."""

from __future__ import annotations

import mmap

import numpy as np
from numpy.typing import NDArray

PAGE = 1 << 21
"""A large page."""


def fresh_bytes(size: int, large: bool = True) -> NDArray[np.uint8]:
    """Return zero bytes; if they are many, on `large` pages, of which a processor looks up few."""
    if size < PAGE // 4 or not hasattr(mmap, "MADV_HUGEPAGE"):
        return np.zeros(size, dtype=np.uint8)
    room = mmap.mmap(
        -1, -(-size // PAGE) * PAGE + PAGE, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS
    )
    room.madvise(mmap.MADV_HUGEPAGE if large else mmap.MADV_NOHUGEPAGE)
    raw = np.frombuffer(room, dtype=np.uint8)
    start = -raw.ctypes.data % PAGE
    return raw[start : start + size]
