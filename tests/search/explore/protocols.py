"""Small protocols that test whether the search keeps to a fault model and explains itself."""

from sim.protocol.baselines import hotstuff
from sim.protocol.baselines.simplex import Simplex
from sim.protocol.baselines.tendermint import Tendermint
from sim.protocol.rules import NIL, Ballot, BlockWord, Rules, Word


class Proposal(BlockWord):
    """The leader's block, on the highest certificate."""


class Vote(Ballot):
    """A vote, which passes the proposal on. More than f of them form a certificate."""


class Status(Word):
    """Passes on the sender's highest certificate at the start of an epoch."""


class Notify(Word):
    """Passes on the certificate of a block that the sender has committed."""


class Synchronous(Rules):
    """Tolerates a Byzantine minority, if every honest message arrives within `delta_ns`.

    An epoch lasts five deltas. Votes are cast in the first two, so after three a validator knows of
    every block that an honest validator has voted for.
    """

    resilience = 2
    synchrony = "delta_ns"
    delta_ns: int = 100_000_000
    decides_after = 3

    def quorum_of(self, phase):
        return self.f + 1

    def start(self):
        self.begin(1)

    def begin(self, epoch):
        self.lock, self.begun_ns, self.decided = self.high(Vote), self.now_ns, False
        self.enter(epoch)
        self.say(Status, epoch, proof=[self.lock])

    def after(self, deltas):
        return self.timer(f"{deltas} deltas", deltas * self.delta_ns, self.view)

    def upon(self):
        epoch, leader, high = self.view, self.leader(self.view), self.high(Vote)
        is_due, closed, decides, ended = map(self.after, (1, 2, self.decides_after, 5))
        if ended:
            self.begin(epoch + 1)
            return
        if is_due and leader == self.me and high.view < epoch:
            self.propose(Proposal, epoch, high.value, proof=[high])
        if not closed and (block := self.proposal(Proposal, leader, epoch)):
            parent = self.parent(block)
            if self.lock.view <= parent.view < epoch and self.certificate(Vote, parent):
                self.say(Vote, epoch, block.id, proof=[self.said(Proposal, epoch).by[leader]])
        if decides and not self.decided:
            self.decided, votes = True, self.said(Vote, epoch)
            proposals = [w for vote in votes.by.values() for w in vote.proof if type(w) is Proposal]
            blocks = {w.value.id for w in proposals if (w.by, w.view) == (leader, epoch)}
            if blocks == {votes.value}:
                self.say(Notify, epoch, proof=[votes.certificate])
                self.commit(votes.value)


class Hasty(Synchronous):
    """Commits before it can know of all votes."""

    decides_after = 2


class Forgetful(Tendermint):
    """Loses its lock in a restart."""

    def restart(self):
        self.locked = None


class Claim(Word):
    holds = int


class Credulous(Simplex):
    """Looks up the view that a peer claims in a list, without checking it."""

    def upon(self):
        self.say(Claim, self.view, self.view)
        for claim in self.said(Claim, self.view).by.values():
            self.last = list(range(self.view + 1))[claim.value]
        super().upon()


class WithDeadRule(Simplex):
    def upon(self):
        if self.view < 0:
            self.enter(-1, timeout=True)
        super().upon()


class Resentful(hotstuff.HotStuff):
    """Never commits again once it has received a vote for no block."""

    def upon(self):
        if NIL in self.said(hotstuff.Vote, self.view - 1).weights:
            self.commit = lambda block: True
        super().upon()


class QuorumOfHeads(Simplex):
    """Computes the weight of a quorum from the number of validators."""

    def quorum_of(self, phase):
        return self.n - (self.n - 1) // 3


class QuorumOf66(Simplex):
    quorum_percent = 66


class Ready(Word):
    holds = None


class WaitsForHeads(Simplex):
    """Nobody votes until n - f validators, counted by heads, have entered the view."""

    def upon(self):
        self.say(Ready, self.view, None)
        super().upon()

    def on_notarized_chain(self, block):
        ready = len(self.said(Ready, self.view).by) >= self.n - (self.n - 1) // 3
        return ready and super().on_notarized_chain(block)
