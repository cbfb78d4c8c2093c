"""Tendermint: Buchman, Kwon and Milosevic, arXiv:1807.04938. Comments cite lines of algorithm 1.

A round is a view, and each height starts with round 1. A proposal carries the prevotes of its valid
round instead of that round's number.
"""

from sim.protocol.rules import NIL, Ballot, Block, BlockWord, Certificate, Rules


class Proposal(BlockWord):
    """A new block, or the valid block of an earlier round."""

    fresh = False


class Prevote(Ballot):
    """A prevote for a block or for NIL."""


class Precommit(Ballot):
    """A precommit for a block or for NIL."""


class Tendermint(Rules):
    timers_grow = True
    reconfigurable = True
    commit_wait_ns: int = 0
    """Pause before the first round of a height: CometBFT's `timeout_commit`, not in the paper."""
    # A negative value leaves a step's timeout, or its increment per round, to `consensus`.
    timeout_propose_ns: int = -1
    timeout_propose_delta_ns: int = -1
    timeout_prevote_ns: int = -1
    timeout_prevote_delta_ns: int = -1
    timeout_precommit_ns: int = -1
    timeout_precommit_delta_ns: int = -1

    def start(self) -> None:
        """Begin the height after the final block in round 1, with no lock."""
        self.height = self.final.height + 1
        self.locked: Certificate | None = None
        self.enter(1, self.height)

    def turn(self, view: int, height: int = 0) -> int:
        return height + view

    def upon(self) -> None:
        """Commit a decided block, skip to a later round, or take the current round's next step."""
        # Line 49: a quorum of precommits from any round decides. Here later heights count too.
        decided = self.high(Precommit)
        if decided.height >= self.height and self.commit(decided.value):
            return self.start()
        height, round_ = self.height, self.view
        # Line 55: move to a later round once more than f validators are in it.
        if later := self.ahead(Prevote, round_, height):
            return self.enter(later, height, timeout=True)
        pauses = self.commit_wait_ns and round_ == 1 < height
        if pauses and not self.timer("commit", self.commit_wait_ns, height):
            return None
        if not self.spoke(Prevote, round_, height):
            self.step_propose(height, round_)
        elif not self.spoke(Precommit, round_, height):
            self.step_prevote(height, round_)
        # Lines 47 and 65: a quorum has precommitted, but no decision follows in time. CometBFT
        # also waits for this timer after a quorum for NIL.
        ended = self.said(Precommit, round_, height).weight >= self.quorum
        if ended and self.step_expired("precommit"):
            self.enter(round_ + 1, height, timeout=True)

    def step_propose(self, height: int, round_: int) -> None:
        """Propose if this is the proposer, then prevote for the proposal, or nil if bad or late."""
        proposer = self.leader(height + round_)
        # Line 14: propose the valid block, which had the latest quorum of prevotes, or a new one.
        if proposer == self.me:
            valid = self.high(Prevote)
            if valid.height != height:
                self.propose(Proposal, round_, self.final.id, height)
            elif block := self.block(valid.value):
                self.say(Proposal, round_, block, height, proof=[valid])
        # Lines 22 and 28: prevote for the proposal, unless it conflicts with the lock.
        if block := self.proposal(Proposal, proposer, round_, height):
            good = block.parent == self.final.id and self.lock_allows(block)
            self.say(Prevote, round_, block.id if good else NIL, height)
        # Line 57: prevote NIL if no proposal arrives in time.
        elif self.step_expired("propose"):
            self.say(Prevote, round_, NIL, height)

    def lock_allows(self, block: Block) -> bool:
        """Lines 23 and 29: allow a block if unlocked, or if it had a prevote quorum since."""
        if self.locked is None:
            return True
        rounds = range(self.locked.view, self.view)
        return any(self.said(Prevote, each, self.height).value == block.id for each in rounds)

    def step_prevote(self, height: int, round_: int) -> None:
        """After a quorum of prevotes, lock and precommit their block, or precommit nil."""
        prevotes = self.said(Prevote, round_, height)
        if prevotes.weight < self.quorum:
            return
        # Line 36: a quorum of prevotes for a block locks it.
        if self.block(prevotes.value):
            self.locked = prevotes.certificate
            self.say(Precommit, round_, prevotes.value, height)
        # Lines 44, 34 and 61: precommit NIL if a quorum prevoted NIL or did not agree in time.
        elif prevotes.value == NIL or self.step_expired("prevote"):
            self.say(Precommit, round_, NIL, height)

    def step_expired(self, step: str) -> bool:
        """Return whether a step of the current round has timed out."""
        failures = self.view - 1
        base_ns = self.reply_patience()
        stated_ns = getattr(self, f"timeout_{step}_ns")
        delta_ns = getattr(self, f"timeout_{step}_delta_ns")
        after_ns = base_ns if stated_ns < 0 else stated_ns
        if delta_ns < 0:
            after_ns = after_ns * self.reply_patience(failures) // base_ns
        else:
            after_ns += failures * delta_ns
        if step == "propose":
            after_ns += self._block_interval_ns
        return self.timer(step, after_ns, (self.height, self.view))
