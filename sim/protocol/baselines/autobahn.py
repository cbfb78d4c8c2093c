"""Autobahn: Giridharan et al., "Autobahn: Seamless high speed BFT", SOSP 2024, sections 5.2 to 5.5.

A block is a cut: it orders everything that has been added to the lanes since its parent. A slot is
a height, and its views start at 1. The votes of all validators decide a slot in one phase, and
those of a quorum in two.

Slots run in parallel as in the paper, but blocks form a chain. A validator therefore takes each
step of a slot's first view only after the same step for the parent, or once that is decided. A
decision then implies that the parent cannot lose its own slot.
"""

from sim.protocol.baselines.autobahn_lanes import Car, Lanes, Stored
from sim.protocol.rules import Ballot, Block, BlockWord, Certificate, Word
from sim.protocol.types import PayloadRef
from sim.protocol.words import Phase


class Cut(BlockWord):
    """The paper's Prepare: a new block with its lanes' proofs, or the winner of a view change.

    In a slot's first view, the certificate of an earlier decision is attached as its ticket.
    """

    fresh = False
    max_bytes = 1 << 28


class Prepare(Ballot):
    """The paper's Prep-Vote, sent to the leader."""


class Confirm(Word):
    """The leader's certificate of prepare votes, on the slow path."""

    holds = Certificate


class Acknowledge(Ballot):
    """The paper's Confirm-Ack, sent to the leader."""


class Commit(Word):
    """A certificate that decides a slot: prepare votes of all, or acknowledgements of a quorum."""

    holds = Certificate


class Timeout(Word):
    """The view of the sender's highest confirmed certificate, which is attached, and the view and
    block of its last prepare vote. A view is 0 if there is no such thing."""

    holds = tuple[int, int, bytes]


class Ticket(Word):
    """A quorum of timeouts, and a certificate that is as high as any that they report."""

    holds = tuple[Certificate | None, tuple[Timeout, ...]]


Steps = dict[int, tuple[int, Block]]
"""For each open slot, the last view in which a validator has taken a step, and for which block."""


