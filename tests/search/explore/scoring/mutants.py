"""Search a protocol that may be broken in any way, within a budget of CPU time."""

from __future__ import annotations

import signal
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from traceback import walk_stack
from typing import TYPE_CHECKING, Any

from sim.answers.errors import Unworkable
from sim.protocol.rules import OWN_MARK, AuthorError
from sim.search.explore import portfolio
from sim.search.explore.counterexample.judging import is_real
from sim.search.explore.rounds.watched import ERROR
from sim.search.explore.workers import (
    STRATEGIES,
    ExploreRequest,
    FoundViolation,
    Worker,
    WorkerCoverage,
)
from sim.search.protocols import parts_of
from sim.settings.errors import ScenarioErrors

if TYPE_CHECKING:
    from types import FrameType


CAUGHT = "caught"
SURVIVED = "survived"
LATE = "caught too late"
OBVIOUS = "fails without faults"
RAISES = "raises an exception"
_HANGS_AFTER_S = 5
"""The CPU time after which one call of a mutant's rules is taken to be an endless loop."""


@dataclass(frozen=True, slots=True)
class MutantSearch:
    """The search of one mutant: its outcome, the kind of violation if any, and what it took."""

    outcome: str
    finding: str = ""
    schedules: int = 0
    cpu_s: float = 0.0
    strategy: str = ""
    """The strategy that found the violation."""


def default_request(protocol: Mapping[str, Any], seed: int) -> ExploreRequest:
    """Return what `explore` searches by default."""
    asked = {"seed": seed, "paced": False, "faults": None, "epoch_blocks": None}
    part = parts_of(protocol)["protocol"]
    return portfolio._request(part, None, None, strategies=STRATEGIES, **asked)


def searched(protocol: Mapping[str, Any], seed: int, cpu_s: float) -> MutantSearch:
    """Run the default search in this process. A finding after the budget does not count."""
    began_s = time.process_time()
    try:
        with _cpu_limit(cpu_s), _unloading():
            covered = _covered(protocol, seed, began_s + cpu_s)
    except (AuthorError, ScenarioErrors, Unworkable, TimeoutError):
        covered = WorkerCoverage(finding=FoundViolation(ERROR, (), "", 0))
    took_s = time.process_time() - began_s
    found, is_late = covered.finding, took_s > cpu_s
    # The end of the budget interrupts the rules, which is no error of theirs.
    if found is None or (found.broke == ERROR and is_late):
        return MutantSearch(SURVIVED, "", covered.schedules.total(), took_s)
    if found.broke == ERROR:
        outcome = RAISES
    elif not found.schedule:
        outcome = OBVIOUS
    else:
        outcome = LATE if is_late else CAUGHT
    return MutantSearch(outcome, found.broke, covered.schedules.total(), took_s, found.strategy)


def _covered(protocol: Mapping[str, Any], seed: int, end_s: float) -> WorkerCoverage:
    """Search until a CPU time. A failure without any fault has an empty schedule."""
    request = default_request(protocol, seed)
    network = request.network(request.sizes[0])
    if (broke := network.outcome(network.execution(()))) and is_real(network, (), broke):
        return WorkerCoverage(finding=FoundViolation(broke, (), "", network.size))
    worker = Worker(request, 0)
    worker.sample(lambda: time.process_time() > end_s)
    return worker.covered


@contextmanager
def _unloading() -> Iterator[None]:
    """Unload a mutant's files after its search.

    Each new network checks the state of all loaded files. After 200 mutants, that would take
    seconds from the budget of each later one.
    """
    before = {*sys.modules}
    try:
        yield
    finally:
        for name in sys.modules.keys() - before:
            if getattr(sys.modules[name], "__dict__", {}).get("__source__"):
                del sys.modules[name]


@contextmanager
def _cpu_limit(seconds: float) -> Iterator[None]:
    """Raise TimeoutError if the rules hang or the CPU time ends, where the system allows it."""
    end_s = time.process_time() + seconds
    running: list[FrameType] = []

    def expire(_: int, top: FrameType | None) -> None:
        call = [frame for frame, _ in walk_stack(top) if frame.f_globals.get(OWN_MARK)][-1:]
        if (call and call == running) or time.process_time() > end_s:
            raise TimeoutError("the rules do not return")
        running[:] = call

    before = None
    with suppress(AttributeError, ValueError):
        before = signal.signal(signal.SIGPROF, expire)
        signal.setitimer(signal.ITIMER_PROF, _HANGS_AFTER_S, _HANGS_AFTER_S)
    try:
        yield
    finally:
        if before is not None:
            signal.setitimer(signal.ITIMER_PROF, 0)
            signal.signal(signal.SIGPROF, before)
