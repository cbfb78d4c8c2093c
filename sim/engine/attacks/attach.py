"""Insert attacks between Byzantine validators and the driver that connects them to the network.

An active attack sees the events of a validator's state machine, edits the effects that it returns,
and handles its own timers (alarms). This module does not depend on what any attack does.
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
from sim.engine.attacks.strikes import AttackActivity
from sim.engine.transport.node import StateMachine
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
    strikes: AttackActivity = field(default_factory=AttackActivity)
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


class AttackedValidator:
    """A validator's state machine whose events and effects pass through attacks in order.

    It wraps the validator, so `handle` returns the effects that really leave the node. A trigger
    holds back everything that an attack does: the attack begins when the trigger first holds, and
    an alarm that is due while it does not hold waits until it holds again.
    """

    def __init__(self, validator: Validator, attacks: tuple[TimedAttack, ...]) -> None:
        self.core = validator
        self.host: StateMachine = validator
        """The object that handles events: the state machine, or the faulty machine around it."""
        self._me = validator.me
        self._attacks = attacks
        self._is_newcomer = any(
            isinstance(getattr(each.attack, "nodes", None), Newcomers) for each in attacks
        )
        self._begun = [False] * len(attacks)
        self._waiting: list[list[Edited]] = [[] for _ in attacks]
        """By attack, the alarms that wait for its trigger."""
        self._acting: list[int] = []
        """The attacks that were active, with their triggers holding, at the last update."""

    @property
    def chain(self) -> Chain:
        return self.core.chain

    def is_attacking(self, now_ns: int) -> bool:
        """Return whether one of the attacks is active, regardless of its trigger."""
        return any(timed.is_on(self._me, now_ns) for timed in self._attacks)

    def miscodes(self, now_ns: int) -> bool:
        """Return whether the validator sends invalid erasure-coded chunks, and note that effect."""
        miscoding = [timed for timed in self._active_attacks(now_ns) if timed.attack.miscodes]
        for timed in miscoding:
            timed.impact.has_effect = True
        return bool(miscoding)

    def relays_to(self, peers: list[int], now_ns: int) -> list[int]:
        """Return the `peers` to which the active attacks let the validator relay messages."""
        for timed in self._active_attacks(now_ns):
            served = list(timed.attack.relays_to(self._me, list(peers)))
            timed.impact.has_effect |= served != peers
            peers = served
        return peers

    def acting_at(self, now_ns: int) -> list[ValidatorAttack]:
        """Return the attacks that are active, and whose triggers held at the last event."""
        return [timed.attack for timed in self._active_attacks(now_ns)]

    def _active_attacks(self, now_ns: int) -> list[TimedAttack]:
        acting = [self._attacks[rank] for rank in self._acting]
        return [timed for timed in acting if timed.is_on(self._me, now_ns)]

    def handle(self, event: Event, now_ns: int) -> list[Any]:
        """Pass `event` to the active attacks, and then to the validator unless one consumes it."""
        if isinstance(event, Restarted):
            self._begun = [False] * len(self._begun)
            self._waiting = [[] for _ in self._attacks]
        out = self._update_attacks(now_ns)
        out += self._intercept_or_handle(event, now_ns)
        out += self._update_attacks(now_ns)
        return out

    def _intercept_or_handle(self, event: Event, now_ns: int) -> list[Edited]:
        """Return the effects of the first attack that takes an event, or else the validator's."""
        if self._is_newcomer and isinstance(event, OperationSubmitted):
            # No attack suppresses the registration without which it would have no weight.
            return list(self.host.handle(event, now_ns))
        for rank in self._acting:
            timed = self._attacks[rank]
            taken = timed.attack.receive(self._me, event, now_ns)
            if taken is not None:
                taken = list(taken)
                timed.impact.note_interception(event, taken)
                return _tag_alarms(taken, rank)
        return self.edit(list(self.host.handle(event, now_ns)), now_ns)

    def edit(self, effects: list[Edited], now_ns: int) -> list[Edited]:
        """Pass `effects` through all active attacks. Later attacks also edit delayed effects."""
        for rank, timed in enumerate(self._attacks):
            if effects and timed.is_on(self._me, now_ns):
                effects = self._apply_attack(effects, rank, now_ns)
        return effects

    def _apply_attack(self, effects: list[Edited], rank: int, now_ns: int) -> list[Edited]:
        """Return `effects` as the attack number `rank` edits them while its trigger holds."""
        timed = self._attacks[rank]
        validator = self.core
        trigger = timed.trigger

        def trigger_and_delay(effect: Edited) -> tuple[bool, int | None]:
            effect, delay_ns = effect if isinstance(effect, Delayed) else (effect, None)
            return trigger is None or trigger(validator, *view_of(effect, validator)), delay_ns

        out: list[Edited] = []
        for (acts, delay_ns), run in groupby(effects, trigger_and_delay):
            part: list[Edited] = list(run)
            if delay_ns is not None:
                part = [cast("Delayed", each).effect for each in part]
            if acts:
                # The trigger may hold for the effect's view, though not for the validator's view.
                out += self._activate(rank, now_ns)
                edited = list(timed.attack.edit(self._me, list(part), now_ns))
                timed.impact.note_edit(part, edited)
                part = _tag_alarms(edited, rank)
            out += part if delay_ns is None else _with_delay(part, delay_ns)
        return out

    def on_alarm(self, alarm: AttackToken | None, now_ns: int) -> list[Edited]:
        """Return the effects of an attack's timer, or of an attack's start if `alarm` is None."""
        out = self._update_attacks(now_ns)
        if alarm is None:
            return out
        if isinstance(alarm.token, Postponed):
            out += self.edit(list(self.host.handle(alarm.token.event, now_ns)), now_ns)
            return out + self._update_attacks(now_ns)
        timed = self._attacks[alarm.rank]
        if alarm.rank in self._acting:
            out += self._inject(timed.attack.on_alarm(self._me, alarm.token, now_ns), alarm.rank)
            return out + self._update_attacks(now_ns)
        if timed.is_on(self._me, now_ns):
            self._waiting[alarm.rank].append(Alarm(alarm, 0))
        return out

    def _update_attacks(self, now_ns: int) -> list[Edited]:
        """Start, resume or pause each attack by its schedule and trigger; return its effects."""
        out: list[Edited] = []
        validator = self.core
        me = self._me
        acting = []
        for rank, timed in enumerate(self._attacks):
            acts = timed.is_on(me, now_ns)
            if acts:
                timed.attack.note_begun()
                trigger = timed.trigger
                acts = trigger is None or trigger(validator, validator.epoch, validator.view)
            if not acts:
                timed.strikes.set_active(me, False, now_ns)
                continue
            acting.append(rank)
            out += self._activate(rank, now_ns)
            if waiting := self._waiting[rank]:
                out += waiting
                waiting.clear()
        self._acting = acting
        return out

    def _activate(self, rank: int, now_ns: int) -> list[Edited]:
        """Record that an attack acts now, and return its initial effects the first time."""
        timed = self._attacks[rank]
        timed.strikes.set_active(self._me, not timed.attack.is_dormant(self._me), now_ns)
        if self._begun[rank]:
            return []
        self._begun[rank] = True
        return self._inject(timed.attack.begin(self._me, now_ns), rank)

    def _inject(self, effects: Iterable[Edited], rank: int) -> list[Edited]:
        """Record an attack's own effects in its impact, and return them with tagged alarms."""
        added = list(effects)
        self._attacks[rank].impact.note_edit([], added)
        return _tag_alarms(added, rank)


def _with_delay(effects: list[Edited], delay_ns: int) -> list[Edited]:
    """Delay effects by `delay_ns`, in addition to any delay that they already have."""
    return [
        Delayed(effect.effect, effect.delay_ns + delay_ns)
        if isinstance(effect, Delayed)
        else Delayed(effect, delay_ns)
        for effect in effects
    ]


def _tag_alarms(effects: list[Edited], rank: int) -> list[Edited]:
    """Return the effects, with each timer (`Alarm`) tagged by the index of its attack."""
    return [
        Alarm(AttackToken(rank, effect.token), effect.delay_ns)
        if isinstance(effect, Alarm) and not isinstance(effect.token, AttackToken)
        else effect
        for effect in effects
    ]
