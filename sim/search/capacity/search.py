"""Capacity: the most load or agents, or the fewest validators and bits a second, that still hold.

Owns: the search over trials that are ordinary studies, the bottleneck at the limit, what relieving
it buys, what a line through smaller trials says of larger populations; the directory that keeps all
this. Must not know: terminals. The search takes for granted that what holds at some amount holds at
every easier one.

    <out>/<scenario>/capacity-<of>-<digest>/
        plan.json          what was asked
        scenario.yaml      the resolved scenario
        trials/<name>/...  one study a trial: the run directories of `sim.run_study`
        trials.parquet, stations.parquet, forecasts.parquet, summary.json
        DONE               last

The digest is over scenario, plan and sources, so the same command finds the same directory: what is
whole there is kept, and what a search that ended early still lacks is run.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from math import isqrt, sqrt
from pathlib import Path
from statistics import linear_regression
from typing import Any, NamedTuple

import polars as pl

from sim.analysis.results import Results, results_of
from sim.analysis.stats.intervals import Interval, checked, t_quantile
from sim.analysis.utilisation import (
    SATURATED_PPM,
    WARM_UP_SHARE,
    ClassLoad,
    bottleneck,
    class_loads,
    never_idle,
)
from sim.engine.untested import foreseen
from sim.monitor.verdict import NOT_TESTED
from sim.protocol.units import PPM
from sim.record.folders import folder_name
from sim.record.machine import source_digest, versions
from sim.record.outcomes import Outcomes
from sim.record.own_files import keep
from sim.record.runs import Run, RunError, open_run
from sim.record.store import write_frame, write_json, write_text
from sim.scenario.estimate import memory_shortage
from sim.scenario.inputs import input_files
from sim.scenario.load import load_scenario
from sim.scenario.model import Scenario, validate
from sim.search.capacity import resources
from sim.search.capacity.resources import Resource, Unworkable, grows
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION
from sim.study.runner import StudyProgress, WorkerPool, resume_study, run_study
from sim.world.memory import machine_memory_bytes

SCHEMA = "creto-sim-capacity/1"
AHEAD = (10_000_000, 100_000_000)
"""Populations that the line through smaller trials is carried to."""
_FRACTIONS = (4, 2, 8, 6, 3)
"""Parts of the limit that are run for the line, as long as it lacks points."""
MOST_RELIEFS = 3
"""Resources that are relieved in turn before a search gives up on confirming a bottleneck."""
_NEAR = 1.2
GROWTH = 0.01
"""Share of the submitted that must stay behind for a backlog to count as growing."""
QUEUE_GROWTH = 0.03
"""That share for a single station. It is larger because the queue of a station just below
saturation wanders, and the worst of many is looked at."""
_FEW = 10
"""Messages by which a backlog may grow in a whole trial: with little traffic that is chance."""
_LEAST_SECONDS = 6
"""Seconds after the warm-up that show a trend."""
_CALM = 0.8
"""Utilisation below which a backlog without a trend needs no longer trial."""
_LONG_NS = 80 * 10**9
"""A trial that cannot tell is doubled up to this length, and twice at least."""


class Interrupted(Exception):
    """Ctrl-C; the directory keeps what is whole."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CapacityRequest:
    """The request. `duration_ns`: simulated time of a trial; `reach`: largest factor to try."""

    of: Resource
    replicates: int
    duration_ns: int
    precision_ppm: int = 100_000
    reach: int = 1_024


# -- a trial --------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class TrialRun:
    """Verdict and cost of one replicate of a trial."""

    replicate: int
    verdict: str
    cpu_ns: int
    peak_memory_bytes: int


@dataclass(frozen=True, slots=True)
class Trial:
    """One amount, tried. `setting`: what is relieved, empty for the scenario as it is.

    `missed`: expectations that some replicate did not meet, with what was found. `loads`: by class,
    means over replicates; the busiest station is that of the worst one.
    """

    setting: str
    amount: int
    verdict: str
    missed: tuple[str, ...]
    runs: tuple[TrialRun, ...]
    loads: tuple[ClassLoad, ...]
    folder: str

    @property
    def held(self) -> bool:
        return self.verdict == "met"


