"""Bounds on what a share of the stake gains from the absence and the failed turns of others."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import replace
from random import Random
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.protocol.leader_reputation import STALE_VIEWS
from sim.protocol.ledger import GenesisAccount, Ledger
from sim.protocol.pacemaker import leader
from sim.protocol.types import QC, Block, Operation, ValidatorId, digest
from sim.protocol.units import PPM
from tests.protocol.influence.chains import bitmap
from tests.protocol.influence.situations import DOWNTIME, Situation

STAKE = 1_000_000
ROUNDING = 1e-6


class History:
    """One chain under the rules of the repaired design, with short epochs and no cap on weights."""

    def __init__(self, stakes: Sequence[int], seed: int = 1, **stake_changes: Any) -> None:
        rules = Situation(stake_changes=tuple(stake_changes.items())).parameters()
        rules = replace(rules, epoch_blocks=5, weights=replace(rules.weights, cap_ppm=PPM))
        self.ledger = Ledger(rules, [GenesisAccount(stake) for stake in stakes], seed)
        self.last = self.ledger.genesis_block
        self.stakes = stakes

    def play_epoch(
        self,
        absent: Collection[ValidatorId] = (),
        operations: Sequence[Operation] = (),
        skipped_views: int = 0,
    ) -> None:
        """Add an epoch in which the jailed ask to return, and views fail before each block."""
        state = self.ledger.state(self.last.id)
        signers = bitmap(who for who in range(len(self.stakes)) if who not in absent)
        returns = [Operation("unjail", who, 0, nonce) for who, nonce in enumerate(state.nonces)]
        qc = QC(state.epoch, 0, self.last.id, 0)
        for _ in range(self.ledger.parameters.epoch_blocks):
            place = (state.epoch, qc.view + skipped_views + 1, self.last.height + 1, 0)
            self.last = Block(*place, self.last.id, qc, operations=(*operations, *returns))
            self.ledger.apply(self.last)
            qc = QC(state.epoch, self.last.view, self.last.id, signers)

    def weight(self, who: ValidatorId) -> float:
        table = self.ledger.state(self.last.id).weights
        return table.weights[who] / table.total

    def weight_for_stake(self) -> float:
        """Return the weight of validator 0, which is never absent, over its share of the stake."""
        return self.weight(0) * sum(self.stakes) / self.stakes[0]

    def turns(self, seeds: int) -> Counter[ValidatorId]:
        """Count the leaders of the next epoch's first views, under made-up seeds."""
        real = self.ledger.next_epoch(self.last).parameters
        counts: Counter[ValidatorId] = Counter()
        for seed in range(seeds):
            epoch = replace(real, beacon=digest(seed), memo={})
            for view in range(1, STALE_VIEWS + 1):
                scheduled = leader(epoch, view, "weighted")
                counts[self.ledger.elected(scheduled, view, epoch, self.last.id)] += 1
        return counts


def with_downtime(stakes: Sequence[int], **stake_changes: Any) -> History:
    return History(stakes, **dict(DOWNTIME), **stake_changes)


# Absence


@pytest.mark.integration
@settings(max_examples=60)
@given(
    stakes=st.lists(st.integers(STAKE // 4, 4 * STAKE), min_size=10, max_size=10),
    max_downtime_loss_ppm=st.integers(0, PPM // 2),
    absences=st.lists(st.sets(st.integers(1, 9), min_size=1), min_size=1, max_size=8),
)
def test_jail_raises_no_weight_beyond_the_bound(
    stakes: list[int], max_downtime_loss_ppm: int, absences: list[set[int]]
) -> None:
    history = with_downtime(stakes, max_downtime_loss_ppm=max_downtime_loss_ppm)
    for absent in absences:
        history.play_epoch(absent)
        assert history.weight_for_stake() <= PPM / (PPM - max_downtime_loss_ppm) + ROUNDING


@pytest.mark.parametrize(("max_downtime_loss_ppm", "jailed"), [(0, 0), (200_000, 2), (None, 3)])
def test_the_bound_on_jail_is_reached(max_downtime_loss_ppm: int | None, jailed: int) -> None:
    history = with_downtime(
        [STAKE] * 10, max_downtime_loss_ppm=max_downtime_loss_ppm, downtime_ppm=0
    )
    history.play_epoch(absent={1, 2, 3})
    assert history.weight(0) == pytest.approx(1 / (10 - jailed))


def test_fines_for_absence_raise_no_weight_beyond_the_bound() -> None:
    history = with_downtime([3 * STAKE, *[STAKE] * 7], max_downtime_loss_ppm=10_000)
    for _ in range(41):
        history.play_epoch(absent={1, 2, 3})
    assert history.weight_for_stake() == pytest.approx(1 / 0.99)


def test_members_that_fall_below_the_minimum_raise_no_weight_beyond_the_bound() -> None:
    history = with_downtime([STAKE] * 10, max_downtime_loss_ppm=150_000, min_stake=STAKE)
    for _ in range(9):
        history.play_epoch(absent={1, 2, 3})
    assert history.weight_for_stake() <= 1 / 0.85 + ROUNDING


# Substitutes


def assert_bounded_turns(history: History) -> None:
    """Nobody's share of the turns is over 1.5 times its weight, within four standard errors."""
    turns = history.turns(seeds=150)
    for who, count in turns.items():
        most = 1.5 * history.weight(who) * turns.total()
        assert count <= most + 4 * most**0.5


@pytest.mark.parametrize("seed", range(5))
def test_the_turns_of_a_substitute_are_bounded(seed: int) -> None:
    chance = Random(seed)
    stakes = [chance.randint(STAKE // 4, 4 * STAKE) for _ in range(12)]
    history = History(stakes, seed)
    history.play_epoch(skipped_views=STALE_VIEWS)
    assert_bounded_turns(history)
    leading = sum(history.weight(who) for who in history.turns(seeds=150))
    assert 2 / 3 <= leading < 0.8


def test_the_turns_of_a_substitute_are_bounded_after_others_have_left() -> None:
    history = History([STAKE] * 10)
    history.play_epoch(skipped_views=STALE_VIEWS)
    leaving = sorted(history.turns(seeds=20))[:3]
    history.play_epoch(operations=[Operation("unbond", who, STAKE, 0) for who in leaving])
    assert_bounded_turns(history)
