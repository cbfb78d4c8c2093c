"""Read the result of one trial of a capacity search from its stored study.

A trial runs the scenario with one amount of the varied resource. A study is the folder of its
replicates. It holds if their verdicts are met.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import polars as pl

from sim.analysis.cost.headroom import beyond_limits, first_limit
from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.results import results_of
from sim.analysis.stats.steady import NoSteadyState, steady_mean
from sim.engine.judging.utilisation import ClassLoad, load_factors
from sim.monitor.verdict import FAILED, NOT_TESTED, lines_of, worst_outcome
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import Run
from sim.record.metrics.outcomes import Outcomes
from sim.scenario.demand import closed_loop_kinds
from sim.scenario.model import Scenario
from sim.scenario.sections.service import LIMITS, LOAD
from sim.search.capacity import resources
from sim.search.capacity.resources import Resource

MOST_MISSED = 2
"""A sentence names at most this many missed expectations of a trial. The tables have them all."""
_NEAR = 8
"""A search moves by at most this factor at once, so it looks no further for a limit."""


@dataclass(frozen=True, slots=True)
class TrialRun:
    """The verdict and the cost of one replicate of a trial.

    `block_latency_ns` is the mean time from a proposal to its commit by a quorum, after the
    warm-up. `block_latency_doubt_ns` is half the width of its 95 % interval, which allows for the
    correlation between successive blocks. Both are None if fewer than 100 blocks followed the
    warm-up, or if the latency did not settle. The other latencies are the run's metrics of those
    names. They are None if there was nothing to measure, and in searches that did not store them.
    """

    replicate: int
    verdict: str
    cpu_ns: int
    peak_memory_bytes: int
    block_latency_ns: int | None = None
    block_latency_doubt_ns: int | None = None
    commit_latency_p50_ns: int | None = None
    commit_latency_p99_ns: int | None = None
    delivery_latency_p50_ns: int | None = None
    delivery_latency_p99_ns: int | None = None
    block_latency_p50_ns: int | None = None
    block_latency_p99_ns: int | None = None
    simulated_ns: int | None = None
    between_clouds_bits_per_s: int | None = None
    """The most traffic from one cloud provider to another, if nothing limits it."""
    beyond_limits: tuple[str, ...] = ()
    """The limits of providers and disks that the run exceeds. Runs do not apply them."""
    closed_loop_per_s: float | None = None
    """The requests of a closed loop that were served per second, in the run's second half."""
    provider_factor: float | None = None
    """The factor on the load at which the first such limit is reached, if that is near."""


LATENCIES = tuple(
    f"{kind}_latency_p{rank}_ns" for kind in ("commit", "delivery", "block") for rank in (50, 99)
)


@dataclass(frozen=True, slots=True)
class Trial:
    """The result of running the scenario with one amount of the resource that the search varies.

    `setting` names the setting that was doubled to test a suspected bottleneck, or is empty.

    `missed` lists the expectations that some replicate did not meet, with the values found. `loads`
    has the mean utilisation of each kind of resource over the replicates, the busiest first.
    """

    setting: str
    amount: int
    verdict: str
    missed: tuple[str, ...]
    runs: tuple[TrialRun, ...]
    loads: tuple[ClassLoad, ...]
    folder: str
    reason: str | None = None
    """The check that has decided a trial that did not hold; `provider` for a limit."""

    @property
    def held(self) -> bool:
        return self.verdict == "met"

    @property
    def is_undecided(self) -> bool:
        """Whether the runs cannot tell if the amount holds. The search goes no further than it."""
        return self.verdict in (NOT_TESTED, "inconclusive")

    @property
    def beyond_limits(self) -> str:
        """The limits of providers and disks that the trial exceeds, in words."""
        most = max((run.beyond_limits for run in self.runs), key=len, default=())
        return "; ".join(most)

    def is_short(self, planned_ns: int) -> bool:
        """Return True if a run that was shorter than planned has decided the trial."""
        return any((run.simulated_ns or planned_ns) < planned_ns for run in self.runs)

    def latency_s(self, name: str) -> float | None:
        """Return the mean over the replicates of a latency, such as `commit_latency_p99`."""
        found = [ns for run in self.runs if (ns := getattr(run, f"{name}_ns")) is not None]
        return sum(found) / len(found) / 1e9 if found else None

    def describe(self, of: Resource) -> str:
        """Return the amount and the verdict in one line, with the reason if the trial failed."""
        doubled = f" with {self.setting} doubled" if self.setting else ""
        why = "" if self.held else f": {'; '.join(self.missed[:MOST_MISSED])}"
        return f"{resources.amount_text(of, self.amount)}{doubled}: {self.verdict}{why}"


def predicted_limit(trial: Trial, scenario: Scenario) -> float | None:
    """Return the amount at which the first resource would reach its capacity or another limit."""
    factors = [factor for factor, _ in load_factors(trial.loads, scenario)]
    factors += filter(None, (run.provider_factor for run in trial.runs))
    return trial.amount * min(factors) if factors else None


