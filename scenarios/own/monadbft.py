"""MonadBFT, a pipelined protocol in which a leader cannot drop the block of its predecessor.

On the fast path, each block extends a quorum certificate (QC) of the view before it. After a
timeout, a timeout certificate (TC) names either a QC, which the next leader extends, or a tip: the
header of a block that may have a QC. That block must be proposed again, unless a quorum attests
that it lacks the block, which is a no-endorsement certificate (NEC).

The code follows the authors' description, docs.monad.xyz/monad-arch/consensus/monad-bft, with its
section on fast recovery. The rules of validity and the order of tips are those of their validator,
github.com/category-labs/monad-bft, commit 532472d5e930. It departs from them in these points:

- The id of a block covers its parent here, but not the QC of that parent. A QC therefore commits
  the parent only if the two blocks were first proposed in consecutive views, so a block that was
  proposed again becomes final one view later. For the same reason, an NEC names the tip's parent.
- A word goes to one validator or to all. The copy of a vote for the current leader is therefore a
  phase of its own, and a timeout, its tip and its vote are three words.
- The QC or tip of a TC may be higher than all that its timeouts name.
- A validator that holds a requested block and its batches sends that block.
- Votes are not paced, and nothing is executed speculatively.
- The view timer grows after each failed view, whereas theirs is constant.
"""

from sim.protocol.rules import Ballot, BlockWord, Certificate, Rules, Word


class Header(Word):
    """A leader's signature on the id of its new block."""


class Proposal(BlockWord):
    """A new block. Its signature also serves as the header, which travels without the block."""

    counts_as = Header


class Reproposal(BlockWord):
    """The block of a TC's tip, which a later leader proposes again, or which it has asked for."""

    fresh = False


class Vote(Ballot):
    """A vote for a block. It goes to the next leader, and after a timeout to everybody."""


class Backup(Ballot):
    """The same vote for the current leader, who can then form a QC without its successor."""


class Advance(Word):
    """Forwards a QC."""

    holds = None


class Timeout(Word):
    """The sender gives up a view, and names the rank of its highest QC or tip."""

    holds = tuple[int, int]


Timeouts = tuple[Timeout, ...]
Tip = tuple[Header, Certificate, Timeouts | Certificate]
"""A header, the QC of its parent and, if that is not of the previous view, timeouts or an NEC."""


class Report(Word):
    """The QC or tip whose rank the sender's timeout names."""

    holds = Certificate | Tip


class NewView(Word):
    """The TC of the previous view: timeouts, and a QC or tip that none of them exceeds."""

    holds = tuple[Timeouts, Certificate | Tip]


class Recover(Word):
    """The leader asks for the block of its TC's tip."""

    holds = None


class NoEndorsement(Ballot):
    """The answer of a validator that lacks that block. Its value is the parent of the tip."""


def rank(high):
    """Return the key that orders QCs and tips. A QC is above the tips of its own view."""
    if isinstance(high, Certificate):
        return high.view, high.view
    header, qc, _ = high
    return header.view, qc.view


def tip_of(tc):
    """Return the tip that a TC names, or None if it names a QC or there is no TC."""
    return None if tc is None or isinstance(tc[1], Certificate) else tc[1]


