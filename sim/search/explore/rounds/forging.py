"""What all Byzantine validators that run no code have in common: their blocks, votes and turns."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from types import UnionType
from typing import Any

from sim.attacks.any_word import twin_of
from sim.protocol.types import QC, Block
from sim.protocol.words import Certificate, Word
from sim.search.explore.rounds.network import SmallNetwork
from sim.world.crypto.signing import MARK


@lru_cache(maxsize=4096)
def new_block(
    parents: tuple[Block, ...], view: int, height: int, by: int, version: int = 0
) -> Block:
    """Return an empty block, as the script's `new block` makes it after `version` equal ones."""
    if version:
        return twin_of(new_block(parents, view, height, by, version - 1))
    first, *others = parents
    on = QC(first.epoch, first.view, first.id, 0)
    above = 1 + max(each.height for each in parents)
    return Block(height, view, above, by, first.id, on, others=tuple(each.id for each in others))


def vote_with(certificate: Certificate, liar: int) -> Word:
    """Return the liar's vote for the value of a certificate, with the certificate attached."""
    phase, view, height, value, _, _ = certificate
    return phase(view, height, value, liar, (certificate,), MARK)


@lru_cache(maxsize=256)
def options_of(holds: Any) -> tuple[Any, ...]:
    """Return the members of a union, or else the type itself."""
    return holds.__args__ if type(holds) is UnionType else (holds,)


def is_phase(holds: Any) -> bool:
    """Return whether a type is that of a signed message."""
    return isinstance(holds, type) and issubclass(holds, Word)


@lru_cache(maxsize=256)
def quotes_messages(holds: Any) -> bool:
    """Return whether a value of a type can contain signed messages."""
    return is_phase(holds) or any(map(quotes_messages, getattr(holds, "__args__", ())))


def turns_of(network: SmallNetwork) -> Callable[[int, int], int]:
    """Return the leader's turn for each view and height, since a protocol need not declare it."""
    rules = network.rules
    counts: list[Callable[[int, int], int]] = [rules.turn, lambda view, height: view + height]

    def matches(turn: Callable[[int, int], int]) -> int:
        return sum(rules.leader(turn(*place)) == by for place, by in network.proposers.items())

    return max(counts, key=matches)
