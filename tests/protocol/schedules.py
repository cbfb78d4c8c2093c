"""Search random schedules of the consensus core for one that breaks an invariant.

    python -m tests.protocol.schedules --runs 100000 --seed 1 --jobs 1

Each failure is shrunk and printed as an expression that `--repeat` plays again, step by step.
`--plant NAME` searches a core with a known fault instead, which has to be found.
With a seed that is a multiple of 3, floods arrive whole; `shared room` needs that.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

# Nothing can be planted in machine code, so the search runs from the sources.
os.environ.setdefault("CRETO_SIM_COMPILED", "0")

import pytest

from tests.protocol.schedule_plants import PLANTS
from tests.protocol.schedule_play import (
    BOUND_NS,
    Outcome,
    Schedule,
    Setup,
    Step,
    Terms,
    draw,
    run,
    shrink,
)
from tests.protocol.schedule_story import Storyteller
from tests.protocol.schedule_world import Broken

CHUNK = 50
"""Schedules that a process runs before it reports."""


class Found(NamedTuple):
    number: int
    broken: Broken


class Report(NamedTuple):
    """What came of some schedules."""

    seen: Counter[Any]
    found: list[Found]
    cpu_s: float
    """Processor time that it took."""


def search(seed: int, numbers: Sequence[int], bound_ns: int = BOUND_NS) -> Report:
    """Run schedules one after another, to the end of each."""
    seen: Counter[Any] = Counter()
    begun = time.process_time()
    found = []
    for number in numbers:
        outcome: Outcome = run(draw(seed, number), bound_ns)
        seen.update(outcome.seen)
        if outcome.broken is not None:
            found.append(Found(number, outcome.broken))
    return Report(seen, found, time.process_time() - begun)


def first_failure(seed: int, most: int) -> Found | None:
    """Return the first schedule that fails, None when `most` pass."""
    for number in range(most):
        found = search(seed, (number,)).found
        if found:
            return found[0]
    return None


def _print_plants(seed: int, most: int) -> int:
    """Print how many schedules it takes to find each known fault; return the exit code."""
    missed = 0
    for name, put_in in PLANTS.items():
        with pytest.MonkeyPatch.context() as patch:
            put_in(patch)
            found = first_failure(seed, most)
        missed += found is None
        after = f"not in {most}" if found is None else f"{found.number + 1:>6}  {found.broken}"
        print(f"{name:<32}{after:.100}", flush=True)
    return 1 if missed else 0


def plant(name: str | None) -> None:
    """Put a known fault into this process's core, for good."""
    if name is not None:
        PLANTS[name](pytest.MonkeyPatch())


def _reports(options: argparse.Namespace) -> Iterator[Report]:
    last = options.first + options.runs
    if options.jobs == 1:
        yield from (search(options.seed, (number,)) for number in range(options.first, last))
        return
    chunks = [range(at, min(at + CHUNK, last)) for at in range(options.first, last, CHUNK)]
    with ProcessPoolExecutor(options.jobs, initializer=plant, initargs=(options.plant,)) as pool:
        yield from pool.map(partial(search, options.seed), chunks)


def _print_counts(seen: Counter[Any], cpu_s: float) -> None:
    """Print what happened: an idle search proves nothing."""
    plain = {key: count for key, count in seen.items() if isinstance(key, str)}
    rate = seen["schedules"] / max(cpu_s, 1e-9)
    print(f"{seen['schedules']} schedules in {cpu_s:.0f} CPU-s, {rate:.0f} a CPU-second")
    for name, count in sorted(plain.items()):
        print(f"  {name:<32}{count:>12}")
    for kind in ("accused", "rejected"):
        print(f"{kind}:")
        for key in sorted(k for k in seen if isinstance(k, tuple) and k[0] == kind):
            print(f"  {' '.join(key[1:]):<48}{seen[key]:>12}")


def _print_failure(seed: int, found: Found) -> None:
    schedule = shrink(draw(seed, found.number))
    broken = run(schedule).broken
    print(f"\nschedule {found.number} of seed {seed}: {found.broken}")
    print(f"shrunk to {len(schedule.steps)} steps: {broken}")
    print(f"{schedule}\n", flush=True)


def _search_all(options: argparse.Namespace) -> int:
    """Search with progress on stderr; return the exit code."""
    seen: Counter[Any] = Counter()
    failures, muted, cpu_s, told = 0, 0, 0.0, time.monotonic()
    for report in _reports(options):
        seen.update(report.seen)
        cpu_s += report.cpu_s
        for found in report.found:
            if any(text in str(found.broken) for text in options.mute):
                muted += 1
            elif failures < options.most:
                failures += 1
                _print_failure(options.seed, found)
        if failures == options.most:
            break
        if time.monotonic() - told >= options.every:
            told = time.monotonic()
            done = f"{seen['schedules']} schedules, {seen['schedules'] / cpu_s:.0f} a CPU-second"
            counts = f"{seen['commits']} commits, {failures} failures, {muted} muted"
            print(f"{done}, {counts}", file=sys.stderr, flush=True)
    _print_counts(seen, cpu_s)
    print(f"{failures} failures, {muted} muted")
    return 1 if failures else 0


def _repeat(text: str) -> int:
    """Play one schedule and tell what happens in it."""
    names = {"Schedule": Schedule, "Terms": Terms, "Setup": Setup, "Step": Step}
    schedule = eval(text, {"__builtins__": {}}, names)
    broken = run(schedule, world_type=Storyteller).broken
    print(broken or "every invariant holds")
    return 0 if broken is None else 1


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.protocol.schedules", description=(__doc__ or "").split("\n")[0]
    )
    add = parser.add_argument
    add("--runs", type=int, default=1_000, help="how many schedules")
    add("--seed", type=int, default=1)
    add("--first", type=int, default=0, help="number of the first schedule")
    add("--jobs", type=int, default=1, help="processes")
    add("--most", type=int, default=3, help="stop after so many failures")
    add("--mute", action="append", default=[], metavar="TEXT", help="only count failures with TEXT")
    add("--every", type=float, default=10, metavar="SECONDS", help="between lines of progress")
    add("--plant", choices=PLANTS, help="search a core with this fault")
    add("--plants", action="store_true", help="count schedules until each known fault is found")
    add("--tell", type=int, metavar="NUMBER", help="play this schedule of the seed, step by step")
    add("--repeat", type=Path, metavar="FILE", help="play a printed schedule, step by step")
    options = parser.parse_args(arguments)
    if options.plants:
        return _print_plants(options.seed, options.runs)
    plant(options.plant)
    if options.repeat is not None:
        return _repeat(options.repeat.read_text(encoding="utf-8"))
    if options.tell is not None:
        return _repeat(repr(draw(options.seed, options.tell)))
    return _search_all(options)


if __name__ == "__main__":
    sys.exit(main())
