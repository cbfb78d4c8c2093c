"""The one stream of what validators observe and sign: monitors see it first, then the recorder.

Owns: which monitors run, and which validators they believe. Must not know: SimPy, tables, checks.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from sim.monitor import branches, own, pinned, progress, punishment, safety, votes
from sim.monitor.base import (
    Handler,
    Monitor,
    MonitorContext,
    Violation,
    handlers_of,
    remember,
)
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

MODULES = (safety, votes, progress, pinned, branches, punishment, own)
"""Every monitor in these modules runs wherever it applies."""


class Monitors:
    """The monitors of one replicate.

    `recorder`: what to call for each type of observation after the monitors, whoever made it.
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
        made = {type(monitor): monitor for monitor in counting}
        self.active = [
            made.get(kind) or kind(context) for kind in _kinds() if kind.applies(context)
        ]
        self.active += [
            Liveness(replace(context, commit_within_ns=within_ns, start_ns=start_ns))
            for within_ns, start_ns in context.further_bounds
        ]
        self.active += [own.InvariantMonitor(context, each) for each in context.invariants]
        recorded = {} if recorder is None else recorder
        self._believed = _routes(self.active, recorded)
        self._doubted = _routes([m for m in self.active if not m.honest_only], recorded)
        self._again = _routes([m for m in self.active if m.every_commit], recorded).get(Committed)
        """Called for a commit that another validator has shown already."""
        self._shown: dict[int, tuple[Committed, int]] = {}
        """By height: the commit that was shown first, and by which validator."""
        self._of = [
            self._believed if context.honest >> node & 1 else self._doubted
            for node in range(context.validators)
        ]

    def observe(self, node: int, now_ns: int, observation: Observation | Message) -> None:
        """Take in what validator `node` observes, or a message as it signs it."""
        routes = self._of[node]
        handlers = routes.get(type(observation))
        if handlers is None and isinstance(observation, Word):
            handlers = routes[type(observation)] = routes.get(Word, ())
        elif type(observation) is Committed and routes is self._believed:
            # Validators that derive one ledger may show one object: most monitors need it once.
            first = self._shown.get(observation.height)
            if first is None:
                remember(self._shown, observation.height, (observation, node))
            elif first[0] is observation and first[1] != node:
                handlers = self._again
        if handlers is not None:
            boxed_ns: Any = now_ns
            for handler in handlers:
                handler(node, boxed_ns, observation)

    def restarted(self, node: int, *, amnesia: bool = False) -> None:
        """Take in that a validator came back.

        After `amnesia` it may contradict what it signed before: it may be convicted like a
        dishonest one, though its commits still count.
        """
        for monitor in self.active:
            monitor.restarted(node)
        if amnesia:
            self._distrust(node)

    def held(self, node: int, now_ns: int, chain: Chain) -> None:
        """Take in what a validator holds as it comes back: its own blocks, or a restored copy."""
        if self._believes(node):
            for monitor in self.active:
                monitor.held(node, now_ns, chain)

    def corrupted(self, node: int) -> None:
        """Believe a validator no longer: an adversary took it over."""
        self._of[node] = self._doubted
        self._distrust(node)

    def released(self, node: int) -> None:
        """Believe what a validator commits: an adversary let go of it, and it starts anew.

        What it signed may still convict it, as with one that has lost its memory.
        """
        self._of[node] = self._believed

    def _distrust(self, node: int) -> None:
        self.context.accountable &= ~(1 << node)
        for monitor in self.active:
            monitor.distrusted(node)

    def healed(self, now_ns: int) -> None:
        """Take in that a fault or an attack ended."""
        for monitor in self.active:
            monitor.healed(now_ns)

    def open_heal_ns(self, now_ns: int) -> int | None:
        """Return the last heal if a commit is expected after it and has not come."""
        heals = (each.open_heal_ns(now_ns) for each in self.active if isinstance(each, Liveness))
        return next(filter(None, heals), None)

    def received(self, node: int, now_ns: int, message: Message) -> None:
        """Take in a verified message of a validator in doubt that is about to reach `node`."""
        if self._believes(node):
            for monitor in self.active:
                monitor.received(node, now_ns, message)

    def proposed(self, block: Block, now_ns: int) -> None:
        """Take in a block as its proposer makes it; as it leaves, too, which may be later."""
        if self._believes(block.proposer):
            for monitor in self.active:
                monitor.proposed(block, now_ns)

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        """Take in the chains of all validators, by identity; none if they run a baseline."""
        believed = {node: chain for node, chain in chains.items() if self._believes(node)}
        for monitor in self.active:
            monitor.each_second(now_ns, believed)

    @property
    def accountable(self) -> int:
        """Bitmap of who has to answer for what it signs: nobody owns it, it kept its memory."""
        return self.context.accountable

    def _believes(self, node: int) -> bool:
        return self._of[node] is self._believed

    def finish(self, now_ns: int) -> tuple[Violation, ...]:
        """End the run: return each broken invariant's first occurrence, earliest first."""
        for monitor in self.active:
            monitor.finish(now_ns)
        found = [m.violation for m in self.active if m.violation is not None]
        return tuple(sorted(found, key=lambda v: (v.time_ns, v.monitor)))


def _kinds() -> list[type[Monitor]]:
    """Return the classes of monitors that the modules define, in their order."""
    return [
        kind
        for module in MODULES
        for kind in vars(module).values()
        if isinstance(kind, type) and issubclass(kind, Monitor) and hasattr(kind, "name")
    ]


def _routes(
    monitors: Sequence[Monitor], recorder: Mapping[type, Handler]
) -> dict[type, tuple[Handler, ...]]:
    """Return what to call for each type of observation: monitors first, then the recorder."""
    routes: dict[type, list[Handler]] = {}
    for handlers in (*map(handlers_of, monitors), recorder):
        for kind, handler in handlers.items():
            routes.setdefault(kind, []).append(handler)
    return {kind: tuple(handlers) for kind, handlers in routes.items()}
