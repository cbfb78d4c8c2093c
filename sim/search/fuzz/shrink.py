"""Shrink a failing scenario by delta debugging, while the same monitor still fails.

The reduction works on plain YAML values, so it can remove anything that a scenario can state:
sections, list items, keys and validators. It then rounds times and counts. Source: Zeller,
Hildebrandt, "Simplifying and isolating failure-inducing input", IEEE TSE 28 (2002).
"""

from __future__ import annotations

import copy
import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import reduce
from operator import getitem
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeAlias, cast

import polars as pl

from sim.analysis.card import Card
from sim.analysis.formatting import join, plural
from sim.answers.answer import INCONCLUSIVE, MET, Answer
from sim.answers.errors import Unworkable
from sim.answers.work import SearchProgress, Work
from sim.engine.run import rare_collections
from sim.paths import user_path
from sim.plots.simple import bars
from sim.record.folder.naming import write_new_file
from sim.record.machine import cpu_time_ns
from sim.scenario.loading.load import load_scenario
from sim.scenario.loading.own import seen_from
from sim.scenario.loading.received import admit
from sim.scenario.model import Scenario, validate
from sim.search.draws import time_text
from sim.search.fuzz.generate import heals_in_time
from sim.search.probe import REJOIN, BrokenInvariant, probe
from sim.search.text import scenario_text
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION, QuantityError

if TYPE_CHECKING:
    from matplotlib.figure import Figure

Plain: TypeAlias = dict[str, Any]
Place: TypeAlias = tuple[str | int, ...]

NEEDED = ("title", "question", "duration", "network", "validators", "consensus", "expect")
"""Sections that no scenario can do without."""
KEPT = (
    "commit_within",
    "min_block_interval",
    "timer_base",
    "timer_max",
    "bandwidth",
    "kind",
    "connections",
    "slow_start",
    "congestion_control",
    "fair_queueing",
)
"""The keys that are never removed.

Without pacing, a run takes a hundred times as long, and the longer default timers would by
themselves make commits late, as would TCP's back-off after a partition. Without fair queueing, any
flood would break `bounded_waits`.
"""
TIMES = ("at", "until", "start", "end", "duration", "turn", "flap", "after")
COUNTS = ("seed", "epoch_blocks", "late_vote_leaders", "until_height")
MOST_PROBES = 600
"""The largest number of runs for shrinking one scenario."""
COME_ABOUT = ("accountability", "liveness", REJOIN)
"""The monitors that require something to happen eventually, which needs a healed network."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A scenario that broke an invariant; `monitor` is the first monitor that failed.

    A failure is also a worker's task, namely to shrink `plain`. After that, `outcomes` says for
    each run that this took whether it failed.
    """

    number: int
    monitor: str
    breaches: tuple[BrokenInvariant, ...]
    plain: Mapping[str, Any] = field(compare=False)
    outcomes: tuple[bool, ...] = ()
    path: Path | None = None
    shrinking_cpu_ns: int = field(default=0, compare=False)
    """The CPU time in which this call shrank it."""

    @property
    def lines(self) -> int:
        """The number of lines of YAML, without comments."""
        return len(scenario_text(self.plain).splitlines())

    @property
    def probes(self) -> int:
        """The number of runs that shrinking has taken."""
        return len(self.outcomes)

    @property
    def text(self) -> str:
        """The proof of the monitor's violation in the original scenario."""
        return next(each.text for each in self.breaches if each.monitor == self.monitor)

    def summary(self) -> str:
        """Return lines with the monitors that failed, the proof, and the size after shrinking."""
        others = ", ".join(each.monitor for each in self.breaches if each.monitor != self.monitor)
        size = f"shrunk to {plural(self.lines, 'line')} in {plural(self.probes, 'run')}"
        monitors = f"{self.monitor} (also {others})" if others else self.monitor
        return join(monitors, self.text, size if self.probes else "", by="\n")


