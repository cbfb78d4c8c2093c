"""A deployed validator's state on disk: a snapshot, and a log of the events since then.

A protocol's state machine is deterministic, so passing it the logged events again restores it
exactly, whatever protocol it runs. Each event is logged before its effects are carried out, and the
log is synced before anything is signed. A validator therefore never forgets what it has signed.

`snapshot-N` is the state before the first event of `log-N`. Snapshots are pickles that only this
validator writes and reads. Messages are logged in the format of the wire.
"""

from __future__ import annotations

import json
import os
import signal
import struct
import traceback
import warnings
import zlib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from sim.engine.pickling import DamagedImage, read_image, write_image
from sim.live.codec import STATE, Codec, decode, encode, many, one_of, optional, record
from sim.live.plan import LiveError
from sim.protocol.events import (
    BlocksReceived,
    Event,
    MessageReceived,
    PayloadReady,
    Restarted,
    Started,
    TimerFired,
)
from sim.protocol.types import PayloadRef
from sim.record.folder.store import sync_folder, write_json

LOG_BYTES = 8 << 20
"""A snapshot is taken once the log is longer than this, and than the last snapshot."""
_ENTRY = struct.Struct(">IIqB")
"""An entry's checksum and length, and the time and the kind of its event."""
_KINDS = (MessageReceived, BlocksReceived, PayloadReady, Restarted, Started, TimerFired)
_DIFFERENT = {
    "validator": "another validator",
    "network": "a network with different settings",
    "code": "another version of creto-sim's protocol code",
}


