"""Memory for large arrays."""

from __future__ import annotations

import itertools
import mmap

import numpy as np
from numpy.typing import NDArray

PAGE = 1 << 21
"""A large page."""
_STAGGER, _STAGGERS = 69 * 64, 16
"""Arrays begin up to so many such steps into their pages. Where all begin alike, the i-th entries
of all compete for one set of a processor's cache."""
_MADE = itertools.count()


def fresh_bytes(size: int, large: bool = True) -> NDArray[np.uint8]:
    """Return zero bytes; if they are many, on `large` pages, of which a processor looks up few."""
    if size < PAGE // 4 or not hasattr(mmap, "MADV_HUGEPAGE"):
        return np.zeros(size, dtype=np.uint8)
    offset = next(_MADE) % _STAGGERS * _STAGGER
    pages = -(-(offset + size) // PAGE) + 1
    room = mmap.mmap(-1, pages * PAGE, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    room.madvise(mmap.MADV_HUGEPAGE if large else mmap.MADV_NOHUGEPAGE)
    raw = np.frombuffer(room, dtype=np.uint8)
    start = -raw.ctypes.data % PAGE + offset
    return raw[start : start + size]
