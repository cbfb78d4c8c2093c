"""The phases of a run: building, compiling kernels, simulating, writing tables, and continuing.

Kernels are the agent model's inner loops, which Numba compiles to machine code.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Literal, TypeAlias

from sim.world.kernels.status import WATCHER

Phase: TypeAlias = Literal["building", "compiling", "simulating", "writing", "continuing"]


class PhaseReporter:
    """Reports each phase as it begins. Compilation interrupts a phase, which then begins again."""

    def __init__(self, report: Callable[[Phase], None] | None) -> None:
        self._report = report
        self._phase: Phase = "building"
        self._is_compiling = False

    def __call__(self, phase: Phase) -> None:
        """Begin a phase."""
        self._phase = phase
        self._report_phase()

    def set_compiling(self, begins: bool) -> None:
        """Note that compiling begins or ends."""
        self._is_compiling = begins
        self._report_phase()

    def _report_phase(self) -> None:
        if self._report is not None:
            self._report("compiling" if self._is_compiling else self._phase)


@contextmanager
def phases(report: Callable[[Phase], None] | None) -> Iterator[PhaseReporter]:
    """Yield a reporter that passes a run's phases, including compilation, to `report`."""
    reporter = PhaseReporter(report)
    before = WATCHER.set(reporter.set_compiling)
    try:
        yield reporter
    finally:
        WATCHER.reset(before)