class Autobahn(Lanes):
    parallel_slots: int = 4
    optimistic_tips: bool = False
    fast_path_wait_ns: int = 200_000_000
    lane_phases = (Car, Stored)

    def start(self) -> None:
        """Initialise the lanes and the vote history, and open the slot after the final block."""
        super().start()
        self.proof: Certificate | None = None
        """The certificate of the highest slot that is known to be decided."""
        self.voted: Steps = {}
        self.confirmed: Steps = {}
        self.open_after(self.final)

    def after_snapshot(self) -> None:
        if self.final.height > self.decided.height:
            self.open_after(self.final)

    def open_after(self, block: Block) -> None:
        """Take `block` as decided, forget the votes up to it, and enter view 1 of the next slot."""
        self.decided = block
        """The last decided block. It becomes final once its transactions are here."""
        self.voted = {slot: v for slot, v in self.voted.items() if slot > block.height}
        self.confirmed = {slot: v for slot, v in self.confirmed.items() if slot > block.height}
        self.enter(1, block.height + 1)

    def turn(self, view: int, height: int = 0) -> int:
        return height + view

    def thresholds_of(self, phase: Phase) -> list[int] | None:
        return [] if phase is Stored else None

    def upon_lanes(self) -> None:
        self.run_lanes()

    def upon(self) -> None:
        """Decide, change view if due, then lead, vote and acknowledge in each parallel slot."""
        self.decide()
        self.change_view()
        # Section 5.4: a slot starts with the proposal of the previous one, up to a limit.
        view = self.view
        parent = self.decided
        for slot in range(parent.height + 1, parent.height + 1 + self.parallel_slots):
            leader = self.leader(self.turn(view, slot))
            if leader == self.me:
                self.lead(view, slot, parent)
            if not self.spoke(Timeout, view, slot):
                self.vote(view, slot, parent, leader)
                self.acknowledge(view, slot, leader)
            if view > 1 or (step := self.step(self.voted, slot, parent)) is None:
                break
            parent = step[1]

    def step(self, steps: Steps, slot: int, parent: Block) -> tuple[int, Block] | None:
        """Return the (view, block) that `steps` holds for a slot, if it extends `parent`."""
        step = steps.get(slot)
        return step if step and step[1].parent == parent.id else None

    # Section 5.2.1: the two phases

    def lead(self, view: int, slot: int, parent: Block) -> None:
        """As leader, propose a cut, then send Commit on the fast path or else Confirm."""
        if not self.spoke(Cut, view, slot):
            self.offer(view, slot, parent)
        votes = self.said(Prepare, view, slot)
        if votes.certificate is None:
            return
        if acknowledged := self.said(Acknowledge, view, slot).certificate:
            self.say(Commit, view, acknowledged, slot)
        agreed = [vote for _, vote in sorted(votes.by.items()) if vote.value == votes.value]
        if self.is_fast(len(agreed)):
            signers = sum(1 << v.by for v in agreed)
            signatures = tuple(v.signature for v in agreed)
            full = votes.certificate._replace(signers=signers, signatures=signatures)
            self.say(Commit, view, full, slot)
        elif not self.fast_path_wait_ns or self.timer(
            f"fast path {slot % self.parallel_slots}", self.fast_path_wait_ns, (slot, view)
        ):
            self.say(Confirm, view, votes.certificate, slot)

    def is_fast(self, voters: int) -> bool:
        return voters == self.n

    def offer(self, view: int, slot: int, parent: Block) -> None:
        """Propose the winner of the previous views, or else a cut of the latest tips."""
        if view > 1:
            if not self.spoke(Ticket, view, slot):
                self.show_ticket(view, slot)
            if (winner := self.winner(view, slot, self.me)) is None:
                return
            if winner:
                if block := self.block(winner):
                    self.say(Cut, view, block, slot)
                return
        # Section 5.4: the ticket shows that at most `parallel_slots` slots are undecided.
        ticket = self.proof if view == 1 and slot > self.parallel_slots else None
        attached = [ticket, *self.open_proofs()]
        self.propose(Cut, view, parent.id, slot, proof=attached, only=self.is_included)

    def is_included(self, batch: PayloadRef) -> bool:
        """Section 5.5.1: a cut has certified tips, the leader's own, and perhaps all others."""
        lane = batch.gateway
        is_trusted = self.optimistic_tips or lane == self.me
        return batch.last < max(self.certified(lane), self.tips[lane] if is_trusted else 0)

    def vote(self, view: int, slot: int, parent: Block, leader: int) -> None:
        """Send Prepare for the leader's cut if it extends `parent`, is safe and is available."""
        cut = self.said(Cut, view, slot).by.get(leader)
        if cut is None or self.spoke(Prepare, view, slot):
            return
        block = self.block(cut.value.id)
        if block is None or block.parent != parent.id:
            return
        winner = self.winner(view, slot, leader) if view > 1 else b""
        if winner not in (b"", block.id):
            return
        if not winner:
            # Only tips without a proof of availability must be here before the vote.
            self.note_proofs(cut)
            tips = tuple(ref for ref in block.payload if ref.last >= self.certified(ref.gateway))
            if not self.holds(tips):
                return
        self.voted[slot] = (view, block)
        self.say(Prepare, view, block.id, slot, to=leader)

    def acknowledge(self, view: int, slot: int, leader: int) -> None:
        """Acknowledge the leader's Confirm if its block extends the previous slot's block."""
        confirm = self.said(Confirm, view, slot).by.get(leader)
        if confirm is None or confirm.value[:3] != (Prepare, view, slot):
            return
        block = self.block(confirm.value.value)
        before = self.confirmed.get(slot - 1)
        parent = self.decided if before is None else before[1]
        if block and block.parent == parent.id and (before is None or before[0] == 1):
            self.confirmed[slot] = (view, block)
            self.say(Acknowledge, view, block.id, slot, to=leader)

    def decide(self) -> None:
        """Section 5.2.2: note decisions, and commit the decided blocks whose batches are here."""
        announced = [word.value for word in self.news(Commit)]
        for proof in announced + self.tickets_ahead():
            is_fast = proof.phase is Prepare and self.is_fast(proof.signers.bit_count())
            is_later = proof.height > (self.proof.height if self.proof else 0)
            if is_later and (is_fast or proof.phase is Acknowledge):
                self.proof = proof
        is_new = self.proof and self.proof.height > self.decided.height
        if is_new and self.proof and (decided := self.block(self.proof.value)):
            self.open_after(decided)
        path = []
        block = self.decided
        while block.height > self.final.height:
            path.append(block)
            block = self.parent(block)
        for block in reversed(path):
            if not (self.holds(block.payload) and self.commit(block.id)):
                break

    def tickets_ahead(self) -> list[Certificate]:
        """Return the certificates on the cuts of the first slot that is not open here yet."""
        slot = self.decided.height + 1 + self.parallel_slots
        cuts = self.said(Cut, 1, slot).by.values()
        return [each for cut in cuts for each in cut.proof if isinstance(each, Certificate)]

    # Section 5.3: view change, in the lowest open slot

    def change_view(self) -> None:
        """Join or complete a view change for the first undecided slot, or time out in its view."""
        slot = self.decided.height + 1
        if joined := self.ahead(Timeout, self.view - 1, slot):
            self.enter(joined, slot, timeout=True)
            self.give_up(joined, slot)
        if self.said(Timeout, self.view, slot).weight >= self.quorum:
            self.enter(self.view + 1, slot, timeout=True)
        view = self.view
        # A cut on a parent that has lost its slot can get no votes, so nobody waits for them.
        cut = self.said(Cut, view, slot).by.get(self.leader(self.turn(view, slot)))
        is_stranded = cut is not None and cut.value.parent != self.decided.id
        if self.timer("view", self.patience(view - 1), (slot, view)) or is_stranded:
            self.give_up(view, slot)

    def give_up(self, view: int, slot: int) -> None:
        """Broadcast a Timeout that reports the slot's latest confirmed view and latest vote."""
        if self.proof is not None:
            # The leader may have shown its decision to only a few validators.
            self.say(Commit, self.proof.view, self.proof, self.proof.height)
        voted, confirmed = (self.step(s, slot, self.decided) for s in (self.voted, self.confirmed))
        high = confirmed[0] if confirmed else 0
        report = (high, voted[0], voted[1].id) if voted else (high, 0, b"")
        self.say(Timeout, view, report, slot, proof=[self.said(Prepare, high, slot).certificate])

    def show_ticket(self, view: int, slot: int) -> None:
        """Broadcast the Ticket that justifies `view`, once the previous view's timeouts suffice."""
        high = None
        for earlier in range(1, view):
            votes = self.said(Prepare, earlier, slot)
            if (block := self.block(votes.value)) and block.parent == self.decided.id:
                high = votes.certificate
        timeouts = tuple(word for _, word in sorted(self.said(Timeout, view - 1, slot).by.items()))
        if covered := self.covered(view, slot, high, timeouts):
            self.say(Ticket, view, (high, covered), slot)

    def covered(
        self, view: int, slot: int, high: Certificate | None, timeouts: tuple[Word, ...]
    ) -> tuple[Word, ...]:
        """Return the timeouts that report no certificate above `high`, if they are a quorum."""
        if high and not (high.phase is Prepare and high.height == slot and high.view < view):
            return ()
        ended = (word for word in timeouts if (word.view, word.height) == (view - 1, slot))
        found = {word.by: word for word in ended if word.value[0] <= (high.view if high else 0)}
        return tuple(found.values()) if self.weight(found) >= self.quorum else ()

    def winner(self, view: int, slot: int, leader: int) -> bytes | None:
        """Return the block that a view must repeat: empty if none, and None without a ticket.

        A block that was decided on the fast path is reported by more than f of any quorum. One
        that was decided on the slow path has the highest certificate, which wins a tie.
        """
        ticket = self.said(Ticket, view, slot).by.get(leader)
        if ticket is None or not (timeouts := self.covered(view, slot, *ticket.value)):
            return None
        high: Certificate | None = ticket.value[0]
        voters: dict[bytes, list[int]] = {}
        for word in sorted(timeouts, key=lambda word: -word.value[1]):
            _, voted_in, block_id = word.value
            if voted_in > (high.view if high else 0):
                voters.setdefault(block_id, []).append(word.by)
                if self.weight(voters[block_id]) > self.f:
                    return bytes(block_id)
        return high.value if high else b""
