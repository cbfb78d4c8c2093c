"""Size a deployment so that it recovers from a spike or an outage at its design load.

Retries multiply the load after a disturbance by a factor that only a run can tell. So the plan is
made again for more load, until a full run of its deployment recovers at the real one.
"""

from __future__ import annotations

from dataclasses import replace

from sim.analysis.cost.prices import Prices
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.search.capacity.recovery import Disturbance, recovery_trial
from sim.search.plan.obstacles import RETRIES
from sim.search.plan.records import DemandPlan, Option, PlanRequest, TestedLoad
from sim.search.plan.runs import PlanBench
from sim.search.plan.search import label, plan_demand, scenarios_for
from sim.search.plan.variants import agents_of, deployed

_FACTORS = (1, 1.5, 2, 3, 4, 6)
"""The multiples of the design load for which a plan is tried, in turn."""


def plan_to_recover(
    scenario: Scenario, request: PlanRequest, name: str, prices: Prices, bench: PlanBench
) -> DemandPlan:
    """Return the first plan for one of `_FACTORS` whose best deployment recovers."""
    disturbance = Disturbance.parse(request.recover_from)
    design = scenarios_for(scenario, request, name)[1]
    failed = list[Option]()
    for factor in _FACTORS:
        headroom_ppm = round((PPM + request.headroom_ppm) * factor) - PPM
        larger = replace(request, headroom_ppm=headroom_ppm)
        found = plan_demand(scenario, larger, name, prices, bench)
        found = replace(found, failed=(*failed, *found.failed), sized_headroom_ppm=headroom_ppm)
        if found.best is None:
            return found
        # The block size and the disks follow from the load that the deployment is sized for.
        sized = deployed(scenarios_for(scenario, larger, name)[1], found.best.deployment)
        real = agents_of(design)
        agents = replace(agents_of(sized), count=real.count, workload=real.workload)
        trial = replace(sized, agents=agents, name="full", replicates=request.replicates)
        evidence = _test_recovery(disturbance, trial, label(found.best.deployment), bench)
        if not evidence.missed:
            return found
        bench.work.so_far(f"none, because {label(found.best.deployment)} does not recover", name)
        failed.insert(0, replace(found.best, evidence=(*found.best.evidence, evidence)))
    return replace(
        found, best=None, failed=tuple(failed), changes=(), nearest=failed[0], obstacle=RETRIES
    )


def _test_recovery(
    disturbance: Disturbance, scenario: Scenario, title: str, bench: PlanBench
) -> TestedLoad:
    """Run the scenario with the disturbance, report progress, and return whether it recovered."""
    title = f"full run, {title}, {disturbance.description}"
    disturbed = disturbance.apply_to(scenario)
    run = bench.run(disturbed, title)
    missed = recovery_trial(run, disturbed, agents_of(scenario).count).missed
    reason = missed and f"it does not recover {disturbance.promise}: {missed}"
    bench.work.say(f"{title}: {f'fails: {missed}' if missed else 'recovers'}")
    return TestedLoad(
        stage="full run",
        runs=scenario.replicates,
        missed=(reason,) if reason else (),
        folder=run.path.relative_to(bench.work.path).as_posix(),
    )
