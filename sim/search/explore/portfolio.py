"""`sim.explore`: divide a time limit among all strategies and cores, and explain the result."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import nullcontext
from pathlib import Path
from typing import Any

from rich.console import Console

from sim.analysis.formatting import join, plural
from sim.cgroups import cores
from sim.engine.stopping import graceful
from sim.scenario.loading import own
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.search.explore.counterexample import Telling
from sim.search.explore.judging import shortened
from sim.search.explore.lanes import EXHAUSTIVE, STRATEGIES, Covered, ExploreRequest, Lane, work
from sim.search.explore.network import SmallNetwork
from sim.search.explore.result import Explored
from sim.settings.fields import to_plain
from sim.settings.own import OwnKind
from sim.settings.own_cells import kind_of
from sim.study.progress import live_line, time_left
from sim.study.slots import WorkerSlot, local_slots

__all__ = ["Explored", "explore"]

SIZES = range(4, 8)
"""The numbers of validators that a search can be asked for."""
_SLICE_S = 0.5
"""The time between two reports of a worker."""
_BEFORE_EXHAUSTING, _EXHAUSTING = 0.1, 0.2
"""The share of the time before the exhaustive search begins, and its share of all cores' time."""
_SHORTENING_S = 30


def explore(
    protocol: str | os.PathLike[str] | type | Scenario | Mapping[str, Any] = "core",
    minutes: float = 2,
    *,
    seed: int = 1,
    nodes: int | None = None,
    paced: bool = False,
    strategies: Sequence[str] = STRATEGIES,
    workers: int | None = None,
    shorten: bool = True,
    out: str | os.PathLike[str] | None = None,
    progress: bool | Console = True,
) -> Explored:
    """Search a protocol for forks, stalls and livelocks within the fault model that it declares.

    The search stops at the first violation, shortens its schedule and explains it. Ctrl-C ends it
    early, with the result so far.

    Args:
        protocol: "core", a baseline such as "pbft", a class or "FILE.py:Class", a scenario or its
            file, or the values of a scenario's section `protocol`.
        minutes: The wall-clock time to search for.
        seed: The seed of the search and of the order of leaders.
        nodes: The number of validators, from 4 to 7. By default the smallest network that tolerates
            a fault is tried, and also the next few sizes.
        paced: Whether leaders wait for a timer before they propose.
        strategies: Some of "exhaustive", "random", "timed" and "guided".
        workers: The number of cores to use. The default is all. 0 and 1 start no other process.
        shorten: Whether to leave the faults that a violation does not need out of its schedule.
        out: A folder in which to save a counterexample, as a scenario and a picture.
        progress: Whether to show progress on a terminal, or the console to show it on.

    Raises:
        ValueError: An argument is wrong, or the protocol cannot be loaded.
    """
    _check(minutes, seed, nodes, strategies, workers)
    chosen = _protocol_of(protocol)
    model = SmallNetwork(chosen, nodes or SIZES[0], 1, seed, paced=paced).model
    least = max(SIZES[0], model.resilience + 1)
    sizes = (nodes,) if nodes else tuple(range(least, least + (4 if model.resilience == 3 else 3)))
    request = ExploreRequest(chosen, sizes, seed, paced, tuple(strategies))
    count = max(1, cores() if workers is None else workers) if {*strategies} != {EXHAUSTIVE} else 1
    with graceful() as stop:
        search = _Search(request, 60 * minutes, lambda: stop.requested)
        with _shown(progress, search.line):
            with local_slots(count - 1) as slots:
                search.run([slot for slot in slots if count > 1 and hasattr(slot, "pid")])
            told = search.counterexample(_SHORTENING_S if shorten else 0)
    lanes = tuple(search.covered.values())
    result = Explored(
        request, model, lanes, search.lane.coverage.total, search.took_s, told, stop.requested
    )
    if out is not None and told is not None:
        result.save(out)
    return result


def _check(
    minutes: float, seed: int, nodes: int | None, strategies: Sequence[str], workers: int | None
) -> None:
    problems = {
        "`minutes` must be above 0": not minutes > 0,
        "`seed` must not be negative": seed < 0,
        f"`nodes` must be from {SIZES[0]} to {SIZES[-1]}": nodes not in (None, *SIZES),
        f"`strategies` must be a list of some of {', '.join(STRATEGIES)}": (
            not strategies or not {*strategies} <= {*STRATEGIES}
        ),
        "`workers` must not be negative": (workers or 0) < 0,
    }
    if any(problems.values()):
        raise ValueError("; ".join(text for text, applies in problems.items() if applies))


