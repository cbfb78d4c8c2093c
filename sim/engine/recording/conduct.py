"""Record what operators can observe of other validators: votes, views, messages and omissions.

Nothing here knows who attacks. Votes are read from committed blocks, leaders from the public
schedule, and the sender of a message from the authenticated connection that carried it.
"""

from __future__ import annotations

import sys
from functools import cache
from typing import Any, Final

from sim.engine.events.row_stream import RowStream
from sim.engine.transport.node import Node, state_machine_of
from sim.monitor.base import NOBODY, remember
from sim.protocol.effects import Rejected
from sim.protocol.ledger_state import LedgerState
from sim.protocol.messages import Proposal, TimeoutMessage, VoteMessage, kind_of
from sim.protocol.types import TC, Block, BlockId, PayloadRef
from sim.record.tables.definitions import table_of

ROUTINE_REASONS: Final = ("late", "wrong_epoch", "outbid")
"""The reasons for a rejection that every change of view or epoch brings. The proof that ends an
epoch can overtake the epoch's last proposal, which then arrives in the wrong epoch. A validator may
also take itself for the winner of a lottery before it has seen the best ticket."""
_PROPOSALS_KEPT: Final = 64
"""More proposals than lie between a block and its commit, unless the chain stalls."""
_name_of: Final = cache(kind_of)


class ConductRows:
    """Writes `votes`, `failed_views`, `receipts`, `omissions`, `batch_waits` and rejections."""

    def __init__(self, rows: RowStream, nodes: list[Node]) -> None:
        self._rows = rows
        self._nodes = nodes
        self._keeps_votes = rows.keeps("votes")
        self._invalid: dict[tuple[int, int], int] = {}
        """The messages with an invalid signature in this second, by receiver and sender."""
        self._rejected: dict[tuple[int, str, str], int] = {}
        """The other rejections of this second, by sender, kind and reason."""
        self.keeps_receipts = rows.keeps("receipts")
        self._receipts: dict[tuple[int, type, bool, int, int], list[int]] = {}
        """The arrival times of this second's copies, by the other columns of `receipts`."""
        self._received: dict[int, tuple[PayloadRef, ...]] = {}
        """By leader, the batches that it has received for its next proposal."""
        self._proposable: dict[BlockId, tuple[PayloadRef, ...]] = {}
        """The same by block, from its proposal to its commit."""
        self._waits_ns: dict[int, int] = {}
        """By voter, its longest wait for batches in this second."""

    def note_wait(self, voter: int, waited_ns: int) -> None:
        """Note for how long a voter has been waiting for the batches of a proposal."""
        self._waits_ns[voter] = max(waited_ns, self._waits_ns.get(voter, 0))

    def note_batches(self, leader: int, refs: tuple[PayloadRef, ...]) -> None:
        """Note the batches that a leader has received, and may put in its next block."""
        self._received[leader] = refs

    def note_proposal(self, block: Block) -> None:
        """Keep the batches that a block could have included until it is committed."""
        if refs := self._received.pop(block.proposer, ()):
            remember(self._proposable, block.id, refs, _PROPOSALS_KEPT)

    def record_omissions(self, block: Block, after: LedgerState) -> None:
        """Write the batches that were next in line `after` a block, and that its leader had."""
        refs = self._proposable.pop(block.id, ())
        # The blocks that only commit an epoch's last block must be empty.
        if refs and after.epoch == block.epoch:
            turn = (block.epoch, block.view, block.proposer)
            omitted = (
                ref for ref in dict.fromkeys(refs) if ref.first == after.next_tx[ref.gateway]
            )
            rows = [(*turn, ref.gateway, ref.tx_count, ref.size_bytes) for ref in omitted]
            self._rows.append_rows("omissions", table_of("omissions").names, rows)

    def record_votes(self, block: Block, now_ns: int) -> None:
        """Write the votes that a block has put on the chain."""
        if not self._keeps_votes:
            return
        qc = block.justify
        signers = [voter for voter in range(len(self._nodes)) if qc.signers >> voter & 1]
        votes = [(now_ns, qc.epoch, qc.view, voter, 0) for voter in signers]
        votes += [(now_ns, vote.epoch, vote.view, vote.voter, 1) for vote in block.attendance]
        self._rows.append_rows("votes", table_of("votes").names, votes)

    def record_failed_view(self, node: int, now_ns: int, tc: TC) -> None:
        """Record the leader and next leader of a timed-out view, as known to validator `node`."""
        validator: Any = state_machine_of(self._nodes[node])
        knows_leaders = validator.epoch == tc.epoch
        self._rows.append_row(
            "failed_views",
            time_ns=now_ns,
            epoch=tc.epoch,
            view=tc.view,
            leader=validator.known_leader(tc.view) if knows_leaders else NOBODY,
            next_leader=validator.collector(tc.view) if knows_leaders else NOBODY,
        )

    def count_rejection(self, node: int, seen: Rejected) -> None:
        """Count a message that `node` has rejected."""
        if seen.reason == "invalid_signature":
            self._invalid[node, seen.sender] = self._invalid.get((node, seen.sender), 0) + 1
        elif seen.reason not in ROUTINE_REASONS:
            key = (seen.sender, seen.what, seen.reason)
            self._rejected[key] = self._rejected.get(key, 0) + 1

    def count_receipt(self, node: int, sender: int, message: Any, valid: bool, now_ns: int) -> None:
        """Count a message that `node` has received. `valid` says whether its signatures hold."""
        kind = type(message)
        if sender == node and kind is not VoteMessage:
            return
        signed: Any = None
        signer = NOBODY
        if kind is VoteMessage:
            signed = message.vote
            signer = signed.voter
        elif kind is Proposal:
            signed = message.block
            signer = signed.proposer
        elif kind is TimeoutMessage:
            signed = message.timeout
            signer = signed.signer
            # Timeouts are handed over in batches, so the time of a single one is not known.
            now_ns = -1
        key: tuple[int, type, bool, int, int]
        if valid and signer == sender and 0 <= signed.epoch | signed.view <= sys.maxsize:
            key = (sender, kind, valid, signed.epoch, signed.view)
        else:
            key = (sender, kind, valid, -1, -1)
            now_ns = -1
        times_ns = self._receipts.get(key)
        if times_ns is None:
            self._receipts[key] = [now_ns]
        else:
            times_ns.append(now_ns)

    def close_second(self, second: int) -> None:
        """Write the counts of a second that has ended."""
        if not (self._invalid or self._rejected or self._receipts or self._waits_ns):
            return
        written: dict[str, list[Any]] = {
            "invalid_signatures": [(second, *key, n) for key, n in self._invalid.items()],
            "peer_rejections": [(second, *key, n) for key, n in self._rejected.items()],
            "receipts": [_receipt_row(second, *each) for each in self._receipts.items()],
            "batch_waits": [(second, *each) for each in self._waits_ns.items()],
        }
        for table, rows in written.items():
            self._rows.append_rows(table, table_of(table).names, rows)
        self._invalid.clear()
        self._rejected.clear()
        self._receipts.clear()
        self._waits_ns.clear()


def _receipt_row(
    second: int, key: tuple[int, type, bool, int, int], times_ns: list[int]
) -> tuple[object, ...]:
    """Return the row for a sender's messages of one kind and view that arrived at `times_ns`."""
    sender, kind, valid, epoch, view = key
    count = len(times_ns)
    median_ns = times_ns[(count - 1) // 2] if kind is Proposal else -1
    return second, sender, _name_of(kind), int(valid), epoch, view, count, times_ns[0], median_ns
