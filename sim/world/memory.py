"""Query the memory of this machine and of this process on Linux, macOS and Windows."""

from __future__ import annotations

import ctypes
import os
import re
import sys
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Any

from sim.cgroups import within_memory_limit
from sim.shortages import address_space_bytes


def machine_memory_bytes() -> int:
    """Return the physical memory of this machine, or a lower limit of its job or process."""
    if sys.platform == "win32":
        psutil: Any = import_module("psutil")
        return int(psutil.virtual_memory().total)
    physical = within_memory_limit(os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES"))
    return min(physical, address_space_bytes() or physical)


def peak_memory_bytes() -> int:
    """Return the peak resident set size of this process, or 0 if the system does not report it."""
    if sys.platform == "win32":
        psutil: Any = import_module("psutil")
        return int(psutil.Process().memory_info().peak_wset)
    # On Linux, `ru_maxrss` starts at the size of the parent process; VmHWM is this process's own.
    with suppress(OSError):
        if found := re.search(rb"VmHWM:\s*(\d+) kB", Path("/proc/self/status").read_bytes()):
            return int(found[1]) * 1024
    try:
        import resource
    except ImportError:
        return 0
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak if sys.platform == "darwin" else peak * 1024


def release_free_memory() -> None:
    """Return unused heap pages to the system. This has an effect only with the GNU C library.

    Reallocating large tables leaves such pages behind, 20 MiB at a time in `million_agents`.
    """
    if sys.platform == "linux" and hasattr(library := ctypes.CDLL(None), "malloc_trim"):
        library.malloc_trim(0)
