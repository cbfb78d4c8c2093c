"""Run one replicate of a scenario in memory, for searches and tests that need no files.

A probe that runs to the end has the digests, metrics and verdict that `sim.run` gives the same
replicate. It has no run directory and no checkpoints; `sim/docs/guide/python.md` has examples.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property, partial

from sim.engine.build import Replicate, build
from sim.engine.ending import TICK_NS, close_tables, facts_of, is_large, recording_of
from sim.engine.judging.decision import RunFacts, decide
from sim.engine.lifecycle.garbage import frozen_heap, rare_collections
from sim.engine.lifecycle.own_code import restored_modules
from sim.engine.variation import UNVARIED, Variation
from sim.monitor.base import Violation
from sim.monitor.verdict import Verdict
from sim.record.forked_process import refuse_broken_fork
from sim.record.metrics.measures import SharedMetricData
from sim.record.metrics.on_demand import ReplicateMetrics
from sim.record.tables.closed import ClosedTables
from sim.record.tables.digests import TableDigest, replicate_digest, run_digest
from sim.record.tables.recorder import MemoryRecorder, Sink
from sim.record.tables.steps import end_step, sink_for
from sim.scenario import kernel_choice
from sim.scenario.model import Scenario
from sim.world.kernels.compiler import interpreted, is_interpreted


class Probe:
    """One replicate of a scenario without a sweep: `Probe(scenario).run().verdict`.

    Each result is computed when it is first read, and reading one ends the replicate. The tables
    stay in memory, so a long or large run belongs in `sim.run`.

    With `rows`, that sink takes the rows instead: a `NullRecorder` drops them, which is quicker.
    Then only `world` and `violations` can be read, and agents run on compiled kernels.
    A `variation` leaves out some faults and attacks, or draws other leaders.
    """

    def __init__(
        self,
        scenario: Scenario,
        replicate: int = 0,
        *,
        rows: Sink | None = None,
        variation: Variation = UNVARIED,
    ) -> None:
        if scenario.sweep is not None:
            raise ValueError("a probe cannot run a sweep; pass scenario.points()[n].scenario")
        refuse_broken_fork()
        self._replicate_number = replicate
        self._recorder: MemoryRecorder | None = None
        self._shared: SharedMetricData | None = None
        self._is_interpreted = self._has_started = self._has_ended = False
        if rows is None:
            self._recorder = MemoryRecorder(**recording_of(scenario))
            rows = sink_for(self._recorder, scenario.record.step_ns)
            self._is_interpreted = kernel_choice.takes_sources(scenario)
        with self._kernels():
            self.world: Replicate = build(scenario, replicate, rows, variation=variation)
        """The validators, the agents and the monitors. Listeners may be added before `run`."""

    @contextmanager
    def _kernels(self) -> Iterator[None]:
        """Run the agent model's Numba code interpreted if that was chosen, until compiling pays."""
        if not self._is_interpreted:
            yield
            return
        with interpreted():
            yield
            self._is_interpreted = is_interpreted()

    def run(
        self,
        until: Callable[[Replicate], object] | None = None,
        *,
        to_ns: int | None = None,
        every_ns: int = TICK_NS,
    ) -> Probe:
        """Simulate up to `to_ns`, by default the scenario's duration; return this probe.

        The run stops earlier once `until(replicate)` is true, which is asked after every `every_ns`
        of simulated time. Another call continues. Raises RuntimeError once a result was read.
        """
        if self._has_ended:
            raise RuntimeError("cannot continue a probe after reading its results")
        replicate = self.world
        end_ns = replicate.scenario.duration_ns if to_ns is None else to_ns
        if until is None and self._recorder is not None:
            replicate.runs_until_ns = end_ns  # Agents may run ahead only where nothing ends early.
        with self._kernels(), rare_collections(large=is_large(replicate.scenario)):
            if not self._has_started:
                self._has_started = True
                replicate.start()
            while replicate.now_ns < end_ns:
                replicate.advance(min(replicate.now_ns + every_ns, end_ns))
                if until is not None and until(replicate):
                    break
        return self

    def end(self) -> tuple[Violation, ...]:
        """End the replicate now, write its last rows, and return `violations`."""
        return self.violations

    @cached_property
    def violations(self) -> tuple[Violation, ...]:
        """The invariant violations that the monitors found. Reading this ends the replicate."""
        if not self._has_started:
            raise RuntimeError("this probe has not run: call `run` first")
        self._has_ended = True
        with self._kernels():
            return self.world.close(self.world.now_ns)

    @cached_property
    def table_digests(self) -> Mapping[str, TableDigest]:
        """The number of rows and the digest of each table."""
        if self._recorder is None:
            raise RuntimeError("this probe has no tables: its output went to `rows`")
        violations = self.end()
        end_step(self.world.rows.recorder)
        digests, self._shared = close_tables(self.world, self._recorder, violations)
        return digests

    @property
    def tables(self) -> ClosedTables:
        """Returns a table by name, as a lazy frame: `probe.tables("blocks")`."""
        _ = self.table_digests
        assert self._recorder is not None
        return self._recorder.tables

    @property
    def digest(self) -> str:
        """The digest of a run that consists of this replicate alone, as `sim.run` gives it."""
        own = replicate_digest({name: table.digest for name, table in self.table_digests.items()})
        return run_digest([(0, self._replicate_number, own)])

    @cached_property
    def facts(self) -> RunFacts:
        """What the verdict rests on. Reading this ends the replicate."""
        tables = self.tables
        return facts_of(self.world, self.violations, tables, self._shared)

    @cached_property
    def metrics(self) -> ReplicateMetrics:
        """Every metric by name; None where there was nothing to measure.

        It lists the metrics that a run stores. The derived ones are computed when looked up.
        """
        stored, world = self.facts.window.metrics, self.world
        return ReplicateMetrics(stored, self.tables, world.now_ns, world.scenario.deadline_ns)

    @cached_property
    def verdict(self) -> Verdict:
        """The verdict; after an early stop at best inconclusive.

        An open check is decided by further runs of the scenario, which see no change to `world`.
        """
        variation = self.world.resolved.variation
        return decide(
            self.facts, partial(further_run, number=self._replicate_number, variation=variation)
        )


def further_run(
    scenario: Scenario,
    number: int,
    *,
    variation: Variation = UNVARIED,
    watch: Callable[[], None] = lambda: None,
) -> RunFacts:
    """Simulate a replicate for a verdict alone. `watch` is called regularly, and may raise."""
    with restored_modules(scenario), frozen_heap(large=is_large(scenario)):
        probe = Probe(scenario, number, variation=variation)
        probe.world.runs_until_ns = scenario.duration_ns
        try:
            return probe.run(lambda _: watch()).facts
        finally:
            probe.world.end_program()
