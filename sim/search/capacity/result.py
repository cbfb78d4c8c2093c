"""The request of a capacity search, and the limit, bottleneck and forecasts that it found.

A trial runs the scenario with one amount of the varied resource, such as the load. It holds if it
meets the scenario's expectations and no backlog grows.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from sim.analysis.stats.intervals import Interval
from sim.analysis.stats.lines import FittedLine, line_through
from sim.engine.judging.utilisation import (
    MEMPOOL,
    NEVER_IDLE_PPM,
    SATURATED_PPM,
    ClassLoad,
    bottleneck,
)
from sim.engine.stations.servers import LEADER
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.scenario.spikes import spikes_of
from sim.search.capacity import resources
from sim.search.capacity.edge import Bracket
from sim.search.capacity.recovery import RecoveryBracket
from sim.search.capacity.resources import Resource, grows
from sim.search.capacity.trials import Trial
from sim.settings.quantities import Share

AHEAD = (10_000_000, 100_000_000)
"""The populations to which the utilisations of smaller trials are extrapolated."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CapacityRequest:
    """What to search for.

    `duration_ns` is the simulated time of a trial. `reach` is the largest factor by which a trial
    may differ from the scenario.
    """

    of: Resource
    replicates: int
    duration_ns: int
    precision_ppm: int = 100_000
    reach: int = 1_024
    recover_from: str = ""
    """A spike or an outage, as `Disturbance.parse` reads it; empty if none is asked about."""


class Forecast(NamedTuple):
    """A metric at a population that was not simulated, extrapolated along `line`."""

    figure: str
    agents: int
    value: Interval
    line: FittedLine
    run_up_to: int


@dataclass(frozen=True, slots=True)
class Relieved:
    """The search repeated with the resource of `load` doubled. `bracket.held` is the new limit.

    If `moved` is true, an amount held that had failed before, which confirms the resource as the
    bottleneck. Otherwise `bracket` is the old limit, and its `why` is set if the doubled setting
    could not be tried.
    """

    relief: resources.Upgrade
    bracket: Bracket
    load: ClassLoad
    moved: bool
    others: tuple[ClassLoad, ...] = ()
    """The resources that were doubled together with it."""

    @property
    def loads(self) -> tuple[ClassLoad, ...]:
        """All resources that were doubled."""
        return self.load, *self.others


