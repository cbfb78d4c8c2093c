"""A Byzantine leader that runs the protocol's code, but also proposes a rival block.

A validator checks many fields of a justification, and a flaw leaves out one check. Fields that are
drawn one by one hardly ever pass the other checks, so all fields here speak for the same block.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from random import Random
from types import UnionType
from typing import Any, get_args, get_origin

from sim.protocol.types import Block
from sim.protocol.words import YES, BlockWord, Certificate, Phase, Word
from sim.search.explore.held.plan import Rival
from sim.search.explore.near_misses.forgery import Forgery
from sim.search.explore.near_misses.signed import SignedSoFar
from sim.search.explore.near_misses.signer import Forged, ScriptSigner
from sim.search.explore.rounds.forging import is_phase, new_block, quotes_messages

_OLD_BLOCK = 0.2
"""The probability that the rival is the latest block again, if a phase allows that."""

# These probabilities are heuristics, like those of a plan. A plausible rival does not use them.

_TWIN = 0.25
"""The rival has the same parent as the liar's true proposal, if there is one."""
_DEEPER_PARENT = 0.1
_ALL_PROPOSALS = 0.2
"""The rival is sent in every phase that holds a block, and not in just one."""
_FORGED = {True: 0.9, False: 0.5}
"""A phase with fields is forged, by whether it quotes signed messages."""
_RICHEST_TYPE = 0.7
"""Of the types that a field may have, a tuple is chosen."""
_NAMES_THE_RIVAL = 0.6
_PARENT_FIRST = 0.85
"""The first certificate in a message is that of the rival's parent."""
_TRUE_LIST = 0.5
"""A list has the messages that were received at the end of the previous view."""


class RivalLeader:
    """Signs the false messages of `replica`. `phases` are those of the protocol."""

    def __init__(
        self, replica: Any, phases: tuple[Phase, ...], signed: SignedSoFar, rival: Rival
    ) -> None:
        self._replica = replica
        self._phases = phases
        self._signed = signed
        self._view = rival.view
        self._is_plausible = rival.is_plausible
        self._rng = Random(rival.seed)
        self._signer = ScriptSigner(replica, signed)

    def latest_block(self) -> Block | None:
        """Return the latest block before the rival's view that the validator holds."""
        held = self._replica.blocks.held
        earlier = [b for b in self._signed.blocks.values() if b.id in held and b.view < self._view]
        return earlier[-1] if len(earlier) > 1 else None

    def propose(self, victim: Block) -> Iterator[Forged]:
        """Yield the proposal of a rival of a block, and the messages that speak for the rival."""
        rng = self._rng
        phases = [each for each in self._phases if issubclass(each, BlockWord)]
        repeating = [each for each in phases if not getattr(each, "fresh", True)]
        proposals = self._signed.proposals.values()
        true = next(
            (w for w in reversed(proposals) if (w.by, w.view) == (self._replica.me, self._view)),
            None,
        )
        rival = latest = self.latest_block()
        if repeating and rival is not None and rng.random() < _OLD_BLOCK:
            phases = repeating
        elif true and self._deviates(_TWIN):
            # Numbered blocks differ from each other, so the true one gets a number first.
            yield from filter(None, [self._signer.sign(true._replace(proof=()), is_new_block=True)])
            rival = true.value
        else:
            rival = self._sibling_of(victim)
        is_new = rival is not latest
        for phase in phases if self._deviates(_ALL_PROPOSALS) else [rng.choice(phases)]:
            proof = self._justification(rival).proof()
            draft = phase(self._view, rival.epoch, rival, self._replica.me, proof)
            if (forged := self._signer.sign(draft, is_new_block=is_new)) is None:
                return
            rival = forged.message.value
            is_new = False
            yield forged
        yield from self._justify(rival)

    def second(self, vote: Word) -> Forged | None:
        """Return the same vote as another validator's, unless it lacks the block."""
        return self._signer.sign(vote._replace(by=self._replica.me, proof=()))

    def _sibling_of(self, victim: Block) -> Block:
        """Return a new block beside another, or sometimes beside one of its ancestors."""
        blocks = self._signed.blocks
        parent = blocks.get(victim.parent, self._signed.genesis)
        while parent.parent in blocks and self._deviates(_DEEPER_PARENT):
            parent = blocks[parent.parent]
        height = parent.height + 1 if victim.epoch else 0
        return new_block((parent,), self._view, height, self._replica.me)

    def _justify(self, rival: Block) -> Iterator[Forged]:
        without_height = {each.phase for each in self._signed.messages if not each.height}
        for phase in self._phases:
            has_fields = phase.holds not in (bytes, Block, None)
            if has_fields and not self._deviates(1 - _FORGED[quotes_messages(phase.holds)]):
                height = 0 if phase in without_height else rival.epoch
                value = self._justification(rival).value(phase.holds, self._view, height)
                if forged := self._signer.sign(phase(self._view, height, value, self._replica.me)):
                    yield forged

    def _justification(self, rival: Block) -> _Justification:
        return _Justification(
            self._rng, self._signed, self._replica, rival, is_plausible=self._is_plausible
        )

    def _deviates(self, probability: float) -> bool:
        return not self._is_plausible and self._rng.random() < probability


