"""A validator of the main protocol: chained two-phase BFT as a deterministic state machine.

`Validator` holds the state that all its duties share, starts epochs and views, and hands each event
to the duty that it concerns; see `sim.protocol.duties`. It has no clock, keys or transport, and
returns effects for a driver to carry out. The rules themselves are in `safety`, `pacemaker`,
`chain`, `gate` and `ledger`. See `sim/docs/model/protocol.md` for an overview.

A QC is a quorum certificate and a TC a timeout certificate. An epoch's root is the last block of
the previous epoch. A member is a validator with voting weight in the current epoch.

The driver is the code that connects a validator to the network. An epoch proof shows that the last
block of an epoch was committed. A block's payload is references to batches of transactions.

Source: Gelashvili et al., "Jolteon and Ditto", arXiv:2106.10362, extended by weights and epochs.
"""

from __future__ import annotations

from sim.protocol.chain import Chain
from sim.protocol.duties import catching_up, pools
from sim.protocol.duties.backup import BACKUP_TIMER, Backup
from sim.protocol.duties.certificates import Certificates
from sim.protocol.duties.election import UNKNOWN, Election
from sim.protocol.duties.epochs import Epochs
from sim.protocol.duties.fetching import FETCH_TIMER, SOURCE_TIMER, Fetching
from sim.protocol.duties.leading import Leading
from sim.protocol.duties.timeouts import Timeouts
from sim.protocol.duties.voting import Voting
from sim.protocol.effects import Effect, Persist, PersistentState, Rejected, SetTimer, ViewChanged
from sim.protocol.events import (
    BlocksReceived,
    Event,
    MessageReceived,
    OperationSubmitted,
    PayloadReady,
    Restarted,
    Started,
    TimerFired,
)
from sim.protocol.gate import Refused
from sim.protocol.ledger import Ledger, LedgerState
from sim.protocol.mempool import Mempool
from sim.protocol.messages import (
    BlocksRequest,
    CertificateRequest,
    CertificateResponse,
    EpochProofMessage,
    EvidenceMessage,
    LateVotes,
    Message,
    OperationMessage,
    Proposal,
    TimeoutCertificateMessage,
    TimeoutMessage,
    VoteMessage,
)
from sim.protocol.pacemaker import (
    VIEWS_BEHIND,
    ConsensusParameters,
    Pacemaker,
    View,
    cache_view,
    members,
    views_of,
)
from sim.protocol.safety import SafetyRules
from sim.protocol.state_sync.download import TIMER as DOWNLOAD_TIMER
from sim.protocol.state_sync.messages import Chunk, ChunkRequest, SnapshotOffer, SnapshotRequest
from sim.protocol.state_sync.of_chain import ChainSource
from sim.protocol.state_sync.service import StateSync
from sim.protocol.sync import message_name
from sim.protocol.types import Timeout, ValidatorId


