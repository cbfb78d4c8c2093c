"""Attacks whose validators behave honestly at first and wait for the most damaging moment."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Annotated, Any, Literal, NamedTuple

from sim.attacks.base import EVERYTHING, Corrupted, Edited, ValidatorAttack, Withheld
from sim.attacks.leading import Equivocate
from sim.attacks.silence import Silent, without_messages
from sim.attacks.triggers import next_height, reputation_ppm
from sim.attacks.voting import DoubleVote
from sim.protocol.adaptive_quorum import MOST_LEVELS
from sim.protocol.effects import ViewChanged
from sim.protocol.events import Event
from sim.settings.errors import Finding
from sim.settings.fields import Count, Flag, duration, share
from sim.settings.selection import MAX_VALIDATORS

_HORIZON = 256
"""Number of views ahead in which `adaptive_corruption` looks for leaders to corrupt."""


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
        return self._then.receive(me, event, now_ns) if self._is_awake(me) else None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        return self._then.edit(me, effects, now_ns) if self._is_awake(me) else effects

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        return self._then.on_alarm(me, token, now_ns)

    def _is_awake(self, me: int) -> bool:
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
        if self.coalition.cores[me].chain.epoch.level >= self.level:
            self.silent = True
        if me in self.coalition.actors[: self.provokers]:
            return effects if self.silent else self._double_vote.edit(me, effects, now_ns)
        return without_messages(effects) if self.silent else effects


class Target(NamedTuple):
    """A future leader, and the time from which the attacker controls it."""

    node: int
    epoch: int
    view: int
    owned_ns: int


@dataclass(kw_only=True)
class AdaptiveCorruption(ValidatorAttack):
    """The attacker corrupts upcoming leaders and silences them.

    It controls at most `budget` of `nodes` at a time. A corruption starts when the target is chosen
    and takes effect after `delay`. With `mobile`, the attacker releases a target once its view is
    over and moves on. Otherwise `budget` is the total for the run.

    The leaders of an epoch are known when it starts. A mobile attacker that corrupts as fast as
    views advance therefore silences every leader, and halts the chain with a budget of 1. A slower
    one costs the chain a share of about budget / (delay / view duration + 1) of its views. The
    attack has no effect if a corruption takes longer than an epoch, because the next epoch's
    leaders are not yet known. A released validator behaves honestly again, but the monitors no
    longer treat it as honest.
    """

    kind: Literal["adaptive_corruption"]
    decides = EVERYTHING
    corrupts = True
    budget: Annotated[int, Count(1, MAX_VALIDATORS)]
    """Maximum number of `nodes` that the attacker controls at a time."""
    delay_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """Time needed to corrupt a validator."""
    mobile: Annotated[bool, Flag()] = True
    """Whether the attacker releases a leader whose view is over, in order to corrupt another."""

    def prepare(self) -> None:
        self.has_acted = False
        """Whether a target was released, even if its corruption had come too late."""
        self._targets: list[Target] = []
        self._corrupted: dict[int, None] = {}
        self._front = (0, 0)
        self._moved_ns = 0
        self._pace_ns = 0
        self._now_ns = 0

    def is_dormant(self, me: int) -> bool:
        return not any(each.node == me and each.owned_ns <= self._now_ns for each in self._targets)

    def withholds_for_good(self, me: int) -> Withheld:
        return "everything" if me in self._corrupted and not self.mobile else None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        self._now_ns = now_ns
        for effect in effects:
            if isinstance(effect, ViewChanged) and (effect.epoch, effect.view) > self._front:
                self._advance(me, (effect.epoch, effect.view), now_ns)
        if self.is_dormant(me):
            return effects
        out: list[Edited] = [] if me in self._corrupted else [Corrupted()]
        self._corrupted[me] = None
        return out + without_messages(effects)

    def _advance(self, me: int, front: tuple[int, int], now_ns: int) -> None:
        """Release targets whose view is over, and choose leaders that can be corrupted in time."""
        validator = self.coalition.cores[me]
        if front[0] == self._front[0]:
            gap_ns = (now_ns - self._moved_ns) // (front[1] - self._front[1])
            self._pace_ns = gap_ns if not self._pace_ns else (3 * self._pace_ns + gap_ns) // 4
        self._front = front
        self._moved_ns = now_ns
        if self.mobile:
            kept = [t for t in self._targets if (t.epoch, t.view) >= front]
            self.has_acted |= len(kept) < len(self._targets)
            self._targets = kept
        if validator.epoch != front[0]:
            return
        reach = -(-self.delay_ns // max(1, self._pace_ns or validator.parameters.timer_base_ns))
        busy = {target.node for target in self._targets}
        aimed = {target.view for target in self._targets if target.epoch == front[0]}
        for view in range(front[1] + reach, front[1] + reach + _HORIZON):
            if len(self._targets) >= self.budget:
                return
            leader = validator.leader(view)
            if self.coalition.owns(leader) and leader not in busy and view not in aimed:
                self._targets.append(Target(leader, front[0], view, now_ns + self.delay_ns))
                busy.add(leader)
