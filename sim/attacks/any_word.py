"""The message fuzzer of the `any_message` attack, for protocols written as `Rules`.

It builds signed messages (`Word`) from the value type that each phase declares and from what the
attacker has received. It is limited only by the attackers' keys and works for any protocol.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import islice
from types import UnionType
from typing import Any, get_args, get_origin

from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import BlocksRequest, BlocksResponse
from sim.protocol.state_sync.messages import (
    LEDGER,
    Checkpoint,
    Chunk,
    ChunkRequest,
    SnapshotOffer,
    SnapshotRequest,
)
from sim.protocol.types import QC, Block, digest
from sim.protocol.words import (
    DEEPEST,
    NIL,
    YES,
    Again,
    Certificate,
    Missing,
    Phase,
    Word,
    phases_of,
)

_RECENT = 8
_FAR = (-1, 0, 1_000, 1 << 53, 1 << 70)


def twin_of(block: Block, salt: int = 1) -> Block:
    """Return a conflicting copy of a block: another id, but the same to the protocol's rules."""
    return replace(block, justify=block.justify._replace(epoch=block.justify.epoch + salt))


class WordForger:
    """Builds the messages of one attacker.

    `below(n)` draws a random integer below n. `sign(who, message)` signs a message with the key
    of `who`, one of the colluding validators in `members`.
    """

    def __init__(
        self,
        replica: Replica,
        members: Sequence[int],
        below: Callable[[int], int],
        sign: Callable[[int, Any], Any],
    ) -> None:
        self._replica = replica
        self._members = members
        self.below = below
        self._sign = sign
        self._phases = phases_of(type(replica.rules))

    def _pick(self, options: Sequence[Any]) -> Any:
        return options[self.below(len(options))]

    def message(self) -> Any:
        """Return at random a new or replayed signed message, a certificate, a request or blocks."""
        replica = self._replica
        match self.below(13):
            case 0:
                return Again((self._certificate(), *self._messages(self._slot())))
            case 1:
                return replica.heard.missing()._replace(view=0, height=0, of_others=True)
            case 2:
                return BlocksRequest(self._recent_block().id, self._pick(_FAR), 0)
            case 3:
                return self.changed(BlocksResponse((self._recent_block(),)))
            case 4:
                return self.changed(self._pick(self._messages(self._slot())))
            case 5:
                return self._state_sync_message()
        return self._forge_word(self._slot(), replica.me)

    def _state_sync_message(self) -> Any:
        """Return a request for a snapshot or a chunk, or an invented answer to one."""
        block = self._recent_block()
        height = self._number_near(block.height + self._pick((0, 100)))
        request = ChunkRequest(self.below(LEDGER + 2), height, self._number_near(0))
        checkpoint = Checkpoint(0, height, block.id, (digest(height),) * self._pick((0, 1, 2_000)))
        return self._pick(
            (
                SnapshotRequest(self._number_near(0), self._number_near(0)),
                SnapshotOffer(height, self._number_near(0), (), (checkpoint,) * self._pick((1, 4))),
                request,
                Chunk(request, digest(height), self._pick(_FAR), self._pick((None, block))),
            )
        )

    def heavy(self) -> list[Any]:
        """Return one large, deeply nested or expensive message, or a burst of messages."""
        replica = self._replica
        signed = self._sign(replica.me, self._forge_word(self._slot(), replica.me))
        match self.below(7):
            case 0:
                # Each level repeats the one below, so a few objects can stand for terabytes.
                width = self._pick((1, 1, 2, 30))
                for _ in range(self._pick((2, DEEPEST - 1, DEEPEST, 40))):
                    signed = signed._replace(proof=(signed,) * width)
                return [signed if self.below(2) else Again((signed,))]
            case 1:
                value = bytes(self._pick((1 << 16, 1 << 20, 1 << 22)))
                return [signed._replace(value=value, signature=b"")]
            case 2:
                attached = tuple(self._certificate() for _ in range(8)) * self._pick((1, 8, 500))
                return [signed._replace(proof=attached) if self.below(2) else Again(attached)]
            case 3:
                heard = ((type(signed), 1, 0, 1, 0),) * self._pick((0, 4_096, 5_000))
                return [Missing(0, 0, heard, True)] * (1 if heard else 64)
            case 4:
                block = self._recent_block()
                wide = replace(block, others=(block.id,) * self._pick((0, 1, 5_000)))
                return [BlocksResponse((wide,) * self._pick((1, 64, 65)))]
            case 5:
                return [BlocksRequest(self._recent_block().id, 0, 0)] * 64
        return [self.message()] * self._pick((8, 64))

    def changed(self, message: Any) -> Any:
        """Return a mutation of the message."""
        if isinstance(message, BlocksResponse):
            return BlocksResponse(tuple(twin_of(b, self.below(2)) for b in message.blocks))
        if isinstance(message, Chunk) and self.below(2):
            return message._replace(block=message.block and twin_of(message.block))
        if not isinstance(message, Word):
            return self.message()
        if message.by == self._replica.me:
            return self._forge_word((type(message), message.view, message.height), message.by)
        moved = message._replace(view=message.view + 1)
        return self._pick((message._replace(proof=()), moved, self._pick(self._phases)(*message)))

    def _slot(self) -> tuple[Phase, int, int]:
        """Return a phase, a view and a height, mostly near those of recent messages."""
        replica = self._replica
        known = [*islice(reversed(replica.heard.slots), _RECENT)]
        phase, view, height = self._pick([*known, (self._phases[0], replica.view, replica.epoch)])
        if not self.below(2):
            phase = self._pick(self._phases)
        return phase, self._number_near(view), height and self._number_near(height)

    def _number_near(self, number: int) -> int:
        near = number + self._pick((0, 0, 0, 0, 0, 1, 1, -1, 2))
        return int(near if self.below(30) else self._pick(_FAR))

    def _recent_block(self) -> Block:
        """Return a random one of the last two or eight blocks that the attacker has stored."""
        block: Block = self._pick(
            [*islice(reversed(self._replica.blocks.held.values()), self._pick((2, 8)))]
        ).block
        return block

    def _forge_word(self, slot: tuple[Phase, int, int], by: int) -> Any:
        """Return a message from `by` for a (phase, view, height), with a fuzzed value and proof."""
        phase, view, height = slot
        value = self._forge_value(phase.holds if self.below(30) else int, slot, by)
        proof = () if self.below(4) else (self._certificate(),)
        if isinstance(value, Block):
            parent = self._replica.blocks.parent(value)
            found = (self._replica.heard.certificate(each, parent) for each in self._phases)
            proof += tuple(filter(None, found))  # type: ignore[assignment]
        return phase(view, height, value, by, proof)

    def _messages(self, slot: tuple[Phase, int, int]) -> list[Word]:
        """Return others' messages for a (phase, view, height), and a new one per attacker."""
        received = self._replica.heard.said(*slot).by.values()
        honest = [each for each in received if each.by not in self._members]
        return honest + [self._sign(who, self._forge_word(slot, who)) for who in self._members]

    def _forge_value(self, holds: Any, slot: tuple[Phase, int, int], by: int) -> Any:
        """Return a fuzzed value of type `holds` for `by`'s message in a (phase, view, height)."""
        _, view, height = slot
        kinds = get_args(holds)
        if holds is bytes:
            values = [*self._replica.heard.said(*slot).weights]
            known = self._recent_block().id
            return self._pick([*values, *values, known, known, NIL, YES, digest(view)])
        if holds is int:
            return self._number_near(self._pick((0, view, self._recent_block().height)))
        if holds is Block:
            on = self._recent_block()
            others = () if self._replica.chained else (self._recent_block().id,)
            salted = QC(self.below(3), on.view, on.id, 0)
            new = Block(height, view, on.height + 1, by, on.id, salted, others=others)
            return new if self.below(6) else on
        if holds is Certificate:
            return self._certificate()
        if get_origin(holds) is UnionType:
            return self._forge_value(self._pick(kinds), slot, by)
        if holds in self._phases and holds is not slot[0]:
            return self._pick(self._messages((holds, view, height)))
        if kinds[1:] == (...,) and kinds[0] in self._phases:
            return tuple(each for each in self._messages((kinds[0], view, height)) if self.below(8))
        inner = tuple(self._forge_value(kind, slot, by) for kind in kinds if kind is not ...)
        return inner if kinds else None

    def _certificate(self) -> Certificate:
        """Return a real certificate, or one made of all obtainable signatures for some value."""
        phase, view, height = slot = self._slot()
        tally = self._replica.heard.said(*slot)
        if not self.below(3):
            return tally.certificate or self._replica.heard.high(phase)
        value = self._forge_value(bytes, slot, self._replica.me)
        messages = {who: signed for who, signed in tally.by.items() if signed.value == value}
        messages |= {who: self._sign(who, phase(view, height, value, who)) for who in self._members}
        signers = sum(1 << who for who in messages) | (0 if self.below(8) else self.below(1 << 12))
        signatures = tuple(messages[who].signature for who in sorted(messages))
        return Certificate(phase, view, height, value, signers, signatures)
