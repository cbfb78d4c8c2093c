"""Measure what a plan gives the coalition beyond what its stake pays for."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from sim.protocol.types import Block, ValidatorId, digest
from tests.protocol.influence.games import Game, Outcome

_DIGITS = 6
"""Shares are rounded to so many digits, since weights are rounded too."""
LATER_EPOCHS = 2


class Gains(NamedTuple):
    """Gains that the coalition can foresee. They are exact, so any above 0 is influence."""

    blocks: int = 0
    """Blocks that it proposes in the chosen epoch and the next, beyond those of the baseline."""
    weight: float = 0.0
    """Its share of the weight, beyond its share of the stake that deserves a seat."""
    seats: float = 0.0
    """Its share of the seats, beyond its share of those that the largest stakes deserve."""


def foreseen_gains(game: Game, outcome: Outcome, *, strict: bool) -> Gains:
    """Return a plan's gains. Unless `strict`, leave out the known gain of today's rules."""
    blocks = _own_blocks(game, outcome) - _own_blocks(game, game.baseline_outcome)
    if not strict:
        blocks -= _turns_of_the_outbid(game, outcome)
    weight = []
    seats = []
    for root in (outcome.chosen[-1], outcome.following[-1]):
        held = game.ledger.state(root.id).weights.weights
        paid = paid_stakes(game, outcome, root)
        weight.append(own_share(game, held) - own_share(game, paid))
        seats.append(own_share(game, _seats(held)) - own_share(game, _seats(paid)))
    return Gains(blocks, round(max(weight), _DIGITS), round(max(seats), _DIGITS))


def later_turns(game: Game, outcome: Outcome, seeds: int) -> tuple[float, float]:
    """Return the coalition's share of the turns after the next epoch, and the share it pays for.

    Nobody knows the seeds of those epochs yet, so the first share is a mean over made-up seeds.
    """
    player = game.player
    views = range(1, game.ledger.parameters.epoch_blocks + 1)
    root = outcome.following[-1]
    leaders = []
    paid = []
    for _ in range(LATER_EPOCHS):
        real = player.epoch_after(root)
        for seed in range(seeds):
            epoch = replace(real, beacon=digest("unknown", real.epoch, seed), memo={})
            leaders += [player.leader(epoch, view, root.id) for view in views]
        paid.append(_paid_turns(game, paid_stakes(game, outcome, root)))
        root = player.play_calmly(root)[-1]
    own = sum(who in game.roles.coalition for who in leaders)
    return own / len(leaders), sum(paid) / len(paid)


def sampling_error(game: Game, seeds: int) -> float:
    """Return four times the largest standard error that `later_turns` can have."""
    draws = LATER_EPOCHS * seeds * game.ledger.parameters.epoch_blocks
    return 4 * 0.5 / draws**0.5


def paid_stakes(game: Game, outcome: Outcome, root: Block) -> list[int]:
    """Return the stakes that deserve a seat after `root`, and 0 for the other validators.

    Only its owner's operations and a proven offence may take a stake out of the vote. A member that
    is in jail for downtime thus still deserves its seat.
    """
    roles = game.roles
    rules = game.ledger.parameters
    books = game.ledger.state(root.id).books.stake
    convicted = {each.offender for block in outcome.chosen for each in block.evidence}
    convicted |= {roles.honest_jailed, roles.own_jailed}
    stakes = list(books.bonded)
    for who, account in enumerate(roles.accounts):
        if who in convicted and books.jailed_until[who]:
            stakes[who] = 0
        elif who not in convicted:
            leaving = sum(each.amount for each in books.unbonding if each.validator == who)
            stakes[who] = account.stake + account.free - books.free[who] - leaving
    largest = sorted(range(len(stakes)), key=lambda who: -stakes[who])[: rules.max_seats]
    least = rules.stake.min_stake
    return [stake if who in largest and stake >= least else 0 for who, stake in enumerate(stakes)]


def own_share(game: Game, amounts: Sequence[int]) -> float:
    return _share(game.roles.coalition, amounts)


def _share(group: list[ValidatorId], amounts: Sequence[int]) -> float:
    return sum(amounts[who] for who in group) / sum(amounts)


def _seats(amounts: Sequence[int]) -> list[int]:
    return [min(1, amount) for amount in amounts]


def _paid_turns(game: Game, stakes: list[int]) -> float:
    """Stake pays for turns, or a seat if members take turns. The dead's turns go by stake."""
    dead = game.roles.dead
    claims = stakes if game.ledger.parameters.leader == "weighted" else _seats(stakes)
    of_the_living = own_share(game, stakes) / (1 - _share(dead, stakes))
    return own_share(game, claims) + _share(dead, claims) * of_the_living


def _own_blocks(game: Game, outcome: Outcome) -> int:
    blocks = (*outcome.chosen, *outcome.following)
    return sum(block.proposer in game.roles.coalition for block in blocks)


def _turns_of_the_outbid(game: Game, outcome: Outcome) -> int:
    """Count the baseline's honest blocks whose proposers have lost their seats to larger stakes."""
    state = game.ledger.state(outcome.chosen[-1].id)
    stake = state.books.stake
    least = game.ledger.parameters.stake.min_stake
    outbid = [
        who
        for who in game.roles.honest_members
        if stake.bonded[who] >= least
        and not stake.jailed_until[who]
        and not state.weights.weights[who]
    ]
    return sum(block.proposer in outbid for block in game.baseline_outcome.following)
