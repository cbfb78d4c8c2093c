"""Play one schedule of the search from near misses.

The honest validators run exactly as in any other schedule, but the adversary decides on each
message only when it has seen what the message would lead to. Rounds in which nothing arrives and no
timer expires are skipped.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from random import Random
from typing import Any, TypeAlias

from sim.engine.validators.lockstep import Envelope, RoundAction
from sim.protocol.hosting.replica import REPAIR
from sim.protocol.messages import BlocksRequest, BlocksResponse
from sim.protocol.rules import AuthorError
from sim.protocol.words import Word
from sim.search.explore.near_misses.courier import MessageScheduler
from sim.search.explore.near_misses.hindsight import ChainObserver, DagObserver, PossibleCommit
from sim.search.explore.near_misses.liar import FreeLiar
from sim.search.explore.near_misses.signed import SignedSoFar, Statement
from sim.search.explore.rounds.execution import ScheduleExecution
from sim.search.explore.rounds.history import Slot
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import (
    BUNDLES,
    BYZANTINE,
    HASTY,
    SCRIPTED,
    STABLE,
    Schedule,
    Step,
    longer,
)
from sim.search.explore.rounds.script_rules import drop
from sim.search.explore.rounds.watched import CONFLICT, ERROR, Chain, WatchedNode

Seeds: TypeAlias = Mapping[int, int]
"""The steps at which the adversary's random numbers start anew, each with its seed."""
Turns: TypeAlias = Callable[[int, int], int]
"""Gives the leader of a view and a height."""

Feature: TypeAlias = tuple[Any, ...]
"""A kind of state. Its first item is one of the following three stages."""
OPEN = "no block is hidden"
HIDDEN = "a block is hidden"
OPPOSED = "honest validators back a rival of the hidden block"

LAST_STEP = 36
_STEPS_TO_FORK = 6
"""The steps in which two sides must commit, once they are given the evidence."""
_STEPS_TO_OPPOSE = 16
"""A schedule ends if no honest validator signs for a rival of the hidden block in so many steps."""
_MOST_QUIET_STEPS = 8
_MOST_COMMITS = 5


