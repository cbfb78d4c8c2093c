"""The list of laws, and the examination of one scenario by them.

A law is a generator function of a `Case`. For each thing that it could judge, it yields whether the
law holds, and the words for a breach. A law that yields nothing did not apply.
"""

from __future__ import annotations

import importlib
import traceback
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from sim.search.draws import Rng
from tests.laws.case import Case, drawn_case
from tests.laws.generate import rng_of

Claims = Iterator[tuple[bool, str]]
MODULES = (
    "blocks",
    "cuts",
    "carriers",
    "capacities",
    "order",
    "machines",
    "requests",
    "retries",
    "bottlenecks",
    "causes",
    "invariance",
    "commands",
    "survival",
    "splitting",
)
RUNS = "the_scenario_runs"
"""Stands for a law when loading or running the scenario itself raises an exception."""


@dataclass(frozen=True)
class Law:
    """A law, and the percentage of scenarios that a campaign checks it on."""

    check: Callable[[Case, Rng], Claims]
    percent: int


_LAWS: dict[str, Law] = {}


def law(percent: int = 100) -> Callable[[Callable[[Case, Rng], Claims]], object]:
    """Enter a function as a law. A law that needs further runs states a lower percentage."""

    def enter(check: Callable[[Case, Rng], Claims]) -> object:
        _LAWS[check.__name__] = Law(check, percent)
        return check

    return enter


def laws() -> dict[str, Law]:
    """Return all laws by name."""
    for module in MODULES:
        importlib.import_module(f"tests.laws.{module}")
    return _LAWS


@dataclass
class Findings:
    """The laws that applied to one scenario, and the first breach of each."""

    applied: list[str] = field(default_factory=list)
    breaches: dict[str, str] = field(default_factory=dict)
    counts: Counter[str] = field(default_factory=Counter)


def examine(seed: int, number: int, folder: Path, only: Collection[str] = ()) -> Findings:
    """Check scenario `number` of a seed, and leave its files in `folder`.

    The laws that `only` names are checked whatever their percentage.
    """
    try:
        case = drawn_case(seed, number, folder)
        _ = case.metrics
    except Exception:
        return Findings([RUNS], {RUNS: traceback.format_exc(limit=-4)})
    found = Findings(counts=case.counts)
    if len(case.table("machine_queues")):
        found.counts["runs in which work waited for a machine"] += 1
    for name, each in laws().items():
        rng = rng_of(seed, number, name)
        is_drawn = rng.flip(each.percent)
        if not (name in only if only else is_drawn):
            continue
        try:
            claims = list(each.check(case, rng))
        except Exception:
            claims = [(False, traceback.format_exc(limit=-4))]
        if claims:
            found.applied.append(name)
        if broken := [words for holds, words in claims if not holds]:
            found.breaches[name] = broken[0]
    return found
