"""Pipelined Moonshot, and a copy that casts its normal vote in a view that it has timed out."""

from sim.protocol.rules import Ballot, BlockWord, Certificate, Rules, Word


class OptProposal(BlockWord):
    """Sent as soon as the next leader has voted."""


class Proposal(BlockWord):
    """Sent with the certificate of the view before; may repeat the optimistic block."""

    fresh = False


class FbProposal(BlockWord):
    """Sent with a quorum of timeouts."""


class OptVote(Ballot):
    """For an optimistic proposal."""


class Vote(Ballot):
    """For a normal proposal."""


class FbVote(Ballot):
    """For a fallback proposal."""


class Timeout(Word):
    """Carries the sender's lock."""

    holds = Certificate


class Forward(Word):
    """Passes on the certificate that ended a view."""

    holds = None


VOTES = (OptVote, Vote, FbVote)


class Moonshot(Rules):
    timeout_view = 0
    opt_voted = None  # (view, block id)
    last = None

    def lock(self):
        return max((self.high(phase) for phase in VOTES), key=lambda c: c.view)

    def may_vote(self, view):
        return self.timeout_view < view

    def certified(self, block):
        return any(self.certificate(phase, block) for phase in VOTES)

    def time_out(self, view, lock):
        self.timeout_view = max(self.timeout_view, view)
        self.say(Timeout, view, lock)

    def upon(self):
        view = self.view
        leader = self.leader(view)
        lock = self.lock()

        # Two certified blocks of consecutive views commit the first.
        for phase in VOTES:
            for certificate in self.certificates(phase):
                if certificate.view > self.final.view and (child := self.block(certificate.value)):
                    parent = self.parent(child)
                    if parent and parent.view == child.view - 1 and self.certified(parent):
                        self.commit(parent.id)

        # Advance.
        if lock.view >= view:
            self.say(Forward, lock.view, None, proof=[lock])
            return self.enter(lock.view + 1)
        if late := self.ahead(Timeout, view - 1):
            self.time_out(late, lock)
        if self.timer("view", self.patience(0), view):
            self.time_out(view, lock)
        for each in sorted({view, max(view, late)}, reverse=True):
            timeouts = self.said(Timeout, each)
            if timeouts.weight >= self.quorum:
                self.say(
                    Forward, each, None, proof=list(timeouts.by.values()), to=self.leader(each + 1)
                )
                return self.enter(each + 1, timeout=True)

        self.lead(view, leader, lock)
        self.follow(view, leader, lock)
        return None

    def lead(self, view, leader, lock):
        timeouts = self.said(Timeout, view - 1)
        early = self.proposal(OptProposal, leader, view)
        if (
            leader == self.me
            and not self.spoke(Proposal, view)
            and not self.spoke(FbProposal, view)
        ):
            if lock.view < view - 1:
                self.propose(FbProposal, view, lock.value, proof=[lock, *timeouts.by.values()])
            elif early and early.parent == lock.value:
                self.say(Proposal, view, early, proof=[lock])
            elif early or not self.spoke(OptProposal, view):
                self.propose(Proposal, view, lock.value, proof=[lock])

    def follow(self, view, leader, lock):
        timeouts = self.said(Timeout, view - 1)
        early = self.proposal(OptProposal, leader, view)
        voted = self.spoke(Vote, view) or self.spoke(FbVote, view)
        if (
            early
            and not voted
            and not self.spoke(OptVote, view)
            and (
                self.timeout_view < view - 1
                and lock.view == view - 1
                and early.parent == lock.value
            )
        ):
            self.opt_voted = (view, early.id)
            self.say(OptVote, view, early.id)
            self.last = early
        block = self.proposal(Proposal, leader, view)
        if block and not voted and block.view == view and self.may_vote(view):
            parent = self.parent(block)
            other = self.spoke(OptVote, view) and self.opt_voted != (view, block.id)
            if not other and parent.view == view - 1 and self.certified(parent):
                self.say(Vote, view, block.id)
                self.last, voted = block, True
        block = self.proposal(FbProposal, leader, view)
        if block and not voted and self.timeout_view < view:
            parent = self.parent(block)
            backers = [by for by, word in timeouts.by.items() if word.value.view <= parent.view]
            if (
                self.weight(backers) >= self.quorum
                and parent.view < view
                and self.certified(parent)
            ):
                self.say(FbVote, view, block.id)
                self.last = block

        # The next leader proposes at once.
        if self.last and self.last.view == view and self.leader(view + 1) == self.me:
            self.propose(OptProposal, view + 1, self.last.id)


class VotesAfterTimeout(Moonshot):
    def may_vote(self, view):
        return True
