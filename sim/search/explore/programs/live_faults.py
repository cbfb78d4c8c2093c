"""Inject faults into a simulation while it runs, and write them down as a scenario states them."""

from __future__ import annotations

from collections.abc import Iterable

from simpy.events import URGENT

from sim.engine.build import Replicate
from sim.search.draws import Rng, Settings
from sim.search.explore.programs.link_faults import Cut, Cuts, span
from sim.search.explore.programs.trials import ProgramUnderTest

_US = 1_000
_MS = 1_000_000


class LiveFaults:
    """What a tactic can do to one run. Each fault is added to `stated`, and ends by `heal_ns`."""

    def __init__(
        self,
        tested: ProgramUnderTest,
        rng: Rng,
        replicate: Replicate,
        heal_ns: int,
        stated: list[Settings],
    ) -> None:
        self.tested = tested
        self.rng = rng
        self.size = replicate.scenario.validators.count
        self.everyone = list(range(self.size))
        self.has_twins = bool(replicate.scenario.adversaries)
        self.cuts = Cuts(tested, rng, self.size, heal_ns, lambda: replicate.env.now)
        self.in_force: list[Cut] = []
        self.labels = list(tested.labels)
        """The labels that the program has shown, without faults or in this run."""
        self._replicate = replicate
        self._heal_ns = heal_ns
        self._stated = stated
        self._planned_rules = replicate.transport.paths.rules
        self._up_ns = [0] * self.size

    def others(self, nodes: Iterable[int]) -> list[int]:
        """Return the validators that are not among `nodes`."""
        return sorted({*self.everyone} - {*nodes})

    def cut(self, *cuts: Cut | None) -> None:
        """End the cuts that are in force, and begin these."""
        for ended in self.in_force:
            ended.fault["until"] = f"{self._replicate.env.now} ns"
        self.in_force = []
        for each in cuts:
            self.add(each)

    def add(self, cut: Cut | None) -> None:
        """Begin a cut beside those that are in force."""
        if cut is not None:
            self.in_force.append(cut)
            self._stated.append(cut.fault)

    def isolate(self, *groups: list[int]) -> None:
        """End the cuts that are in force, and separate some groups from all other validators."""
        self.cut(self.cuts.partition(list(groups)))

    def apply(self, until_ns: int) -> None:
        """Install the link rules of the active faults. Call this again by `until_ns`."""
        # Twins have hundreds of rules. Only those that can be reached in this time are prepared.
        now_ns = self._replicate.env.now
        rules = [r for r in self._planned_rules if r.end_ns > now_ns and r.start_ns <= until_ns]
        rules += [rule for cut in self.in_force for rule in cut.rules]
        self._replicate.transport.paths.replace_rules(rules)

    def restart(self, nodes: list[int]) -> None:
        """Crash some validators one after the other for a short time, if the program allows it."""
        if not self.tested.protocol.get("restarts", True):
            return
        for rank, node in enumerate(nodes):
            later_ns = rank * self.rng.whole(0, self.tested.delay_ms) * _MS
            self._restart(node, self._replicate.env.now + later_ns)

    def _restart(self, node: int, at_ns: int) -> None:
        most_ms = self.rng.pick((1, self.tested.delay_ms, self.tested.beat_ms))
        # No two restarts fall on one instant, where their order would depend on the list of faults.
        until_ns = at_ns + self.rng.whole(1, most_ms) * _MS + (1 + node) * _US
        if self._up_ns[node] < at_ns and until_ns < self._heal_ns:
            self._up_ns[node] = until_ns
            crash = {"kind": "crash", "nodes": {"ids": [node]}}
            self._stated.append(crash | span(at_ns, until_ns))
            self._replicate.env.at(at_ns, self._crash, (node, True), URGENT)
            self._replicate.env.at(until_ns, self._crash, (node, False), URGENT)

    def _crash(self, due: tuple[int, bool]) -> None:
        self._replicate.faults.crash(due[0], on=due[1])
