"""Copies and comparable states of a protocol of rules in which any quorum is as good as another.

Two validators count as equal if they differ only in who signed their certificates, and in the order
in which they heard things. That is right for rules that say so (`Rules.symmetric`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable
from copy import deepcopy
from types import MethodType, NoneType
from typing import Any

from sim.protocol.types import Block
from sim.protocol.words import Again, Ballot, Certificate, Missing, Word
from sim.study.explore.snapshots import Snapshots

_PLAIN = frozenset({int, bool, bytes, str, NoneType, type})
_FIXED = _PLAIN | {Block, Certificate}


def _twin(value: Any, *containers: str) -> Any:
    """Return a shallow copy that has some containers of its own."""
    twin = object.__new__(type(value))
    twin.__dict__ = own = value.__dict__.copy()
    for name in containers:
        own[name] = own[name].copy()
    return twin


class SymmetricSnapshots(Snapshots):
    """A snapshot is the validator itself, never touched again; copies share what is unchanged."""

    def __init__(self, sample: Any) -> None:
        super().__init__()
        self._numbers: dict[Hashable, int] = {}
        self._parts: dict[Hashable, int] = {}
        self._seen: dict[int, tuple[int, Any]] = {}
        core = sample.core
        owners = [core, core.heard, core.blocks]
        self._containers = [
            [name for name, each in vars(owner).items() if isinstance(each, dict | deque)]
            for owner in owners
        ]
        calls = {name: each for name, each in vars(core.rules).items() if type(each) is MethodType}
        self._calls = [
            (name, call.__func__, owners.index(call.__self__))
            for name, call in calls.items()
            if call.__self__ in owners
        ]
        self._shared = {k: call for k, call in calls.items() if call.__self__ not in owners}
        self._given = {*calls, "_heard", "now_ns"}

    def forget(self) -> None:
        self._seen.clear()

    def number(self, value: Any) -> int:
        if seen := self._seen.get(id(value)):
            return seen[0]
        number = self._numbers.setdefault(self._content(value), len(self.values))
        if number == len(self.values):
            self.values.append(value)
        self._seen[id(value)] = (number, value)
        return number

    def _content(self, value: Any) -> Any:
        kind = type(value)
        if kind in _PLAIN:
            return value
        if kind is Block:
            return kind, value.id
        if kind is Certificate:
            return value[:4], value.signers.bit_count()
        if kind is Again:
            return frozenset(map(self.number, value.proof))
        if kind is Missing:
            heard = (e[:3] + e[4:] if e[4] and issubclass(e[0], Ballot) else e for e in value.heard)
            return value.view, value.height, value.of_others, frozenset(heard)
        if isinstance(value, Word):
            return kind, *value[:2], value.by, self._content(value[2]), self._content(value.proof)
        if isinstance(value, tuple | list):
            return kind, *map(self._content, value)
        if kind is dict:
            return kind, *map(self._content, value.items())
        return kind, super().take(value)[0]

    def _part(self, part: Hashable) -> int:
        return self._parts.setdefault(part, len(self._parts))

    def _tally(self, slot: Any, tally: Any, me: int) -> tuple[int, int]:
        """Number a tally: while peers may still ask for its words, and from then on."""
        words = frozenset(map(self.number, tally.by.values()))
        now = later = (slot, tuple(tally.certificates), words)
        if tally.certificates and issubclass(slot[0], Ballot):
            later = (*now[:2], frozenset())
            own = [self.number(tally.by[me])] if me in tally.by else [-1 - tally.closed]
            now = (*now[:2], frozenset(own))
        tally.shared, tally.numbers = True, (self._part(now), self._part(later))
        return tally.numbers  # type: ignore[no-any-return]

    def take(self, node: Any) -> tuple[Hashable, Any]:
        core, number, part = node.core, self.number, self._part
        heard, blocks, age = core.heard, core.blocks, core.heard.age
        tallies = [
            (getattr(tally, "numbers", None) or self._tally(slot, tally, core.me))[
                age(slot[1], slot[2]) > 0
            ]
            for slot, tally in heard.slots.items()
        ]
        given = self._given
        kept = [item for item in vars(core.rules).items() if item[0] not in given]
        mine = [number(w) if age(w[0], w[1]) <= 0 else part(s) ^ -1 for s, w in core.mine.items()]
        key = (
            tuple(sorted(tallies)),
            tuple(sorted(mine)),
            part(tuple([(name, self._content(each)) for name, each in kept])),
            part(frozenset([each[:4] for each in heard._high.values() if each.signers])),
            part(tuple([each[:4] for recent in heard._recent.values() for each in recent])),
            part(frozenset(core.timers.items())),
            part((frozenset(blocks.held), frozenset(blocks.loose), frozenset(core._asked))),
            part((frozenset(core._private), frozenset(heard._beyond.items()), heard.eager)),
            (core.epoch, core.halted, core._stalls, node.ahead_ns),
            part((node.lies, node.liar, node.chain, node.broke, node._said)),
        )
        # Without circles of references, a snapshot is freed with the last state that holds it.
        core.rules.__dict__, heard.quorum_of, core._out = dict(kept), None, None
        core._applied_ns = -1
        return key, node

    def copy(self, snapshot: Any) -> Any:
        node = _twin(snapshot, "timers")
        core = node.core = _twin(node.core, *self._containers[0])
        heard = core.heard = _twin(core.heard, *self._containers[1])
        blocks = core.blocks = _twin(core.blocks, *self._containers[2])
        heard._recent = {phase: each.copy() for phase, each in heard._recent.items()}
        for block_id in blocks._open:
            held = blocks.held[block_id]
            blocks.held[block_id] = type(held)(held.block, held.next_tx, held.seen_ns)
        rules = core.rules = _twin(core.rules)
        own, owners = vars(rules), (core, heard, blocks)
        for name, each in own.items():
            if type(each) not in _FIXED:
                own[name] = deepcopy(each)
        for name, function, owner in self._calls:
            own[name] = MethodType(function, owners[owner])
        own.update(self._shared)
        rules._heard, heard.quorum_of = heard, rules.quorum_of
        return node
