"""The transactions of a run in lockstep: a few batches, some of which their gateway withholds.

A batch has one transaction. It reaches all validators in the round that the scenario names, unless
it is withheld. Only its Byzantine gateway ever holds it then.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from sim.engine.payload.base import FinalTx, Payload
from sim.protocol.types import PayloadRef
from sim.scenario.sections.lockstep import BATCH_BYTES, LockstepBatch
from sim.world.agents.kinds import NEVER


class ScriptedBatches(Payload):
    """The source of transactions for `lockstep.batches`. It keeps no state."""

    def __init__(self, batches: Iterable[LockstepBatch], round_ns: int) -> None:
        self.entered_ns: dict[PayloadRef, int] = {}
        """When each batch enters at its gateway."""
        self.withheld: list[PayloadRef] = []
        counts = Counter[int]()
        for batch in sorted(batches, key=lambda each: each.round):
            number = counts[batch.gateway]
            counts[batch.gateway] += 1
            ref = PayloadRef(batch.gateway, number, number, BATCH_BYTES)
            self.entered_ns[ref] = batch.round * round_ns
            if batch.withheld:
                self.withheld.append(ref)

    def new_refs(
        self, validator: int, now_ns: int, final_tx: FinalTx = None
    ) -> tuple[PayloadRef, ...]:
        """Return all batches that a validator holds. Its mempool skips those that it knows."""
        return tuple(ref for ref in self.entered_ns if self._held_ns(validator, ref) <= now_ns)

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        return max([now_ns, *(self._held_ns(validator, ref) for ref in refs)])

    def next_batch_ns(self, validator: int, next_tx: tuple[int, ...], now_ns: int) -> int:
        wanted = [ref for ref in self.entered_ns if ref.first == next_tx[ref.gateway]]
        return min((self._held_ns(validator, ref) for ref in wanted), default=int(NEVER))

    def _held_ns(self, validator: int, ref: PayloadRef) -> int:
        """Return when the validator holds a batch, or NEVER if it is withheld or unknown."""
        if ref.gateway != validator and ref in self.withheld:
            return int(NEVER)
        return self.entered_ns.get(ref, int(NEVER))
