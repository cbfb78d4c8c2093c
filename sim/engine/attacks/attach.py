"""Insert attacks between Byzantine validators and the driver that connects them to the network.

A core is a validator's protocol state machine, its effects are the actions that it asks for, and an
alarm is an attack's timer. While an attack is active, it sees the core's events, edits the core's
effects, and handles its own alarms. This module does not depend on what any attack does.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, NamedTuple, cast

from sim.attacks.base import Alarm, Delayed, Edited, Postponed, ValidatorAttack, view_of
from sim.attacks.sybils import Newcomers
from sim.attacks.triggers import Trigger
from sim.engine.attacks.impact import AttackImpact
from sim.engine.attacks.strikes import Strikes
from sim.engine.transport.node import Core
from sim.faults.rollout import RolloutProgress
from sim.protocol.chain import Chain
from sim.protocol.events import Event, OperationSubmitted, Restarted
from sim.protocol.validator import Validator


@dataclass(frozen=True, slots=True, eq=False)
class TimedAttack:
    """An attack, its index in the scenario (`place`), and when it is active.

    It is active while start_ns <= now < end_ns and `trigger`, if there is one, holds. An attack
    that belongs to a software version is active only in the validators that run that version.
    """

    place: int
    attack: ValidatorAttack
    start_ns: int
    end_ns: int
    trigger: Trigger | None = None
    version: RolloutProgress | None = None
    """The rollout of the software version that contains this attack."""
    strikes: Strikes = field(default_factory=Strikes)
    impact: AttackImpact = field(default_factory=AttackImpact)

    @property
    def starts_honest(self) -> bool:
        """Whether the attack's validators stay honest until they are corrupted or upgraded."""
        return self.attack.corrupts or self.version is not None

    def is_on(self, me: int, now_ns: int) -> bool:
        """Return whether the attack is active in validator `me`, regardless of its trigger."""
        if not self.start_ns <= now_ns < self.end_ns:
            return False
        return self.version is None or me in self.version.running


class AttackToken(NamedTuple):
    """An alarm's token: the index (`rank`) of the attack that set it, and the attack's token."""

    rank: int
    token: Any


