"""A HotStuff whose validators check a leader's certificate, but not that the block extends it.

A Byzantine leader shows the certificate of the previous view and proposes a block on an older
parent, around a block that is already final. The mended twin is the mended Fast-HotStuff, which
judges the certificate of the parent itself.

Known kind of mistake: a proof is valid, but is not tied to what it should justify. It was reported
of two implementations of HotStuff, in relab/hotstuff, pull request 284 (2025), and in
tari-project/tari-ootle, pull request 2635 (2026). It is not claimed of Fast-HotStuff.
Checked against: the start of the description of each pull request. In both, a vote is allowed by
the rank of the attached certificate while the parent is an early block. Their code was not read.
Departures: those protocols have locks, and this one commits after two certified blocks without a
lock. A block here has no field for a certificate, so any certificate of the previous view that the
validator holds stands for it. The parent must still be a certified block.
"""

import fast_hotstuff
from fast_hotstuff import Vote


class Mended(fast_hotstuff.Mended):
    pass


class Flawed(Mended):
    def may_extend(self, parent):
        if self.high(Vote).view == self.view - 1:
            return parent.view < self.view and bool(self.certificate(Vote, parent))
        return super().may_extend(parent)
