"""Carry out the effects of simulated validators, and feed them their events.

The driver dispatches effects, runs timers, keeps the persisted state, and answers requests for
payload and blocks. A validator's protocol state machine runs unchanged: only this module
and `sim.live` differ between a simulation and real sockets.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any, get_args

from sim.attacks.base import Alarm, Corrupted, Delayed, TwinCommitted
from sim.engine.availability.stated import certificate_costs
from sim.engine.links.transfers import BURST_BYTES
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import Payload
from sim.engine.recording.chain_rows import ChainRows
from sim.engine.recording.pauses import EVERYONE
from sim.engine.transport.node import ArmedTimer, MessageReceiver, Node, state_machine_of
from sim.engine.transport.transmission import Transmission
from sim.engine.transport.transport import Transport
from sim.engine.validators.execution_gate import ExecutionGate
from sim.monitor.monitors import Monitors
from sim.protocol.effects import (
    Broadcast,
    Certified,
    Committed,
    Dropped,
    Effect,
    Fsync,
    Observation,
    Persist,
    Rejected,
    RequestBlocks,
    RequestPayload,
    Send,
    SetTimer,
    ViewChanged,
)
from sim.protocol.events import (
    BlocksReceived,
    Event,
    MessageReceived,
    PayloadReady,
    ProposalMiscoded,
    Restarted,
    TimerFired,
)
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import (
    BlocksRequest,
    BlocksResponse,
    Message,
    Proposal,
    VoteMessage,
    is_statement,
    proposed_block,
    wire_size_bytes,
)
from sim.protocol.types import Block
from sim.protocol.validator import Validator
from sim.protocol.words import FARTHEST, Again, Certificate, Missing, Word, parts
from sim.world.agents.kinds import NEVER
from sim.world.crypto.signing import Signatures


class Driver(MessageReceiver):
    """Drives all validators of one run.

    The `monitors` receive, in order, every observation, every message when it is signed, and every
    proposal when it is made and when it is sent. `transport_to` builds the transport that delivers
    to this driver.
    """

    def __init__(
        self,
        *,
        resolved: ResolvedNetwork,
        payload: Payload,
        signatures: Signatures,
        monitors: Monitors,
        chain_rows: ChainRows,
        transport_to: Callable[[MessageReceiver], Transport],
    ) -> None:
        scenario = resolved.scenario
        self.env = resolved.env
        self.queue = resolved.env.queue
        self.nodes = resolved.nodes
        self.payload = payload
        self.signatures = signatures
        self._monitors = monitors
        self._chain_rows = chain_rows
        self._absent = chain_rows.rejoins.absent
        self._pauses = chain_rows.pauses
        self._sent = chain_rows.pauses.sent
        conduct = chain_rows.conduct
        self._receipts = conduct if conduct is not None and conduct.keeps_receipts else None
        self._lagging = chain_rows.pauses.executing
        self._actions: dict[type, Callable[[Node, Any], None]] = {
            Broadcast: self._broadcast,
            RequestPayload: self._request_payload,
            RequestBlocks: self._request_blocks,
            Certified: self._on_certified,
            Certificate: self._on_certificate,
            Dropped: self._on_dropped,
            Delayed: self._hold_back,
            Alarm: self._set_alarm,
            Fsync: self._fsync,
            Corrupted: self._on_corrupted,
            TwinCommitted: self._on_twin_committed,
        }
        for kind in get_args(Observation):
            self._actions.setdefault(kind, self._notify_monitors)
        self._certificate_costs = certificate_costs(scenario, resolved.costs)
        # A process waits for its own storage, and a round may be shorter than a write.
        waits_for_fsync = scenario.validators.process is None and scenario.lockstep is None
        self._fsync_ns = scenario.validators.fsync_ns if waits_for_fsync else 0
        self._sizes: dict[type, int] = {}
        self._last_signed: tuple[Any, Any, int] = (None, None, 0)
        self._responses: deque[tuple[Node, Event]] = deque()
        self._awaited_batches: dict[tuple[int, int], tuple[RequestPayload, int]] = {}
        """By validator and request id: a request that waits for a new batch, and until when."""
        self._gate: ExecutionGate | None = None
        lag = scenario.consensus.execution_lag
        execution = payload.execution
        if lag is not None and execution is not None and execution.stages:
            self._gate = ExecutionGate(
                resolved, execution, lag, chain_rows, signatures, self._resume
            )
        self.transport = transport_to(self)
        payload.connect(self.transport)

    # -- events in ----------------------------------------------------------------------------

    def deliver(self, node: Node, sent: Transmission) -> None:
        """Hand a message that has arrived to the state machine of validator `node`."""
        event = sent.event
        if event is None:
            event = self._event(node, sent)
        now = self.queue.now_ns
        if self._monitors.context.parting is not None and sent.verified:
            self._monitors.on_heard(node.id, sent.sender, now)
        if self._receipts is not None:
            valid = not isinstance(event, (MessageReceived, BlocksReceived)) or event.verified
            self._receipts.count_receipt(node.id, sent.sender, sent.message, valid, now)
        effects = self._step(node, event, now)
        if effects:
            self.execute(node, effects)
            if self._responses:
                self._deliver_responses(now)

    def on_miscoded(self, node: Node, sent: Transmission, known_ns: int) -> None:
        """Tell a validator that runs `Rules` of a proposal whose chunks are inconsistent."""
        message = sent.message
        runs_rules = isinstance(state_machine_of(node), Replica)
        if runs_rules and isinstance(message, Word) and message.by == sent.sender:
            self._call_later(node, known_ns, self.handle, ProposalMiscoded(message))

    def count(self, node: Node, ballots: list[Any]) -> None:
        """Hand `node` ballots that stay below its next threshold, and record rejected ones."""
        validator = node.validator
        if isinstance(validator, Replica):
            validator.heard.add_all(ballots)
        elif isinstance(validator, Validator):
            if self._monitors.context.parting is not None:
                for ballot in ballots:
                    self._monitors.on_heard(node.id, ballot.timeout.signer, self.queue.now_ns)
            if self._receipts is not None:
                for ballot in ballots:
                    self._receipts.count_receipt(node.id, ballot.timeout.signer, ballot, True, -1)
            self.execute(node, validator.count_timeouts(ballots))

    def _step(self, node: Node, event: Event, now_ns: int) -> list[Effect]:
        """Pass an event to a validator, after the ballots that came before it.

        The branches let compiled code call known classes directly.
        """
        validator = node.validator
        if node.buffers:
            self.transport.bulk.count_ballots(node)
        if isinstance(validator, Validator):  # noqa: SIM114
            effects = validator.handle(event, now_ns)
        elif isinstance(validator, Replica):
            effects = validator.handle(event, now_ns)
        else:
            effects = validator.handle(event, now_ns)
        if node.buffers:
            self.transport.bulk.review_ballots(node)
        return effects

    def _event(self, node: Node, sent: Transmission) -> Event:
        """Return the event for a message that reaches `node`; cache it if receivers share it."""
        sender = sent.sender
        message = sent.message
        verified = sent.verified
        doubted = verified and self.signatures.needs_verification(sender, message)
        if doubted and sender != node.id:
            verified = sent.proven = sent.proven or self.signatures.verify(sender, message)
            if verified:
                self._monitors.on_received(node.id, self.queue.now_ns, message)
            else:
                self.transport.inbound.blame(node, sent)
        if type(message) is Missing or type(message) is BlocksRequest:
            self.transport.connections.repeats.on_request(node.id, sender, sent.made_ns)
        event: Event
        if type(message) is BlocksResponse:
            event = BlocksReceived(sender, message, verified)
        else:
            event = MessageReceived(sender, message, verified)
        if not doubted:
            sent.event = event
        return event

    def handle(self, node: Node, event: Event) -> None:
        """Hand an event to validator `node`, and carry out its effects, answers included."""
        if node.is_frozen:
            node.postpone(self._call_if_alive, (node, node.life, self.handle, event))
            return
        now = self.queue.now_ns
        if type(event) is Restarted:
            self._chain_rows.rejoins.on_restart(node.id, now)
            if self._gate is not None:
                self._gate.on_restart(node)
        effects = self._step(node, event, now)
        if effects:
            self.execute(node, effects)
            if self._responses:
                self._deliver_responses(now)

    def _deliver_responses(self, now_ns: int) -> None:
        """Hand validators the immediate answers to their requests, and execute the effects."""
        while self._responses:
            node, answer = self._responses.popleft()
            self.execute(node, self._step(node, answer, now_ns))

    def execute(self, node: Node, effects: list[Any]) -> None:
        """Carry out `effects` in order."""
        for effect in effects:
            if self._lagging and node.id in self._lagging and self._withholds(node, effect):
                continue
            kind = type(effect)  # An `isinstance` that fails costs several times as much.
            if kind is Send:
                self._send(node, effect)
            elif kind is Committed or kind is ViewChanged:
                if kind is Committed and self._gate is not None:
                    self._gate.on_commit(node, effect)
                self._monitors.observe(node.id, self.queue.now_ns, effect)
            elif kind is SetTimer:
                self._set_timer(node, effect)
            elif kind is Persist:
                node.persisted = effect.state
            else:
                self._actions[kind](node, effect)

    def _withholds(self, node: Node, effect: Any) -> bool:
        return self._gate is not None and self._gate.withholds(node, effect)

    def _resume(self, node: Node, effects: list[Any]) -> None:
        """Carry out effects that were withheld, answers included."""
        self.execute(node, effects)
        self._deliver_responses(self.queue.now_ns)

    def _fsync(self, node: Node, effect: Fsync) -> None:
        node.durable_ns = self.queue.now_ns + self._fsync_ns

    def _hold_back(self, node: Node, held: Delayed) -> None:
        """Execute an effect after the delay that an attack or a fault has put on it."""
        effect = held.effect
        if isinstance(effect, (Send, Broadcast)):
            what = "held vote" if proposed_block(effect.message) is None else "held proposal"
            self._pauses.record_hold(node.id, what, held.delay_ns, self.queue.now_ns)
        if isinstance(effect, (Send, Broadcast)) and type(effect.message) is Proposal:
            block = effect.message.block
            if block.proposer == node.id:
                self._monitors.on_proposed(block, self.queue.now_ns)
        if isinstance(effect, Send) and effect.to == node.id:
            self._record_own_proposal(effect.message)
        self._call_later(node, self._deadline_ns(held.delay_ns), self.execute, [held.effect])

    def _deadline_ns(self, delay_ns: int) -> int:
        """Return when a delay that a protocol or an attack asks for ends: now, if it is overdue."""
        now = self.queue.now_ns
        return now + delay_ns if delay_ns > 0 else now

    def _call_later(
        self, node: Node, when_ns: int, act: Callable[[Node, Any], None], value: Any
    ) -> None:
        """Call `act(node, value)` at `when_ns`, unless the node goes down before."""
        self.queue.at(when_ns, self._call_if_alive, (node, node.life, act, value))

    def _call_if_alive(self, due: tuple[Node, int, Callable[[Node, Any], None], Any]) -> None:
        """Make a scheduled call, unless its validator has crashed since. A frozen one waits."""
        node, life, act, value = due
        if node.is_frozen:
            node.postpone(self._call_if_alive, due)
        elif node.up and life == node.life:
            act(node, value)

    def _set_alarm(self, node: Node, alarm: Alarm) -> None:
        self.queue.at(self._deadline_ns(alarm.delay_ns), self.wake, (node, node.life, alarm.token))

    def wake(self, due: tuple[Node, int, Any]) -> None:
        """Run the attack on a validator when its timer is due, or at its start (token None)."""
        node, life, token = due
        if node.is_frozen:
            node.postpone(self.wake, due)
        elif node.attacked is not None and node.up and life == node.life:
            self.execute(node, node.attacked.on_alarm(token, self.queue.now_ns))
            self._deliver_responses(self.queue.now_ns)

    def _on_corrupted(self, node: Node, effect: Corrupted) -> None:
        self.mark_corrupted(node.id)

    def mark_corrupted(self, node: int) -> None:
        """Stop treating a validator as honest, since an adversary has corrupted it."""
        self._monitors.on_corrupted(node)
        self._chain_rows.on_corrupted(node)

    # -- effects out --------------------------------------------------------------------------

    def _notify_monitors(self, node: Node, effect: Any) -> None:
        self._monitors.observe(node.id, self.queue.now_ns, effect)

    def _on_certified(self, node: Node, effect: Certified) -> None:
        # The collector of a certificate has already verified its signatures one by one.
        self.transport.inbound.cache_certificates(node, ((effect.qc.id(), 0),))
        self._monitors.observe(node.id, self.queue.now_ns, effect)

    def _on_twin_committed(self, node: Node, effect: TwinCommitted) -> None:
        self._chain_rows.on_twin_committed(node.id, self.queue.now_ns, effect.commit)

    def _on_certificate(self, node: Node, certificate: Certificate) -> None:
        """Cache a certificate as verified at `node`, and record and monitor it if it is new."""
        self.transport.inbound.cache_certificates(node, ((certificate.signed_bytes(), 0),))
        seen = self._chain_rows.certificates.first_certificate(
            node.id, self.queue.now_ns, certificate
        )
        if seen is not None:
            self._monitors.observe(node.id, self.queue.now_ns, seen)

    def _on_dropped(self, node: Node, effect: Dropped) -> None:
        """Return dropped batches to the payload source, and tell the monitors."""
        if effect.refs:
            self.payload.give_back(node.id, effect.refs)
        self._monitors.observe(node.id, self.queue.now_ns, effect)

    def _send(self, node: Node, effect: Send) -> None:
        """Sign a message if needed and send it to one validator, omitting redundant repeats."""
        to = effect.to
        message = effect.message
        self._sent.append((node.id, type(message), to))
        if type(message) is VoteMessage:
            self.payload.on_vote(node.id, message.vote.block, self.queue.now_ns)
        ready = max(self.queue.now_ns, node.durable_ns)
        if self.signatures.needs_signature(node.id, message):
            message, ready = self._sign(node, message)
        if to == node.id:
            self._record_own_proposal(message)
            self.transport.inbound.loop_back(node, message, ready)
            return
        size = self._sizes.get(type(message))
        if size is None or not is_statement(message):
            if isinstance(message, (Again, BlocksResponse)):
                reply = self.transport.connections.repeats.without_repeats(node, to, message)
                if reply is None:
                    return
                message = reply
            if self.transport.outbound.repeat(node, to, message):
                return
            size = self._size(message)
            if to in self._still_sending(node, message, size):
                return
            self._record_proposal(node, message, size)
        self.transport.outbound.send(node, to, message, size, ready)

    def _broadcast(self, node: Node, effect: Broadcast) -> None:
        """Sign a message if needed and broadcast it, skipping peers with a copy in transit."""
        message = effect.message
        ready = max(self.queue.now_ns, node.durable_ns)
        self._sent.append((node.id, type(message), EVERYONE))
        if self.signatures.needs_signature(node.id, message):
            message, ready = self._sign(node, message)
        size = self._size(message)
        self._record_proposal(node, message, size)
        if peers := self._still_sending(node, message, size):
            effect = effect._replace(hop_delays_ns=tuple([(to, None) for to in peers]))
        self.transport.broadcasts.broadcast(node, effect, message, size, ready)
        if not is_statement(message):
            self._pauses.record_wait(node.id, "uplink", node.uplink.backlog_ns(ready))

    def _still_sending(self, node: Node, message: Message, size_bytes: int) -> list[int]:
        """Return the peers to which a message is repeated while it is still on its way."""
        if size_bytes <= BURST_BYTES or not isinstance(message, Word):
            return []
        return self.transport.connections.repeats.still_sending(node, message)

    def is_trusted(self, sender: int, message: Message) -> bool:
        """Return whether the signatures of a message count as valid without a check."""
        return not self.signatures.needs_verification(sender, message)

    def suspect(self, node: Node, peer: int, reason: str) -> None:
        """Record that a defence of validator `node` has acted against a peer."""
        if node.attacked is None:
            self._notify_monitors(node, Rejected(peer, "peer", reason))

    def _record_own_proposal(self, message: Message) -> None:
        """Record a proposal that a validator sends to itself, and perhaps to nobody else."""
        if isinstance(message, Proposal):
            self._chain_rows.blocks.on_built(message.block, self.queue.now_ns, self._size(message))
        elif isinstance(message, Word) and isinstance(block := message.value, Block):
            self._chain_rows.blocks.on_built(block, self.queue.now_ns, self._size(message))

    def _record_proposal(self, node: Node, message: Message, size_bytes: int) -> None:
        """Record a proposal when it is sent, unless the sender forged it in another's name."""
        now = self.queue.now_ns
        if isinstance(message, Proposal):
            if message.block.proposer == node.id or self.signatures.verify(node.id, message):
                self._chain_rows.blocks.on_proposed(message.block, now, size_bytes)
                self._monitors.on_proposed(message.block, now)
        elif isinstance(message, (Word, Again)) and not is_statement(message):
            # An attacker may hide its proposal inside any message.
            for part in parts(message):
                if isinstance(part, Block) and 0 <= part.view | part.epoch < FARTHEST:
                    self._chain_rows.blocks.on_proposed(part, now, size_bytes)

    def _size(self, message: Message) -> int:
        """Return the size on the wire; all votes are equal, and so are all timeouts."""
        if isinstance(message, Proposal):
            certificates_bytes = self._certificate_costs.proposal_bytes(len(message.block.payload))
            return wire_size_bytes(message, self._chain_rows.sizes) + certificates_bytes
        if not is_statement(message):
            return wire_size_bytes(message, self._chain_rows.sizes)
        size = self._sizes.get(type(message))
        if size is None:
            size = wire_size_bytes(message, self._chain_rows.sizes)
            if type(message) is VoteMessage:
                size += self._certificate_costs.per_vote_bytes
            self._sizes[type(message)] = size
        return size

    def _sign(self, node: Node, message: Message) -> tuple[Message, int]:
        """Sign a message on its sender's CPU, and return it with the time when it is on disk.

        A message that one `handle` both sends to itself and broadcasts is one object, and is signed
        once. A copy that is sent after that time is signed again.
        """
        last = self._last_signed
        if last[0] is message and last[2] >= self.queue.now_ns:
            return last[1], last[2]
        self._monitors.observe(node.id, self.queue.now_ns, message)
        if self._absent and node.id in self._absent:
            self._chain_rows.rejoins.on_signed(node.id, self.queue.now_ns, message)
        signed = self.signatures.sign(node.id, message)
        ready = self.transport.outbound.sign(node)
        if ready - self.queue.now_ns > self._pauses.shortest_wait_ns:
            self._pauses.record_wait(node.id, "cpu", ready - self.queue.now_ns)
        ready += self._fsync_ns
        self._last_signed = (message, signed, ready)
        return signed, ready

    def _set_timer(self, node: Node, effect: SetTimer) -> None:
        """Set a timer. It replaces the last one of the same purpose, such as the view timer.

        Each purpose has one valid entry in the event queue. If that entry is due before the timer,
        it is scheduled again.
        """
        fields: tuple[Any, ...] = effect  # Compiled code would unpack and rebuild a typed id.
        timer_id = fields[0]
        purpose = timer_id[2]
        due = self._deadline_ns(effect.delay_ns)
        pending = node.timers.get(purpose)
        if pending is None or pending.wake_ns > due:
            self._schedule_timer(node, timer_id, due)
        else:
            pending.id = timer_id
            pending.due_ns = due

    def _schedule_timer(self, node: Node, timer_id: tuple[int, int, str], due: int) -> None:
        node.timers[timer_id[2]] = ArmedTimer(timer_id, due)
        self.queue.at(due, self._timer_due, (node, node.life, timer_id[2], due))

    def due_ns(self, node: int) -> dict[str, int]:
        """Return when the armed timers of a validator are due, by purpose."""
        return {purpose: timer.due_ns for purpose, timer in self.nodes[node].timers.items()}

    def move_timer(self, node: int, purpose: str, due_ns: int) -> None:
        """Move an armed timer to another time, not before now."""
        struck = self.nodes[node]
        self._schedule_timer(struck, struck.timers[purpose].id, due_ns)

    def _timer_due(self, alarm: tuple[Node, int, str, int]) -> None:
        """Fire a validator's timer, unless it was cancelled or moved since it was scheduled."""
        node, life, purpose, wake = alarm
        armed = node.timers.get(purpose)
        if not node.up or life != node.life or armed is None or armed.wake_ns != wake:
            return
        if node.is_frozen:
            node.postpone(self._timer_due, alarm)
            return
        timer_id = armed.id
        due = armed.due_ns
        if due > self.queue.now_ns:
            self._schedule_timer(node, timer_id, due)
            return
        del node.timers[purpose]
        self._pauses.on_timer(node, self.queue.now_ns)
        self.handle(node, TimerFired(timer_id))

    def _request_payload(self, node: Node, effect: RequestPayload) -> None:
        """Wait for the batches that a request names or asks for, or respond with the new ones."""
        now = self.queue.now_ns
        if effect.refs:
            self._await_payload(node, effect, now)
        elif effect.own_from is not None or effect.any_from is not None:
            self._await_batch(node, effect)
        else:
            refs = self.payload.new_refs(node.id, now, effect.final_tx)
            if self._receipts is not None:
                self._receipts.note_batches(node.id, refs)
            self._responses.append((node, PayloadReady(refs, effect.request_id)))

    def _await_payload(self, node: Node, effect: RequestPayload, since_ns: int) -> None:
        """Answer a request once the validator holds its batches. Its wait began at `since_ns`."""
        now = self.queue.now_ns
        ready = self.payload.ready_ns(node.id, effect.refs, now)
        if ready <= now:
            self._responses.append((node, PayloadReady(effect.refs, effect.request_id)))
            return
        self._pauses.record_payload_wait(node.id, since_ns, ready)
        if self._receipts is not None and now > since_ns:
            self._receipts.note_wait(node.id, now - since_ns)
        if ready < NEVER:
            self._call_later(node, ready, self._request_payload_again, (effect, since_ns))

    def _request_payload_again(self, node: Node, asked: tuple[RequestPayload, int]) -> None:
        self._await_payload(node, asked[0], asked[1])
        self._deliver_responses(self.queue.now_ns)

    def _await_batch(self, node: Node, effect: RequestPayload) -> None:
        """Answer a request for a new batch once the validator has one."""
        now = self.queue.now_ns
        request_id = effect.request_id
        if effect.any_from is not None:
            ready_ns = self.payload.next_batch_ns(node.id, effect.any_from, now)
        else:
            ready_ns = self.payload.own_batch_ns(node.id, effect.own_from or 0, now)
        if ready_ns > now:
            self._awaited_batches[node.id, request_id] = (effect, ready_ns)
            if ready_ns < NEVER:
                self._call_later(node, ready_ns, self._batch_due, request_id)
        else:
            self._awaited_batches.pop((node.id, request_id), None)
            self._responses.append((node, PayloadReady((), request_id)))

    def _batch_due(self, node: Node, request_id: int) -> None:
        """Look for an awaited batch again, unless a later request has replaced this one."""
        awaited = self._awaited_batches.get((node.id, request_id))
        if awaited is not None and awaited[1] <= self.queue.now_ns:
            self._await_batch(node, awaited[0])
            self._deliver_responses(self.queue.now_ns)

    def _request_blocks(self, node: Node, effect: RequestBlocks) -> None:
        """Send a `BlocksRequest` to the effect's peer."""
        request = BlocksRequest(effect.wanted, effect.above_height, effect.epoch)
        size = self._size(request)
        self.transport.outbound.send(node, effect.peer, request, size, self.queue.now_ns)
