"""Memory of this machine and of this process, on every system.

Owns: how a system is asked. Must not know: what a run needs, where the figures are written.
"""

from __future__ import annotations

import ctypes
import os
import sys
from importlib import import_module
from typing import Any


def machine_memory_bytes() -> int:
    """Return the physical memory of this machine."""
    if sys.platform == "win32":
        psutil: Any = import_module("psutil")
        return int(psutil.virtual_memory().total)
    return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")


def peak_memory_bytes() -> int:
    """Return the largest resident set of this process so far; 0 where the system tells none."""
    if sys.platform == "win32":
        psutil: Any = import_module("psutil")
        return int(psutil.Process().memory_info().peak_wset)
    try:
        import resource
    except ImportError:
        return 0
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak if sys.platform == "darwin" else peak * 1024


def release_free_memory() -> None:
    """Hand the pages back that the GNU C library keeps between live blocks; elsewhere nothing.

    Large tables that are made anew leave such holes, 20 MiB at a time in `million_agents`.
    """
    if sys.platform == "linux" and hasattr(library := ctypes.CDLL(None), "malloc_trim"):
        library.malloc_trim(0)
