"""Carry out the faults whose times depend on the run: those with `at_height` or `resume_at`.

An incident begins when the fault strikes its first validator. From then on, each selected validator
is patched after its own `lasting`, whether or not the fault has reached it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from simpy.events import URGENT

from sim.engine.faults.injector import FaultInjector
from sim.engine.faults.resolve import fault_key, fault_order
from sim.engine.genesis import Census
from sim.engine.recording.chain_rows import ChainRows
from sim.engine.variation import Variation
from sim.faults.base import Injection, OwnFault, ValidatorFault
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.settings.user_code.own import instance
from sim.world.network.links import FOREVER_NS


@dataclass(slots=True, eq=False)
class TriggeredFault:
    """The progress of one such fault."""

    settings: ValidatorFault
    window: Injection
    """The selected validators, and the period in which the fault can act."""
    lasting_ns: dict[int, int]
    """By validator, the time from the start of the incident to its patch."""
    began_ns: int = FOREVER_NS
    has_resumed: bool = False
    reached: set[int] = field(default_factory=set)
    in_force: dict[int, Injection] = field(default_factory=dict)

    def patched_ns(self, node: int) -> int | None:
        """Return the earliest time at which the fault ends on a validator, or None for never."""
        own_ns = self.began_ns + self.lasting_ns.get(node, FOREVER_NS)
        end_ns = min(own_ns, self.window.until_ns or FOREVER_NS)
        return end_ns if end_ns < FOREVER_NS else None

    def is_patched(self, node: int, now_ns: int) -> bool:
        return (self.patched_ns(node) or FOREVER_NS) <= now_ns

    def injections(self) -> Iterator[Injection]:
        """Yield an occurrence per validator. One that is not in force begins at `FOREVER_NS`."""
        for node in self.window.nodes:
            yield self.in_force.get(node) or self.occurrence(node, FOREVER_NS)

    def occurrence(self, node: int, at_ns: int) -> Injection:
        return replace(self.window, nodes=(node,), at_ns=at_ns, until_ns=self.patched_ns(node))

    def is_enough(self, weights: Sequence[int], missing: set[int]) -> bool:
        """Return whether the restart rule is met without the validators in `missing`."""
        back = sum(weight for node, weight in enumerate(weights) if node not in missing)
        return self.has_resumed or back * PPM >= self.settings.awaited_ppm * sum(weights)


def triggered_faults(
    scenario: Scenario, census: Census, variation: Variation
) -> Iterator[TriggeredFault]:
    """Yield a scenario's faults with `at_height` or `resume_at`, none of which has begun."""
    for index in fault_order(scenario):
        fault = scenario.faults[index]
        if not isinstance(fault, ValidatorFault) or not fault.depends_on_run:
            continue
        own = instance(fault, ValidatorFault) if isinstance(fault, OwnFault) else fault
        draws = fault_key(scenario, index)
        nodes = census.select(fault.nodes, draws)
        lasting_ns = {
            node: fault.lasting.draw_ns(census.stream(f"{draws}/times/{node}"))
            for node in nodes
            if fault.lasting is not None
        }
        stated = Injection(own, index, nodes, at_ns=fault.at_ns, until_ns=fault.until_ns)
        for window in variation.injections([stated]):
            yield TriggeredFault(fault, window, lasting_ns)


@dataclass(slots=True, eq=False)
class TriggeredFaults:
    """Begins these faults as validators reach their heights, and ends them by their rules."""

    _faults: Sequence[TriggeredFault]
    _injector: FaultInjector
    _chain: ChainRows

    def schedule(self) -> None:
        """Schedule the starts that are known, and follow the commits and the other faults."""
        for fault in self._faults:
            if fault.settings.at_height is None:
                due = (fault, fault.window.nodes)
                self._injector.env.at(fault.window.at_ns, self._strike, due, URGENT)
        if self._faults:
            self._chain.on_height = self._on_height
            self._injector.on_fault.append(self._on_fault)

    def _on_height(self, node: int, height: int) -> None:
        """Trigger each fault on `node` whose `at_height` it has now reached for the first time."""
        env = self._injector.env
        for fault in self._faults:
            is_due = height >= (fault.settings.at_height or FOREVER_NS)
            is_new = is_due and node not in fault.reached and node in fault.window.nodes
            if is_new and env.now >= fault.window.at_ns:
                fault.reached.add(node)
                # The validator is still handling the event that made it commit.
                env.at(env.now, self._strike, (fault, (node,)), URGENT)

    def _strike(self, due: tuple[TriggeredFault, tuple[int, ...]]) -> None:
        """Apply a triggered fault to those of its validators that are not patched yet."""
        fault, nodes = due
        env = self._injector.env
        if not (nodes := tuple(node for node in nodes if not fault.is_patched(node, env.now))):
            return
        if fault.began_ns == FOREVER_NS:
            fault.began_ns = env.now
            ends_ns = [*map(fault.patched_ns, fault.window.nodes), fault.window.until_ns]
            for end_ns in sorted(set(filter(None, ends_ns))):
                env.at(end_ns, self._release, fault, URGENT)
        struck = {node: fault.occurrence(node, env.now) for node in nodes}
        fault.in_force |= struck
        self._injector.inject(*struck.values(), begins=True)

    def _on_fault(self, injection: Injection, begins: bool) -> None:
        """Check the restart rules when any fault ends, since its validators may be the last due."""
        env = self._injector.env
        for fault in self._faults:
            if not begins and fault.in_force and not fault.has_resumed:
                env.at(env.now, self._release, fault, URGENT)

    def _release(self, fault: TriggeredFault) -> None:
        """End a fault on its patched validators, all at once, if its restart rule allows that."""
        now_ns = self._injector.env.now
        weights = self._chain.epochs()[-1].weights.weights
        is_over = now_ns >= (fault.window.until_ns or FOREVER_NS)
        fault.has_resumed = is_over or fault.is_enough(weights, self._missing(now_ns))
        patched = [node for node in sorted(fault.in_force) if fault.is_patched(node, now_ns)]
        if fault.has_resumed and patched:
            self._injector.inject(*map(fault.in_force.pop, patched), begins=False)

    def _missing(self, now_ns: int) -> set[int]:
        """Return the validators that are not back: unpatched, or stopped and not just waiting."""
        missing = set[int]()
        waits = Counter[int]()
        for fault in self._faults:
            if fault.settings.awaited_ppm and fault.began_ns <= now_ns:
                missing.update(n for n in fault.window.nodes if not fault.is_patched(n, now_ns))
                waits.update(fault.in_force.keys())
        stopped = (node.id for node in self._injector.nodes if not node.is_running)
        return missing | {node for node in stopped if self._injector.stops(node) > waits[node]}