def found_before(folder: Path, asked: Scenario) -> Run | None:
    """Return the study of this very scenario by these very sources, if there is one."""
    for path in sorted(folder.glob("*/manifest.json")):
        if path.parent.is_symlink():
            continue
        try:
            run = open_run(path.parent)
        except RunError:
            continue
        same = run.manifest["scenario"]["digest"] == asked.digest
        if same and run.manifest["versions"] == versions() and run.state != "running":
            return run
    return None


def trial_of(run: Run, asked: Scenario, amount: int, setting: str, root: Path) -> Trial:
    """Return what a study of `asked` says of an amount; `folder` is relative to `root`."""
    results = results_of(run)
    stored = [results.by_place[place] for place in sorted(results.by_place)]
    missed = [
        f"{words}: {found}"
        for each in stored
        for words, outcome, found in each.lines
        if outcome != "met"
    ]
    whole = run.state == "complete"
    if not whole:
        missed.append(str(run.manifest.get("error", f"the run is {run.state}")))
    runs = (each.result for each in stored)
    return Trial(
        setting,
        amount,
        run.verdict if whole else "inconclusive",
        tuple(dict.fromkeys(missed)),
        tuple(TrialRun(r.replicate, r.verdict, r.cpu_ns, r.peak_memory_bytes) for r in runs),
        _loads(run, asked, results),
        run.path.relative_to(root).as_posix(),
    )


def _loads(run: Run, asked: Scenario, results: Results) -> tuple[ClassLoad, ...]:
    """Return class loads over replicates: means, the peak of all, the worst one's station."""
    by_class: dict[tuple[str, str], list[ClassLoad]] = {}
    for point, number in sorted(results.by_place):
        for load in class_loads(run, asked, point, number):
            by_class.setdefault((load.station, load.lane), []).append(load)
    found = []
    for loads in by_class.values():
        worst = max(loads, key=lambda load: load.sustained_ppm)
        found.append(
            replace(
                worst,
                mean_ppm=sum(load.mean_ppm for load in loads) // len(loads),
                sustained_ppm=sum(load.sustained_ppm for load in loads) // len(loads),
                peak_ppm=max(load.peak_ppm for load in loads),
            )
        )
    return tuple(sorted(found, key=lambda load: -load.sustained_ppm))


# -- the edge of what holds -----------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Bracket:
    """The edge lies between `held`, the hardest that held, and `failed`, the easiest that did not.

    Either is None where there is none: `why` then says what kept the search from finding it.
    """

    held: int | None
    failed: int | None
    why: str = ""


def find_edge(
    start: int,
    holds: Callable[[int], bool],
    *,
    harder_is_more: bool,
    precision_ppm: int = 100_000,
    reach: int = 64,
) -> Bracket:
    """Return the bracket around the edge, its ends within `precision_ppm` of each other.

    `start`: where to begin; each step outwards doubles or halves, up to `reach` times from there.
    Amounts are positive integers, and neighbours are as near as it gets. `holds` may raise
    Unworkable for an amount that no trial can be made of: that bounds the search and decides
    nothing.
    """
    # Steps are counted in difficulty, so that both directions are one search.
    held: int | None = None
    failed, why = None, ""
    at = start
    while max(at, start) <= reach * min(at, start):
        try:
            fine = holds(at)
        except Unworkable as error:
            why = str(error)
            break
        if fine:
            held = at
        else:
            failed = at
        if held is not None and failed is not None:
            break
        harder = fine
        at = at * 2 if harder == harder_is_more else at // 2
        if at < 1:
            why = "there is nothing between 1 and 0"
            break
    else:
        side = "held" if failed is None else "failed"
        why = f"all that was tried {side}, up to {reach} times from the start"
    if held is None or failed is None:
        return Bracket(held, failed, why)
    return _halve(held, failed, holds, precision_ppm)