class MonadBft(Rules):
    def __init__(self, replica):
        super().__init__(replica)
        self.has_payload = replica.has_payload

    def start(self):
        self.tip = None  # The tip of the last block for which this validator has voted.
        self.tc = None  # The TC with which it has entered its view, if there was one.
        self.enter(1)

    def upon(self):
        self.finalize()
        self.advance()
        view = self.view
        if not self.spoke(Timeout, view):
            if self.leader(view) == self.me:
                self.lead(view)
            if not self.spoke(Vote, view):
                self.follow(view)
        failures = view - 1 - self.high_qc().view
        is_late = self.timer("view", self.patience(failures), view)
        if is_late or self.said(Timeout, view).weight > self.f:
            self.give_up(view)

    def high_qc(self):
        return max(self.high(Vote), self.high(Backup), key=rank)

    def finalize(self):
        """Commit the parent of a certified block, if their views follow one another."""
        for qc in self.certificates(Vote) + self.certificates(Backup):
            if block := self.block(qc.value):
                is_timely = qc.view == block.view
                if is_timely and block.view == self.parent(block).view + 1:
                    self.commit(block.parent)

    # Views

    def advance(self):
        """Enter the view after the highest QC or TC."""
        qc = self.high_qc()
        if qc.view >= self.view:
            if self.leader(qc.view) == self.me:
                self.say(Advance, qc.view, None, proof=[qc])
            elif qc.phase is Backup:
                self.say(Advance, qc.view, None, proof=[qc], to=self.leader(qc.view + 1))
            self.tc = None
            self.enter(qc.view + 1)
        for word in self.news(NewView):
            if word.view > self.view and self.is_tc(word.value, word.view - 1):
                self.tc = word.value
                self.enter(word.view, timeout=True)
        if tc := self.assembled_tc(self.view):
            self.tc = tc
            self.enter(self.view + 1, timeout=True)

    def assembled_tc(self, view):
        """Return a TC from the timeouts that the highest valid report covers, or None."""
        reports = [word.value for word in self.said(Report, view).by.values()]
        valid = [each for each in reports if self.is_high(each, view)]
        if high := max(valid, key=rank, default=None):
            words = self.said(Timeout, view).by.values()
            tc = tuple(word for word in words if word.value <= rank(high)), high
            if self.is_tc(tc, view):
                return tc
        return None

    def give_up(self, view):
        """Time out. The votes for a tip may still give it a QC, which spares the recovery."""
        qc = self.high_qc()
        has_tip = self.tip is not None and rank(self.tip) > rank(qc)
        high = self.tip if has_tip else qc
        self.repeat(Vote, view)
        if has_tip and not self.spoke(NoEndorsement, view):
            self.say(Vote, view, self.tip[0].value)
        self.say(Report, view, high)
        self.say(Timeout, view, rank(high), proof=[qc])
        if self.tc is not None:
            self.say(NewView, view, self.tc)

    # Proposals and votes

    def lead(self, view):
        """Propose the block of the TC's tip again, or a new block, or ask for what is missing."""
        if self.spoke(Proposal, view) or self.spoke(Reproposal, view):
            return
        if self.tc is not None:
            self.say(NewView, view, self.tc)
        tip = tip_of(self.tc)
        qc, excuse = self.basis(view, self.tc)
        if tip and (block := self.block_of(tip)):
            self.say(Reproposal, view, block)
        elif excuse is None:
            self.say(Recover, view, None)
        else:
            self.propose(Proposal, view, qc.value, proof=[qc, excuse if tip else None])

    def basis(self, view, tc):
        """Return the QC that a new block extends, and what excuses its age: None without an NEC."""
        if tc is None:
            return self.high_qc(), ()
        timeouts, high = tc
        if tip := tip_of(tc):
            return tip[1], self.said(NoEndorsement, view).certificate
        return high, timeouts

    def follow(self, view):
        """Vote for the leader's block, or answer its request for a block."""
        leader = self.leader(view)
        shown = self.said(NewView, view).by.get(leader)
        tc = shown.value if shown and self.is_tc(shown.value, view - 1) else None
        if block := self.proposal(Proposal, leader, view):
            qc, excuse = self.basis(view, tc)
            new = self.said(Header, view).by[leader], qc, excuse
            if self.is_tip(new) and self.block_of(new) == block:
                self.vote(view, new)
        elif tip := tip_of(tc):
            block = self.block_of(tip)
            if block and self.proposal(Reproposal, leader, view) == block:
                self.vote(view, tip)
            elif leader in self.said(Recover, view).by:
                self.answer_request(view, tip)

    def answer_request(self, view, tip):
        if block := self.block_of(tip):
            self.say(Reproposal, view, block, to=self.leader(view))
        else:
            self.say(NoEndorsement, view, tip[1].value, to=self.leader(view))

    def vote(self, view, tip):
        self.tip = tip
        self.say(Vote, view, tip[0].value, to=self.leader(view + 1))
        self.say(Backup, view, tip[0].value, to=self.leader(view))

    def block_of(self, tip):
        """Return the block of a tip, or None if it is missing or is not what the tip claims."""
        header, qc, _ = tip
        if block := self.block(header.value):
            fits = block.view == header.view and block.parent == qc.value
            return self.if_whole(block) if fits else None
        return None

    def if_whole(self, block):
        """Return a block if its batches are here. Nobody can vote for one that lacks them."""
        return block if self.has_payload(block) else None

    # Validity

    def is_tc(self, tc, view):
        timeouts, high = tc
        if self.weight({word.by for word in timeouts}) < self.quorum:
            return False
        is_covered = all(word.view == view and word.value <= rank(high) for word in timeouts)
        return is_covered and self.is_high(high, view)

    def is_high(self, high, view):
        """Return whether something is a QC or a valid tip, of this view or an earlier one."""
        is_valid = is_qc(high) if isinstance(high, Certificate) else self.is_tip(high)
        return is_valid and rank(high)[0] <= view

    def is_tip(self, tip):
        """Return whether a leader has signed a header, and was allowed to extend the tip's QC."""
        header, qc, excuse = tip
        is_signed = header.by == self.leader(header.view)
        if not (is_signed and is_qc(qc) and qc.view < header.view and excuse is not None):
            return False
        if isinstance(excuse, Certificate):
            is_nec = excuse.phase is NoEndorsement and excuse.view == header.view
            return is_nec and excuse.value == qc.value
        return qc.view + 1 == header.view or self.is_tc((excuse, qc), header.view - 1)


def is_qc(certificate):
    return certificate.phase is Vote or certificate.phase is Backup
