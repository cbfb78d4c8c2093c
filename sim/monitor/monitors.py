"""Dispatches validators' observations and signed messages to the monitors, then to the recorder.

This module selects the monitors of a run and tracks which validators count as honest.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from sim.monitor import (
    accountability,
    branches,
    own,
    peers,
    pinned,
    progress,
    punishment,
    quality,
    safety,
    votes,
    waits,
)
from sim.monitor.base import Handler, Monitor, MonitorContext, Violation, handlers_of, remember
from sim.monitor.progress import (
    ByteConservation,
    Liveness,
    NoLostMessage,
    NoLostRegistration,
    SupplyConservation,
)
from sim.protocol.chain import Chain
from sim.protocol.effects import Committed, Observation
from sim.protocol.messages import Message
from sim.protocol.types import Block
from sim.protocol.words import Word

MODULES = (
    *(safety, accountability, votes, progress, pinned, branches, punishment, peers),
    *(waits, quality, own),
)
"""Every monitor in these modules is active in the runs to which it applies."""


class Monitors:
    """The monitors of one replicate.

    `recorder` maps each type of observation to a function that is called after the monitors, for
    honest and Byzantine validators alike.
    """

    def __init__(
        self, context: MonitorContext, recorder: Mapping[type, Handler] | None = None
    ) -> None:
        self.context = context
        self.messages = NoLostMessage(context)
        self.registrations = NoLostRegistration(context)
        self.supply = SupplyConservation(context)
        self.traffic = ByteConservation(context)
        counting: list[Monitor] = [self.messages, self.registrations, self.supply, self.traffic]
        self.peers = peers.PeerBounds(context)
        self.accountability = accountability.Accountability(context)
        made = {type(each): each for each in (*counting, self.peers, self.accountability)}
        self.active = [
            made.get(kind) or kind(context) for kind in _kinds() if kind.applies(context)
        ]
        self.active += [
            Liveness(replace(context, commit_within_ns=within_ns, start_ns=start_ns))
            for within_ns, start_ns in context.further_bounds
        ]
        self.active += [own.InvariantMonitor(context, each) for each in context.invariants]
        recorded = {} if recorder is None else recorder
        self._honest_routes = _routes(self.active, recorded)
        self._byzantine_routes = _routes([m for m in self.active if not m.honest_only], recorded)
        self._again = _routes([m for m in self.active if m.every_commit], recorded).get(Committed)
        """The handlers for a commit that another validator has already reported."""
        self._shown: dict[int, tuple[Committed, int]] = {}
        """For each height, the first commit reported and the validator that reported it."""
        self._of = [
            self._honest_routes if context.honest >> node & 1 else self._byzantine_routes
            for node in range(context.validators)
        ]

    def observe(self, node: int, now_ns: int, observation: Observation | Message) -> None:
        """Dispatch an observation of validator `node`, or a message that it is signing."""
        routes = self._of[node]
        handlers = routes.get(type(observation))
        if handlers is None and isinstance(observation, Word):
            handlers = routes[type(observation)] = routes.get(Word, ())
        elif type(observation) is Committed and routes is self._honest_routes:
            # Validators that share a ledger report the same object, which most monitors need only
            # once.
            first = self._shown.get(observation.height)
            if first is None:
                remember(self._shown, observation.height, (observation, node))
            elif first[0] is observation and first[1] != node:
                handlers = self._again
        if handlers is not None:
            boxed_ns: Any = now_ns
            for handler in handlers:
                handler(node, boxed_ns, observation)

    def on_restart(self, node: int, *, amnesia: bool = False) -> None:
        """Record that a validator has restarted.

        If it lost its persisted state (`amnesia`), it may contradict what it signed before, so it
        may be convicted like a Byzantine validator. Its commits are still checked.
        """
        for monitor in self.active:
            monitor.on_restart(node)
        if amnesia:
            self._distrust(node)

    def on_held(self, node: int, now_ns: int, chain: Chain) -> None:
        """Pass on the chain of a restarted validator: its own blocks, or a restored backup."""
        if self.is_honest(node):
            for monitor in self.active:
                monitor.on_held(node, now_ns, chain)

    def on_corrupted(self, node: int) -> None:
        """Stop treating a validator as honest, because an adversary has corrupted it."""
        self._of[node] = self._byzantine_routes
        self._distrust(node)

    def on_released(self, node: int) -> None:
        """Check a validator's commits again, because its adversary has released it.

        Its earlier signatures may still convict it, as after a crash that lost its persisted state.
        """
        self._of[node] = self._honest_routes

    def _distrust(self, node: int) -> None:
        """Stop holding a validator to the signing rules, so its conviction is no violation."""
        self.context.accountable &= ~(1 << node)
        for monitor in self.active:
            monitor.on_distrusted(node)

    def on_healed(self, now_ns: int) -> None:
        """Record that a fault or an attack has ended."""
        for monitor in self.active:
            monitor.on_healed(now_ns)

    def set_idle(self, now_ns: int, is_idle: bool) -> None:
        """Record that a chain without empty blocks begins or ceases to have nothing to commit."""
        for monitor in self.active:
            if isinstance(monitor, Liveness):
                monitor.set_idle(now_ns, is_idle)

    def open_heal_ns(self, now_ns: int) -> int | None:
        """Return when the last fault ended, if liveness is checked and no commit has followed."""
        heals = (each.open_heal_ns(now_ns) for each in self.active if isinstance(each, Liveness))
        return next(filter(None, heals), None)

    def on_received(self, node: int, now_ns: int, message: Message) -> None:
        """Pass on a verified message from a Byzantine validator that is about to reach `node`."""
        if self.is_honest(node):
            for monitor in self.active:
                monitor.on_received(node, now_ns, message)

    def on_heard(self, node: int, sender: int, now_ns: int) -> None:
        """Record that a message of `sender` has reached `node`. It matters only after a fork."""
        if self.is_honest(node) and self.is_honest(sender):
            self.accountability.on_heard(node, sender, now_ns)

    def on_proposed(self, block: Block, now_ns: int) -> None:
        """Pass on a block when its proposer builds it, and again when it is sent."""
        if self.is_honest(block.proposer):
            for monitor in self.active:
                monitor.on_proposed(block, now_ns)

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        """Pass on the honest validators' chains. `chains` is empty for a protocol of `Rules`."""
        believed = {node: chain for node, chain in chains.items() if self.is_honest(node)}
        for monitor in self.active:
            monitor.each_second(now_ns, believed)

    @property
    def accountable(self) -> int:
        """Bitmap of the validators that are honest and have never lost their state."""
        return self.context.accountable

    def is_honest(self, node: int) -> bool:
        """Return whether no adversary controls a validator now."""
        return self._of[node] is self._honest_routes

    def finish(self, now_ns: int) -> tuple[Violation, ...]:
        """End the run, and return the first violation of each invariant, earliest first."""
        for monitor in self.active:
            monitor.finish(now_ns)
        found = [m.violation for m in self.active if m.violation is not None]
        return tuple(sorted(found, key=lambda v: (v.time_ns, v.monitor)))


def _kinds() -> list[type[Monitor]]:
    """Return the monitor classes in `MODULES`, in order of definition."""
    return [
        kind
        for module in MODULES
        for kind in vars(module).values()
        if isinstance(kind, type) and issubclass(kind, Monitor) and hasattr(kind, "name")
    ]


def _routes(
    monitors: Sequence[Monitor], recorder: Mapping[type, Handler]
) -> dict[type, tuple[Handler, ...]]:
    """Return the handlers for each type of observation: monitors first, then the recorder."""
    routes: dict[type, list[Handler]] = {}
    for handlers in (*map(handlers_of, monitors), recorder):
        for kind, handler in handlers.items():
            routes.setdefault(kind, []).append(handler)
    return {kind: tuple(handlers) for kind, handlers in routes.items()}
