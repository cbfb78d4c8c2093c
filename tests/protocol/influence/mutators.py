"""For each field of a block, the random changes that a proposer may make, or why there are none."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import pairwise
from random import Random
from typing import Any

from sim.protocol import evidence
from sim.protocol.types import Operation, ValidatorId
from tests.protocol.influence.chains import Plan, bitmap
from tests.protocol.influence.games import Game, offence

Mutator = Callable[[Plan, Game, Random], Plan]

FIXED = {
    "epoch": "`Ledger.check_content` accepts only the epoch that the parent's state gives.",
    "height": "`Ledger.check_content` accepts only the parent's height plus one.",
    "proposer": "`Voting` accepts only the view's leader.",
    "others": "`Limits` allows no further parent in a chained protocol.",
    "signature": "Neither the block's id nor the ledger's state covers it.",
    "id": "It is computed from the other fields.",
    "place": "It is computed from the other fields.",
}


def fail_a_turn(plan: Plan, game: Game, chance: Random) -> Plan:
    return plan._replace(failed_views=plan.failed_views ^ {_own_view(game, chance)})


def abandon_blocks(plan: Plan, game: Game, chance: Random) -> Plan:
    """Extend an older block than the last. The voting rule decides whether that is legal."""
    after_own_blocks = [
        block.view
        for parent, block in pairwise(game.baseline_outcome.chosen)
        if parent.proposer in game.roles.coalition and block.proposer in game.roles.coalition
    ]
    view = chance.choice([*after_own_blocks, _own_view(game, chance), _own_view(game, chance)])
    abandoned = dict(plan.abandoned)
    if abandoned.pop(view, None) is None:
        abandoned[view] = chance.choice((1, 1, 2))
    return plan._replace(abandoned=tuple(abandoned.items()))


def choose_signers(plan: Plan, game: Game, chance: Random) -> Plan:
    return _with(plan, _some_blocks(plan, chance), signers=_quorum_or_more(game, chance))


def choose_timeouts(plan: Plan, game: Game, chance: Random) -> Plan:
    signers = chance.choice((0, _quorum_or_more(game, chance)))
    return _with(plan, _some_blocks(plan, chance), tc_signers=signers)


def choose_payload(plan: Plan, game: Game, chance: Random) -> Plan:
    return _with(plan, _some_blocks(plan, chance), transactions=chance.randrange(1_000))


def choose_late_votes(plan: Plan, game: Game, chance: Random) -> Plan:
    """Credit any voters, for an ancestor that may be too old to count."""
    voters = bitmap(_some_of(game.voters, chance))
    depth = chance.randint(1, game.ledger.parameters.late_blocks + 2)
    return _with(plan, _some_blocks(plan, chance), late_voters=voters, late_depth=depth)


def move_own_stake(plan: Plan, game: Game, chance: Random) -> Plan:
    """For some of the coalition's identities, add a stake operation or replace their operations."""
    for who in _some_of(game.roles.coalition, chance):
        own = [op for each in plan.contents for op in each.operations if op.validator == who]
        if chance.random() < 0.75:
            plan = _without(plan, "operations", own)
            own = []
        # A further operation goes last, so that the nonces are in order.
        at = -1 if own else _one_block(plan, chance)
        plan = _adding(plan, at, "operations", _operation(game, who, len(own), chance))
    return plan


def include_or_censor_an_operation(plan: Plan, game: Game, chance: Random) -> Plan:
    return _toggled(plan, "operations", chance.choice(game.pending_operations), chance)


def include_or_censor_evidence(plan: Plan, game: Game, chance: Random) -> Plan:
    return _toggled(plan, "evidence", chance.choice(game.pending_evidence), chance)


def accuse_an_own_identity(plan: Plan, game: Game, chance: Random) -> Plan:
    who = chance.choice(game.roles.coalition)
    proof = offence(chance.choice(evidence.KINDS), who, game.epoch.epoch, chance.randint(3, 9))
    return _toggled(plan, "evidence", proof, chance)


MUTATORS: dict[str, tuple[Mutator, ...]] = {
    "view": (fail_a_turn,),
    "parent": (abandon_blocks,),
    "justify": (choose_signers,),
    "tc": (choose_timeouts,),
    "payload": (choose_payload,),
    "attendance": (choose_late_votes,),
    "operations": (move_own_stake, include_or_censor_an_operation),
    "evidence": (accuse_an_own_identity, include_or_censor_evidence),
}
ALL_FIELDS = "all together"
SEARCHES = {**MUTATORS, ALL_FIELDS: tuple(each for some in MUTATORS.values() for each in some)}


def _operation(game: Game, who: ValidatorId, nonce: int, chance: Random) -> Operation:
    """Return an operation that an identity's account allows at the start of the epoch."""
    least = game.ledger.parameters.stake.min_stake
    bonded = game.stake.bonded[who]
    free = game.stake.free[who]
    if not bonded:
        return Operation("register", who, chance.randint(least, free), nonce)
    if game.stake.jailed_until[who] and not nonce:
        return Operation("unjail", who, 0, nonce)
    if chance.random() < 0.4:
        return Operation("top_up", who, chance.randint(1, free), nonce)
    some = chance.randint(1, bonded - least)
    return Operation("unbond", who, chance.choice((some, some, bonded - least, bonded)), nonce)


def _own_view(game: Game, chance: Random) -> int:
    """Return a view that the coalition leads, or one that it may reach by longer epochs."""
    blocks = game.baseline_outcome.chosen
    own = [each.view for each in blocks if each.proposer in game.roles.coalition]
    return chance.choice([*own, blocks[-1].view + chance.randint(1, 3)])


def _quorum_or_more(game: Game, chance: Random) -> int:
    more = bitmap(_some_of(game.voters, chance)) if chance.random() < 0.25 else 0
    return game.some_quorum(chance) | more


def _some_of(validators: list[ValidatorId], chance: Random) -> list[ValidatorId]:
    return chance.sample(validators, chance.randint(1, len(validators)))


def _one_block(plan: Plan, chance: Random) -> int:
    """Return the index of a block. The last one is the likeliest, as it closes the epoch."""
    count = len(plan.contents)
    return chance.choice((count - 1, chance.randrange(count)))


def _some_blocks(plan: Plan, chance: Random) -> range:
    """Return the indexes of all blocks, of the last ones, or of a single one."""
    count = len(plan.contents)
    first = _one_block(plan, chance)
    return chance.choice((range(count), range(first, count), range(first, first + 1)))


def _with(plan: Plan, indexes: Iterable[int], **choices: Any) -> Plan:
    contents = list(plan.contents)
    for at in indexes:
        contents[at] = contents[at]._replace(**choices)
    return plan._replace(contents=tuple(contents))


def _adding(plan: Plan, at: int, field: str, item: object) -> Plan:
    return _with(plan, [at], **{field: (*getattr(plan.contents[at], field), item)})


def _without(plan: Plan, field: str, items: list[Any]) -> Plan:
    for at, content in enumerate(plan.contents):
        kept = tuple(each for each in getattr(content, field) if each not in items)
        plan = _with(plan, [at], **{field: kept})
    return plan


def _toggled(plan: Plan, field: str, item: object, chance: Random) -> Plan:
    """Take an item out of the plan, or put it into a block if the plan lacks it."""
    censored = _without(plan, field, [item])
    return censored if censored != plan else _adding(plan, _one_block(plan, chance), field, item)
