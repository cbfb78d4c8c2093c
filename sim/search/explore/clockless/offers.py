"""Draw the messages that a walk on a chain offers: honest ones, certificates and the liar's own.

The probabilities here decide which walks are tried, and not how one is judged.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import NamedTuple

from sim.protocol.types import Block
from sim.protocol.words import Certificate, Word, fits
from sim.search.explore.clockless.forgery import MessageDraws
from sim.search.explore.clockless.signed import Place, SignedStatement
from sim.search.explore.clockless.states import Move, Posted, State
from sim.search.explore.clockless.walk import Walk
from sim.search.explore.rounds.forging import new_block, quotes_messages, vote_with
from sim.world.crypto.signing import MARK

_VIEWS_AHEAD = (0, 0, 0, 0, 0, 0, -1, -1, 1, 1)
"""The view of a move's messages, less that of its receiver. Some moves have any view."""


class Habits(NamedTuple):
    """The adversary's inclinations, which stay the same for one walk."""

    haste: float
    """The probability that a move is a timer."""
    restarts: float
    spread: float
    """The probability that a move is offered to one more validator."""
    hides: bool
    """Whether validators are kept from learning of a commit."""
    informs: float
    """The probability that a move is taken if its receiver only takes note, such as of a lock."""
    heights: int
    """How far above its receiver's final block the height of a message mostly lies, at most."""
    withholding: float
    """The probability that some validators leave a view without one of its certificates."""
    exclusion: float
    """The probability that a view has outsiders, which do not vote with the rest."""
    shuns_final: bool
    """Whether validators that do not know of a commit are kept from building on it."""
    forging: float
    """The probability that a move is a proposal or another invention of the liar."""
    lateness: float
    """The probability that a view's first timers fire before any of its messages arrive."""

    @classmethod
    def draw(cls, rng: Random, *, may_restart: bool) -> Habits:
        """Return random habits. A value that is listed repeatedly is more likely."""
        return cls(
            haste=rng.choice((0.01, 0.05, 0.15)),
            restarts=rng.choice((0, 0.04, 0.15)) if may_restart else 0,
            spread=rng.choice((0.6, 0.85, 0.95)),
            hides=rng.random() < 0.85,
            informs=rng.choice((0.1, 0.4, 1)),
            heights=rng.choice((1, 1, 1, 3)),
            withholding=rng.choice((0, 0.3, 0.7)),
            exclusion=rng.choice((0, 0.7, 1)),
            shuns_final=rng.random() < 0.75,
            forging=rng.choice((0.25, 0.4, 0.8)),
            lateness=rng.choice((0, 0, 0.4, 0.8)),
        )


class MoveOffer(NamedTuple):
    """A move for any validator: the honest `mail` that is on its way to it, and the `rest`."""

    mail: tuple[Posted, ...] = ()
    rest: Move = Move()


