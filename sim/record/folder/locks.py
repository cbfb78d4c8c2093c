"""The lock of a run directory: it shows whether the run is alive, and admits only one writer.

Cluster file systems often have no `flock`, or one that holds on a single machine. This lock
therefore needs only exclusive creation and renaming. The lock file names its owner, who renews a
heartbeat in it. An owner on this machine is alive as long as its process is; an owner elsewhere is
alive as long as its heartbeat is recent. A process that was suspended for longer may have lost its
lock, so the owner checks the lock again before it finishes the run.
"""

from __future__ import annotations

import hashlib
import json
import logging
import os
import platform
import secrets
import threading
import time
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple

log = logging.getLogger("creto-sim")

HEARTBEAT_S = 3.0
"""Wall-clock time between two heartbeats."""
STALE_S = 60.0
"""The age of a heartbeat at which an owner on another machine counts as dead."""
_UNNAMED_S = 3.0
"""The age at which a lock file counts as abandoned if its owner has not written it."""
_RECORD_BYTES = 1024
_BALLAST_BYTES = 64 << 10
"""Disk space that the lock file reserves, so that a full disk can still take an error message."""


class LockHeld(Exception):
    """Another process holds the lock. The text names that process."""


class _Owner(NamedTuple):
    """The content of a lock file. Times are in seconds since the Unix epoch."""

    token: str
    heartbeat_s: float
    host: str = ""
    pid: int = 0
    machine: str = ""
    """A digest of the space in which `pid` is unique: the host, its boot and the container."""
    process: str = ""
    """A digest of the process's start time and of the directory. It tells the owner from a later
    process with the same id, and the directory from a copy of it."""

    def record(self) -> bytes:
        return json.dumps(self._asdict()).encode().ljust(_RECORD_BYTES)


class RunLock:
    """Holds the lock file at `path` until `release`, taking it over if its owner has died.

    Raises LockHeld if the owner is alive. For an owner on another machine, that decision waits for
    its next heartbeat, at most `STALE_S`.
    """

    def __init__(self, path: Path) -> None:
        self._path = path.absolute()
        pid = os.getpid()
        process = _process(pid, self._path) or ""
        self._owner = _Owner(secrets.token_hex(8), 0, platform.node(), pid, _machine(), process)
        self._acquire(self._path)
        self.lost = False
        """True once a heartbeat, or `verify`, has found that the lock file is no longer ours."""
        self._released = threading.Event()
        self._heart = threading.Thread(target=self._renew_heartbeat, name="heartbeat", daemon=True)
        self._heart.start()

    def _fresh_record(self) -> bytes:
        return self._owner._replace(heartbeat_s=time.time()).record()

    def _acquire(self, path: Path) -> None:
        """Create the lock file, or take it over from a dead owner. Raises LockHeld otherwise."""
        while not _create(path, self._fresh_record().ljust(_BALLAST_BYTES)):
            dead = _dead_owner(path)
            if dead is None:
                continue
            # Of all processes that found this owner dead, only one can create its successor file.
            # That file is a lock too, in case its creator dies before the rename.
            successor = path.with_name(f".{self._path.name}.{dead.token}")
            self._acquire(successor)
            owner = _read(path)
            if owner is not None and owner.token == dead.token:
                os.replace(successor, path)
                return
            successor.unlink()

    def _renew_heartbeat(self) -> None:
        """Rewrite the lock's heartbeat periodically, until the lock is released or lost."""
        while not self._released.wait(HEARTBEAT_S):
            # After an error, such as a full disk or an absent server, the next beat tries again.
            with suppress(OSError):
                self.verify()
                if self.lost:
                    return
                with self._path.open("r+b") as file:
                    if self._owner.token.encode() in file.read(_RECORD_BYTES):
                        file.seek(0)
                        file.write(self._fresh_record())

    def verify(self) -> None:
        """Read the lock file now, and set `lost` unless it still names this holder."""
        owner = _read(self._path)
        self.lost = owner is None or owner.token != self._owner.token

    def free_ballast(self) -> None:
        """Give the reserved disk space back while keeping the lock."""
        with suppress(OSError):
            os.truncate(self._path, _RECORD_BYTES)

    def release(self) -> None:
        """Stop the heartbeat, and remove the lock file unless another process has taken it over."""
        self._released.set()
        self._heart.join()
        self.verify()
        if not self.lost:
            self._path.unlink()


