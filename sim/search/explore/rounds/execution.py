"""Play one fault schedule, round by round, and check the validators after each round.

The faults come from the schedule, and from an adversary that adds to it while it is played. The
engine repeats the same rounds from the scenario that `SmallNetwork.scenario` writes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import product
from typing import Any, TypeAlias

from sim.engine.validators.lockstep import Envelope, RoundAction
from sim.engine.validators.script import ScriptRunner
from sim.protocol.effects import Send
from sim.protocol.rules import AuthorError
from sim.protocol.types import Block
from sim.search.explore.rounds.history import History
from sim.search.explore.rounds.schedule import (
    BUNDLES,
    BYZANTINE,
    CUTS,
    HASTY,
    LIFT,
    ONGOING,
    RULE,
    SLOW,
    STABLE,
    WITHHOLDS,
    Schedule,
    Step,
    longer,
    lost_links,
)
from sim.search.explore.rounds.watched import CONFLICT, Chain, WatchedNode
from sim.search.explore.tactics.ongoing_attack import OngoingAttack

NO_GOAL = 1 << 30
"""Stands for the required length of the chain before the network heals, when there is none."""
Witness: TypeAlias = Callable[[int, WatchedNode, list[Envelope]], None]
"""An observer. It gets a round, a validator after that round, and the messages that it sent."""


class ScheduleExecution:
    """A network of `size` validators under a schedule, before round `number`.

    `healed` is the first round without faults, unless a step of the kind `STABLE` comes earlier.
    `nodes` has the validators that are running, and `post` the messages in flight to each.
    """

    def __init__(
        self,
        size: int,
        nodes: dict[int, WatchedNode],
        schedule: Schedule,
        healed: int,
        number: int = 1,
    ) -> None:
        self.size = size
        self.nodes = nodes
        self.healed = healed
        self.number = number
        self.schedule = list(schedule)
        self.post: dict[int, list[Envelope]] = {}
        self.chain: Chain = ()
        self.blocks_due = 2
        """The number of blocks that the healed network must commit."""
        self.goal = NO_GOAL
        """The length that the chain must reach."""
        self.view_at_heal = 0
        """The highest view of an honest validator when an ongoing attack began."""
        self.timeout_rounds: int | None = None
        """The rounds after healing within which it must do so, if not the network's own limit."""
        self.witness: Witness | None = None
        self.adversary: Callable[[], Iterable[Step]] | None = None
        """Returns further steps, once the validators have acted, before their messages leave."""
        self.history = History(nodes) if any(step.kind == ONGOING for step in schedule) else None
        self.ongoing: OngoingAttack | None = None
        self.ongoing_steps: list[Step] = []
        """The script rules that the ongoing attack has used."""
        self.error = ""
        """The error in the protocol's own code that has ended the execution, if any."""
        self.work = 0
        """The number of rounds that single validators have played."""
        self._lost = frozenset[tuple[int, int]]()
        self._lags: dict[tuple[int, int], int] = {}
        """The rounds by which messages are late, by their sender and receiver."""
        self._late: dict[int, dict[int, list[Envelope]]] = {}
        self._actions: dict[int, list[RoundAction]] = {}
        self._due: dict[int, list[Step]] = {}
        self._liars: list[int] = []
        self._script: list[Any] = []
        self._directors: list[ScriptRunner] = []
        self._wake = [NO_GOAL] * size
        """For each validator, the next round in which the script sends something for it."""
        for step in schedule:
            if step.round >= number or step.kind in CUTS:
                self._due.setdefault(max(number, step.round), []).append(step)

    def play_round(self) -> str:
        """Play the next round, and return the violation that it shows, or ""."""
        number = self.number
        self._actions = {}
        steps = self._due.pop(number, ())
        if number == self.healed or any(step.kind == STABLE for step in steps):
            self._heal()
        for step in steps:
            self._inject(step)
        post = self.post
        actions = self._actions
        effects = {}
        for me, node in self.nodes.items():
            if me in post or me in actions or not 1 < number < node.next_round():
                try:
                    effects[me] = node.run_round(number, post.get(me, []), actions.get(me, ()))
                except AuthorError:
                    if not node.liar:
                        raise
                    self.abandon()  # An attacker that confuses its own code has found nothing.
                    return ""
        self.work += len(effects)
        broke = self._check(effects)
        if self.history is not None:
            self.history.see(number, effects)
            if not broke:
                self._let_attack()
        self._send(effects)
        self.number += not broke
        return broke

    def abandon(self) -> None:
        """End the execution after this round, without a verdict on its liveness."""
        self.goal = 0

    def honest_views(self) -> list[int]:
        """Return the views of the honest validators of a protocol that is written as `Rules`."""
        return [node.core.view for node in self.nodes.values() if not node.liar]

    def numbered_blocks(self) -> dict[int, Block]:
        """Return the blocks that script rules have made up, by their numbers in those rules."""
        return {n: block for each in self._directors for n, block in each.numbered_blocks.items()}

    def delayed_messages(self, me: int) -> list[tuple[int, Send]]:
        """Return the messages of a validator that rules hold back, with the rounds of release."""
        return self._directors[me].delayed if self._directors else []

    def _let_attack(self) -> None:
        for step in self.adversary() if self.adversary is not None else ():
            self.schedule.append(step)
            if step.round > self.number:
                self._due.setdefault(step.round, []).append(step)
            else:
                self._inject(step)
        for step in self.ongoing.steps() if self.ongoing is not None else ():
            self.ongoing_steps.append(step)
            self._begin_rule(step.detail)

    def _heal(self) -> None:
        self.goal = len(self.chain) + self.blocks_due
        self.healed = self.number
        self._lost = frozenset()
        self._script.clear()
        self._due = {at: [s for s in due if s.kind == SLOW] for at, due in self._due.items()}
        for node in self.nodes.values():
            node.restore_honesty()

    def _inject(self, step: Step) -> None:
        _, kind, struck, detail = step
        if kind in ("down", "oldest_first", ONGOING, SLOW):
            self._inject_lasting(step)
        elif self.number >= self.healed or kind == WITHHOLDS:
            return
        elif kind in CUTS:
            self._lost = lost_links(kind, struck, self.size)
        elif kind == RULE:
            self._begin_rule(detail)
        elif kind == LIFT:
            self._script[:] = [rule for rule in self._script if rule != detail]
        elif kind == BYZANTINE:
            self._liars.append(struck[0])
            self.nodes[struck[0]].liar = True
        elif kind in (HASTY, BUNDLES):
            self._inject_everywhere(kind)
        elif kind == "restart":
            # As in the engine, a validator restarts once, and before its other faults of the round.
            others = [action for action in self._actions.get(struck[0], ()) if action[0] != kind]
            self._actions[struck[0]] = [(kind, None), *others]
        else:
            aim = struck[1:] if kind == "twin" else (*struck, None)[1]
            self._actions.setdefault(struck[0], []).append((kind, aim))

    def _inject_lasting(self, step: Step) -> None:
        """Inject a fault that the healing of the network does not end."""
        if step.kind == "down":
            self.nodes.pop(step.nodes[0], None)
        elif step.kind == ONGOING and self.history is not None:
            self.ongoing = OngoingAttack(self.history, step.nodes[0], step.detail)
            if self.history.has_rules:
                self.view_at_heal = max(self.honest_views(), default=0)
        elif step.kind == SLOW:
            receivers, rounds = step.detail
            self._lags |= dict.fromkeys(product(step.nodes, receivers), rounds)
        else:
            self._inject_everywhere(step.kind)

    def _inject_everywhere(self, action: str) -> None:
        self._actions |= {me: [*self._actions.get(me, ()), (action, None)] for me in self.nodes}

    def _begin_rule(self, rule: Any) -> None:
        if not self._directors:
            self._directors = [ScriptRunner((), self._liars, self.size) for _ in range(self.size)]
            for script_runner in self._directors:
                script_runner.script = self._script
        self._script.append(rule)
        for me in rule.source if rule.does == "send" else ():
            self._wake[me] = self.number

    def _check(self, acted: Iterable[int]) -> str:
        for me in acted:
            node = self.nodes[me]
            both = longer(self.chain, node.chain)
            if node.broke or both is None:
                return node.broke or CONFLICT
            self.chain = both
        return ""

    def _send(self, effects: dict[int, list[Any]]) -> None:
        number = self.number
        lost = self._lost
        wake = self._wake
        lags = self._lags
        post = self.post = self._late.pop(number, {})
        for me, node in self.nodes.items():
            out = effects.get(me)
            if (out and self._script) or wake[me] <= number:
                script_runner = self._directors[me]
                out = script_runner.apply(number, node.core, out or [])
                wake[me] = script_runner.next_round
            if out is None:
                continue
            sent = node.envelopes(out)
            for to, message in sent:
                if lags and (me, to) in lags:
                    late = self._late.setdefault(number + lags[me, to], {})
                    late.setdefault(to, []).append((me, message))
                elif (me, to) not in lost:
                    post.setdefault(to, []).append((me, message))
            if self.witness is not None:
                self.witness(number, node, sent)
