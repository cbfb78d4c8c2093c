"""How soon `explore` and `fuzz` find planted faults: `python -m tests.explore.plants SECONDS`.

Names of plants may follow.
"""

import os
import sys
import time

os.environ["CRETO_SIM_COMPILED"] = "0"

import pytest

from sim.search.explore.counterexample import Telling
from sim.search.explore.network import SmallNetwork
from sim.search.explore.search import Explorer
from sim.search.fuzz.generate import draw
from sim.search.fuzz.probe import probe
from tests.fuzz.plants import PLANTS as FUZZED
from tests.fuzz.plants import Plant
from tests.protocol.schedule_plants import forgetful_restart, unbonded_go_free

PLANTS = FUZZED | {
    "forgetful restart": Plant(forgetful_restart, ("vote_safety",)),
    "unbonded go free": Plant(unbonded_go_free, ("penalty",)),
}
PACED = ("stale timer",)
ACROSS_EPOCHS = ("penalty that forgets unbonded stake",)
PLAIN = (
    "quorum off by one",
    "lost persistence",
    "vote after timeout",
    "TC without the high-QC rule",
    "gate that believes what a proposal carries",
    "timeout certificate not persisted",
    "sync that accepts an uncertified chain",
    "tree limited as a whole",
    "forgetful restart",
)
"""Those that end in a conflict, a broken promise or a standstill; the rest needs `--monitors`."""


def explored(name: str, seconds: float) -> str:
    """Try all single faults, and then random stories."""
    end, monitors = time.process_time() + seconds, name not in PLAIN + PACED
    views, blocks = (4, 3) if name in ACROSS_EPOCHS else (3 if monitors else 6, None)
    network = SmallNetwork(
        {"kind": "creto"}, 4, views, paced=name in PACED, monitors=monitors, epoch_blocks=blocks
    )
    explorer = Explorer(network, lambda _: time.process_time() > end)
    found = explorer.exhaust(1)
    found = found if found.broke else explorer.wander(10)
    if not found.broke:
        return "nothing"
    broke = [each.monitor for each in Telling(network, found.story).breaches] or found.broke
    return f"{broke} by {[step.kind for step in found.story]}"


def fuzzed(name: str, seconds: float) -> str:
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
    for name in sys.argv[2:] or PLANTS:
        with pytest.MonkeyPatch.context() as patch:
            PLANTS[name].plant(patch)
            for search in (explored, fuzzed):
                begun = time.process_time()
                said = search(name, float(sys.argv[1]))
                print(f"{name}, {search.__name__} {time.process_time() - begun:.1f} s: {said}")