class AttackedCore:
    """A validator's state machine (core) whose events and effects pass through attacks in order.

    It takes the core's place, so `handle` returns the effects that leave the validator. A trigger
    holds back everything that an attack does: the attack begins when the trigger first holds, and
    an alarm that is due while it does not hold waits until it holds again.
    """

    def __init__(self, core: Validator, attacks: tuple[TimedAttack, ...]) -> None:
        self.core = core
        self.host: Core = core
        """The object that handles events: the core, or the faulty machine around it."""
        self._me = core.me
        self._attacks = attacks
        self._is_newcomer = any(
            isinstance(getattr(each.attack, "nodes", None), Newcomers) for each in attacks
        )
        self._begun = [False] * len(attacks)
        self._waiting: list[list[Edited]] = [[] for _ in attacks]
        """By attack, the alarms that wait for its trigger."""
        self._acting: list[int] = []
        """The attacks that were active, with their triggers holding, at the last `_follow`."""

    @property
    def chain(self) -> Chain:
        return self.core.chain

    def is_attacking(self, now_ns: int) -> bool:
        """Return whether one of the attacks is active, regardless of its trigger."""
        return any(timed.is_on(self._me, now_ns) for timed in self._attacks)

    def miscodes(self, now_ns: int) -> bool:
        """Return whether the validator sends chunks that are not the code of one block."""
        miscoding = [timed for timed in self._timed_at(now_ns) if timed.attack.miscodes]
        for timed in miscoding:
            timed.impact.has_effect = True
        return bool(miscoding)

    def relays_to(self, peers: list[int], now_ns: int) -> list[int]:
        """Return those of some peers to which the validator passes on what others have sent."""
        for timed in self._timed_at(now_ns):
            served = list(timed.attack.relays_to(self._me, list(peers)))
            timed.impact.has_effect |= served != peers
            peers = served
        return peers

    def acting_at(self, now_ns: int) -> list[ValidatorAttack]:
        """Return the attacks that are active, and whose triggers held at the last event."""
        return [timed.attack for timed in self._timed_at(now_ns)]

    def _timed_at(self, now_ns: int) -> list[TimedAttack]:
        acting = [self._attacks[rank] for rank in self._acting]
        return [timed for timed in acting if timed.is_on(self._me, now_ns)]

    def handle(self, event: Event, now_ns: int) -> list[Any]:
        """Pass `event` to the active attacks, and then to the validator unless one consumes it."""
        if isinstance(event, Restarted):
            self._begun = [False] * len(self._begun)
            self._waiting = [[] for _ in self._attacks]
        out = self._follow(now_ns)
        out += self._handled(event, now_ns)
        out += self._follow(now_ns)
        return out

    def _handled(self, event: Event, now_ns: int) -> list[Edited]:
        if self._is_newcomer and isinstance(event, OperationSubmitted):
            # No attack suppresses the registration without which it would have no weight.
            return list(self.host.handle(event, now_ns))
        for rank in self._acting:
            timed = self._attacks[rank]
            taken = timed.attack.receive(self._me, event, now_ns)
            if taken is not None:
                taken = list(taken)
                timed.impact.note_interception(event, taken)
                return _addressed(taken, rank)
        return self.edit(list(self.host.handle(event, now_ns)), now_ns)

    def edit(self, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Pass `effects` through all active attacks. Later attacks also edit delayed effects."""
        for rank, timed in enumerate(self._attacks):
            if effects and timed.is_on(self._me, now_ns):
                effects = self._edited(effects, rank, now_ns)
        return effects

    def _edited(self, effects: list[Edited], rank: int, now_ns: int) -> list[Edited]:
        timed = self._attacks[rank]
        core = self.core
        trigger = timed.trigger

        def kind(effect: Edited) -> tuple[bool, int | None]:
            effect, delay_ns = effect if isinstance(effect, Delayed) else (effect, None)
            return trigger is None or trigger(core, *view_of(effect, core)), delay_ns

        out: list[Edited] = []
        for (acts, delay_ns), run in groupby(effects, kind):
            part: list[Edited] = list(run)
            if delay_ns is not None:
                part = [cast("Delayed", each).effect for each in part]
            if acts:
                # The trigger may hold for the effect's view, though not for the core's view.
                out += self._engage(rank, now_ns)
                edited = list(timed.attack.edit(self._me, list(part), now_ns))
                timed.impact.note_edit(part, edited)
                part = _addressed(edited, rank)
            out += part if delay_ns is None else _delayed(part, delay_ns)
        return out

    def on_alarm(self, alarm: AttackToken | None, now_ns: int) -> list[Edited]:
        """Return the effects of an attack's timer, or of an attack's start if `alarm` is None."""
        out = self._follow(now_ns)
        if alarm is None:
            return out
        if isinstance(alarm.token, Postponed):
            out += self.edit(list(self.host.handle(alarm.token.event, now_ns)), now_ns)
            return out + self._follow(now_ns)
        timed = self._attacks[alarm.rank]
        if alarm.rank in self._acting:
            out += self._added(timed.attack.on_alarm(self._me, alarm.token, now_ns), alarm.rank)
            return out + self._follow(now_ns)
        if timed.is_on(self._me, now_ns):
            self._waiting[alarm.rank].append(Alarm(alarm, 0))
        return out

    def _follow(self, now_ns: int) -> list[Edited]:
        """Begin, resume or pause each attack, as its times and its trigger say now."""
        out: list[Edited] = []
        core = self.core
        me = self._me
        acting = []
        for rank, timed in enumerate(self._attacks):
            acts = timed.is_on(me, now_ns)
            if acts:
                timed.attack.note_begun()
                acts = timed.trigger is None or timed.trigger(core, core.epoch, core.view)
            if not acts:
                timed.strikes.note(me, False, now_ns)
                continue
            acting.append(rank)
            out += self._engage(rank, now_ns)
            if waiting := self._waiting[rank]:
                out += waiting
                waiting.clear()
        self._acting = acting
        return out

    def _engage(self, rank: int, now_ns: int) -> list[Edited]:
        """Record that an attack acts now, and return its initial effects the first time."""
        timed = self._attacks[rank]
        timed.strikes.note(self._me, not timed.attack.is_dormant(self._me), now_ns)
        if self._begun[rank]:
            return []
        self._begun[rank] = True
        return self._added(timed.attack.begin(self._me, now_ns), rank)

    def _added(self, effects: Iterable[Edited], rank: int) -> list[Edited]:
        """Return the effects that an attack makes of its own accord, ready to be carried out."""
        added = list(effects)
        self._attacks[rank].impact.note_edit([], added)
        return _addressed(added, rank)


def _delayed(effects: list[Edited], delay_ns: int) -> list[Edited]:
    """Delay effects by `delay_ns`, in addition to any delay that they already have."""
    return [
        Delayed(effect.effect, effect.delay_ns + delay_ns)
        if isinstance(effect, Delayed)
        else Delayed(effect, delay_ns)
        for effect in effects
    ]


def _addressed(effects: list[Edited], rank: int) -> list[Edited]:
    """Return the effects, with each timer (`Alarm`) tagged by the index of its attack."""
    return [
        Alarm(AttackToken(rank, effect.token), effect.delay_ns)
        if isinstance(effect, Alarm) and not isinstance(effect.token, AttackToken)
        else effect
        for effect in effects
    ]
