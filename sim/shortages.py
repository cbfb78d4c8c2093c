"""A lack of disk space or memory: the limits of this process, and how libraries report it."""

from __future__ import annotations

import errno
import os
import re
import sys

_OF_DISK = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
_M_ARENA_MAX = -8
"""The number of that parameter in `malloc.h`."""
_REFUSED_MAPPING = re.compile(
    "(?i)failed to map segment|can't start new thread|could not spawn threads|cannot allocate"
    "|bad_alloc|out of memory|error return without exception set"
)
"""How the loader, Python and libraries report that the address space is used up."""


def disk_error(error: BaseException, file: str | None = None) -> OSError | None:
    """Return the error of the system that Polars or RocksDB has wrapped in one of its own."""
    text = str(error)
    stated = [int(number) for number in re.findall(r"\(os error (\d+)\)", text)]
    numbers = stated or [number for number in _OF_DISK if os.strerror(number) in text]
    return OSError(numbers[0], os.strerror(numbers[0]), file) if numbers else None


def address_space_bytes() -> int | None:
    """Return the limit that `ulimit -v` or `ulimit -d` sets for this process, if there is one."""
    if sys.platform == "win32":
        return None
    try:
        import resource
    except ImportError:
        return None
    limits = (resource.getrlimit(each)[0] for each in (resource.RLIMIT_AS, resource.RLIMIT_DATA))
    return min((each for each in limits if each != resource.RLIM_INFINITY), default=None)


def spare_address_space() -> None:
    """Under `ulimit -v`, keep libraries from reserving address space that they never use.

    The GNU C library reserves 64 MiB for each thread, and Polars and OpenBLAS start threads for
    each core. That aborted even a run of four validators under a limit of 1 GiB.
    """
    if address_space_bytes() is None:
        return
    for name in ("MALLOC_ARENA_MAX", "OPENBLAS_NUM_THREADS", "POLARS_MAX_THREADS"):
        os.environ.setdefault(name, "1")
    import ctypes

    if sys.platform == "linux" and hasattr(library := ctypes.CDLL(None), "mallopt"):
        library.mallopt(_M_ARENA_MAX, 1)  # The variable takes effect only in child processes.


def memory_error(error: BaseException) -> str | None:
    """Return a sentence for the user if an error means that memory has run out."""
    limit = address_space_bytes()
    is_refused = limit is not None and _REFUSED_MAPPING.search(str(error))
    is_stated = isinstance(error, OSError) and error.errno == errno.ENOMEM
    if not (isinstance(error, MemoryError) or is_stated or is_refused):
        cause = error.__cause__ or error.__context__
        return None if cause is None else memory_error(cause)
    more = "use a larger machine"
    if limit is not None:
        more = f"raise the limit of {limit / 2**30:.1f} GiB that `ulimit` sets"
    return f"out of memory: simulate fewer agents or validators, or {more}"