@dataclass(frozen=True, slots=True, repr=False)
class Shrunk(Answer):
    """A failing scenario before and after shrinking. `smallest.path` is its file, if it has one."""

    original: Failure
    smallest: Failure
    cpu_s: float
    is_complete: bool
    """False if the budget ended first, so that the scenario may shrink further."""
    kind = "shrink"
    path = None

    @property
    def exit_code(self) -> int:
        """0, or 3 if the budget ended first."""
        return MET if self.is_complete else INCONCLUSIVE

    def values(self) -> dict[str, Any]:
        """Return the monitor, the numbers of lines and runs, and the smallest scenario as YAML."""
        small = self.smallest
        sizes = {"lines_before": self.original.lines, "lines": small.lines, "runs": small.probes}
        return {"monitor": small.monitor, **sizes, "scenario": scenario_text(small.plain)}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `values` in one row."""
        return {"shrunk": pl.DataFrame([self.values()])}

    def plot(self) -> Figure:
        """Draw the number of lines before and after."""
        sizes = {"original": self.original.lines, "smallest": self.smallest.lines}
        return bars(self.card().title, "lines of YAML", sizes)

    def card(self) -> Card:
        """Return the size of the smallest scenario, and its file or else its text."""
        small = self.smallest
        late = f"Budget exhausted after {self.cpu_s:,.1f} s of CPU time. Shrink the result again."
        return Card(
            title=f"shrunk to {plural(small.lines, 'line')} in {plural(small.probes, 'run')}; "
            f"{small.monitor} still fails",
            warnings=[] if self.is_complete else [("unfinished", late)],
            footer=str(small.path or scenario_text(small.plain)),
        )


def shrink(
    scenario: Scenario | str | os.PathLike[str],
    out: str | os.PathLike[str] | None = None,
    *,
    monitor: str | None = None,
    budget: str | None = None,
    progress: SearchProgress = True,
) -> Shrunk:
    """Minimise a scenario that violates an invariant, using delta debugging in this process.

    Args:
        scenario: A scenario, a file path or a shipped name.
        out: The file to write the minimised scenario to.
        monitor: The monitor that must keep failing. The default is the first that fails.
        budget: The wall-clock limit, after which the smallest scenario so far is returned.
        progress: False to hide progress, or a callback that receives a line when shrinking begins.

    Raises:
        ValueError: No invariant is violated, or `monitor` does not fail.
    """
    loaded = scenario if isinstance(scenario, Scenario) else load_scenario(scenario)
    admit(loaded)
    with Work(0, progress, budget) as work:
        began_s = time.process_time()
        failure = failure_of(loaded, monitor)
        work.say(f"{failure.monitor} fails in a scenario of {plural(failure.lines, 'line')}")

        def is_late(runs: int) -> bool:
            work.status(f"shrinking: {runs} of at most {MOST_PROBES} runs")
            return work.is_late

        small = shrink_failure(failure, is_late)
        is_complete = not work.is_late
        cpu_s = time.process_time() - began_s
    return Shrunk(
        failure,
        replace(small, path=save(small, user_path(out)) if out else None),
        cpu_s,
        is_complete,
    )


def failure_of(scenario: Scenario, monitor: str | None = None) -> Failure:
    """Run a scenario and return the failure of `monitor`, or of the first monitor that fails.

    Of a sweep, the first point with such a failure is taken. Raises Unworkable if there is none.
    """
    others: list[str] = []
    has_fork = False
    for point in scenario.points():
        plain: dict[str, Any] = to_plain(point.scenario)
        found = probe(plain)
        if found.breaches and monitor in (None, *found.monitors):
            return Failure(0, monitor or found.monitors[0], found.breaches, without_defaults(plain))
        others += found.monitors
        has_fork |= found.conflicts
    if others:
        failing = ", ".join(dict.fromkeys(others))
        raise Unworkable(f"{monitor} holds; the failing monitors are {failing}")
    excused = "its fork is expected, or needs more faults than the protocol tolerates"
    reason = excused if has_fork else "no invariant is violated within the fault model"
    if scenario.replicates > 1:
        reason += "; only replicate 0 is run, so try other values of `seed`"
    raise Unworkable(f"{scenario.name}: nothing to shrink, since {reason}")


def shrink_failure(failure: Failure, stop: Callable[[int], bool] = lambda runs: False) -> Failure:
    """Shrink a scenario while its monitor still fails, or until `stop` returns True.

    The order of the runs is fixed, so those whose `outcomes` the failure has are not repeated.
    """
    began_ns = cpu_time_ns()
    start = dict(failure.plain)
    monitor = failure.monitor
    if monitor != "liveness" and len(start["expect"]) > 1:
        start["expect"] = [c for c in start["expect"] if "liveness" not in c] or start["expect"]
    healed = monitor in COME_ABOUT
    known = list(failure.outcomes)
    outcomes = list[bool]()
    broke_ns = next((each.time_ns for each in failure.breaches if each.monitor == monitor), 0)

    def fails(plain: dict[str, Any]) -> bool:
        outcomes.append(known.pop(0) if known else monitor in probe(plain).monitors)
        return outcomes[-1]

    with rare_collections():
        # First end the scenario just after the violation, which shortens all further runs.
        short = start | {"duration": f"{broke_ns // 10**9 + 1} s"}
        start = short if not healed and fails(short) else start
        plain = minimise(start, fails, healed=healed, stop=lambda: stop(len(outcomes)))
    spent_ns = cpu_time_ns() - began_ns
    return replace(failure, plain=plain, outcomes=tuple(outcomes), shrinking_cpu_ns=spent_ns)


def save(failure: Failure, path: Path, seed: int | None = None) -> Path:
    """Write a failure as a scenario file, and check that the file loads.

    The failure of a campaign, which has a `seed`, never replaces that of another campaign.
    """
    plain = seen_from(path.parent, failure.plain)
    plain.pop("name", None)
    origin = "shrink" if seed is None else f"fuzz, scenario {failure.number} of seed {seed}"
    plain["title"] = f"{'Shrunk' if seed is None else 'Found by fuzz'}: {failure.monitor}"
    plain["question"] = f"Does {failure.monitor} hold?"
    path.parent.mkdir(parents=True, exist_ok=True)
    text = scenario_text(plain, [f"creto-sim {origin}"])
    if seed is None:
        path.write_text(text, encoding="utf-8")
    else:
        path = write_new_file(path, text)
    load_scenario(path)
    return path


def minimise(
    plain: Mapping[str, Any],
    fails: Callable[[Plain], bool],
    *,
    healed: bool = False,
    stop: Callable[[], bool] = lambda: False,
) -> Plain:
    """Return a scenario that still `fails`, and that no single reduction leaves failing.

    Set `healed` if the failure is a missing commit or conviction: only scenarios that heal in time
    for it are then tried. `plain` itself is assumed to fail. The search is deterministic, and ends
    early after `MOST_PROBES` runs, or when `stop` returns True.
    """
    best = copy.deepcopy(dict(plain))
    probes = 0
    tried = {scenario_text(best)}
    waiting = candidates(best)
    while probes < MOST_PROBES and not stop() and (candidate := next(waiting, None)):
        text = scenario_text(candidate)
        if text in tried or _size(candidate) >= _size(best):
            continue
        tried.add(text)
        # A reduction may have removed a required key, which `heals_in_time` would read.
        if healed and not (validate(candidate)[0] and heals_in_time(candidate)):
            continue
        probes += 1
        if fails(candidate):
            best = candidate
            waiting = candidates(candidate)
    return best


def without_defaults(plain: Plain) -> Plain:
    """Return a scenario without the keys whose removal leaves its digest unchanged."""
    scenario = validate(plain)[0]
    sections: list[Place] = [(key,) for key in plain if key not in NEEDED]
    for place in [*sections, *_keys(plain)]:
        with suppress(KeyError):  # The map that held this key is gone.
            shorter = _without(plain, place)
            same = validate(shorter)[0]
            if scenario and same and same.digest == scenario.digest:
                plain = shorter
    return plain


def _size(plain: Plain) -> tuple[int, int, int, int]:
    """Rank scenarios by lines, then characters, the sum of their numbers, and non-zero digits."""
    text = scenario_text(plain)
    return len(text.splitlines()), len(text), _numbers(plain), _digits(text)


def _numbers(plain: Plain) -> int:
    """Return the sum of all counts, and of all times in milliseconds."""
    values = [value for _, value in _walk(plain)]
    counts = sum(int(value) for value in values if isinstance(value, int) and value is not True)
    return counts + sum(_milliseconds(value) or 0 for value in values if isinstance(value, str))


def _digits(text: str) -> int:
    return sum(character in "123456789" for character in text)


def candidates(plain: Plain) -> Iterator[Plain]:
    """Yield smaller scenarios, the largest reductions first."""
    for key in [key for key in plain if key not in (*NEEDED, "protocol")]:
        yield _without(plain, (key,))
    if plain.get("network", {}).get("connections") is not None:
        yield _with(plain, ("network", "connections"), None)
    for place, items in _lists(plain):
        if place[-1] not in ("ids", "groups", "sides", "between", "placement", "amounts"):
            yield from _shorter_lists(plain, place, items)
    yield from _fewer_validators(plain)
    for place in _keys(plain):
        yield _without(plain, place)
    for place, items in _lists(plain):
        if place[-1] in ("ids", "groups", "placement"):
            yield from _shorter_lists(plain, place, items)
    yield from _rounder(plain)


def _shorter_lists(plain: Plain, place: Place, items: list[Any]) -> Iterator[Plain]:
    """Yield the scenario without each half of a list, and then without each item."""
    if len(items) > 3:
        middle = len(items) // 2
        yield _with(plain, place, items[:middle])
        yield _with(plain, place, items[middle:])
    if len(items) > 1 or len(place) == 1:
        for index in reversed(range(len(items))):
            yield _with(plain, place, items[:index] + items[index + 1 :])


def _walk(value: Any, at: Place = ()) -> Iterator[tuple[Place, Any]]:
    """Yield the path and value of everything inside `value`, containers before their items."""
    inner: Iterable[tuple[str | int, Any]] = ()
    # A program's command and declarations are what is tested, so they are never reduced.
    if isinstance(value, Mapping) and value.get("kind") != "program":
        inner = value.items()
    elif isinstance(value, list):
        inner = enumerate(value)
    for step, item in inner:
        yield (*at, step), item
        yield from _walk(item, (*at, step))


def _keys(plain: Plain) -> list[Place]:
    """Return the paths of all nested keys that may be removed."""
    places = (place for place, _ in _walk(plain) if "settings" not in place[:3])
    return [p for p in places if len(p) > 1 and isinstance(p[-1], str) and p[-1] not in KEPT]


def _lists(plain: Plain) -> list[tuple[Place, list[Any]]]:
    return [(place, value) for place, value in _walk(plain) if isinstance(value, list)]


def _without(plain: Plain, place: Place) -> Plain:
    """Return a deep copy of the scenario data without the item at the path `place`."""
    changed = copy.deepcopy(plain)
    del reduce(getitem, place[:-1], cast("Any", changed))[place[-1]]
    return changed


def _with(plain: Plain, place: Place, value: Any) -> Plain:
    """Return a deep copy of the scenario data with `value` at the path `place`."""
    changed = copy.deepcopy(plain)
    reduce(getitem, place[:-1], cast("Any", changed))[place[-1]] = copy.deepcopy(value)
    return changed


# Validators


def _fewer_validators(plain: Plain) -> Iterator[Plain]:
    """Yield the scenario with only four validators, and then without each validator in turn."""
    # A script names validators in its own ways, and a file of validators has no count.
    count = 0 if "lockstep" in plain else plain["validators"].get("count", 0)
    fewer = plain
    for _ in range(count - 4):
        fewer = _without_validator(fewer, fewer["validators"]["count"] - 1)
    if count > 5:
        yield fewer
    for who in reversed(range(count)):
        if count > 4:
            yield _without_validator(plain, who)


def _without_validator(plain: Plain, who: int) -> Plain:
    """Remove a validator, and renumber those that follow it."""
    changed = copy.deepcopy(plain)
    validators = changed["validators"]
    validators["count"] -= 1
    amounts = validators.get("stake", {}).get("amounts")
    if amounts and who < len(amounts):
        del amounts[who]
    for place, items in _lists(changed):
        if place[-1] == "ids":
            items[:] = [i - (i > who) for i in items if i != who]
    if "operations" in changed:
        changed["operations"] = [op for op in changed["operations"] if op["validator"] != who]
        for operation in changed["operations"]:
            operation["validator"] -= operation["validator"] > who
    return changed


# Numbers


def _milliseconds(text: str) -> int | None:
    """Return a time in whole milliseconds; None for any other text."""
    try:
        return DURATION.parse(text) // 1_000_000 if text[:1].isdigit() else None
    except QuantityError:
        return None


def _rounder(plain: Plain) -> Iterator[Plain]:
    """Yield the scenario with earlier and rounder times, and with smaller counts."""
    for place, value in _walk(plain):
        name = place[-1]
        if name in TIMES and isinstance(value, str):
            now_ms = _milliseconds(value)
            if now_ms:
                for rounder in _rounder_times(now_ms):
                    yield _with(plain, place, time_text(rounder))
        elif name in COUNTS and isinstance(value, int):
            for smaller in dict.fromkeys((1, 3, 10, value // 2)):
                if smaller < value:
                    yield _with(plain, place, smaller)


def _rounder_times(now_ms: int) -> list[int]:
    """List simpler times: whole seconds first, then halves, then tenths."""
    found = [1_000, now_ms // 2_000 * 1_000, now_ms // 1_000 * 1_000]
    found += [-(-now_ms // 1_000) * 1_000, now_ms // 500 * 500, now_ms // 100 * 100]
    return [each for each in dict.fromkeys(found) if each > 0 and each != now_ms]
