"""A validator that runs `Rules`, behind the main protocol's interface `handle(event, now_ns)`.

It does the work that all protocols need, so that their authors need not, and has no clock or
network. `Replica` validates each event, hands it to the part that it concerns, and applies the
rules. Each part owns its state, and uses only the parts listed before it:

- `step` (step.py): the time, sender and effects of the event being handled.
- `heard` (tallies.py): the signed messages received, and the certificates that they form.
- `blocks` (blocks.py, or rounds.py for a DAG): the blocks held, and which of them are final.
- `clock` (timers.py): the named timers.
- `own` (own_words.py): the messages signed, at most one per phase, view and height.
- `catch_up` (catch_up.py): the requests for blocks, lost messages and snapshots.
- `transactions` (transactions.py): the mempool, and the batches that the rules wait for.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from math import ceil
from operator import index
from typing import Any, Final

from sim.protocol.dag_rules import DagRules
from sim.protocol.effects import Effect, Forked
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
from sim.protocol.hosting.blocks import BlockStore
from sim.protocol.hosting.catch_up import CatchUp
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.gate import contents_of, is_plain
from sim.protocol.hosting.idle_lane import LANE_POLL
from sim.protocol.hosting.own_words import OwnWords
from sim.protocol.hosting.rounds import RoundStore
from sim.protocol.hosting.snapshots import snapshot_heights
from sim.protocol.hosting.step import HandlerStep
from sim.protocol.hosting.tallies import Slot, Tallies
from sim.protocol.hosting.timers import REPAIR, RuleTimers
from sim.protocol.hosting.transactions import TransactionSupply
from sim.protocol.mempool import Mempool
from sim.protocol.messages import BlocksRequest, Message
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.rules import AuthorError, Rules
from sim.protocol.state_sync.download import TIMER as DOWNLOAD_TIMER
from sim.protocol.state_sync.messages import StateSyncMessage
from sim.protocol.state_sync.service import StateSync
from sim.protocol.types import QC, Block, BlockId, PayloadRef, ValidatorId
from sim.protocol.unchecked import Unchecked
from sim.protocol.words import Again, BlockWord, Missing, Phase, Word

__all__ = ["REPAIR", "Replica"]

_PACE: Final = "(pace)"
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
        self.chained = protocol.chained
        self._made_of = (protocol, settings)
        self._has_lanes = bool(protocol.lane_phases)
        self._lane_phases: frozenset[Phase] = frozenset(vars(protocol).get("lane_phases", ()))
        """Inherited ones do not count, because a subclass's `upon` may wait for the lanes."""
        self._is_erased = False
        """Whether it has lost its data, and has not restarted since."""
        self._begin_at_genesis()

    def _begin_at_genesis(self) -> None:
        """Create all state: the parts, and then the rules, which take their queries from them."""
        me = self.me
        parameters = self.parameters
        electorate = self.electorate
        protocol, settings = self._made_of
        self.epoch = 0
        """The height that the rules have entered, if views restart at each height."""
        self.view = 0
        self.halted = False
        self._upon_waits = False
        """Whether the last call of `upon` lacked transactions, so that lanes concern it too."""
        self._prune_above = 4 * _MIN_SLOTS
        self.step = step = HandlerStep(me)
        self.heard = heard = Tallies(electorate, chained=self.chained)
        self.blocks = _new_block_store(me, electorate, parameters.store_blocks, protocol, settings)
        self.clock = RuleTimers(step, parameters, electorate)
        self.own = OwnWords(me, step, heard)
        self.catch_up = CatchUp(me, step, parameters, heard, self.blocks, self.clock, self.own)
        self.transactions = TransactionSupply(
            me, step, parameters, electorate, self.blocks, self.clock, self.catch_up
        )
        self.rules = protocol(self)
        for name, value in settings.items():
            setattr(self.rules, name, value)
        heard.quorum_of = self._quorum_of
        # Inherited thresholds do not count, because a subclass's rules may wait for other weights.
        if "thresholds_of" in vars(protocol):
            heard.thresholds_of = self._thresholds_of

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
        twin.own.become(self.own)
        twin.catch_up.become(self.catch_up)
        twin.clock.by_name = self.clock.by_name.copy()
        twin.epoch = self.epoch
        twin.view = self.view
        twin.halted = self.halted
        twin._prune_above = self._prune_above
        twin.transactions.mempool = self.transactions.mempool
        return twin

    def parts(self) -> list[object]:
        """Return the parts, to whose state and methods the rules may refer."""
        return [
            self.step,
            self.heard,
            self.blocks,
            self.clock,
            self.own,
            self.catch_up,
            self.transactions,
        ]

    # What drivers, monitors and attacks read

    @property
    def committed(self) -> int:
        """Number of final blocks."""
        return self.blocks.commits

    @property
    def mine(self) -> dict[Slot, Word]:
        """The messages that this validator has signed, by phase, view and height."""
        return self.own.by_slot

    @property
    def timers(self) -> dict[str, Any]:
        """For each timer's name, the `about` value with which it was started, and its expiry."""
        return self.clock.by_name

    @property
    def state_sync(self) -> StateSync:
        """The part that serves and downloads snapshots."""
        return self.catch_up.state_sync

    @property
    def pool(self) -> Mempool:
        """The batches of transactions that this validator could propose."""
        return self.transactions.mempool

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

    # Incoming events

    def handle(self, event: Event, now_ns: int) -> list[Effect]:
        """Process one event at local time `now_ns` and return the effects, in order."""
        step = self.step
        out: list[Effect] = []
        if self.halted:
            return out
        step.out = out
        step.now_ns = now_ns
        try:
            if not isinstance(event, MessageReceived):
                needs_pass = self._on_event(event)
            else:
                step.sender = event.sender
                message = event.message
                if not event.verified:
                    needs_pass = step.reject(message, "invalid_signature")
                elif isinstance(message, Word) and is_plain(message, step.sender):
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

    def _on_event(self, event: Event) -> bool:
        """Process an event other than a message. Return whether the rules must be applied."""
        step = self.step
        self.heard.is_settled = False
        step.sender = self.me
        self.rules.now_ns = step.now_ns
        if isinstance(event, TimerFired):
            name = event.timer_id[2]
            if name == DOWNLOAD_TIMER:
                self.catch_up.on_download_timer()
                return False
            self.clock.expire(name)
            if name == REPAIR:
                self._request_lost_messages()
            elif name == LANE_POLL:
                self.transactions.look_for_batches()
                return False
        elif isinstance(event, PayloadReady):
            return self.transactions.on_payload_ready(event)
        elif isinstance(event, BlocksReceived):
            step.sender = event.sender
            if not event.verified:
                return step.reject(event.response, "invalid_signature")
            return self.catch_up.on_blocks(event.response)
        elif isinstance(event, ProposalMiscoded):
            return self._report_bad_proposal(event.proposal)
        elif isinstance(event, Started):
            self.catch_up.start()
            self.rules.start()
        elif isinstance(event, Restarted):
            self._restart()
        return True

    def _on_unsigned_message(self, message: Message) -> bool:
        """Process a message without signed parts. Return whether the rules must be applied."""
        if isinstance(message, StateSyncMessage):
            self.heard.is_settled = False
            if self.catch_up.on_state_sync(message):
                self._after_snapshot()
                return True
        elif isinstance(message, Missing):
            self.catch_up.on_missing(message)
        elif isinstance(message, BlocksRequest):
            self.catch_up.on_blocks_request(message)
        else:
            self.step.reject(message, "not_of_this_protocol")
        return False

    def _after_snapshot(self) -> None:
        """Move the other parts and the rules to the final block of a snapshot just installed."""
        self._set_final_block(self.blocks.tip.block)
        self.transactions.forget_awaited_blocks()
        self.rules.now_ns = self.step.now_ns
        self.rules.after_snapshot()

    def _on_signed_message(self, message: Message) -> bool:
        """Validate a message and count its parts. Return whether the rules must be applied."""
        step = self.step
        tallies = self.heard
        new = False
        contents = contents_of(message, tallies)
        if contents.flaw:
            step.reject(message, contents.flaw)
            # Anybody can attach an invalid proof to another validator's proposal.
            if isinstance(message, BlockWord) and message.by == step.sender:
                return self._report_bad_proposal(message)
            return False
        for certificate, slot, alone in contents.certificates:
            new |= tallies.adopt(certificate, slot, alone)
            new |= self.blocks.certify(certificate, step.now_ns)
        for signed, slot, alone in contents.proposals:
            first = tallies.share(slot, alone) or tallies.add(signed, step.out)
            new |= self.blocks.offer(signed, first, step.now_ns)
            if not first and self._is_second_block(signed):
                new |= self._report_bad_proposal(signed)
        for signed in contents.words:
            new |= tallies.add(signed, step.out)
        return new

    def _is_second_block(self, signed: Word) -> bool:
        """Return whether a proposal's signer has proposed another block in the same slot."""
        earlier = self.heard.said(type(signed), signed.view, signed.height).by.get(signed.by)
        return earlier is not None and earlier.value.id != signed.value.id

    def _report_bad_proposal(self, signed: Word) -> bool:
        """Tell the rules of a proposal that proves its signer faulty. Return whether they acted."""
        self.heard.is_settled = False
        effects = len(self.step.out)
        self.rules.now_ns = self.step.now_ns
        self.rules.upon_bad_proposal(signed)
        return len(self.step.out) > effects

    # Applying the rules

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
        return contents_of(signed, self.heard).is_only_of(self._lane_phases)

    def _apply_rules(self, only_lanes: bool) -> None:
        """Call the protocol's rules repeatedly, until a pass sends, enters and commits nothing."""
        step = self.step
        rules = self.rules
        effects = 0
        step.needs_pass = True
        if step.applied_ns != step.now_ns:
            rules.now_ns = step.applied_ns = step.now_ns
            step.passes = 0
        while step.needs_pass and not self.halted:
            step.needs_pass = False
            step.passes += 1
            effects = len(step.out)
            if self._has_lanes:
                rules.upon_lanes()
            if not only_lanes:
                step.has_missed = step.wakes_on_every_word = False
                rules.upon()
                self._upon_waits = step.has_missed
        if self.heard.thresholds_of is not None:
            # A pass that has had an effect may have left work for the next one.
            is_busy = len(step.out) > effects or bool(self.transactions.changed_lanes)
            self.heard.is_settled = not (is_busy or step.wakes_on_every_word)

    def _ask(self, question: Callable[[Phase], Any], phase: Phase, voters: Electorate) -> Any:
        """Ask the rules about a phase, as if `voters` were the current set."""
        current = self.heard.current
        self._use_validator_set(voters)
        answer = question(phase)
        self._use_validator_set(current)
        return answer

    def _quorum_of(self, phase: Phase, voters: Electorate) -> int:
        """Return the weight that the rules require for a certificate of a phase."""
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

    # The queries and actions that involve several parts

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
        if self.own.spoke(phase, view, height):
            return False
        parents = [self.catch_up.block(parent), *map(self.catch_up.block, others)]
        heights = [-1 if each is None else each.height for each in parents]
        if min(heights) < 0:
            return False
        if self.chained and others:
            raise ValueError("a block with several parents needs `chained = False` in its class")
        if self.chained and height not in (0, heights[0] + 1):
            raise ValueError(f"a block on this parent has height {heights[0] + 1}, not {height}")
        below = self.blocks.held[parent]
        wait_ns = below.seen_ns + self.parameters.min_block_interval_ns - self.step.now_ns
        if wait_ns > 0 and not self.clock.timer(_PACE, wait_ns, parent):
            # The wait ends by the clock, which a message may find advanced before the timer fires.
            self.step.wake_on_every_word()
            return False
        payload = self.transactions.batches(below.next_tx) if self.electorate.loaded else ()
        if payload is None:
            return False
        if only is not None:
            payload = tuple([ref for ref in payload if only(ref)])
        on = QC(below.block.epoch, below.block.view, parent, 0)
        block = Block(
            height, view, max(heights) + 1, self.me, parent, on, None, payload, others=tuple(others)
        )
        return self.own.say(phase, view, block, height, proof=proof)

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
            return self.catch_up.block(block.id)
        return block if held.payload or self.transactions.has_payload(block) else None

    def has_payload(self, block: Block) -> bool:
        """Return whether a held block's transactions are here, for rules that skip `proposal`."""
        return self.transactions.has_payload(block)

    def commit(self, block_id: Unchecked[BlockId | None]) -> bool:
        """Finalize a block and its ancestors once they are present. Return whether it is final.

        The validator halts if the block conflicts with its final chain.
        """
        final = self.heard.final
        held = self.blocks.held.get(block_id) if type(block_id) is bytes else None
        if held is None:
            return self.catch_up.block(block_id) is not None
        block = held.block
        if held.final:
            return True
        path = self.blocks.finalize(held)
        if path is None:
            self.halted = True
            self.step.out.append(Forked("finality", block.parent, (final.id, block.id)))
            return False
        place = self.blocks.commits - len(path)
        for each in path:
            place += 1
            self.step.out.append(self.electorate.commit_effect(each, place))
        self._set_final_block(block)
        self.step.needs_pass = True
        return True

    def _set_final_block(self, block: Block) -> None:
        """Tell the rules and the other parts of a new final block."""
        self.catch_up.stalls = 0
        self.rules.final = block
        self.heard.on_commit(block)
        if self.electorate.later:
            self._use_validator_set(self.electorate.at(block.height + 1))

    def enter(
        self, view: Unchecked[int], height: Unchecked[int] = 0, *, timeout: Unchecked[bool] = False
    ) -> None:
        """Enter a view. Set `timeout` if the previous view failed."""
        if view != self.view or height != self.epoch:
            view, height = index(view), index(height)
            self.rules.view = self.view = view
            self.epoch = height
            reason = "timeout" if timeout else "certificate"
            self.step.out.append(self.electorate.view_effect(height, view, reason))
            self.step.request_pass()

    # Restarts, repair and pruning

    def erase(self) -> None:
        """Lose all state while down, so that the next restart begins at genesis.

        The object stays, because attacks and monitors refer to it.
        """
        self._is_erased = True
        self._begin_at_genesis()

    def _restart(self) -> None:
        """Continue after a crash, and ask the peers at once for what has happened since."""
        if self._is_erased:
            # It does not know what it has signed, and may sign something else in the same views.
            self._is_erased = False
            self.rules.start()
        else:
            self._restore()
        self.catch_up.stalls += 1
        self._request_lost_messages()

    def _restore(self) -> None:
        """Continue from the state on disk, without what the rules declare as lost in a crash."""
        self.state_sync.download = None
        self.own.forget_volatile()
        self.clock.resume()
        for lost in self.rules.forgets:
            if isinstance(lost, str):
                vars(self.rules).pop(lost, None)
            else:
                self.heard.drop(lost)
        self.rules.restart()

    def _request_lost_messages(self) -> None:
        """Treat all open requests as lost, and ask the peers for messages after a stall."""
        self.transactions.forget_requests()
        self.catch_up.request_lost_messages()

    def _prune(self) -> None:
        """Prune old messages and blocks, and set the size at which to prune again."""
        tallies = self.heard
        tallies.is_settled = False
        tallies.forget()
        self.blocks.forget(tallies.block_ids())
        self.own.prune()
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
