"""The validator set of a protocol written as `Rules`: weights, fault bound, leaders and genesis.

These values are the same for all validators. If the set changes, each set is in force from a height
that all validators know in advance.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from math import gcd
from operator import index
from typing import Any, Final

from sim.protocol.effects import Committed, SetTimer, ViewChanged
from sim.protocol.multi_signature import members
from sim.protocol.pacemaker import leader
from sim.protocol.rules import FaultModel
from sim.protocol.types import (
    QC,
    Block,
    EpochParameters,
    ValidatorId,
    WeightTable,
    digest,
    new_tuple,
)
from sim.protocol.unchecked import Unchecked

_KEPT: Final = 4096


class Electorate:
    """The validator set of a run, with its weights, fault bound and leader schedule.

    The weights are the `stakes` divided by their greatest common divisor. `beacon` seeds the leader
    schedule and the common coin. `loaded` says whether any transactions are submitted.
    `changes` has the later sets, each as its first height and its stakes, in ascending order.
    """

    def __init__(
        self,
        stakes: Sequence[int],
        beacon: int,
        leaders: str,
        model: FaultModel | None = None,
        *,
        loaded: bool = False,
        changes: Sequence[tuple[int, Sequence[int]]] = (),
    ) -> None:
        unit = gcd(*stakes)
        model = model or FaultModel()
        self.weights = tuple(stake // unit for stake in stakes)
        self.size = len(stakes)
        self.total = sum(self.weights)
        self.faults = model.tolerated(self.total)
        self.quorum = model.quorum(self.total)
        self.loaded = loaded
        self.is_ever_busy = False
        """Whether the rules are told that transactions always wait, although none is simulated."""
        zero = digest("equal", self.size, beacon)
        self.genesis = Block(0, 0, 0, 0, bytes(32), QC(0, 0, zero, 0))
        self._equal = max(self.weights) == min(self.weights)
        self._leaders = "round_robin" if leaders == "reshuffled" else leaders
        self.order: tuple[ValidatorId, ...] = ()
        """The leaders of turns 0, 1, ..., repeated for ever, if a script has fixed them."""
        self._turns: dict[int, ValidatorId] = {}
        self.contents: dict[int, Any] = {}
        """The validated contents of recent messages, by the `id()` of the message."""
        self.links: dict[bytes, Any] = {}
        """What follows from each recent block of a round-based DAG, by the block's id."""
        self._commits: dict[bytes, Committed] = {}
        self._entered = ViewChanged(0, 0, "certificate")
        self._timers: dict[str, SetTimer] = {}
        self._signatures: dict[int, tuple[bytes, ...]] = {}
        table = WeightTable(self.weights, self.total)
        root = self.genesis.id
        self.pinned = EpochParameters(0, root, 0, table, 0, self.quorum, self.faults, root)
        self.height = 1
        """The first height at which this set is in force."""
        self.count = self.size
        """The number of validators. If the set changes, those without stake do not count."""
        self._first = self
        self.later = tuple([Electorate(each, beacon, leaders, model) for _, each in changes])
        for each, (height, _) in zip(self.later, changes, strict=True):
            each.height = height
            each._first = self
        for each in (self, *self.later) if changes else ():
            each.count = each.size - each.weights.count(0)

    def at(self, height: int) -> Electorate:
        """Return the set that is in force at a height. Call this on the first set."""
        found = self
        for each in self.later:
            if each.height > height:
                break
            found = each
        return found

    def leader(self, turn: Unchecked[int]) -> ValidatorId:
        """Return the leader of a turn, such as a view: drawn by weight, or by rotation."""
        known = self._turns.get(turn)
        if known is None:
            turn = index(turn)
            order = self._first.order
            if self.count < self.size:
                order = tuple([who for who in order if self.weights[who]])
            if order:
                return order[turn % len(order)]
            if len(self._turns) >= _KEPT:
                self._turns.clear()
            known = self._turns[turn] = leader(self.pinned, turn, self._leaders)
        return known

    def weight(self, validators: Iterable[Unchecked[ValidatorId]]) -> int:
        """Return the weight of some validators, each counted once."""
        return sum(self.weights[who] for who in dict.fromkeys(validators))

    def weight_of(self, bitmap: int) -> int:
        """Return the weight of the validators in a bitmap, or 0 if it names an unknown one."""
        if bitmap >> self.size:
            return 0
        return bitmap.bit_count() if self._equal else self.weight(members(bitmap))

    def commit_effect(self, block: Block, place: int) -> Committed:
        """Return the observation that `block` is the `place`-th commit, shared by validators."""
        known = self._commits.get(block.id)
        if known is None or known.height != place:
            if len(self._commits) >= _KEPT:
                self._commits.clear()
            known = Committed(block.id, block.epoch, block.view, place, block.id)
            self._commits[block.id] = known
        return known

    def view_effect(self, height: int, view: int, reason: str) -> ViewChanged:
        """Return the observation of entering a view, reusing the last object if it is equal."""
        known = self._entered
        if known.view != view or known.epoch != height or known.reason != reason:
            known = self._entered = new_tuple(ViewChanged, (height, view, reason))
        return known

    def intern(self, signatures: tuple[bytes, ...]) -> tuple[bytes, ...]:
        """Return the signatures of a certificate, reusing the last tuple if it is equal.

        Modelled signatures are all alike, and every validator keeps dozens of certificates.
        """
        known = self._signatures.get(len(signatures))
        if known != signatures or known is None:
            known = self._signatures[len(signatures)] = signatures
        return known

    def timer(self, name: str, after_ns: int) -> SetTimer:
        """Return the effect that starts a timer, reusing the last object if it is equal."""
        known = self._timers.get(name)
        if known is None or known.delay_ns != after_ns:
            if len(self._timers) >= _KEPT:
                self._timers.clear()
            known = self._timers[name] = new_tuple(SetTimer, ((0, 0, name), after_ns))
        return known

    def coin(self, *about: int | bytes | str) -> int:
        """Return 64 random bits that depend only on the seed and `about`: a common coin."""
        return int.from_bytes(digest("coin", self.genesis.id, about)[:8], "big")
