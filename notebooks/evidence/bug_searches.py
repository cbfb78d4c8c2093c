"""What `explore` finds in broken protocols, and whether it raises an alarm in correct ones.

Every search runs in this process, and its budget is CPU time, so a busy machine changes little.
A faster machine, or compiled validators, play more schedules within the same budget.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import polars as pl

from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint, Metrics
from notebooks.evidence.measurement import Measurement
from sim.compiled.finder import core
from sim.search.explore.workers import Worker
from tests.search.explore.scoring import mutants as scoring
from tests.search.explore.scoring import unseen
from tests.search.explore.scoring.flaws import known_flaws
from tests.search.explore.scoring.mutator import own_kind

BLIND_SCORES = Path(__file__).with_name("measured") / "planted_bugs.csv"
"""The searches of `tests/search/explore/scoring/planted`, which are not repeated, because only the
first ones were blind. Each was `sim.explore(bug, budget="30 s CPU", workers=1, shorten=False)`."""
LEFT_OUT = BLIND_SCORES.with_name("left_out.csv")
"""Searches without one strategy, or without the tactics in `anchors.py`, each with seed 1, 30
CPU-seconds and compiled validators. They took the bugs that it had found first, slowest first."""
MUTANT_CPU_S = 30
FLAW_CPU_S = 30
FLAW_SEEDS = (1,)
CORRECT_CPU_S = 5
SHIPPED = (
    *("creto", "pbft", "tendermint", "hotstuff", "streamlet", "simplex"),
    *("tusk", "bullshark", "mysticeti", "autobahn", "alpenglow"),
)
_MONADBFT = str(unseen.OWN / "monadbft.py:MonadBft")


class Target(NamedTuple):
    """A protocol to search, with the first columns of its row."""

    columns: Mapping[str, Any]
    protocol: Mapping[str, Any]
    seed: int = 1


def _run_searches(targets: Iterator[Target], cpu_s: int) -> pl.DataFrame:
    rows = []
    for target in targets:
        search = scoring.searched(target.protocol, target.seed, cpu_s)
        was_interrupted = search.outcome == scoring.SURVIVED and not search.schedules
        row = {
            **target.columns,
            "seed": target.seed,
            "outcome": search.outcome,
            "finding": search.finding,
            "strategy": search.strategy,
            "schedules": None if was_interrupted else search.schedules,
            "cpu_s": round(search.cpu_s, 1),
            "budget_cpu_s": cpu_s,
            "validators": core(),
        }
        print(*row.values(), flush=True)
        rows.append(row)
    return pl.DataFrame(rows)


def scored_searches(searches: pl.DataFrame) -> pl.DataFrame:
    """Return the searches of mutants that count. A mutant with its own tactic counts as missed."""
    counted = searches.filter(~pl.col("outcome").is_in([scoring.OBVIOUS, scoring.RAISES]))
    outcome = pl.when("has_own_tactic").then(pl.lit(scoring.SURVIVED)).otherwise("outcome")
    return counted.with_columns(outcome=outcome)


def _baseline_mutants() -> Iterator[Target]:
    """Yield the mutants of the small baselines that are not judged harmless or undecided."""
    judged = unseen.baseline_judgements()
    for name in unseen.BASELINES:
        rules_name, mutants = unseen.baseline_mutants(name)
        for number, mutant in enumerate(mutants, 1):
            row = judged.get((name, number), {"judgement": "broken", "has_own_tactic": "no"})
            if row["judgement"] == "broken":
                columns = {"protocol": name, "mutant": number}
                columns["has_own_tactic"] = row["has_own_tactic"] == "yes"
                protocol = {"kind": own_kind(mutant.sources, rules_name), "settings": {}}
                yield Target(columns, protocol)


def _flaws() -> Iterator[Target]:
    for seed in FLAW_SEEDS:
        for flaw in known_flaws():
            columns = {"flaw": flaw.name, "origin": flaw.origin, "held_out": flaw.held_out}
            yield Target(columns, {"kind": flaw.kind()}, seed)


def _correct() -> Iterator[Target]:
    for name in SHIPPED:
        yield Target({"protocol": name, "is_mended": False}, {"kind": name})
    yield Target({"protocol": "monadbft", "is_mended": False}, {"kind": _MONADBFT})
    for flaw in known_flaws():
        yield Target({"protocol": flaw.name, "is_mended": True}, {"kind": flaw.kind(mended=True)})


def _of_search(kind: str, schedules: int) -> Metrics:
    """Play the first schedules of the default search, and count what they covered."""
    worker = Worker(scoring.default_request({"kind": kind}, 1), 0)
    worker.sample(lambda: False, schedules)
    covered = worker.covered
    return {
        **{f"{name} schedules": count for name, count in sorted(covered.schedules.items())},
        "faults": sum(covered.faults.values()),
        "states": covered.states,
        "findings": int(covered.finding is not None),
    }


@cache
def _of_tactics() -> dict[str, Metrics]:
    """Run a search that is long enough for every strategy to have its turns."""
    return {"all strategies": _of_search("simplex", 40)}


def _baselines_fingerprint() -> Fingerprint:
    mutants = [target.columns for target in _baseline_mutants()]
    searches = {name: _of_search(name, 2) for name in unseen.BASELINES}
    return fingerprints.of(MUTANT_CPU_S, mutants, runs=searches | _of_tactics())


def _flaws_fingerprint() -> Fingerprint:
    flaws = [(target.columns, target.seed) for target in _flaws()]
    searches = {flaw.name: _of_search(flaw.kind(), 1) for flaw in known_flaws()}
    return fingerprints.of(FLAW_CPU_S, flaws, runs=searches | _of_tactics())


def _correct_fingerprint() -> Fingerprint:
    protocols = [target.columns for target in _correct()]
    searches = {name: _of_search(name, 1) for name in SHIPPED}
    return fingerprints.of(CORRECT_CPU_S, protocols, runs=searches | _of_tactics())


MEASUREMENTS = (
    Measurement(
        "baseline_mutants",
        lambda: _run_searches(_baseline_mutants(), MUTANT_CPU_S),
        _baselines_fingerprint,
        "about 3 CPU-minutes",
    ),
    Measurement(
        "known_flaws",
        lambda: _run_searches(_flaws(), FLAW_CPU_S),
        _flaws_fingerprint,
        "about 3 CPU-minutes",
    ),
    Measurement(
        "false_alarms",
        lambda: _run_searches(_correct(), CORRECT_CPU_S),
        _correct_fingerprint,
        "about 3 CPU-minutes",
    ),
)
