"""An adversary that draws a schedule while it is played, from a few tactics that it picks first.

A schedule has three parts: a calm start, an attack of some views, and the healed network, in which
a faulty validator may crash or go on attacking.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from random import Random

from sim.protocol.types import Block
from sim.scenario.sections.script import ScriptRule
from sim.search.explore.rounds.execution import ScheduleExecution
from sim.search.explore.rounds.history import PROPOSAL, VOTE, History
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import (
    BYZANTINE,
    LIFT,
    ONGOING,
    RULE,
    SLOW,
    STABLE,
    WITHHOLDS,
    Schedule,
    Step,
    faulty_of,
    liars_of,
)
from sim.search.explore.rounds.script_rules import send
from sim.search.explore.tactics.anchors import Anchors, HiddenCommit
from sim.search.explore.tactics.collusion import Collusion
from sim.search.explore.tactics.falsehoods import Falsehoods, LastingActions
from sim.search.explore.tactics.forged_blocks import PrivateChain, SecondProposal
from sim.search.explore.tactics.ongoing_attack import BehaviourPool
from sim.search.explore.tactics.rewrites import FalseReports, Takeover
from sim.search.explore.tactics.synchrony import Staggering
from sim.search.explore.tactics.tactics import (
    RETRANSMISSION,
    AdversaryPowers,
    Deliveries,
    Partitions,
    Restarts,
    SlowBlocks,
    Tactic,
    TwinsTactic,
)
from sim.search.explore.tactics.two_quorums import TwoQuorums
from sim.search.explore.tactics.withholding import Omissions

_MOST_STEPS = 60
_TWO_QUORUMS = 0.3
_HIDDEN_COMMIT = 0.3
"""The share of the attacks on anchors in which one validator commits and is then not heard."""
_BESIDE_IT = (Falsehoods, Restarts)
_MOST_TIMERS = 60
"""The longest attack, in multiples of the protocol's first timer."""


def opening(rng: Random, network: SmallNetwork) -> Schedule:
    """Draw the first steps of a schedule, which say who is Byzantine and who has a twin."""
    if not (network.model.byzantine and network.tolerated):
        return ()
    # Within a synchrony bound, the network alone can do little.
    if network.most_delay is None and rng.random() < 0.35 / network.tolerated:
        return ()
    liars = rng.sample(network.fallible, network.tolerated)
    if network.first_leader in {*network.fallible} - {*liars} and rng.random() < 0.2:
        liars[0] = network.first_leader
    schedule = tuple(Step(1, BYZANTINE, (me,)) for me in liars)
    if network.shape.has_batches and rng.random() < 0.7:
        schedule += (Step(1, WITHHOLDS, (liars[0],), rng.choice((0, 0, 1))),)
    elif rng.random() < 0.2:
        # A twin starts from genesis, so it must be there from the start to keep up.
        history = History(dict(enumerate(network.nodes())))
        schedule += tuple(TwinsTactic(rng, history, _powers(network, tuple(liars))).split_peers(1))
    return schedule


def _powers(network: SmallNetwork, liars: tuple[int, ...]) -> AdversaryPowers:
    timing = network.timer_rounds, network.most_delay
    return AdversaryPowers(network.tolerated, liars, *timing, network.rules)


