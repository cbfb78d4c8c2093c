"""The phases of a run: building, compiling kernels, simulating, and writing tables.

Compilation is detected through Numba's events, whichever kernel is compiled and whoever calls it.

Kernels are the agent model's inner loops, which Numba compiles to machine code.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Literal, TypeAlias

Phase: TypeAlias = Literal["building", "compiling", "simulating", "writing"]


class PhaseReporter:
    """Reports each phase as it begins. Compilation interrupts a phase, which then begins again.

    A phase that begins while something compiles is reported afterwards.
    """

    def __init__(self, report: Callable[[Phase], None] | None) -> None:
        self._report = report
        self._phase: Phase = "building"
        self._depth = 0

    def __call__(self, phase: Phase) -> None:
        """Begin a phase."""
        self._phase = phase
        self._send()

    def compiles(self, change: int) -> None:
        """Count a compilation that begins (1) or ends (-1). Compilations can be nested."""
        before, self._depth = self._depth, self._depth + change
        if (before == 0) != (self._depth == 0):
            self._send()

    def _send(self) -> None:
        if self._report is not None:
            self._report("compiling" if self._depth else self._phase)


@contextmanager
def phases(report: Callable[[Phase], None] | None, *, kernels: bool) -> Iterator[PhaseReporter]:
    """Yield a reporter that passes a run's phases, including compilation, to `report`.

    `kernels` says whether the run has kernels. Without them or without `report`, Numba is not
    loaded.
    """
    reporter = PhaseReporter(report)
    if report is None or not kernels:
        yield reporter
        return
    from numba.core import event

    thread = threading.get_ident()

    class CompileListener(event.Listener):
        """Follows the compilations of this thread, and ignores those of other runs."""

        def on_start(self, event: Any) -> None:
            if threading.get_ident() == thread:
                reporter.compiles(1)

        def on_end(self, event: Any) -> None:
            if threading.get_ident() == thread:
                reporter.compiles(-1)

    with event.install_listener("numba:compile", CompileListener()):
        yield reporter
