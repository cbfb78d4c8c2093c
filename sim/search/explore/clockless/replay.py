"""Write a walk as an ordinary schedule, in which each move has a round.

Honest messages are delayed until their move or lost, the liar's are script rules, and timers fire
early. The network's timers outlast the whole walk, so that none fires by itself.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from dataclasses import replace
from typing import Any

from sim.engine.validators.lockstep import RoundAction
from sim.protocol.messages import BlocksResponse
from sim.protocol.rules import AuthorError
from sim.protocol.types import Block
from sim.protocol.words import YES, BlockWord, Word
from sim.search.explore.clockless.states import (
    MOST_TIMERS,
    TIMER,
    posted_in,
    progress_of,
    requests_in,
)
from sim.search.explore.clockless.walk import Taken
from sim.search.explore.rounds.history import Slot, message_slot
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import BYZANTINE, LIFT, SCRIPTED, STABLE, Schedule, Step
from sim.search.explore.rounds.script_rules import delays, drop, exact_name, message_name, send

_REQUESTS = Slot("BlocksRequest", -1, 0)


class ClocklessNetwork(SmallNetwork):
    """A network for walks, and for the schedules that repeat them."""

    def arranged(self, leaders: Sequence[int], timer_rounds: int = 0) -> SmallNetwork:
        """Return the network with other leaders and a longer first timer, if these are given."""
        other = copy(self) if timer_rounds else self
        if timer_rounds:
            other._divide_timer(timer_rounds)
        if not leaders:
            return other
        led = other.led_by(leaders)
        led.rules = led.node(0).core.rules
        return led


class _LiarScript:
    """Writes the liar's messages as script rules."""

    def __init__(self, network: SmallNetwork, liar: int) -> None:
        self._liar = liar
        self._block_phase = next((e for e in network.phases if issubclass(e, BlockWord)), BlockWord)
        self._names = {network.node(liar).core.electorate.genesis.id: "genesis"}
        self._made = 0
        self.steps: list[Step] = []

    def hear(self, word: Word) -> None:
        """Learn the name of the block in an honest message, if it has one."""
        if isinstance(word, BlockWord):
            self._names.setdefault(word.value.id, message_name(word, "block"))

    def make(self, number: int, block: Block) -> None:
        """Make up a block in a round, unless it exists."""
        if block.id not in self._names:
            self._made += 1
            parents = " and ".join(self._name(number, block.parents))
            slot = Slot(self._block_phase.__name__, block.view, block.epoch)
            value = f"new block {self._made} on {parents}"
            self.steps.append(send(number, slot, self._liar, [self._liar], value))
            self._names[block.id] = f"block {self._made}"

    def send(self, number: int, word: Word, to: int) -> None:
        """Send a message in a round, after signing those of the liar that it quotes."""
        value = None if word.value == YES else self._name(number, word.value)
        proof = self._name(number, word.proof) or None
        step = send(number, message_slot(word), self._liar, [to], value, proof)
        last = self.steps[-1].detail if self.steps else None
        if (
            last
            and self._liar not in (to, *last.target)
            and replace(last, target=(to,)) == step.detail
        ):
            step = step._replace(detail=replace(last, target=tuple(sorted({*last.target, to}))))
            self.steps.pop()
        self.steps.append(step)

    def _name(self, number: int, value: Any) -> Any:
        def quote(word: Word) -> None:
            if word.by == self._liar:
                self.send(number, word._replace(proof=()), self._liar)

        return exact_name(value, self._names, quote)


