"""Everything that has been signed on one walk, and the part of it that the liar knows.

The liar is the Byzantine validator. It hears each broadcast and each message to itself at once.
"""

from __future__ import annotations

from typing import Any, NamedTuple, TypeAlias

from sim.protocol.hosting.replica import Replica
from sim.protocol.types import Block, BlockId
from sim.protocol.words import NIL, YES, BlockWord, Certificate, Phase, Word, parts
from sim.search.explore.clockless.states import Move, Posted
from sim.world.crypto.signing import MARK

Place: TypeAlias = tuple[Phase, int, int]
"""A phase, a view and a height."""


class SignedStatement(NamedTuple):
    """What several validators may sign alike, as in the first fields of a certificate."""

    phase: Phase
    view: int
    height: int
    value: bytes


class Signed:
    """The messages and blocks of one walk. `replica` is any validator, and only gives quorums."""

    def __init__(self, replica: Replica, liar: int | None) -> None:
        self._replica = replica
        self.liar = liar
        self.size = replica.electorate.size
        self.genesis = genesis = replica.electorate.genesis
        self.mail: dict[Place, dict[int, Posted]] = {}
        """The honest messages, by their signers."""
        self.places: dict[int, list[Place]] = {}
        """The keys of `mail`, by view."""
        self.samples: dict[Phase, Word] = {}
        """The latest honest message of each phase."""
        self.blocks = {genesis.id: genesis}
        self.lines: dict[BlockId, tuple[BlockId, ...]] = {genesis.id: ()}
        """The chain of first parents from height 1 to each block."""
        self.backers: dict[SignedStatement, list[int]] = {}
        """The honest signers of each statement."""
        self.certified: dict[SignedStatement, None] = {}
        """The statements whose signers are a quorum together with the liar."""
        self.heard: dict[Place, dict[int, Word]] = {}
        """The honest messages that the liar knows, without their proofs."""
        self.certificates: dict[SignedStatement, Certificate] = {}
        """The certificates that the liar has received or can assemble."""
        self.known_blocks = {genesis.id: genesis}
        """The blocks that the liar has received or made up."""
        self.values: list[Any] = []
        """The values with fields that the liar has heard, and that a script can express."""
        self.proposals: dict[int, list[Move]] = {}
        """The moves with which the liar has proposed blocks, by view."""

    def note(self, move: Move, posted: list[Posted]) -> None:
        """Record a move, and the messages with which a validator has answered it."""
        for block in move.blocks:
            self._add_block(block)
            self.known_blocks[block.id] = block
        if move.blocks and move not in (made := self.proposals.setdefault(block.view, [])):
            made.append(move)
        for each in posted:
            self._post(each)
            if self.liar is not None and each.to in (None, self.liar):
                self._hear(each.word)

    def is_quorum(self, place: tuple[Any, ...], signers: list[int]) -> bool:
        """Return whether some validators and the liar are a quorum in a phase, view and height."""
        liars = [] if self.liar is None else [self.liar]
        weight = self._replica.electorate.weight([*signers, *liars])
        return weight >= self._replica.heard.quorum(place[0], place[2])

    def conflict(self, line: tuple[BlockId, ...], block: bytes) -> bool:
        """Return whether a value names a block that neither lies on a chain nor extends it."""
        other = self.lines.get(block)
        return other is not None and other[: len(line)] != line[: len(other)]

    def _add_block(self, block: Block) -> None:
        if block.id not in self.blocks:
            self.blocks[block.id] = block
            self.lines[block.id] = (*self.lines.get(block.parent, ()), block.id)

    def _post(self, posted: Posted) -> None:
        word = posted.word
        place = type(word), word.view, word.height
        self.samples[type(word)] = word
        if place not in self.mail:
            self.mail[place] = {}
            self.places.setdefault(word.view, []).append(place)
        if word.by not in self.mail[place] or posted.to is None:
            self.mail[place][word.by] = posted
        if isinstance(word, BlockWord):
            self._add_block(word.value)
        if (vote := _vote_in(word)) is not None:
            statement = SignedStatement(type(vote), vote.view, vote.height, vote.value)
            signers = self.backers.setdefault(statement, [])
            signers += [] if word.by in signers else [word.by]
            if statement not in self.certified and self.is_quorum(statement, signers):
                self.certified[statement] = None

    def _hear(self, message: Word) -> None:
        is_plain = type(message.value) is bytes and not message.proof
        for part in [message] if is_plain else parts(message):
            if type(part) is Certificate and part.signers:
                self.certificates.setdefault(SignedStatement(*part[:4]), part)
            elif type(part) is Block:
                self.known_blocks[part.id] = part
            elif isinstance(part, Word) and part.by != self.liar:
                self._keep(part)
                if isinstance(part, BlockWord) and (vote := _vote_in(part)) is not None:
                    self._keep(vote)
        if message.holds not in (bytes, Block) and all(map(self.can_name, parts(message.value))):
            self.values.append(message.value)

    def can_name(self, part: Any) -> bool:
        """Return whether a script has a name for a part of a value."""
        if type(part) is bytes:
            return part in (NIL, YES) or part in self.known_blocks
        return part >= 0 if type(part) is int else part is None or isinstance(part, tuple | Block)

    def _keep(self, word: Word) -> None:
        """Add a message to those that the liar knows, with any certificate that it allows."""
        place = type(word), word.view, word.height
        words = self.heard.setdefault(place, {})
        if word.by in words:
            return
        words[word.by] = word._replace(proof=()) if word.proof else word
        if word.holds is bytes and self.liar is not None and self.can_name(word.value):
            signers = [by for by, each in words.items() if each.value == word.value]
            if self.is_quorum(place, signers):
                bitmap = sum(1 << by for by in (*signers, self.liar))
                made = Certificate(*place, word.value, bitmap, (MARK,) * bitmap.bit_count())
                self.certificates[SignedStatement(*place, word.value)] = made


def _vote_in(word: Word) -> Word | None:
    """Return the message itself if its value is bytes, or the vote that a proposal counts as."""
    if isinstance(word, BlockWord) and word.counts_as is not None:
        return word.counts_as(word.view, word.height, word.value.id, word.by, (), MARK)
    return word if type(word.value) is bytes else None
