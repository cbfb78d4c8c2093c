"""Decide where a short run may stand in for one of full length. It never passes a deployment.

A short run can show that a deployment is overloaded, which a long one shows at great cost. It has
the plan's steady load with its lasting spikes, and no faults, attacks or operations, so nothing
that ends can be to blame. It decides only if its verdict is `missed`, and if every full resource
is *steady*: a rehearsal of full length has shown that its work does not fall after the first
seconds, as it does while caches fill. In every other case the run of full length follows.

A short pilot can measure the work that machines must do, if nothing changes that work later.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from dataclasses import replace

from sim.answers.errors import Unworkable
from sim.engine.judging.machine_use import WARM_UP_SHARE, MachineAccount
from sim.engine.judging.utilisation import resource_name
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import Run
from sim.scenario.demand import closed_loop_kinds
from sim.scenario.model import Scenario
from sim.scenario.sections.checks import UTILISATIONS, Safety, ShareCheck
from sim.scenario.spikes import spikes_of
from sim.search.capacity.resources import has_passing_attack, trial_scenario
from sim.search.plan.records import FULL, MARGIN, TestedLoad
from sim.search.plan.variants import agents_of

SHORT_S = 10
"""The length of a short run."""
_PILOT_NS = 20 * SECOND_NS
"""The length of a short pilot, whose second half is measured."""


def short_pilot(scenario: Scenario) -> Scenario:
    """Return the first seconds of a pilot, or all of it if its work may change afterwards."""
    starts_ns = [attack.start_ns for attack in scenario.adversaries]
    starts_ns += [each.at_ns for each in scenario.operations if each.kind == "register"]
    has_faults = len(scenario.faults) > len(spikes_of(scenario))
    if has_faults or has_passing_attack(scenario) or closed_loop_kinds(scenario):
        return scenario
    if scenario.duration_ns < 2 * _PILOT_NS or max(starts_ns, default=0) > _PILOT_NS // 2:
        return scenario
    agents = agents_of(scenario).count
    try:
        return trial_scenario(scenario, "agents", agents, duration_ns=_PILOT_NS, replicates=1)
    except Unworkable:
        return scenario


def may_shorten(scenario: Scenario) -> bool:
    """Return whether a short run saves time. The queues of a closed loop grow only for a while."""
    return scenario.duration_ns >= 2 * SHORT_S * SECOND_NS and not closed_loop_kinds(scenario)


def shorten_scenario(scenario: Scenario) -> Scenario:
    """Return the first seconds of a scenario without its events, and with its allowed loads."""
    ceilings = (
        check
        for check in scenario.expect
        if isinstance(check, ShareCheck) and check.metric in UTILISATIONS
    )
    return replace(
        scenario,
        duration_ns=SHORT_S * SECOND_NS,
        shortened_from_ns=None,
        faults=tuple(spikes_of(scenario)),
        adversaries=(),
        operations=(),
        further_runs=False,
        expect=(Safety(safety="held"), *ceilings),
    )


def steady_resources(account: MachineAccount, settled: int) -> frozenset[str]:
    """Return the resources that work no less from the second `settled` on than in a short run."""
    if not may_shorten(account.scenario):
        return frozenset()
    early = _work(account, int(SHORT_S * WARM_UP_SHARE), SHORT_S)
    late = _work(account, settled, None)
    return frozenset(name for name in late if early[name] <= late[name] * (1 + MARGIN))


def _work(account: MachineAccount, first: int, end: int | None) -> Counter[str]:
    """Return the utilisations of each kind of resource in a period, summed over the validators."""
    found = Counter[str]()
    for use in account.uses(first, end):
        found[resource_name(use.station, use.lane)] += use.used_ppm
    return found


def is_clear(run: Run, evidence: TestedLoad, steady: Collection[str]) -> bool:
    """Return whether a short run shows an overload that would last."""
    full = [limit.resource for limit in evidence.limits if limit.used > FULL and limit.station]
    if not full or not all(resource in steady for resource in full):
        return False
    return run.verdict == "missed"