def _halve(held: int, failed: int, holds: Callable[[int], bool], precision_ppm: int) -> Bracket:
    while True:
        low, high = min(held, failed), max(held, failed)
        middle = isqrt(low * high)
        near = high * PPM <= low * (PPM + precision_ppm)
        if near or middle == high or high - low < 2:
            return Bracket(held, failed)
        middle = max(middle, low + 1)
        try:
            fine = holds(middle)
        except Unworkable as error:
            return Bracket(held, failed, str(error))
        if fine:
            held = middle
        else:
            failed = middle


# -- a line beyond what was run -------------------------------------------------------------------

LEAST_POINTS = 3
"""Two points fix a line and leave no residual from which to estimate its error."""


@dataclass(frozen=True, slots=True)
class FittedLine:
    """A least-squares line through (x, y). `scatter`: standard deviation of y about it."""

    intercept: float
    slope: float
    scatter: float
    n: int
    centre: float
    spread: float
    """Sum of the squared distances of the x from their mean."""

    def rises(self, confidence: float = 0.95) -> bool:
        """Return True if the slope's interval lies above 0."""
        return self.slope > self.slope_doubt(confidence)

    def slope_doubt(self, confidence: float = 0.95) -> float:
        """Return half the width of the slope's interval."""
        return self._reach(confidence) / sqrt(self.spread)

    def at(self, x: float, confidence: float = 0.95) -> Interval:
        """Return what one more run at `x` would show, with its prediction interval.

        Source: Draper and Smith, "Applied Regression Analysis", 3rd ed., section 3.1.
        """
        middle = self.intercept + self.slope * x
        away = 1 + 1 / self.n + (x - self.centre) ** 2 / self.spread
        half = self._reach(confidence) * sqrt(away)
        return Interval(middle, middle - half, middle + half, confidence, self.n)

    def _reach(self, confidence: float) -> float:
        """Return the scatter that values keep to, at a confidence."""
        return t_quantile((1 + checked(confidence)) / 2, self.n - 2) * self.scatter


def line_through(points: Sequence[tuple[float, float]]) -> FittedLine | None:
    """Fit a line; None with fewer than three points or fewer than two different x."""
    n = len(points)
    if n < LEAST_POINTS or len({x for x, _ in points}) < 2:
        return None
    slope, intercept = linear_regression(*zip(*points, strict=True))
    centre = sum(x for x, _ in points) / n
    spread = sum((x - centre) ** 2 for x, _ in points)
    rest = sum((y - intercept - slope * x) ** 2 for x, y in points)
    return FittedLine(intercept, slope, sqrt(rest / (n - 2)), n, centre, spread)


class Forecast(NamedTuple):
    """A figure at a population that was not run. `line`: what it is read from."""

    figure: str
    agents: int
    value: Interval
    line: FittedLine
    run_up_to: int


@dataclass(frozen=True, slots=True)
class Relieved:
    """The search again with the resource of `load` doubled; `bracket.held` is the new limit.

    `moved`: an amount held that had failed before, which confirms the resource as the bottleneck.
    Otherwise `bracket` is the old limit, and its `why` is set if the relief could not be tried.
    """

    relief: resources.Relief
    bracket: Bracket
    load: ClassLoad
    moved: bool


