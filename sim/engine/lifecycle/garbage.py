"""When Python's cyclic garbage collector runs during a simulation and between two of them."""

from __future__ import annotations

import gc
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager

_COLLECT_EVERY = 1_000_000
"""New containers between two collections. Python's default of 700 costs a tenth of a run."""
_SWITCH_EVERY_S = 0.00005
"""The interval at which threads switch the GIL.

The agents' thread needs the GIL briefly but often, and would otherwise wait for Python's default of
5 ms each time.
"""
_WORK_PER_COLLECTION = 20
"""Between two full collections, a process works this many times as long as the first one took."""
_LONGEST_WAIT_NS = 2_000_000_000
"""CPU time after which a full collection is due, however long it takes."""


class EarlierRunCollector:
    """Frees the objects of earlier runs, which are full of reference cycles.

    A full collection traverses everything in the process, which can take longer than a small run.
    Several small runs therefore share one, and at most two CPU-seconds' worth of garbage is left.
    """

    def __init__(self) -> None:
        self._due_ns: int | None = None
        """The CPU time of this process from which a collection is due; None before any run."""
        self._imports_frozen = False
        self.frozen_for_a_run = False

    def can_freeze(self) -> bool:
        """Return True if no objects are frozen by `gc.freeze`.

        Counting frozen objects traverses all of them, so a process that has frozen its imports is
        asked only once.
        """
        if self.frozen_for_a_run:
            return False
        self._imports_frozen = self._imports_frozen or gc.get_freeze_count() > 0
        return not self._imports_frozen

    def collect(self, *, large: bool) -> None:
        """Collect garbage before a run if that is due, as it is before and after a `large` one."""
        began_ns = time.process_time_ns()
        if self._due_ns is not None and (large or began_ns >= self._due_ns):
            gc.collect()
            now_ns = time.process_time_ns()
            self._due_ns = now_ns + min(
                (now_ns - began_ns) * _WORK_PER_COLLECTION, _LONGEST_WAIT_NS
            )
        if self._due_ns is None or large:
            self._due_ns = 0


_COLLECTOR = EarlierRunCollector()


@contextmanager
def no_collections() -> Iterator[None]:
    """Suspend automatic garbage collection, whose cost depends on the size of the whole heap."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


@contextmanager
def frozen_heap(*, large: bool = False) -> Iterator[None]:
    """Exclude the existing objects from garbage collection, after freeing earlier runs if due.

    Around a series of runs, this leaves only their own objects to be searched between two of them.
    Nothing more is frozen if the heap is frozen already, so that each run's objects can be freed.
    """
    _COLLECTOR.collect(large=large)
    if not _COLLECTOR.can_freeze():
        yield
        return
    gc.freeze()
    _COLLECTOR.frozen_for_a_run = True
    try:
        yield
    finally:
        gc.freeze()  # Mark the run's objects as old, or the next allocation traverses them all.
        gc.unfreeze()
        _COLLECTOR.frozen_for_a_run = False


@contextmanager
def rare_collections(*, large: bool = False) -> Iterator[None]:
    """Make garbage collections rare and thread switches quick, for the duration of a run.

    Validators and message deliveries create no reference cycles, and the objects built so far live
    as long as the run. `large` says that the run takes much memory, however short it is.
    """
    before = gc.get_threshold()
    switch_s = sys.getswitchinterval()
    try:
        with frozen_heap(large=large):
            gc.set_threshold(_COLLECT_EVERY, 20, 20)
            sys.setswitchinterval(_SWITCH_EVERY_S)
            yield
    finally:
        sys.setswitchinterval(switch_s)
        gc.set_threshold(*before)
