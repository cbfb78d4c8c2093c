"""Search every field of a block for influence on leaders, weights and seats, and print a table."""

from __future__ import annotations

import argparse
import os
import sys

# A planted bug is a subclass of the ledger, which machine code does not allow.
os.environ.setdefault("CRETO_SIM_COMPILED", "0")

from tests.protocol.influence.games import Game
from tests.protocol.influence.mutators import SEARCHES
from tests.protocol.influence.plants import KNOWN_GAINS, PLANTS, Flaw
from tests.protocol.influence.search import Effort, Finding, search
from tests.protocol.influence.situations import SITUATIONS

_ROW = "{:<37}{:<14}{:>6}{:>8}{:>9}{:>9}{:>13}  {}"


def _print_head(title: str) -> None:
    print()
    print(
        _ROW.format(title, "field", "plans", "blocks", "weight", "seats", "later turns", "raised")
    )


def _print_row(name: str, field: str, findings: list[Finding]) -> list[str]:
    """Print the largest gains of some searches, and return the names of all that they raised."""
    raised = sorted({each for found in findings for each in found.influence()})
    row = _ROW.format(
        name,
        field,
        sum(found.legal_plans for found in findings),
        f"{max(found.gains.blocks for found in findings):+d}",
        f"{max(found.gains.weight for found in findings):+.2%}",
        f"{max(found.gains.seats for found in findings):+.2%}",
        f"{max(found.later_gain for found in findings):+.2%}",
        ", ".join(raised) or "nothing",
    )
    print(row, flush=True)
    return raised


def _search_situations(seeds: range, effort: Effort) -> int:
    """Return the number of searches that have found influence."""
    _print_head("situation")
    failures = 0
    for name, situation in SITUATIONS.items():
        findings: dict[str, list[Finding]] = {field: [] for field in SEARCHES}
        for seed in seeds:
            game = Game(situation, seed)
            for field, found in findings.items():
                found.append(search(game, field, effort))
        failures += sum(bool(_print_row(name, *each)) for each in findings.items())
    print(f"Later turns are sampled, so up to {found[0].sampling_error:+.2%} is no gain.")
    return failures


def _search_flaws(
    title: str, flaws: dict[str, Flaw], seeds: range, effort: Effort, *, strict: bool
) -> int:
    """Return the number of flaws that have been missed."""
    _print_head(title)
    missed = 0
    for name, (situation, field, raises) in flaws.items():
        findings = [search(Game(situation, seed), field, effort, strict=strict) for seed in seeds]
        missed += raises not in _print_row(name, field, findings)
    return missed


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.protocol.influence", description=__doc__)
    add = parser.add_argument
    add("--games", type=int, default=3, help="how many chains to search in each situation")
    add("--seed", type=int, default=1, help="the seed of the first chain")
    add("--steps", type=int, default=80, help="how many plans each search tries")
    add("--later-seeds", type=int, default=200, help="how many seeds to try for a later epoch")
    options = parser.parse_args(arguments)
    if min(options.games, options.steps, options.later_seeds) < 1:
        parser.error("--games, --steps and --later-seeds must be at least 1")
    seeds = range(options.seed, options.seed + options.games)
    effort = Effort(options.steps, options.later_seeds)
    print("The largest gains of a coalition with 24 % of the stake, beyond what that pays for.")
    failures = _search_situations(seeds, effort)
    _search_flaws("known gain, left out above", KNOWN_GAINS, seeds, effort, strict=True)
    missed = _search_flaws("planted bug", PLANTS, seeds, effort, strict=False)
    print(f"\nSearches with unexpected influence: {failures}. Planted bugs missed: {missed}.")
    return 1 if failures or missed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
