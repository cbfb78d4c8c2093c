"""The states of single validators, and the moves that lead from one to the next.

A validator's clock stands still until a move fires its timer. A move is applied to a copy of the
validator, so that a walk can try it without taking it.
"""

from __future__ import annotations

import gc
from copy import deepcopy
from types import NoneType
from typing import Any, NamedTuple

from sim.engine.validators.lockstep import Envelope, RoundAction, with_signature
from sim.protocol.effects import Broadcast, Send
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import BlocksRequest
from sim.protocol.rules import AuthorError
from sim.protocol.types import Block
from sim.protocol.words import Certificate, Word
from sim.search.explore.coverage import RuleCoverage
from sim.search.explore.rounds.watched import ERROR, WatchedNode

FROZEN_ROUND = 2
"""The round in which every move is played."""
MOST_TIMERS = 10
"""One move fires up to so many timers in a row, until one of them has an effect."""
_COPIES_PER_COLLECTION = 500
"""A replica and its rules refer to each other, so only the garbage collector frees a copy."""
_NOT_STATE = ("now_ns", "_heard", "dag")
_IMMUTABLE = frozenset({int, bool, float, bytes, str, NoneType, frozenset, Block, Certificate})


class Move(NamedTuple):
    """What one validator receives at once, or else the `action` "early" or "restart"."""

    envelopes: tuple[Envelope, ...] = ()
    action: str = ""
    blocks: tuple[Block, ...] = ()
    """The blocks that the Byzantine validator makes up for this move, parents first."""


TIMER = Move(action="early")
RESTART = Move(action="restart")


class Posted(NamedTuple):
    """An honest validator's signed message. `to` is None for a broadcast."""

    word: Word
    to: int | None


class State:
    """One validator after some moves. `posted` and `requests` are what the last one has caused."""

    __slots__ = ("is_shared", "node", "outline", "posted", "received", "requests")

    def __init__(self, node: WatchedNode, received: frozenset[Any], effects: list[Any]) -> None:
        self.node = node
        self.received = received
        """The `label_of` each signed message that has arrived."""
        self.posted = posted_in(node.core.me, effects)
        self.requests = requests_in(effects)
        self.outline = outline_of(node)
        self.is_shared = False
        """Whether the search may return to this state, so that its validator must not change."""


class Transitions:
    """Applies moves to states. `work` counts the moves and the copies."""

    def __init__(self, coverage: RuleCoverage) -> None:
        self._coverage = coverage
        self._copies = 0
        self.work = 0

    def start(self, node: WatchedNode, manners: list[RoundAction]) -> State:
        """Return the first state of a new validator."""
        self._coverage.watch([node.core])
        state = State(node, frozenset(), node.run_round(1, [], manners))
        node.ahead_ns -= node.round_ns
        state.is_shared = True
        return state

    def attempt(self, state: State, move: Move) -> State:
        """Return the state after a move, and leave the given one as it is."""
        state.is_shared = True
        return self.apply(state, move)

    def apply(self, state: State, move: Move) -> State:
        """Return the state after a move. The given one is used up, unless it `is_shared`."""
        self.work += 1
        node = self.copy(state.node) if state.is_shared else state.node
        actions = [(move.action, None)] if move.action else []
        effects: list[Any] = []
        try:
            for _ in range(MOST_TIMERS if move is TIMER else 1):
                effects += node.run_round(FROZEN_ROUND, list(move.envelopes), actions)
                if move is TIMER and (len(node.timers) < 2 or outline_of(node) != state.outline):
                    break
        except AuthorError:
            node.broke = ERROR
        labels = [label_of(each) for _, each in move.envelopes if isinstance(each, Word)]
        return State(node, state.received.union(labels), effects)

    def copy(self, node: WatchedNode) -> WatchedNode:
        """Return a validator that goes on from the same state, independently."""
        self.work += 1
        self._copies += 1
        collections, rest = divmod(self._copies, _COPIES_PER_COLLECTION)
        if not rest:
            gc.collect(0 if collections % 20 else 2)
        old: Replica = node.core
        new = old.copy()
        hosts = zip(_hosts(old), _hosts(new), strict=True)
        copies = {id(original): copy for original, copy in hosts}
        fresh = vars(new.rules)
        held = {}
        for name, value in vars(old.rules).items():
            if type(value) in _IMMUTABLE:
                fresh[name] = value
            elif callable(fresh.get(name)):
                # The rules may have stored this action, and `deepcopy` rebinds no compiled method.
                copies[id(value)] = fresh[name]
            else:
                held[name] = value
        for name, value in held.items():
            fresh[name] = _copied(value, copies)
        self._coverage.watch([new])
        twin = node.copy(new)
        twin.bundles = node.bundles
        return twin


def label_of(word: Word) -> tuple[Any, ...]:
    """Return the phase, view, height and signer, which identify an honest validator's message."""
    return type(word), word.view, word.height, word.by


def posted_in(me: int, effects: list[Any]) -> list[Posted]:
    """Return the signed messages among a validator's effects."""
    found: dict[Any, Posted] = {}
    for effect in effects:
        if type(effect) in (Send, Broadcast) and isinstance(effect.message, Word):
            to = effect.to if type(effect) is Send else None
            if (label := label_of(effect.message)) not in found or to is None:
                found[label] = Posted(effect.message, to)
    signed: Any = with_signature
    return [Posted(signed(me, word), to) for word, to in found.values()]


def requests_in(effects: list[Any]) -> list[Send]:
    """Return the requests for blocks among a validator's effects."""
    return [e for e in effects if type(e) is Send and type(e.message) is BlocksRequest]


def progress_of(node: WatchedNode) -> tuple[int, ...]:
    """Return how much a validator has signed and committed, and its height and view."""
    replica = node.core
    return len(replica.mine), len(node.chain), replica.epoch, replica.view


def outline_of(node: WatchedNode) -> tuple[Any, ...]:
    """Return what changes when a validator reacts: its progress, timers, locks and the like."""
    replica = node.core
    own = vars(replica.rules).items()
    kept = [value for name, value in own if not (callable(value) or name in _NOT_STATE)]
    timers = [about for about, _ in replica.timers.values()]
    highest = [each for each in replica.heard._high.values() if each.signers]
    return progress_of(node), node.broke, timers, highest, kept


def _hosts(replica: Replica) -> tuple[Any, ...]:
    """Return the objects of the runtime to which the attributes of rules may refer."""
    return replica, replica.rules, replica.electorate, *replica.parts()


def _copied(value: Any, copies: dict[int, Any]) -> Any:
    """Return `deepcopy(value, copies)`, but share blocks and messages, which never change."""
    kind = type(value)
    if kind in _IMMUTABLE or isinstance(value, Word):
        return value
    if kind in (list, tuple, set):
        return kind([_copied(each, copies) for each in value])
    if kind is dict:
        return {key: _copied(each, copies) for key, each in value.items()}
    return copies.get(id(value)) or deepcopy(value, copies)
