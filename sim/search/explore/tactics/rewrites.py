"""The last move of a fork: Byzantine validators undo a commit that only a few validators know of.

Those few are cut off. The rest must then be brought to commit a rival block, either by a Byzantine
leader or by an honest leader that is misled.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from types import NoneType, UnionType
from typing import Any, get_args, get_origin

from sim.protocol.words import YES, Certificate
from sim.search.explore.rounds.history import PROPOSAL, REPORT, History, SentMessage, Slot
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import (
    block_name,
    certificate_name,
    drop,
    name_of,
    replace,
    send,
)
from sim.search.explore.tactics.falsehoods import Falsehoods, blank
from sim.search.explore.tactics.tactics import AdversaryPowers


class Takeover(Falsehoods):
    """Lets honest leaders fail until a Byzantine one leads, and proposes a rival of a final block.

    The rival is invalid, so the leader also falsifies what would justify it. Validators that do not
    check such a justification in full then commit both blocks.
    """

    def __init__(
        self, rng: Random, history: History, powers: AdversaryPowers, final: bytes
    ) -> None:
        super().__init__(rng, history, powers)
        self._conceals = 1
        self._invents = 0
        self._withholds = 0
        self._agrees = True
        self._parent = history.blocks[final].parent if final in history.blocks else b""
        self._final = final
        votes = [each.voters for each in history.support.values() if each.block == final]
        self._witnesses = {*self.honest}.intersection(*votes[-1:])
        proposal = history.proposals.get(final)
        self._slot = proposal.slot if proposal and self.flip(0.75) else None
        """The slot of the final block, if the liars also propose where their rules do not."""

    def steps(self) -> Iterator[Step]:
        for sent in self.history.opened:
            if sent.role == PROPOSAL and sent.by in self.honest:
                yield drop(sent.round, sent.slot, [sent.by], None)
        yield from super().steps()

    def _agree(self, sent: SentMessage) -> Iterator[Step]:
        """Vote only for rivals, so that the rest cannot commit the final block too."""
        if not self.history.extends(sent.value, self._final):
            yield from super()._agree(sent)
        elif sent.by in self.powers.liars:
            yield drop(sent.round, sent.slot, [sent.by], None)

    def _lie(self, sent: SentMessage) -> Iterator[Step]:
        history = self.history
        message = sent.message
        rival = block_name(history, self._parent, "new block on")
        if sent.role == PROPOSAL:
            proof = [*self._certificates_of_parent(), *self._of_true_proof(sent)]
            proof += [self._certificate()] * self.flip(0.3)
            yield replace(sent.round, sent.slot, sent.by, None, rival, tuple(proof))
            yield from self._keep_votes_back(sent, None)
            return
        proposes = any(each.by == sent.by and each.role == PROPOSAL for each in history.fresh)
        is_alone = len(history.messages[sent.slot]) == 1 and message.holds is not bytes
        if sent.role == REPORT and (proposes or (is_alone and self.flip(0.7))):
            yield replace(sent.round, sent.slot, sent.by, None, self._justification(sent))
        else:
            yield from super()._lie(sent)
        if sent.role == REPORT and self._slot and not proposes:
            yield send(sent.round, self._slot._replace(view=sent.slot.view), sent.by, None, rival)

    def _certificates_of_parent(self) -> list[str]:
        return [certificate_name(e.slot) for e in self.history.certified if e.block == self._parent]

    def _justification(self, sent: SentMessage) -> Any:
        """Return the contents of a leader's report: true, false, or silent on the final block."""
        message = sent.message
        draw = self.rng.random()
        if message.value == YES or draw < 0.1:
            return "same"
        if draw < 0.4:
            return self.false_value(message.holds, message.value, sent.slot)
        return self._denial(message.holds, message.value, sent.slot)

    def _denial(self, holds: Any, true: Any, slot: Slot) -> Any:
        """Go back to the state before the final block, and leave its witnesses out of lists."""
        kinds = get_args(holds)
        if isinstance(true, Certificate) and (earlier := self._certificates_of_parent()):
            return self.rng.choice(earlier)
        if type(true) is not tuple or get_origin(holds) is not tuple:
            return blank(holds, true)
        if kinds[-1] is not Ellipsis:
            return tuple(self._denial(*each, slot) for each in zip(kinds, true, strict=True))
        rest = tuple(each for each in true if getattr(each, "by", -1) not in self._witnesses)
        options = true, rest, rest, (rest * len(true))[: len(true)]
        chosen = name_of(self.history, self.rng.choice(options))
        return chosen if self.flip(0.7) else self._false_list(kinds[0], true, slot)


class FalseReports(Falsehoods):
    """Gives honest leaders a false report in every view, and votes for whatever they propose.

    A certificate in the report is genuine, but is often of the wrong phase or height. A leader that
    checks a report only in part may then prefer it to the true ones.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._agrees = True

    def _lie(self, sent: SentMessage) -> Iterator[Step]:
        message = sent.message
        if sent.role == REPORT and message.holds is not bytes:
            value = self.false_value(message.holds, message.value, sent.slot)
            yield replace(sent.round, sent.slot, sent.by, None, value)

    def false_value(self, holds: Any, true: Any, slot: Slot) -> Any:
        if get_origin(holds) is UnionType:  # Other tactics claim to know nothing.
            holds = self.rng.choice([each for each in get_args(holds) if each is not NoneType])
            true = None
        return super().false_value(holds, true, slot)

    def _certificate(self) -> str:
        certified = self.history.certified
        liars = self.powers.liars
        held = [each.slot for each in certified if any(me in liars for me in each.holders)]
        same_view = [slot for slot in held if slot.view == certified[-1].slot.view]
        if same_view and self.flip(0.6):
            return certificate_name(self.rng.choice(same_view[-4:]))
        return super()._certificate()