class Adversary:
    """Adds steps to an execution from round `start` on, and ends the attack after some `views`."""

    def __init__(
        self,
        rng: Random,
        network: SmallNetwork,
        pool: BehaviourPool,
        execution: ScheduleExecution,
        start: int,
        views: float,
    ) -> None:
        self._rng = rng
        self._network = network
        self._execution = execution
        self._pool = pool
        self._start = start
        self._views = views
        self._history = execution.history = History(execution.nodes)
        self._liars = liars_of(execution.schedule)
        self._tactics: list[Tactic] = []
        self._height = self._lifted = 0
        self._seen: set[int] = set()
        self._haste = rng.choice((0, 0, 0.1, 1))
        """The probability per round of cutting off those who alone have committed."""
        self._collusion = 0.35 if len(self._liars) > 1 else 0.08
        """The probability that all liars tell the same victims the same lie."""
        self._withholds = any(step.kind == WITHHOLDS for step in execution.schedule)
        self._most_blocks = 3 if network.chained else 8 * network.size
        """The attack ends once so many more blocks are final."""
        self._is_patient = False
        self._cut_off = self._has_votes = self.is_over = False

    def steps(self) -> Iterator[Step]:
        history = self._history
        execution = self._execution
        timer = self._network.timer_rounds
        if history.round < self._start or self.is_over:
            return
        if history.round == self._start:
            self._height = len(execution.chain)
            self._seen = {view for _, view in [*history.views][-1:]}
            self._begin()
            if self._liars and self._network.model.crash_percent and self._rng.random() < 0.2:
                yield from self._crash(history.round + 1, self._liars)
        if any(view not in self._seen for _, view in history.entered):
            # A view in which nobody has voted offers little, and so does one round of a DAG.
            self._views -= 1 if self._has_votes else 0.25
            self._seen = {view for _, view in history.entered}
            self._has_votes = False
        self._has_votes |= self._network.chained and any(s.role == VOTE for s in history.fresh)
        ahead = self._ahead()
        if (
            ahead
            and not self._cut_off
            and self._rng.random() < (0.7 if self._views < 0 else self._haste)
        ):
            yield from self._cut_off_from_the_rest(ahead)
        if (
            self._views < 0
            or (self._is_patient and self._leads_next())
            or (self._cut_off and not ahead)
            or len(execution.chain) > self._height + self._most_blocks
            or history.round > min(history.last_news + 11 * timer, _MOST_TIMERS * timer)
            or len(execution.schedule) > _MOST_STEPS
        ):
            self.is_over = True
            yield from self._end(history.round + 1)
            return
        for tactic in self._tactics:
            yield from tactic.steps()
        if history.round > max(history.last_news, self._lifted) + 4 * timer + 1:
            yield from self._lift()

    def _leads_next(self) -> bool:
        """Return whether the leader before the first liar has just proposed."""
        order = self._network.rotation()
        before = order[order.index(self._liars[0]) - 1]
        return any(sent.role == PROPOSAL and sent.by == before for sent in self._history.fresh)

    def _lift(self) -> Iterator[Step]:
        """Cancel the newest `drop` rules, since a protocol may wait for their messages for ever."""
        lost: dict[ScriptRule, None] = {}
        for _, kind, _, rule in self._execution.schedule:
            if kind == RULE and rule.does == "drop":
                lost[rule] = None
            elif kind == LIFT:
                lost.pop(rule, None)
        newest = [*lost][0 if self._cut_off else -2 :]
        self._lifted = self._history.round
        for rule in lost:
            if rule in newest or rule.phase == (RETRANSMISSION.phase,):
                yield Step(self._lifted, LIFT, (), rule)

    def _ahead(self) -> tuple[int, ...]:
        """Return the validators that alone have committed a block, if the rest can do without."""
        nodes = self._execution.nodes
        height = len(self._execution.chain)
        ahead = tuple(me for me, node in nodes.items() if len(node.chain) == height > 0)
        is_few = len(ahead) <= self._network.tolerated and self._network.most_delay is None
        return ahead if is_few else ()

    def _cut_off_from_the_rest(self, ahead: tuple[int, ...]) -> Iterator[Step]:
        """Begin the last move of every fork: the rest go on, and do not learn of a commit."""
        rng = self._rng
        history = self._history
        network = self._network
        self._cut_off = True
        self._views = rng.choice((2, 3, 5))
        self._tactics = [each for each in self._tactics if isinstance(each, Falsehoods)]
        final = self._execution.chain[-1]
        has_rival = any(
            not (history.extends(final, each.block) or history.extends(each.block, final))
            for each in history.certified[-4:]
        )
        may_take_over = self._liars and network.has_rules and network.chained
        powers = _powers(network, self._liars)
        probability = 0.15 if has_rival else 0.6
        if may_take_over and rng.random() < probability:
            self._tactics = [Takeover(rng, history, powers, final)]
            self._views = network.size + 1
        elif may_take_over and network.has_claims and rng.random() < probability:
            self._tactics = [FalseReports(rng, history, powers)]
        yield Step(history.round, "apart", ahead)
        if history.certified and self._tactics and network.chained:
            # If its vote has not reached the rest, a liar can deny them the deciding quorum.
            slot = history.certified[-1].slot
            yield from (send(history.round, slot, me, None, "nil") for me in self._liars)
        if network.forgets and rng.random() < 0.5:
            yield from (Step(history.round + 1, "restart", (me,)) for me in range(network.size))

    def _begin(self) -> None:
        """Pick the tactics that the protocol's fault model allows."""
        rng = self._rng
        network = self._network
        kinds = list[type[Tactic]]()
        is_bounded = network.most_delay is not None
        draw = rng.random()
        if is_bounded or draw < (0.65 if network.chained else 0.9):
            kinds.append(Deliveries if network.chained else SlowBlocks)
        if not is_bounded and draw > (0.6 if network.chained else 0.85):
            kinds.append(Partitions)
        if not is_bounded and rng.random() < (0.5 if network.forgets else 0.08):
            kinds.append(Restarts)
        if any(step.kind == "twin" for step in self._execution.schedule):
            kinds = [
                TwinsTactic,
                *(each for each in kinds if each is not Partitions and rng.random() < 0.5),
            ]
        elif self._liars:
            kinds.append(
                Falsehoods if network.has_rules and rng.random() < 0.88 else LastingActions
            )
            if is_bounded and network.chained and rng.random() < 0.4:
                kinds = [Staggering]
            elif network.has_rules and network.chained and rng.random() < self._collusion:
                kinds = [Collusion, *(each for each in kinds if rng.random() < 0.5)]
        if not (network.chained or is_bounded or TwinsTactic in kinds) and rng.random() < 0.6:
            kinds = [Anchors, *(e for e in kinds if e is Falsehoods and rng.random() < 0.4)]
            self._haste = 0
            self._views = max(self._views, 2)
            if rng.random() < _HIDDEN_COMMIT:
                kinds = [HiddenCommit]
                self._views = max(self._views, 3)
        is_free = network.chained and not is_bounded and TwinsTactic not in kinds
        if is_free and rng.random() < (_TWO_QUORUMS if self._height == 0 else _TWO_QUORUMS / 2):
            kinds = [TwoQuorums, *(e for e in kinds if e in _BESIDE_IT and rng.random() < 0.4)]
            self._haste = 1
            self._views = 6
        elif is_free and self._liars and network.has_rules and rng.random() < 0.1:
            kinds = [SecondProposal if network.forgets and rng.random() < 0.7 else PrivateChain]
            self._views = network.size + 1
        if self._withholds and network.chained:
            # The liar needs a turn as leader in order to propose its batch.
            kinds = [Omissions, *(each for each in kinds if rng.random() < 0.2)]
            self._haste = 0
            self._views = self._most_blocks = 2 * network.size
        may_wait = self._liars and network.has_rules and network.shape.has_long_timers
        self._is_patient = bool(may_wait) and rng.random() < 0.4
        if self._is_patient:
            kinds = []
            self._haste = 0
            self._views = self._most_blocks = network.size
        powers = _powers(network, self._liars)
        self._tactics = [kind(rng, self._history, powers) for kind in kinds]

    def _end(self, number: int) -> Iterator[Step]:
        """Heal the network, and decide what the faulty validators do from then on."""
        rng = self._rng
        network = self._network
        draw = self._rng.random()
        yield Step(number, STABLE)
        faulty = self._liars or rng.sample(network.fallible, network.tolerated)
        if self._is_patient:
            yield from self._single_out(number)
            return
        if self._liars and draw < (0.5 if self._history.secret(network.tolerated) else 0.25):
            # A report that comes first can displace others only if leaders wait for just a quorum.
            claims = self._claims() if network.most_delay is None else []
            yield Step(number, ONGOING, self._liars[:1], self._pool.draw(claims))
            yield from (Step(number, "down", (me,)) for me in self._liars[1:])
            if rng.random() < 0.5:
                yield Step(number, "oldest_first")
        elif draw < 0.85 or self._withholds:
            yield from (Step(number, "down", (me,)) for me in sorted(faulty))
        yield from self._crash(number, faulty)
        if network.most_lag and rng.random() < (0.9 if network.shape.has_long_timers else 0.3):
            # A message that is late already must not be delayed beyond the bound.
            yield self._slow_links(number + (network.most_delay or 0))

    def _claims(self) -> list[str]:
        """Return the phases whose messages have fields other than a block."""
        with_fields = (each for each in self._network.phases if each.holds not in (bytes, Block))
        return [each.__name__ for each in with_fields]

    def _single_out(self, number: int) -> Iterator[Step]:
        """Let one honest validator alone learn what the liar knows, and slow that one down."""
        everyone = tuple(range(self._network.size))
        victim = self._rng.choice([me for me in everyone if me not in self._liars])
        behaviours = self._pool.against(victim, self._claims())
        yield Step(number, ONGOING, self._liars[:1], behaviours)
        yield from (Step(number, "down", (me,)) for me in self._liars[1:])
        yield Step(number, SLOW, (victim,), (everyone, self._network.most_lag))

    def _crash(self, number: int, faulty: Sequence[int]) -> Iterator[Step]:
        """Crash the validators that the protocol tolerates besides the `faulty`, unless done."""
        network = self._network
        down = faulty_of(self._execution.schedule)
        others = [me for me in range(network.size) if me not in faulty]
        if network.model.crash_percent and down <= {*faulty} and self._rng.random() < 0.8:
            self._rng.shuffle(others)
            yield from (Step(number, "down", (me,)) for me in network.may_crash(others))

    def _slow_links(self, number: int) -> Step:
        """Delay all messages, those from or to some validators, or those from some to the rest."""
        rng = self._rng
        everyone = tuple(range(self._network.size))
        some = tuple(sorted(rng.sample(everyone, rng.randint(1, len(everyone) - 1))))
        rest = tuple(me for me in everyone if me not in some)
        links = (everyone, everyone), (some, everyone), (everyone, some), (some, rest)
        by, to = rng.choice(links)
        most = self._network.most_lag
        return Step(number, SLOW, by, (to, rng.choice((most, rng.randint(1, most)))))
