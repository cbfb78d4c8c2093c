"""Scenarios whose causes are known: one or two real ones among three harmless decoys.

`python -m tests.laws.planted_causes --scenarios 1000 --seed 1` counts how often the diagnosis names
exactly the real ones. What is real follows from the weights and the graph, and not from any run.

Four or five validators have equal stakes, so the loss of one leaves a quorum and that of two does
not. One more has next to no stake. A decoy strikes that one in full, or any other one slightly.
"""

from __future__ import annotations

import argparse
import gc
import logging
import shutil
import sys
import time
from collections import Counter
from pathlib import Path
from typing import NamedTuple

import sim
from sim.analysis.diagnosis import Incident
from sim.scenario.loading.load import ScenarioErrors
from sim.search.draws import Rng, Settings
from tests.laws.generate import rng_of

LEAST_EXACT = 0.95
MOST_MISLED = 0.01
_DECOYS = 3
_PROGRESS_EVERY = 50
_OWN_ATTACK = """from sim.attacks.base import ValidatorAttack, message_of


class Drop(ValidatorAttack):
    everything: bool = False

    def change(self, me, effect, now_ns):
        if not self.everything or message_of(effect) is None:
            yield effect
"""
_KINDS = {
    "crash": ({}, None),
    "kms_outage": ({}, None),
    "partition": ({}, None),
    "link_loss": ({"probability": "100 %"}, {"probability": "0.1 %"}),
    "link_delay": ({"amount": "30 s"}, {"amount": "2 ms"}),
    "slow_disk": ({"write": "20 s"}, {"write": "1 ms"}),
    "throttle": ({"bandwidth_left": "0.001 %"}, {"bandwidth_left": "60 %"}),
    "silent": ({}, None),
    "own": ({"settings": {"everything": True}}, {"settings": {"everything": False}}),
}
"""For each kind, the settings that take a validator out, and those that hardly affect it."""
_ATTACKS = ("silent", "own", "double_vote", "agent_spam")


class Planted(NamedTuple):
    """A scenario, and the sets of (section, index) that stop its chain."""

    scenario: sim.Scenario
    shape: str
    sufficient: set[frozenset[tuple[str, int]]]


class Outcome(NamedTuple):
    """How the diagnosis of a planted scenario compares with the truth."""

    shape: str
    incident: Incident | None
    is_exact: bool
    is_misled: bool
    """Whether it names a decoy without doubt."""


def _entry(kind: str, nodes: list[int], at_ms: int, settings: Settings) -> Settings:
    who = {"ids": nodes}
    if kind in _ATTACKS:
        return {"kind": kind, "nodes": who, "start": f"{at_ms} ms", **settings}
    place = {"nodes": who}
    if kind.startswith("link"):
        place = {"from": who}
    elif kind == "partition":
        place = {"groups": [who]}
    return {"kind": kind, "at": f"{at_ms} ms", **place, **settings}


def _real(rng: Rng, shape: str, *, has_graph: bool) -> list[list[Settings]]:
    """Return the sets of entries that stop the chain. They spare the last heavy validator."""
    at_ms = rng.time_ms(300, 600)

    def loss(nodes: list[int]) -> Settings:
        kind = rng.pick(list(_KINDS))
        if has_graph and shape == "both" and kind in ("link_delay", "throttle"):
            kind = "link_loss"  # Routes do not avoid a slow relay, so one alone can stop the chain.
        return _entry(kind, nodes, at_ms + rng.pick([0, 50, 100]), _KINDS[kind][0])

    if shape == "hub":
        return [[_entry(rng.pick(["crash", "partition", "silent"]), [0], at_ms, {})]]
    if shape == "jailed":
        return [[_entry("double_vote", [0], 0, {}), _entry("crash", [1], 1_000, {})]]
    if shape == "both":
        return [[loss([0]), loss([1])]]
    return [[loss([0, 1])], [loss([2, 3])]] if shape == "either" else [[loss([0, 1])]]


def _decoy(rng: Rng, heavy: int, *, has_agents: bool) -> Settings:
    at_ms = rng.time_ms(0, 900)
    if has_agents and rng.flip(30):
        spam = {"what": rng.pick(["messages", "transactions"]), "rate": "2 /s"}
        return {"kind": "agent_spam", "agents": {"ids": [rng.whole(0, 9)]}, **spam}
    kind = rng.pick(list(_KINDS))
    severe, slight = _KINDS[kind]
    if slight is None or rng.flip(30):
        return _entry(kind, [heavy], at_ms, severe)
    return _entry(kind, rng.some(range(heavy - 1), 1, 2), at_ms, slight)


