"""A quorum q is safe against Byzantine weight below 2q - 1, and live with up to 1 - q silent.

Two attacks reach these limits exactly. Twins run a copy of each Byzantine validator on both sides
of a partition, and silent validators withhold their votes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

import sim
from sim.engine.probe import Probe
from sim.protocol.adaptive_quorum import quorum_weight
from sim.record.tables.recorder import NullRecorder
from tests.tiers import slow_after

QUORUM_PERCENT = (67, 75, 82)
NETWORK: dict[str, Any] = {
    # This allows 120 lost views. A side with a quorum commits after three of its own leaders in a
    # row. With two thirds of the leaders, it fails to do so with a probability below 1e-9.
    "duration": "30 s",
    # Only the quorum is to decide the outcome, so no congestion window may outlast the timer.
    "network": {"bandwidth": "1 Gbit/s", "connections": None},
    "consensus": {
        "timer_base": "200 ms",
        "timer_backoff": 1,
        "min_block_interval": "50 ms",
        "epoch_blocks": 1_000_000,
    },
}


def votes_needed(validators: int, level: int) -> int:
    return -(-validators * QUORUM_PERCENT[level] // 100)


def fewest_attackers(attack: str, validators: int, level: int) -> int:
    """Return how many equal validators fork the chain as twins, or halt it by their silence."""
    votes = votes_needed(validators, level)
    return 2 * votes - validators if attack == "twins" else validators - votes + 1


def has_forked(probe: Probe) -> bool:
    monitors = probe.world.monitors.active
    return any(each.violation is not None for each in monitors if each.name == "agreement")


def has_committed(probe: Probe) -> bool:
    return probe.world.chain_rows.blocks_committed > 0


def succeeds(attack: str, validators: int, level: int, attackers: int) -> bool:
    """Simulate the attack, and return whether it forked or halted the chain."""
    changes = {
        "validators": {"count": validators, "placement": ["aws:us-gov-west-1"]},
        "quorum": {"initial_level": level},
    }
    scenario = sim.load_scenario(NETWORK | changes).with_attack(attack, nodes={"random": attackers})
    probe = Probe(scenario, rows=NullRecorder())
    is_decided: Callable[[Probe], bool] = has_forked if attack == "twins" else has_committed
    probe.run(lambda _: is_decided(probe), every_ns=500_000_000)
    return has_forked(probe) if attack == "twins" else not has_committed(probe)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("attack", "level", "fewest"),
    slow_after(
        1,
        [
            *(("silent", level, fewest) for level, fewest in enumerate((3, 2, 2))),
            *(("twins", level, fewest) for level, fewest in enumerate((3, 5, 5))),
        ],
    ),
)
def test_an_attack_succeeds_from_its_limit_on(attack: str, level: int, fewest: int) -> None:
    assert fewest_attackers(attack, 7, level) == fewest
    assert not succeeds(attack, 7, level, fewest - 1)
    assert succeeds(attack, 7, level, fewest)


@pytest.mark.parametrize(("level", "votes"), [(0, 101), (1, 113), (2, 123)])
def test_the_votes_that_150_equal_validators_need(level: int, votes: int) -> None:
    unit = 10**9 // 150
    assert -(-quorum_weight(150 * unit, level) // unit) == votes_needed(150, level) == votes
