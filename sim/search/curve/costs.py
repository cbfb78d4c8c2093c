"""Solve for the costs of a transaction that reproduce measured curves.

The structure of the model replaces a search. At a knee the workers are busy all the time, which is
one linear equation in the CPU costs for each network size. Below the knee, latency is nearly linear
in each cost, so one more run per load gives its slope. `delay` shifts every latency by the same
amount, and needs no run. `message` takes the place of `delay`, and is found by bisection.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from statistics import median

import numpy as np

from sim.analysis.stats.intervals import F64
from sim.answers.errors import Unworkable
from sim.engine.clients.work import TransactionCosts
from sim.protocol.units import SECOND_NS
from sim.scenario.hardware import hardware_of
from sim.search.curve.knee import NEAR_KNEE, CurvePoint, knee_of
from sim.search.curve.runs import CurveRuns, Trace
from sim.search.curve.testbeds import MESSAGE, Testbed, with_costs
from sim.search.curve.window import WINDOW
from sim.settings.spellings import hint
from sim.world.crypto import schemes
from sim.world.crypto.costs import load_costs

CHECKS = ("verify", "hash_per_kib", "store_per_kib")
"""The costs that every validator pays for every transaction before it votes."""
COSTS = ("receive", *CHECKS, "execute", "delay", MESSAGE, WINDOW)
"""The costs that can be fitted. All but the last two are keys of `clients.costs`."""
MOST_COSTS = 3
_GUESSED_USE = 0.3
"""The utilisation at the highest load that a cost starts from, if no knee determines it."""
_CLOSE = 0.08
"""A simulated knee within this relative error needs no correction."""
_ATTEMPTS = 3
_BISECTIONS = 10
"""The most runs to find `message`."""
_SAME_LATENCY = 0.02
"""The relative error of latency at which those runs end."""
_NOISE = 0.001
"""Sums of squared relative errors that differ by less than this are equally good."""
_KNEE_WEIGHT = 10
"""How much more the relative error of a knee weighs than that of one latency."""
_LONGEST_NS = 10 * SECOND_NS


def check_names(names: Sequence[str]) -> None:
    """Raise Unworkable unless measurements can determine all of the named costs."""
    problems = [
        f"unknown cost `{each}`; {hint(each, COSTS)}" for each in names if each not in COSTS
    ]
    if not 0 < len(names) <= MOST_COSTS:
        problems.append(f"a fit takes 1 to {MOST_COSTS} costs, got {len(names)}")
    if len(alike := [f"`{each}`" for each in names if each in CHECKS]) > 1:
        both = " and ".join(alike)
        problems.append(f"{both} are indistinguishable at one transaction size: choose one")
    if {"delay", MESSAGE} <= {*names}:
        problems.append("`delay` and `message` both set the baseline latency: choose one")
    if problems:
        raise Unworkable("; ".join(problems))


@dataclass
class CostSolver:
    """Finds the named costs from the curves that the fit may see."""

    names: Sequence[str]
    testbeds: Sequence[Testbed]
    runs: CurveRuns
    replicates: int
    explained: Testbed | None = None
    """The curve whose knee comes from the window, and so says nothing about the costs."""

    def __post_init__(self) -> None:
        self._per_message = MESSAGE in self.names
        self.names = ["delay" if name == MESSAGE else name for name in self.names]
        self.names = [name for name in self.names if name != WINDOW]
        self._cpu = [name for name in self.names if name != "delay"]
        open_ = [each for each in self.testbeds if each is not self.explained]
        self._kneed = [each for each in open_ if each.knee and self._cpu]
        if "receive" in self.names and not self._kneed:
            raise Unworkable(
                "`receive` affects only the knee, which the measurements do not reach: "
                "fit `verify`, or measure a higher load"
            )
        self._is_executed = self._cpu == ["execute"]
        """Whether execution makes the knee. Otherwise the workers for transactions make it."""

    def solve(self) -> tuple[dict[str, int], list[Trace]]:
        """Return the costs in nanoseconds by name, and the simulation of each curve with them."""
        costs, traces = self._fit_costs()
        if not self._per_message:
            return costs, traces
        delay_ns = costs.pop("delay")
        costs[MESSAGE] = delay_ns and self._message_ns(costs, traces[0], delay_ns)
        return costs, self._trace_testbeds(costs)

    def _message_ns(self, costs: dict[str, int], delayed: Trace, delay_ns: int) -> int:
        """Return the cost of a message that adds as much latency to the lowest load as a delay."""
        testbed = self.testbeds[0]
        goal = delayed.points[0].latency_ms()
        if goal is None:
            raise Unworkable("`message` cannot be fitted: nothing is committed at the lowest load")
        low_ns = 0
        high_ns = 0
        cost_ns = delay_ns // testbed.scenario.validators.count
        errors: dict[int, float] = {}
        for _ in range(_BISECTIONS):
            cost_ns = min(_LONGEST_NS, round(float(f"{cost_ns:.3g}")))
            trace = testbed.trace(costs | {MESSAGE: cost_ns}, self.replicates, to_knee=False)
            trace.loads = trace.loads[:1]
            self.runs.complete([trace])
            latency = trace.points[0].latency_ms()
            error = errors[cost_ns] = latency.estimate / goal.estimate - 1 if latency else np.inf
            if abs(error) <= _SAME_LATENCY:
                break
            low_ns, high_ns = (cost_ns, high_ns) if error < 0 else (low_ns, cost_ns)
            cost_ns = (low_ns + high_ns) // 2 if high_ns else 2 * cost_ns
        return min(errors, key=lambda each: abs(errors[each]))

    def _fit_costs(self) -> tuple[dict[str, int], list[Trace]]:
        """Fit the costs by least squares, and return them by name with their simulated curves."""
        capacities = np.array([_knee_per_s(each) / NEAR_KNEE for each in self._kneed])
        values = self._guess(capacities)
        slopes = None
        if len(values) > (
            np.linalg.matrix_rank(self._knee_rows(capacities)[0]) if self._kneed else 0
        ):
            slopes = self._latency_rows(values)
        if self._cpu and not self._kneed:
            return self._no_worse(values, self._least_squares(values, capacities, slopes))
        best: tuple[float, dict[str, int], list[Trace]] | None = None
        for _ in range(_ATTEMPTS):
            costs = self._by_name(self._least_squares(values, capacities, slopes))
            costs, traces = self._with_delay(costs, self._trace_testbeds(costs))
            ratios = self._knee_ratios(traces)
            # Costs that are shared by several sizes can correct only the error common to all.
            common = float(np.exp(np.log(ratios).mean())) if self._kneed else 1.0
            if best is not None and abs(common - 1) >= best[0]:
                break
            best = abs(common - 1), costs, traces
            if best[0] <= _CLOSE:
                break
            capacities = capacities / common
        assert best is not None
        return best[1:]

    def _no_worse(self, start: F64, solution: F64) -> tuple[dict[str, int], list[Trace]]:
        """Return the solution, or move it back towards the start until it fits at least as well.

        Latency rises faster than linearly near saturation, so a solution can go too far.
        """

        def try_costs(values: F64) -> tuple[float, tuple[dict[str, int], list[Trace]]]:
            found = self._with_delay(costs := self._by_name(values), self._trace_testbeds(costs))
            return float((self._errors(found[1]) ** 2).sum()), found

        least, fallback = try_costs(start)
        for attempt in range(_ATTEMPTS):
            error, found = try_costs(start + (solution - start) / 2**attempt)
            if error <= least + _NOISE:
                return found
        return fallback

    def _by_name(self, values: F64) -> dict[str, int]:
        rounded = [min(_LONGEST_NS, round(float(f"{each:.3g}"))) for each in values]
        return dict.fromkeys(self.names, 0) | dict(zip(self._cpu, rounded, strict=True))

    def _trace_testbeds(self, costs: dict[str, int], *, to_knee: bool = True) -> list[Trace]:
        """Simulate every testbed's curve with the given costs, and return the finished traces."""
        traces = [each.trace(costs, self.replicates, to_knee=to_knee) for each in self.testbeds]
        self.runs.complete(traces)
        return traces

    def _knee_ratios(self, traces: Sequence[Trace]) -> list[float]:
        """Return each simulated knee divided by the measured one."""
        found = []
        for testbed, trace in zip(self.testbeds, traces, strict=True):
            if testbed.knee and testbed is not self.explained:
                knee = knee_of(trace.points)
                found.append(knee.committed / _knee_per_s(testbed) if knee else 1.0)
        return found

    def _use(self, testbed: Testbed, name: str) -> float:
        """Return the utilisation that one nanosecond of a cost adds per transaction per second."""
        scenario = with_costs(testbed.scenario, {})
        assert scenario.clients is not None
        assert scenario.clients.costs is not None
        if name == "execute":
            return 1 / SECOND_NS / scenario.clients.costs.execution_workers
        hardware = hardware_of(scenario.network, scenario.validators)
        times = {"receive": 1 / scenario.validators.count, "verify": 1.0}
        per_transaction = times.get(name, scenario.clients.size_bytes / 1024)
        return per_transaction / SECOND_NS / median(each.agent_workers for each in hardware)

    def _other_use(self, testbed: Testbed) -> float:
        """Return the utilisation per transaction per second from the costs that are not fitted."""
        scenario = with_costs(testbed.scenario, dict.fromkeys(self.names, 0))
        assert scenario.clients is not None
        measured = load_costs(scenario.crypto.costs, scenario.crypto.suite)
        costs = TransactionCosts.of(
            scenario.clients, schemes.sizes_and_costs(scenario.signatures, measured)[1]
        )
        receiving = costs.receive_ns * self._use(testbed, "receive")
        return receiving + costs.check_ns * self._use(testbed, "verify")

    def _decides_knee(self, name: str) -> bool:
        return bool(self._kneed) and (name == "execute") == self._is_executed

    def _knee_rows(self, capacities: F64) -> tuple[F64, F64]:
        """Return the equations which say that the utilisation at each capacity is 1."""
        left, right = np.zeros((len(capacities), len(self._cpu))), np.ones(len(capacities))
        for row, (testbed, per_s) in enumerate(zip(self._kneed, capacities, strict=True)):
            left[row] = [per_s * self._use(testbed, n) * self._decides_knee(n) for n in self._cpu]
            right[row] -= 0 if self._is_executed else per_s * self._other_use(testbed)
        return left, right

    def _limits(self) -> F64:
        """Return the value at which each cost alone would saturate a measured load."""
        tops = [(each, (each.rows or each.series.points)[-1].offered) for each in self.testbeds]
        uses = [max(self._use(each, name) * per_s for each, per_s in tops) for name in self._cpu]
        return np.array([1 / each for each in uses])

    def _guess(self, capacities: F64) -> F64:
        """Return costs that share the workers' time at the knee equally."""
        values = _GUESSED_USE * self._limits()
        (left, right) = self._knee_rows(capacities)
        sharing = [at for at, name in enumerate(self._cpu) if self._decides_knee(name)]
        for at in sharing:
            values[at] = max(right[0], 0.01) / len(sharing) / left[0, at]
        return values

    def _errors(self, traces: Sequence[Trace]) -> F64:
        """Return the relative error of each latency, which is 0 where nothing was committed."""
        pairs = zip(self.testbeds, traces, strict=True)
        ours = [ms for testbed, trace in pairs for ms in testbed.latencies_ms(trace)]
        errors: F64 = np.nan_to_num(np.array(ours, float) / self._measured_ms() - 1)
        return errors

    def _measured_ms(self) -> F64:
        return np.array([row.latency_ms for each in self.testbeds for row in each.rows])

    def _latency_rows(self, values: F64) -> tuple[F64, F64]:
        """Return equations for the latencies, made linear around some values of the CPU costs."""
        needed = len(self.names) - bool(self._kneed)
        if len(self._measured_ms()) < needed:
            raise Unworkable(f"these costs need at least {needed} measured points below the knee")
        errors = self._errors(self._trace_testbeds(self._by_name(values), to_knee=False))
        left = np.zeros((len(errors), len(values)))
        for at, name in enumerate(self._cpu):
            if name != "receive":  # Receiving uses idle time, and delays nothing below the knee.
                halved = np.where(np.arange(len(values)) == at, values / 2, values)
                lower = self._errors(self._trace_testbeds(self._by_name(halved), to_knee=False))
                left[:, at] = (errors - lower) / (values[at] / 2)
        return left, left @ values - errors

    def _least_squares(self, scale: F64, capacities: F64, slopes: tuple[F64, F64] | None) -> F64:
        """Return the CPU costs that fit the equations best. `scale` has their rough sizes."""
        from scipy.optimize import lsq_linear

        if not self._cpu:
            return scale
        left, right = (_KNEE_WEIGHT * each for each in self._knee_rows(capacities))
        if slopes is not None:
            left, right = np.vstack([left, slopes[0]]), np.append(right, slopes[1])
        is_free = [self._decides_knee(name) for name in self._cpu]
        left = left * scale
        most = np.where(is_free, np.inf, 0.9 * self._limits() / scale)
        if slopes is not None and "delay" in self.names:
            shifts = np.append(np.zeros(len(capacities)), 1 / self._measured_ms())
            left = np.column_stack([left, shifts / shifts.max()])
            most = np.append(most, np.inf)
        found: F64 = lsq_linear(left, right, (0, most), method="bvls").x[: len(scale)] * scale
        return found

    def _with_delay(
        self, costs: dict[str, int], traces: list[Trace]
    ) -> tuple[dict[str, int], list[Trace]]:
        """Add the delay with the least squared relative error, if it is one of the named costs."""
        if "delay" not in self.names or not len(measured := self._measured_ms()):
            return costs, traces
        best_ms = -(self._errors(traces) / measured).sum() / (measured**-2).sum()
        delay_ms = float(f"{max(0.0, best_ms):.3g}")
        for trace in traces:
            trace.points[:] = [_add_delay(point, delay_ms) for point in trace.points]
        return costs | {"delay": round(delay_ms * 1e6)}, traces


def _knee_per_s(testbed: Testbed) -> float:
    """Return the throughput that the simulation must reach: the knee, and every load below it."""
    assert testbed.knee is not None
    return max([testbed.knee.committed, *(row.offered for row in testbed.rows)])


def _add_delay(point: CurvePoint, delay_ms: float) -> CurvePoint:
    """Return the point with `delay_ms` added to every latency statistic of its samples."""
    samples = (
        replace(each, latency_ms={name: ms + delay_ms for name, ms in each.latency_ms.items()})
        for each in point.samples
    )
    return replace(point, samples=tuple(samples))
