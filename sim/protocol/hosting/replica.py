"""A validator that runs `Rules`, behind the main protocol's interface `handle(event, now_ns)`.

It does the work that all protocols need, so that their authors need not: it validates messages,
signs at most one message (a `Word`) per phase, view and height, runs timers, survives restarts,
fills blocks with transactions, and requests lost messages again. It has no clock or network.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from math import ceil
from operator import index
from typing import Any, Final

from sim.protocol.dag_rules import DagRules
from sim.protocol.effects import (
    Broadcast,
    Effect,
    Forked,
    Rejected,
    RequestBlocks,
    RequestPayload,
    Send,
    SnapshotInstalled,
)
from sim.protocol.events import (
    BlocksReceived,
    Event,
    MessageReceived,
    PayloadReady,
    ProposalMiscoded,
    Restarted,
    Started,
    TimerFired,
)
from sim.protocol.hosting.blocks import BlockStore, StoreState
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.gate import Contents, is_plain, is_sound
from sim.protocol.hosting.idle_lane import AWAITED_ANY_BATCH, AWAITED_BATCH, LANE_POLL, IdleLane
from sim.protocol.hosting.rounds import RoundStore
from sim.protocol.hosting.snapshots import StoreSource, snapshot_heights
from sim.protocol.hosting.tallies import KEPT_BEHIND, Slot, Tallies
from sim.protocol.mempool import Mempool
from sim.protocol.messages import BlocksRequest, BlocksResponse, Message
from sim.protocol.pacemaker import ConsensusParameters, delay_ns
from sim.protocol.rules import AuthorError, Rules
from sim.protocol.state_sync.download import TIMER as DOWNLOAD_TIMER
from sim.protocol.state_sync.messages import StateSyncMessage
from sim.protocol.state_sync.service import StateSync
from sim.protocol.types import QC, Block, BlockId, PayloadRef, ValidatorId, new_tuple
from sim.protocol.unchecked import Unchecked
from sim.protocol.words import (
    FARTHEST,
    YES,
    Again,
    BlockWord,
    Certificate,
    Missing,
    Phase,
    Word,
    fits,
    without_proofs,
)

REPAIR: Final = "(repair)"
"""The timer for requesting lost messages, if nothing was committed since it was set."""
_PACE: Final = "(pace)"
_POLL: Final = "(poll)"
_POLLS_PER_TIMER: Final = 8
"""How often per view timer a validator without a waiting transaction looks for new ones."""
_ADOPTED: Final = 4
"""The id of a request for a batch that goes into the mempool. Ids 0 to 3 have other uses."""
_EXPIRED: Final = -1
_MAX_PASSES: Final = 100_000
"""Number of passes over the rules at one instant after which they count as an endless loop."""
_CONTENTS_KEPT: Final = 512
_HELD_PER_VALIDATOR: Final = 4
_MIN_SLOTS: Final = 16
"""Minimum number of new slots (phase, view and height) between two prunings of old state."""
_MESSAGES_PER_PRUNING: Final = 2_048
"""Approximate number of signed messages received between two prunings."""


class Replica:
    """One validator. `handle` is synchronous and deterministic, and may raise AuthorError."""

    def __init__(
        self,
        me: ValidatorId,
        parameters: ConsensusParameters,
        electorate: Electorate,
        protocol: type[Rules],
        settings: Mapping[str, Any],
    ) -> None:
        self.me = me
        self.parameters = parameters
        self.electorate = electorate
        self.epoch = 0
        """The height that the rules have entered, if views restart at each height."""
        self.view = 0
        self.halted = False
        self.committed = 0
        """Number of final blocks."""
        self.chained = protocol.chained
        self._made_of = (protocol, settings)
        self.heard = Tallies(electorate, chained=self.chained)
        self.blocks = _new_block_store(me, electorate, parameters.store_blocks, protocol, settings)
        self.state_sync = StateSync(me, parameters)
        self.mine: dict[Slot, Word] = {}
        self.timers: dict[str, Any] = {}
        """For each timer's name, the `about` value with which it was started, and its expiry."""
        self._private: dict[Slot, ValidatorId] = {}
        self._mempool = Mempool(refs=parameters.mempool_refs, operations=0)
        self._refilled_ns = -1
        self._waiting: PayloadRef | None = None
        self._polls = 0
        self._idle_lane = IdleLane()
        self._has_lanes = bool(protocol.lane_phases)
        self._lane_phases: frozenset[Phase] = frozenset(vars(protocol).get("lane_phases", ()))
        """Inherited ones do not count, because a subclass's `upon` may wait for the lanes."""
        self._has_missed = False
        """Whether a query has found transactions missing during this call of `upon`."""
        self._upon_waits = False
        """Whether that happened in the last call, so that lanes and transactions concern `upon`."""
        self._awaited: dict[BlockId, None] = {}
        """Blocks whose transactions have been requested."""
        self._held: dict[tuple[PayloadRef, ...], bool] = {}
        """The latest answers of `holds`."""
        self.changed_lanes: set[int] = set()
        """The gateways whose batches the rules must look at again, because `holds` may answer
        differently. Rules may add gateways, and remove those that they have dealt with."""
        self._wakes_on_every_word = False
        """Whether the last call of `upon` has suspended the rules' thresholds."""
        self._asked: dict[BlockId, None] = {}
        self._stalls = 0
        """Number of repair timers that have expired since the last commit."""
        self._prune_above = 4 * _MIN_SLOTS
        self._timeout_ns = delay_ns(parameters, 0)
        self._now_ns = 0
        self._applied_ns = -1
        self._passes = 0
        self._needs_pass = False
        self._sender = me
        self._is_erased = False
        """Whether it has lost its data, and has not restarted since."""
        self._out: list[Effect] = []
        self.rules = protocol(self)
        self._configure_rules()

    def _configure_rules(self) -> None:
        for name, value in self._made_of[1].items():
            setattr(self.rules, name, value)
        self.heard.quorum_of = self._quorum_of
        # Inherited thresholds do not count, because a subclass's rules may wait for other weights.
        if "thresholds_of" in vars(self._made_of[0]):
            self.heard.thresholds_of = self._thresholds_of

    def _ask(self, question: Callable[[Phase], Any], phase: Phase, voters: Electorate) -> Any:
        """Ask the rules about a phase, as if `voters` were the current set."""
        current = self.heard.current
        self._use_validator_set(voters)
        answer = question(phase)
        self._use_validator_set(current)
        return answer

    def _quorum_of(self, phase: Phase, voters: Electorate) -> int:
        quorum: int = ceil(self._ask(self.rules.quorum_of, phase, voters))
        return quorum

    def _thresholds_of(self, phase: Phase, voters: Electorate) -> tuple[int, ...]:
        """Return the stated thresholds of a phase with its quorum. Proposals have none."""
        stated = self._ask(self.rules.thresholds_of, phase, voters)
        if stated is None or issubclass(phase, BlockWord):
            return ()
        if not isinstance(stated, (list, tuple)) or any(type(each) is not int for each in stated):
            raise AuthorError(f"`thresholds_of` must return a list of integers, not {stated!r}")
        return tuple(sorted([*stated, self._quorum_of(phase, voters)]))

    def _use_validator_set(self, voters: Electorate) -> None:
        """Switch to the validator set `voters`, with its quorum, leader schedule and weights."""
        if voters is not self.heard.current:
            self.heard.current = voters
            rules = self.rules
            rules.quorum = voters.quorum
            rules.leader = voters.leader
            rules.weight = voters.weight

    def _set_final_block(self, block: Block) -> None:
        self.rules.final = block
        self.heard.on_commit(block)
        if self.electorate.later:
            self._use_validator_set(self.electorate.at(block.height + 1))

    def _is_outsider(self, height: int) -> bool:
        """Return whether this validator has no vote at a height of a changing validator set."""
        if not height:
            raise ValueError("the validator set changes, so each message needs its block's height")
        return not self.electorate.at(height).weights[self.me]

    def handle(self, event: Event, now_ns: int) -> list[Effect]:
        """Process one event at local time `now_ns` and return the effects, in order."""
        out: list[Effect] = []
        if self.halted:
            return out
        self._out = out
        self._now_ns = now_ns
        try:
            if not isinstance(event, MessageReceived):
                needs_pass = self._on_event(event)
            else:
                self._sender = event.sender
                message = event.message
                if not event.verified:
                    needs_pass = self._reject(message, "invalid_signature")
                elif isinstance(message, Word) and is_plain(message, self._sender):
                    needs_pass = self.heard.add(message, out)
                elif isinstance(message, Word) or type(message) is Again:
                    needs_pass = self._on_signed_message(message)
                else:
                    needs_pass = self._on_unsigned_message(message)
            if needs_pass:
                self._apply_rules(bool(self._lane_phases) and self._concerns_only_lanes(event))
        except Exception as error:
            when = f"validator {self.me} in view {self.view} at {now_ns // 1_000_000:,} ms"
            raise AuthorError.of(error, f"{when}, upon {_describe_event(event)}") from None
        if len(self.heard.slots) > self._prune_above:
            self._prune()
        return out

    def twin(self) -> Replica:
        """Return a second state machine with this validator's identity, at genesis."""
        protocol, settings = self._made_of
        return Replica(self.me, self.parameters, self.electorate, protocol, settings)

    def copy(self) -> Replica:
        """Return a copy of this replica with new `Rules`. Valid only without transactions.

        The two share their tallies, and each copies a tally before it changes it.
        """
        twin = self.twin()
        for tally in self.heard.slots.values():
            tally.shared = True
        twin.heard.become(self.heard)
        twin.blocks.become(self.blocks)
        twin.epoch = self.epoch
        twin.view = self.view
        twin.halted = self.halted
        twin.committed = self.committed
        twin._stalls = self._stalls
        twin._prune_above = self._prune_above
        twin.mine = self.mine.copy()
        twin._private = self._private.copy()
        twin.timers = self.timers.copy()
        twin._asked = self._asked.copy()
        twin._mempool = self._mempool
        if self.state_sync.download is not None:
            twin.state_sync = deepcopy(self.state_sync)
        return twin

    @property
    def pool(self) -> Mempool:
        """The batches of transactions that this validator could propose."""
        return self._mempool

    def standing(self) -> str:
        """Return a sentence with the validator's view and the last messages that it received."""
        heard = [
            f"{phase.__name__} of view {view} by weight {tally.weight:,}"
            + (f" of the {tally.quorum:,} needed" if tally.weight < tally.quorum else "")
            for (phase, view, _), tally in list(self.heard.slots.items())[-4:]
        ]
        place = f"validator {self.me} is in view {self.view}"
        quorum = f"f is {self.heard.current.faults:,} of {self.heard.current.total:,}"
        return f"{place} and has received {', '.join(heard) or 'nothing'}; {quorum}"

    def _concerns_only_lanes(self, event: Event) -> bool:
        """Return whether an event concerns only batch dissemination, so `upon` can be skipped."""
        if self._upon_waits:
            return False
        if not isinstance(event, MessageReceived):
            return isinstance(event, PayloadReady)
        signed = event.message
        if not isinstance(signed, Word) or type(signed) not in self._lane_phases:
            return False
        if type(signed.value) is bytes and not signed.proof:
            return True
        return self._contents(signed).is_only_of(self._lane_phases)

    def _apply_rules(self, only_lanes: bool) -> None:
        """Call the protocol's rules repeatedly, until a pass sends, enters and commits nothing."""
        rules = self.rules
        effects = 0
        self._needs_pass = True
        if self._applied_ns != self._now_ns:
            rules.now_ns = self._applied_ns = self._now_ns
            self._passes = 0
        while self._needs_pass and not self.halted:
            self._needs_pass = False
            self._passes += 1
            effects = len(self._out)
            if self._has_lanes:
                rules.upon_lanes()
            if not only_lanes:
                self._has_missed = self._wakes_on_every_word = False
                rules.upon()
                self._upon_waits = self._has_missed
        if self.heard.thresholds_of is not None:
            # A pass that has had an effect may have left work for the next one.
            is_busy = len(self._out) > effects or bool(self.changed_lanes)
            self.heard.is_settled = not (is_busy or self._wakes_on_every_word)

    def _request_pass(self) -> None:
        """Ask for another pass over the rules. Raise inside the rule if they loop endlessly."""
        self._needs_pass = True
        if self._passes > _MAX_PASSES:
            raise RuntimeError("the rules loop for ever: this one fires on every pass")

    # Called by rules: messages

    def say(
        self,
        phase: Phase,
        view: Unchecked[int],
        value: Any = YES,
        height: Unchecked[int] = 0,
        *,
        proof: Sequence[Any] = (),
        to: Unchecked[ValidatorId | None] = None,
    ) -> bool:
        """Sign a message and send it to all validators including this one, or only `to` one.

        If a message of this phase, view and height was already sent, do nothing and return False.
        `proof` holds certificates and other validators' signed messages to attach.
        """
        slot: Slot = (phase, view, height)
        if slot in self.mine:
            return False  # Never sign twice in a slot.
        if type(view) is not int or type(height) is not int:
            raise TypeError("view and height must be integers: say(Phase, view, value, height)")
        if self.spoke(phase, view, height):
            return False
        if type(value) is not phase.holds or type(value) is not bytes:
            value = _validate_value(phase, value)
        attached = _validate_proof(proof) if proof else ()
        signed = self.mine[slot] = new_tuple(phase, (view, height, value, self.me, attached, b""))
        if to is None:
            self._out.append(new_tuple(Send, (self.me, signed)))
            self._out.append(new_tuple(Broadcast, (signed, ())))
        elif 0 <= to < self.electorate.size:
            self._private[slot] = to = index(to)
            self._out.append(new_tuple(Send, (to, signed)))
        else:
            raise ValueError(f"there is no validator {to}")
        self._request_pass()
        return True

    def spoke(self, phase: Phase, view: Unchecked[int], height: Unchecked[int] = 0) -> bool:
        """Return whether this validator has signed a message for this phase, view and height.

        The result is also True for views so old that their record has been pruned, and at heights
        at which it is not in the validator set.
        """
        if (phase, view, height) in self.mine:
            return True
        if self.electorate.later and self._is_outsider(int(height)):
            return True
        return self.heard.age(int(view), int(height)) > KEPT_BEHIND

    def repeat(self, phase: Phase, view: Unchecked[int], height: Unchecked[int] = 0) -> None:
        """Broadcast a message that was sent to a single validator. Later calls do nothing."""
        if self._private.pop((phase, view, height), None) is not None:
            signed = self.mine[phase, view, height].signed(b"")
            self._out += (Send(self.me, signed), Broadcast(signed))

    def wake_on_every_word(self) -> None:
        """Suspend `thresholds_of` until the next call of `upon`."""
        self._wakes_on_every_word = True

    # Called by rules: blocks

    def propose(
        self,
        phase: Phase,
        view: Unchecked[int],
        parent: Unchecked[BlockId],
        height: Unchecked[int] = 0,
        *,
        proof: Sequence[Any] = (),
        others: Sequence[Unchecked[BlockId]] = (),
        only: Callable[[PayloadRef], object] | None = None,
    ) -> bool:
        """Propose a new block on `parent` and `others`, filled with pending transactions.

        Return whether the block was proposed in this call. The proposal may have to wait for its
        parents, its transactions or `min_block_interval`. The rules are applied again after that.
        `only` selects batches, and must not accept one of a gateway after refusing an earlier one.
        """
        view, height = index(view), index(height)
        if self.spoke(phase, view, height):
            return False
        parents = [self.block(parent), *map(self.block, others)]
        heights = [-1 if each is None else each.height for each in parents]
        if min(heights) < 0:
            return False
        if self.chained and others:
            raise ValueError("a block with several parents needs `chained = False` in its class")
        if self.chained and height not in (0, heights[0] + 1):
            raise ValueError(f"a block on this parent has height {heights[0] + 1}, not {height}")
        below = self.blocks.held[parent]
        wait_ns = below.seen_ns + self.parameters.min_block_interval_ns - self._now_ns
        if wait_ns > 0 and not self.timer(_PACE, wait_ns, parent):
            # The wait ends by the clock, which a message may find advanced before the timer fires.
            self.wake_on_every_word()
            return False
        payload = self.batches(below.next_tx) if self.electorate.loaded else ()
        if payload is None:
            return False
        if only is not None:
            payload = tuple([ref for ref in payload if only(ref)])
        on = QC(below.block.epoch, below.block.view, parent, 0)
        block = Block(
            height, view, max(heights) + 1, self.me, parent, on, None, payload, others=tuple(others)
        )
        return self.say(phase, view, block, height, proof=proof)

    def batches(self, next_tx: tuple[int, ...]) -> tuple[PayloadRef, ...] | None:
        """Return a block's worth of batches from `next_tx` on, or None while they are requested."""
        if self._refilled_ns != self._now_ns:
            self._request_batches()
            self._has_missed = True
            return None
        return self._select_batches(self._first_open_tx(next_tx), self.parameters.max_block_refs)

    def _request_batches(self) -> None:
        """Ask for the batches that have arrived and that are not final here."""
        self._out.append(RequestPayload((), 0, None, None, self.blocks.tip.next_tx))

    def _first_open_tx(self, next_tx: tuple[int, ...]) -> tuple[int, ...]:
        """Return each gateway's first transaction for a block whose parent ends at `next_tx`."""
        if self.chained:
            return next_tx
        # After a snapshot, the parent may be another validator's block.
        return tuple(map(max, next_tx, self.blocks.tip.final_tx))

    def _select_batches(self, next_tx: tuple[int, ...], most: int) -> tuple[PayloadRef, ...]:
        """Return up to `most` batches of the mempool from `next_tx` on, which fit into a block."""
        return self._mempool.draw_refs(
            next_tx,
            turn=self.committed,
            refs=most,
            transactions=self.parameters.max_block_transactions,
            size_bytes=self.parameters.max_block_size_bytes,
        )

    def has_transactions(self, parent: Unchecked[BlockId]) -> bool:
        """Return whether a block on `parent` would hold transactions, if it were proposed now.

        If not, the rules are applied as soon as one arrives.
        """
        if not self.electorate.loaded:
            return self.electorate.is_ever_busy
        if self.block(parent) is None:
            return False
        next_tx = self._first_open_tx(self.blocks.held[parent].next_tx)
        if self._select_batches(next_tx, 1):
            return True
        self._has_missed = True
        if not self.chained:
            # A block of a DAG holds only the transactions of its proposer.
            places = [FARTHEST] * self.electorate.size
            places[self.me] = next_tx[self.me]
            next_tx = tuple(places)
        if self._idle_lane.lacks_any(next_tx):
            return False
        if self._refilled_ns == self._now_ns:
            self._idle_lane.wait_for_any(next_tx, self._now_ns, self._out)
        else:
            self._request_batches()
        return False

    def own_batches(self, first: Unchecked[int] = 0) -> tuple[PayloadRef, ...] | None:
        """Return a block's worth of this validator's own batches, or None while they are requested.

        They begin with its transaction `first`, or else the first that is not final. If there is
        none, the rules are applied as soon as one is ready.
        """
        if not self.electorate.loaded:
            return ()
        first = max(index(first), self.blocks.tip.next_tx[self.me])
        if self._idle_lane.lacks(first) and self._refilled_ns != self._now_ns:
            self._has_missed = True
            return ()
        places = [FARTHEST] * self.electorate.size
        places[self.me] = first
        refs = self.batches(tuple(places))
        if refs:
            self._idle_lane.on_batch(first)
        elif refs is not None:
            self._has_missed = True
            self._idle_lane.wait_for(first, self._now_ns, self._out)
        return refs

    def has_watched(self) -> bool:
        """Return whether `waiting` has ever polled for transactions, to watch the leader."""
        return self._polls > 0

    def waiting(self) -> PayloadRef | None:
        """Return a batch of transactions that this validator holds and that is not final, or None.

        The result stays the same until that batch is final. The gateways take turns.
        """
        if not self.electorate.loaded:
            return None
        next_tx = self.blocks.tip.next_tx
        ref = self._waiting
        if ref is not None and ref.first >= next_tx[ref.gateway]:
            return ref
        if ref is not None or self._refilled_ns == self._now_ns:
            found = self._select_batches(next_tx, 1)
            self._waiting = found[0] if found else None
        pause_ns = max(1, self._timeout_ns // _POLLS_PER_TIMER)
        if self._waiting is None and self.timer(_POLL, pause_ns, self._polls):
            self._polls += 1
            self._request_batches()
        self._has_missed |= self._waiting is None
        return self._waiting

    def adopt(self, ref: PayloadRef) -> None:
        """Put a batch that a peer names into the mempool, once it is here and proves genuine."""
        self._out.append(RequestPayload((ref,), _ADOPTED))

    def proposal(
        self,
        phase: Phase,
        by: Unchecked[ValidatorId],
        view: Unchecked[int],
        height: Unchecked[int] = 0,
    ) -> Block | None:
        """Return the first block that `by` proposed, once its ancestors and payload are here."""
        tally = self.heard.slots.get((phase, view, height))
        signed = None if tally is None else tally.by.get(by)
        if signed is None:
            return None
        block: Block = signed.value
        held = self.blocks.held.get(block.id)
        if held is None:
            return self.block(block.id)
        return block if held.payload or self.has_payload(block) else None

    def has_payload(self, block: Block) -> bool:
        """Return whether the transactions of a held block are here. If not, request them."""
        held = self.blocks.held[block.id]
        if held.payload or held.final:
            return True
        if block.id not in self._awaited:
            self._awaited[block.id] = None
            self._out.append(RequestPayload(block.payload, 1))
        self._has_missed = True
        return False

    def holds(self, refs: tuple[PayloadRef, ...]) -> bool:
        """Return whether some batches are here. If not, the rules are applied when they are."""
        is_held = self._held.get(refs) if refs else True
        if is_held is None:
            if len(self._held) > _HELD_PER_VALIDATOR * self.electorate.size + _MIN_SLOTS:
                oldest = next(iter(self._held))
                del self._held[oldest]
                self.changed_lanes.add(oldest[0].gateway)
            is_held = self._held[refs] = False
            self._out.append(RequestPayload(refs, 1))
        self._has_missed |= not is_held
        return is_held

    def fetch(self, block_id: BlockId, peer: ValidatorId, above: int) -> None:
        """Ask a peer for a block and its ancestors above a height, unless a snapshot is coming."""
        if not self.state_sync.is_busy:
            self._out.append(RequestBlocks(peer, block_id, above, 0))

    def block(self, block_id: Unchecked[BlockId | None]) -> Block | None:
        """Return a block if it and its ancestors are present. If not, fetch and return None."""
        if not block_id:
            return None
        if not isinstance(block_id, bytes):
            raise TypeError(f"expected the id of a block, not a {type(block_id).__name__}")
        held = self.blocks.held.get(block_id)
        if held is not None:
            return held.block
        if self.state_sync.is_busy:
            return None
        for gap in self.blocks.gaps(block_id):
            if gap not in self._asked:
                self._asked[gap] = None
                for peer in self._relays() if self._sender == self.me else [self._sender]:
                    self._out.append(RequestBlocks(peer, gap, self.heard.final.height, 0))
        return None

    def commit(self, block_id: Unchecked[BlockId | None]) -> bool:
        """Finalize a block and its ancestors once they are present. Return whether it is final.

        The validator halts if the block conflicts with its final chain.
        """
        final = self.heard.final
        held = self.blocks.held.get(block_id) if type(block_id) is bytes else None
        if held is None:
            return self.block(block_id) is not None
        block = held.block
        if held.final:
            return True
        path = self.blocks.finalize(held)
        if path is None:
            self.halted = True
            self._out.append(Forked("finality", block.parent, (final.id, block.id)))
            return False
        for each in path:
            self.committed += 1
            self._out.append(self.electorate.commit_effect(each, self.committed))
        self._set_final_block(block)
        self._stalls = 0
        self._needs_pass = True
        return True

    # Called by rules: views and timers

    def enter(
        self, view: Unchecked[int], height: Unchecked[int] = 0, *, timeout: Unchecked[bool] = False
    ) -> None:
        """Enter a view. Set `timeout` if the previous view failed."""
        if view != self.view or height != self.epoch:
            view, height = index(view), index(height)
            self.rules.view = self.view = view
            self.epoch = height
            reason = "timeout" if timeout else "certificate"
            self._out.append(self.electorate.view_effect(height, view, reason))
            self._request_pass()

    def timer(self, name: Unchecked[str], after_ns: Unchecked[int], about: Any) -> bool:
        """Return whether a timer has expired. It restarts whenever `about` changes."""
        name = str(name)
        known = self.timers.get(name)
        if known is not None and known[0] == about:
            return bool(known[1] == _EXPIRED)
        if type(after_ns) is not int or after_ns <= 0:
            raise ValueError(f"a timer needs a positive integer of nanoseconds, not {after_ns!r}")
        self._start_timer(name, about, after_ns)
        return False

    def _start_timer(self, name: str, about: Any, after_ns: int) -> None:
        self.timers[name] = (about, self._now_ns + after_ns)
        self._out.append(self.electorate.timer(name, after_ns))

    def patience(self, failures: Unchecked[int] = 0) -> int:
        """Return the view timer of the scenario's `consensus` after `failures` failed views."""
        if failures <= 0:
            return self._timeout_ns
        return delay_ns(self.parameters, min(index(failures), 999))

    # Incoming events

    def _on_unsigned_message(self, message: Message) -> bool:
        """Process a message without signed parts. Return whether the rules must be applied."""
        if isinstance(message, StateSyncMessage):
            return self._on_state_sync(message)
        if isinstance(message, Missing):
            self._offer_snapshot(message.height)
            self._retransmit_missing(message)
        elif isinstance(message, BlocksRequest):
            if self._offer_snapshot(message.above_height):
                return False
            most = self.parameters.sync_blocks
            reply = self.blocks.reply(message.wanted, message.above_height, most)
            if reply is not None:
                self._out.append(Send(self._sender, reply))
        else:
            return self._reject(message, "not_of_this_protocol")
        return False

    def _sync_source(self) -> StoreSource:
        return StoreSource(self.blocks, self.heard.current.pinned, self.committed)

    def _offer_snapshot(self, height: int) -> bool:
        """Offer the sender a snapshot if the block after `height` is pruned; return if it was."""
        source = self._sync_source()
        return self.state_sync.offer_if_pruned(source, self._sender, 0, height, self._out)

    def _on_state_sync(self, message: StateSyncMessage) -> bool:
        """Handle a state sync message, and return whether it installed a snapshot."""
        self.heard.is_settled = False
        out = self._out
        now_ns = self._now_ns
        fetched = self.state_sync.receive(self._sync_source(), self._sender, message, now_ns, out)
        if fetched is None or fetched.state.commits <= self.committed:
            return False
        state: StoreState = fetched.state
        self.blocks.skip_to(state, now_ns)
        block = self.blocks.tip.block
        self.committed = state.commits
        self._stalls = 0
        self._set_final_block(block)
        self._asked.clear()
        self._awaited.clear()
        out.append(SnapshotInstalled(block.id, 0, state.commits, block.id, 0, fetched.size_bytes))
        self.rules.now_ns = now_ns
        self.rules.after_snapshot()
        return True

    def _on_signed_message(self, message: Message) -> bool:
        """Validate a message and count its parts. Return whether the rules must be applied."""
        tallies = self.heard
        new = False
        contents = self._contents(message)
        if contents.flaw:
            self._reject(message, contents.flaw)
            # Anybody can attach an invalid proof to another validator's proposal.
            if isinstance(message, BlockWord) and message.by == self._sender:
                return self._report_bad_proposal(message)
            return False
        for certificate, slot, alone in contents.certificates:
            new |= tallies.adopt(certificate, slot, alone)
            new |= self.blocks.certify(certificate, self._now_ns)
        for signed, slot, alone in contents.proposals:
            first = tallies.share(slot, alone) or tallies.add(signed, self._out)
            new |= self.blocks.offer(signed, first, self._now_ns)
            if not first and self._is_second_block(signed):
                new |= self._report_bad_proposal(signed)
        for signed in contents.words:
            new |= tallies.add(signed, self._out)
        return new

    def _contents(self, message: Message) -> Contents:
        """Return the validated parts of a message, which all its receivers share."""
        known = self.electorate.contents
        contents: Contents | None = known.get(id(message))
        if contents is None or contents.message is not message:
            if len(known) >= _CONTENTS_KEPT:
                known.clear()
            contents = known[id(message)] = Contents(message, self.heard)
        return contents

    def _is_second_block(self, signed: Word) -> bool:
        """Return whether a proposal's signer has proposed another block in the same slot."""
        earlier = self.heard.said(type(signed), signed.view, signed.height).by.get(signed.by)
        return earlier is not None and earlier.value.id != signed.value.id

    def _report_bad_proposal(self, signed: Word) -> bool:
        """Tell the rules of a proposal that proves its signer faulty. Return whether they acted."""
        self.heard.is_settled = False
        effects = len(self._out)
        self.rules.now_ns = self._now_ns
        self.rules.upon_bad_proposal(signed)
        return len(self._out) > effects

    def _reject(self, message: Message, reason: str) -> bool:
        self._out.append(Rejected(self._sender, type(message).__name__.lower(), reason))
        return False

    def _on_event(self, event: Event) -> bool:
        """Process an event other than a message. Return whether the rules must be applied."""
        self.heard.is_settled = False
        self._sender = self.me
        self.rules.now_ns = self._now_ns
        if isinstance(event, TimerFired):
            name = event.timer_id[2]
            if name == DOWNLOAD_TIMER:
                self.state_sync.on_timer(self._sync_source(), self._now_ns, self._out)
                return False
            self.timers[name] = (self.timers[name][0], _EXPIRED)
            if name == REPAIR:
                self._request_lost_messages()
            elif name == LANE_POLL:
                self._look_for_batches()
                return False
        elif isinstance(event, PayloadReady):
            if event.request_id in (AWAITED_BATCH, AWAITED_ANY_BATCH):
                self._wake_lane()
                return False
            self._on_payload_ready(event)
        elif isinstance(event, BlocksReceived):
            self._sender = event.sender
            if not event.verified:
                return self._reject(event.response, "invalid_signature")
            return self._on_blocks(event.response)
        elif isinstance(event, ProposalMiscoded):
            return self._report_bad_proposal(event.proposal)
        elif isinstance(event, Started):
            self._start_timer(REPAIR, None, 2 * self.patience())
            self.rules.start()
        elif isinstance(event, Restarted):
            self._restart()
        return True

    def _wake_lane(self) -> None:
        """Look for the batch that the rules await, or poll if the driver cannot foresee it."""
        if self._idle_lane.must_poll(self._now_ns):
            pause_ns = self._idle_lane.pause_ns(self.committed, self._now_ns)
            self._start_timer(LANE_POLL, None, pause_ns)
        else:
            self._look_for_batches()

    def _look_for_batches(self) -> None:
        """End the waits for batches, and ask for those that have arrived."""
        self._idle_lane.forget()
        self._request_batches()

    def _on_payload_ready(self, event: PayloadReady) -> None:
        if not event.request_id:
            refs = [ref for ref in event.refs if self.chained or ref.gateway == self.me]
            self._mempool.add_refs(refs, self.blocks.tip.next_tx, self._out)
            self._refilled_ns = self._now_ns
            return
        if event.request_id == _ADOPTED:
            self._mempool.add_refs(event.refs, self.blocks.tip.next_tx, self._out)
        if self._held and event.refs in self._held:
            self._held[event.refs] = True
            self.changed_lanes.add(event.refs[0].gateway)
        for block_id in list(self._awaited):
            held = self.blocks.held.get(block_id)
            if held is not None and held.block.payload == event.refs:
                held.payload = True
                del self._awaited[block_id]

    def _on_blocks(self, response: BlocksResponse) -> bool:
        """Store a requested block and its ancestors, which its hash links authenticate."""
        named = dict(self._asked)
        for block in reversed(response.blocks):
            is_wanted = block.id in named or block.id in self.blocks.held
            if not is_wanted or not is_sound(block, self.heard):
                return self._reject(response, "not_asked_for")
            named.update(dict.fromkeys(block.parents))
        self.blocks.add(response.blocks, self._now_ns)
        return True

    # Restarts and retransmission

    def erase(self) -> None:
        """Lose all state while down, so that the next restart begins at genesis.

        The object stays, because attacks and monitors refer to it.
        """
        blank = self.twin()
        self.epoch = 0
        self.view = 0
        self.halted = False
        self.committed = 0
        self.heard = blank.heard
        self.blocks = blank.blocks
        self.state_sync = blank.state_sync
        self.mine = {}
        self.timers = {}
        self._private = {}
        self._mempool = blank._mempool
        self._refilled_ns = -1
        self._waiting = None
        self._polls = 0
        self._idle_lane = blank._idle_lane
        self._has_missed = False
        self._upon_waits = False
        self._awaited = {}
        self._held = {}
        self.changed_lanes = set()
        self._asked = {}
        self._stalls = 0
        self._prune_above = blank._prune_above
        self._applied_ns = -1
        self._is_erased = True
        self.rules = self._made_of[0](self)
        self._configure_rules()

    def _restart(self) -> None:
        if self._is_erased:
            # It does not know what it has signed, and may sign something else in the same views.
            self._is_erased = False
            self.rules.start()
        else:
            self._restore()
        self._stalls += 1
        self._request_lost_messages()

    def _restore(self) -> None:
        """Continue from the state on disk, without what the rules declare as lost in a crash."""
        self.state_sync.download = None
        self.mine = {slot: signed for slot, signed in self.mine.items() if signed.durable}
        self._private = {slot: to for slot, to in self._private.items() if slot in self.mine}
        for name, (about, due_ns) in list(self.timers.items()):
            if due_ns != _EXPIRED and name != REPAIR:
                self._start_timer(name, about, max(0, due_ns - self._now_ns))
        for lost in self.rules.forgets:
            if isinstance(lost, str):
                vars(self.rules).pop(lost, None)
            else:
                self.heard.drop(lost)
        self.rules.restart()

    def _request_lost_messages(self) -> None:
        """If stalled, ask each peer for its own messages, and two peers for all that they hold."""
        self._start_timer(REPAIR, None, self.patience(self._stalls - 1))
        self._asked.clear()
        self._awaited.clear()
        self.changed_lanes.update([refs[0].gateway for refs in self._held])
        self._held.clear()
        self._idle_lane.forget()
        self._stalls += 1
        if self._stalls == 1:
            # There was a commit since the previous repair timer, so nothing is missing.
            return
        if self.state_sync.is_busy:
            # The answers would be of no use yet, and would take the link from the snapshot.
            return
        for slot, signed in self.mine.items():
            tally = self.heard.said(slot[0], slot[1], slot[2])
            unheard = self.me not in tally.by and tally.certificate is None
            if unheard and self.heard.age(signed.view, signed.height) <= 0:
                # The message went to a single peer, or a crash lost it before it was signed.
                self._out.append(Send(self._private.get(slot, self.me), signed.signed(b"")))
        request = self.heard.missing()
        relays = self._relays()
        for peer in range(self.electorate.size):
            if peer != self.me:
                asked = request._replace(of_others=True) if peer in relays else request
                self._out.append(Send(peer, asked))

    def _relays(self) -> list[ValidatorId]:
        """Choose the two peers that a stalled validator asks for all messages that they hold.

        Their ids lie far apart, and they change with each request.
        """
        size = self.electorate.size
        turn = self._stalls + self.committed
        return [(self.me + 1 + (turn + step) % (size - 1)) % size for step in (0, size // 2)]

    def _retransmit_missing(self, request: Missing) -> None:
        lacking = self.heard.missing_at_peer(request, self.me)
        if lacking:
            self._out.append(Send(self._sender, Again(tuple(lacking))))

    def _prune(self) -> None:
        """Prune old messages and blocks, and set the size at which to prune again."""
        tallies = self.heard
        tallies.is_settled = False
        tallies.forget()
        self.blocks.forget(tallies.block_ids())
        self.mine = {slot: self.mine[slot] for slot in tallies.recent_slots(self.mine)}
        self._private = {slot: self._private[slot] for slot in self.mine if slot in self._private}
        messages = 1 + sum([tally.size() for tally in tallies.slots.values()])
        headroom = min(len(tallies.slots) * _MESSAGES_PER_PRUNING // messages, _MIN_SLOTS**2)
        self._prune_above = len(tallies.slots) + max(_MIN_SLOTS, headroom)


def _new_block_store(
    me: ValidatorId,
    electorate: Electorate,
    kept: int,
    protocol: type[Rules],
    settings: Mapping[str, Any],
) -> BlockStore:
    """Return the empty block store that a protocol needs."""
    if not issubclass(protocol, DagRules):
        return BlockStore(electorate.genesis, electorate.size, kept, chained=protocol.chained)
    # A snapshot must show which of the blocks that can still be committed are final.
    depth = min(settings.get("gc_depth", protocol.gc_depth), snapshot_heights(kept))
    return RoundStore(me, electorate, kept, depth, protocol.certified_by)


def _validate_value(phase: Phase, value: Any) -> Any:
    """Return a message's value without nested proofs. Raises TypeError if it has a wrong type."""
    if not fits(value, phase.holds):
        holds = phase.holds.__name__ if isinstance(phase.holds, type) else phase.holds
        hint = (
            "pass `block.id`" if isinstance(value, Block) else "declare its type as `holds = ...`"
        )
        raise TypeError(f"{phase.__name__} holds {holds}, not this {type(value).__name__}: {hint}")
    return without_proofs(value)


def _validate_proof(proof: Sequence[Any]) -> tuple[Any, ...]:
    """Return the certificates and signed messages to attach. Raises TypeError for other values."""
    if not all(each is None or isinstance(each, (Word, Certificate)) for each in proof):
        raise TypeError("`proof` must be a list of certificates and words")
    kept = [e for e in proof if isinstance(e, Word) or (e is not None and e.signers)]
    return tuple([without_proofs(each) for each in kept])


def _describe_event(event: Event) -> str:
    """Describe an event for an error message to a protocol's author."""
    if isinstance(event, MessageReceived):
        signed = event.message
        if not isinstance(signed, Word):
            return f"a retransmission from validator {event.sender}"
        height = f", height {signed.height}" if signed.height else ""
        return f"{type(signed).__name__} of view {signed.view}{height} from validator {signed.by}"
    if isinstance(event, TimerFired):
        return f"the timer {event.timer_id[2]}"
    if isinstance(event, BlocksReceived):
        return f"blocks from validator {event.sender}"
    if isinstance(event, PayloadReady):
        return "transactions"
    if isinstance(event, ProposalMiscoded):
        return f"inconsistent chunks from validator {event.proposal.by}"
    return "its restart" if isinstance(event, Restarted) else "its start"
