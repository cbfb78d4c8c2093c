"""Random walks for protocols whose blocks form a chain.

A move is drawn, and taken only if its receiver reacts. Validators therefore learn no more than they
must, and the liar can try false messages until one is believed.
"""

from __future__ import annotations

from collections.abc import Iterator

from sim.engine.validators.lockstep import Envelope
from sim.protocol.messages import BlocksRequest, BlocksResponse
from sim.protocol.types import Block
from sim.protocol.words import Word
from sim.search.explore.clockless.offers import Habits, MoveOffer, Offers
from sim.search.explore.clockless.signed import SignedStatement
from sim.search.explore.clockless.stages import fingerprint_of, rivalry_of, stage_of, top_view
from sim.search.explore.clockless.states import RESTART, TIMER, Move, State
from sim.search.explore.clockless.walk import Walk, WalkStage

# These numbers decide which walks are tried, and not how one is judged. Where a tuple lists
# several, one is drawn, so a repeated value is more likely.
_DRAWS = (30, 60, 100)
"""The number of moves that one walk considers."""
_UNHEEDED = 0.04
"""The probability that a move is taken although its receiver does not react."""
_VIEWS = (1, 2, 3)
"""The number of views by which one walk may go on."""
_FAILURES = 10
"""After so many moves in a row without a reaction, the next one is a timer."""
_LAST_VIEW = 9
_MOST_BLOCKS = 3
_LONGEST_TRAIL = 150


