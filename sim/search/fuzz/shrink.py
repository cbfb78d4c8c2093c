"""Shrink a failing scenario by delta debugging, while the same monitor still fails.

The reduction works on plain YAML values, so it can remove anything that a scenario can state:
sections, list items, keys and validators. It then rounds times and counts. The caller supplies the
test that runs a scenario. Source: Zeller, Hildebrandt, "Simplifying and isolating failure-inducing
input", IEEE TSE 28 (2002).
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import reduce
from operator import getitem
from typing import Any, TypeAlias, cast

from sim.scenario.model import validate
from sim.search.die import time_text
from sim.search.fuzz.generate import heals_in_time
from sim.search.text import scenario_text
from sim.settings.quantities import DURATION, QuantityError

Plain: TypeAlias = dict[str, Any]
Place: TypeAlias = tuple[str | int, ...]

NEEDED = ("schema", "title", "question", "duration", "network", "validators", "consensus", "expect")
"""Sections that no scenario can do without."""
KEPT = (
    "commit_within",
    "min_block_interval",
    "timer_base",
    "timer_max",
    "bandwidth",
    "kind",
    "schema",
)
"""The keys that are never removed.

Without pacing, a run takes a hundred times as long, and the longer default timers would by
themselves make commits late.
"""
TIMES = ("at", "until", "start", "end", "duration", "turn", "flap", "after")
COUNTS = ("seed", "epoch_blocks", "late_vote_leaders", "until_height")
MOST_PROBES = 600
"""The largest number of runs for shrinking one scenario."""


@dataclass(frozen=True, slots=True)
class Shrunk:
    """The smallest scenario that was found, and the number of runs that this took."""

    plain: Plain
    probes: int

    @property
    def lines(self) -> int:
        """The number of lines of YAML, without comments."""
        return len(scenario_text(self.plain).splitlines())


def shrink(
    plain: Mapping[str, Any],
    fails: Callable[[Plain], bool],
    *,
    healed: bool = False,
    most: int = MOST_PROBES,
) -> Shrunk:
    """Return a scenario that still `fails`, and that no single reduction leaves failing.

    Set `healed` if the failure is a missing commit or conviction: only scenarios that heal in time
    for it are then tried. `plain` itself is assumed to fail. The search is deterministic, and stops
    after `most` runs.
    """
    best = copy.deepcopy(dict(plain))
    probes, tried = 0, {scenario_text(best)}
    improved = True
    while improved and probes < most:
        improved = False
        for candidate in candidates(best):
            text = scenario_text(candidate)
            if text in tried or _size(candidate) >= _size(best):
                continue
            tried.add(text)
            # A reduction may have removed a required key, which `heals_in_time` would read.
            if healed and not (validate(candidate)[0] and heals_in_time(candidate)):
                continue
            probes += 1
            if fails(candidate):
                best, improved = candidate, True
                break
            if probes >= most:
                break
    return Shrunk(best, probes)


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
    if isinstance(value, Mapping):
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
    changed = copy.deepcopy(plain)
    del reduce(getitem, place[:-1], cast("Any", changed))[place[-1]]
    return changed


def _with(plain: Plain, place: Place, value: Any) -> Plain:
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