def lock_is_held(path: Path) -> bool:
    """Return True if the owner of a lock file is alive, as far as can be told without waiting."""
    owner = _read(path)
    if owner is None:
        return False
    alive = _is_alive(owner, path)
    return _time_to_expiry_s(owner) > 0 if alive is None else alive


def _create(path: Path, content: bytes) -> bool:
    """Create a file; return False if it exists already."""
    try:
        file = path.open("xb")
    except FileExistsError:
        return False
    try:
        with file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
    except OSError:
        path.unlink(missing_ok=True)
        raise
    return True


def _read(path: Path) -> _Owner | None:
    """Return the owner of a lock file, or None if there is no such file."""
    try:
        with path.open("rb") as file:
            record = file.read(_RECORD_BYTES)
            status = os.fstat(file.fileno())
    except FileNotFoundError:
        return None
    with suppress(ValueError, TypeError):
        owner = _Owner(**json.loads(record))
        if str(owner.token).isalnum() and owner.pid > 0 and owner.heartbeat_s > 0:
            return owner
    # The file is just being created, or its creator died before writing it.
    return _Owner(f"{status.st_mtime_ns:x}", status.st_mtime)


def _dead_owner(path: Path) -> _Owner | None:
    """Return the owner of a lock file once it is known to be dead; raise LockHeld if it is alive.

    Returns None if the file has gone or has another owner by now.
    """
    owner = _read(path)
    if owner is None:
        return None
    alive = _is_alive(owner, path)
    if alive is None and (wait_s := _time_to_expiry_s(owner)) > 0:
        if owner.host:
            text = "waiting up to %.0f s to see whether process %d on %r is still using this run"
            log.warning(text, wait_s, owner.pid, owner.host)
        end_s = time.monotonic() + wait_s
        while (now := _read(path)) == owner and time.monotonic() < end_s:
            time.sleep(0.05)
        if now is None or now.token != owner.token:
            return None
        alive = now != owner
    if alive:
        raise LockHeld(f"process {owner.pid} on {owner.host!r}" if owner.pid else "another process")
    return owner


def _time_to_expiry_s(owner: _Owner) -> float:
    limit_s = STALE_S if owner.pid else _UNNAMED_S
    return min(limit_s, owner.heartbeat_s + limit_s - time.time())


def _is_alive(owner: _Owner, path: Path) -> bool | None:
    """Return whether the owner is alive, or None if only its heartbeat can tell."""
    if not owner.pid or owner.machine != _machine():
        return None
    process = _process(owner.pid, path)
    if process is None:
        return False
    return True if process == owner.process else None


def _process(pid: int, path: Path) -> str | None:
    """Hash a local process's start time and the lock's folder; None if it ended, or `hidden`."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
        return None if fields[0] == b"Z" else _digest(fields[19], path.parent.resolve())
    except OSError:  # This is not Linux, or the process is gone or hidden from this user.
        psutil: Any = import_module("psutil")
    try:
        process = psutil.Process(pid)
        is_zombie = process.status() == psutil.STATUS_ZOMBIE
        return None if is_zombie else _digest(process.create_time(), path.parent.resolve())
    except psutil.Error:
        return "hidden" if _exists_unseen(pid) else None


def _exists_unseen(pid: int) -> bool:
    """Return True if a process belongs to another user; signal 0 only checks for permission."""
    if os.name == "posix":
        try:
            os.kill(pid, 0)
        except PermissionError:
            return True
        except (OSError, OverflowError):
            pass
    return False


@cache
def _machine() -> str:
    """Return a hash of this machine's host name, boot id and PID namespace."""
    facts = [platform.node()]
    with suppress(OSError):
        facts.append(Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii"))
        facts.append(os.readlink("/proc/self/ns/pid"))
    return _digest(*facts)


def _digest(*facts: object) -> str:
    return hashlib.sha256(repr(facts).encode()).hexdigest()[:16]
