"""No field of a block gives its proposer more leaders, weight or seats than its stake pays for.

`influence/README.md` explains the search.
"""

from __future__ import annotations

from dataclasses import fields, replace
from random import Random

import pytest

from sim.live.codec import OPERATIONS
from sim.protocol import evidence
from sim.protocol.ledger import Ledger, LedgerState, NextEpoch
from sim.protocol.types import Block, Operation
from tests.protocol.influence.chains import IllegalPlanError, Plan
from tests.protocol.influence.gains import Gains, foreseen_gains, later_turns, sampling_error
from tests.protocol.influence.games import Game, Outcome
from tests.protocol.influence.mutators import FIXED, MUTATORS, SEARCHES
from tests.protocol.influence.plants import PLANTS
from tests.protocol.influence.search import Effort, search
from tests.protocol.influence.situations import FREE_STAKE, SITUATIONS, Situation
from tests.tiers import slow_after

EFFORT = Effort(steps=25, later_seeds=40)


def test_every_field_of_a_block_is_searched_or_fixed() -> None:
    assert sorted([*MUTATORS, *FIXED]) == sorted(each.name for each in fields(Block))


@pytest.mark.integration
@pytest.mark.parametrize(("seed", "name"), slow_after(1, list(enumerate(SITUATIONS, 1))))
def test_no_field_gives_influence(seed: int, name: str) -> None:
    game = Game(SITUATIONS[name], seed)
    for field in SEARCHES:
        found = search(game, field, EFFORT)
        assert found.legal_plans, f"the search of {field} has tried nothing"
        assert not found.influence(), f"{field}: {found}"


@pytest.mark.integration
@pytest.mark.parametrize("name", PLANTS)
@pytest.mark.interpreted
def test_a_planted_bug_is_found(name: str) -> None:
    """The sound rules are searched as hard: in one game for each situation."""
    situation, field, raises = PLANTS[name]
    games = (Game(situation, seed) for seed in range(1, len(SITUATIONS) + 1))
    assert any(raises in search(game, field, EFFORT).influence() for game in games)


# The known gain. If the rules are mended, `foreseen_gains` must no longer leave it out.


def test_the_turns_of_outbid_members_go_to_substitutes() -> None:
    def has_gained(game: Game) -> bool:
        newcomers = [who for who, bonded in enumerate(game.stake.bonded) if not bonded]
        bids = [Operation("register", who, FREE_STAKE, 0) for who in newcomers]
        outcome = after_operations(game, bids)
        assert foreseen_gains(game, outcome, strict=False).blocks <= 0
        return foreseen_gains(game, outcome, strict=True).blocks > 0

    assert any(has_gained(Game(SITUATIONS["full seats"], seed)) for seed in range(1, 100))


def after_operations(game: Game, operations: list[Operation]) -> Outcome:
    """Play the baseline, with some operations in the epoch's last block."""
    *first, last = game.baseline.contents
    return game.outcome(Plan((*first, last._replace(operations=tuple(operations)))))


# The search itself


def test_every_kind_of_operation_and_offence_is_tried_and_takes_effect() -> None:
    game = Game(Situation(), 1)
    chance = Random(1)
    operations = set()
    offences = set()
    for mutate in (*MUTATORS["operations"], *MUTATORS["evidence"]) * 20:
        for content in mutate(game.baseline, game, chance).contents:
            for each in content.operations:
                assert game.ledger.check_operation(game.root.id, each) is None
                operations.add((each.kind, each.validator in game.roles.coalition))
            for proof in content.evidence:
                assert game.ledger.check_accusation(game.root.id, proof) is None
                offences.add(proof.kind)
    assert operations == {(kind, is_own) for kind in OPERATIONS for is_own in (False, True)}
    assert offences == set(evidence.KINDS)


def test_a_plan_with_an_invalid_block_is_refused() -> None:
    game = Game(Situation(), 1)
    too_few = tuple(each._replace(signers=1 << game.voters[0]) for each in game.baseline.contents)
    with pytest.raises(IllegalPlanError, match="below_quorum"):
        game.outcome(Plan(too_few))
    block = game.baseline_outcome.chosen[1]
    assert game.ledger.check_content(replace(block, epoch=block.epoch + 1)) == "wrong_epoch"
    assert game.ledger.check_content(replace(block, height=block.height + 1)) == "wrong_height"


def after_moving(game: Game, kind: str, amount: int) -> Outcome:
    members = game.roles.own_members
    return after_operations(game, [Operation(kind, who, amount, 0) for who in members])


@pytest.mark.parametrize(("kind", "amount"), [("top_up", FREE_STAKE), ("unbond", 500_000)])
def test_turns_that_follow_the_stake_an_epoch_later_are_no_gain(kind: str, amount: int) -> None:
    game = Game(Situation(), 1)
    outcome = after_moving(game, kind, amount)
    before, _ = later_turns(game, game.baseline_outcome, EFFORT.later_seeds)
    led, paid = later_turns(game, outcome, EFFORT.later_seeds)
    assert foreseen_gains(game, outcome, strict=True) == Gains()
    assert abs(led - paid) < sampling_error(game, EFFORT.later_seeds) < abs(led - before)


class DrawByFirstWeights(Ledger):
    def _epoch_of(self, state: LedgerState) -> NextEpoch:
        parameters, change = super()._epoch_of(state)
        first = self.state(self.genesis_block.id).weights
        return NextEpoch(replace(parameters, draw_weights=first), change)


@pytest.mark.interpreted
def test_turns_that_outlast_their_stake_are_a_gain() -> None:
    game = Game(Situation(ledger_type=DrawByFirstWeights), 1)
    led, paid = later_turns(game, after_moving(game, "unbond", 500_000), EFFORT.later_seeds)
    assert led - paid > sampling_error(game, EFFORT.later_seeds)
