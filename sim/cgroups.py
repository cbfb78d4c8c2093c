"""The CPU and memory limits that Linux control groups (v1 and v2) set for this process.

Containers and batch systems such as SLURM limit a job this way, while the usual system calls still
report the whole machine. A limit may be set on the group of the process or on any group above it,
and the tightest one counts. On other systems there are no limits.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path, PurePosixPath

HIERARCHIES = Path("/sys/fs/cgroup")
MEMBERSHIP = Path("/proc/self/cgroup")
_UNLIMITED_BYTES = 1 << 60
"""Version 1 states "no limit" as a number just below 2**63."""
_MEMORY_FILES = (
    ("memory.max", "memory.current", ""),
    ("memory.high", "memory.current", ""),
    ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_"),
)
"""The file with a limit, the file with the usage, and the prefix of the keys in `memory.stat`."""


def cores() -> int:
    """Return how many cores this process can keep busy, given its affinity and its CPU quota.

    A fractional quota is rounded up, so that all of it can be used.
    """
    if hasattr(os, "sched_getaffinity"):
        counts = [len(os.sched_getaffinity(0))]
    else:
        counts = [os.cpu_count() or 1]
    for group in _groups("cpu"):
        fields = _read_fields(group / "cpu.max") or (
            _read_fields(group / "cpu.cfs_quota_us") + _read_fields(group / "cpu.cfs_period_us")
        )
        with suppress(ValueError):  # The files are missing, or the quota is "max".
            quota, period = map(int, fields)
            if quota > 0 and period > 0:
                counts.append(-(-quota // period))
    return min(counts)


def within_memory_limit(size_bytes: int) -> int:
    """Return `size_bytes`, or the memory limit of this process if that is smaller."""
    return min([size_bytes, *(limit for limit, _ in _memory())])


def within_free_memory(size_bytes: int) -> int:
    """Return `size_bytes`, or the memory that is left below the limit if that is smaller."""
    return min([size_bytes, *(max(0, limit - used) for limit, used in _memory())])


def _memory() -> Iterator[tuple[int, int]]:
    """Yield each memory limit with the bytes in use, less page cache, which the kernel reclaims."""
    for group in _groups("memory"):
        for limit_file, usage_file, prefix in _MEMORY_FILES:
            limit = _number(group / limit_file)
            if limit is None or limit >= _UNLIMITED_BYTES:
                continue
            fields = _read_fields(group / "memory.stat")
            stat = dict(zip(fields[::2], fields[1::2], strict=False))
            cache = sum(int(stat.get(prefix + key, 0)) for key in ("active_file", "inactive_file"))
            yield limit, max(0, (_number(group / usage_file) or 0) - cache)


def _groups(controller: str) -> Iterator[Path]:
    """Yield the folders of this process's groups for a controller, and of all groups above them.

    Some of them may not exist: a container sees its own group mounted as the root.
    """
    members = {HIERARCHIES: "/", HIERARCHIES / controller: "/"}
    for line in _text(MEMBERSHIP).splitlines():
        _, controllers, group = line.split(":", 2)
        if not controllers:
            members[HIERARCHIES] = group
        elif controller in controllers.split(","):
            members[HIERARCHIES / controller] = members[HIERARCHIES / controllers] = group
    for root, group in members.items():
        parts = PurePosixPath(group).parts[1:]
        yield from (root.joinpath(*parts[:depth]) for depth in range(len(parts) + 1))


def _text(path: Path) -> str:
    try:
        return os.fsdecode(path.read_bytes())
    except OSError:
        return ""


def _read_fields(path: Path) -> list[str]:
    return _text(path).split()


def _number(path: Path) -> int | None:
    text = _text(path).strip()
    return int(text) if text.isdigit() else None