class ChainWalk(Walk):
    """Offers timers, honest messages, certificates and the liar's messages to a few validators."""

    _habits: Habits
    _withheld: dict[SignedStatement, list[int]]
    """The validators that are to leave a view without each certificate."""
    _outsiders: dict[int, list[int]]
    _late_views: dict[int, list[int] | None]
    """For each late view, the validators whose timers are yet to fire. Other views have None."""

    def stages(self) -> Iterator[tuple[WalkStage, int]]:
        rng = self.rng
        habits = self._habits = Habits.draw(rng, may_restart=self.network.forgets)
        haste, restarts, spread = habits[:3]
        self._withheld = {}
        self._outsiders = {}
        self._late_views = {}
        offers = Offers(self, habits, self._is_withheld)
        last_view = min(_LAST_VIEW, top_view(self) + rng.choice(_VIEWS))
        failures = 0
        for _ in range(rng.choice(_DRAWS)):
            self.draws += 1
            order = rng.sample(self.honest, len(self.honest))
            draw = 0 if failures >= _FAILURES else rng.random()
            action = TIMER if draw < haste else RESTART if draw < haste + restarts else None
            if self.flip(0.7 if action is TIMER else 0.3):
                order.sort(key=lambda me: self.states[me].node.core.view)
            if self._habits.hides and self.chain and self.flip(0.9):
                order.sort(key=lambda me: len(self.states[me].node.chain))
            action = TIMER if self._is_late(order[0]) else action
            offer = MoveOffer(rest=action) if action else offers.draw(self.states[order[0]])
            is_taken = offer is not None and self._give(order[0], offer)
            failures = 0 if is_taken or action else failures + 1
            if offer is None or not is_taken:
                continue
            for me in order[1:]:
                if not self.flip(spread if me != order[-1] else spread * 0.7):
                    break
                if self._is_late(me) and action is not TIMER:
                    self._give(me, MoveOffer(rest=TIMER))
                self._give(me, offer)
            top = top_view(self)
            is_far = top > last_view or len(self.chain) > _MOST_BLOCKS + rivalry_of(self)
            if self.broke or is_far or len(self.trail) > _LONGEST_TRAIL:
                return
            yield stage_of(self, top), fingerprint_of(self)

    def _is_late(self, me: int) -> bool:
        """Return whether a validator is to time out now. That holds once in each late view."""
        view = self.states[me].node.core.view
        if view not in self._late_views:
            self._late_views[view] = (
                self.honest.copy() if self.flip(self._habits.lateness) else None
            )
        waiting = self._late_views[view] or []
        if is_late := me in waiting:
            waiting.remove(me)
        return is_late

    def _give(self, me: int, offer: MoveOffer) -> bool:
        """Take a move, with the answers to any requests for blocks, if its receiver reacts."""
        before = self.states[me]
        move = offer.rest
        if offer.mail:
            move = move._replace(envelopes=(*self.unread(me, offer.mail), *move.envelopes))
        if not (move.envelopes or move.action):
            return False
        is_kept = move is RESTART or (move is not TIMER and self.flip(_UNHEEDED))
        after = self.transitions.attempt(before, move)
        steps = [(move, after)]
        while after.requests and self.flip(0.95) and (answers := self._answers(after, offer.rest)):
            after = self.transitions.attempt(after, answers)
            steps.append((answers, after))
        if not (is_kept or after.node.broke or self._is_wanted(before, steps)):
            return False
        for step in steps:
            self.take(me, *step)
        return True

    def _is_wanted(self, before: State, steps: list[tuple[Move, State]]) -> bool:
        """Return whether to take some moves, given the states to which they lead."""
        move, after = steps[0][0], steps[-1][1]
        votes = [e.word for _, state in steps for e in state.posted if type(e.word.value) is bytes]
        if self._leaks(before, after) or any(map(self._is_surplus, votes)):
            return False
        if after.outline[0] == before.outline[0]:
            return after.outline != before.outline and (
                move is TIMER or self.flip(self._habits.informs)
            )
        if not (self._habits.hides and len(before.node.chain) < len(self.chain)):
            return True
        # A fork needs validators that neither know of the commit nor build on it.
        final = self.chain[len(before.node.chain)]
        builds_on_it = any(final in self.signed.lines.get(each.value, ()) for each in votes)
        return final not in after.node.chain and not (builds_on_it and self._habits.shuns_final)

    def _is_surplus(self, vote: Word) -> bool:
        """Return whether a view's outsider joins the others in voting for a block."""
        backers = self.signed.backers.get(SignedStatement(type(vote), *vote[:3]))
        is_for_block = bool(backers) and vote.value in self.signed.blocks
        return is_for_block and vote.by in self._outsiders_of(vote.view)

    def _outsiders_of(self, view: int) -> list[int]:
        """Return those that stay out of a view. What a bare quorum backs is easiest to overturn."""
        if view not in self._outsiders:
            order = self.rng.sample(self.honest, len(self.honest))
            if self.flip(0.6):
                order.sort(key=lambda me: sum(me in by for by in self.signed.backers.values()))
            self._outsiders[view] = order[
                : self.network.tolerated * self.flip(self._habits.exclusion)
            ]
        return self._outsiders[view]

    def _leaks(self, before: State, after: State) -> bool:
        """Return whether a validator has obtained a certificate that is withheld from it."""
        old, new = before.node.core, after.node.core
        return any(
            each.value in new.heard.said(*each[:3]).certificates
            and each.value not in old.heard.said(*each[:3]).certificates
            and self._is_withheld(each, old.me)
            for each in self.signed.certified
            if each.view >= old.view
        )

    def _is_withheld(self, statement: SignedStatement, me: int) -> bool:
        """Return whether a validator is to leave a view without a certificate for its block."""
        if statement.value not in self.signed.blocks:
            return False
        if statement not in self._withheld:
            count = self.rng.randint(1, len(self.honest)) * self.flip(self._habits.withholding)
            if self._late_views.get(statement.view) is not None and self.flip(0.7):
                count = len(self.honest)
            outsiders = self._outsiders_of(statement.view)
            self._withheld[statement] = outsiders + self.rng.sample(self.honest, count)
        return me in self._withheld[statement]

    def _answers(self, state: State, cause: Move) -> Move | None:
        """Return the move in which peers answer a validator's requests for blocks, if they can."""
        envelopes: list[Envelope] = []
        for peer, request in state.requests:
            assert isinstance(request, BlocksRequest)
            wanted, above = request.wanted, request.above_height
            if peer == self.liar:
                known = self.signed.known_blocks | {each.id: each for each in cause.blocks}
                blocks: list[Block] = []
                while wanted in known and (not blocks or known[wanted].height > above):
                    blocks.insert(0, known[wanted])
                    wanted = blocks[0].parent
                reply = BlocksResponse(tuple(blocks)) if blocks else None
            else:
                replica = self.states[peer].node.core
                reply = replica.blocks.reply(wanted, above, replica.parameters.sync_blocks)
            envelopes += [] if reply is None else [(peer, reply)]
        return Move(tuple(envelopes)) if envelopes else None
