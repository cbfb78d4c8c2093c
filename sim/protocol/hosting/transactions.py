"""The transactions of a `Rules` validator: its mempool, and the batches that it waits for.

Batches come from the driver on request. A query that lacks some requests them and answers "not
yet", and the rules are applied again when they arrive.
"""

from __future__ import annotations

from operator import index
from typing import Final

from sim.protocol.effects import RequestPayload
from sim.protocol.events import PayloadReady
from sim.protocol.hosting.blocks import BlockStore
from sim.protocol.hosting.catch_up import CatchUp
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.idle_lane import AWAITED_ANY_BATCH, AWAITED_BATCH, LANE_POLL, IdleLane
from sim.protocol.hosting.step import HandlerStep
from sim.protocol.hosting.timers import RuleTimers
from sim.protocol.mempool import Mempool
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.types import Block, BlockId, PayloadRef, ValidatorId
from sim.protocol.unchecked import Unchecked
from sim.protocol.words import FARTHEST

_POLL: Final = "(poll)"
_POLLS_PER_TIMER: Final = 8
"""How often per view timer a validator without a waiting transaction looks for new ones."""
_ADOPTED: Final = 4
"""The id of a request for a batch that goes into the mempool. Ids 0 to 3 have other uses."""
_HELD_PER_VALIDATOR: Final = 4
_MIN_HELD: Final = 16
"""`holds` remembers this many answers, plus `_HELD_PER_VALIDATOR` for each validator."""


