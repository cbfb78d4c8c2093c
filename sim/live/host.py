"""The parent process of one machine's validators: `python -m sim.live.host`.

It takes its orders on standard input. No process outlives the one that started it: the host ends
when its input closes, a validator ends when its host does, and each also sets a kernel alarm as a
last resort. All files are anonymous temporary files.
"""

from __future__ import annotations

import asyncio
import ctypes
import gc
import os
import platform
import selectors
import signal
import socket
import struct
import sys
import tempfile
import threading
import time
import traceback
from contextlib import nullcontext, suppress
from multiprocessing.connection import Connection, Pipe, wait
from typing import Any

from sim.engine.resolved import resolve
from sim.live.plan import LiveError, LivePlan, signer_of
from sim.live.process import ValidatorProcess
from sim.protocol.rules import AuthorError
from sim.world.chance import Chance
from sim.world.crypto.signer import RealSigner

HELLO = b"creto-sim host\n"
"""Marks the start of a host's output, since a remote shell may print other text first."""
PATIENCE_S = 120
"""The time allowed for starting, and for reporting after the scenario has ended."""
_SCHED_SETATTR = {"x86_64": 314, "aarch64": 274}
_SLICE_NS = 100_000_000


def _set_deadline(plan: LivePlan) -> None:
    signal.alarm(3 * PATIENCE_S + plan.scenario.duration_ns // 10**9)


def _usable_cores() -> list[int]:
    """Return the ids of the CPU cores on which this process may run."""
    if hasattr(os, "sched_getaffinity"):
        return sorted(os.sched_getaffinity(0))
    return list(range(os.cpu_count() or 1))


def _picklable(error: Exception) -> Exception:
    """Return an error in a form that another process can raise."""
    if isinstance(error, AuthorError | LiveError):
        return error
    return RuntimeError("".join(traceback.format_exception(error)))


def _pin_to(core: int) -> None:
    """Pin this process to one core, and ask Linux not to preempt it until it waits.

    The simulation shares cores in the same way. Python has no call that sets the length of a time
    slice, and older kernels ignore the request.
    """
    if sys.platform == "linux":
        os.sched_setaffinity(0, [core])
        if number := _SCHED_SETATTR.get(platform.machine()):
            asked = struct.pack("IIQiIQQQ", 48, os.SCHED_BATCH, 0, os.nice(0), 0, _SLICE_NS, 0, 0)
            ctypes.CDLL(None).syscall(number, 0, asked, 0)


def _run_validator(
    process: ValidatorProcess, signer: RealSigner, host: Connection, core: int
) -> None:
    """Run one validator in this process."""
    _set_deadline(process.plan)
    _pin_to(core)
    stated = process.plan.scenario.validators.process
    # epoll rounds timers up to milliseconds, select does not.
    loop = asyncio.SelectorEventLoop(selectors.SelectSelector())
    loop.set_exception_handler(lambda _, info: process.failed(info.get("exception") or OSError()))
    try:
        with tempfile.TemporaryFile() if stated and stated.storage_ns else nullcontext() as disk:
            loop.run_until_complete(process.run(signer, disk, host))
    except Exception as error:
        host.send(_picklable(error))


class _Host:
    def __init__(self, orders: Connection, answers: Connection) -> None:
        self._orders = orders
        self._answers = answers
        self._children: dict[Connection, tuple[int, int]] = {}
        """For each child's connection, its validator and process id."""
        self._lifeline = os.pipe()

    def serve(self) -> None:
        """Receive a plan, run this machine's validators, and send back their reports."""
        plan, place = self._orders.recv()
        _set_deadline(plan)
        scenario = plan.scenario
        size = plan.scenario.validators.count
        resolved = resolve(scenario, Chance(scenario.seed, 0))
        signer = signer_of(scenario)
        stated = scenario.validators.process
        most = -(-stated.cores // plan.apart) if stated and stated.cores else None
        cores = _usable_cores()[:most]
        address = plan.machines[place].address
        ports = {me: _reserve_port(address) for me in range(place, size, len(plan.machines))}
        self._answers.send((len(cores), {me: s.getsockname()[:2] for me, s in ports.items()}))
        while (book := self._orders.recv()) is None:
            self._answers.send(time.monotonic_ns())
        gc.freeze()
        for me in ports:
            core = cores[me // plan.apart % len(cores)]
            self._fork(ValidatorProcess(me, plan, resolved, book), signer, core)
        self._answers.send(self._gather())
        start_ns = self._orders.recv()
        for child in self._children:
            child.send(start_ns)
        self._answers.send(self._gather())

    def _fork(self, process: ValidatorProcess, signer: RealSigner, core: int) -> None:
        """Start a validator in a child process that is bound to `core`."""
        # The first call writes a test file, which a validator that is killed would leave behind.
        tempfile.gettempdir()
        here, there = Pipe()
        if pid := os.fork():
            self._children[here] = (process.report.me, pid)
            there.close()
            return
        try:
            os.close(self._lifeline[1])
            self._answers.close()
            watcher = threading.Thread(target=self._end_with_host)
            watcher.start()
            _run_validator(process, signer, there, core)
            watcher.join()  # Keep the sockets open until all validators have ended.
        finally:
            os._exit(1)

    def _end_with_host(self) -> None:
        os.read(self._lifeline[0], 1)
        os._exit(0)

    def _gather(self) -> list[Any]:
        """Wait for a reply from each validator process. Raises EOFError if the launcher left."""
        replies: dict[Any, Any] = {}
        while silent := [child for child in self._children if child not in replies]:
            child: Any = wait([self._orders, *silent])[0]
            if child is self._orders:
                raise EOFError
            try:
                replies[child] = child.recv()
            except (EOFError, OSError):
                raise LiveError(f"validator {self._children[child][0]} was killed") from None
            if isinstance(replies[child], Exception):
                raise replies[child]
        return list(replies.values())

    def end(self) -> None:
        """Kill the validators that still run, and wait for them."""
        for _, pid in self._children.values():
            os.kill(pid, signal.SIGKILL)
        for _, pid in self._children.values():
            os.waitpid(pid, 0)


def _reserve_port(address: str) -> socket.socket:
    """Return a socket that reserves a port for a validator, even while the validator is down."""
    keeper = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
    try:
        keeper.bind((address, 0))
    except OSError as error:
        raise LiveError(f"cannot listen on {address}: {error.strerror}") from None
    keeper.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return keeper


def main() -> None:
    """Serve one launcher over standard input and output, and then exit."""
    answers = Connection(os.dup(1))
    os.dup2(2, 1)  # Keep what a user's protocol prints out of the answers.
    host = _Host(Connection(0), answers)
    try:
        os.write(answers.fileno(), HELLO)
        host.serve()
    except Exception as error:
        with suppress(OSError):
            answers.send(_picklable(error))
    finally:
        host.end()
    os._exit(0)


if __name__ == "__main__":
    main()
