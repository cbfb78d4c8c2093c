"""Tendermint with planted bugs, one per class."""

from sim.protocol.baselines.tendermint import Precommit, Prevote, Tendermint
from sim.protocol.rules import NIL


class NilUnlocks(Tendermint):
    """Releases the lock on a quorum of nil prevotes, although locked validators prevote nil."""

    def step_prevote(self, height, round_):
        if self.said(Prevote, round_, height).value == NIL:
            self.locked = None
        super().step_prevote(height, round_)


class RelockKeepsRound(Tendermint):
    """Leaves the lock and its round unchanged when it precommits the same block again."""

    def step_prevote(self, height, round_):
        before = self.locked
        super().step_prevote(height, round_)
        if before is not None and before.value == self.locked.value:
            self.locked = before


class PrecommitsByBlock(Tendermint):
    """Tallies the precommits of a height by block, whatever their rounds."""

    def upon(self):
        signers = {}
        for round_ in range(1, self.view + 1):
            for by, word in self.said(Precommit, round_, self.height).by.items():
                if word.value != NIL:
                    signers.setdefault(word.value, set()).add(by)
        for value, voters in sorted(signers.items()):
            if self.weight(sorted(voters)) >= self.quorum and self.commit(value):
                return self.start()
        return super().upon()


class ValidRoundFromBlock(Tendermint):
    """Takes the round in which a block was created as the valid round of its proposal."""

    def lock_allows(self, block):
        if self.locked is None or self.locked.value == block.id:
            return True
        polka = self.said(Prevote, block.view, self.height).value
        return self.locked.view <= block.view < self.view and polka == block.id
