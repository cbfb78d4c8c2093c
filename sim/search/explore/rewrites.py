"""The last move of a fork: Byzantine validators undo a commit that only a few validators know of.

Those few are cut off. The rest must then be brought to commit a rival block, either by a Byzantine
leader or by an honest leader that is misled.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from types import NoneType, UnionType
from typing import Any, get_args, get_origin

from sim.protocol.words import YES, Word
from sim.search.explore.falsehoods import Falsehoods
from sim.search.explore.history import PROPOSAL, REPORT, VOTE, History, Said, Slot
from sim.search.explore.schedule import Step
from sim.search.explore.script_rules import block_name, certificate_name, drop, name_of, replace
from sim.search.explore.tactics import AdversaryPowers


class Takeover(Falsehoods):
    """Lets honest leaders fail until a Byzantine one leads, and proposes a rival of a final block.

    The rival is invalid, so the leader also falsifies what would justify it. Validators that do not
    check such a justification in full then commit both blocks.
    """

    def __init__(
        self, die: Random, history: History, powers: AdversaryPowers, final: bytes
    ) -> None:
        super().__init__(die, history, powers)
        self._conceals, self._invents, self._withholds, self._agrees = 1, 0, 0, True
        self._parent = history.blocks[final].parent if final in history.blocks else b""

    def steps(self) -> Iterator[Step]:
        for said in self.history.opened:
            if said.role == PROPOSAL and said.by in self.honest:
                yield drop(said.round, said.slot, [said.by], None)
        yield from super().steps()

    def _lie(self, said: Said) -> Iterator[Step]:
        history, word = self.history, said.message
        if said.role == PROPOSAL:
            votes = [each.slot for each in history.certified if each.block == self._parent]
            proof = [*map(certificate_name, votes)]
            proof += [name_of(history, each) for each in word.proof if isinstance(each, Word)]
            proof += [self._certificate()] * self.chance(0.3)
            value = block_name(history, self._parent, "new block on")
            yield replace(said.round, said.slot, said.by, None, value, tuple(proof))
            yield from self._keep_votes_back(said, None)
        elif said.role != VOTE and any(
            s.by == said.by and s.role == PROPOSAL for s in history.fresh
        ):
            value = name_of(history, word.value) if word.value != YES else "same"
            if value != "same" and self.chance(0.8):
                value = self.false_value(word.holds, word.value, said.slot)
            yield replace(said.round, said.slot, said.by, None, value)
        else:
            yield from super()._lie(said)


class FalseReports(Falsehoods):
    """Gives honest leaders a false report in every view, and votes for whatever they propose.

    A certificate in the report is genuine, but is often of the wrong phase or height. A leader that
    checks a report only in part may then prefer it to the true ones.
    """

    def __init__(self, die: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(die, history, powers)
        self._agrees = True

    def _lie(self, said: Said) -> Iterator[Step]:
        word = said.message
        if said.role == REPORT and word.holds is not bytes:
            value = self.false_value(word.holds, word.value, said.slot)
            yield replace(said.round, said.slot, said.by, None, value)

    def false_value(self, holds: Any, true: Any, slot: Slot) -> Any:
        if get_origin(holds) is UnionType:  # Other tactics claim to know nothing.
            holds = self.die.choice([each for each in get_args(holds) if each is not NoneType])
            true = None
        return super().false_value(holds, true, slot)

    def _certificate(self) -> str:
        certified, liars = self.history.certified, self.powers.liars
        held = [each.slot for each in certified if any(me in liars for me in each.holders)]
        same_view = [slot for slot in held if slot.view == certified[-1].slot.view]
        if same_view and self.chance(0.6):
            return certificate_name(self.die.choice(same_view[-4:]))
        return super()._certificate()