class Journal:
    """The data folder of one validator, locked until `close`. Its methods raise LiveError.

    `identity` has the keys of `_DIFFERENT`. A folder that was written with other values is refused.
    """

    def __init__(self, folder: Path, identity: Mapping[str, Any]) -> None:
        try:
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._lock = os.open(folder / "lock", os.O_CREAT | os.O_RDWR, 0o600)
        except OSError as error:
            why = "this is a file" if folder.is_file() else error.strerror
            raise LiveError(f"{folder}: {why}; choose a writable folder with --data") from None
        self._folder = folder
        self._identity = dict(identity)
        self._log = -1
        self._writer = 0
        """The id of the process that is writing a snapshot, or 0."""
        self._shapes: dict[type, Codec] = {}
        self._number = max(self._numbers("snapshot"), default=0)
        self._logged_bytes = self._snapshot_bytes = 0
        try:
            self.start_ns = self._lock_folder()
            """When the network started, in nanoseconds of Unix time; 0 if it has not."""
        except BaseException:
            self.close()
            raise

    def _lock_folder(self) -> int:
        """Lock the folder and check its owner; return the network's start time, or 0 if new."""
        import fcntl  # Windows lacks it, and must be able to import this module.

        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise LiveError(f"{self._folder}: another validator is using this folder") from None
        try:
            stored = json.loads((self._folder / "identity.json").read_bytes())
        except FileNotFoundError:
            return 0
        except ValueError:
            raise self._corruption_error("identity.json") from None
        for key, what in _DIFFERENT.items():
            if stored.get(key) != self._identity[key]:
                raise LiveError(
                    f"{self._folder} contains the state of {what}; choose another folder with "
                    "--data, or delete the folders of all validators to start a new network"
                )
        return int(stored["start_ns"])

    def _corruption_error(self, name: str) -> LiveError:
        """Return the error that says that the journal's file `name` is damaged or missing."""
        return LiveError(
            f"{self._folder / name} is damaged or missing, so this validator no longer knows what "
            "it has signed; delete the folder to rejoin as a validator that has lost its disk"
        )

    def _numbers(self, kind: str) -> list[int]:
        """Return the numbers of the folder's files of a `kind`, `log` or `snapshot`, in order."""
        ends = (file.name.partition("-")[2] for file in self._folder.glob(f"{kind}-*"))
        return sorted(int(end) for end in ends if end.isdecimal())

    def begin(self, start_ns: int) -> None:
        """Store when the network started."""
        write_json(self._folder / "identity.json", {**self._identity, "start_ns": start_ns})
        self.start_ns = start_ns

    def snapshot(self) -> Any:
        """Return the state in the latest snapshot, or None if there is none."""
        if not self._number:
            return None
        file = self._folder / f"snapshot-{self._number}"
        self._snapshot_bytes = file.stat().st_size
        try:
            return read_image(file, self)
        except DamagedImage:
            raise self._corruption_error(file.name) from None

    def events(self, messages: Codec) -> Iterator[tuple[Event, int]]:
        """Yield the events since the snapshot with their times, and then open the log for more."""
        flag = one_of((False, True))
        self._shapes = {
            MessageReceived: record(MessageReceived, message=messages, verified=flag),
            BlocksReceived: record(BlocksReceived, response=messages, verified=flag),
            PayloadReady: record(PayloadReady, refs=many(record(PayloadRef))),
            Restarted: record(Restarted, persisted=optional(STATE)),
            Started: record(Started),
        }
        last = max([self._number, *self._numbers("log")])
        if self.start_ns or self._numbers("log"):
            for number in range(self._number, last + 1):
                yield from self._entries(self._folder / f"log-{number}")
        if (last or self._logged_bytes) and not self.start_ns:
            raise self._corruption_error("identity.json")
        self._open_log(last)

    def _entries(self, file: Path) -> Iterator[tuple[Event, int]]:
        """Yield the events of a log with their times, up to a torn last entry."""
        if not file.exists():
            raise self._corruption_error(file.name)
        data = file.read_bytes()
        at = 0
        while at + _ENTRY.size <= len(data):
            checksum, length, now_ns, code = _ENTRY.unpack_from(data, at)
            end = at + _ENTRY.size + length
            if zlib.crc32(data[at + 4 : at + _ENTRY.size]) != checksum:
                end = at + _ENTRY.size  # The length cannot be trusted.
            elif data[end - 4 : end] == _checksum(body := data[at + _ENTRY.size : end - 4]):
                yield self._decode_event(_KINDS[code], body), now_ns
                at = end
                continue
            # A kill or a power failure can tear the last entry, whose effects were not carried out.
            if data[end:].strip(b"\0"):
                raise self._corruption_error(file.name)
            break
        os.truncate(file, at)
        self._logged_bytes += at

    def _decode_event(self, kind: type, body: bytes) -> Any:
        """Decode the body of a log entry as an event of type `kind`."""
        if kind is TimerFired:
            return TimerFired(tuple(json.loads(body)))
        return decode(body, self._shapes[kind])

    def _open_log(self, number: int) -> None:
        """Open or create log file `number` for appending, and fsync its folder."""
        flags = os.O_CREAT | os.O_WRONLY | os.O_APPEND
        self._number = number
        self._log = os.open(self._folder / f"log-{number}", flags, 0o600)
        sync_folder(self._folder)

    def append(self, event: Event, now_ns: int) -> None:
        """Log an event. It then survives a kill, and after `sync` a power failure too."""
        if type(event) is TimerFired:
            body = json.dumps(event.timer_id).encode()
        else:
            body = encode(event, self._shapes[type(event)])
        head = _ENTRY.pack(0, len(body) + 4, now_ns, _KINDS.index(type(event)))[4:]
        entry = memoryview(b"".join((_checksum(head), head, body, _checksum(body))))
        self._logged_bytes += len(entry)
        while entry:
            entry = entry[os.write(self._log, entry) :]

    def sync(self) -> None:
        getattr(os, "fdatasync", os.fsync)(self._log)

    def compact(self, state: Any) -> None:
        """Take a snapshot of `state` if one is due, and delete what a finished one has replaced.

        A forked process writes it, so that the validator does not miss views in the meantime.
        """
        if self._writer:
            ended, status = os.waitpid(self._writer, os.WNOHANG)
            if ended:
                self._writer = 0
                self._finish_snapshot(status)
        elif self._logged_bytes > max(LOG_BYTES, self._snapshot_bytes):
            self.sync()
            os.close(self._log)
            self._open_log(self._number + 1)
            self._logged_bytes = 0
            with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
                self._writer = os.fork()  # The other threads only resolve names.
            if not self._writer:
                self._write_snapshot(state)

    def _write_snapshot(self, state: Any) -> None:
        """In a forked child, write the state to a snapshot file and exit."""
        try:
            signal.set_wakeup_fd(-1)
            os.closerange(3, 65_536)  # A successor of the validator needs its ports and its lock.
            write_image(self._folder / f"snapshot-{self._number}", state, self)
            os._exit(0)
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(1)

    def _finish_snapshot(self, status: int) -> None:
        """Delete the older snapshots and logs, if the writing child's exit `status` is 0."""
        if status:
            return  # The logs stay, and the next snapshot is tried after as many bytes again.
        kept = (f"snapshot-{self._number}", f"log-{self._number}")
        self._snapshot_bytes = (self._folder / kept[0]).stat().st_size
        for file in (*self._folder.glob("*snapshot-*"), *self._folder.glob("log-*")):
            if file.name not in kept:
                file.unlink(missing_ok=True)

    def close(self) -> None:
        """Kill any process that is writing a snapshot, close the log, and release the lock."""
        if self._writer:
            os.kill(self._writer, signal.SIGKILL)
            os.waitpid(self._writer, 0)
        if self._log >= 0:
            os.close(self._log)
        os.close(self._lock)


def _checksum(data: bytes) -> bytes:
    return zlib.crc32(data).to_bytes(4, "big")
