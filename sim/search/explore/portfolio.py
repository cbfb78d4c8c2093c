"""`sim.explore`: divide a time budget among strategies and cores, and explain the result."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from math import inf
from pathlib import Path
from typing import Any

from sim.analysis.formatting import join, plural
from sim.answers.errors import Problem, Unworkable
from sim.answers.progress_file import ProgressFile, budget_of
from sim.answers.work import RESUMED, SearchProgress, Work, Workers, digest_of
from sim.engine.lifecycle.stopping import graceful_stop
from sim.scenario.model import Scenario
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.counterexample.judging import shrink_schedule
from sim.search.explore.programs.result import ProgramExplored
from sim.search.explore.programs.search import explore_program
from sim.search.explore.programs.trials import FEWEST_VALIDATORS
from sim.search.explore.result import Explored
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.script_rules import id_list
from sim.search.explore.rounds.shapes import (
    MAIN,
    MINOR,
    SIZES,
    NetworkShape,
    changing_shapes,
    own_shape,
    share_of,
    sizes_of,
    unused_keys,
)
from sim.search.explore.rounds.stakes import lopsided_stakes
from sim.search.explore.workers import (
    RANDOM,
    REPORT_EVERY_S,
    STRATEGIES,
    ExploreRequest,
    ExploreTask,
    Worker,
    WorkerCoverage,
    go_on,
    in_simplest_network,
)
from sim.search.protocols import (
    ProtocolLike,
    custom_rules,
    is_scenario,
    parts_of,
    scenario_of,
    short_name,
)
from sim.settings.values import plain_arguments
from sim.study.dask_cluster import DaskSlots
from sim.study.progress import time_left
from sim.study.runner import pool_of
from sim.study.workers import InProcessSlot, WorkerSlot, cores

__all__ = ["Explored", "explore"]

_RANGES = {"nodes": SIZES, "faults": range(21), "views": range(1, 13), "epoch_blocks": range(3, 12)}
_RANDOM_ALONE = {"strategies": [RANDOM], "nodes": 4, "faults": 2, "views": 3}
"""The defaults of a search that sets any option of the random strategy."""
_SHORTENING_S = 45


@plain_arguments
def explore(
    protocol: ProtocolLike = "creto",
    minutes: float | None = None,
    *,
    budget: str | None = None,
    seed: int = 1,
    nodes: int | None = None,
    paced: bool = False,
    strategies: Sequence[str] | None = None,
    faults: int | None = None,
    views: int | None = None,
    monitors: bool = False,
    epoch_blocks: int | None = None,
    workers: Workers = None,
    shorten: bool = True,
    out: str | os.PathLike[str] | None = None,
    progress: SearchProgress = True,
) -> Explored | ProgramExplored:
    """Search a protocol for forks, stalls and livelocks within its declared fault model.

    The search stops at the first violation, then shrinks and explains its schedule. Ctrl-C returns
    the result so far. Passing `faults`, `views`, `monitors` or `epoch_blocks` limits it to one
    network, and to the "random" strategy.

    Args:
        protocol: "creto", a baseline such as "pbft", a class or "FILE.py:Class", a scenario or its
            file, or the values of a `protocol` section. A scenario's validators and stakes are also
            tried, if there are at most 13 and none forms a quorum alone.
        minutes: The budget in minutes, if `budget` is not given.
        budget: "10 min" of wall-clock time, or "10 min CPU" summed over workers. The default is two
            minutes.
        seed: The seed for the search and the leader order.
        nodes: The number of validators: 4 to 13, or 3 for a program. The default is the smallest
            network that tolerates a fault plus larger ones, or four with a single strategy.
        paced: Whether leaders wait for a timer before proposing.
        strategies: Any of random, timed, guided, near_miss, held and clockless.
        faults: The maximum number of faults per schedule. The default is 2.
        views: How long faults may occur, in fault-free view durations. The default is 3.
        monitors: Whether to also check each schedule with all monitors, which is much slower.
        epoch_blocks: The blocks per epoch for "creto". Must be less than `views`.
        workers: The number of cores, or a `WorkerPool`. The default is all cores. This process
            counts as a worker, so 0 and 1 start no others.
        shorten: Whether to remove unnecessary faults from a violating schedule.
        out: A folder for the counterexample and search state. Repeating the call resumes from it.
        progress: False to hide progress, or a callback that receives a line at each step.

    Raises:
        ValueError: An argument is invalid, or the protocol cannot be loaded.
    """
    asked: dict[str, Any] = {"seed": seed, "nodes": nodes, "paced": paced, "strategies": strategies}
    asked |= {"faults": faults, "views": views, "monitors": monitors, "epoch_blocks": epoch_blocks}
    given, asked = asked, _with_defaults(asked)
    if minutes is None:
        minutes = 2
    problems = _problems(protocol, minutes, asked)
    work = Work(workers, progress, budget_of(budget, minutes), problems, counts_cpu=True)
    if (scenario := scenario_of(protocol)).protocol.kind == "program":
        return explore_program(scenario, work, given, out, shorten=shorten)
    own = scenario if is_scenario(protocol) else None
    request = _request(parts_of(protocol)["protocol"], own, **asked)
    out = RESUMED.get() or out
    folder = None
    with work:
        if out is not None:
            name = f"{short_name(request.protocol)}-{digest_of(scenario, asked)[:8]}"
            asked |= {"shorten": shorten, "minutes": work.budget_s / 60}
            folder = work.begin("explore", Path(out, name), scenario, **asked)
        result = _run_search(request, work, workers, folder, shorten)
        return result if out is None else _store_result(result, work, out)


def _store_result(result: Explored, work: Work, out: str | os.PathLike[str]) -> Explored:
    if result.counterexample is not None:
        result.save(out)
    can_go_on = result.counterexample is None
    is_complete = result.is_complete
    return work.finish(result, figure="explore", is_complete=is_complete, can_go_on=can_go_on)


def _run_search(
    request: ExploreRequest, work: Work, workers: Workers, folder: Path | None, shorten: bool
) -> Explored:
    with graceful_stop() as stop:
        search = _PortfolioSearch(request, work, ProgressFile(folder), lambda: stop.requested)
        search.run(workers)
        return search.result(_SHORTENING_S if shorten else 0, folder)


def _with_defaults(asked: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments of a search with the defaults that follow from the others."""
    defaults: dict[str, Any] = {"strategies": STRATEGIES}
    if asked["monitors"] or {asked["faults"], asked["views"], asked["epoch_blocks"]} != {None}:
        defaults = _RANDOM_ALONE
    asked = asked | {name: value for name, value in defaults.items() if asked[name] is None}
    return asked | {"strategies": tuple(asked["strategies"])}


