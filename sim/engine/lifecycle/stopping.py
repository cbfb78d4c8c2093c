"""Turn Ctrl-C and SIGTERM into a request to stop, so that a run can save its work first."""

from __future__ import annotations

import logging
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

log = logging.getLogger("creto-sim")

TERMINATED = 128 + signal.SIGTERM
"""The exit code with which shells and batch systems report SIGTERM: 143."""


class StopRequest:
    """Whether a run has been asked to stop, and whether the request came by SIGTERM."""

    requested = False
    by_sigterm = False
    forward: Callable[[], None] | None = None
    """Called from the signal handler, to pass the request on to workers."""


class Terminated(SystemExit):
    """Ends the program after SIGTERM, once the run is saved. `outcome` is that run's outcome."""

    def __init__(self, outcome: Any) -> None:
        super().__init__(TERMINATED)
        self.outcome = outcome


@contextmanager
def graceful_stop() -> Iterator[StopRequest]:
    """Yield a stop request that the first Ctrl-C, or SIGTERM, sets.

    A further Ctrl-C raises KeyboardInterrupt. A further SIGTERM changes nothing, because a job
    often gets it twice, from the batch system and from a wrapper script. Python delivers signals
    to the main thread only, so in other threads the request is never set.
    """
    stop = StopRequest()
    if threading.current_thread() is not threading.main_thread():
        yield stop
        return

    def on_signal(number: int, frame: object) -> None:
        is_first = not stop.requested
        stop.requested = True
        stop.by_sigterm |= number == signal.SIGTERM
        signal.signal(signal.SIGINT, signal.default_int_handler)
        if stop.forward is not None:
            stop.forward()
        if is_first and stop.by_sigterm:
            log.warning("received SIGTERM: stopping after the current step")
        elif is_first:
            log.warning("stopping after the current step; press Ctrl-C again to stop immediately")

    numbers = [signal.SIGINT]
    if signal.getsignal(signal.SIGTERM) not in (signal.SIG_IGN, None):
        numbers.append(signal.SIGTERM)
    before = {number: signal.signal(number, on_signal) for number in numbers}
    try:
        yield stop
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def honour_sigterm(stop: StopRequest, outcome: object) -> None:
    """Act on a SIGTERM that `graceful_stop` has delayed: call the program's own handler, or exit.

    Without this, a script that loops over runs would start the next one.
    """
    if not stop.by_sigterm:
        return
    handler = signal.getsignal(signal.SIGTERM)
    if not callable(handler):
        raise Terminated(outcome)
    handler(signal.SIGTERM, None)