def _network(rng: Rng, shape: str, heavy: int, folder: Path) -> Settings:
    """Return the settings of a healthy network. Its graph survives the loss of any but a hub."""
    consensus = {"timer_base": "100 ms", "timer_max": "150 ms", "min_block_interval": "50 ms"}
    consensus |= {"epoch_blocks": 6} if shape == "jailed" else {}
    if shape == "hub" or rng.flip(25):
        edges = [(n, 0 if shape == "hub" else n - 1) for n in range(1, heavy)]
        edges += [(heavy, heavy - 1)] if shape == "hub" else [(heavy, heavy - 1), (0, heavy - 1)]
        (folder / "peers.txt").write_text("".join(f"{a} {b} 2ms\n" for a, b in edges))
        graph = {"file": str(folder / "peers.txt")}
        consensus["dissemination"] = {"kind": "mesh", "graph": graph}
    amounts = [30_000_000] * heavy + [300_000]
    if shape == "jailed":
        amounts[1] = 36_000_000  # That is 28.5 % of the weight, and 37 % after the jailing.
    stake = {"kind": "listed", "amounts": amounts}
    settings = {
        "duration": "3 s",
        "seed": rng.whole(1, 10**6),
        "validators": {"count": heavy + 1, "placement": ["aws:us-east-1"], "stake": stake},
        "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"},
        "quorum": {"adaptive": False},
        "consensus": consensus,
    }
    if rng.flip(15):
        workload = {"transactions": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}
        settings["agents"] = {"count": 20, "placement": ["aws:us-east-1"], "workload": workload}
    return settings


def _drawn(rng: Rng, folder: Path) -> Planted:
    shape = rng.pick(["one", "one", "one", "hub", "both", "both", "either", "jailed"])
    heavy = {"jailed": 4, "either": 5}.get(shape) or rng.whole(4, 5)
    settings = _network(rng, shape, heavy, folder)
    real = _real(rng, shape, has_graph="dissemination" in settings["consensus"])
    left = [entry for each in real for entry in each]
    left += [_decoy(rng, heavy, has_agents="agents" in settings) for _ in range(_DECOYS)]
    sections: dict[str, list[Settings]] = {"faults": [], "adversaries": []}
    places = {}
    while left:
        entry = left.pop(rng.whole(0, len(left) - 1))
        section = "adversaries" if entry["kind"] in _ATTACKS else "faults"
        places[id(entry)] = section, len(sections[section])
        own = {"kind": f"{folder / 'drop.py'}:Drop"} if entry["kind"] == "own" else {}
        sections[section].append(entry | own)
    sufficient = {frozenset(places[id(entry)] for entry in each) for each in real}
    return Planted(sim.load_scenario(settings | sections), shape, sufficient)


def planted(rng: Rng, folder: Path) -> Planted:
    """Draw a valid scenario, and write the files that it names into a folder."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "drop.py").write_text(_OWN_ATTACK)
    for _ in range(20):
        try:
            return _drawn(rng, folder.resolve())
        except ScenarioErrors as errors:  # Two attacks on one validator may contradict each other.
            refusal = errors
    raise refusal


def outcome_of(case: Planted, folder: Path) -> Outcome:
    """Run a planted scenario, and judge the automatic diagnosis of its final halt or stall."""
    incident = sim.run(case.scenario, folder / "results", progress=False).diagnosis().stop
    if incident is None:
        return Outcome(case.shape, None, is_exact=False, is_misled=False)
    named = {cause[:2] for cause in incident.causes}
    sets = {frozenset(cause[:2] for cause in each) for each in incident.sufficient}
    real = set().union(*case.sufficient)
    is_exact = named == real and sets == case.sufficient
    return Outcome(case.shape, incident, is_exact, bool(named - real) and incident.is_explained)


def campaign(arguments: list[str]) -> int:
    """Judge some scenarios, print the misses and the counts, and return 1 if there are too many."""
    parser = argparse.ArgumentParser(prog="python -m tests.laws.planted_causes")
    parser.add_argument("--scenarios", type=int, default=1_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--out", type=Path, default=Path("results/planted_causes"))
    options = parser.parse_args(arguments)
    counts = Counter[str]()
    for number in range(options.scenarios):
        folder = options.out / f"{options.seed}-{number}"
        found = outcome_of(planted(rng_of(options.seed, number, "planted"), folder), folder)
        counts.update([f"shape {found.shape}"])
        counts["exact"] += found.is_exact
        counts["a decoy without doubt"] += found.is_misled
        counts["with doubt"] += found.incident is not None and not found.incident.is_explained
        if found.is_exact:
            shutil.rmtree(folder)
        else:
            said = "No stall." if found.incident is None else found.incident.summary
            print(f"{folder} ({found.shape}): {said}", flush=True)
        if (number + 1) % _PROGRESS_EVERY == 0 or number + 1 == options.scenarios:
            tally = ", ".join(f"{name}: {count:,}" for name, count in sorted(counts.items()))
            print(
                f"{number + 1:,} scenarios, {time.process_time():.0f} s of CPU; {tally}", flush=True
            )
    is_exact = counts["exact"] >= LEAST_EXACT * options.scenarios
    return (
        0 if is_exact and counts["a decoy without doubt"] < MOST_MISLED * options.scenarios else 1
    )


if __name__ == "__main__":
    logging.disable(logging.WARNING)
    gc.freeze()  # Each run collects garbage, and would search all modules again.
    sys.exit(campaign(sys.argv[1:]))
