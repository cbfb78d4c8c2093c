"""Polygon's go-ibft accepted the view changes behind a proposal whatever view they were sent for.

A Byzantine leader can then replay a quorum of old view changes, which date from before a block was
decided, and so justify another block. The mended twin counts only those of this view and height.

Published flaw: 0xPolygon/go-ibft, pull request 50, "Audit improvements" (2022), which mends it.
Checked against: the diff of `validateProposal` in core/ibft.go in its commit 730c09c, which adds
the comparison of each round change's round and height with the proposal's. The audit and the pull
request's discussion were not read, so the replay is inferred from the code.
Departures: go-ibft is IBFT 2.0, whose proposal carries the view changes. Both twins are the
protocol with a fast path, because its leader also names the view changes on which it relies. The
same commit adds checks that their senders are valid and distinct, which both twins make.
"""

from two_paths import Accept, TwoPaths


class Mended(TwoPaths):
    pass


class Flawed(TwoPaths):
    def is_valid(self, change):
        held = change.value[2]
        return not held or (
            held.phase is Accept and held.height == self.height and held.view < self.view
        )
