"""PBFT: Castro and Liskov, OSDI 1999, section 4, with signatures. A sequence number is a height.

Unlike the paper's requests, blocks form a chain, and a replica prepares a block only after its
parent. The last prepared certificate therefore implies all earlier ones. It serves as the set P of
a view change, and a new view starts by preparing the highest such block again (the set O).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.protocol.rules import Ballot, BlockWord, Certificate, Rules, Word
from sim.protocol.types import PayloadRef

if TYPE_CHECKING:
    from sim.protocol.hosting.replica import Replica


class Prepare(Ballot):
    """A backup accepts the primary's block."""


class Proposal(BlockWord):
    """The pre-prepare: the primary's block, which also counts as the primary's prepare."""

    counts_as = Prepare


class Commit(Ballot):
    """The sender has a prepared certificate for the block."""


class Checkpoint(Ballot):
    """The sender has executed all blocks up to this one."""


class ViewChange(Word):
    """The view and height of the sender's last prepared block, sent with its certificate."""

    holds = tuple[int, int]


class NewView(Word):
    """The certificate whose block the new view prepares again, and a quorum of view-change
    messages, none of which reports a higher certificate."""

    holds = tuple[Certificate, tuple[ViewChange, ...]]


class Relay(Word):
    """The fields of a batch's reference. A backup waits for it, and the primary may lack it."""

    holds = tuple[int, int, int, int]


def rank(certificate: Certificate) -> tuple[int, int]:
    return certificate.view, certificate.height


class Pbft(Rules):
    timers_grow = True
    checkpoint_interval: int = 16
    empty_blocks: bool = True
    one_at_a_time: bool = False

    def __init__(self, replica: Replica) -> None:
        super().__init__(replica)
        self._adopt = replica.transactions.adopt

    def start(self) -> None:
        """Start with an active view, from the highest prepared certificate."""
        self.relayed: tuple[int, PayloadRef] | None = None
        self.first = self.prepared = self.high(Prepare)
        self.active = True

    def restart(self) -> None:
        # A backup's own downtime says nothing about the primary, so its timers start anew.
        for name in ("view", "request"):
            self.timer(name, self.patience(), None)

    def upon(self) -> None:
        """Execute and checkpoint committed blocks, then order requests or change the view."""
        # Section 4.2: execute committed blocks. Section 4.3: send periodic checkpoints.
        done = self.high(Commit)
        executed = done.height > self.final.height and self.commit(done.value)
        if executed and done.height % self.checkpoint_interval == 0:
            self.say(Checkpoint, 0, done.value, done.height)
        # Section 4.5.2: join a later view once more than f replicas have moved to it.
        later = max(self.ahead(ViewChange, self.view), done.view)
        if later > self.view:
            self.give_up(later)
        for relay in self.news(Relay):
            self._adopt(PayloadRef(*relay.value))
        if self.active:
            self.order()
        elif not self.change_view():
            return
        view = self.view
        patience = self.patience(self.view - done.view)
        due = self._is_due(self.final.id)
        request = due and self.active and self.leader(view) != self.me and self.waiting()
        ignored = request and self._is_ignored(request, patience)
        # Section 4.5.2: another runs once a quorum has requested a view. Here it goes on from block
        # to block. It starts again when a block becomes due, so idle time does not count.
        expired = self.timer("view", patience, (view, self.final.height, due))
        if (due and expired) or ignored:
            self.give_up(view + 1)

    def _is_ignored(self, request: PayloadRef, patience: int) -> bool:
        """Section 4.4: return whether the timer for a request has expired before its execution.

        Section 4.1: part of the way through, the backup relays the request. Its gateway may have
        failed before it reached the primary, which would then be blamed for nothing.
        """
        view = self.view
        early = max(1, min(patience, self.reply_patience()) // 2)
        if self.relayed != (view, request):
            if not self.timer("request", early, (view, request, False)):
                return False
            self.relayed = view, request
            self.say(Relay, view, tuple(request), self.final.height + 1, to=self.leader(view))
        return self.timer("request", max(1, patience - early), (view, request, True))

    def _is_due(self, parent: bytes) -> bool:
        """Return whether the primary has a reason to propose a block on `parent`."""
        return self.empty_blocks or self.has_transactions(parent)

    def order(self) -> None:
        """Run the normal case (section 4.2) for the next sequence number."""
        view = self.view
        primary = self.leader(self.view)
        final = self.final
        if self.prepared.view < view and final.height < self.first.height:
            block = self.block(self.first.value)
        else:
            below = final.id
            height = final.height + 1
            if self.prepared.view == view and self.prepared.height >= height:
                below = self.prepared.value
                height = self.prepared.height + 1
            if primary == self.me and self._may_propose(below, height):
                self.propose(Proposal, view, below, height)
            block = self.proposal(Proposal, primary, view, height)
            if block and block.parent != below:
                return
        if not block:
            return
        if primary != self.me or block.view < view:
            self.say(Prepare, view, block.id, block.height)
        if prepared := self.said(Prepare, view, block.height).certificates.get(block.id):
            self.prepared = prepared
            self.say(Commit, view, block.id, block.height)

    def _may_propose(self, parent: bytes, height: int) -> bool:
        """Return whether the primary may assign the next sequence number now."""
        if self.one_at_a_time and parent != self.final.id:
            return False
        return self.below_high_water_mark(height) and self._is_due(parent)

    def below_high_water_mark(self, height: int) -> bool:
        """Return whether `height` may be ordered (section 4.3).

        A checkpoint interval may start only once the checkpoint before the previous one is stable.
        """
        interval = self.checkpoint_interval
        stable = self.high(Checkpoint).height
        return (height - 1) % interval != 0 or height <= stable + 2 * interval

    def highest(self) -> Certificate:
        return max(self.high(Commit), self.prepared, *self.certificates(Prepare), key=rank)

    def give_up(self, view: int) -> None:
        """Section 4.4: stop accepting earlier views, and send the last prepared certificate."""
        highest = self.highest()
        self.active = False
        self.enter(view, timeout=True)
        self.say(ViewChange, view, rank(highest), proof=[highest])

    def change_view(self) -> bool:
        """Section 4.4: send or accept a new-view. Return whether a quorum requested the view."""
        view = self.view
        primary = self.leader(self.view)
        changes = self.said(ViewChange, view)
        if primary == self.me and changes.weight >= self.quorum:
            first = self.highest()
            if sound := self.quorum_below(first, tuple(w for _, w in sorted(changes.by.items()))):
                self.say(NewView, view, (first, sound), proof=[self.high(Commit)])
        new = self.said(NewView, view).by.get(primary)
        if new and self.quorum_below(*new.value):
            self.first = new.value[0]
            self.active = True
            self.order()
        return changes.weight >= self.quorum

    def quorum_below(self, first: Certificate, changes: tuple[Word, ...]) -> tuple[Word, ...]:
        """Return the view-change messages that justify starting this view from `first`.

        These are the messages for this view whose last prepared block ranks no higher than the
        certificate `first`. The result is empty unless they form a quorum and `first` is a prepare
        or commit certificate of an earlier view.
        """
        sound = tuple(c for c in changes if c.view == self.view and c.value <= rank(first))
        prepared = first.phase in (Prepare, Commit) and first.view < self.view
        return sound if prepared and self.weight(c.by for c in sound) >= self.quorum else ()
