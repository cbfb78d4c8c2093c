"""The mempool: payload references, operations, evidence and late votes that await a proposal.

All four pools are bounded. The caller supplies the ledger state that says which items are still of
use.

A payload reference names a batch: a range of the numbered transactions that entered at one
validator, their gateway. A late vote is one that arrived after its certificate was formed.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence

from sim.protocol.effects import Dropped, Effect
from sim.protocol.types import Evidence, Operation, PayloadRef, ValidatorId, Vote

# The limits apply per originator, so that no single validator can fill a pool.
OPERATIONS_PER_VALIDATOR = 8
EVIDENCE_PER_OFFENDER = 4
"""This limit applies to each kind of offence."""
VOTES_PER_VOTER = 16

EvidenceKey = tuple[str, int, int, int]


class Mempool:
    """The pools of one validator.

    References are queued per gateway, in ascending and disjoint ranges. A gateway's ranges commit
    in order and without gaps, so only those that continue from the ledger's `next_tx` can be drawn.
    """

    __slots__ = ("_limits", "_queues", "evidence", "operations", "votes")

    def __init__(self, *, refs: int, operations: int) -> None:
        self._limits = (refs, operations)
        self._queues: dict[int, list[PayloadRef]] = {}
        self.operations: dict[tuple[int, int], Operation] = {}
        self.evidence: dict[EvidenceKey, Evidence] = {}
        self.votes: dict[ValidatorId, dict[int, Vote]] = {}
        """Late votes by voter and view."""

    def __len__(self) -> int:
        """Return the number of queued references to transaction batches."""
        return sum(map(len, self._queues.values()))

    def add_refs(
        self, refs: Iterable[PayloadRef], next_tx: Sequence[int], out: list[Effect]
    ) -> None:
        """Queue transaction batches. Skip committed, known or malformed ones; drop any overflow.

        `next_tx` holds each gateway's first uncommitted transaction on the final chain. Each
        gateway has an equal share of the capacity and keeps its earliest references. Otherwise
        later references could fill the pool and shut out, forever, the one that must commit next.
        """
        self._prune_refs(next_tx)
        share = max(1, self._limits[0] // max(1, len(next_tx)))
        overflow: list[PayloadRef] = []
        for ref in refs:
            gateway, first, last, size_bytes = ref
            if not 0 <= gateway < len(next_tx) or not next_tx[gateway] <= first <= last:
                continue
            if size_bytes < 0:
                continue
            queue = self._queues.setdefault(gateway, [])
            if not queue or queue[-1].last < first:
                at = len(queue)
            else:
                at = bisect_left(queue, first, key=_first_tx)
                if at < len(queue) and queue[at].first <= last:
                    continue
                if at and queue[at - 1].last >= first:
                    continue
            queue.insert(at, ref)
            if len(queue) > share:
                overflow.append(queue.pop())
        if overflow:
            out.append(Dropped("mempool", len(overflow), "full", tuple(overflow)))

    def take_refs(self) -> list[PayloadRef]:
        """Remove all references to transaction batches, and return them."""
        refs = [ref for queue in self._queues.values() for ref in queue]
        self._queues.clear()
        return refs

    def _prune_refs(self, next_tx: Sequence[int]) -> None:
        """Drop the references to transaction batches that the final chain has committed."""
        for gateway, queue in self._queues.items():
            if queue and queue[0].first < next_tx[gateway]:
                del queue[: bisect_left(queue, next_tx[gateway], key=_first_tx)]

    def draw_refs(
        self,
        next_tx: Sequence[int],
        *,
        turn: int,
        refs: int,
        transactions: int,
        size_bytes: int | None = None,
    ) -> tuple[PayloadRef, ...]:
        """Choose a block's transaction batches by round robin over the gateways that made them.

        `next_tx` holds each gateway's next transaction after the block's parent. `turn` selects the
        first gateway, so that full blocks do not always omit the same ones. `refs`,
        `transactions` and `size_bytes` limit the block. A reference that no block can hold is never
        chosen, and blocks its gateway.
        """
        gateways = sorted(gateway for gateway, queue in self._queues.items() if queue)
        if not gateways:
            return ()
        shift = turn % len(gateways)
        runs = []
        for gateway in gateways[shift:] + gateways[:shift]:
            queue = self._queues[gateway]
            at = bisect_left(queue, next_tx[gateway], key=_first_tx)
            if at < len(queue) and queue[at].first == next_tx[gateway]:
                runs.append((queue, at))
        chosen: list[PayloadRef] = []
        room = transactions
        chosen_bytes = 0
        while runs and len(chosen) < refs:
            further = []
            for queue, at in runs:
                ref = queue[at]
                count = ref.last - ref.first + 1
                if count > room or len(chosen) >= refs:
                    continue
                if size_bytes is not None and chosen_bytes + ref.size_bytes > size_bytes:
                    continue
                chosen.append(ref)
                chosen_bytes += ref.size_bytes
                room -= count
                if at + 1 < len(queue) and queue[at + 1].first == ref.last + 1:
                    further.append((queue, at + 1))
            runs = further
        return tuple(sorted(chosen))

    def add_operation(self, operation: Operation, next_nonce: int) -> str | None:
        """Queue an operation, or return why not: known, stale_nonce, far_nonce or full.

        `next_nonce` is the validator's next nonce on the final chain.
        """
        key = (operation.validator, operation.nonce)
        if key in self.operations:
            return "known"
        if operation.nonce < next_nonce:
            return "stale_nonce"
        if operation.nonce >= next_nonce + OPERATIONS_PER_VALIDATOR:
            return "far_nonce"
        if len(self.operations) >= self._limits[1]:
            return "full"
        self.operations[key] = operation
        return None

    def add_evidence(self, evidence: Evidence, oldest_epoch: int, out: list[Effect]) -> bool:
        """Queue evidence once per offence, and return whether it was queued now.

        An offender must not be able to take its places with evidence that costs it less. So each
        kind has its own places, and evidence of a new epoch replaces a piece that is from before
        `oldest_epoch`, or that shares its epoch with another.
        """
        key = evidence.key()
        if key in self.evidence:
            return False
        rivals = [known for known in self.evidence if known[:2] == key[:2]]
        if len(rivals) >= EVIDENCE_PER_OFFENDER:
            out.append(Dropped("evidence", 1, "full"))
            epochs = [known[2] for known in rivals]
            spare = [e for e in rivals if e[2] < oldest_epoch or epochs.count(e[2]) > 1]
            if evidence.epoch in epochs or not spare:
                return False
            del self.evidence[spare[-1]]
        self.evidence[key] = evidence
        return True

    def add_vote(self, vote: Vote) -> Vote | str | None:
        """Queue a late vote.

        Returns the earlier vote if the two conflict, and "known" for a duplicate. Returns "full" if
        the voter's vote of the lowest view has given way. A replay of old votes thus displaces none
        that can still be credited.
        """
        votes = self.votes.setdefault(vote.voter, {})
        known = votes.get(vote.view)
        if known is not None:
            return known if known.block != vote.block else "known"
        votes[vote.view] = vote
        if len(votes) <= VOTES_PER_VOTER:
            return None
        del votes[min(votes)]
        return "full"


def _first_tx(ref: PayloadRef) -> int:
    return ref.first
