"""What a fault does, found by applying it to a `System` that only takes notes.

Rules, warnings, halts and the diagnosis ask this module, and never look at a fault's kind. A
user-defined fault therefore counts like the built-in one that does the same.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from sim.faults.base import Injection, OwnFault, TimedFault, ValidatorFault
from sim.faults.machine import FaultyDisk
from sim.faults.rollout import Rollout
from sim.protocol.rules import AuthorError
from sim.protocol.units import PPM
from sim.settings.selection import Ids
from sim.settings.user_code.own import instance, is_executed
from sim.world.network.links import LinkRule


class FaultEffect(StrEnum):
    """One thing that a fault does to a validator."""

    DOWN = "down"
    DATA_LOST = "data_lost"
    """It restarts without its stored state."""
    FROZEN = "frozen"
    SLOW_CPU = "slow_cpu"
    THROTTLED = "throttled"
    WRONG_CLOCK = "wrong_clock"
    BAD_DISK = "bad_disk"
    """Its writes are slow, or some of them fail."""
    NO_DISK = "no_disk"
    """Every write fails."""
    SLOW_KEYS = "slow_keys"
    NO_KEYS = "no_keys"
    LINKS = "links"
    """The fault has link rules."""


NOT_RUNNING = (FaultEffect.DOWN, FaultEffect.FROZEN)
"""The effects under which a validator handles nothing and sends nothing."""
NOT_SIGNING = (FaultEffect.NO_DISK, FaultEffect.NO_KEYS)
"""The effects under which a validator runs, but signs nothing."""


@dataclass(frozen=True, slots=True)
class FaultEffects:
    """What one occurrence of a fault does."""

    by_node: Mapping[int, frozenset[FaultEffect]] = field(default_factory=dict)
    link_rules: tuple[LinkRule, ...] = ()
    restarts: bool = False
    """Whether it starts a validator again that it has crashed."""
    bandwidth_left_ppm: int = PPM
    """The smallest share of its bandwidth that a validator keeps."""
    is_known: bool = True
    """False for a user-defined fault that is not loaded, or that fails outside a running system."""

    @classmethod
    def of(cls, injection: Injection) -> FaultEffects:
        """Return the effects of an occurrence, from its start and, if it has one, its end."""
        fault = injection.fault
        if isinstance(fault, OwnFault):
            return cls(is_known=False)
        notes = _NotingSystem()
        try:
            rules = tuple(fault.link_rules(injection))
            fault.switch(notes, injection, on=True)
            by_node = notes.in_force()
            if injection.until_ns is not None:
                fault.switch(notes, injection, on=False)
        except AuthorError:
            # If the fault fails in the run too, the run reports that with its place.
            return cls(is_known=False)
        for node in notes.wiped:
            by_node[node] |= {FaultEffect.DATA_LOST}
        for node in injection.nodes if rules else ():
            by_node[node] |= {FaultEffect.LINKS}
        return cls(dict(by_node), rules, notes.restarts, notes.bandwidth_left_ppm)

    @property
    def on_any_node(self) -> frozenset[FaultEffect]:
        """The effects that the fault has on at least one validator."""
        return frozenset().union(*self.by_node.values())

    def nodes_with(self, *effects: FaultEffect) -> tuple[int, ...]:
        """Return the validators on which the fault has one of some effects, ascending."""
        return tuple(sorted(n for n, own in self.by_node.items() if own.intersection(effects)))

    def has(self, *effects: FaultEffect) -> bool:
        """Return whether the fault has any of `effects` on at least one validator."""
        return bool(self.nodes_with(*effects))


def stated_effects(fault: Any) -> FaultEffects:
    """Return the effects of an entry of a scenario's `faults`, before its targets are drawn.

    It is applied to its `sample_nodes`. Of a rollout, only the restarts count.
    """
    sample = Injection(
        fault,
        index=0,
        nodes=sample_nodes(fault),
        target="restart" if isinstance(fault, Rollout) else "",
        groups=((0,), (1,)),
        until_ns=None if lasts_for_good(fault) else 1,
    )
    return FaultEffects.of(sample)


def sample_nodes(fault: Any) -> tuple[int, ...]:
    """Return the validators whose ids an entry lists. Validator 0 stands in for any others."""
    selection = getattr(fault, "nodes", None)
    return tuple(sorted(selection.ids)) if isinstance(selection, Ids) else (0,)


def lasts_for_good(fault: Any) -> bool:
    """Return whether an entry of `faults` lasts to the end of the run, on all of its targets."""
    if isinstance(fault, Rollout):
        bad = fault.bad_version
        if bad is None or bad.factor_micro is not None:
            return False
        # The new version does not start, so only an abort brings its validators back.
        return fault.abort_on is None and bad.noticed_after_ns is None
    if not isinstance(fault, TimedFault):
        return False
    return fault.until_ns is None and fault.every is None and fault.lasting is None


def with_own_classes(faults: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return a scenario's faults, with each user-defined one as an object of its own class.

    This executes no file. If a fault's file has not been executed, its effects stay unknown.
    """
    return tuple(
        instance(fault, ValidatorFault)
        if isinstance(fault, OwnFault) and is_executed(fault.kind)
        else fault
        for fault in faults
    )


