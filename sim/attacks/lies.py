"""The Byzantine actions ("lies") that `explore` injects, for every protocol.

All of them are stateless:

- `two_faced`: the victim receives a conflicting copy of each block, and votes that echo its own.
- `withhold`: the victim receives nothing.
- `stale`: a proposed block skips its parent and extends its grandparent.
- `rewrite`: a proposed block extends the first block.
- `forge`: messages rest on certificates that only the attacker has signed.
- `invent`: each vote comes with a chain of blocks that have such certificates.
- `flood`: each block comes with hundreds of conflicting copies.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from sim.attacks.any_word import twin_of
from sim.protocol.messages import BlocksResponse, Message, Proposal, VoteMessage
from sim.protocol.types import QC, Block, Operation, digest
from sim.protocol.words import Ballot, BlockWord, Certificate, phases_of
from sim.world.crypto.signing import MARK

AGAINST_ONE = ("two_faced", "withhold")
AGAINST_ALL = ("stale", "rewrite", "forge")
AT_RANDOM = ("invent", "flood")
"""Actions against the main protocol that only random schedules use, as they send many blocks."""
_TWINS = 520


def apply_lie(lie: str, validator: Any, message: Message) -> list[Message]:
    """Return what a victim receives in place of `message` under the Byzantine action `lie`."""
    if lie == "withhold":
        return []
    if lie == "invent" and isinstance(message, VoteMessage):
        return [_forge_chain(validator, message.vote.view), message]
    if lie == "flood" and isinstance(message, Proposal):
        return [*(_rival_proposal(message.block, number) for number in range(_TWINS)), message]
    if lie in AT_RANDOM:
        return [message]
    if isinstance(message, Proposal):
        return [_falsify_proposal(lie, validator, message)]
    if isinstance(message, BlockWord):
        return [_falsify_rules_proposal(lie, validator, message)]
    if lie == "two_faced" and isinstance(message, VoteMessage):
        return [VoteMessage(message.vote._replace(block=digest("other"))), message]
    if lie == "two_faced" and isinstance(message, Ballot):
        return []
    if lie == "forge" and isinstance(message, Ballot):
        alone = Certificate(type(message), *message[:3], 1 << validator.me, (MARK,))
        return [message._replace(proof=(alone,))]
    return [message]


def echo(me: int, heard: Message) -> list[Message]:
    """Return a victim's vote under the attacker's name, to tell the victim that it agrees."""
    return [heard._replace(by=me, proof=(), signature=b"")] if isinstance(heard, Ballot) else []


def of_twin(me: int, message: Message) -> Message:
    """Return a message of a validator's second copy, whose new blocks differ from the first's."""
    if isinstance(message, Proposal) and message.block.proposer == me:
        return _rival_proposal(message.block, 0)
    if isinstance(message, BlockWord) and message.value.view == message.view:
        return message._replace(value=twin_of(message.value))
    return message


def _rival_proposal(block: Block, number: int) -> Proposal:
    idle = Operation("unjail", block.proposer, 0, (1 << 32) + number, MARK)
    return Proposal(replace(block, operations=(idle,)))


def _forge_chain(validator: Any, view: int) -> BlocksResponse:
    """Forge three blocks at the start of the epoch, which would commit the first if accepted."""
    epoch = validator.chain.epoch
    blocks = []
    on = QC(epoch.epoch, 0, epoch.root, 0)
    for step in (1, 2, 3):
        block = Block(
            epoch.epoch, view + step, epoch.root_height + step, validator.me, on.block, on
        )
        on = QC(epoch.epoch, block.view, block.id, 1 << validator.me, (MARK,))
        blocks.append(block)
    return BlocksResponse(tuple(blocks))


def _falsify_proposal(lie: str, validator: Any, proposal: Proposal) -> Proposal:
    """Return a main-protocol proposal that equivocates, forges its QC or has an old parent."""
    block = proposal.block
    epoch = validator.chain.epoch
    if lie == "two_faced":
        return _rival_proposal(block, 0)
    on = QC(epoch.epoch, 0, epoch.root, 0)
    height = epoch.root_height + 1
    if lie == "forge" and block.view > 1:
        on = QC(epoch.epoch, block.view - 1, epoch.root, 1 << validator.me, (MARK,))
    elif lie == "stale" and block.height > height:
        on = validator.chain.tree.get(block.parent).justify
        height = block.height - 1
    return Proposal(replace(block, parent=on.block, height=height, justify=on, attendance=()))


def _falsify_rules_proposal(lie: str, validator: Any, message: BlockWord) -> BlockWord:
    """Return a `Rules` proposal that equivocates or has an old parent; `forge` keeps it."""
    block = message.value
    rules = validator.rules
    if lie == "two_faced":
        return message._replace(value=twin_of(block))
    on = rules.parent(rules.parent(block)) if lie == "stale" else validator.electorate.genesis
    if lie == "forge" or on.id == block.parent:
        return message
    justify = QC(on.epoch, on.view, on.id, 0)
    fork = replace(block, parent=on.id, height=on.height + 1, justify=justify, others=())
    proof = (rules.certificate(phase, on) for phase in phases_of(type(rules)) if on.height)
    return message._replace(value=fork, proof=tuple(filter(None, proof)))
