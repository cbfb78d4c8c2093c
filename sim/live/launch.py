"""Launch a live run: start a host on each machine, agree on a start time, collect the reports."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from multiprocessing.connection import Connection, wait
from typing import Any

from sim.live.host import HELLO, PATIENCE_S
from sim.live.plan import LiveError, LiveHost, LivePlan
from sim.live.process import ProcessReport

_LEAD_NS = 200_000_000
"""The delay between the order to start and the start, in addition to the longest round trip."""
_PINGS = 8


class _RemoteHost:
    """A host process and the pipes to it. The process ends when the pipes close."""

    def __init__(self, machine: LiveHost) -> None:
        command = [*(machine.command or [sys.executable]), "-P", "-m", "sim.live.host"]
        self.name = f"{machine.address} ({shlex.join(command)})"
        (theirs_in, ours_out) = os.pipe()
        (ours_in, theirs_out) = os.pipe()
        self._orders = Connection(ours_out)
        self.answers = Connection(ours_in)
        try:
            self._process = subprocess.Popen(
                command, stdin=theirs_in, stdout=theirs_out, start_new_session=True
            )
        except OSError as error:
            raise LiveError(f"{self.name}: {error.strerror}") from None
        finally:
            os.close(theirs_in)
            os.close(theirs_out)

    def greet(self) -> None:
        """Wait until the host has started, skipping what its login prints."""
        received = b""
        end_s = time.monotonic() + PATIENCE_S
        while received != HELLO:
            ready = time.monotonic() < end_s and self.answers.poll(end_s - time.monotonic())
            if not (byte := ready and os.read(self.answers.fileno(), 1)):
                raise LiveError(f"{self.name} did not start")
            received = (received + byte)[-len(HELLO) :]

    def tell(self, order: Any) -> None:
        with suppress(BrokenPipeError):  # Reading its next answer reports the error.
            self._orders.send(order)

    def clock(self) -> tuple[int, int]:
        """Return a round-trip time, and the host's clock offset to within half of that time."""
        before_ns = time.monotonic_ns()
        self.tell(None)
        there_ns = _read_responses([self])[0]
        after_ns = time.monotonic_ns()
        return after_ns - before_ns, there_ns - (before_ns + after_ns) // 2

    def close(self) -> None:
        """Close the pipes, and kill the host's process group unless it exits in two seconds."""
        self._orders.close()
        self.answers.close()
        try:
            self._process.wait(2)
        except subprocess.TimeoutExpired:
            os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()


def _read_responses(hosts: list[_RemoteHost], more_s: float = 0) -> list[Any]:
    """Return the next answer of each host; raise the first error of any."""
    received: dict[_RemoteHost, Any] = {}
    while silent := [host for host in hosts if host not in received]:
        ready = wait([host.answers for host in silent], PATIENCE_S + more_s)
        if not ready:
            raise LiveError(f"{silent[0].name} is not responding, or cannot reach the other hosts")
        host = next(each for each in silent if each.answers in ready)
        try:
            received[host] = host.answers.recv()
        except (EOFError, OSError):
            raise LiveError(f"{host.name} exited unexpectedly") from None
        if isinstance(received[host], Exception):
            raise received[host]
    return [received[host] for host in hosts]


def run_live(
    plan: LivePlan, started: Callable[[], None] = lambda: None
) -> tuple[list[ProcessReport], int]:
    """Return the validators' reports, and the number of CPU cores that they shared.

    Raises LiveError, or the AuthorError of a user's protocol.
    """
    if not hasattr(os, "fork"):
        raise LiveError("real processes require Linux or macOS")
    with ExitStack() as ends:
        hosts = []
        for machine in plan.machines:
            hosts.append(_RemoteHost(machine))
            ends.callback(hosts[-1].close)
        for place, host in enumerate(hosts):
            host.greet()
            host.tell((plan, place))
        cores, ports = zip(*_read_responses(hosts), strict=True)
        clocks = [min(host.clock() for _ in range(_PINGS)) for host in hosts]
        for host in hosts:
            host.tell({me: address for each in ports for me, address in each.items()})
        _read_responses(hosts)
        start_ns = time.monotonic_ns() + _LEAD_NS + max(clocks)[0]
        for host, (_, ahead_ns) in zip(hosts, clocks, strict=True):
            host.tell(start_ns + ahead_ns)
        started()
        reports = _read_responses(hosts, plan.scenario.duration_ns / 1e9)
    return [report for each in reports for report in each], min(cores) * plan.apart
