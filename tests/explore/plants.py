"""How soon `explore` and `fuzz` find planted faults: `python -m tests.explore.plants SECONDS`.

Names of plants may follow.
"""

import os
import sys
import time

os.environ["CRETO_SIM_COMPILED"] = "0"

import pytest

from sim.search.draws import Rng
from sim.search.explore.counterexample.counterexample import Counterexample
from sim.search.explore.counterexample.judging import breach, is_real, shrink_schedule
from sim.search.explore.random_faults import random_schedule
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import Schedule
from sim.search.fuzz.generate import draw
from sim.search.probe import probe
from sim.world.chance import Chance
from tests.protocol.schedule_plants import forgetful_restart, unbonded_go_free
from tests.search.fuzz.plants import PLANTS as FUZZED
from tests.search.fuzz.plants import Plant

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


def drawn(network: SmallNetwork, end: float) -> Schedule | None:
    """Try random schedules until the CPU time `end`, and shorten the first counterexample."""
    rng = Rng(Chance(network.seed, 0).stream("explore"))
    while time.process_time() < end:
        schedule = random_schedule(rng, network, 10)
        broke = network.play(schedule)[0] or breach(network, schedule)
        if broke and is_real(network, schedule, broke):
            return shrink_schedule(network, schedule, broke)
    return None


def explored(name: str, seconds: float) -> str:
    """Try random schedules on a network that suits a planted bug."""
    end, monitors = time.process_time() + seconds, name not in PLAIN + PACED
    views, blocks = (4, 3) if name in ACROSS_EPOCHS else (3 if monitors else 6, None)
    network = SmallNetwork(
        {"kind": "creto"}, 4, views, paced=name in PACED, monitors=monitors, epoch_blocks=blocks
    )
    if (schedule := drawn(network, end)) is None:
        return "nothing"
    told = Counterexample(network, schedule)
    broke = [each.monitor for each in told.breaches] or told.broke
    return f"{broke} by {[step.kind for step in schedule]}"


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