class TransactionSupply:
    """Selects the batches for new blocks, and obtains those of other validators' blocks."""

    def __init__(
        self,
        me: ValidatorId,
        step: HandlerStep,
        parameters: ConsensusParameters,
        electorate: Electorate,
        blocks: BlockStore,
        timers: RuleTimers,
        catch_up: CatchUp,
    ) -> None:
        self._me = me
        self._step = step
        self._parameters = parameters
        self._electorate = electorate
        self._blocks = blocks
        self._timers = timers
        self._catch_up = catch_up
        self.mempool = Mempool(refs=parameters.mempool_refs, operations=0)
        self._refilled_ns = -1
        """When the driver last filled the mempool, which is up to date only at that instant."""
        self._waiting: PayloadRef | None = None
        """The latest answer of `waiting`."""
        self._polls = 0
        self._idle_lane = IdleLane()
        self._awaited: dict[BlockId, None] = {}
        """Blocks whose transactions have been requested."""
        self._held: dict[tuple[PayloadRef, ...], bool] = {}
        """The latest answers of `holds`."""
        self.changed_lanes: set[int] = set()
        """The gateways whose batches the rules must look at again, because `holds` may answer
        differently. Rules may add gateways, and remove those that they have dealt with."""

    # Batches to propose

    def batches(self, next_tx: tuple[int, ...]) -> tuple[PayloadRef, ...] | None:
        """Return a block's worth of batches from `next_tx` on, or None while they are requested."""
        if self._refilled_ns != self._step.now_ns:
            self._request_batches()
            self._step.has_missed = True
            return None
        return self._select_batches(self._first_open_tx(next_tx), self._parameters.max_block_refs)

    def _request_batches(self) -> None:
        """Ask for the batches that have arrived and that are not final here."""
        self._step.out.append(RequestPayload((), 0, None, None, self._blocks.tip.next_tx))

    def _first_open_tx(self, next_tx: tuple[int, ...]) -> tuple[int, ...]:
        """Return each gateway's first transaction for a block whose parent ends at `next_tx`."""
        if self._blocks.chained:
            return next_tx
        # After a snapshot, the parent may be another validator's block.
        return tuple(map(max, next_tx, self._blocks.tip.final_tx))

    def _select_batches(self, next_tx: tuple[int, ...], most: int) -> tuple[PayloadRef, ...]:
        """Return up to `most` batches of the mempool from `next_tx` on, which fit into a block."""
        return self.mempool.draw_refs(
            next_tx,
            turn=self._blocks.commits,
            refs=most,
            transactions=self._parameters.max_block_transactions,
            size_bytes=self._parameters.max_block_size_bytes,
        )

    def has_transactions(self, parent: Unchecked[BlockId]) -> bool:
        """Return whether a block on `parent` would hold transactions, if it were proposed now.

        If not, the rules are applied as soon as one arrives.
        """
        if not self._electorate.loaded:
            return self._electorate.is_ever_busy
        if self._catch_up.block(parent) is None:
            return False
        next_tx = self._first_open_tx(self._blocks.held[parent].next_tx)
        if self._select_batches(next_tx, 1):
            return True
        self._step.has_missed = True
        if not self._blocks.chained:
            # A block of a DAG holds only the transactions of its proposer.
            places = [FARTHEST] * self._electorate.size
            places[self._me] = next_tx[self._me]
            next_tx = tuple(places)
        if self._idle_lane.lacks_any(next_tx):
            return False
        if self._refilled_ns == self._step.now_ns:
            self._idle_lane.wait_for_any(next_tx, self._step.now_ns, self._step.out)
        else:
            self._request_batches()
        return False

    def own_batches(self, first: Unchecked[int] = 0) -> tuple[PayloadRef, ...] | None:
        """Return a block's worth of this validator's own batches, or None while they are requested.

        They begin with its transaction `first`, or else the first that is not final. If there is
        none, the rules are applied as soon as one is ready.
        """
        if not self._electorate.loaded:
            return ()
        first = max(index(first), self._blocks.tip.next_tx[self._me])
        if self._idle_lane.lacks(first) and self._refilled_ns != self._step.now_ns:
            self._step.has_missed = True
            return ()
        places = [FARTHEST] * self._electorate.size
        places[self._me] = first
        refs = self.batches(tuple(places))
        if refs:
            self._idle_lane.on_batch(first)
        elif refs is not None:
            self._step.has_missed = True
            self._idle_lane.wait_for(first, self._step.now_ns, self._step.out)
        return refs

    def has_watched(self) -> bool:
        """Return whether `waiting` has ever polled for transactions, to watch the leader."""
        return self._polls > 0

    def waiting(self) -> PayloadRef | None:
        """Return a batch of transactions that this validator holds and that is not final, or None.

        The result stays the same until that batch is final. The gateways take turns.
        """
        if not self._electorate.loaded:
            return None
        next_tx = self._blocks.tip.next_tx
        ref = self._waiting
        if ref is not None and ref.first >= next_tx[ref.gateway]:
            return ref
        if ref is not None or self._refilled_ns == self._step.now_ns:
            found = self._select_batches(next_tx, 1)
            self._waiting = found[0] if found else None
        pause_ns = max(1, self._timers.patience() // _POLLS_PER_TIMER)
        if self._waiting is None and self._timers.timer(_POLL, pause_ns, self._polls):
            self._polls += 1
            self._request_batches()
        self._step.has_missed |= self._waiting is None
        return self._waiting

    def adopt(self, ref: PayloadRef) -> None:
        """Put a batch that a peer names into the mempool, once it is here and proves genuine."""
        self._step.out.append(RequestPayload((ref,), _ADOPTED))

    # Batches that others have proposed

    def has_payload(self, block: Block) -> bool:
        """Return whether the transactions of a held block are here. If not, request them."""
        held = self._blocks.held[block.id]
        if held.payload or held.final:
            return True
        if block.id not in self._awaited:
            self._awaited[block.id] = None
            self._step.out.append(RequestPayload(block.payload, 1))
        self._step.has_missed = True
        return False

    def holds(self, refs: tuple[PayloadRef, ...]) -> bool:
        """Return whether some batches are here. If not, the rules are applied when they are."""
        is_held = self._held.get(refs) if refs else True
        if is_held is None:
            if len(self._held) > _HELD_PER_VALIDATOR * self._electorate.size + _MIN_HELD:
                oldest = next(iter(self._held))
                del self._held[oldest]
                self.changed_lanes.add(oldest[0].gateway)
            is_held = self._held[refs] = False
            self._step.out.append(RequestPayload(refs, 1))
        self._step.has_missed |= not is_held
        return is_held

    # Events

    def on_payload_ready(self, event: PayloadReady) -> bool:
        """Process the driver's answer to a request. Return whether the rules must be applied."""
        if event.request_id in (AWAITED_BATCH, AWAITED_ANY_BATCH):
            self._wake_lane()
            return False
        self._store(event)
        return True

    def _wake_lane(self) -> None:
        """Look for the batch that the rules await, or poll if the driver cannot foresee it."""
        if self._idle_lane.must_poll(self._step.now_ns):
            pause_ns = self._idle_lane.pause_ns(self._blocks.commits, self._step.now_ns)
            self._timers.start(LANE_POLL, None, pause_ns)
        else:
            self.look_for_batches()

    def look_for_batches(self) -> None:
        """End the waits for batches, and ask for those that have arrived."""
        self._idle_lane.forget()
        self._request_batches()

    def _store(self, event: PayloadReady) -> None:
        """Put arrived batches into the mempool, or mark what has waited for them as complete."""
        if not event.request_id:
            refs = [ref for ref in event.refs if self._blocks.chained or ref.gateway == self._me]
            self.mempool.add_refs(refs, self._blocks.tip.next_tx, self._step.out)
            self._refilled_ns = self._step.now_ns
            return
        if event.request_id == _ADOPTED:
            self.mempool.add_refs(event.refs, self._blocks.tip.next_tx, self._step.out)
        if self._held and event.refs in self._held:
            self._held[event.refs] = True
            self.changed_lanes.add(event.refs[0].gateway)
        for block_id in list(self._awaited):
            held = self._blocks.held.get(block_id)
            if held is not None and held.block.payload == event.refs:
                held.payload = True
                del self._awaited[block_id]

    def forget_awaited_blocks(self) -> None:
        """Stop waiting for the transactions of blocks, so that `has_payload` asks again."""
        self._awaited.clear()

    def forget_requests(self) -> None:
        """Treat all open requests as lost, so that the next queries repeat them."""
        self._awaited.clear()
        self.changed_lanes.update([refs[0].gateway for refs in self._held])
        self._held.clear()
        self._idle_lane.forget()
