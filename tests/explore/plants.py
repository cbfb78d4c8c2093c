"""How soon `explore` and `fuzz` find planted faults: `python -m tests.explore.plants SECONDS`."""

import os
import sys
import time

os.environ["CRETO_SIM_COMPILED"] = "0"

import pytest

from sim.study.explore.network import SmallNetwork
from sim.study.explore.search import Explorer
from sim.study.fuzz.draw import draw
from sim.study.fuzz.probe import probe
from tests.fuzz.plants import PLANTS

OF_THE_CORE = (
    "quorum off by one",
    "stale timer",
    "lost persistence",
    "vote after timeout",
    "TC without the high-QC rule",
    "gate that believes what a proposal carries",
    "timeout certificate not persisted",
)
"""Those that end in a conflict, a broken promise or a standstill without stakes or floods."""


def explored(seconds: float) -> str:
    """Try all single faults, and then random stories."""
    end = time.process_time() + seconds
    explorer = Explorer(SmallNetwork({"kind": "creto"}, 4, 6), lambda _: time.process_time() > end)
    found = explorer.exhaust(1)
    found = found if found.broke else explorer.wander(10)
    return f"{found.broke} by {[step.kind for step in found.story]}" if found.broke else "nothing"


def fuzzed(seconds: float) -> str:
    end, number = time.process_time() + seconds, 0
    while time.process_time() < end:
        drawn = draw(1, number)
        if "agents" not in drawn and (monitors := probe(drawn).monitors):
            parts = (drawn.get("faults"), drawn.get("adversaries"), drawn["network"].get("rules"))
            length = sum(len(part or ()) for part in parts)
            return f"{monitors[0]} in scenario {number}, of {length} faults, attacks and rules"
        number += 1
    return "nothing"


if __name__ == "__main__":
    for name in OF_THE_CORE:
        with pytest.MonkeyPatch.context() as patch:
            PLANTS[name].plant(patch)
            for search in (explored, fuzzed):
                begun = time.process_time()
                said = search(float(sys.argv[1]))
                print(f"{name}, {search.__name__} {time.process_time() - begun:.1f} s: {said}")
