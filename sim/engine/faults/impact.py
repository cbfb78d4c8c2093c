"""Detect whether a fault ever affects a validator that is running, or otherwise would be.

The calls of a fault are watched on their way to the system, so users' faults are covered too.
Link rules note for themselves whether they have met a message.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any, cast

from sim.engine.transport.node import Node
from sim.faults.base import Injection, System
from sim.protocol.units import PPM
from sim.settings.user_code.exact_types import whole


class FaultImpact:
    """What the faults of a run have done to validators. Faults are given by their indices."""

    def __init__(self, nodes: Sequence[Node]) -> None:
        self._nodes = nodes
        self.begun: dict[int, Injection] = {}
        """The first occurrence of each fault that has begun."""
        self.calling: set[int] = set()
        """The faults that have asked the system for any change."""
        self._effective: set[int] = set()
        self._waiting: list[Injection] = []
        """The occurrences in force that have so far found all their validators down."""
        self._wiping: list[Injection] = []
        """The occurrences that have wiped the state of validators which have not run since."""

    def has_effect(self, index: int) -> bool:
        """Return whether a fault has changed a validator so far."""
        self._mark_effective()
        return index in self._effective

    def watch(self, system: System, injection: Injection, now_ns: int, *, on: bool) -> System:
        """Record that a fault begins or ends; return a proxy of `system` that tracks its calls."""
        self._mark_effective()
        if on:
            self.begun.setdefault(injection.index, injection)
        else:
            self._on_fault_end(injection, now_ns)
        return cast("System", _WatchedSystem(system, self, injection, on=on))

    def note_call(self, injection: Injection, *, on: bool, is_lasting: bool = False) -> None:
        """Note a change that a fault asks for. A lasting one counts once a validator runs."""
        self.calling.add(injection.index)
        if not injection.nodes or self._has_live_target(injection):
            self._effective.add(injection.index)
        elif is_lasting:
            self._wiping.append(injection)
        elif on and not any(each is injection for each in self._waiting):
            self._waiting.append(injection)

    def _has_live_target(self, injection: Injection) -> bool:
        return any(self._nodes[node].up for node in injection.nodes)

    def _mark_effective(self) -> None:
        """Mark as effective each pending fault that now has a running target."""
        pending = (*self._waiting, *self._wiping)
        self._effective.update(each.index for each in pending if self._has_live_target(each))
        self._wiping = [each for each in self._wiping if each.index not in self._effective]
        self._waiting = [each for each in self._waiting if each.index not in self._effective]

    def _on_fault_end(self, ended: Injection, now_ns: int) -> None:
        """Mark as effective the pending faults that keep a validator down after `ended` ends."""
        self._waiting = [each for each in self._waiting if each is not ended]
        if ended.index not in self._effective:
            return
        for each in self._waiting:
            is_longer = each.until_ns is None or each.until_ns > now_ns
            if is_longer and not set(each.nodes).isdisjoint(ended.nodes):
                self._effective.add(each.index)


class _WatchedSystem:
    """Passes the calls of one fault on to the system, and notes those that ask for a change."""

    def __init__(
        self, system: System, impact: FaultImpact, injection: Injection, *, on: bool
    ) -> None:
        self._system = system
        self._impact = impact
        self._injection = injection
        self._on = on

    def crash(self, node: int, *, on: bool, amnesia: bool = False) -> None:
        self._impact.note_call(self._injection, on=self._on, is_lasting=amnesia and not on)
        self._pass_on("crash", node, on=on, amnesia=bool(amnesia))

    def slow(self, node: int, factor_ppm: int, *, on: bool) -> None:
        """Pass on a CPU slowdown, noting it as an impact unless the factor is 1."""
        if factor_ppm != PPM:
            self._impact.note_call(self._injection, on=self._on)
        self._pass_on("slow", node, factor_ppm, on=on)

    def throttle(self, node: int, left_ppm: int, *, on: bool) -> None:
        """Pass on a bandwidth limit, noting it as an impact unless it leaves the full rate."""
        if left_ppm != PPM:
            self._impact.note_call(self._injection, on=self._on)
        self._pass_on("throttle", node, left_ppm, on=on)

    def __getattr__(self, name: str) -> Any:
        """Return any other operation of the system. Its use counts as a change."""
        if name.startswith("_"):
            raise AttributeError(name)
        self._impact.note_call(self._injection, on=self._on)
        return partial(self._pass_on, name)

    def _pass_on(self, name: str, *given: Any, **named: Any) -> Any:
        """Call an operation with exact types. Each argument is a number, a flag or some nodes."""
        exact = {key: _as_plain_ints(each) for key, each in named.items()}
        return getattr(self._system, name)(*map(_as_plain_ints, given), **exact)


def _as_plain_ints(argument: Any) -> int | tuple[int, ...]:
    """Convert an argument of a user's fault to an int or a tuple of ints."""
    if isinstance(argument, Iterable):
        return tuple(map(whole, argument))
    return argument if isinstance(argument, int) else whole(argument)
