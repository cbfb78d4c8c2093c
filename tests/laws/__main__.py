"""Check the laws on random scenarios: `python -m tests.laws --scenarios 3000 --seed 1`."""

from __future__ import annotations

import argparse
import gc
import logging
import shutil
import sys
import time
from collections import Counter
from pathlib import Path

import pytest

from tests.laws.lawbook import RUNS, examine, laws
from tests.laws.plants import PLANTS

_PROGRESS_EVERY = 100


def _options(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.laws", description=__doc__)
    add = parser.add_argument
    add("--scenarios", type=int, default=100, help="how many scenarios to check")
    add("--seed", type=int, default=1)
    add("--first", type=int, default=0, help="the number of the first scenario")
    only = "check only this law, and on every scenario; may be repeated"
    add("--law", action="append", default=[], choices=laws(), metavar="NAME", help=only)
    add("--plant", choices=PLANTS, metavar="NAME", help="plant this fault in the product first")
    add("--out", type=Path, default=Path("results/laws"), help="where breaches leave their files")
    return parser.parse_args(arguments)


def campaign(arguments: list[str]) -> int:
    """Check the scenarios, print each breach and the counts, and return 1 if a law broke."""
    options, applied, broken = _options(arguments), Counter[str](), Counter[str]()
    counts = Counter[str]()
    with pytest.MonkeyPatch.context() as patch:
        if options.plant:
            PLANTS[options.plant].plant(patch)
        for done, number in enumerate(range(options.first, options.first + options.scenarios), 1):
            folder = options.out / f"{options.seed}-{number}"
            shutil.rmtree(folder, ignore_errors=True)
            found = examine(options.seed, number, folder, options.law)
            applied.update(found.applied)
            counts.update(found.counts)
            broken.update(list(found.breaches))
            for name, words in found.breaches.items():
                print(f"scenario {number} breaks {name}: {words}")
                print(f"  creto-sim run {folder / 'scenario.yaml'}", flush=True)
            if not found.breaches:
                shutil.rmtree(folder)
            if done % _PROGRESS_EVERY == 0 or done == options.scenarios:
                spent = f"{time.process_time():.0f} s of CPU"
                print(f"{done:,} scenarios, {broken.total():,} breaches, {spent}", flush=True)
    applied[RUNS] = options.scenarios
    print(f"\n{'law':<56}{'applied':>8}{'broken':>8}")
    for name in (RUNS, *(options.law or laws())):
        print(f"{name:<56}{applied[name]:>8,}{broken[name]:>8,}")
    for name, count in sorted(counts.items()):
        print(f"{name:<56}{count:>8,}")
    return 1 if broken else 0


if __name__ == "__main__":
    logging.disable(logging.WARNING)  # Many scenarios never commit, which a run warns of.
    gc.freeze()  # Each run collects garbage, and would search all modules again.
    sys.exit(campaign(sys.argv[1:]))
