"""Predict a knee as a range where the measurements cannot tell two costs apart.

One knee is one equation. A cost that the validators share makes the knee grow with their number,
and a cost that each of them pays in full does not. Every mix of the two explains the knee of one
size, so the other networks are simulated with each of them alone.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Self

from sim.search.curve.costs import CHECKS, CostSolver
from sim.search.curve.knee import knee_of
from sim.search.curve.measured import MeasuredCurve
from sim.search.curve.runs import CurveRuns, Trace
from sim.search.curve.testbeds import Testbed, with_costs
from sim.search.curve.window import WINDOW, limit_window

GROWING = ("receive", WINDOW)
"""The costs with which the knee grows in proportion to the number of validators."""
LEVEL = (*CHECKS, "execute")
"""The costs with which the knee is the same for any number of validators."""


@dataclass(frozen=True)
class RivalCosts:
    """Two fitted costs, each of which can explain the knee of the curve `seen` alone."""

    growing: str
    level: str
    seen: Testbed

    @classmethod
    def among(cls, names: Sequence[str], seen: Sequence[Testbed]) -> Self | None:
        """Return the named costs that the seen knees cannot tell apart, if there are such."""
        kneed = [each for each in seen if each.knee]
        kneed.sort(key=lambda each: each.scenario.validators.count)
        level = [name for name in LEVEL if name in names]
        growing = [name for name in GROWING if name in names]
        # Each growing cost takes one knee, and a window takes that of the smallest network.
        if not level or not growing or len(kneed) != len(growing):
            return None
        return cls(growing[0], level[0], kneed[-1])


@dataclass(frozen=True)
class Extremes:
    """Simulates curves with one of two rival costs in place of the fitted mix."""

    rivals: RivalCosts
    fitted_ns: Mapping[str, int]
    window_bytes: int | None
    runs: CurveRuns
    replicates: int

    def ranges(
        self, testbeds: Sequence[Testbed], fitted: Sequence[Trace]
    ) -> dict[MeasuredCurve, tuple[float, float]]:
        """Return the lowest and highest simulated knee for each testbed that has a measured one.

        `fitted` has their curves with the fitted mix, whose knees count too.
        """
        kneed = [pair for pair in zip(testbeds, fitted, strict=True) if pair[0].knee]
        knees = {testbed.series: [_knee_per_s(trace)] for testbed, trace in kneed}
        for name in (self.rivals.growing, self.rivals.level):
            # Without another cost, the fitted mix is this end of the range already.
            if kneed and self._others(name):
                for found, trace in zip(knees.values(), self._alone(name, kneed), strict=True):
                    found.append(_knee_per_s(trace))
        return {series: (min(found), max(found)) for series, found in knees.items()}

    def _others(self, name: str) -> list[str]:
        """Return the fitted costs that limit the throughput beside this one."""
        limits = [each for each in ("receive", *LEVEL) if self.fitted_ns.get(each)]
        if self.rivals.growing == WINDOW:
            limits.append(WINDOW)
        return [each for each in limits if each != name]

    def _alone(self, name: str, kneed: Sequence[tuple[Testbed, Trace]]) -> list[Trace]:
        """Fit one cost to the seen knee without the others, and find the knees of the testbeds."""
        others = self._others(name)
        costs = {each: 0 if each in others else ns for each, ns in self.fitted_ns.items()}
        window = None if WINDOW in others else self.window_bytes
        if name != WINDOW:
            seen = _for_knee(limit_window(self.rivals.seen, window))
            seen = replace(seen, scenario=with_costs(seen.scenario, costs))
            costs |= CostSolver([name], [seen], self.runs, self.replicates).solve()[0]
        traces = [
            _for_knee(limit_window(testbed, window)).trace(costs, fitted.replicates)
            for testbed, fitted in kneed
        ]
        for trace in traces:
            trace.label += f", `{name}` alone"
        self.runs.complete(traces)
        return traces


def _for_knee(testbed: Testbed) -> Testbed:
    """Return a testbed with only its lowest and highest load, from which the knee is found."""
    return replace(testbed, rows=(*testbed.rows[:1], *testbed.rows[1:][-1:]))


def _knee_per_s(trace: Trace) -> float:
    """Return the throughput at the knee, or the highest one if the curve has no knee."""
    knee = knee_of(trace.points)
    return knee.committed if knee else max(point.committed for point in trace.points)
