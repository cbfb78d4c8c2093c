"""Count the pairs of features that the scenarios cover: `python -m tests.laws.pairs`."""

from __future__ import annotations

import argparse
import itertools
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from sim.scenario.loading.load import ScenarioErrors
from tests.laws.case import Case, drawn_case
from tests.laws.features import FEATURES, Pair, features_of, pairs
from tests.laws.generate import AIMED, rng_of, with_features

_TRIES = 3
"""A pair counts as refused only if this many different draws of it all are."""


class Coverage(NamedTuple):
    """The pairs that some scenario has, the refused ones with an error of each, and all others."""

    drawn: list[Pair]
    refused: dict[Pair, str]
    missing: list[Pair]


def refusal_of(names: Iterable[str], folder: Path) -> str:
    """Return why a plain scenario with only these features is refused, or "" if it is not."""
    for number in range(_TRIES):
        try:
            Case(with_features(rng_of(0, number, "refusal"), list(names)), folder)
        except ScenarioErrors as errors:
            refusal = str(errors)
        else:
            return ""
    return " ".join(refusal.split())


def coverage(seed: int, numbers: Iterable[int], folder: Path) -> Coverage:
    """Return what some scenarios of a seed cover. They are loaded, but not run."""
    seen: set[Pair] = set()
    for number in numbers:
        seen.update(itertools.combinations(features_of(drawn_case(seed, number, folder).draft), 2))
    refusals = {pair: refusal_of(pair, folder) for pair in pairs() if pair not in seen}
    return Coverage(
        drawn=[pair for pair in pairs() if pair in seen],
        refused={pair: words for pair, words in refusals.items() if words},
        missing=[pair for pair, words in refusals.items() if not words],
    )


def main(arguments: list[str]) -> int:
    """Print the pairs that are not drawn and the counts, and return 1 if any is not refused."""
    parser = argparse.ArgumentParser(prog="python -m tests.laws.pairs", description=__doc__)
    parser.add_argument(
        "--scenarios", type=int, default=AIMED.stop, help="how many scenarios to count"
    )
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory() as folder:
        found = coverage(options.seed, range(options.scenarios), Path(folder))
    for pair, words in found.refused.items():
        print(f"refused: {' with '.join(pair)}: {words}")
    for pair in found.missing:
        print(f"missing: {' with '.join(pair)}")
    counts = ", ".join(f"{len(each):,} {name}" for name, each in found._asdict().items())
    print(f"{len(FEATURES)} features make {len(pairs()):,} pairs: {counts}")
    return 1 if found.missing else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
