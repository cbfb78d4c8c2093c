"""Long searches for attacks that are made of message rules."""

from pathlib import Path

import sim
from tests.search.worst import published
from tests.search.worst.test_slowdowns import LATE_BATCHES, by_rules


def check_narwhal_is_unharmed(out: Path) -> None:
    found = published.searched("narwhal", 1, out)
    assert not any(map(published.CONTROL.is_shown_by, found.slowdowns))


def check_late_batches_are_found(out: Path) -> None:
    # Thirty validators cost a tenth as much as 150, and still need a small copy and tuning.
    stake = {"kind": "listed", "amounts": [1_000_000] * 3 + [20_500_000] * 27}
    regions = sorted(set(sim.load_scenario(LATE_BATCHES).validators.regions()))
    fewer = {"validators.count": 30, "validators.placement": regions, "validators.stake": stake}
    scenario = sim.load_scenario(LATE_BATCHES, {**fewer, "agents.count": 50_000})
    found = by_rules(scenario, out, stake="0.54 %", rules=40)
    worst = found.slowdowns[0]
    assert published.does(worst, "delay", "batch")
    assert worst.rules[0]["to"]["distinct"]
    assert worst.blocks < 0.85 * worst.calm_blocks
    assert worst.slowdown > worst.crash_slowdown


CHECKS = {"late_batches": check_late_batches_are_found, "narwhal": check_narwhal_is_unharmed}
