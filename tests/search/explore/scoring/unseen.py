"""The mutants on which `explore` is scored, and which of them are broken.

`python -m notebooks.evidence baseline_mutants` scores the search on those of the baselines. All
judgements are model-labelled arguments, and not proofs.

`monadbft_mutants.csv` judges each mutant of `scenarios/own/monadbft.py` as broken or harmless.
These judgements were made before any mutant was run. The search has since been tuned on them.

`baseline_mutants.csv` judges only the mutants that once survived a search, so a search has broken
each of the others. It also covers PBFT, Simplex and Mysticeti, on which the search was tuned.
`has_own_tactic` marks the mutants for which a tactic was made, which count as missed.
"""

import csv
from pathlib import Path

from sim.scenario.sections.protocols import rules_of
from sim.search.protocols import scenario_of
from sim.settings.user_code.own import OwnKind, load
from tests.search.explore.scoring.mutator import Mutant, Mutator

OWN = Path(__file__).parents[4] / "scenarios" / "own"
BASELINES = ("hotstuff", "tendermint", "streamlet", "bullshark", "tusk")
"""The baseline protocols that were set aside while the search was tuned."""


def _rows(name: str) -> list[dict[str, str]]:
    with Path(__file__).with_name(name).open(encoding="utf-8") as file:
        return list(csv.DictReader(file))


def all_mutants() -> list[Mutant]:
    kind = OwnKind.read("monadbft.py:MonadBft", OWN)
    return Mutator(load(kind), kind.sources).mutants()


def judgements() -> dict[tuple[int, str], dict[str, str]]:
    """Return the row of each mutant of MonadBFT, by its line and its change."""
    return {(int(row["line"]), row["change"]): row for row in _rows("monadbft_mutants.csv")}


def broken_mutants() -> dict[int, Mutant]:
    """Return the mutants of MonadBFT that are judged broken, by their numbers."""
    judged = zip(all_mutants(), _rows("monadbft_mutants.csv"), strict=True)
    return {
        number: mutant
        for number, (mutant, row) in enumerate(judged, 1)
        if row["judgement"] == "broken"
    }


def baseline_mutants(name: str) -> tuple[str, list[Mutant]]:
    """Return the name of a baseline protocol's class, and its mutants."""
    rules = rules_of(scenario_of(name).protocol)[0]
    return rules.__name__, Mutator(rules, ()).mutants()


def baseline_judgements() -> dict[tuple[str, int], dict[str, str]]:
    """Return the row of each judged mutant of a baseline, by its protocol and its number."""
    return {(row["protocol"], int(row["number"])): row for row in _rows("baseline_mutants.csv")}
