"""A Byzantine validator that is not bound to the protocol's code.

It co-signs whatever an honest validator signs, and also the opposite. When it leads, it proposes
blocks on any parents and makes up their justification. It passes on any certificate in any message
that can hold one. Nothing here knows a particular protocol.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from random import Random
from typing import Any

from sim.protocol.types import Block
from sim.protocol.words import NIL, YES, Ballot, BlockWord, Certificate, Phase, Word
from sim.search.explore.near_misses.courier import MessageScheduler
from sim.search.explore.near_misses.forgery import Forgery, carriers_of
from sim.search.explore.near_misses.hindsight import PossibleCommit
from sim.search.explore.near_misses.signed import SignedSoFar, Statement
from sim.search.explore.near_misses.signer import ScriptSigner
from sim.search.explore.rounds.forging import new_block, quotes_messages, vote_with

_UNUSED_VIEWS = 50
"""How far ahead the views lie in which the liar has sent nothing yet."""


class FreeLiar:
    """Acts for `replica`, which only listens. `phases` are those of the protocol."""

    def __init__(
        self,
        rng: Random,
        replica: Any,
        phases: Sequence[Phase],
        signed: SignedSoFar,
        scheduler: MessageScheduler,
    ) -> None:
        self._rng = rng
        self._replica = replica
        self._phases = phases
        self._signed = signed
        self._scheduler = scheduler
        self._signer = ScriptSigner(replica, signed)
        self._me: int = replica.me
        self._honest = [me for me in range(replica.electorate.size) if me != replica.me]
        self._carriers = carriers_of(phases)
        self._known: dict[Statement, Certificate] = {}
        """The certificates that it can assemble from what it has received."""
        self._unsigned: list[tuple[Word, list[int]]] = []
        """The drafts whose contents had not arrived in the last round, with their receivers."""
        self._revived: set[Statement] = set()
        self._spare_view = _UNUSED_VIEWS
        self.led: dict[tuple[int, int], None] = {}
        """The views and heights in which it has proposed."""
        self.draw_habits()

    def draw_habits(self) -> None:
        """Draw the probabilities of the liar's moves, which then stay for a while."""
        rng = self._rng
        self._agrees = rng.choice((0.5, 0.8, 1, 1))
        self._contradicts = rng.choice((0, 0, 0.3, 0.8))
        self._equivocates = rng.choice((0.3, 0.7, 1))
        self._replays = rng.choice((0, 0.2, 0.6))

    def _flip(self, probability: float) -> bool:
        return self._rng.random() < probability

    def _some(self) -> list[int]:
        return self._rng.sample(self._honest, self._rng.randint(1, len(self._honest)))

    def _send(self, draft: Word, to: Sequence[int], *, at_once: bool = False) -> bool:
        """Sign and send a message, and return whether the liar had its contents."""
        is_new = isinstance(draft, BlockWord) and draft.value.id not in self._signed.blocks
        forged = self._signer.sign(draft, is_new_block=is_new)
        if forged is not None:
            self._scheduler.carry_forged(forged, to, at_once=at_once)
        return forged is not None

    def _forgery(self, favourite: Block) -> Forgery:
        known = list(self._known.values())
        hidden = self._scheduler.hidden
        return Forgery(self._rng, self._signed, self._replica, known, favourite, hidden)

    def _blocks(self) -> list[Block]:
        """Return the blocks that it can name, mostly without those that it is hiding."""
        signed = self._signed
        known = [each for each in signed.blocks.values() if each.id in self._replica.blocks.held]
        if self._flip(0.9):
            return [each for each in known if not signed.extends(each.id, self._scheduler.hidden)]
        return known

    def _recent(self, blocks: list[Block]) -> Block:
        return self._rng.choice([*blocks, *blocks[-2:], *blocks[-2:]])

    # Answers to honest messages

    def answer(self, message: Word, to: int | None) -> None:
        """React to the first honest message of a statement. `to` is None for a broadcast."""
        if isinstance(message, BlockWord) or to == self._me:
            return
        receivers = self._honest if to is None else [to]
        is_plain = type(message.value) is bytes
        if not is_plain and message[:2] in self.led and type(message) in self._justifying():
            return
        tells = self._signed.extends(self._signed.subject(message), self._scheduler.hidden)
        denies = 0.8 if tells else 0.4
        if message.value != YES and self._flip(self._contradicts if is_plain else denies):
            favourite = self._recent(self._blocks()) if self._flip(0.5) else self._signed.genesis
            value = self._forgery(favourite).value(message.holds, message.view, message.height)
            some = [me for me in self._some() if me in receivers] if is_plain else receivers
            self._send(message._replace(by=self._me, value=value, proof=()), some, at_once=True)
        if self._flip(self._agrees):
            copy = message._replace(by=self._me, proof=())
            if not self._send(copy, receivers):
                self._unsigned.append((copy, receivers))

    def catch_up(self) -> None:
        """Use what has just arrived: sign what had to wait for it, and pass on certificates."""
        for draft, receivers in self._unsigned:
            self._send(draft, receivers)
        self._unsigned = []
        for statement, certificate in self._signed.certificates.items():
            known = self._known.get(statement)
            if known is not None and known.signers == certificate.signers:
                continue
            tally = self._replica.heard.said(*statement[:3])
            voters = [by for by, message in tally.by.items() if message.value == statement.subject]
            signers = sum(1 << by for by in voters) | 1 << self._me
            is_held = statement.subject in tally.certificates
            if is_held or self._signed.is_quorum(statement, voters):
                self._known[statement] = certificate._replace(signers=signers)
                if known is None or known.signers != signers:
                    self._pass_on(certificate)
        self._revive_rivals()

    def _revive_rivals(self) -> None:
        """Show old certificates for rivals of the hidden block, as if they were of a later view."""
        for statement, certificate in self._known.items():
            is_rival = self._signed.conflict(certificate.value, self._scheduler.hidden)
            if is_rival and statement not in self._revived and self._flip(0.5):
                self._revived.add(statement)
                self._send(vote_with(certificate, self._me), self._honest)
                for view, height in list(self.led)[-2:]:
                    self._carry(certificate, view, height)

    def _pass_on(self, certificate: Certificate) -> None:
        if certificate[1:3] in self.led:
            self._carry(certificate, certificate.view, certificate.height)
        if self._flip(0.2 if self._scheduler.hidden is None else 0.8):
            self._send(vote_with(certificate, self._me), self._honest)

    def _carry(self, certificate: Certificate, view: int, height: int) -> None:
        for phase in self._carriers:
            if self._flip(0.7):
                self._send(phase(view, height, certificate, self._me), self._honest)

    def show(self, commit: PossibleCommit, to: list[int]) -> None:
        """Give some validators every certificate for a commit, in every form."""
        blocks = self._signed.blocks
        for certificate in reversed(self._known.values()):
            if certificate.value in blocks and commit.is_helped_by(certificate.value, self._signed):
                self._send(vote_with(certificate, self._me), to, at_once=True)
                self._spare_view += 1
                for phase in self._carriers:
                    for view in (certificate.view, self._spare_view):
                        self._send(
                            phase(view, certificate.height, certificate, self._me), to, at_once=True
                        )

    # Proposals

    def adopt(self, message: Word, to: int | None) -> None:
        """Send a message that the protocol's own code would send, and perhaps a rival block."""
        receivers = self._honest if to is None else [to]
        if not isinstance(message, BlockWord):
            self._send(message, receivers)
            return
        self.led[message.view, message.height] = None
        rate = self._equivocates if self._replica.chained else self._equivocates / 4
        if message.value.view < message.view or not self._flip(rate):
            self._send(message, receivers)
            return
        block = message.value
        if block.others:
            others = self._rng.sample(block.others, len(block.others) - self._rng.randrange(2))
            block = replace(block, others=tuple(others))
        first, second = self._sides(2)
        self._send(message, first, at_once=True)
        self._propose_new(message._replace(value=block), second)
        if not self._replica.chained:
            self._send(message, second)

    def _sides(self, count: int) -> list[list[int]]:
        """Divide the honest validators into one or two groups, and perhaps leave one out."""
        order = self._rng.sample(self._honest, len(self._honest))
        if self._scheduler.hidden is None and self._flip(0.25):
            order.pop()
        cut = self._rng.randrange(1, len(order))
        return [order[:cut], order[cut:]] if count > 1 else [order]

    def _propose_new(self, draft: Word, to: list[int]) -> None:
        if forged := self._signer.sign(draft, is_new_block=True):
            self._scheduler.carry_forged(forged, to, at_once=True)

    def _justifying(self) -> list[Phase]:
        return [phase for phase in self._phases if quotes_messages(phase.holds)]

    def lead(self, view: int, height: int) -> None:
        """Propose one or two blocks on any parents, with whatever else a leader must send."""
        blocks = self._blocks()
        parents = [b for b in blocks if (b.height == height - 1 if height else b.view < view)]
        if view + height > 2 and self._flip(0.25):
            parents = self._secret_parent(blocks, view, height) or parents
        if not parents:
            return
        self.led[view, height] = None
        rate = self._equivocates if self._scheduler.hidden is None else 0.2
        older = [each for each in blocks if each.epoch == height and 0 < each.view < view]
        for side in self._sides(1 + self._flip(rate)):
            is_repeated = bool(older) and self._flip(0.3)
            favourite = self._recent(older if is_repeated else parents)
            parent = favourite if favourite in parents else self._recent(parents)
            block = new_block((parent,), view, height, self._me)
            self._propose(block, favourite if is_repeated else None, side)
        for certificate in list(self._known.values())[-4:]:
            if self._flip(self._replays):
                self._carry(certificate, view, height)

    def _propose(self, new: Block, old: Block | None, to: list[int]) -> None:
        """Send the messages of a leader for an old block if a phase allows that, or a new one."""
        view = new.view
        height = new.epoch
        favourite = old or self._signed.blocks[new.parent]
        forgery = self._forgery(favourite)
        for phase in self._phases:
            draft: Word = phase(view, height, YES, self._me)
            if issubclass(phase, BlockWord):
                draft = draft._replace(proof=self._proof(favourite, forgery, view, height))
                if old and not getattr(phase, "fresh", True):
                    self._send(draft._replace(value=old), to, at_once=True)
                else:
                    self._propose_new(draft._replace(value=new), to)
            elif quotes_messages(phase.holds):
                value = forgery.value(phase.holds, view, height)
                self._send(draft._replace(value=value), to, at_once=True)
            elif old and phase.holds is bytes and not issubclass(phase, Ballot):
                self._send(draft._replace(value=old.id), to, at_once=True)

    def _secret_parent(self, blocks: list[Block], view: int, height: int) -> list[Block]:
        """Make up a block of the view or height before, which validators get only by asking."""
        place = (1, height - 1) if height else (view - 1, 0)
        below = [b for b in blocks if (b.height == height - 2 if height else b.view < view - 1)]
        phase = next(each for each in self._phases if issubclass(each, BlockWord))
        if below:
            block = new_block((self._rng.choice(below),), *place, self._me)
            if forged := self._signer.sign(phase(*place, block, self._me), is_new_block=True):
                self._scheduler.carry_forged(forged, [])
                return [forged.message.value]
        return []

    def _proof(self, block: Block, forgery: Forgery, view: int, height: int) -> tuple[Any, ...]:
        """Return the certificates of a block, and perhaps what has ended the previous view."""
        known = list(self._known.values())
        proof: list[Any] = [each for each in known if each.value == block.id]
        proof += [each for each in known if each.value in (NIL, YES)][-2:]
        reports = [each.phase for each in self._signed.messages if each.phase.holds is not Block]
        if reports and self._flip(0.3):
            proof += forgery.quorum((self._rng.choice(reports[-3:]),), view, height)
        return tuple(proof)