class NearMissAttempt:
    """One schedule, which follows from its `seeds`.

    If it `splits_votes`, the liar only proposes and never votes, and the schedule is short. Honest
    validators are then left with votes that no liar completes, which is how many stalls begin.
    """

    def __init__(
        self,
        network: SmallNetwork,
        observer: ChainObserver,
        leader_of: Turns,
        seeds: Seeds,
        *,
        splits_votes: bool = False,
    ) -> None:
        self._splits_votes = splits_votes
        self._network = network
        self._leader_of = leader_of
        self._seeds = seeds
        self._rng = rng = Random(seeds[0])
        self.liars = self._draw_liars()
        self.nodes = {me: network.node(me) for me in range(network.size) if me not in self.liars}
        """The honest validators."""
        self.signed = SignedSoFar(network.node(0).core, self.liars)
        self._observer = observer if network.chained else DagObserver(network.node(0))
        self._adviser: WatchedNode | None = None
        """A copy of the liar that runs the protocol's code, and whose messages the liar may use."""
        if self.liars and (not network.chained or rng.random() < 0.35) and not splits_votes:
            self._adviser = network.node(self.liars[0])
        self._scheduler = MessageScheduler(rng, self.signed, range(network.size))
        self._listener = network.node(self.liars[0]) if self.liars else None
        self._liar = None
        if self._listener is not None:
            replica = self._listener.core
            self._liar = FreeLiar(rng, replica, network.phases, self.signed, self._scheduler)
        self._faults = [Step(1, kind, (me,)) for me in self.liars for kind in (BYZANTINE, SCRIPTED)]
        self._is_hasty = not network.chained and rng.random() < 0.8
        self._manners: list[RoundAction] = [(BUNDLES, None), *[(HASTY, None)] * self._is_hasty]
        self._faults += [Step(1, kind) for kind, _ in self._manners]
        self._direct: dict[int, list[Envelope]] = {}
        """What arrives in the next round anyway: messages to the liar, and blocks on request."""
        self._turns: dict[tuple[int, int], int] = {}
        """The views and heights that the liar leads, with the step from which it may propose."""
        self._commits: dict[bytes, PossibleCommit] = {}
        self._last_step = LAST_STEP if network.chained else 3 * LAST_STEP // 2
        if splits_votes:
            self._last_step = rng.randint(2, LAST_STEP // 3)
        self._hopeful_at = 0
        """The last step at which a block was hidden, or a rival of it gained an honest signer."""
        self._quiet = 0
        """The number of steps in a row in which no honest validator has signed anything new."""
        self.chain: Chain = ()
        self.work = 0
        """The number of rounds that single validators have played."""
        self.features: dict[Feature, int] = {}
        """The kinds of states that the schedule has reached, each with its first step."""
        self._draw_habits()

    def _draw_liars(self) -> tuple[int, ...]:
        network = self._network
        rng = self._rng
        if not (network.model.byzantine and network.tolerated) or rng.random() < 0.08:
            return ()
        first = network.first_leader
        order = network.rotation()
        early = [order[(order.index(first) + turn) % len(order)] for turn in (0, 0, 1, 1, 2)]
        candidates = [*early, rng.choice(network.fallible)]
        return (rng.choice([me for me in candidates if me in network.fallible]),)

    def _draw_habits(self) -> None:
        rng = self._rng
        self._hides = rng.choice((0.4, 0.9, 1))
        self._hurries = rng.choice((0, 0, 0.1, 0.3))
        self._restarts = rng.choice((0, 0, 0.1, 0.3)) if self._network.forgets else 0
        self._anticipates = rng.choice((0, 0, 0.3))
        self._relents = rng.choice((0, 0, 0.3))
        self._forges = 1 if self._adviser is None else rng.choice((0, 0.5))

    def play(self) -> str:
        """Play until a violation, which is returned, or until none is near."""
        scheduler = self._scheduler
        while True:
            if scheduler.step and scheduler.step in self._seeds:
                self._rng.seed(self._seeds[scheduler.step])
                if self._liar is not None:
                    self._liar.draw_habits()
                scheduler.draw_habits()
                self._draw_habits()
            try:
                broke = self._play_round()
            except AuthorError:
                return ERROR
            if broke or self._is_over() or not self._advance():
                return broke

    def _is_over(self) -> bool:
        scheduler = self._scheduler
        if scheduler.step >= self._last_step:
            return True
        if scheduler.sides or not self._network.chained:
            return False
        if scheduler.hidden is not None and scheduler.step > self._hopeful_at + _STEPS_TO_OPPOSE:
            return True
        return self._is_public(scheduler.hidden) or len(self._commits) > _MOST_COMMITS

    # One round

    def _play_round(self) -> str:
        number = self._scheduler.round
        actions = self._draw_actions()
        restarting = [me for me, own in actions.items() if ("restart", None) in own]
        envelopes = self._scheduler.mail.deliver(self._scheduler.step, number, restarting)
        direct = self._direct
        self._direct = {}
        news: list[tuple[Word, int | None]] = []
        self._quiet += 1
        for me, node in self.nodes.items():
            own = envelopes.get(me, []) + direct.get(me, [])
            if own or me in actions or not 1 < number < node.next_round():
                self.work += 1
                news += self._post(node, node.run_round(number, own, actions.get(me, ())))
                both = longer(self.chain, node.chain)
                if node.broke or both is None:
                    return node.broke or CONFLICT
                self.chain = both
        if self._liar is not None:
            me = self.liars[0]
            self._lie(self._liar, direct.get(me, []), envelopes.get(me, []), news)
        self._judge()
        return ""

    def _draw_actions(self) -> dict[int, list[RoundAction]]:
        rng = self._rng
        scheduler = self._scheduler
        honest = list(self.nodes)
        if scheduler.round == 1:
            return dict.fromkeys(honest, self._manners)
        kind = ""
        least = 1
        is_just_hidden = scheduler.hidden is not None and scheduler.step == self._hopeful_at + 1
        if self._network.forgets and is_just_hidden and rng.random() < 0.4:
            kind = "restart"
            least = len(honest) - 1
        elif self._restarts and not scheduler.sides and rng.random() < self._restarts:
            kind = "restart"
        elif scheduler.hidden is None and self._network.chained and rng.random() < self._hurries:
            kind = "early"
        struck = rng.sample(honest, rng.randint(least, len(honest))) if kind else []
        self._faults += [Step(scheduler.round, kind, (me,)) for me in struck]
        return {me: [(kind, None)] for me in struck}

    def _post(self, node: WatchedNode, effects: list[Any]) -> list[tuple[Word, int | None]]:
        """Send an honest validator's messages. Return the first ones of their statements.

        Each comes with its receiver, or with None for a broadcast.
        """
        me = node.core.me
        opening = []
        for message, receivers in by_message(node.envelopes(effects)):
            if isinstance(message, Word):
                before = len(self.signed.messages)
                statement = self.signed.add(message)
                signers = self.signed.messages[statement]
                if signers[me] is message:
                    self._quiet = 0
                    if len(self.signed.messages) > before or {*signers} <= {me, *self.liars}:
                        opening.append((message, receivers[0] if len(receivers) == 1 else None))
                self._carry(message, statement, receivers)
            elif isinstance(message, BlocksRequest | BlocksResponse) and self._network.chained:
                self._direct.setdefault(receivers[0], []).append((me, message))
        for effect in effects:
            # A vote that its own sender collects never reaches the network.
            if getattr(effect, "to", None) == me and isinstance(effect.message, Word):
                self.signed.add(effect.message)
        return opening

    def _carry(self, message: Word, statement: Statement, receivers: list[int]) -> None:
        for to in receivers:
            if to in self.liars:
                self._direct.setdefault(to, []).append((message.by, message))
            if to not in self.liars or self._adviser is not None:
                self._scheduler.carry(message, statement, to)

    def _lie(
        self,
        liar: FreeLiar,
        heard: list[Envelope],
        advised_by: list[Envelope],
        news: list[tuple[Word, int | None]],
    ) -> None:
        listener = self._listener
        assert listener is not None
        number = self._scheduler.round
        for asker, reply in listener.act(number, heard, [(SCRIPTED, None)]):
            self._direct.setdefault(asker, []).append((listener.core.me, reply))
        if self._splits_votes:
            self._take_turns(liar)
            return
        liar.catch_up()
        if self._network.chained:
            self._take_turns(liar)
        for message, to in self._advice(advised_by):
            liar.adopt(message, to)
        for message, to in news:
            liar.answer(message, to)

    def _advice(self, envelopes: list[Envelope]) -> list[tuple[Word, int | None]]:
        """Return the new messages of the liar's copy that runs the protocol's code."""
        adviser = self._adviser
        number = self._scheduler.round
        if adviser is None or not (envelopes or not 1 < number < adviser.next_round()):
            return []
        self.work += 1
        if self._network.chained:
            adviser.core.blocks.add(tuple(self.signed.blocks.values()), 0)
        before = set(adviser.core.mine)
        try:
            sent = adviser.act(number, envelopes, self._manners)
        except AuthorError:
            self._adviser = None
            return []
        return [
            (message, receivers[0] if len(receivers) == 1 else None)
            for message, receivers in by_message(sent)
            if isinstance(message, Word)
            and (type(message), message.view, message.height) not in before
        ]

    def _take_turns(self, liar: FreeLiar) -> None:
        """Let the liar propose where honest validators expect it to, and sometimes earlier."""
        rng = self._rng
        step = self._scheduler.step
        places = [(node.core.view, node.core.epoch) for node in self.nodes.values()]
        for view, height in dict.fromkeys([*places, *liar.led]):
            following = (1, height + 1) if height else (view + 1, 0)
            is_next_due = rng.random() < (0.7 if (view, height) in liar.led else self._anticipates)
            for place in [(view, height), following][: 1 + is_next_due]:
                if place not in self._turns and self._leader_of(*place) in self.liars:
                    # The reports that end a view take a round to reach the liar.
                    wait = rng.choice((1, 1, 2, 3)) if place[0] > 1 else 0
                    self._turns[place] = step + wait if rng.random() < self._forges else -1
        for place, due in self._turns.items():
            if 0 <= due <= step and place not in liar.led:
                liar.lead(*place)

    # Steering

    def _judge(self) -> None:
        changed = self.signed.changes()
        commits = list(self._observer.commits(self.signed, changed))
        if self.chain:
            dag = None if self._network.chained else frozenset(self.signed.blocks)
            commits.append(PossibleCommit(self.chain, self.chain[-1], dag))
        for commit in commits:
            if commit.block not in self._commits and not self._scheduler.sides:
                self._weigh(commit)
        for statement in changed:
            if feature := self._feature(statement):
                self.features.setdefault(feature, self._scheduler.step)
                if feature[0] == OPPOSED:
                    self._hopeful_at = self._scheduler.step
        if self._scheduler.sides and self._liar is not None and self._scheduler.step % 2:
            self._show(self._liar)

    def _weigh(self, commit: PossibleCommit) -> None:
        """Divide the validators if a new commit conflicts with another, or else perhaps hide it."""
        scheduler = self._scheduler
        rivals = [each for each in self._commits.values() if not longer(each.chain, commit.chain)]
        self._commits[commit.block] = commit
        if rivals:
            self._divide(rivals[0], commit)
            return
        is_free = scheduler.hidden is None or self._is_public(scheduler.hidden)
        if is_free and not self._is_public(commit.block) and self._rng.random() < self._hides:
            scheduler.hide(commit.block)
            self._hopeful_at = scheduler.step
            self.features.setdefault(self._hiding(commit.block), scheduler.step)

    def _is_public(self, block: bytes | None) -> bool:
        """Return whether so many have committed a block that the rest cannot do without them."""
        informed = sum(block in node.chain for node in self.nodes.values())
        return informed > max(1, self._network.tolerated)

    def _divide(self, one: PossibleCommit, other: PossibleCommit) -> None:
        rng = self._rng
        sides = {}
        for place, me in enumerate(rng.sample(list(self.nodes), len(self.nodes))):
            preferred = (one, other) if place % 2 else (other, one)
            sides[me] = next(
                (each for each in preferred if longer(each.chain, self.nodes[me].chain)), one
            )
        if all(each is other for each in sides.values()):
            sides[rng.choice(list(sides))] = one
        self._scheduler.divide(sides)
        self._last_step = self._scheduler.step + _STEPS_TO_FORK
        self.features.setdefault((OPPOSED,), self._scheduler.step)
        if self._liar is not None:
            self._show(self._liar)

    def _show(self, liar: FreeLiar) -> None:
        sides = self._scheduler.sides
        for commit in dict.fromkeys(sides.values()):
            liar.show(commit, [me for me, side in sides.items() if side is commit])

    def _hiding(self, block: bytes) -> Feature:
        """Summarise how many validators back a block that could be decided, and its rivals."""
        signed = self.signed
        backers = [(s.phase, len(by)) for s, by in signed.messages.items() if s.subject == block]
        has_rival = any(signed.conflict(block, each.subject) for each in signed.messages)
        leads = signed.blocks[block].proposer in self.liars
        return (HIDDEN, has_rival, leads, signed.blocks[block].height > 1, *backers[-4:])

    def _feature(self, statement: Statement) -> Feature | None:
        """Summarise a statement that goes against the hidden block or a certificate, if it does."""
        signed = self.signed
        hidden = self._scheduler.hidden
        honest = sum(by not in self.liars for by in signed.messages[statement])
        if not honest or self._scheduler.sides:
            return None
        if not self._network.chained:
            lags = sorted(hidden in node.chain for node in self.nodes.values())
            depth = statement.view - signed.blocks[hidden].view if hidden else 0
            is_against = depth > 0 and not self._scheduler.is_secret(statement)
            return (HIDDEN, statement.phase, depth, *lags) if is_against else None
        certified = [each.subject for each in signed.certificates if each.subject in signed.blocks]
        switches = min(3, sum(map(signed.conflict, certified, certified[1:])))
        facts = (honest, statement in signed.certificates, switches)
        if hidden is None:
            is_rival = any(signed.conflict(statement.subject, each) for each in certified)
            return (OPEN, statement.phase, *facts) if is_rival else None
        block = signed.blocks[hidden]
        is_rival = signed.conflict(statement.subject, hidden)
        is_in_its_view = statement[1:3] == (block.view, block.epoch)
        if not (is_rival or (is_in_its_view and statement.subject != hidden)):
            return None
        later = (statement.view > block.view) - (statement.view < block.view)
        return (OPPOSED if is_rival else HIDDEN, statement.phase, later, *facts)

    def _advance(self) -> bool:
        """Move to the next round in which something happens, and return False if there is none."""
        scheduler = self._scheduler
        scheduler.step += 1
        is_leading = self._liar is not None and any(
            due >= scheduler.step for due in self._turns.values()
        )
        is_busy = self._direct or is_leading or scheduler.mail.is_due(scheduler.step)
        has_timers = any({*node.timers} - {REPAIR} for node in self.nodes.values())
        is_stuck = self._quiet > 2 or self._is_hasty or not has_timers
        if not is_busy and (is_stuck or self._rng.random() < self._relents):
            is_busy = scheduler.release(secrets_too=is_stuck)
        if is_busy:
            scheduler.round += 1
            return True
        if self._quiet >= _MOST_QUIET_STEPS or not has_timers:
            return False
        running = [*self.nodes.values(), *filter(None, [self._adviser])]
        scheduler.round = max(scheduler.round + 1, min(node.next_round() for node in running))
        if not any(has_timer_due(node, scheduler.round) for node in running):
            # The validators only ask for lost messages, which does not count as a step.
            scheduler.step -= 1
            self._quiet -= 1
        return True

    # As a schedule

    def schedule(self) -> Schedule:
        """Return the steps with which any execution repeats this one, and then heals."""
        lost = ("Missing",) if self._network.chained else ("Missing", "BlocksRequest")
        steps = [*self._faults, *(drop(1, Slot(phase, -1, 0), None, None) for phase in lost)]
        steps += self._scheduler.mail.steps()
        steps.append(Step(self._scheduler.round + 1, STABLE))
        return tuple(sorted(steps, key=lambda step: step.round))

    def continuation(self, ending: Schedule) -> ScheduleExecution:
        """Return the execution that goes on from here, with the faults of an `ending`."""
        number = self._scheduler.round + 1
        faults = (*self._faults, *ending)
        execution = ScheduleExecution(self._network.size, self.nodes, faults, number, number)
        execution.post = self._direct
        execution.chain = self.chain
        execution.blocks_due = self._network.blocks_due
        return execution

    @property
    def round(self) -> int:
        return self._scheduler.round


def has_timer_due(node: WatchedNode, number: int) -> bool:
    """Return whether one of the protocol's own timers expires by a round."""
    now_ns = number * node.round_ns + node.ahead_ns
    return any(due_ns <= now_ns for name, (due_ns, _) in node.timers.items() if name != REPAIR)


def by_message(envelopes: list[Envelope]) -> list[tuple[Any, list[int]]]:
    """Return each of the messages that a validator sends, with its receivers."""
    found: dict[int, tuple[Any, list[int]]] = {}
    for to, message in envelopes:
        found.setdefault(id(message), (message, []))[1].append(to)
    return list(found.values())
