"""Everything that has been signed in one schedule, whether or not anybody has received it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

from sim.protocol.types import Block, BlockId
from sim.protocol.words import BlockWord, Certificate, Phase, Word, parts
from sim.search.explore.rounds.script_rules import message_name
from sim.world.crypto.signing import MARK


class Statement(NamedTuple):
    """What several validators may sign alike. Their messages share one fate in the network."""

    phase: Phase
    view: int
    height: int
    subject: bytes | None
    """The value if it is bytes, or else the latest block that the message mentions, if any."""


class SignedSoFar:
    """The blocks and the signed messages of a schedule, and the certificates that they allow.

    `replica` takes no part in the schedule. The `liars` count as signers of every
    certificate, because they can add their signatures at any time.
    """

    def __init__(self, replica: Any, liars: tuple[int, ...]) -> None:
        self._replica = replica
        self.liars = liars
        voters = replica.electorate
        self.spare: int = max(1, voters.size * (voters.total - voters.quorum) // voters.total)
        """About how many validators a quorum can do without."""
        self.genesis: Block = replica.electorate.genesis
        self.blocks = {self.genesis.id: self.genesis}
        self.proposals: dict[BlockId, Word] = {}
        """The first proposal of each block."""
        self.names = {self.genesis.id: "genesis"}
        """The name by which scripts know each block."""
        self.messages: dict[Statement, dict[int, Word]] = {}
        self.certificates: dict[Statement, Certificate] = {}
        self._lineages = {self.genesis.id: frozenset([self.genesis.id])}
        self._changed: dict[Statement, None] = {}

    def add(self, message: Word) -> Statement:
        """Note a signed message, and return its statement."""
        if isinstance(message, BlockWord):
            self._add_block(message)
        statement = Statement(type(message), message.view, message.height, self.subject(message))
        signers = self.messages.setdefault(statement, {})
        if message.by not in signers:
            signers[message.by] = message
            self._changed[statement] = None
        return statement

    def _add_block(self, message: BlockWord) -> None:
        block: Block = message.value
        if block.id not in self.blocks:
            self.blocks[block.id] = block
            self.proposals[block.id] = message
            self.names[block.id] = message_name(message, "block")
            above = (self._lineages.get(each, ()) for each in block.parents)
            self._lineages[block.id] = frozenset([block.id]).union(*above)
        if message.counts_as is not None:
            self.add(
                message.counts_as(message.view, message.height, block.id, message.by, (), MARK)
            )

    def subject(self, message: Word) -> bytes | None:
        """Return the subject of the statement that a message makes."""
        if type(message.value) is Block:
            return message.value.id
        if message.value in self.blocks or (type(message.value) is bytes and not message.proof):
            return bytes(message.value)
        ids = (each.value if type(each) is Certificate else each for each in parts(message))
        mentioned = [
            self.blocks[each] for each in ids if type(each) is bytes and each in self.blocks
        ]
        if mentioned:
            latest: Block = max(mentioned, key=lambda block: (block.height, block.view))
            return latest.id
        return bytes(message.value) if type(message.value) is bytes else None

    def changes(self) -> list[Statement]:
        """Return the statements with new signers since the last call, and certify them."""
        changed = list(self._changed)
        self._changed.clear()
        for statement in changed:
            messages = self.messages[statement].values()
            signers = {*self.liars, *(w.by for w in messages if w.value == statement.subject)}
            if statement.phase.holds is bytes and self.is_quorum(statement, signers):
                bitmap = sum(1 << by for by in sorted(signers))
                fields = (*statement, bitmap, (MARK,) * len(signers))
                self.certificates[statement] = Certificate._make(fields)
        return changed

    def weight(self, statement: Statement) -> int:
        """Return the weight of a statement's signers and the liars."""
        return int(self._replica.electorate.weight([*self.messages[statement], *self.liars]))

    def is_quorum(self, statement: Statement, signers: Iterable[int]) -> bool:
        """Return whether some validators and the liars are a quorum for a statement."""
        weight = self._replica.electorate.weight([*signers, *self.liars])
        return bool(weight >= self._replica.heard.quorum(statement.phase, statement.height))

    def extends(self, block: bytes | None, ancestor: BlockId | None) -> bool:
        """Return whether a value names the given block or one of its descendants."""
        return block in self._lineages and ancestor in self._lineages[block]

    def conflict(self, block: bytes | None, other: bytes | None) -> bool:
        """Return whether two values name blocks of which neither descends from the other."""
        are_blocks = block in self.blocks and other in self.blocks
        return are_blocks and not (self.extends(block, other) or self.extends(other, block))

    def chain_of(self, block: BlockId) -> list[Block]:
        """Return a block and its ancestors without the genesis block, parents first."""
        return [each for each in self.blocks.values() if self.extends(block, each.id)][1:]
