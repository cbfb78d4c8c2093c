"""Make a plan: check the request, search for each demand, and store the answer."""

from __future__ import annotations

import hashlib
from dataclasses import asdict
from pathlib import Path

from sim.analysis.cost.prices import Prices
from sim.engine.untested import foreseen
from sim.record.folder.naming import folder_name
from sim.record.folder.own_files import keep
from sim.record.folder.store import write_json, write_text
from sim.record.machine import source_digest
from sim.scenario.loading.inputs import input_files
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import memory_shortage
from sim.search.errors import Unworkable
from sim.search.plan.records import PlanRequest
from sim.search.plan.result import REQUEST, Plan, write_plan
from sim.search.plan.runs import Bench, PlanCallbacks
from sim.search.plan.search import plan_demand, scenarios_for
from sim.search.plan.sizing import offers
from sim.study.runner import WorkerPool
from sim.world.memory import machine_memory_bytes


def make_plan(
    scenario: Scenario,
    request: PlanRequest,
    prices: Prices,
    out: Path,
    workers: WorkerPool,
    callbacks: PlanCallbacks,
) -> Plan:
    """Search for the best deployment for each demand, and store the plan below `out`.

    Raises Unworkable, before anything is written, if the scenario cannot be planned for.
    """
    for name in request.demands:
        design = scenarios_for(scenario, request, name)[1]
        shortage = memory_shortage(design, machine_memory_bytes())
        if shortage is not None and workers.scheduler is None:
            raise Unworkable(shortage)
        if untested := foreseen(design):
            raise Unworkable(f"no run would test what is expected: {'; '.join(untested)}")
    if lacking := [name for name, types in offers(scenario, prices).items() if not types]:
        raise Unworkable(
            f"no machine type with at least two cores, enough memory and a known bandwidth has a "
            f"price in every region of `{'` and `'.join(lacking)}`: add types with "
            "`validators.machine_types`, and their prices with a price table"
        )
    path = _folder(scenario, request, prices, out)
    callbacks.started(path)
    bench, demands = Bench(path, request.survive, workers, callbacks), {}
    for name, agents in request.demands.items():
        callbacks.tried(f"{name} demand: {agents:,} agents")
        demands[name] = plan_demand(scenario, request, name, prices, bench)
    plan = Plan(path, scenario, request, demands)
    write_plan(plan)
    return plan


def _folder(scenario: Scenario, request: PlanRequest, prices: Prices, out: Path) -> Path:
    """Create the folder of this plan if it is new, and return it."""
    files = input_files(scenario)
    contents = {name: content for name, (_, content) in files.items()}
    asked = repr((scenario.digest, source_digest(), request, prices.tables[:-1], contents))
    digest = hashlib.sha256(asked.encode(errors="replace")).hexdigest()
    path = out / folder_name(scenario.name) / f"plan-{digest[:8]}"
    (path / "runs").mkdir(parents=True, exist_ok=True)
    write_json(path / REQUEST, asdict(request))
    keep(path, files)
    write_text(path / "scenario.yaml", scenario.to_yaml())
    return path
