"""Minimmit, a protocol for n >= 5f + 1 validators that finalises a block in one round of votes.

A view ends when a block has 2f + 1 votes, and the block is final when it has n - f.

The code follows the authors' specification, and the numbers in the comments are its sections:
github.com/commonwarexyz/monorepo, pipeline/minimmit/minimmit.md, commit 11ec5606baad.
Unlike in the specification, a validator forwards a certificate inside a signed message, and at
most once per view.
"""

from sim.protocol.rules import Ballot, BlockWord, Rules, Word


class Notarize(Ballot):
    """A vote for the leader's block."""


class Nullify(Ballot):
    """A vote to skip the view."""


class Proposal(BlockWord):
    """The leader's block, which also counts as the leader's vote for it."""

    counts_as = Notarize


class Forward(Word):
    """A message that forwards the certificate that ended a view."""

    holds = None


class Minimmit(Rules):
    resilience = 5
    delta_ns: int = 200_000_000

    def quorum_of(self, phase):
        return 2 * self.f + 1

    def upon(self):
        view, leader = self.view, self.leader(self.view)
        notarized, nullified = self.high(Notarize), self.high(Nullify)

        # 8.4: A notarized block is final once n - f validators have voted for it.
        for each in self.certificates(Notarize):
            if self.said(Notarize, each.view).weights.get(each.value, 0) >= self.quorum:
                self.commit(each.value)

        # 8.1 to 8.3: In each view, a validator proposes, votes or times out, but only one of these.
        late = self.timer("view", 2 * self.delta_ns, view)
        if not self.spoke(Notarize, view) and not self.spoke(Nullify, view):
            block = self.proposal(Proposal, leader, view)
            if block and self.may_extend(self.parent(block)):
                self.say(Notarize, view, block.id)
            elif late:
                self.say(Nullify, view)
            elif leader == self.me and self.nullified_since(notarized.view):
                self.propose(Proposal, view, notarized.value, proof=[notarized])

        # 8.6: Vote to skip the view once the block that this validator voted for can no longer
        # become final.
        votes = self.said(Notarize, view).by
        if self.me in votes:
            against = {by for by, vote in votes.items() if vote.value != votes[self.me].value}
            if self.weight(against.union(self.said(Nullify, view).by)) > 2 * self.f:
                self.say(Nullify, view)

        # 8.4, 8.5: Either kind of certificate ends the view. Forward it, so that others follow.
        for proof in (notarized, nullified):
            if proof.view >= self.view:
                self.say(Forward, proof.view, None, proof=[proof])
                self.enter(proof.view + 1, timeout=proof is nullified)

    def may_extend(self, parent):
        return self.certificate(Notarize, parent) and self.nullified_since(parent.view)

    def nullified_since(self, view):
        between = range(view + 1, self.view)
        return view < self.view and all(self.said(Nullify, each).certificate for each in between)