class Validator:
    """Follows the chain, votes, times out and leads. No event makes `handle` raise an error.

    Drivers call `handle`, `room_for` and `count_timeouts`. The other methods serve the duties.
    """

    def __init__(self, me: ValidatorId, parameters: ConsensusParameters, ledger: Ledger) -> None:
        self.me = me
        self.parameters = parameters
        self.ledger = ledger
        self.now_ns = 0
        self.has_reputation = ledger.parameters.leader_window > 0
        """Whether failed leaders lose turns."""
        self.guards_turns = self.has_reputation
        """Whether a turn is guarded against the leaders before and after it, and against a short
        timer. Leader reputation needs that, since it blames the leader of a failed view. The duty
        `backup` is on, padded blocks are refused, and only a commit ends the timer's backoff."""
        self.has_secret_leaders = ledger.parameters.secret_leaders
        """Whether the duty `election` names the leaders, instead of a schedule."""
        self._reset_to_genesis()

    def handle(self, event: Event, now_ns: int) -> list[Effect]:
        """Process one event at local time `now_ns` and return the effects, in order.

        `now_ns` is only compared with earlier times of the same validator, so clocks need not
        agree. After a safety violation with `on_safety_violation: halt`, all events are ignored.
        """
        out: list[Effect] = []
        if self.chain.halted:
            return out
        self.now_ns = now_ns
        if isinstance(event, MessageReceived):
            if event.verified:
                self.receive(event.sender, event.message, out)
            else:
                out.append(Rejected(event.sender, message_name(event.message), "invalid_signature"))
        elif isinstance(event, PayloadReady):
            if event.request_id == self.leading.request_id:
                self.leading.on_payload(self, event, out)
            else:
                self.voting.on_payload(self, event, out)
        elif isinstance(event, TimerFired):
            self._on_timer(event, out)
        elif isinstance(event, BlocksReceived):
            catching_up.on_blocks(self, event, out)
        elif isinstance(event, OperationSubmitted):
            pools.submit(self, event.operation, out)
        elif isinstance(event, Restarted):
            self._restart(event.persisted, out)
        elif isinstance(event, Started):
            self._start(out)
        return out

    @property
    def halted(self) -> bool:
        """Whether the validator has stopped permanently because it saw two conflicting commits."""
        return self.chain.halted

    def room_for(self, timeout: Timeout) -> tuple[int, tuple[int, ...]]:
        """Return the weight below which such timeouts can be batched, and the signers' weights.

        As long as their total weight stays below it and no other event comes between them, a driver
        may collect one such timeout of each signer, and pass them to `count_timeouts`.
        """
        return self.timeouts.room_for(self, timeout)

    def count_timeouts(self, messages: list[TimeoutMessage]) -> list[Effect]:
        """Count a batch of timeouts that stays within `room_for`. It can only yield rejections."""
        out: list[Effect] = []
        for message in messages:
            self.timeouts.on_timeout(self, message.timeout.signer, message, out)
        return out

    # Messages and timers

    def receive(self, sender: ValidatorId, message: Message, out: list[Effect]) -> None:
        """Dispatch a verified message to its duty. The frequent kinds come first."""
        if isinstance(message, VoteMessage):
            self.leading.on_vote(self, sender, message, out)
        elif isinstance(message, Proposal):
            self.voting.on_proposal(self, sender, message, out)
        elif isinstance(message, TimeoutMessage):
            self.timeouts.on_timeout(self, sender, message, out)
        elif isinstance(message, CertificateResponse):
            catching_up.on_certificate(self, sender, message.certificate, out)
        elif isinstance(message, LateVotes):
            pools.on_late_votes(self, message, out)
        elif isinstance(message, TimeoutCertificateMessage):
            if message.tc.epoch == self.epoch:
                self.timeouts.receive_tc(self, sender, message.tc, out)
        elif isinstance(message, CertificateRequest):
            catching_up.on_certificate_request(self, sender, message.ref, out)
        elif isinstance(message, BlocksRequest):
            catching_up.on_blocks_request(self, sender, message, out)
        elif isinstance(message, EpochProofMessage):
            self.epochs.on_proof(self, sender, message.proof, out)
        elif isinstance(message, EvidenceMessage):
            pools.accuse(self, message.evidence, out, gossip=False)
        elif isinstance(message, OperationMessage):
            pools.on_operation(self, sender, message.operation, out)
        elif isinstance(message, (SnapshotRequest, SnapshotOffer, ChunkRequest, Chunk)):
            catching_up.on_state_sync(self, sender, message, out)

    def refuse(self, sender: ValidatorId, refused: Refused, out: list[Effect]) -> None:
        """Report a certificate, block or proof that has failed validation."""
        out.append(Rejected(sender, refused.what, refused.reason))
        if refused.reason == "not_the_root":
            # The sender started this epoch from another root. Our proof lets it see the fork.
            self.epochs.send_last_proof(self, sender, out)

    def _on_timer(self, event: TimerFired, out: list[Effect]) -> None:
        """Dispatch a timer by its purpose, ignoring those of another epoch or view."""
        epoch, number, purpose = event.timer_id
        if purpose == DOWNLOAD_TIMER:
            self.state_sync.on_timer(ChainSource(self.chain), self.now_ns, out)
        elif purpose == FETCH_TIMER:
            self.sync.on_tick(self, out)
        elif purpose == SOURCE_TIMER:
            self.sync.on_overdue(self, out)
        elif epoch != self.epoch:
            return
        elif purpose == "poll":
            # Only the timer of the latest poll counts, so that polls do not multiply.
            if number == self._polls:
                self._poll(out)
        elif number == self.view:
            # The timer is of the current view. Timers of earlier views are ignored.
            if purpose == "propose":
                self.leading.maybe_propose(self, out)
            elif purpose == BACKUP_TIMER:
                self.backup.on_timer(self, out)
            elif purpose == "view" and (self.state_sync.is_busy or self.sync.is_far_behind(self)):
                # The view has long ended. Peers in later epochs would answer a timeout with a
                # proof, and these would take the link from the download.
                self.set_view_timer(out)
            elif purpose == "view" and self.is_member:
                self.timeouts.time_out(self, out)

    def next_request_id(self) -> int:
        """Return an unused id for a request for transactions."""
        self._requests += 1
        return self._requests

    # Start and restart

    def _reset_to_genesis(self) -> None:
        """Reset all state, including the blocks, to genesis."""
        parameters = self.parameters
        self.chain = Chain(
            self.ledger,
            keep=parameters.store_blocks,
            on_safety_violation=parameters.on_safety_violation,
            margin_ppm=parameters.fork_margin_ppm,
            fork_rule=parameters.fork_rule,
        )
        self._reset_volatile()

    def _reset_volatile(self) -> None:
        """Reset the state that a crash loses: everything except the chain."""
        parameters = self.parameters
        self.pool = Mempool(refs=parameters.mempool_refs, operations=parameters.mempool_operations)
        self.sync = Fetching()
        self.state_sync = StateSync(self.me, parameters)
        self.epochs = Epochs()
        self._polls = 0
        self._requests = 0
        self._restored: PersistentState | None = None
        self._join_epoch()

    def _join_epoch(self) -> None:
        """Adopt the chain's current epoch, and reset the state that lasts for one epoch."""
        epoch = self.chain.epoch
        self.epoch = epoch.epoch
        self.is_member = epoch.weights.weights[self.me] > 0
        self.view = 0
        self._views = views_of(epoch, self.parameters)
        self.safety = SafetyRules(self.me, self.epoch)
        self.pacemaker = Pacemaker(self.parameters, epoch)
        self.voting = Voting()
        self.leading = Leading()
        self.backup = Backup()
        self.election = Election()
        self.timeouts = Timeouts()
        self.certificates = Certificates()

    def _restart(self, persisted: PersistentState | None, out: list[Effect]) -> None:
        """Restart from the persisted state, or from genesis if the crash has lost that state."""
        if persisted is None:
            self._reset_to_genesis()
        else:
            self._reset_volatile()
            self._restored = persisted
        self._start(out)
        if self.is_member:
            # The chain may have moved on during the downtime. Non-members asked in `_poll`.
            self._ask_a_member(out)

    def _start(self, out: list[Effect]) -> None:
        self.chain.announce(out)
        self._start_views(out)

    def enter_epoch(self, out: list[Effect]) -> None:
        """Start to take part in the epoch that the chain is in now."""
        self.chain.announce(out)
        self.requeue_payload(out)
        # Drop the old epoch's late votes. Views restart, so they would collide with new ones.
        self.pool.votes.clear()
        self._start_views(out)
        self.epochs.on_entered(self, out)

    def _start_views(self, out: list[Effect]) -> None:
        """Start an epoch in view 1, or in the view that the persisted state records for it."""
        self._join_epoch()
        restored = self._restored
        view = 1
        if restored is not None and restored.epoch > self.epoch:
            # This validator has already signed in a later epoch. It no longer knows what it signed
            # in this one, so it must not sign until it has caught up.
            self.is_member = False
        elif restored is not None:
            self._restored = None
            if restored.epoch == self.epoch:
                view = self._restore(restored, out)
        if self.is_member:
            self.persist(out)
        self.enter(max(view, self.chain.high_qc.view + 1), "epoch", out)
        self._poll(out)

    def _restore(self, disk: PersistentState, out: list[Effect]) -> int:
        """Restore this epoch's persisted state, and return the view that this validator was in."""
        self.safety.restore(disk)
        if disk.high_qc.block not in self.chain.tree:
            # The highest QC survived but its block is missing. Keep it until the block is fetched.
            self.chain.pending[disk.high_qc.block] = disk.high_qc
        # The mempool is lost. Recover the payload of the last vote, in case its block is abandoned.
        self.pool.add_refs(disk.voted_payload, self.final_state().next_tx, out)
        # Resume after the last TC. If no other validator has that TC, falling back to an earlier
        # view would leave the network split over two views for ever.
        tc = self.timeouts.last_tc = disk.high_tc
        if tc is not None and self.has_secret_leaders:
            self.election.on_tc(tc)
        return max(1, disk.last_voted_view, 0 if tc is None else tc.view + 1)

    def persist(self, out: list[Effect]) -> None:
        """Emit the write of the safety state. It must precede the signed message that it covers."""
        out.append(Persist(self.safety.state(self.chain.high_qc, self.timeouts.last_tc)))

    def _poll(self, out: list[Effect]) -> None:
        """If this validator has no voting weight, poll for blocks, as it may get no broadcasts."""
        pools.ask_to_return(self, out)
        if not self.is_member:
            self._ask_a_member(out)
            out.append(SetTimer((self.epoch, self._polls, "poll"), self.parameters.timer_base_ns))

    def _ask_a_member(self, out: list[Effect]) -> None:
        """Request the latest blocks from a member, a different one each time."""
        self._polls += 1
        everyone = [each for each in members(self.chain.epoch) if each != self.me]
        peer = everyone[(self.me + self._polls) % len(everyone)]
        self.sync.poll(self, peer, out)

    # Views

    def leader(self, view: int) -> ValidatorId:
        """Return the leader of a view of this epoch, or a guess by weight while it is secret."""
        who = self.known_leader(view)
        return self._view_facts(view).leader if who == UNKNOWN else who

    def known_leader(self, view: int) -> ValidatorId:
        """Return the leader of a view of this epoch, or `UNKNOWN` while it is secret."""
        if self.has_secret_leaders:
            return self.election.leader(self, view)
        return self.elected(self._view_facts(view).leader, view)

    def collector(self, view: int) -> ValidatorId:
        """Return who collects the votes of a view, or `UNKNOWN` while that is secret."""
        return self.election.collector(view) if self.has_secret_leaders else self.leader(view + 1)

    def leads(self, view: int) -> bool:
        return self.known_leader(view) == self.me

    def elected(self, scheduled: ValidatorId, view: int) -> ValidatorId:
        """Return the scheduled leader, or its substitute if leader reputation skips it."""
        if not self.has_reputation:
            return scheduled
        return self.ledger.elected(scheduled, view, self.chain.epoch, self.chain.tree.final.id)

    def _view_facts(self, view: int) -> View:
        views = self._views
        return views.get(view) or cache_view(views, view, self.chain.epoch, self.parameters)

    def on_new_qc(self, out: list[Effect]) -> None:
        """Resume everything that was waiting for a higher certificate."""
        if self.chain.high_qc.view >= self.view:
            self.enter(self.chain.high_qc.view + 1, "certificate", out)
        if self.timeouts.deferred:
            self.timeouts.count_deferred(self, out)
        if self.timeouts.last_tc is not None:
            # A leader that restarted after a TC may have been waiting for this QC's block.
            self.leading.maybe_propose(self, out)

    def enter(self, view: int, reason: str, out: list[Effect]) -> None:
        """Move to `view`, start its timer, and propose if this validator is its leader."""
        known = self._view_facts(view)
        certified = reason == "certificate"
        self.view = view
        # As in Aptos, only a commit ends the backoff. Otherwise a block that needs a longer timer
        # would never follow a certified one.
        keeps = certified and self.guards_turns and self.final_state().view < view - 2
        self.pacemaker.enter(view, progress=reason != "timeout", keeps_backoff=keeps)
        out.append(known.entered if certified else ViewChanged(self.epoch, view, reason))
        if self.has_secret_leaders:
            self.election.on_entered(self)
        if self.leading.collectors:
            self.leading.forward_late_votes(self, view, out)
        if len(self.voting.proposals) > 2 * VIEWS_BEHIND:
            self.voting.forget_old_views(view)
        if self.is_member:
            if certified and not keeps:
                out.append(known.timer)
            else:
                self.set_view_timer(out)
            if self.has_secret_leaders or self.elected(known.leader, view) == self.me:
                self.leading.maybe_propose(self, out)
            if self.guards_turns:
                self.backup.on_entered(self, out, by_qc=reason != "timeout")
            # The timeouts of this view may have arrived before the certificate that leads into it.
            self.timeouts.maybe_join(self, out)

    def set_view_timer(self, out: list[Effect]) -> None:
        out.append(SetTimer((self.epoch, self.view, "view"), self.pacemaker.delay_ns()))

    # The ledger

    def final_state(self) -> LedgerState:
        """Return the ledger's state after the last final block."""
        return self.ledger.state(self.chain.tree.final.id)

    def requeue_payload(self, out: list[Effect]) -> None:
        """Return the payload of abandoned branches to the mempool."""
        returned = self.chain.returned
        self.chain.returned = []
        self.pool.add_refs(returned, self.final_state().next_tx, out)