def _problems(
    protocol: ProtocolLike, minutes: float | None, asked: dict[str, Any]
) -> Iterator[Problem]:
    strategies = asked["strategies"]
    if asked["nodes"] == FEWEST_VALIDATORS and scenario_of(protocol).protocol.kind == "program":
        asked = asked | {"nodes": None}
    if minutes is not None and not minutes > 0:
        yield "minutes", "must be positive"
    if asked["seed"] < 0:
        yield "seed", "must not be negative"
    for name, allowed in _RANGES.items():
        if asked[name] not in (None, *allowed):
            yield name, f"must be between {allowed[0]} and {allowed[-1]}"
    if "exhaustive" in strategies:
        yield "strategies", 'has "exhaustive", which was removed: start a new search without it'
    elif not strategies or not {*strategies} <= {*STRATEGIES}:
        yield "strategies", f"must be a list of one or more of {', '.join(STRATEGIES)}"
    elif asked["faults"] is not None and strategies != (RANDOM,):
        yield "strategies", "must be only random with these other arguments"
    if (blocks := asked["epoch_blocks"]) is not None and asked["views"] <= blocks:
        yield "views", f"must be at least {blocks + 1}, so that faults span an epoch change"


def _request(
    protocol: dict[str, Any], scenario: Scenario | None, nodes: int | None, **asked: Any
) -> ExploreRequest:
    """Return the request of a search, given any scenario of its protocol. Raises Unworkable."""
    if asked["epoch_blocks"] is not None and protocol["kind"] != "creto":
        raise Unworkable(f"{protocol['kind']} has no epochs: only creto takes an epoch length")
    try:
        network = SmallNetwork(protocol, nodes or SIZES[0], 1, asked["seed"], paced=asked["paced"])
    except ValueError as error:
        raise Unworkable(("paced", f"fails: {error}") if asked["paced"] else str(error)) from None
    model = network.model
    own = None
    sizes = (nodes,) if nodes else sizes_of(model)
    shares = {NetworkShape(size): share_of(size, sizes, model) for size in sizes}
    if asked["faults"] is None:
        if model.delay_bound_ns is None:
            shares[NetworkShape(sizes[0], has_long_timers=True)] = 2 * MINOR
        # The main protocol caps weights, which makes them all but equal in so small a network.
        if network.has_rules:
            shares[NetworkShape(sizes[0], lopsided_stakes(sizes[0], model.resilience))] = MINOR
            shares[NetworkShape(sizes[0], has_batches=True)] = 2 * MINOR
        # A subclass may add rules for a fixed set, so an inherited declaration is not enough.
        if vars(type(network.rules)).get("reconfigurable"):
            changing = changing_shapes(sizes_of(model)[0], model)
            shares |= {each: 2 * MINOR for each in changing if nodes in (None, each.size)}
        if scenario is not None and nodes in (None, scenario.validators.count):
            own = own_shape(scenario, model, has_rules=network.has_rules)
            shares |= {own: MAIN} if own else {}
            if own and len({*own.weights} - {0}) > 1:
                shares |= {own: MAIN / 2, own._replace(has_heavy_faulty=True): MAIN / 2}
    unused = () if scenario is None else unused_keys(scenario, own, sizes)
    asked["custom"] = scenario and custom_rules(scenario)
    return ExploreRequest(protocol, sizes, **asked, shares=(*shares.items(),), unused=unused)