def _protocol_of(
    protocol: str | os.PathLike[str] | type | Scenario | Mapping[str, Any],
) -> Mapping[str, Any]:
    """Return the YAML values of a protocol, with the content of its files."""
    if isinstance(protocol, str | os.PathLike):
        name = os.fspath(protocol)
        protocol = load_scenario(name) if name.endswith((".yaml", ".yml")) else {"kind": name}
    if isinstance(protocol, Scenario):
        return dict(to_plain(protocol)["protocol"])
    if not isinstance(protocol, Mapping):
        protocol = {"kind": protocol}
    kind = protocol.get("kind", "core")
    kind = kind_of(kind) if isinstance(kind, type) else kind
    if not isinstance(kind, str):
        raise ValueError('give the protocol as a class, or as a text such as "FILE.py:Class"')
    if ":" not in kind:
        kind = "creto" if kind.lower() == "core" else kind.lower()
    elif ".py:" in kind and not isinstance(kind, OwnKind):
        kind = OwnKind.read(kind, Path())
        if not kind.sources:
            raise ValueError(f"`{kind.file}` is not a file that can be read")
    chosen = {**protocol, "kind": kind}
    findings, errors = own.checked({"protocol": chosen})
    if errors or findings:
        raise ValueError("\n".join([*map(str, errors), *(text for _, text in findings)]))
    return chosen


def _shown(progress: bool | Console, line: Callable[[], str]) -> Any:
    if progress is True and sys.stderr is not None and sys.stderr.isatty():
        progress = Console(stderr=True, highlight=False, markup=False, emoji=False)
    return live_line(progress, line) if isinstance(progress, Console) else nullcontext()


class _Search:
    """Runs one lane in this process, and keeps the workers busy with one lane each."""

    def __init__(
        self, request: ExploreRequest, seconds: float, is_stopped: Callable[[], bool]
    ) -> None:
        self._request, self._seconds, self._is_stopped = request, seconds, is_stopped
        self._begun_s, self._cpu_s = time.monotonic(), time.process_time()
        self.lane = Lane(request, 0)
        self.covered = {0: self.lane.covered}
        self.took_s = 0.0
        self._slots: Sequence[WorkerSlot] = ()
        self._running: dict[int, Future[Covered]] = {}

    def run(self, slots: Sequence[WorkerSlot]) -> None:
        self._slots, lane = slots, self.lane
        if EXHAUSTIVE in self._request.strategies:
            lane.sample(lambda: self._is_over(_BEFORE_EXHAUSTING))
            share = _EXHAUSTING * (1 + len(slots)) if self._request.strategies[1:] else 1
            if not self._is_over():
                lane.exhaust(share * self._seconds, self._is_over)
        lane.sample(self._is_over)
        self.took_s = time.monotonic() - self._begun_s
        lane.covered.cpu_s = time.process_time() - self._cpu_s

    def _is_over(self, share: float = 1) -> bool:
        """Collect the workers' reports. Return whether to stop, given a share of the time."""
        for number, slot in enumerate(self._slots, 1):
            running = self._running.get(number)
            if running is None or running.done():
                try:
                    if running is not None:
                        self.covered[number] = running.result()
                    self._running[number] = slot.submit(work, (self._request, number, _SLICE_S))
                except Exception as error:
                    if not slot.broken_by(error):
                        raise
                    self._running.pop(number, None)
                    slot.rebuild()
        is_found = any(each.finding for each in self.covered.values())
        is_late = time.monotonic() - self._begun_s > share * self._seconds
        return is_found or is_late or self._is_stopped()

    def counterexample(self, seconds: float) -> Telling | None:
        """Shorten the violation that was found, if any, for at most `seconds`, and replay it."""
        finding = next((each.finding for each in self.covered.values() if each.finding), None)
        if finding is None:
            return None
        network = self._request.network(finding.size, finding.views)
        story, end_s = finding.story, time.process_time() + seconds

        def stop() -> bool:
            return self._is_stopped() or time.process_time() > end_s

        if seconds:
            story = shortened(network, story, finding.broke, stop)
        return Telling(network, story)

    def line(self) -> str:
        """Return the progress as one line."""
        lanes = list(self.covered.values())
        if any(each.finding for each in lanes):
            return "found a violation; shortening its schedule"
        complete = self.lane.covered.complete
        return join(
            f"{plural(sum(sum(list(each.schedules.values())) for each in lanes), 'schedule')}",
            f"nothing up to {plural(complete, 'fault')}" if complete > 0 else "",
            plural(len(lanes), "core"),
            time_left(max(0.0, self._begun_s + self._seconds - time.monotonic())),
        )