class Offers:
    """Draws offers for a walk. `is_withheld` says whether a validator is denied a certificate."""

    def __init__(
        self, walk: Walk, habits: Habits, is_withheld: Callable[[SignedStatement, int], bool]
    ) -> None:
        self._walk = walk
        self._habits = habits
        self._is_withheld = is_withheld
        self._rng = walk.rng
        self._flip = walk.flip
        self._signed = walk.signed
        self._liar = walk.liar
        self._has_heights = any(height for _, height in walk.network.proposers)

    def draw(self, state: State) -> MoveOffer | None:
        """Draw messages that may matter to a validator in a state."""
        rng = self._rng
        replica = state.node.core
        view = replica.view + rng.choice(_VIEWS_AHEAD)
        if self._flip(0.15):
            view = rng.choice([view, *self._signed.places])
        draw = rng.random() / self._habits.forging if self._liar is not None else 1
        if draw < 0.75 and (proposal := self._proposal(state, self._view_to_lead(state))):
            return MoveOffer(rest=proposal)
        if 0.75 <= draw < 1:
            return self._invention(state, max(0, view))
        places = self._signed.places.get(view, ())
        if self._flip(0.9):
            final = len(state.node.chain)
            places = [at for at in places if not at[2] or 0 < at[2] - final <= self._habits.heights]
        return self._messages(state, rng.choice([*places, *places[-2:]])) if places else None

    def _view_to_lead(self, state: State) -> int:
        """Draw the view of a proposal for a validator: its own, the next, or that of others."""
        own: int = state.node.core.view
        latest = max([own, *self._signed.places]) if not state.node.core.epoch else own
        return self._rng.choice((own, own, own, own + 1, own + 1, latest, latest + 1))

    def _messages(self, state: State, place: Place) -> MoveOffer | None:
        """Draw some honest messages of one phase, view and height, which the liar may join."""
        rng = self._rng
        signed = self._signed
        mail = list(signed.mail[place].values())
        value = rng.choice(mail).word.value
        is_vote = type(value) is bytes
        if is_vote:
            replica = state.node.core
            statement = SignedStatement(*place, value)
            is_withheld = place[1] >= replica.view and self._is_withheld(statement, replica.me)
            if value in replica.heard.said(*place).certificates or (
                is_withheld and self._flip(0.6)
            ):
                return None
            certificate = signed.certificates.get(statement)
            if certificate and self._liar is not None and not is_withheld and self._flip(0.6):
                return self._from_liar(vote_with(certificate, self._liar))
        if self._flip(0.5):
            mail = rng.sample(mail, rng.randint(1, len(mail)))
        places = [place]
        if not is_vote and self._flip(0.5):
            # One step of a protocol may consist of several messages.
            signers = [each.word.by for each in mail]
            places += [
                at
                for at in signed.places[place[1]]
                if at != place and (at[0].holds is not bytes or self._flip(0.3))
            ]
            mail += [
                signed.mail[at][by] for at in places[1:] for by in signers if by in signed.mail[at]
            ]
        if self._liar is None or place[0].holds is Block or self._flip(0.15):
            return MoveOffer(tuple(mail))
        if is_vote and signed.can_name(value) and self._flip(0.75):
            own = [place[0](*place[1:], value, self._liar, (), MARK)]
        else:
            forgery = self._forgery(signed.genesis if self._flip(0.5) else self._favourite())
            own = [forgery.word(at) for at in places if at[0].holds is not Block]
        bare = [signed.heard.get(place, {}).get(each.word.by) for each in mail]
        if len(places) == 1 and all(bare) and self._flip(0.5):
            # The liar passes the messages on without their proofs, even if they were for itself.
            return self._from_liar(own[0]._replace(proof=tuple(bare)))
        return self._from_liar(*own)._replace(mail=tuple(mail))

    def _invention(self, state: State, view: int) -> MoveOffer | None:
        """Draw a message of the liar in any phase, whether or not anybody else has sent one."""
        phases = [each for each in self._walk.network.phases if each.holds is not Block]
        if not phases:
            return None
        phase = self._rng.choice([*phases, *(each for each in phases if each.holds is not bytes)])
        favourite = self._favourite()
        height = self._rng.choice((len(state.node.chain) + 1, favourite.height)) * self._has_heights
        view += self._rng.choice((2, 5, 40)) * self._flip(0.1)
        forgery = self._forgery(favourite)
        word = forgery.word(forgery.place(phase, view, height))
        proof = forgery.certificates() if self._flip(0.3) else ()
        return self._from_liar(word._replace(proof=tuple(proof)))

    def _proposal(self, state: State, view: int) -> Move | None:
        """Draw a proposal of the liar, with whatever might justify it."""
        rng = self._rng
        signed = self._signed
        replica = state.node.core
        assert self._liar is not None
        if (earlier := signed.proposals.get(view)) and self._flip(0.3):
            return rng.choice(earlier)
        parent = self._favourite(below=None if self._has_heights else view)
        if self._has_heights and self._flip(0.8):
            parent = signed.known_blocks.get(replica.rules.final.id, parent)
        height = (parent.height + 1) * self._has_heights
        phases = [each for each in self._walk.network.phases if each.holds is Block]
        leads = replica.rules.leader(self._walk.turn_of(view, height)) == self._liar
        if not phases or not (leads or self._flip(0.05)):
            return None
        phase = rng.choice(phases)
        blocks = []
        if not self._has_heights and parent.view + 1 < view and self._flip(0.08):
            # Nobody has voted for this parent, and validators get it only by asking.
            blocks.append(new_block((parent,), view - 1, 0, self._liar, 0))
        older = [b for b in signed.known_blocks.values() if b.epoch == height and 0 < b.view < view]
        if older and not getattr(phase, "fresh", True) and self._flip(0.5):
            block = favourite = rng.choice(older)
        else:
            favourite = parent
            block = new_block((*blocks, parent)[:1], view, height, self._liar, 0)
            if block.id in signed.blocks and self._flip(0.5):
                blocks.append(block)
                block = new_block((*blocks[:-1], parent)[:1], view, height, self._liar, 1)
            blocks.append(block)
            if not getattr(phase, "fresh", True) and self._flip(0.6):
                favourite = block  # It passes the new block off as one of an earlier view.
        proof = self._justification(favourite, view, height)
        word = phase(view, height, block, self._liar, proof, MARK)
        return Move(((self._liar, word),), blocks=tuple(blocks))

    def _justification(
        self, favourite: Block, view: int, height: int
    ) -> tuple[Word | Certificate, ...]:
        """Draw the certificates and messages that go with a proposal that builds on a block."""
        signed = self._signed
        forgery = self._forgery(favourite if self._flip(0.8) else self._favourite())
        proof: list[Word | Certificate] = []
        shows_endings = self._flip(0.6)
        shows_all = self._flip(0.5)
        for each in signed.certificates.values():
            if each.value in (favourite.id, favourite.view == view and favourite.parent):
                is_first = not any(other.value == each.value for other in proof)
                proof += [each] * (self._flip(0.95) if is_first else shows_all and self._flip(0.6))
            elif each.value not in signed.blocks and favourite.view <= each.view <= view:
                proof += [each] * (shows_endings and (each.view < view or self._flip(0.3)))
            elif self._flip(0.03):
                proof.append(each)
        for phase in self._walk.network.phases:
            if phase.holds in (bytes, Block) or not any(at[1] < view for at in signed.mail):
                continue
            if quotes_messages(phase.holds) or not any(at[0] is phase for at in signed.heard):
                is_sent = self._flip(0.8 if quotes_messages(phase.holds) else 0.2)
                proof += [forgery.word(forgery.place(phase, view, height))] if is_sent else []
            elif self._flip(0.5):
                proof += forgery.quorum(phase, view, height)
        return tuple([e for e in proof if isinstance(e, Certificate) or fits(e.value, e.holds)])

    def _favourite(self, below: int | None = None) -> Block:
        """Draw a block `below` some view, mostly a certified one that may lead to a fork."""
        signed = self._signed
        blocks = [each for each in signed.known_blocks.values() if not below or each.view < below]
        if self._flip(0.85):
            certified = {each.value for each in signed.certificates}
            blocks = [each for each in blocks if each.id in certified or not each.height]
        if self._walk.chain and self._flip(0.8 if self._habits.hides else 0.5):
            blocks = [each for each in blocks if self._walk.chain[-1] not in signed.lines[each.id]]
        return self._rng.choice([*blocks, *blocks[-1:] * (len(blocks) - 1)])

    def _forgery(self, favourite: Block) -> MessageDraws:
        return MessageDraws(self._rng, self._signed, self._walk.network.phases, favourite)

    def _from_liar(self, *words: Word) -> MoveOffer:
        sound = [each for each in words if fits(each.value, each.holds)]
        return MoveOffer(rest=Move(tuple([(each.by, each) for each in sound])))