class _NotingSystem:
    """A `System` that changes nothing, and notes what it is asked to do."""

    def __init__(self) -> None:
        self.wiped: list[int] = []
        self.restarts = False
        self.bandwidth_left_ppm = PPM
        self._noted: defaultdict[int, frozenset[FaultEffect]] = defaultdict(frozenset)
        self._disks: dict[int, FaultyDisk] = {}

    def in_force(self) -> defaultdict[int, frozenset[FaultEffect]]:
        """Return the effects that have begun and not ended, by validator."""
        found = self._noted.copy()
        for node, disk in self._disks.items():
            if not disk.sound:
                found[node] |= {FaultEffect.NO_DISK if disk.never_writes else FaultEffect.BAD_DISK}
        return found

    def _note_effect(self, node: int, effect: FaultEffect, on: bool) -> None:
        """Add an effect to a validator's active ones if `on` is True, or else remove it."""
        if on:
            self._noted[node] |= {effect}
        else:
            self._noted[node] -= {effect}

    def crash(self, node: int, *, on: bool, amnesia: bool = False) -> None:
        self._note_effect(node, FaultEffect.DOWN, on)
        self.restarts |= not on
        if amnesia:
            self.wiped.append(node)

    def freeze(self, node: int, *, on: bool) -> None:
        self._note_effect(node, FaultEffect.FROZEN, on)

    def slow(self, node: int, factor_ppm: int, *, on: bool) -> None:
        self._note_effect(node, FaultEffect.SLOW_CPU, on)

    def throttle(self, node: int, left_ppm: int, *, on: bool) -> None:
        self._note_effect(node, FaultEffect.THROTTLED, on)
        self.bandwidth_left_ppm = min(self.bandwidth_left_ppm, left_ppm)

    def skew(self, node: int, step_ns: int, rate_ppm: int, *, on: bool) -> None:
        self._note_effect(node, FaultEffect.WRONG_CLOCK, on)

    def disk(self, node: int) -> FaultyDisk:
        return self._disks.setdefault(node, FaultyDisk(0))

    def stop_signing(self, node: int, *, on: bool) -> None:
        self._note_effect(node, FaultEffect.NO_KEYS, on)

    def limit_signing(
        self, nodes: tuple[int, ...], rate_nhz: int, burst: int, delay_ns: int, *, on: bool
    ) -> None:
        for node in nodes:
            self._note_effect(node, FaultEffect.SLOW_KEYS, on)

    def by_region(self, nodes: tuple[int, ...]) -> list[tuple[int, ...]]:
        return [nodes]
