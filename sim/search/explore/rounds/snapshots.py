"""Copy and compare the states of validators of any protocol, including user-defined ones.

A snapshot is the pickled state machine (core) of a validator, in which each immutable value (a
block, a `Word`, a class, or an object that validators share) is replaced by a number. Equal
snapshots mean equal cores. A class that keeps a cache can leave it out with `__getstate__`, as for
any pickle.
"""

from __future__ import annotations

import io
import pickle
from collections.abc import Hashable
from types import FunctionType
from typing import Any

from sim.compiled.finder import blank, is_native
from sim.protocol.gate import Gate
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.replica import Replica
from sim.protocol.ledger import Ledger
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.rules import Rules
from sim.protocol.types import TC, Block, EpochParameters, Evidence
from sim.protocol.validator import Validator
from sim.protocol.words import Word

_SHARED = (type, FunctionType, Ledger, Electorate, ConsensusParameters, EpochParameters, Gate)
_VALUES = (tuple, Block, TC, Evidence)
_OF_ONE_EVENT: dict[type, dict[str, Any]] = {
    Validator: {"now_ns": 0, "_views": {}},
    Replica: {"_now_ns": 0, "_applied_ns": -1, "_passes": 0, "_sender": 0, "_out": []},
    Rules: {"now_ns": 0},
}
"""The attributes that are caches or that no later event reads, with their values in a snapshot."""


def _value(number: int) -> Any:
    """Stand in a pickle for a lookup of a numbered value. Unpickling replaces this function."""
    raise NotImplementedError


class Snapshots:
    """Pickles and restores validators' states, and keeps the values that they refer to."""

    def __init__(self) -> None:
        self.values: list[Any] = []
        self._by_identity: dict[int, Any] = {}
        self._by_content: dict[str, int] = {}
        known = self._by_identity.get
        reduce = self._reduce_value
        table = self.values.__getitem__

        class Writer(pickle.Pickler):
            def reducer_override(self, value: Any) -> Any:
                return known(id(value)) or reduce(value)

        class Reader(pickle.Unpickler):
            def find_class(self, module: str, name: str) -> Any:
                return table if module == __name__ else super().find_class(module, name)

        self._writer = Writer
        self._reader = Reader

    def number(self, value: Any) -> int:
        """Return the number that stands for a value in snapshots. Equal values share a number."""
        if known := self._by_identity.get(id(value)):
            return int(known[1][0])
        number = len(self.values)
        if isinstance(value, _VALUES):
            number = self._by_content.setdefault(repr(value), number)
        if number == len(self.values):
            self.values.append(value)
            self._by_identity[id(value)] = (_value, (number,))
        return number

    def _reduce_value(self, value: Any) -> Any:
        ours = isinstance(value, _VALUES) and type(value).__module__.startswith("sim.")
        if ours or isinstance(value, (*_SHARED, Word)):
            return NotImplemented if value is _value else (_value, (self.number(value),))
        kind = type(value)
        reset = _OF_ONE_EVENT.get(Rules if isinstance(value, Rules) else kind, {})
        if reset or is_native(kind):
            return blank, (kind,), value.__getstate__() | reset
        return NotImplemented

    def forget(self) -> None:
        """Drop the caches that only help within one round of the search."""

    def take(self, node: Any) -> tuple[Hashable, Any]:
        """Return a validator's comparable state and its snapshot. Do not use `node` afterwards."""
        file = io.BytesIO()
        self._writer(file, pickle.HIGHEST_PROTOCOL).dump(node)
        snapshot = file.getvalue()
        return snapshot, snapshot

    def copy(self, snapshot: Any) -> Any:
        return self._reader(io.BytesIO(snapshot)).load()
