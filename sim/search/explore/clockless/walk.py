"""A walk: the states of all honest validators, and the moves that have led to them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from random import Random
from typing import NamedTuple

from sim.engine.validators.lockstep import Envelope, RoundAction
from sim.search.explore.clockless.signed import Signed
from sim.search.explore.clockless.states import Move, Posted, State, Transitions, label_of
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import longer
from sim.search.explore.rounds.watched import CONFLICT, Chain


class Cast(NamedTuple):
    """Who is Byzantine and who leads. Without `leaders`, all validators take turns."""

    liar: int | None
    leaders: tuple[int, ...] = ()


class Taken(NamedTuple):
    """A move of validator `me`, what that has signed in answer, and its `progress_of` then.

    A move of the liar only makes up blocks.
    """

    me: int
    move: Move
    posted: list[Posted]
    progress: tuple[int, ...]


class Position(NamedTuple):
    """A point from which walks can go on."""

    cast: Cast
    states: dict[int, State]
    trail: tuple[Taken, ...]


class WalkStage(NamedTuple):
    """How far a walk has come towards a fork. The search goes on more often from tense stages."""

    tension: float
    kind: tuple[int, ...]


class Walk:
    """Goes on from a position. A subclass chooses the moves.

    `turn_of` gives the leader's turn for a view and a height.
    """

    manners: tuple[RoundAction, ...] = ()
    """The actions with which each honest validator starts."""

    def __init__(
        self,
        rng: Random,
        network: SmallNetwork,
        transitions: Transitions,
        turn_of: Callable[[int, int], int],
        start: Position,
    ) -> None:
        self.rng = rng
        self.network = network
        self.transitions = transitions
        self.turn_of = turn_of
        self.cast = start.cast
        self.liar = start.cast.liar
        self.states = dict(start.states)
        self.honest = list(self.states)
        self.trail = list(start.trail)
        self.signed = Signed(self.states[self.honest[0]].node.core, self.liar)
        for taken in self.trail:
            self.signed.note(taken.move, taken.posted)
        self.chain: Chain = max((each.node.chain for each in self.states.values()), key=len)
        """The longest final chain."""
        self.broke = ""
        self.draws = 0
        """The number of moves that were considered."""

    def stages(self) -> Iterator[tuple[WalkStage, int]]:
        """Make moves until `broke` is set or the walk ends.

        Yield the stages worth returning to, each with a hash that tells its positions apart.
        """
        raise NotImplementedError

    def position(self) -> Position:
        """Return the present position, which later moves leave as it is."""
        for state in self.states.values():
            state.is_shared = True
        return Position(self.cast, dict(self.states), tuple(self.trail))

    def take(self, me: int, move: Move, after: State) -> None:
        """Record a move and the state to which it has led, and check for a violation."""
        if self.broke:
            return
        self.states[me] = after
        self.trail.append(Taken(me, move, after.posted, after.outline[0]))
        self.signed.note(move, after.posted)
        both = longer(self.chain, after.node.chain)
        self.broke = after.node.broke or (CONFLICT if both is None else "")
        self.chain = both or self.chain

    def unread(self, me: int, mail: Iterable[Posted]) -> list[Envelope]:
        """Return those of some honest messages that are on their way to a validator."""
        received = self.states[me].received
        return [
            (word.by, word)
            for word, to in mail
            if word.by != me and to in (None, me) and label_of(word) not in received
        ]

    def flip(self, probability: float) -> bool:
        return self.rng.random() < probability
