"""Copy and compare the states of a `Rules` protocol in which all quorums are equivalent.

Two states count as equal if they differ only in who signed their certificates, and in the order in
which messages arrived. This is valid for protocols that declare `Rules.symmetric`.
"""

from __future__ import annotations

from copy import deepcopy
from types import NoneType
from typing import Any

from sim.protocol.hosting.replica import Replica
from sim.protocol.hosting.tallies import Slot, Tally
from sim.protocol.types import Block
from sim.protocol.words import Again, Ballot, Certificate, Missing, Word
from sim.search.explore.rounds.snapshots import Snapshots
from sim.search.explore.rounds.watched import WatchedNode

_PLAIN = frozenset({int, bool, bytes, str, NoneType, type})
_FIXED = _PLAIN | {Block, Certificate}


class SymmetricSnapshots:
    """Saves and compares validators' states during exploration, treating all quorums as equal.

    Unlike `Snapshots`, it does not pickle a validator. The validator object itself is kept as the
    saved state, and copies made from it share the parts that they have not changed.
    """

    def __init__(self, sample: WatchedNode) -> None:
        self.values: list[Any] = []
        self._pickled = Snapshots()
        self._numbers: dict[object, int] = {}
        self._parts: dict[object, int] = {}
        self._seen: dict[int, tuple[int, Any]] = {}
        calls = [name for name, each in vars(sample.core.rules).items() if callable(each)]
        self._given = {*calls, "_heard", "now_ns"}

    def forget(self) -> None:
        self._seen.clear()

    def number(self, value: Any) -> int:
        seen = self._seen.get(id(value))
        if seen is not None:
            return seen[0]
        number = self._numbers.setdefault(self._content(value), len(self.values))
        if number == len(self.values):
            self.values.append(value)
        self._seen[id(value)] = (number, value)
        return number

    def _content(self, value: Any) -> Any:
        kind: Any = type(value)
        if kind in _PLAIN:
            return value
        if kind is Block:
            return kind, value.id
        if kind is Certificate:
            return value[:4], value.signers.bit_count()
        if kind is Again:
            return frozenset(map(self.number, value.proof))
        if kind is Missing:
            heard = [e[:3] + e[4:] if e[4] and issubclass(e[0], Ballot) else e for e in value.heard]
            return value.view, value.height, value.of_others, frozenset(heard)
        if isinstance(value, Word):
            content = self._content(value.value)
            proof = self._content(value.proof)
            return kind, value.view, value.height, value.by, content, proof
        if isinstance(value, (tuple, list)):
            return kind, tuple([self._content(each) for each in value])
        if kind is dict:
            return kind, *map(self._content, value.items())
        return kind, self._pickled.take(value)[0]

    def _part(self, part: object) -> int:
        return self._parts.setdefault(part, len(self._parts))

    def _tally(self, slot: Slot, tally: Tally, me: int) -> None:
        """Number the messages of one phase, view and height in two ways, for comparing states.

        The first applies while peers may still request its messages, and the second afterwards.
        """
        values = tuple(tally.certificates)
        if values and issubclass(slot[0], Ballot):
            own = self.number(tally.by[me]) if me in tally.by else -1 - tally.closed
            tally.numbers = self._part((slot, values, own)), self._part((slot, values))
        else:
            messages = frozenset([self.number(message) for message in tally.by.values()])
            tally.numbers = (self._part((slot, values, messages)),) * 2
        tally.shared = True

    def take(self, node: WatchedNode) -> tuple[Any, Any]:
        """Return a validator's comparable state and its snapshot. Do not use `node` afterwards."""
        replica: Replica = node.core
        heard = replica.heard
        blocks = replica.blocks
        download = replica.state_sync.download
        progress = replica.epoch, replica.halted, replica._stalls
        tallies = []
        for slot, tally in heard.slots.items():
            if tally.numbers is None:
                self._tally(slot, tally, replica.me)
            tallies.append(tally.numbers[heard.age(slot[1], slot[2]) > 0])
        kept = {name: each for name, each in vars(replica.rules).items() if name not in self._given}
        mine = [
            self.number(message)
            if heard.age(message.view, message.height) <= 0
            else -1 - self._part(slot)
            for slot, message in replica.mine.items()
        ]
        parts: list[object] = [
            tuple([(name, self._content(each)) for name, each in kept.items()]),
            frozenset([each[:4] for each in heard._high.values() if each.signers]),
            tuple([each[:4] for recent in heard._recent.values() for each in recent]),
            frozenset(replica.timers.items()),
            (frozenset(blocks.held), frozenset(blocks.loose), frozenset(replica._asked)),
            (frozenset(replica._private), frozenset(heard._beyond.items()), heard.eager),
            (*progress, node.ahead_ns, self._content(download)),
            (node.lies, node.liar, node.chain, node.broke, node._signed),
        ]
        numbers = tuple([self._part(part) for part in parts])
        # Without reference cycles, a snapshot is freed with the last state that holds it.
        replica.rules.__dict__ = kept
        replica._out = []
        return (tuple(sorted(tallies)), tuple(sorted(mine)), numbers), node

    def copy(self, snapshot: WatchedNode) -> WatchedNode:
        replica: Replica = snapshot.core
        twin = replica.copy()
        for name, each in vars(replica.rules).items():
            setattr(twin.rules, name, each if type(each) in _FIXED else deepcopy(each))
        return snapshot.copy(twin)

    def discard(self, node: WatchedNode) -> None:
        """Clear a validator's rules, which breaks its reference cycles. It is unusable then."""
        node.core.rules.__dict__ = {}
