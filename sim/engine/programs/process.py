"""One process of a program, with which the simulator exchanges lines.

No exchange can take unbounded time or memory, and nothing that the process starts outlives it. This
module does not know what the lines mean.
"""

from __future__ import annotations

import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import weakref
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from sim.settings.input_files import as_input
from sim.settings.quantities import DURATION
from sim.settings.user_code.trust import refuse_received

MOST_LINE_BYTES = 16 << 20
_CHUNK_BYTES = 1 << 16
_KEPT_BYTES = 1 << 16
"""How much of the end of standard error is kept."""
_SHOWN_LINES = 20
_SHOWN_COLUMNS = 200
_PYTHON_ENV = {"PYTHONHASHSEED": "0", "PYTHONSAFEPATH": ""}
"""With these, sets keep their order from run to run, and a script can import its neighbours."""
_EXIT_WITHIN_NS = 10_000_000_000
"""How long a process may take to exit after the end of its input, at most."""
_EXIT_POLL_MS = 20
_GUARD = 'read _; rm -rf "$0"; kill -s KILL 0'
"""A shell that leads the program's process group. If the simulator is killed, its input ends."""


class ProgramFault(Exception):
    """A program has broken the wire protocol. The text continues "the program ..."."""


class ProgramProcess:
    """A running command, in a temporary folder that holds copies of `files`."""

    def __init__(self, command: Sequence[str], files: Sequence[str], timeout_ns: int) -> None:
        if sys.platform == "win32":
            raise ProgramFault("cannot be run on Windows: use WSL")
        refuse_received(*command)
        self._timeout_ns = timeout_ns
        self._errors = b""
        self._unread = bytearray()
        self.is_idle = False
        """Whether it has answered all that it was asked, and so waits for more input."""
        self._folder = folder = tempfile.mkdtemp(prefix="creto-sim-program-")
        children: list[subprocess.Popen[bytes]] = []
        self.close = weakref.finalize(self, _kill_and_clean_up, children, folder)
        """End the process with all that it has started, and remove its folder."""
        for file in files:
            copy = Path(folder, Path(file).name)
            copy.write_bytes(as_input(file).content or b"")
            copy.chmod(0o700)
        pipe = subprocess.PIPE
        guard = subprocess.Popen(["sh", "-c", _GUARD, folder], stdin=pipe, process_group=0)
        children.append(guard)
        try:
            self._child = child = subprocess.Popen(
                [sys.executable if command[0] == "python" else command[0], *command[1:]],
                stdin=pipe,
                stdout=pipe,
                stderr=pipe,
                cwd=folder,
                env={"GOMAXPROCS": "1", **os.environ, **_PYTHON_ENV},
                process_group=guard.pid,
            )
        except (OSError, ValueError) as error:
            self.close()
            raise ProgramFault(f"cannot be started: {getattr(error, 'strerror', error)}") from None
        children.append(child)
        assert child.stdin and child.stdout and child.stderr  # noqa: PT018
        self._in, self._out, self._err = (
            each.fileno() for each in (child.stdin, child.stdout, child.stderr)
        )
        os.set_blocking(self._in, False)
        self._poll = select.poll()
        self._poll.register(self._out, select.POLLIN)
        self._poll.register(self._err, select.POLLIN)

    def write(self, line: bytes) -> None:
        """Write a line. Raises ProgramFault."""
        self.is_idle = False
        began_ns = time.monotonic_ns()
        while True:
            try:
                line = line[os.write(self._in, line) :]
            except BlockingIOError:
                pass
            except BrokenPipeError:
                raise self._exit_error() from None
            if not line:
                return
            self._poll.register(self._in, select.POLLOUT)
            self._wait(began_ns, "did not read its input")
            self._poll.unregister(self._in)

    def read(self) -> bytes:
        """Return the next line, without its end. Raises ProgramFault."""
        began_ns = time.monotonic_ns()
        self.is_idle = False
        unread = self._unread
        searched = 0
        while (end := unread.find(b"\n", searched)) < 0:
            searched = len(unread)
            self._wait(began_ns, "did not reply with a complete line (did it flush its output?)")
        line = bytes(unread[:end])
        del unread[: end + 1]
        self.is_idle = True
        return line

    def end_input(self) -> str:
        """Close its input, and wait for its exit. Return what went wrong, or an empty string.

        Its further output is dropped. The text continues "the program ...".
        """
        self.is_idle = False
        assert self._child.stdin
        self._child.stdin.close()
        within_ns = min(self._timeout_ns, _EXIT_WITHIN_NS)
        end_ns = time.monotonic_ns() + within_ns
        has_output = True
        while self._child.poll() is None:
            if time.monotonic_ns() > end_ns:
                return f"did not exit within {DURATION.format(within_ns)}, and was killed"
            # Its output ends just before it does. A full pipe would keep it from exiting.
            ready = dict(self._poll.poll(_EXIT_POLL_MS if has_output else 1))
            if self._err in ready:
                self._read_stderr()
            if self._out in ready and not os.read(self._out, _CHUNK_BYTES):
                self._poll.unregister(self._out)
                has_output = False
        return str(self._exit_error()) if self._child.returncode else ""

    @property
    def is_running(self) -> bool:
        """Whether the process has not exited."""
        return self._child.poll() is None

    def _wait(self, began_ns: int, failure: str) -> None:
        """Wait until a pipe is ready, and take what the process has written."""
        left_ms = (began_ns + self._timeout_ns - time.monotonic_ns()) // 1_000_000
        ready = dict(self._poll.poll(max(0, left_ms)))
        if self._err in ready:
            self._read_stderr()
        if self._out in ready:
            if not (chunk := os.read(self._out, _CHUNK_BYTES)):
                raise self._exit_error()
            self._unread += chunk
            if len(self._unread) > MOST_LINE_BYTES:
                raise ProgramFault(f"wrote more than {MOST_LINE_BYTES >> 20} MiB at once")
            if b"\n" in chunk:
                return
        if left_ms <= 0 or not ready:
            if self._child.poll() is not None:
                raise self._exit_error()
            within = DURATION.format(self._timeout_ns)
            raise ProgramFault(f"{failure} within {within}; see `protocol.reply_within`")

    def _read_stderr(self) -> None:
        """Append a chunk of stderr to the retained tail, or stop polling it at end of file."""
        if chunk := os.read(self._err, _CHUNK_BYTES):
            self._errors = (self._errors + chunk)[-_KEPT_BYTES:]
        else:
            self._poll.unregister(self._err)

    def _exit_error(self) -> ProgramFault:
        """Wait for a process that has stopped answering, and return how it ended."""
        try:
            code = self._child.wait(self._timeout_ns / 1e9)
        except subprocess.TimeoutExpired:
            return ProgramFault("closed its standard input or output")
        how = f"exited with code {code}" if code >= 0 else f"was killed by signal {-code}"
        return ProgramFault(how)

    def last_lines(self) -> list[str]:
        """Return the last lines that the process has written to standard error."""
        if self._err in dict(self._poll.poll(0)):
            self._read_stderr()
        lines = self._errors.decode(errors="replace").replace(f"{self._folder}/", "").splitlines()
        # The reason for a panic precedes its stack trace, which may be long.
        reasons = [line for line in lines[:-_SHOWN_LINES] if "panic" in line[:40]][:1]
        return [line[:_SHOWN_COLUMNS] for line in reasons + lines[-_SHOWN_LINES:]]


def _kill_and_clean_up(children: list[subprocess.Popen[bytes]], folder: str) -> None:
    """Kill the first child's process group and all children, and delete their folder."""
    for guard in children[:1]:
        with suppress(OSError):
            os.killpg(guard.pid, signal.SIGKILL)
    for child in children:
        with suppress(OSError), child:
            child.kill()  # It may have left the group.
    shutil.rmtree(folder, ignore_errors=True)
