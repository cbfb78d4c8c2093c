"""Search for the cheapest deployment that carries one demand, with as few full runs as possible.

Arithmetic proposes the cheapest candidate, and a rehearsal tests it: a thinned run on the real
machines. The cheapest one that holds then loses every place in turn. Only after that do full runs,
with other seeds, confirm it, and one more checks that the next cheaper candidate fails. A candidate
that fails rules out those that have no more than it has.

The order of the tests is fixed. The methods whose names end in `studies` only tell spare workers
which runs will probably follow, and a wrong guess costs nothing but their time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain
from math import inf
from typing import TypeAlias

from sim.analysis.cost.bill import bill, price_usage
from sim.analysis.cost.prices import Prices
from sim.analysis.cost.usage import Usage, usage_of
from sim.analysis.formatting import time_text
from sim.answers.edits import write_editable
from sim.scenario import spikes
from sim.scenario.demand import peak_factor, peak_texts
from sim.scenario.model import Scenario
from sim.scenario.sizing import shortfalls
from sim.search.capacity.resources import at_peaks, with_load_of
from sim.search.plan import costs, tolerance
from sim.search.plan.binding import BindingTrial
from sim.search.plan.candidates import Catalogue, Shape
from sim.search.plan.nearest import nearest_of, remedy_of
from sim.search.plan.outlook import priced_months
from sim.search.plan.ranges import bill_ranges
from sim.search.plan.records import (
    FULL,
    DemandPlan,
    Deployment,
    Month,
    Option,
    PlanRequest,
    TestedLoad,
    money,
    next_cheaper,
    provisional_name,
    rough,
)
from sim.search.plan.request import with_headroom
from sim.search.plan.runs import PlanBench
from sim.search.plan.sizing import Candidate, as_stated
from sim.search.plan.storage import with_storage
from sim.search.plan.variants import (
    agents_of,
    at_demand,
    at_mean_load,
    changes,
    deployed,
    prepare_scenario,
    skipping_lost_leaders,
    with_disk_size_of,
    with_disk_speed_of,
    within_government,
)

MOST_REHEARSALS = 60
MOST_CONFIRMATIONS = 4
"""The search gives up after this many candidates have failed in full runs."""
_OTHERS = 2
_Cheapest: TypeAlias = Callable[[Callable[[Candidate], bool], Sequence[int]], Candidate | None]


def scenarios_for(
    scenario: Scenario, request: PlanRequest, name: str, *, with_rules: bool = True
) -> tuple[Scenario, Scenario]:
    """Return the scenario at a demand, and at its peak plus the headroom, with equal settings.

    The write-up of a finished plan applies no rules, since they may have changed since it was made.
    """
    agents = request.demands[name]
    scenario = with_storage(scenario, request.storage)
    scenario = within_government(scenario) if request.keep_government else scenario
    fuller = at_demand(scenario, with_headroom(request, agents), with_rules=with_rules)
    busiest = at_peaks(with_load_of(fuller, spikes.at_peak(fuller)))[0]
    # The peak does not last, so the verdict of its runs must not ask the disks to retain it.
    busiest = with_disk_size_of(busiest, fuller, retention_ns=None)
    design = prepare_scenario(busiest, request.survive)
    usual = prepare_scenario(at_demand(scenario, agents, with_rules=with_rules), request.survive)
    return with_disk_speed_of(replace(usual, consensus=design.consensus), design), design


def plan_demand(
    scenario: Scenario, request: PlanRequest, name: str, prices: Prices, bench: PlanBench
) -> DemandPlan:
    """Return the cheapest deployment for one of the request's demands, and the next best ones."""
    usual, design = scenarios_for(scenario, request, name)

    def design_for(agents: int) -> Scenario:
        larger = replace(request, demands={name: agents}, headroom_ppm=0)
        return scenarios_for(scenario, larger, name)[1]

    search = _PlanSearch(name, usual, design, request, prices, bench, design_for)
    cheapest = search.best()
    best = cheapest or search.as_stated()
    if best is not None:
        best = search.with_limits_tested(best)
    # Only the best deployment is tested with a disturbance.
    others = search.others(cheapest) if cheapest and not request.recover_from else ()
    months: tuple[Month, ...] = ()
    if best is not None and search.usage is not None:
        chosen = best.deployment

        def deploy(variant: Scenario) -> Scenario:
            return deployed(scenarios_for(variant, request, name)[0], chosen)

        def with_agents(agents: int) -> Scenario:
            asked = replace(request, demands={name: agents})
            return deployed(scenarios_for(scenario, asked, name)[0], chosen)

        months = tuple(priced_months(request, name, with_agents, search.usage, prices))
        ranges = bill_ranges(scenario, request, deploy, search.usage, prices)
        best = replace(best, cost=replace(best.cost, ranges=ranges))
    failed = [option for option in search.options.values() if option.reason]
    nearest, obstacle = (None, "") if best else nearest_of(search.catalogue, failed)
    places = {each.lost for each in best.evidence if each.lost} if best else set()
    return DemandPlan(
        name=name,
        agents=request.demands[name],
        best=best,
        others=others,
        failed=tuple(sorted(failed, key=lambda option: -option.cost.usd)),
        rejected=tuple(sorted(search.catalogue.rejected, key=lambda each: each.validators)),
        changes=tuple(changes(scenario, deployed(usual, best.deployment))) if best else (),
        places_tested=len(places),
        peaks=tuple(peak_texts(scenario)),
        holds_spikes=bool(spikes.spiked_kinds(scenario)),
        is_exhaustive=best is not None or not search.is_spent,
        nearest=nearest,
        obstacle=obstacle,
        remedy=remedy_of(search.catalogue, nearest, obstacle),
        months=months,
    )


