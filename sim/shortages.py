"""Recognise the errors by which libraries report a lack of disk space or of memory."""

from __future__ import annotations

import errno
import os
import re
import sys

_OF_DISK = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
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
    import resource

    limits = (resource.getrlimit(each)[0] for each in (resource.RLIMIT_AS, resource.RLIMIT_DATA))
    return min((each for each in limits if each != resource.RLIM_INFINITY), default=None)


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