@dataclass(frozen=True, slots=True, repr=False)
class SearchResult:
    """The trials of a search, and the numbers that follow from them."""

    path: Path
    scenario: Scenario
    plan: CapacityRequest
    bracket: Bracket
    trials: tuple[Trial, ...]
    reliefs: tuple[Relieved, ...] = ()
    """One test for each resource that was doubled, the busiest first. The list ends with the first
    doubling that moved the limit."""
    peaks: tuple[str, ...] = ()
    """The busiest times at which the trials held a load that changes with time, in words."""
    recovery: RecoveryBracket | None = None
    """The search for the most from which the network recovers, if it was asked for."""
    set_aside: tuple[str, ...] = ()
    """The events and expectations skipped because the trials are too short."""

    @property
    def own(self) -> int:
        """The original scenario's amount of the varied resource, such as its number of agents."""
        return resources.own_amount(self.scenario, self.plan.of)

    @property
    def headroom(self) -> Share | None:
        """The headroom between the scenario's amount and the limit: 0.5 means 50 % more."""
        if self.bracket.held is None:
            return None
        ratio = self.bracket.held / self.own
        return Share(ratio - 1 if grows(self.plan.of) else 1 / ratio - 1)

    @property
    def at_limit(self) -> Trial | None:
        """The most demanding trial that passed, or the least demanding one if none passed."""
        return self.trial(self.bracket.held) or self.trial(self.bracket.failed)

    @property
    def has_failed(self) -> bool:
        """Whether the trial beyond the limit clearly failed. If not, capacity may be higher."""
        beyond = self.trial(self.bracket.failed)
        return beyond is not None and not beyond.is_undecided

    @property
    def provider_limit(self) -> str:
        """The provider or disk limits, if they alone fail the trial beyond the capacity."""
        beyond = self.trial(self.bracket.failed)
        return beyond.beyond_limits if beyond and beyond.reason == "provider" else ""

    @property
    def beyond_mark(self) -> str:
        """The label that answers and figures give to the trial beyond the limit."""
        return "fails" if self.has_failed else "is inconclusive"

    @property
    def suspects(self) -> list[ClassLoad]:
        """The candidate bottlenecks, most likely first.

        A mempool appears only if it was full in a trial. It ranks below the busy resources, because
        any of them also fills it. With a spike, ranking uses peak rather than mean utilisation.
        """
        loads = list(self.at_limit.loads if self.at_limit else ())
        if spikes_of(self.scenario):
            loads.sort(key=lambda load: -load.peak_ppm)
        failed = self.trial(self.bracket.failed)
        if failed is not None and all(load.lane != MEMPOOL for load in loads):
            busy = sum(load.sustained_ppm >= SATURATED_PPM for load in loads)
            loads[busy:busy] = [load for load in failed.loads if load.lane == MEMPOOL]
        return loads

    def pressure(self, load: ClassLoad) -> float:
        """Return how close a candidate bottleneck is to limiting the varied amount, from 0 to 1."""
        if grows(self.plan.of) and not load.follows_load and load.station != "connections":
            return 0.0
        return (load.peak_ppm if spikes_of(self.scenario) else load.sustained_ppm) / PPM

    @property
    def bottlenecks(self) -> tuple[ClassLoad, ...]:
        """The confirmed bottleneck, or all jointly limiting resources. Empty if unconfirmed."""
        return self.reliefs[-1].loads if self.confirmed else ()

    @property
    def relieved(self) -> Relieved | None:
        """The test that confirmed the bottleneck by repeating the search with it doubled.

        If no doubling moved the limit, this is the test of the busiest resource.
        """
        return next((each for each in self.reliefs if each.moved), next(iter(self.reliefs), None))

    @property
    def confirmed(self) -> bool:
        """Whether doubling the `bottleneck` moved the limit."""
        return any(each.moved for each in self.reliefs)

    @property
    def bottleneck(self) -> ClassLoad | None:
        """The `confirmed` bottleneck, or else the busiest resource at the limit."""
        if self.confirmed:
            return self.reliefs[-1].load
        if self.at_limit is None:
            return None
        if spikes_of(self.scenario):
            return next(iter(self.suspects), None)
        return bottleneck(self.at_limit.loads)

    def trial(self, amount: int | None, setting: str = "") -> Trial | None:
        """Return the trial for an amount, or None if that amount was not tried."""
        found = [t for t in self.trials if t.amount == amount and t.setting == setting]
        return found[0] if found else None

    @property
    def latencies(self) -> tuple[str, ...]:
        """The latencies that the trials measured: request latencies if any, else block latency."""
        names = ("commit_latency", "delivery_latency", "block_latency")
        found = [n for n in names if any(trial.latency_s(f"{n}_p50") for trial in self.trials)]
        return tuple(found[:-1] if found[1:] and found[-1] == "block_latency" else found)

    @property
    def odd(self) -> tuple[Trial, ...]:
        """Trials that failed although a harder one passed, violating assumed monotonicity."""
        held = self.bracket.held
        if held is None:
            return ()
        up = grows(self.plan.of)
        ours = [t for t in self.trials if not t.setting and not t.held]
        return tuple(t for t in ours if (t.amount < held) == up and t.amount != held)

    @property
    def unsaturated(self) -> list[Trial]:
        """The trials up to the capacity limit that passed with no resource saturated."""
        return [
            trial
            for trial in self.trials
            if not trial.setting
            and trial.held
            and trial.amount <= (self.bracket.held or 0)
            and all(
                load.sustained_ppm < NEVER_IDLE_PPM or load.lane == LEADER for load in trial.loads
            )
        ]

    @property
    def forecasts(self) -> tuple[Forecast, ...]:
        """Linear extrapolations from the unsaturated trials to the populations in `AHEAD`."""
        if not grows(self.plan.of) or self.scenario.agents is None:
            return ()
        series: dict[str, list[tuple[float, float]]] = {}
        furthest = 0.0
        for trial in self.unsaturated:
            agents = population(trial, self.scenario, self.plan.of)
            furthest = max(furthest, agents)
            for each in trial.runs:
                if self.plan.of == "agents":
                    # Only more agents take more memory: more load does not.
                    memory = float(each.peak_memory_bytes)
                    series.setdefault("memory_bytes", []).append((agents, memory))
                cpu = each.cpu_ns / (each.simulated_ns or self.plan.duration_ns)
                series.setdefault("cpu_s_per_simulated_s", []).append((agents, cpu))
            for load in trial.loads:
                used = load.sustained_ppm / 1e6
                if load.station == "connections" and self.plan.of == "load":
                    # The agents who would offer this load need a connection each.
                    used *= trial.amount / resources.WHOLE
                series.setdefault(load.name, []).append((agents, used))
        lines = {name: line_through(points) for name, points in series.items()}
        return tuple(
            Forecast(name, agents, line.at(agents), line, int(furthest))
            for name, line in lines.items()
            if line is not None
            for agents in AHEAD
        )


def population(trial: Trial, scenario: Scenario, of: Resource) -> float:
    """Return a trial's number of agents, or the number that would offer its load."""
    assert scenario.agents is not None
    return (
        trial.amount if of == "agents" else scenario.agents.count * trial.amount / resources.WHOLE
    )
