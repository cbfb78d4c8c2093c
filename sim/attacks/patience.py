"""Attacks whose validators behave honestly at first and wait for the most damaging moment."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Any, Literal, NamedTuple, TypeAlias

from sim.attacks.base import EVERYTHING, Coalition, Corrupted, Edited, ValidatorAttack, Withheld
from sim.attacks.leading import Equivocate
from sim.attacks.silence import Silent, without_messages
from sim.attacks.triggers import next_height, reputation_ppm
from sim.attacks.voting import DoubleVote
from sim.protocol.adaptive_quorum import MOST_LEVELS
from sim.protocol.dag_rules import DagRules
from sim.protocol.duties.election import LOTTERY_WAITS_PER_TIMER
from sim.protocol.events import Event
from sim.protocol.leader_reputation import suspended_bitmap
from sim.protocol.pacemaker import draw_table
from sim.settings.errors import Finding
from sim.settings.fields import Count, Flag, duration, share
from sim.settings.selection import MAX_VALIDATORS

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

_HORIZON = 256
"""Number of turns ahead in which `adaptive_corruption` looks for leaders to corrupt."""
_PACES_KEPT = 16
"""Number of past turns from which it predicts when a later one begins."""
Turn: TypeAlias = tuple[int, int]
"""An epoch and a view of the main protocol, or else 0 and the argument of `Rules.leader`."""


@dataclass(kw_only=True)
class Sleeper(ValidatorAttack):
    """Attackers behave honestly until they reach a reputation or a height, and then attack.

    Set `until_reputation`, `until_height` or both. All attackers wake together, as soon as one of
    them meets a condition, and stay awake. Waiting increases their voting weight: by default 40 %
    of the weight depends on reputation, so attackers with the highest reputation weigh more than
    their stake if the others are still at the initial value. That share and the weight cap limit
    the gain, and one proven offence halves an attacker's reputation.
    """

    kind: Literal["sleeper"]
    decides = EVERYTHING
    then: Literal["silent", "double_vote", "equivocate"]
    """The attack that starts when the attackers wake, with its default settings."""
    until_reputation_ppm: Annotated[int, share()] | None = None
    """The attackers wake when the reputation of one of them reaches this value."""
    until_height: Annotated[int, Count(1, 2**53)] | None = None
    """The attackers wake when one of them is deciding the block at this height or above."""

    @property
    def signs_twice(self) -> bool:
        return self.then != "silent"

    @property
    def has_struck(self) -> bool:
        return self.awake

    def is_dormant(self, me: int) -> bool:
        return not self.awake

    def withholds_for_good(self, me: int) -> Withheld:
        return self._then.withholds_for_good(me) if self.awake else None

    def findings(self) -> Iterator[Finding]:
        if self.until_reputation_ppm is None and self.until_height is None:
            yield (), "the attack never starts: set `until_reputation` or `until_height`"

    def prepare(self) -> None:
        self.awake = False
        self._then: ValidatorAttack
        if self.then == "silent":
            self._then = Silent(kind="silent", nodes=self.nodes)
        elif self.then == "double_vote":
            self._then = DoubleVote(kind="double_vote", nodes=self.nodes)
        else:
            self._then = Equivocate(kind="equivocate", nodes=self.nodes)
        self._then.join(self.coalition)

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        return self._then.receive(me, event, now_ns) if self._has_waited_enough(me) else None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        return self._then.edit(me, effects, now_ns) if self._has_waited_enough(me) else effects

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        return self._then.on_alarm(me, token, now_ns)

    def _has_waited_enough(self, me: int) -> bool:
        """Return whether the attack is awake; wake it at the target reputation or height."""
        if not self.awake:
            validator = self.coalition.cores[me]
            self.awake = (
                self.until_reputation_ppm is not None
                and reputation_ppm(validator) >= self.until_reputation_ppm
            ) or (self.until_height is not None and next_height(validator) >= self.until_height)
        return self.awake


@dataclass(kw_only=True)
class LevelThenSilence(ValidatorAttack):
    """Some attackers double-vote to drive the quorum level up, and the rest then fall silent.

    A higher quorum buys safety at the cost of liveness. At a quorum of 82 %, the chain halts when
    more than 18 % of the weight is silent, whereas at 67 % it tolerates 33 %. A halted chain cannot
    commit a lower level, so it stays halted.

    The liveness guard sees only the convicted and absent weight of past epochs. It stops the attack
    if the provokers alone exceed 1 - q - margin, where q is the quorum share. It cannot help if a
    few provokers are enough, because the silence begins after the level has risen. The attack costs
    the provokers their membership and some stake.
    """

    kind: Literal["level_then_silence"]
    decides = EVERYTHING
    provokers: Annotated[int, Count(1, MAX_VALIDATORS)]
    """Number of attackers that double-vote, starting from the lowest id."""
    level: Annotated[int, Count(1, MOST_LEVELS - 1)] = 2
    """The quorum level at which the remaining attackers fall silent."""

    def prepare(self) -> None:
        self.silent = False
        self._double_vote = DoubleVote(kind="double_vote", nodes=self.nodes)
        self._double_vote.join(self.coalition)

    def is_dormant(self, me: int) -> bool:
        provokes = me in self.coalition.actors[: self.provokers]
        return self.silent if provokes else not self.silent

    def withholds_for_good(self, me: int) -> Withheld:
        is_provoker = me in self.coalition.actors[: self.provokers]
        return "everything" if self.silent and not is_provoker else None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Have the provokers double-vote until the quorum `level`; then silence the others."""
        if self.coalition.cores[me].chain.epoch.level >= self.level:
            self.silent = True
        if me in self.coalition.actors[: self.provokers]:
            return effects if self.silent else self._double_vote.edit(me, effects, now_ns)
        return without_messages(effects) if self.silent else effects