class WalkReplay:
    """Plays a trail on new validators of a network, to learn in which round each message is sent.

    Raises NamelessError if a script cannot express the trail.
    """

    def __init__(
        self,
        network: SmallNetwork,
        liar: int | None,
        manners: Sequence[RoundAction],
        trail: Sequence[Taken],
    ) -> None:
        self._network = network
        self._liar = liar
        self._script = None if liar is None else _LiarScript(network, liar)
        self._nodes = {me: network.node(me) for me in range(network.size) if me != liar}
        self._faults = [Step(1, kind) for kind, _ in manners]
        if liar is not None:
            self._faults += [Step(1, BYZANTINE, (liar,)), Step(1, SCRIPTED, (liar,))]
        self._sent: dict[tuple[Slot, int, int], int] = {}
        """The round in which each honest message is first sent, by slot, sender and receiver."""
        self._lateness: dict[tuple[Slot, int, int], int | None] = {}
        self._busy = dict.fromkeys(self._nodes, 1)
        """The round of each validator's last move."""
        self._news = 1
        """The last round in which an honest validator has signed something."""
        self._ready: dict[int, int] = {}
        """The round from which the liar can deliver each message, by the message's identity."""
        self.round = 1
        for me, node in self._nodes.items():
            self._note(me, node.run_round(1, [], manners))
        moves = [each for each in trail if any(each.move)]
        for taken, following in zip(moves, [*moves[1:], None], strict=True):
            self._play(taken, is_answered=following is not None and _is_answer(following))

    def schedule(self, crashed: Sequence[int]) -> Schedule:
        """Return the schedule, which ends with a heal at which some validators crash."""
        lost = [Slot("Missing", -1, 0), *[_REQUESTS] * (not self._network.chained)]
        steps = [*self._faults, *(drop(1, each, None, None) for each in lost)]
        steps += delays(dict.fromkeys(self._sent) | self._lateness)
        steps += self._script.steps if self._script else ()
        steps.append(Step(self.round + 1, STABLE))
        steps += [Step(self.round + 1, "down", (me,)) for me in crashed]
        return tuple(sorted(steps, key=lambda step: step.round))

    def _play(self, taken: Taken, *, is_answered: bool) -> None:
        me, move = taken[:2]
        if me != self._liar:
            self.round = self._round_of(taken)
            self._busy[me] = self.round
        for block in move.blocks:
            assert self._script is not None
            self._script.make(self.round - 1 if me != self._liar else self._news + 1, block)
        if me == self._liar:
            return
        for by, message in move.envelopes:
            if isinstance(message, Word) and by == self._liar and self._script:
                self._script.send(self.round - 1, message, me)
            elif isinstance(message, Word) and (key := _copy_of(message, me)) in self._sent:
                self._lateness.setdefault(key, self.round - 1 - self._sent[key])
        effects = self._run(taken)
        self._note(me, effects)
        if self._network.chained and requests_in(effects) and not is_answered:
            lost = drop(self.round, _REQUESTS, [me], None)
            self._faults += [lost, lost._replace(round=self.round + 1, kind=LIFT)]

    def _round_of(self, taken: Taken) -> int:
        """Return the first round after the earlier moves by which a move's messages can arrive."""
        rounds = [self.round, self._busy[taken.me] + 1 + _is_answer(taken)]
        for by, message in taken.move.envelopes:
            if isinstance(message, Word) and by == self._liar:
                rounds.append(self._ready.setdefault(id(message), self._news + 2))
            elif isinstance(message, Word):
                rounds.append(self._sent.get(_copy_of(message, taken.me), 0) + 1)
        return max(rounds)

    def _run(self, taken: Taken) -> list[Any]:
        """Run a move. Timers that were due together on the walk may now take several actions."""
        me, move = taken[:2]
        node = self._nodes[me]
        actions = [(move.action, None)] if move.action else []
        effects: list[Any] = []
        for _ in range(2 * MOST_TIMERS if move is TIMER else 1):
            self._faults += [Step(self.round, kind, (me,)) for kind, _ in actions]
            try:
                effects += node.run_round(self.round, list(move.envelopes), actions)
            except AuthorError:
                break  # The walk has ended with this error, which the schedule is to show.
            if progress_of(node) == taken.progress:
                break
        return effects

    def _note(self, me: int, effects: list[Any]) -> None:
        for word, to in posted_in(me, effects):
            self._news = self.round
            if self._script:
                self._script.hear(word)
            for receiver in self._nodes:
                if receiver != me and to in (None, receiver):
                    self._sent.setdefault(_copy_of(word, receiver), self.round)


def _copy_of(word: Word, to: int) -> tuple[Slot, int, int]:
    return message_slot(word), word.by, to


def _is_answer(taken: Taken) -> bool:
    """Return whether a move brings the blocks that its validator has just requested."""
    return any(type(message) is BlocksResponse for _, message in taken.move.envelopes)
