"""A Tendermint that lets a polka of any round override a lock, even a polka older than the lock.

A polka is a quorum of prevotes for one block. If one stays hidden while the next round decides
another block, a later proposer can bring it out and have its block decided too. The mended twin is
Tendermint, in which the polka must be of the lock's round or a later one.

Known kind of mistake: stale evidence releases a lock. No implementation is claimed to have it.
Checked against: lines 28 and 29 of the algorithm in "The latest gossip on BFT consensus",
arXiv:1807.04938, as quoted in tendermint/tendermint, issue 3971; the comparison of rounds before an
unlock in consensus/state.go of v0.34.0; and the comment on the test `TestStateLockPOLSafety1`,
which guards against this mistake. The paper itself and the rest of that test were not read.
Departures: a proposal names no valid round, so any polka that a validator holds for the proposed
block counts. In v0.34.0, a polka releases the lock when it arrives, not when its block is proposed.
"""

from sim.protocol.baselines.tendermint import Prevote, Tendermint


class Mended(Tendermint):
    pass


class Flawed(Tendermint):
    def lock_allows(self, block):
        polkas = [self.said(Prevote, each, self.height).value for each in range(1, self.view)]
        return self.locked is None or block.id in polkas