class Target(NamedTuple):
    """A validator, the time from which the attacker controls it, and the turn that it is to lose.

    Without a turn, the attacker hopes that the validator will be elected.
    """

    node: int
    owned_ns: int
    turn: Turn | None


@dataclass(kw_only=True)
class AdaptiveCorruption(ValidatorAttack):
    """The attacker corrupts upcoming leaders and silences them.

    It controls at most `budget` of `nodes` at a time. A corruption starts when the target is chosen
    and takes effect after `delay`. With `mobile`, the attacker releases a target once its turn is
    over and moves on. Otherwise `budget` is the total for the run.

    Against a public schedule, the attacker aims at the first leaders that it can reach in time. If
    a failed turn lasts T, each unit of the budget spends `delay` on a corruption and T on its turn.
    The chain is therefore stalled for a share of about budget x T / (delay + T) of the time, and
    halts once that reaches 1. A timer that backs off raises T, and so helps the attacker. The share
    is lower if epochs end before a corruption does, because the next leaders are not yet known.
    The formula is only approximate on DAGs, where a failed turn can last two timers.

    Secret leaders, under `consensus.leader_seed: hash_chain`, are known too late for that. The
    attacker then silences the largest stakes that are not suspended. It chases each leader only if
    `delay` is shorter than a view or the wait in a lottery.

    Tusk's leaders follow a fixed schedule here, but this attack does not use it. It treats them as
    hidden by the paper's coin, and silences the largest stakes.

    A released validator behaves honestly again, but the monitors no longer treat it as honest.
    """

    kind: Literal["adaptive_corruption"]
    decides = EVERYTHING
    corrupts = True
    budget: Annotated[int, Count(1, MAX_VALIDATORS)]
    """Maximum number of `nodes` that the attacker controls at a time."""
    delay_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """Time needed to corrupt a validator."""
    mobile: Annotated[bool, Flag()] = True
    """Whether the attacker releases a leader whose turn is over, in order to corrupt another."""

    def prepare(self) -> None:
        self.has_acted = False
        """Whether a target was released, even if its corruption had come too late."""
        self._targets: list[Target] = []
        self._corrupted: dict[int, None] = {}
        self._front = (-1, -1)
        """The highest epoch or height, and view, of a validator that was not silenced."""
        self._turn: Turn | None = None
        self._turn_ns = 0
        self._paces_ns: deque[int] = deque(maxlen=_PACES_KEPT)
        """The durations of the latest turns whose leaders were not silenced."""
        self._chases = False
        self._now_ns = 0

    def is_dormant(self, me: int) -> bool:
        return not any(each.node == me and each.owned_ns <= self._now_ns for each in self._targets)

    def withholds_for_good(self, me: int) -> Withheld:
        return "everything" if me in self._corrupted and not self.mobile else None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Update the targets, and drop the messages of `me` while it is corrupted."""
        self._now_ns = now_ns
        validator = self.coalition.cores[me]
        if (validator.epoch, validator.view) > self._front and self.is_dormant(me):
            self._advance(validator)
        if self._chases and (validator.epoch, validator.view) == self._front:
            self._chase(validator)
        if self.is_dormant(me):
            return effects
        out: list[Edited] = [] if me in self._corrupted else [Corrupted()]
        self._corrupted[me] = None
        return out + without_messages(effects)

    def _advance(self, validator: Validator) -> None:
        """Follow a validator into a new view: release the spent targets, and choose new ones."""
        self._front = (validator.epoch, validator.view)
        turn = _turn_of(validator)
        if turn == self._turn:
            return
        last = self._turn
        if last and last[0] == turn[0] and last < turn and not self._is_hit(last, self._now_ns):
            self._paces_ns.append((self._now_ns - self._turn_ns) // (turn[1] - last[1]))
        self._turn = turn
        self._turn_ns = self._now_ns
        self._release_targets(lambda target: target.turn is not None and target.turn < turn)
        if getattr(validator, "has_secret_leaders", False):
            lottery_ns = self.coalition.timer_ns // LOTTERY_WAITS_PER_TIMER
            self._chases = self.delay_ns < max(self._pace_ns() or 0, lottery_ns)
            self._ambush([] if self._chases else _likely_leaders(validator, self.coalition))
        elif not self._aim(validator, turn):
            self._ambush(_likely_leaders(validator, self.coalition))

    def _is_hit(self, turn: Turn, at_ns: int) -> bool:
        """Return whether the leader targeted for a turn is corrupted by `at_ns`."""
        return any(target.turn == turn and target.owned_ns <= at_ns for target in self._targets)

    def _pace_ns(self) -> int | None:
        """Return a low estimate of a turn's duration, since a late corruption is wasted."""
        paces_ns = sorted(self._paces_ns)
        quartile = len(paces_ns) // 4
        return min(paces_ns[quartile], sum(paces_ns) // len(paces_ns)) if quartile else None

    def _aim(self, validator: Validator, turn: Turn) -> bool:
        """Choose the first leaders that can be corrupted in time. Return False if none is known.

        Until a few turns have ended by themselves, each is taken to last until its leader fails, as
        in PBFT.
        """
        pace_ns = self._pace_ns()
        has_schedule = bool(self._targets) and self._targets[0].turn is not None
        begins_ns = 0
        for number in range(turn[1], turn[1] + _HORIZON):
            if has_schedule and len(self._targets) >= self.budget:
                break
            leaders = _leaders_in(validator, number)
            has_schedule |= bool(leaders)
            place = (turn[0], number)
            fails = self._is_hit(place, self._now_ns + begins_ns)
            if not fails and (pace_ns is None or begins_ns >= self.delay_ns):
                fails = any(self._take(who, place) for who in leaders)
            begins_ns += self.coalition.timer_ns if fails else pace_ns or 0
        return has_schedule

    def _chase(self, validator: Validator) -> None:
        """Target a validator if it is the secret leader of its current or next view."""
        for view in (validator.view, validator.view + 1):
            if validator.leads(view):
                self._retarget_turn(validator.me, (validator.epoch, view))

    def _retarget_turn(self, who: int, turn: Turn) -> None:
        self._release_targets(lambda target: target.turn == turn and target.node != who)
        self._take(who, turn)

    def _ambush(self, by_chance: list[int]) -> None:
        """Target the likeliest leaders within the budget; if mobile, release earlier guesses."""
        wanted = by_chance[: self.budget]
        self._release_targets(lambda target: target.turn is None and target.node not in wanted)
        for who in wanted:
            self._take(who, None)

    def _take(self, who: int, turn: Turn | None) -> bool:
        """Start to corrupt a validator; return False if it is unavailable or over budget."""
        is_free = self.coalition.owns(who) and all(each.node != who for each in self._targets)
        if not is_free or len(self._targets) >= self.budget:
            return False
        self._targets.append(Target(who, self._now_ns + self.delay_ns, turn))
        return True

    def _release_targets(self, is_spent: Callable[[Target], bool]) -> None:
        """Release the targets for which `is_spent` holds, if the adversary is `mobile`."""
        if self.mobile:
            kept = [target for target in self._targets if not is_spent(target)]
            self.has_acted |= len(kept) < len(self._targets)
            self._targets = kept


def _turn_of(validator: Any) -> Turn:
    """Return the turn that a validator of any protocol is in."""
    rules = getattr(validator, "rules", None)
    if rules is None:
        return validator.epoch, validator.view
    return 0, rules.turn(validator.view, validator.epoch)


def _leaders_in(validator: Any, number: int) -> Sequence[int]:
    """Return the publicly known leaders of the turn with this number."""
    rules = getattr(validator, "rules", None)
    if isinstance(rules, DagRules):
        return rules.leaders_of(number)
    return [(rules or validator).leader(number)]


def _likely_leaders(validator: Any, coalition: Coalition) -> list[int]:
    """Return the possible targets that may be elected, the most likely first."""
    weights = coalition.weights
    away = 0
    if not hasattr(validator, "rules"):
        chain = validator.chain
        weights = draw_table(chain.epoch).weights
        suspensions = validator.ledger.state(chain.high_qc.block).suspensions
        away = suspended_bitmap(suspensions, chain.epoch, validator.view)
    eligible = [who for who in coalition.members if weights[who] and not away >> who & 1]
    return sorted(eligible, key=lambda who: -weights[who])