class _PortfolioSearch:
    """Runs one worker in this process, and keeps one busy in each slot.

    Each worker that starts gets the next number, also after a kill. It therefore plays other
    schedules than those before it, whose counts are kept.
    """

    def __init__(
        self,
        request: ExploreRequest,
        work: Work,
        file: ProgressFile,
        is_stopped: Callable[[], bool],
    ) -> None:
        self._request = request
        self._work = work
        self._file = file
        self._is_stopped = is_stopped
        kept: tuple[float, int, list[WorkerCoverage]] | None = file.read(
            lambda p: (p["seconds"], p["cores"], [*map(WorkerCoverage.of, p["workers"])])
        )
        self._took_s, self._cores, self._covered = kept or (0.0, 1, [])
        self._earlier_s = self._took_s
        self._earlier_workers = len(self._covered)
        self._begun_s = time.monotonic()
        self._cpu_s = time.process_time()
        self._report_s = 0.0
        self._shortening_cpu_s = 0.0
        self._worker = Worker(request, len(self._covered))
        self._untried: dict[str, Any] = {
            "unfired": self._worker.covered.unfired,
            "gaps": self._worker.covered.gaps,
            "why_no_gaps": self._worker.covered.why_no_gaps,
        }
        self._slots: Sequence[WorkerSlot] = ()
        self._running: dict[WorkerSlot, tuple[ExploreTask, Future[WorkerCoverage]]] = {}

    def run(self, workers: Workers) -> None:
        if self._finder() is not None:
            return
        again = f" (resuming after {self._earlier_s:,.1f} s)" if self._covered else ""
        self._work.say(f"searching networks of {id_list(self._request.sizes)} validators{again}")
        self._covered.append(self._worker.covered)
        count = pool_of(workers).count
        others = (cores() if count is None else count) - 1
        if others > 0 or self._work.is_on_cluster:
            self._slots = self._work.slots(others)
        self._worker.sample(self._is_over)
        self._report()

    def _spent_s(self) -> float:
        """Return how much of the budget this call has spent, by the budget's own clock."""
        if not self._work.budget.is_cpu:
            return time.monotonic() - self._begun_s
        self._worker.covered.cpu_s = time.process_time() - self._cpu_s
        self._work.spent_cpu_s = sum(each.cpu_s for each in self._covered[self._earlier_workers :])
        return self._work.spent_cpu_s

    def _finder(self) -> WorkerCoverage | None:
        return next((each for each in self._covered if each.finding), None)

    def _is_over(self) -> bool:
        """Collect the workers' reports, and return whether to stop."""
        if isinstance(self._slots, DaskSlots):
            self._slots.refresh()
        for slot in self._slots:
            if slot.accepts_tasks and not isinstance(slot, InProcessSlot):
                self._keep_busy(slot)
        if time.monotonic() > self._report_s:
            self._report()
        # Instrumenting the protocol can use up a small budget, which still buys one schedule.
        has_played = self._worker.drawn > 0 or not self._work.budget_s
        is_late = self._spent_s() > self._work.budget_s and has_played
        return self._finder() is not None or is_late or self._is_stopped()

    def _keep_busy(self, slot: WorkerSlot) -> None:
        task, report = self._running.get(slot, (None, None))
        try:
            if task is None or report is None:
                task = ExploreTask(self._request, len(self._covered))
                self._covered.append(WorkerCoverage(**self._untried))
            elif report.done():
                self._covered[task.number] = report.result()
                self._cores = max(self._cores, 1 + len(self._slots))
            else:
                return
            self._running[slot] = task, slot.submit(go_on, task)
        except Exception as error:
            if not slot.broken_by(error):
                raise
            self._running.pop(slot, None)
            slot.rebuild()

    def _report(self) -> None:
        """Store how far the search has got, and show it."""
        own = self._worker.covered
        self._took_s = self._earlier_s + time.monotonic() - self._begun_s
        self._report_s = time.monotonic() + REPORT_EVERY_S
        own.cpu_s = time.process_time() - self._cpu_s
        self._worker.note_coverage()
        self._store()
        budget = self._work.budget
        left_s = max(0.0, budget.seconds - self._spent_s()) / (self._cores if budget.is_cpu else 1)
        line = join(
            plural(sum(each.schedules.total() for each in self._covered), "schedule"),
            plural(self._cores, "core"),
            time_left(left_s if left_s < inf else None),
        )
        self._work.status(line)

    def _store(self) -> None:
        workers = [each.plain() for each in self._covered]
        self._file.write({"seconds": self._took_s, "cores": self._cores, "workers": workers})

    def result(self, shortening_s: float, folder: Path | None) -> Explored:
        """Return the result, after shortening any violation for at most so many CPU-seconds."""
        request = self._request
        found = self._counterexample(shortening_s)
        facts = tuple(self._covered), self._worker.coverage.total, self._took_s, found
        model = request.network(request.sizes[0], 1).model
        result = Explored(request, model, *facts, self._is_stopped(), self._cores, folder)
        result.sites = self._worker.branches.sites
        result.unwatched = list(self._worker.branches.unwatched)
        result.shortening_cpu_s = self._shortening_cpu_s
        self._work.cpu_s = result.cpu_s
        if folder is not None and not result.is_complete and self._work.is_late:
            result.shortfall = self._work.shortfall()
        return result

    def _counterexample(self, seconds: float) -> Counterexample | None:
        finder = self._finder()
        began_s = time.process_time()
        end_s = began_s + seconds
        if finder is None or (finding := finder.finding) is None:
            return None
        is_due = seconds and not finding.is_shortened

        def stop(spare_s: float = 0) -> bool:
            return self._is_stopped() or time.process_time() + spare_s > end_s

        if is_due:
            self._work.status("found a violation; shrinking its schedule")
            finding = in_simplest_network(self._request, finding, lambda: stop(2 * seconds / 3))
            finder.finding = finding
        network = self._request.network_of(finding)
        schedule = finding.schedule
        if is_due:
            schedule = shrink_schedule(network, schedule, finding.broke, stop)
            self._shortening_cpu_s = time.process_time() - began_s
            if not self._is_stopped():
                finder.finding = finding._replace(schedule=schedule, is_shortened=True)
                self._store()
        return Counterexample(network, schedule)