def trial_of(
    run: Run, asked: Scenario, amount: int, setting: str, root: Path, stated: Scenario
) -> Trial:
    """Summarise `run`, a stored study of the scenario `asked`, as a trial.

    The trial's `folder` is the study's path relative to `root`. `stated` is `asked` with its load
    not held at a peak. The limits are checked at that load, since disks fill at the mean rate.
    """
    results = results_of(run)
    stored = [results.by_place[place] for place in sorted(results.by_place)]
    limits = [RunLimits.of(run, asked, each.result) for each in stored]
    lines = [[line for line in lines_of(each) if line.check != LIMITS] for each in stored]
    verdicts = [worst_outcome(line.outcome for line in each) for each in lines]
    # A check comes before the expectations, since it says why they are missed.
    unmet = [
        line for each in lines for line in each if line.outcome == worst_outcome(verdicts) != "met"
    ]
    unmet.sort(key=lambda line: (line.check != LOAD, not line.check))
    missed = [f"{line.expectation}: {line.found}" for line in unmet]
    whole = run.state == "complete"
    if not whole:
        missed.append(str(run.manifest.get("error", f"the run is {run.state}")))
    runs = (
        TrialRun(
            r.replicate,
            verdict,
            r.cpu_ns,
            r.peak_memory_bytes,
            *_latency(run, r.replicate),
            **{name: r.metrics.get(name) for name in LATENCIES},
            simulated_ns=r.simulated_ns,
            between_clouds_bits_per_s=round(own.account.between_clouds_bits_per_s()),
            beyond_limits=tuple(beyond_limits(own.account, stated)),
            provider_factor=(first_limit(own.account, stated, _NEAR) or (None,))[0],
            closed_loop_per_s=_closed_loop_per_s(run, asked, r.replicate),
        )
        for r, own, verdict in zip((e.result for e in stored), limits, verdicts, strict=True)
    )
    trial = Trial(
        setting,
        amount,
        worst_outcome(verdicts) if whole else "inconclusive",
        tuple(dict.fromkeys(missed)),
        tuple(runs),
        _loads(limits),
        run.path.relative_to(root).as_posix(),
        next((line.check for line in unmet), None) or None,
    )
    if whole and trial.beyond_limits and trial.verdict not in FAILED and not asked.waives(LIMITS):
        found = f"{LIMITS}: {trial.beyond_limits}"
        return replace(with_verdict(trial, "missed", found), reason="provider")
    return trial


def _closed_loop_per_s(run: Run, scenario: Scenario, replicate: int) -> float | None:
    """Return the closed-loop requests served per second in a run's second half, if it has any."""
    if run.state != "complete" or not (kinds := closed_loop_kinds(scenario)):
        return None
    served = Outcomes(partial(run.table, replicate=replicate), honest=True).of(*kinds).entered
    seconds = max(1, scenario.duration_ns // SECOND_NS)
    return float(served["served"][seconds // 2 : seconds].mean())


def _latency(run: Run, replicate: int) -> tuple[int | None, int | None]:
    """Return the steady-state mean latency of blocks, and half the width of its interval.

    The MSER-5 rule removes the warm-up, and the interval comes from overlapping batch means.
    """
    if run.state != "complete" or "blocks" not in run.tables():
        return None, None
    blocks = run.table("blocks", replicate=replicate).filter(pl.col("proposer").ne_missing(-1))
    blocks = blocks.filter(pl.col("quorum_committed_ns") >= 0)
    taken = blocks.sort("proposed_ns").select(pl.col("quorum_committed_ns") - pl.col("proposed_ns"))
    try:
        mean = steady_mean(taken.collect().to_series().to_numpy()).mean
    except NoSteadyState:
        return None, None
    return round(mean.estimate), round(mean.half_width)


def _loads(limits: list[RunLimits]) -> tuple[ClassLoad, ...]:
    """Return the utilisation of each kind of resource over all replicates, the busiest first.

    The mean and sustained utilisations are averaged, and the peak is the highest of any replicate.
    The other fields come from the replicate with the highest sustained utilisation.
    """
    by_class: dict[tuple[str, str], list[ClassLoad]] = {}
    for own in limits:
        for load in own.loads:
            by_class.setdefault((load.station, load.lane), []).append(load)
    found = []
    for loads in by_class.values():
        worst = max(loads, key=lambda load: load.sustained_ppm)
        found.append(
            replace(
                worst,
                mean_ppm=sum(load.mean_ppm for load in loads) // len(loads),
                sustained_ppm=sum(load.sustained_ppm for load in loads) // len(loads),
                peak_ppm=max(load.peak_ppm for load in loads),
            )
        )
    return tuple(sorted(found, key=lambda load: -load.sustained_ppm))


def with_verdict(trial: Trial, verdict: str, reason: str) -> Trial:
    """Return the trial with another verdict, and the reason for it."""
    runs = tuple(replace(each, verdict=verdict) for each in trial.runs)
    missed = (reason, *trial.missed)
    return replace(trial, verdict=verdict, missed=missed, runs=runs)
