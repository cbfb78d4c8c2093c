"""Attacks that wait: honest at first, they strike when it counts most."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Annotated, Any, Literal, NamedTuple

from sim.attacks.base import EVERYTHING, Corrupted, Edited, ValidatorAttack, Withheld
from sim.attacks.leading import Equivocate
from sim.attacks.silence import Silent, without_messages
from sim.attacks.triggers import next_height, reputation_ppm
from sim.attacks.voting import DoubleVote
from sim.protocol.effects import ViewChanged
from sim.protocol.events import Event
from sim.settings.errors import Finding
from sim.settings.fields import Count, Flag, duration, share
from sim.settings.selection import MAX_VALIDATORS

_HORIZON = 256
"""Views ahead in which a leader to take over is looked for."""


@dataclass(kw_only=True)
class Sleeper(ValidatorAttack):
    """Be honest until reputation or height is reached, then strike. One of the two is needed.

    The coalition wakes as one, when the first member's own reputation or chain is there, and stays
    awake. What it gains is weight: 40 % of it follows reputation, so that members at the ceiling
    among others at the prior weigh more than their stake. It cannot gain more than the cap and the
    coefficient allow, and one proven offence halves what it farmed.
    """

    kind: Literal["sleeper"]
    decides = EVERYTHING
    then: Literal["silent", "double_vote", "equivocate"]
    """The attack that it turns into, with its default settings."""
    until_reputation_ppm: Annotated[int, share()] | None = None
    """Reputation of a member at which the coalition wakes."""
    until_height: Annotated[int, Count(1, 2**53)] | None = None
    """Height at which the coalition wakes."""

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
            yield (), "never wakes: state `until_reputation` or `until_height`"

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
            core = self.coalition.cores[me]
            self.awake = (
                self.until_reputation_ppm is not None
                and reputation_ppm(core) >= self.until_reputation_ppm
            ) or (self.until_height is not None and next_height(core) >= self.until_height)
        return self.awake


@dataclass(kw_only=True)
class LevelThenSilence(ValidatorAttack):
    """Some vote twice until the quorum level is high; then the rest fall silent.

    Safety is bought with liveness: at 82 % the chain halts when more than 18 % are silent, where at
    67 % it would have stood 33 %. A halted chain commits no step down, so the level never falls.
    The liveness guard sees proven and missed weight of the past only: it stops the attack when the
    provokers alone use up 1 - q - margin, and cannot when few provokers suffice, for the silence
    comes after the level. The price is the provokers' stake and membership.
    """

    kind: Literal["level_then_silence"]
    decides = EVERYTHING
    provokers: Annotated[int, Count(1, MAX_VALIDATORS)]
    """How many vote twice, the members of lowest identity."""
    level: Annotated[int, Count(1, 2)] = 2
    """The level that they wait for."""

    def prepare(self) -> None:
        self.silent = False
        self._double_vote = DoubleVote(kind="double_vote", nodes=self.nodes)
        self._double_vote.join(self.coalition)

    def is_dormant(self, me: int) -> bool:
        provokes = me in self.coalition.members[: self.provokers]
        return self.silent if provokes else not self.silent

    def withholds_for_good(self, me: int) -> Withheld:
        is_provoker = me in self.coalition.members[: self.provokers]
        return "everything" if self.silent and not is_provoker else None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        if self.coalition.cores[me].chain.epoch.level >= self.level:
            self.silent = True
        if me in self.coalition.members[: self.provokers]:
            return effects if self.silent else self._double_vote.edit(me, effects, now_ns)
        return without_messages(effects) if self.silent else effects


class Target(NamedTuple):
    """A leader to come, and when the adversary has taken it over."""

    node: int
    epoch: int
    view: int
    owned_ns: int


@dataclass(kw_only=True)
class AdaptiveCorruption(ValidatorAttack):
    """Take over who is about to lead, and silence it.

    At most `budget` of `nodes` are owned at once, each silent in the view that it leads. A takeover
    begins when the target is chosen and is done `delay` later; with `mobile` the adversary lets go
    once the target's view is over and moves on, else `budget` counts for the whole run. The leaders
    of an epoch are known as it begins, so a mobile adversary that is as fast as views silences
    every leader: budget 1 halts the chain without ever holding more than one validator. Slower ones
    lose it about budget / (delay / view + 1) of its views, and none at all once a takeover outlasts
    the epoch, whose successor's leaders nobody knows yet. A victim that is let go is honest again,
    but no longer believed by the monitors.
    """

    kind: Literal["adaptive_corruption"]
    decides = EVERYTHING
    corrupts = True
    budget: Annotated[int, Count(1, MAX_VALIDATORS)]
    """How many of `nodes` it owns at once."""
    delay_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """How long a takeover takes."""
    mobile: Annotated[bool, Flag()] = True
    """Whether it lets go of a leader whose view is over, to take the next."""

    def prepare(self) -> None:
        self._targets: list[Target] = []
        self._corrupted: dict[int, None] = {}
        self._front = (0, 0)
        self._moved_ns = 0
        self._pace_ns = 0

    def withholds_for_good(self, me: int) -> Withheld:
        return "everything" if me in self._corrupted and not self.mobile else None

    def edit(self, me: int, effects: list[Edited], now_ns: int) -> list[Edited]:
        for effect in effects:
            if isinstance(effect, ViewChanged) and (effect.epoch, effect.view) > self._front:
                self._advance(me, (effect.epoch, effect.view), now_ns)
        if not any(target.node == me and target.owned_ns <= now_ns for target in self._targets):
            return effects
        out: list[Edited] = [] if me in self._corrupted else [Corrupted()]
        self._corrupted[me] = None
        return out + without_messages(effects)

    def _advance(self, me: int, front: tuple[int, int], now_ns: int) -> None:
        """Release validators whose view is over, and choose among the leaders in reach."""
        core = self.coalition.cores[me]
        if front[0] == self._front[0]:
            gap_ns = (now_ns - self._moved_ns) // (front[1] - self._front[1])
            self._pace_ns = gap_ns if not self._pace_ns else (3 * self._pace_ns + gap_ns) // 4
        self._front, self._moved_ns = front, now_ns
        if self.mobile:
            self._targets = [t for t in self._targets if (t.epoch, t.view) >= front]
        if core.epoch != front[0]:
            return
        reach = -(-self.delay_ns // max(1, self._pace_ns or core.parameters.timer_base_ns))
        busy = {target.node for target in self._targets}
        aimed = {target.view for target in self._targets if target.epoch == front[0]}
        for view in range(front[1] + reach, front[1] + reach + _HORIZON):
            if len(self._targets) >= self.budget:
                return
            leader = core.leader(view)
            if self.coalition.owns(leader) and leader not in busy and view not in aimed:
                self._targets.append(Target(leader, front[0], view, now_ns + self.delay_ns))
                busy.add(leader)