class _Justification(Forgery):
    """Draws the value of one message that speaks for the block `rival`.

    If it `is_plausible`, it has only the parent's certificate and the true end of the last view.
    """

    def __init__(
        self, rng: Random, signed: SignedSoFar, replica: Any, rival: Block, *, is_plausible: bool
    ) -> None:
        held = [c for tally in replica.heard.slots.values() for c in tally.certificates.values()]
        parent = signed.blocks.get(rival.parent, signed.genesis)
        super().__init__(rng, signed, replica, held, parent, None)
        self._rival = rival
        self._is_plausible = is_plausible
        self._has_certificate = False

    def proof(self) -> tuple[Certificate, ...]:
        """Return the certificates of the parent, and the latest ones that name no block."""
        of_parent = [each for each in self._certificates if each.value == self._favourite.id]
        of_no_block = [each for each in self._certificates if len(each.value) <= len(YES)]
        return (*of_parent, *of_no_block[-2:])

    def value(self, holds: Any, view: int, height: int) -> Any:
        if get_origin(holds) is UnionType:
            tuples = [each for each in get_args(holds) if get_origin(each) is tuple]
            is_list = all(Ellipsis in get_args(each) for each in tuples)
            if tuples and self._keeps_to(0 if is_list else _RICHEST_TYPE):
                return self.value(self._rng.choice(tuples), view, height)
        if holds is int and self._is_plausible:
            return self._favourite.view
        if holds is bytes and not self._is_plausible and self._keeps_to(_NAMES_THE_RIVAL):
            return self._rival.id
        if is_phase(holds) and holds.holds in (bytes, Block):
            # The message with which the proposer names the rival, such as a signed header.
            rival = self._rival
            value = rival if holds.holds is Block else rival.id
            return holds(rival.view, rival.epoch, value, rival.proposer)
        return super().value(holds, view, height)

    def quorum(self, phases: tuple[Phase, ...], view: int, height: int) -> tuple[Word, ...]:
        me = self._replica.me
        # Protocols number the messages that end a view by that view, or by the next.
        tallies = [
            self._replica.heard.said(p, at, height) for at in (view - 1, view) for p in phases
        ]
        received = max((tally.by.values() for tally in tallies), key=len)
        others = [each._replace(proof=()) for each in received if each.by != me]
        if not (others and self._keeps_to(_TRUE_LIST)):
            return super().quorum(phases, view, height)
        # The liar's own true message may speak against the rival, so it copies another.
        return (self._rng.choice(others)._replace(by=me), *others)

    def _certificate(self) -> Certificate:
        """Return the parent's certificate or, mostly in a further field, one that looks related."""
        is_first, self._has_certificate = not self._has_certificate, True
        known = self._certificates
        if not known or self._keeps_to(_PARENT_FIRST if is_first else 0):
            return self._certificate_of_the_favourite()
        view = self._replica.view
        related = [c for c in known if c.value == self._favourite.id or c.view == view] or known
        # A check is most likely to be missing for a kind of certificate that is seldom seen.
        counts = Counter(each.phase for each in known)
        return self._rng.choices(related, [1 / counts[each.phase] for each in related])[0]

    def _keeps_to(self, probability: float) -> bool:
        """Return whether to make a choice that a plausible message always makes."""
        return self._is_plausible or self._rng.random() < probability
