"""Find the resource of a deployment that binds first, and confirm it by relieving it.

The utilisations of the tests name a suspect, and the number of agents that would fill it. A
rehearsal with somewhat more agents must fail, and must hold once that resource is doubled. The
rate limit, the servers of a gateway and the shares of a link are no suspects, because the plan sets
them itself.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from math import ceil

from sim.answers.errors import Unworkable
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import memory_shortage
from sim.search.capacity.bottleneck import UpgradeTest, confirming_test, relieve_in_turn
from sim.search.capacity.resources import Upgrade, upgrade_of
from sim.search.plan.records import FULL, BindingTest, Limit, Option, TestedLoad
from sim.search.plan.runs import PlanBench
from sim.search.plan.variants import deployed, round_up, thin_scenario
from sim.world.memory import machine_memory_bytes

WORTH_EXTRAPOLATING = 0.15
"""Below this utilisation, fixed costs hide how a resource grows with the number of agents."""
_BEYOND = 1.1
"""The test has so many agents that the suspect would be this busy."""
_NEARLY_FULL = 0.9
"""A resource behind a full one gets only what that lets through, and may bind together with it."""
_ROOMY = 0.8
"""The limits that a plan sets itself are raised until the test would use less than this of them."""


def limits_of(option: Option) -> list[tuple[Limit, str]]:
    """Return each resource at its busiest in any test, with the place that this test lost."""
    pairs = ((limit, test.lost) for test in option.evidence for limit in test.limits)
    found: dict[str, tuple[Limit, str]] = {}
    for limit, lost in sorted(pairs, key=lambda pair: -pair[0].used):
        found.setdefault(limit.resource, (limit, lost))
    return list(found.values())


def confirmed_upgrade(option: Option) -> UpgradeTest | None:
    """Return the doubling that has confirmed what binds first, if one has."""
    return confirming_test(option.binding_test.reliefs) if option.binding_test else None


def binding(option: Option) -> tuple[Limit, str]:
    """Return (limit, lost place) of the confirmed bottleneck, or of the busiest paid resource.

    Resources whose load grows with the agents are preferred.
    """
    found = [pair for pair in limits_of(option) if pair[0].is_bought]
    if (test := confirmed_upgrade(option)) is not None:
        found = [pair for pair in found if pair[0].resource == test.resource] or found
    return next((pair for pair in found if pair[0].lane != "consensus"), found[0])


@dataclass(frozen=True, slots=True)
class BindingTrial:
    """Tests what binds first in a deployment that has held with so many `agents`.

    `design_for` returns the scenario at its busiest time with another number of agents.
    """

    option: Option
    agents: int
    design_for: Callable[[int], Scenario]
    bench: PlanBench

    def run(self, steady: Collection[str]) -> BindingTest:
        """Confirm the bottleneck by overloading it; a short run may do for `steady` resources."""
        if why := self._why_not_extrapolate():
            return BindingTest(why=why)
        more = self._agents_beyond_limit()
        title = f"{more:,} agents on the best deployment"
        try:
            fuller = self._fuller()
            short = self.bench.test_briefly(fuller, "rehearsal", title, steady)
            failed = short.evidence if short else self._rehearse(fuller, title)
            if not failed.missed:
                why = f"a rehearsal with {more:,} agents still passed"
                return BindingTest(agents=more, why=why, has_held=True)
            upgrades = self._test_upgrades(fuller, failed)
        except Unworkable as error:
            return BindingTest(why=f"could not test {more:,} agents: {error}")
        why = f"a rehearsal with {more:,} agents failed for another reason: {failed.reason}"
        return BindingTest(
            agents=more, reliefs=upgrades, why="" if upgrades else why, has_held=False
        )

    def studies(self) -> Iterator[Scenario]:
        """Yield the studies that `run` needs if the busiest resource does bind first."""
        if self._why_not_extrapolate():
            return
        fuller = self._fuller()
        yield from self.bench.overloaded_studies(fuller, "rehearsal", self._places_to_lose())
        limit, _ = binding(self.option)
        if doubled := upgrade_of(fuller, limit.station, limit.lane, limit.node):
            yield from self.bench.studies(doubled.scenario, "rehearsal", self._places_to_lose())

    def _why_not_extrapolate(self) -> str:
        """Return why the bottleneck's utilisation cannot be extrapolated, or "" if it can."""
        limit, _ = binding(self.option)
        if limit.used < WORTH_EXTRAPOLATING:
            return "utilisation is too low to identify the bottleneck"
        return "" if limit.station else "this limit is calculated rather than simulated"

    def _agents_beyond_limit(self) -> int:
        limit, _ = binding(self.option)
        return round_up(self.agents * _BEYOND / limit.used)

    def _places_to_lose(self) -> list[str]:
        _, lost = binding(self.option)
        return [lost] if lost else []

    def _fuller(self) -> Scenario:
        """Return the deployment with too many agents. Raises Unworkable if it cannot be run."""
        more = self._agents_beyond_limit()
        fuller = _with_own_limits_raised(self.option, self.design_for(more), more / self.agents)
        if shortage := memory_shortage(thin_scenario(fuller), machine_memory_bytes()):
            raise Unworkable(shortage)
        return fuller

    def _rehearse(self, scenario: Scenario, title: str) -> TestedLoad:
        (test,) = self.bench.test(scenario, "rehearsal", title, self._places_to_lose())
        return test.evidence

    def _test_upgrades(self, fuller: Scenario, failed: TestedLoad) -> tuple[UpgradeTest, ...]:
        """Double the full resources in turn, until that helps or a calculated limit is met.

        No doubling lowers the use of a limit that runs do not apply, such as a provider's.
        """
        tests = list[TestedLoad]()

        def attempt(full: tuple[Limit, ...], doubled: Upgrade) -> UpgradeTest:
            title = f"{self._agents_beyond_limit():,} agents, {doubled.setting} doubled"
            tests.append(self._rehearse(doubled.scenario, title))
            missed = tests[-1].missed
            effect = f"is not enough ({missed[0]})" if missed else "makes it pass"
            first, *others = (limit.resource for limit in full)
            return UpgradeTest(first, doubled.step, effect, not missed, tuple(others))

        suspects = [each for each in failed.limits if each.is_bought and each.used > _NEARLY_FULL]
        upgrades = []
        for outcome in relieve_in_turn(fuller, suspects, attempt, lambda limit: limit.used):
            upgrades.append(outcome)
            if any(each.used > FULL and not each.station for each in tests[-1].limits):
                break
        return tuple(upgrades)


def _with_own_limits_raised(option: Option, design: Scenario, growth: float) -> Scenario:
    """Deploy an option for `growth` times its load, with room in all that costs nothing."""
    own = option.deployment
    roomy = replace(
        own,
        admitted_per_s=min(10**6, ceil(own.admitted_per_s * growth)),
        servers=tuple((name, ceil(count * growth)) for name, count in own.servers),
    )
    scenario = deployed(design, roomy)
    if binding(option)[0].kind == "bandwidth":
        return scenario  # A wider lane widens the whole link, which is the suspect.
    widths: dict[str, int] = {}
    for limit, _ in limits_of(option):
        is_lane = limit.kind == "bandwidth" and not limit.is_bought and limit.lane != "consensus"
        while is_lane and limit.used * growth > _ROOMY * widths.get(limit.lane, 1):
            wider = upgrade_of(scenario, limit.station, limit.lane, limit.node)
            assert wider is not None
            scenario = wider.scenario
            widths[limit.lane] = 2 * widths.get(limit.lane, 1)
    return scenario