def short_name(machine: str) -> str:
    """Return a machine type without its provider, and without the prefix of all Azure types."""
    return machine.rpartition(":")[2].removeprefix("Standard_")


def label(deployment: Deployment) -> str:
    """Describe a deployment in one line."""
    machines = " and ".join(short_name(name) for _, name in deployment.machines)
    pace_ns = deployment.block_interval_ns
    more = f", {time_text(pace_ns)} blocks" if pace_ns else ""
    more += ", leader reputation" if deployment.leader_reputation else ""
    return f"{Shape.of(deployment)} on {machines}{more}"


@dataclass(slots=True)
class _PlanSearch:
    """The state of the search for one demand. `options` holds every deployment that was run."""

    name: str
    usual: Scenario
    design: Scenario
    request: PlanRequest
    prices: Prices
    bench: PlanBench
    design_for: Callable[[int], Scenario]
    """Returns the design for another number of agents."""
    options: dict[Deployment, Option] = field(default_factory=dict)
    catalogue: Catalogue = field(init=False)
    usage: Usage | None = None
    """The usage at the demand of the deployment that was confirmed."""
    _failures: list[Candidate] = field(default_factory=list)
    _confirmations: int = 0
    _steady: frozenset[str] = frozenset()
    """The steady resources of the last rehearsal that held; see `sim.search.plan.short_runs`."""

    def __post_init__(self) -> None:
        self._start((), None)

    def _start(self, suspects: Sequence[str], skipping_from: int | None) -> None:
        """Rebuild the catalogue of candidates, sized also for outages of the places `suspects`."""
        asked = self.design, self.usual, self.request.validators, suspects, self.prices, self.bench
        self.catalogue = Catalogue(*asked, skipping_from, self.request.edge_gateways)
        self.catalogue.on_estimate = self._report

    @property
    def is_spent(self) -> bool:
        """Whether the search has used up its runs."""
        return len(self.options) >= MOST_REHEARSALS or self._confirmations >= MOST_CONFIRMATIONS

    def best(self) -> Option | None:
        """Return the cheapest deployment that passes all tests, or None if there is none."""
        while not self.is_spent and (found := self.catalogue.cheapest(self._is_open)) is not None:
            self._report(found)
            self.bench.expect(self._rehearsal_studies(found))
            if not self._rehearse(found):
                continue
            self._report(found, "passed a rehearsal")
            # Arithmetic may be too careful, so try the next cheaper machine until one fails.
            while (smaller := self._smaller(found)) is not None:
                if not self._rehearse(smaller, is_doubtful=True):
                    break
                found = smaller
                self.bench.expect(self._rehearsal_studies(found))
                self._report(found, "passed a rehearsal")
            if self._lose_each_place(found) and self._confirm(found):
                self._report(found, "passed full runs")
                return self.options[found.deployment]
        return None

    def _report(self, found: Candidate, standing: str = "calculated, not yet confirmed") -> None:
        """Say that a candidate is the best so far, and store its scenario."""
        agents = agents_of(self.usual).count
        tested = self.options.get(found.deployment)
        usd = money(tested.cost) if tested else rough(found.usd)
        file = self.bench.work.path / provisional_name(self.name)
        write_editable(file, deployed(self.usual, found.deployment).to_yaml())
        what = f"{label(found.deployment)}, for {agents:,} agents at {usd} per month"
        self.bench.work.so_far(f"{what} ({standing}; `{file.name}`)", self.name)

    def as_stated(self) -> Option | None:
        """Return the scenario's own deployment if it passes all tests. This is the last resort."""
        own = Candidate(as_stated(self.design), inf, 0, 0, 0, "")
        if own.deployment in self.options or not self.catalogue.allows(own.deployment.validators):
            return None
        if shortfalls(deployed(self.design, own.deployment)):
            return None
        self.bench.expect(self._rehearsal_studies(own))
        holds = self._rehearse(own) and self._lose_each_place(own) and self._confirm(own)
        return self.options[own.deployment] if holds else None

    def others(self, best: Option) -> tuple[Option, ...]:
        """Return the next best deployments. They are untested, unless runners-up were asked for.

        Untested ones come from the shapes whose pilots have run, if these offer enough.
        """
        if self.request.runners_up:
            found = self._runners_up(best, self.catalogue.cheapest, self._rehearse)
            options = [self.options[each] for each in found]
        else:
            found = self._runners_up(best, self.catalogue.cheapest_known, lambda _: True)
            if len(found) < _OTHERS:
                found = self._runners_up(best, self.catalogue.cheapest, lambda _: True)
            options = [self.options.get(each) or self._untested_option(each) for each in found]
        return tuple(sorted(options, key=lambda option: option.cost.usd))

    def _runners_up(
        self, best: Option, cheapest: _Cheapest, holds: Callable[[Candidate], bool]
    ) -> list[Deployment]:
        """Return the cheapest deployments that differ in kind from the best, and that hold.

        They have more validators. If there are none, one differs in relays, or has more cores.
        """
        taken = [best.deployment]

        def has_more_cores(each: Candidate) -> bool:
            return all(each.cores > one.consensus_workers + one.agent_workers for one in taken)

        kinds: list[Callable[[Candidate], bool]] = [
            lambda each: each.deployment.validators > max(one.validators for one in taken),
            lambda each: all(each.deployment.relays != one.relays for one in taken),
            has_more_cores,
        ]

        def is_wanted(each: Candidate) -> bool:
            return kinds[0](each) and self._is_open(each)

        while kinds and len(taken) <= _OTHERS and len(self.options) < MOST_REHEARSALS:
            most = max(each.validators for each in taken)
            skip = [size for size in self.request.validators if len(kinds) == 3 and size <= most]
            if (found := cheapest(is_wanted, skip)) is None:
                del kinds[0]
            elif holds(found):
                taken.append(found.deployment)
        return taken[1:]

    def _untested_option(self, deployment: Deployment) -> Option:
        """Return a deployment with the cost of its machines and of the traffic of its shape."""
        usage = self.catalogue.usages[Shape.of(deployment), deployment.block_interval_ns]
        if self.usage is not None:
            # All deployments store the same transactions. A pilot's own sample of them would
            # change the price of the backups by chance, and with it the ranking.
            payload = self.usage.growth.payload_bytes_per_s
            usage = replace(usage, growth=replace(usage.growth, payload_bytes_per_s=payload))
        predicted = price_usage(deployed(self.usual, deployment), usage, self.prices)
        return costs.option_of(deployment, predicted, (TestedLoad(stage="arithmetic"),))

    def with_limits_tested(self, best: Option) -> Option:
        """Check the next cheaper deployment, and return the best one with what binds first."""
        self.bench.expect(self._last_studies(best))
        self._check_next_cheaper(best)
        return replace(best, binding_test=self._binding_trial(best).run(self._steady))

    def _binding_trial(self, option: Option) -> BindingTrial:
        return BindingTrial(option, agents_of(self.design).count, self.design_for, self.bench)

    def _to_repeat(self, best: Option) -> tuple[Option, TestedLoad] | None:
        """Return the next cheaper deployment and its failed test, if a full run can repeat that."""
        option = next_cheaper(best, self.options.values())
        if option is None or option.failure is None or option.failure.stage == "full run":
            return None
        # A failure without runs is a chain that halts later than a full run would end.
        return (option, option.failure) if option.failure.runs else None

    def _check_next_cheaper(self, best: Option) -> None:
        """Repeat the rehearsal that the next cheaper deployment failed as one full run."""
        if (repeated := self._to_repeat(best)) is None:
            return
        option, failure = repeated
        scenario = self._with_fresh_seeds(option.deployment, 1)
        title = label(option.deployment)
        test = None
        if failure.stopped_after_s:
            test = self.bench.test_briefly(scenario, "full run", title, self._steady)
        if test is None:
            (test,) = self.bench.test(scenario, "full run", title, _places_lost_in(failure))
        evidence = (*option.evidence, test.evidence)
        self.options[option.deployment] = replace(option, evidence=evidence)

    def _rehearsal_studies(self, found: Candidate) -> Iterator[Scenario]:
        """Yield the studies that follow if a candidate is the best, as far as they are known."""
        scenario = deployed(self.design, found.deployment)
        known = self.catalogue.losses(scenario)
        yield from self.bench.studies(scenario, "rehearsal")
        if known:
            yield from self.bench.studies(scenario, "rehearsal", known)
        if (smaller := self._smaller(found)) is not None:
            tight = deployed(self.design, smaller.deployment)
            yield from self.bench.overloaded_studies(tight, "rehearsal")
        if rest := self._other_places(scenario):
            yield from self.bench.studies(scenario, "rehearsal", rest)
        yield from self._full_studies(found.deployment, [])

    def _full_studies(self, deployment: Deployment, worst: Sequence[str]) -> Iterator[Scenario]:
        """Yield the studies that confirm a deployment, with its `worst` loss if that is known."""
        scenario = self._with_fresh_seeds(deployment, self.request.replicates)
        if worst:
            yield from self.bench.studies(scenario, "full run", worst)
        yield from self.bench.studies(scenario, "full run")
        yield self._for_the_bill(deployment)

    def _last_studies(self, best: Option) -> Iterator[Scenario]:
        """Yield the studies of `with_limits_tested`."""
        if (repeated := self._to_repeat(best)) is not None:
            option, failure = repeated
            scenario = self._with_fresh_seeds(option.deployment, 1)
            studies = (
                self.bench.overloaded_studies if failure.stopped_after_s else self.bench.studies
            )
            yield from studies(scenario, "full run", _places_lost_in(failure))
        yield from self._binding_trial(best).studies()

    def _with_fresh_seeds(self, deployment: Deployment, replicates: int) -> Scenario:
        """Return the scenario of a deployment with seeds that no pilot or rehearsal has used."""
        scenario = deployed(self.design, deployment)
        return replace(scenario, seed=(scenario.seed + 1) % 2**63, replicates=replicates)

    def _for_the_bill(self, deployment: Deployment) -> Scenario:
        name = f"bill-{agents_of(self.usual).count}"
        return replace(at_mean_load(deployed(self.usual, deployment)), name=name)

    def _other_places(self, scenario: Scenario) -> list[str]:
        """Return the places whose loss only a candidate that is about to be confirmed suffers."""
        known = self.catalogue.losses(scenario)
        return [p for p in tolerance.places(scenario, self.request.survive) if p not in known]

    def _is_open(self, candidate: Candidate) -> bool:
        """Return True unless arithmetic or a failed candidate rules this one out."""
        if candidate.shortage:
            return False
        own = candidate.deployment
        like = [each for each in self._failures if Shape.of(each.deployment) == Shape.of(own)]
        unexplained = 0
        for failed in like:
            tests = self.options[failed.deployment].evidence
            full = {kind for test in tests for kind in test.full}
            fewer_cores = candidate.cores <= failed.cores
            is_narrower = candidate.bits_per_s <= failed.bits_per_s
            pace_ns = failed.deployment.block_interval_ns
            if failed.shortage and own != failed.deployment:
                continue
            # Another machine would only draw other lost leaders, and might pass by luck. Faster
            # blocks do help, because the view timer shrinks with them.
            is_unlucky = any(t.blames_leaders for t in tests) and own.block_interval_ns >= pace_ns
            if own == failed.deployment or is_unlucky:
                return False
            was = failed.deployment
            if "fixed" in full and (own.servers, own.edges) == (was.servers, was.edges):
                return False
            if _is_as_crowded(candidate, failed, tests):
                return False
            if ("cores" in full and fewer_cores) or (full == {"bandwidth"} and is_narrower):
                return False
            if not full and own.block_interval_ns >= pace_ns:
                # Two different machines that fail with room to spare point to the slow blocks.
                unexplained += pace_ns > self.design.consensus.min_block_interval_ns
                if (fewer_cores and is_narrower) or unexplained == 2:
                    return False
        return True

    def _smaller(self, found: Candidate) -> Candidate | None:
        """Return the costliest candidate that differs by one cheaper machine type, if untested."""
        own = found.deployment
        like = (
            each
            for each in self.catalogue.candidates
            if Shape.of(each.deployment) == Shape.of(own) and each.usd < found.usd
            if each.deployment.block_interval_ns == own.block_interval_ns
            if len(set(each.deployment.machines) - set(own.machines)) == 1
        )
        dearest = max(like, key=lambda each: each.usd, default=None)
        return None if dearest is None or dearest.deployment in self.options else dearest

    def _rehearse(self, found: Candidate, *, is_doubtful: bool = False) -> bool:
        """Return whether a candidate passes thinned runs, as it is and with likely outages.

        One that `is_doubtful` gets a short run first.
        """
        deployment = found.deployment
        scenario = deployed(self.design, deployment)
        first = None
        if is_doubtful:
            first = self.bench.test_briefly(scenario, "rehearsal", label(deployment), self._steady)
        if first is None:
            (first,) = self.bench.test(scenario, "rehearsal", label(deployment))
        tests = [first]
        if not first.evidence.missed:
            self._steady = first.steady
        if not first.evidence.missed and (places := self.catalogue.losses(scenario)):
            tests += self.bench.test(scenario, "rehearsal", label(deployment), places)
        # A run that fails carries less traffic, and would look cheaper than the deployment is.
        kind = Shape.of(deployment), deployment.block_interval_ns
        usage = self.catalogue.usages.get(kind)
        if usage is None or not first.evidence.missed:
            usage = costs.at_demand(usage_of(first.run), self.design, self.usual, first.scale)
        if not first.evidence.missed:
            # A pilot makes more blocks than real machines do, so it overstates their cost.
            self.catalogue.usages[kind] = usage
        predicted = price_usage(deployed(self.usual, deployment), usage, self.prices)
        self.options[deployment] = costs.option_of(deployment, predicted, ())
        return self._record(found, [each.evidence for each in tests])

    def _lose_each_place(self, found: Candidate) -> bool:
        """Return whether a candidate survives all other outages; resize for an overloading one."""
        scenario = deployed(self.design, found.deployment)
        # The runs below end before the quorum has settled, and cut no place off.
        if halt := tolerance.worst_halt(scenario, self.request.survive):
            failure = TestedLoad(
                stage="rehearsal", lost=halt.place, missed=(halt.reason,), setting=halt.setting
            )
            return self._record(found, [failure])
        rest = self._other_places(scenario)
        tests = (
            self.bench.test(scenario, "rehearsal", label(found.deployment), rest) if rest else []
        )
        holds = self._record(found, [each.evidence for each in tests])
        if failed := [each.evidence for each in tests if each.evidence.full]:
            suspects = (*self.catalogue.suspects, max(failed, key=_stress).lost)
            self._start(suspects, self.catalogue.skipping_from)
        return holds

    def _confirm(self, found: Candidate) -> bool:
        """Return whether a candidate passes full runs with fresh seeds; if so, record its cost."""
        deployment = found.deployment
        title = label(found.deployment)
        scenario = self._with_fresh_seeds(deployment, self.request.replicates)
        rehearsed = self.options[deployment]
        losses = [each for each in rehearsed.evidence if each.lost]
        worst = [max(losses, key=_stress).lost] if losses else []
        self.bench.expect(
            chain(self._full_studies(deployment, worst), self._last_studies(rehearsed))
        )
        self._confirmations += 1
        for places in [worst, []] if worst else [[]]:
            (test,) = self.bench.test(scenario, "full run", title, places)
            if not self._record(found, [test.evidence]):
                return False
        usual = self._for_the_bill(deployment)
        billed = bill(self.bench.run(usual, "cost run, without headroom"), self.prices)
        # That run has neither the peak nor the headroom, which the tunnels must carry.
        usage = replace(billed.usage, peak_factor=peak_factor(self.design, self.usual))
        billed = replace(price_usage(usual, usage, self.prices), warnings=billed.warnings)
        # The notes of the bill name the spikes as the scenario states them.
        billed = replace(billed, scenario=replace(usual, faults=self.usual.faults))
        option = costs.option_of(deployment, billed, self.options[deployment].evidence)
        self.options[deployment] = option
        self.usage = usage
        return True

    def _record(self, found: Candidate, evidence: Sequence[TestedLoad]) -> bool:
        """Add evidence to a candidate's option, and return True if it still holds."""
        if self._may_pause_less(found):
            evidence = [_failed_by_pause(each) for each in evidence]
        option = self.options[found.deployment]
        option = replace(option, evidence=(*option.evidence, *evidence))
        self.options[found.deployment] = option
        is_asked = any(each.missed and each.asks_for_reputation for each in evidence)
        is_mended = is_asked and self.catalogue.skip_leaders(Shape.of(found.deployment))
        if option.reason and not is_mended:
            self._failures.append(found)
        return not option.reason

    def _may_pause_less(self, found: Candidate) -> bool:
        """Return whether faster blocks or leader reputation could shorten the pause of a loss.

        The damage of a loss rules out such choices of the plan's own, but never a machine.
        """
        own = found.deployment
        is_slowed = own.block_interval_ns > self.design.consensus.min_block_interval_ns
        may_skip = skipping_lost_leaders(self.design) is not self.design
        is_candidate = found in self.catalogue.candidates
        return is_slowed or (is_candidate and may_skip and not own.leader_reputation)


def _failed_by_pause(test: TestedLoad) -> TestedLoad:
    return replace(test, missed=test.damage) if test.pauses_too_long and not test.missed else test


def _places_lost_in(test: TestedLoad) -> list[str]:
    return [test.lost] if test.lost else []


def _is_as_crowded(candidate: Candidate, failed: Candidate, tests: Sequence[TestedLoad]) -> bool:
    """Return True if a candidate holds no more connections where a failed one held too few."""
    limits = (limit for test in tests for limit in test.limits)
    regions = [each.region for each in limits if each.kind == "connections" and each.used > FULL]
    return any(candidate.connections[at] <= failed.connections.get(at, 0) for at in regions)


def _stress(evidence: TestedLoad) -> tuple[float, float]:
    """Rank a loss by its highest utilisation in whole per cent, and then by the sum of all."""
    used = [limit.used for limit in evidence.limits]
    return round(max(used, default=0), 2), sum(used)