@dataclass(frozen=True, slots=True)
class Capacity:
    """The result of a search, derived from its trials."""

    path: Path
    scenario: Scenario
    plan: CapacityRequest
    bracket: Bracket
    trials: tuple[Trial, ...]
    reliefs: tuple[Relieved, ...] = ()
    """The resources that were relieved, the busiest first, up to the first that moved the limit."""

    @property
    def own(self) -> int:
        """The amount that the scenario states."""
        return resources.own_amount(self.scenario, self.plan.of)

    @property
    def headroom(self) -> float | None:
        """Distance from the scenario's amount to the limit: 0.5 is half as much again."""
        if self.bracket.held is None:
            return None
        ratio = self.bracket.held / self.own
        return ratio - 1 if grows(self.plan.of) else 1 / ratio - 1

    @property
    def at_limit(self) -> Trial | None:
        """The hardest trial that held, or the easiest one if none held."""
        return self.trial(self.bracket.held) or self.trial(self.bracket.failed)

    @property
    def relieved(self) -> Relieved | None:
        """The relief that moved the limit, or that of the busiest resource if none did."""
        return next((each for each in self.reliefs if each.moved), next(iter(self.reliefs), None))

    @property
    def confirmed(self) -> bool:
        """Whether relieving the `bottleneck` moved the limit."""
        return any(each.moved for each in self.reliefs)

    @property
    def bottleneck(self) -> ClassLoad | None:
        """The `confirmed` bottleneck, or else the busiest resource at the limit."""
        if self.confirmed:
            return self.reliefs[-1].load
        return None if self.at_limit is None else bottleneck(self.at_limit.loads)

    @property
    def set_aside(self) -> tuple[str, ...]:
        """The events and expectations that the trials are too short for."""
        scenario, late = resources.without_late_events(self.scenario, self.plan.duration_ns)
        return (*late, *resources.expectations(scenario, 1.0, self.plan.duration_ns).set_aside)

    def trial(self, amount: int | None, setting: str = "") -> Trial | None:
        """Return the trial of an amount, None where there was none."""
        found = [t for t in self.trials if t.amount == amount and t.setting == setting]
        return found[0] if found else None

    @property
    def odd(self) -> tuple[Trial, ...]:
        """Trials that missed although a harder one held: the search's assumption fails there."""
        held = self.bracket.held
        if held is None:
            return ()
        up = grows(self.plan.of)
        ours = [t for t in self.trials if not t.setting and not t.held]
        return tuple(t for t in ours if (t.amount < held) == up and t.amount != held)

    @property
    def unsaturated(self) -> list[Trial]:
        """Trials up to the limit that held. What is saturated is left out: it grows no further."""
        return [
            trial
            for trial in self.trials
            if not trial.setting
            and trial.held
            and trial.amount <= (self.bracket.held or 0)
            and all(load.sustained_ppm < SATURATED_PPM for load in trial.loads)
        ]

    @property
    def forecasts(self) -> tuple[Forecast, ...]:
        """Extrapolations to the populations of `AHEAD`, by lines through the unsaturated trials."""
        if not grows(self.plan.of) or self.scenario.agents is None:
            return ()
        seconds = self.plan.duration_ns / 1e9
        series: dict[str, list[tuple[float, float]]] = {}
        furthest = 0.0
        for trial in self.unsaturated:
            agents = population(trial, self.scenario, self.plan.of)
            furthest = max(furthest, agents)
            for each in trial.runs:
                if self.plan.of == "agents":
                    # Under more load the rows stay what they are, so memory says nothing of more.
                    memory = float(each.peak_memory_bytes)
                    series.setdefault("memory_bytes", []).append((agents, memory))
                cpu = each.cpu_ns / 1e9 / seconds
                series.setdefault("cpu_s_per_simulated_s", []).append((agents, cpu))
            for load in trial.loads:
                series.setdefault(load.name, []).append((agents, load.sustained_ppm / 1e6))
        lines = {name: line_through(points) for name, points in series.items()}
        return tuple(
            Forecast(name, agents, line.at(agents), line, int(furthest))
            for name, line in lines.items()
            if line is not None
            for agents in AHEAD
        )


def population(trial: Trial, scenario: Scenario, of: Resource) -> float:
    """Return the agents of a trial; under more load, those who would offer it at the own rate."""
    assert scenario.agents is not None
    return (
        trial.amount if of == "agents" else scenario.agents.count * trial.amount / resources.WHOLE
    )


# -- whether a backlog grows ----------------------------------------------------------------------


