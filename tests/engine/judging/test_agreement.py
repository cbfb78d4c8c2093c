"""All commands agree on a capacity that arithmetic knows, and long runs confirm what they say."""

from __future__ import annotations

import random

import polars as pl
import pytest

import sim
from sim.answers.work import Work
from sim.experiments.scorecard.catalogue import limits_of
from sim.experiments.scorecard.of_runs import run_figures
from sim.experiments.scorecard.verdicts import judge_all
from sim.record.metrics.histogram import quantile_ns
from sim.scenario.sections.checks import DurationCheck
from sim.search.capacity.search import CapacityRequest
from sim.search.curve.samples import simulate
from sim.search.plan.runs import PlanBench
from sim.study.survival.losses import places
from sim.study.survival.trials import Trials
from tests.engine.judging.networks import (
    QUIET,
    REGIONS,
    four_regions,
    long_loss,
    poisson,
    served_share,
)
from tests.engine.worlds import simple_with
from tests.support.shortcuts import measure_capacity

pytestmark = pytest.mark.slow
PLANNED = {"keep_validators": True, "replicates": 1}
ALL_REGIONS = [*REGIONS, "aws:us-east-1", "aws:us-east-2", "aws:eu-south-1", "aws:eu-west-2"]


def at_share(share):
    """Return gateways of 500 transactions per second, two of which serve all 1,000 agents.

    The validators of the heaviest region are no gateways, so their loss leaves the same capacity.
    """
    placement = {REGIONS[0]: 3, REGIONS[1]: 2, REGIONS[2]: 2, REGIONS[3]: 2, "aws:eu-south-1": 2}
    return four_regions(
        {
            "duration": "80 s",
            "validators": {"count": 11, "placement": placement},
            "consensus.min_block_interval": "400 ms",
            "agents.count": 1_000,
            "agents.placement": [REGIONS[1]],
            "agents.workload": {"transactions": poisson(share)},
            "agents.ingress": {"servers": 1, "service": "2 ms", "queue": 1_000_000},
            "agents.retries": {"timeout": "60 s", "limit": 0},
        }
    )


@pytest.mark.parametrize("percent", [95, 98, 102])
def test_all_commands_agree_near_a_known_capacity(percent, tmp_path):
    scenario = at_share(percent / 100)
    run = sim.run(scenario, tmp_path, progress=False)
    request = CapacityRequest(of="load", replicates=1, duration_ns=scenario.duration_ns, reach=1)
    target = judge_all(run_figures(sim.open_run(run.path)), limits_of({"agents": 1_000}))[0]
    losses = sim.resilience(
        scenario.set(duration="1 s"), by="region", largest=1, out=tmp_path, **QUIET
    )
    carried = {
        "run": run.verdict == "met",
        "capacity": measure_capacity(scenario, request, tmp_path, workers=0).trials[0].held,
        "curve": simulate(scenario, 0).judgement == "carried",
        "targets": target.verdict == "met",
        "resilience": losses.frame()["load"][1] == "carried",
        "recovery": first_loss(scenario).load == "carried",
    }
    assert carried == dict.fromkeys(carried, percent < 100)
    with Work(0, False) as work:
        work.begin("plan", tmp_path / "plan")
        (test,) = PlanBench(work, "region").test(scenario, "full run", "")
    assert (not test.evidence.missed) == (percent < 97), "A plan keeps a margin of 3 %."


def first_loss(scenario):
    """Return what `recovery` finds for the first region."""
    place = next(each for each in places(scenario) if each.scope == "region")
    return Trials(scenario).survives(place)


@pytest.mark.parametrize("seed", [1, 6])
def test_what_is_called_carried_on_a_daily_cycle_is_carried_at_its_peak(seed, tmp_path):
    """After a loss, one region's two gateways get half of the load, and serve 200 per second."""
    rng = random.Random(seed)
    busy = (0.5, 0.7, 1.2, 1.6)[seed % 4]
    amplitude = rng.choice([50, 80])
    rate = busy * 400 / 800 / (1 + amplitude / 100)
    daily = {"kind": "diurnal", "rate": f"{rate:.4f} /s", "amplitude": f"{amplitude} %"}
    daily |= {"peak": "12 h"} | ({"clock": "local"} if seed >= 4 else {})
    scenario = four_regions(
        {
            "seed": seed,
            "agents.workload.messages.arrivals": daily,
            "agents.ingress": {"servers": 1, "service": "10 ms"},
            "agents.retries": {"limit": 1},
        }
    )
    is_carried = first_loss(scenario).load == "carried"
    assert is_carried == (served_share(long_loss(scenario, REGIONS[0])) > 0.99)
    assert not is_carried or busy < 1
    if seed % 4 == 3:
        plan = sim.plan(scenario, headroom="0", out=tmp_path, **PLANNED, **QUIET)
        assert served_share(long_loss(plan.best_scenario(), rng.choice(REGIONS))) > 0.99


def ordinary_network(seed):
    """Draw a network whose chain survives any region, with bounds that a healthy run keeps."""
    rng = random.Random(seed)
    regions = rng.sample(ALL_REGIONS, rng.choice([4, 4, 5]))
    timer_ms = rng.choice([500, 1_000, 2_000])
    consensus = {"timer_base": f"{timer_ms} ms", "min_block_interval": f"{timer_ms // 2} ms"}
    workload = {"messages": poisson(rng.choice([0.05, 0.2]))}
    expect = [{"safety": "held"}]
    if rng.random() < 0.7:
        workload["transactions"] = poisson(rng.choice([0.02, 0.1]))
        expect.append({"metric": "commit_latency_p99", "at_most": f"{2_000 + 2 * timer_ms} ms"})
    optional = [
        {"metric": "delivery_latency_p99", "at_most": rng.choice(["1 s", "3 s"])},
        {"metric": "served_in_time", "at_least": rng.choice(["99 %", "99.9 %"])},
        {"metric": "agent_availability", "at_least": "99.9 %"},
        {"liveness": {"commit_within": "8 s"}},
    ]
    percents = [rng.choice([10, 15, 20]) for _ in regions[1:]]
    percents.insert(0, 100 - sum(percents))
    return simple_with(
        {
            "seed": seed,
            "duration": "10 s",
            "validators": {"count": len(regions) * rng.choice([1, 2, 2]), "placement": regions},
            "quorum": {"adaptive": False},
            "consensus": consensus,
            "agents": {
                "count": rng.choice([400, 800, 1_200]),
                "placement": {at: f"{n} %" for at, n in zip(regions, percents, strict=True)},
                "workload": workload,
            },
            "expect": expect + rng.sample(optional, rng.randint(1, 3)),
        }
    )


@pytest.mark.parametrize("seed", range(1))
def test_a_plan_is_found_for_an_ordinary_network_and_a_long_run_confirms_it(seed, tmp_path):
    scenario = ordinary_network(seed)
    plan = sim.plan(scenario, out=tmp_path, **PLANNED, **QUIET)
    assert plan.best is not None, plan.answer()
    late = long_loss(
        plan.best_scenario(), random.Random(seed).choice(scenario.validators.regions())
    )
    assert served_share(late) > 0.98
    kinds = {"commit_latency_p99": "transaction", "delivery_latency_p99": "message"}
    for check in scenario.expect:
        if isinstance(check, DurationCheck):
            rows = late("latency").filter(kind=kinds[check.metric])
            rows = rows.group_by("bucket").agg(pl.sum("count"))
            counts = dict(rows.select("bucket", "count").iter_rows())
            assert quantile_ns(counts, 990_000) <= check.at_most_ns
