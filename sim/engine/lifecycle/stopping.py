"""Turn Ctrl-C, SIGTERM and SIGHUP into a request to stop, so that a run can save its work first."""

from __future__ import annotations

import logging
import os
import select
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

log = logging.getLogger("creto-sim")

_ENDING = (signal.SIGTERM,) if sys.platform == "win32" else (signal.SIGTERM, signal.SIGHUP)


class StopRequest:
    """Whether a run has been asked to stop, and whether the whole program is to end then."""

    requested = False
    ended_by: int | None = None
    """SIGTERM or SIGHUP, if one of them has arrived."""
    forward: Callable[[], None] | None = None
    """Called from the signal handler, to pass the request on to workers."""


class Terminated(SystemExit):
    """Ends the program after a signal, once the run is saved. `outcome` is that run's outcome.

    The exit code is the one by which shells report the signal: 143 for SIGTERM, 129 for SIGHUP.
    """

    def __init__(self, outcome: Any, number: int) -> None:
        self.exit_code = 128 + number
        super().__init__(self.exit_code)
        self.outcome = outcome


def ending_signals() -> list[int]:
    """Return SIGTERM and SIGHUP, except one that this process ignores, as it does under `nohup`."""
    return [each for each in _ENDING if signal.getsignal(each) not in (signal.SIG_IGN, None)]


@contextmanager
def graceful_stop() -> Iterator[StopRequest]:
    """Yield a stop request that the first Ctrl-C, SIGTERM or SIGHUP sets.

    A further Ctrl-C raises KeyboardInterrupt. A further SIGTERM or SIGHUP changes nothing, because
    a job often gets it twice, as from the batch system and from a wrapper script. Python delivers
    signals to the main thread only, so in other threads the request is never set.
    """
    stop = StopRequest()
    if threading.current_thread() is not threading.main_thread():
        yield stop
        return

    def on_signal(number: int, frame: object) -> None:
        is_first = not stop.requested
        stop.requested = True
        if number != signal.SIGINT:
            stop.ended_by = stop.ended_by or number
            _discard_unread_output()
        signal.signal(signal.SIGINT, signal.default_int_handler)
        if stop.forward is not None:
            stop.forward()
        if is_first and stop.ended_by:
            name = signal.Signals(number).name
            log.warning("received %s: stopping after the current step", name)
        elif is_first:
            log.warning("stopping after the current step; press Ctrl-C again to stop immediately")

    numbers = [signal.SIGINT, *ending_signals()]
    before = {number: signal.signal(number, on_signal) for number in numbers}
    try:
        yield stop
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def _discard_unread_output() -> None:
    """Redirect output whose terminal or pipe has closed, so that printing cannot abort the save."""
    if sys.platform == "win32":
        return
    streams = select.poll()
    for descriptor in (1, 2):
        streams.register(descriptor, select.POLLOUT)
    for descriptor, events in streams.poll(0):
        if events & (select.POLLHUP | select.POLLERR):
            with open(os.devnull, "wb") as nowhere:
                os.dup2(nowhere.fileno(), descriptor)


def honour_signal(stop: StopRequest, outcome: object) -> None:
    """Act on a SIGTERM or SIGHUP that `graceful_stop` has delayed: call its handler, or exit.

    Without this, a script that loops over runs would start the next one.
    """
    if stop.ended_by is None:
        return
    handler = signal.getsignal(stop.ended_by)
    if not callable(handler):
        raise Terminated(outcome, stop.ended_by)
    handler(stop.ended_by, None)