def growth(
    submitted: int, waiting: Sequence[int], *, calm: bool, tolerance: float = GROWTH
) -> float | None:
    """Return the share of the submitted that stays behind: 0 if none, None if too short to tell.

    `waiting`: the backlog by second. It grows if its trend lies above `tolerance` with 95 %
    confidence and its lowest point rises from third to third, which that of a passing fault does
    not. It is steady if the trend lies below with that confidence; where `calm`, the estimate is
    enough.
    """
    settled = waiting[int(len(waiting) * WARM_UP_SHARE) :]
    n, line = len(settled), line_through(list(enumerate(settled)))
    if line is None or n < _LEAST_SECONDS:
        return 0 if calm and waiting and waiting[-1] <= (1 - _CALM) * submitted else None
    rate = submitted / len(waiting)
    limit, doubt = max(tolerance * rate, _FEW / n), line.slope_doubt()
    first, second, third = (min(settled[n * i // 3 : n * (i + 1) // 3]) for i in range(3))
    if line.slope - doubt > limit and first < second < third:
        return line.slope / rate
    return 0 if line.slope + (0 if calm else doubt) <= limit else None


def _growths(run: Run, *, calm: bool) -> Iterator[tuple[str, float | None]]:
    """Yield the `growth` of each kind of the agents' traffic, replicate after replicate."""
    for point, number in run.replicates():
        tables = partial(run.table, point=point, replicate=number)
        outcomes = Outcomes(tables)
        kinds = tables("traffic").filter(lane="agents", outcome="offered").select("kind").unique()
        for kind in sorted(kinds.collect()["kind"]):
            requests = outcomes.of(kind)
            # Latencies leave out what limits refuse, so here it stays behind like a backlog.
            refused = requests.over_a_limit.cumsum().tolist()
            behind = [a + b for a, b in zip(requests.backlog, refused, strict=False)]
            yield kind, growth(requests.count("offered"), behind, calm=calm)


def _growing_queue(run: Run, scenario: Scenario) -> str:
    """Return in words which station's queue grows, or nothing if none does.

    One overloaded gateway among many holds back too little of all traffic for `_growths` to see.
    """
    for point, number in run.replicates():
        for station, waits_ms in never_idle(run, scenario, point, number):
            # A wait is a backlog in units of time. A station does 1,000 ms of work per second.
            work_ms = 1_000 * len(waits_ms)
            if share := growth(work_ms, waits_ms, calm=False, tolerance=QUEUE_GROWTH):
                return f"the wait for the {station} grows by {share * 1_000:.0f} ms per second"
    return ""


def _overruled(trial: Trial, verdict: str, found: str) -> Trial:
    """Return a trial with the verdict that its backlog gives it."""
    runs = tuple(replace(each, verdict=verdict) for each in trial.runs)
    missed = (f"a growing backlog: {found}", *trial.missed)
    return replace(trial, verdict=verdict, missed=missed, runs=runs)


# -- the search -----------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class SearchCallbacks:
    """Callbacks: `started(path)`, `trying(amount)`, `tried(trial)`, `progress` of each study."""

    started: Callable[[Path], None] = field(default=lambda _: None)
    trying: Callable[[str], None] = field(default=lambda _: None)
    tried: Callable[[Trial], None] = field(default=lambda _: None)
    progress: Callable[[StudyProgress], None] | None = None


ALL_CORES = WorkerPool()
NO_CALLBACKS = SearchCallbacks()


def measure_capacity(
    scenario: Scenario,
    plan: CapacityRequest,
    out: str | Path = "results",
    *,
    workers: WorkerPool = ALL_CORES,
    callbacks: SearchCallbacks = NO_CALLBACKS,
) -> Capacity:
    """Find the most that holds, its bottleneck, what relieving that buys, and a forecast; write it.

    Trials have the scenario's seed, so replicates of one number share their chance at all amounts.
    Raises Unworkable where the scenario cannot be turned that way, Interrupted after Ctrl-C (the
    same call goes on), and as `sim.run_study`.
    """
    if scenario.sweep is not None or scenario.until is not None:
        raise Unworkable("a search varies one thing: take `sweep` and `until` out")
    own = resources.own_amount(scenario, plan.of)
    # Before anything is written: what cannot be tried at all is no search.
    first = resources.trial_scenario(
        scenario, plan.of, own, duration_ns=plan.duration_ns, replicates=plan.replicates
    )
    if untested := foreseen(first):
        raise Unworkable(f"no trial would test what is expected: {'; '.join(untested)}")
    search = _Search(_folder(scenario, plan, Path(out)), scenario, plan, workers, callbacks)
    callbacks.started(search.path)
    bracket = find_edge(
        own,
        search.holds,
        harder_is_more=grows(plan.of),
        precision_ppm=plan.precision_ppm,
        reach=plan.reach,
    )
    reliefs = tuple(search.reliefs(bracket))
    if grows(plan.of) and bracket.held is not None:
        search.add_points(bracket)
    capacity = replace(search.found(bracket), reliefs=reliefs)
    _write(capacity)
    return capacity


def _folder(scenario: Scenario, plan: CapacityRequest, out: Path) -> Path:
    """Return the directory of this very search, made where it is new."""
    asked = {"scenario": scenario.digest, "source": source_digest(), **asdict(plan)}
    asked |= {
        name: hashlib.sha256(text).hexdigest() for name, (_, text) in input_files(scenario).items()
    }
    digest = hashlib.sha256(json.dumps(asked, sort_keys=True).encode()).hexdigest()
    path = out / folder_name(scenario.name) / f"capacity-{plan.of}-{digest[:8]}"
    path.mkdir(parents=True, exist_ok=True)
    write_json(path / "plan.json", {"schema": SCHEMA, **asked})
    keep(path, input_files(scenario))
    write_text(path / "scenario.yaml", scenario.to_yaml())
    return path


@dataclass(slots=True)
class _Search:
    """The trials of one search, each run once."""

    path: Path
    scenario: Scenario
    plan: CapacityRequest
    workers: WorkerPool
    callbacks: SearchCallbacks
    trials: list[Trial] = field(default_factory=list)

    def found(self, bracket: Bracket) -> Capacity:
        """Return what the trials so far come to."""
        return Capacity(self.path, self.scenario, self.plan, bracket, tuple(self.trials))

    def holds(self, amount: int) -> bool:
        """Return True if the scenario meets its expectations at an amount, and no backlog grows."""
        return self.attempt(amount).held

    def attempt(self, amount: int, relieve: ClassLoad | None = None) -> Trial:
        """Try an amount once, with the resource of `relieve` doubled. Raises Unworkable."""
        plan, setting = self.plan, ""
        asked = resources.trial_scenario(
            self.scenario, plan.of, amount, duration_ns=plan.duration_ns, replicates=plan.replicates
        )
        if relieve is not None:
            relief = resources.relief(asked, relieve.station, relieve.lane)
            assert relief is not None
            setting = relief.setting
            asked = resources.checked(relief.scenario, f"{setting} {relief.after}")
        for trial in self.trials:
            if (trial.amount, trial.setting) == (amount, setting):
                return trial
        shortage = memory_shortage(asked, machine_memory_bytes())
        if shortage is not None:
            raise Unworkable(shortage)
        words = resources.amount_text(plan.of, amount)
        self.callbacks.trying(words if not setting else f"{words}, {setting} doubled")
        run = self._run(asked)
        trial = trial_of(run, asked, amount, setting, self.path)
        if trial.verdict in ("met", NOT_TESTED):
            trial = self._sustained(trial, run, asked)
        self.trials.append(trial)
        self.callbacks.tried(trial)
        return trial

    def _sustained(self, trial: Trial, run: Run, asked: Scenario) -> Trial:
        """Hold a trial to a backlog that does not grow; run it for longer until that can be told.

        Longer runs decide this alone: the expectations are written for the trial's own length.
        """
        calm = all(load.sustained_ppm < _CALM * PPM for load in trial.loads)
        while True:
            last = asked.duration_ns >= max(_LONG_NS, 4 * self.plan.duration_ns)
            length = DURATION.format(asked.duration_ns)
            found = list(_growths(run, calm=calm or last))
            for kind, share in found:
                if share:
                    words = f"{share * 100:.1f} % of {kind} traffic stays behind over {length}"
                    return _overruled(trial, "missed", words)
            if words := _growing_queue(run, asked):
                return _overruled(trial, "missed", words)
            if all(share is not None for _, share in found):
                return trial
            asked = replace(asked, duration_ns=2 * asked.duration_ns)
            if (
                last
                or validate(to_plain(asked))[1]
                or (run := self._run(asked)).state != "complete"
            ):
                return _overruled(trial, NOT_TESTED, f"{length} are too short to tell")

    def _run(self, asked: Scenario) -> Run:
        trials = self.path / "trials"
        found = found_before(trials / folder_name(asked.name), asked)
        if found is not None and found.state == "complete":
            return found
        if found is not None:
            outcome = resume_study(
                found.path, workers=self.workers, progress=self.callbacks.progress
            )
        else:
            outcome = run_study(
                asked, trials, workers=self.workers, progress=self.callbacks.progress
            )
        if outcome.state == "interrupted":
            raise Interrupted(str(self.path))
        return open_run(outcome.path)

    def reliefs(self, bracket: Bracket) -> Iterator[Relieved]:
        """Relieve one resource after another, the busiest first, until the limit moves."""
        at_limit = self.found(bracket).at_limit
        if at_limit is None or bracket.failed is None:
            return
        failing = resources.turned(self.scenario, self.plan.of, bracket.failed)
        settings: set[str] = set()
        for load in at_limit.loads:
            relief = resources.relief(failing, load.station, load.lane)
            if relief is None or relief.setting in settings:
                continue
            settings.add(relief.setting)
            relieved = self._relieved(bracket, load, relief)
            yield relieved
            if relieved.moved or len(settings) == MOST_RELIEFS:
                return

    def _relieved(self, bracket: Bracket, load: ClassLoad, relief: resources.Relief) -> Relieved:
        """Try the amount that failed with a resource doubled, and search on if it holds now."""
        assert bracket.failed is not None

        def holds(amount: int) -> bool:
            return self.attempt(amount, load).held

        try:
            moved, why = holds(bracket.failed), ""
        except Unworkable as error:
            moved, why = False, str(error)
        if not moved:
            return Relieved(relief, replace(bracket, why=why), load, moved=False)
        edge = find_edge(
            bracket.failed,
            holds,
            harder_is_more=grows(self.plan.of),
            precision_ppm=self.plan.precision_ppm,
            reach=self.plan.reach,
        )
        return Relieved(relief, edge, load, moved=True)

    def add_points(self, bracket: Bracket) -> None:
        """Run smaller amounts until a line can be drawn through what held."""
        assert bracket.held is not None
        for part in _FRACTIONS:
            if len(self.found(bracket).unsaturated) >= LEAST_POINTS:
                break
            amount = max(1, bracket.held // part)
            plain = (trial.amount for trial in self.trials if not trial.setting)
            if not any(amount / _NEAR <= other <= amount * _NEAR for other in plain):
                with suppress(Unworkable):
                    self.holds(amount)


# -- the directory --------------------------------------------------------------------------------


def open_capacity(path: str | Path) -> Capacity:
    """Read a search back from its tables; the trials' own directories need not be there.

    Raises RunError where the directory holds no search that has ended.
    """
    where = Path(path)
    if not (where / "DONE").exists():
        raise RunError(f"{where.name}: no search that has ended")
    summary = json.loads((where / "summary.json").read_text(encoding="utf-8"))
    asked = json.loads((where / "plan.json").read_text(encoding="utf-8"))
    plan = CapacityRequest(**{name: asked[name] for name in CapacityRequest.__dataclass_fields__})
    scenario = load_scenario(where / "scenario.yaml", run_code=False)
    edge = Bracket(summary["held"], summary["failed"], summary["why"])
    found = Capacity(where, scenario, plan, edge, tuple(_trials_of(where)))
    rows = summary.get("reliefs")
    if rows is None:
        # Older searches relieved only the busiest resource.
        rows = [summary["bottleneck"] | summary["relief"]] if summary["relief"] else []
    return replace(found, reliefs=tuple(_relieved_of(row, found) for row in rows))


def _relieved_of(row: dict[str, Any], found: Capacity) -> Relieved:
    assert found.at_limit is not None
    assert found.bracket.failed is not None
    place = row["station"], row["lane"]
    load = next(load for load in found.at_limit.loads if (load.station, load.lane) == place)
    failing = resources.turned(found.scenario, found.plan.of, found.bracket.failed)
    doubled = resources.relief(failing, *place)
    assert doubled is not None
    relief = resources.Relief(row["setting"], row["from"], row["to"], doubled.scenario)
    bracket = Bracket(row["held"], row["failed"], row.get("why", ""))
    return Relieved(relief, bracket, load, moved=bracket.held != found.bracket.held)


def _trials_of(path: Path) -> Iterator[Trial]:
    runs = pl.read_parquet(path / "trials.parquet", glob=False)
    stations = pl.read_parquet(path / "stations.parquet", glob=False)
    for (setting, amount), rows in runs.group_by(["setting", "amount"], maintain_order=True):
        here = stations.filter(setting=setting, amount=amount).drop("setting", "amount")
        loads = []
        for row in here.iter_rows(named=True):
            regions = tuple((each["region"], each["sustained_ppm"]) for each in row["by_region"])
            fields: dict[str, Any] = row | {"by_region": regions}
            loads.append(ClassLoad(**fields))
        own = rows.select(*TrialRun.__dataclass_fields__)
        replicates = tuple(TrialRun(**row) for row in own.to_dicts())
        first = rows.row(0, named=True)
        verdicts = [each.verdict for each in replicates if each.verdict != "met"]
        missed = tuple(part for part in first["missed"].split("\n") if part)
        yield Trial(
            str(setting),
            int(str(amount)),
            verdicts[0] if verdicts else "met",
            missed,
            replicates,
            tuple(loads),
            first["folder"],
        )


def _write(capacity: Capacity) -> None:
    path, plan = capacity.path, capacity.plan
    write_frame(path / "trials.parquet", pl.DataFrame(list(_trial_rows(capacity))))
    write_frame(path / "stations.parquet", pl.DataFrame(list(_station_rows(capacity))))
    rows = [_forecast_row(each) for each in capacity.forecasts]
    if rows:
        write_frame(path / "forecasts.parquet", pl.DataFrame(rows))
    write_json(
        path / "summary.json",
        {
            "of": plan.of,
            "own": capacity.own,
            "held": capacity.bracket.held,
            "failed": capacity.bracket.failed,
            "why": capacity.bracket.why,
            "headroom": capacity.headroom,
            "bottleneck": None if capacity.bottleneck is None else asdict(capacity.bottleneck),
            "confirmed": capacity.confirmed,
            "relief": capacity.relieved and _relief_row(capacity.relieved),
            "reliefs": [_relief_row(each) for each in capacity.reliefs],
            "set_aside": list(capacity.set_aside),
            "odd": [trial.folder for trial in capacity.odd],
        },
    )
    write_text(path / "DONE", f"{len(capacity.trials)} trials\n")


def _relief_row(relieved: Relieved) -> dict[str, Any]:
    relief, load = relieved.relief, relieved.load
    doubled = {"setting": relief.setting, "from": relief.before, "to": relief.after}
    return {"station": load.station, "lane": load.lane, **doubled, **asdict(relieved.bracket)}


def _trial_rows(capacity: Capacity) -> Iterator[dict[str, Any]]:
    for trial in capacity.trials:
        place = {"setting": trial.setting, "amount": trial.amount}
        for each in trial.runs:
            more = {"missed": "\n".join(trial.missed), "folder": trial.folder}
            yield place | asdict(each) | more


def _station_rows(capacity: Capacity) -> Iterator[dict[str, Any]]:
    for trial in capacity.trials:
        place = {"setting": trial.setting, "amount": trial.amount}
        for load in trial.loads:
            regions = [{"region": r, "sustained_ppm": ppm} for r, ppm in load.by_region]
            yield place | asdict(load) | {"by_region": regions}


def _forecast_row(each: Forecast) -> dict[str, Any]:
    return {
        "figure": each.figure,
        "agents": each.agents,
        "estimate": each.value.estimate,
        "lower": each.value.lower,
        "upper": each.value.upper,
        "confidence": each.value.confidence,
        "points": each.line.n,
        "run_up_to_agents": each.run_up_to,
    }
