"""Put the plan for one demand into sentences and tables, for terminals, notebooks and pages."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from sim.analysis.card import TextTable
from sim.analysis.cost.disk import span_text
from sim.analysis.formatting import join, number_text, plural, time_text
from sim.scenario import demand
from sim.scenario.model import Scenario
from sim.scenario.names import place_text
from sim.scenario.notes.fault_model import tolerance_text
from sim.scenario.sizing import edge_fleet
from sim.search.capacity.bottleneck import tests_text
from sim.search.capacity.recovery import Disturbance
from sim.search.capacity.resize import with_validator_count
from sim.search.capacity.resources import peaks_text
from sim.search.plan import obstacles, tolerance
from sim.search.plan.binding import WORTH_EXTRAPOLATING, binding, confirmed_upgrade
from sim.search.plan.lost_leaders import LONGEST_WAIT_S, noticing_s
from sim.search.plan.nearest import deciding
from sim.search.plan.ranges import range_label
from sim.search.plan.records import (
    AS_EDGES,
    BindingTest,
    DemandPlan,
    Option,
    PlanRequest,
    TestedLoad,
    money,
    rough,
    rough_ends,
)
from sim.search.plan.request import with_headroom
from sim.search.plan.search import label, short_name
from sim.search.plan.sizing import provider_of
from sim.search.plan.variants import agents_of, deployed
from sim.search.plan.writeup.cautions import cautions

RANKS = ("best", "second", "third")
_LABELS = {
    "binds first": "bottleneck",
    "confirmed": "no outage",
    "busiest time": "peak load",
    "one-off damage": "transient impact",
    "range": "cost range",
    **{f"{scope} lost": f"{scope} outage" for scope in ("zone", "region", "provider")},
}
"""The labels of `facts`, which programs read, that cards and pages show in plainer words."""
_TIMES_OF_DAMAGE = {
    "disturbance_ns": "service settled after",
    "longest_commit_gap_ns": "longest stall",
    "agent_recovery_time_ns": "agents reconnected after",
}


def fleet_text(option: Option) -> str:
    """Return the machines of an option: `12 x aws:c6i.4xlarge, 9 x az:Standard_D16ls_v5`."""
    return ", ".join(f"{count} x {name}" for name, count in option.fleet.items())


def _why_not(option: Option) -> str:
    """Say what a deployment is, and in which test it failed."""
    last = option.evidence[-1]
    text = f"{label(option.deployment)}, {money(option.cost)},"
    if last.missed:
        when = f"the first {last.stopped_after_s} s of " if last.stopped_after_s else ""
        return f"{text} {last.outcome} in {when}a {last.stage}: {option.reason}"
    return f"{text} is borderline: it passed a full run but failed an earlier test: {option.reason}"


def _time_text(test: TestedLoad, text: str, name: str) -> str:
    return f"{text} {time_text(test.metrics[name], 3)}" if test.metrics.get(name) else ""


def _damage(losses: Sequence[TestedLoad]) -> str:
    """Say what the tested losses have cost at most, until the service had settled."""

    def most(name: str) -> TestedLoad:
        return max(losses, key=lambda test: test.metrics.get(name, -1))

    costliest = most("requests_lost")
    lost = costliest.metrics.get("requests_lost")
    where = f" (with {costliest.lost} down)" if lost else ""
    figures = join(
        *(_time_text(most(name), text, name) for name, text in _TIMES_OF_DAMAGE.items()),
        "" if lost is None else f"{plural(lost, 'request')} failed{where}",
        by=", ",
    )
    return figures and f"{figures}; each is the worst across the tested outages"


def _extrapolation(full_at: float, test: BindingTest | None) -> str:
    """Say at how many agents a resource would be full, unless a rehearsal has refuted that."""
    if test is not None and test.has_held and full_at <= test.agents:
        return f"; the limit is above {test.agents:,} agents, where a rehearsal passed"
    if test is not None and (test.has_held is False or test.reliefs) and full_at >= test.agents:
        return f"; the limit is below {test.agents:,} agents, where a rehearsal failed"
    return f", so it would saturate at about {full_at:,.0f} agents"


@dataclass(frozen=True, slots=True)
class Wording:
    """The words for the plan of one demand."""

    scenario: Scenario
    request: PlanRequest
    plan: DemandPlan
    asked_headroom_ppm: int = 0
    """The headroom at which a recovery was asked for. That of `request` may be larger."""

    @property
    def design_agents(self) -> int:
        """The demand plus its headroom."""
        return with_headroom(self.request, self.plan.agents)

    @property
    def _recovery(self) -> str:
        """From what the deployment must recover, and at which load."""
        asked = replace(self.request, headroom_ppm=self.asked_headroom_ppm)
        promise = Disturbance.parse(asked.recover_from).promise
        return f"{promise}, at {with_headroom(asked, self.plan.agents):,} agents"

    def answer(self) -> list[str]:
        """Return the answer: machines and cost, what they carry, and the tolerance given up."""
        plan = self.plan
        best = self.plan.best
        survive = self.request.survive
        outage = f" during a {survive} outage" if survive != "none" else ""
        if best is None:
            carried = f"sustains {self.design_agents:,} agents{outage}"
            if self.request.recover_from:
                carried += f", and recovers {self._recovery}"
            return [
                f"No deployment was found that {carried}.",
                *self._why_no_plan(),
                *self._nearest(),
            ]
        machines = sum(best.fleet.values())
        count = best.deployment.validators
        own = self.scenario.validators.count
        fewer = f" ({count} validators instead of the scenario's {own})" if count != own else ""
        headroom = self.request.headroom_ppm / 1e4
        spare = f" ({headroom:g} % headroom)" if headroom > 0 else ""
        anyone = f"any one of its {plan.places_tested} {survive}s"
        anyone = "a zone in any one of its regions" if survive == "zone" else anyone
        sentences = [
            f"The cheapest deployment found for {plan.agents:,} agents costs {money(best.cost)} "
            f"per month and uses {machines} machines{fewer}.",
            f"In simulation, it sustained {self.design_agents:,} agents{spare}"
            + (" at peak load" if plan.peaks or plan.holds_spikes else "")
            + (f", even with {anyone} down" if survive != "none" else "")
            + ".",
        ]
        if self.request.recover_from:
            is_larger = self.request.headroom_ppm > self.asked_headroom_ppm
            why = "This extra headroom ensures that it" if is_larger else "It also"
            sentences.append(f"{why} recovers {self._recovery}.")
        sentences.append(f"The plan assumes that {self.workload()}.")
        if self._needs_reputation(best):
            sentences.append(
                "It enables leader reputation (a protocol change) and a slower view-timeout "
                "backoff, because failed leaders would otherwise stall the chain for too long."
            )
        if noticing := self._noticing(best):
            sentences.append(noticing)
        if damaged := next((test for test in reversed(best.evidence) if test.damage), None):
            sentences.append(
                f"An outage of {damaged.lost} transiently misses an expectation "
                f"({damaged.damage[0]}). Machine sizing ignores this transient."
            )
        down, bad = tolerance.fault_tolerance(self.scenario, count)
        if count < own and down is not None:
            were_down, were_bad = tolerance.fault_tolerance(self.scenario, own)
            sentences.append(
                f"Fewer validators tolerate fewer faults: {down} crashed instead of {were_down}, "
                f"and {bad} Byzantine instead of {were_bad}."
            )
        return sentences

    def workload(self) -> str:
        """Say what each agent sends on average, and how far the peak is above that."""
        count = agents_of(self.scenario).count
        factor = demand.peak_factor(*[self.scenario] * 2)
        sent = [
            f"{number_text(rate / count * 3600, 3)} {kind}s of {number_text(size / 1000, 3)} kB"
            for kind, (rate, size) in demand.mean_flows(self.scenario).items()
        ]
        peak = f" on average, and {number_text(factor, 2)} times as many at peak"
        peak = peak if factor > 1.001 else ", with no peaks"
        most = "at most " if demand.closed_loop_kinds(self.scenario) else ""
        return f"each agent sends {most}{' and '.join(sent) or 'no messages'} per hour{peak}"

    def price_range(self) -> str:
        """Give the lowest and the highest bill, or "" if they hardly differ or are not known."""
        ranges = self.plan.best.cost.ranges if self.plan.best else ()
        ends = rough_ends(*ranges[0][1:]) if ranges else []
        return " to ".join(ends) if len(ends) > 1 else ""

    def _needs_reputation(self, option: Option) -> bool:
        return option.deployment.leader_reputation and not self.scenario.consensus.leader_reputation

    def _noticing(self, best: Option) -> str:
        """Say for how long lost leaders fail, if the runs with a loss have skipped that time."""
        made = deployed(self.scenario, best.deployment)
        lost = [test.lost for test in best.evidence if test.lost]
        longest_s = max((noticing_s(made, self.request.survive, at) for at in lost), default=0)
        if longest_s <= LONGEST_WAIT_S:
            return ""
        return (
            f"For about the first {span_text(longest_s)} of an outage (calculated), each lost "
            "leader fails once and delays commits. The outage tests cover the service after that."
        )

    def _why_no_plan(self) -> Iterator[str]:
        """Yield sentences that explain why no deployment was found, and what to try."""
        if (undecided := self.plan.undecided) is not None:
            which = label(undecided.deployment)
            yield f"The result for {which} is inconclusive: {undecided.reason}."
            return
        own = self.scenario.validators.count
        reasons = {each.validators: each.reason for each in self.plan.rejected}
        reasons |= {each.deployment.validators: each.reason for each in reversed(self.plan.failed)}
        if (nearest := self.plan.nearest) is not None and nearest.reason:
            reasons[nearest.deployment.validators] = nearest.reason
        if (count := deciding(own, self.plan.failed, self.plan.rejected)) is not None:
            yield f"Deployments of {count} validators fail: {reasons[count]}."
        if self.plan.obstacle in obstacles.CONNECTIONS and not self.request.edge_gateways:
            yield "Use `--edge-gateways` to add machines that terminate agent connections."
        if not self.plan.is_exhaustive:
            yield "The search stopped early because too many candidates failed."

    def _nearest(self) -> Iterator[str]:
        """Name the setting that stands in the way, and the deployment that comes nearest."""
        if self.plan.obstacle:
            yield f"The blocking setting is `{self.plan.obstacle}`."
        if self.plan.remedy:
            yield self.plan.remedy
        if (nearest := self.plan.nearest) is not None:
            basis = " (estimated from pilot runs)" if nearest.is_untested else ""
            what = f"{label(nearest.deployment)}, at {money(nearest.cost)} per month"
            yield f"The closest candidate is {what}{basis}."

    def _edge_gateways(self, option: Option) -> int:
        return sum(each.count for each in edge_fleet(deployed(self.scenario, option.deployment)))

    def facts(self) -> list[tuple[str, str]]:
        """Return the findings about the best deployment as (label, text)."""
        if (best := self.plan.best) is None:
            return []
        deployment = best.deployment
        extra = sum(best.fleet.values()) - self._edge_gateways(best) - deployment.validators
        items = sorted(best.cost.items.items(), key=lambda item: -item[1])
        facts = [
            (
                "machines",
                fleet_text(best) + (f" ({extra} for candidate validators)" if extra > 0 else ""),
            ),
            ("largest costs", ", ".join(f"{name} {rough(usd)}" for name, usd in items[:3])),
            *([("storage", best.cost.storage)] if best.cost.storage else []),
            ("binds first", self.binds()),
            self._binding_test(best),
        ]
        if self.price_range():
            most = range_label(best.cost.ranges[1][0])
            facts.insert(0, ("range", f"{self.price_range()}, most sensitive to the {most}"))
        if assumed := demand.execution_text(deployed(self.scenario, deployment)):
            facts.append(("assumes", assumed))
        if demand.varying(self.scenario):
            facts.append(("busiest time", peaks_text(self.plan.peaks)))
        facts += [(self._test_label(test), self._outcome(test)) for test in self._full_runs(best)]
        if losses := [test for test in best.evidence if test.lost]:
            facts.append(("one-off damage", _damage(losses)))
        if (cheaper := self.plan.next_cheaper) is not None:
            facts.append(("next cheaper", _why_not(cheaper)))
        return facts

    def lines(self) -> list[tuple[str, str]]:
        """Return `facts` with the labels that people see."""
        return [(_LABELS.get(label, label), text) for label, text in self.facts()]

    def binds(self) -> str:
        """Say which resource of the best deployment fills first, and at about how many agents."""
        assert self.plan.best is not None
        limit, lost = binding(self.plan.best)
        text = (
            f"{limit.resource} in {place_text(limit.region)}: {limit.used * 100:.0f} % utilisation "
            f"at {self.design_agents:,} agents{f' with {lost} down' if lost else ''}"
        )
        if limit.used < WORTH_EXTRAPOLATING:
            return f"no resource is near saturation; the busiest is the {text}"
        full_at = float(f"{self.design_agents / limit.used:.2g}")
        return text + _extrapolation(full_at, self.plan.best.binding_test)

    def _binding_test(self, best: Option) -> tuple[str, str]:
        """Describe whether doubling the bottleneck resource raised the capacity."""
        test = best.binding_test
        assert test is not None
        if not test.reliefs:
            return "limit unconfirmed" if test.agents else "limit untested", test.why
        text = f"a rehearsal with {test.agents:,} agents fails, and {tests_text(test.reliefs)}"
        return "limit confirmed" if confirmed_upgrade(best) else "limit unconfirmed", text

    def _full_runs(self, option: Option) -> list[TestedLoad]:
        tests = (test for test in option.evidence if test.stage == "full run")
        return sorted(tests, key=lambda test: test.lost)

    def _test_label(self, test: TestedLoad) -> str:
        return f"{self.request.survive} lost" if test.lost else "confirmed"

    def _outcome(self, test: TestedLoad) -> str:
        """Say what a full run showed, with its worst results."""
        without = f" with {test.lost} down (the worst-case outage)" if test.lost else ""
        found = _time_text(test, "p99 commit latency", "commit_latency_p99_ns")
        if test.lost:
            found = found and f"{found} after the disturbance"
        else:
            found = join(found, _time_text(test, "longest stall", "longest_commit_gap_ns"), by=", ")
        held = f"passed {plural(test.runs, 'full run')}{without}"
        return join(held, found and f"worst results: {found}", by="; ")

    def options(self) -> TextTable:
        """Return the best deployment and the next best ones, with a column for each."""
        columns = [self._table_column(each) for each in (self.plan.best, *self.plan.others) if each]
        if not columns:
            return TextTable((), ())
        names = dict.fromkeys(name for column in columns for name in column)
        rows = [(name, *(column[name] for column in columns)) for name in names]
        own = self.scenario.validators.count
        note = f"With the scenario's {own} validators, {tolerance_text(self.scenario)}."
        if tolerance.may_rise(self.scenario):
            top = tolerance.quorum_text(self.scenario, self.scenario.quorum.top_level)
            note += f" Crash tolerance is low because the adaptive quorum can rise to {top}."
        best = self.plan.best
        if any(each.is_untested for each in self.plan.others):
            note += (
                " Untested deployments are analytical estimates and may fail. Use `--runners-up` "
                "to test them and to consider more candidates."
            )
        if best and any(each.cost.usd < best.cost.usd for each in self.plan.others):
            note += (
                " A runner-up looks cheaper than the best deployment, but its cost is estimated "
                "from shorter runs and has not been confirmed by a full run."
            )
        note += " Single-core machines are excluded: consensus and transactions need a core each."
        return TextTable(("", *RANKS[: len(columns)]), rows, 1, [note])

    def _table_column(self, option: Option) -> dict[str, str]:
        """Return a deployment's column of the comparison table, as text keyed by row label."""
        deployment = option.deployment
        down, bad = tolerance.fault_tolerance(self.scenario, deployment.validators)
        machines = {
            f"{provider} machines": f"{option.fleet[name]} x {short_name(name)}"
            for provider, name in deployment.machines
        }
        if self.request.edge_gateways or deployment.edges:
            machines["edge gateways"] = str(self._edge_gateways(option))
        pace_ns = deployment.block_interval_ns
        relays = "yes" if deployment.relays else "no"
        limit = None if option.is_untested else binding(option)[0]
        return {
            "per month": money(option.cost),
            "validators": str(deployment.validators),
            "crashes tolerated": "unknown" if down is None else str(down),
            "Byzantine tolerated": "unknown" if bad is None else str(bad),
            **machines,
            "relays": "per zone" if deployment.zone_relays else relays,
            "block interval": f"at least {time_text(pace_ns)}" if pace_ns else "no minimum",
            "leader reputation": "added" if self._needs_reputation(option) else "unchanged",
            "bottleneck": limit.resource if limit else "unknown",
            "limit confirmed": "yes" if confirmed_upgrade(option) else "no",
            "bottleneck utilisation": f"{limit.used * 100:.0f} %" if limit else "unknown",
            "tested by": "untested" if option.is_untested else f"{option.evidence[-1].stage}s",
        }

    def by_region(self) -> TextTable:
        """Return the machines of the best deployment in each region, candidates included."""
        rows = []
        if (best := self.plan.best) is not None:
            types = dict(best.deployment.machines)
            regions = with_validator_count(
                self.scenario, best.deployment.validators
            ).validators.regions()
            rows = [
                (at, short_name(types[provider_of(at)]), str(n))
                for at, n in Counter(regions).items()
            ]
            rows += [
                (each.region, short_name(each.machine.name) + AS_EDGES, str(each.count))
                for each in edge_fleet(deployed(self.scenario, best.deployment))
                if each.machine
            ]
        return TextTable(("region", "type", "machines"), rows, 2)

    def turned_down(self) -> TextTable:
        """Return what was ruled out, how that was found, and why."""
        rows: list[tuple[str, str, str]] = [
            (
                f"{each.validators} validators{' with relays' if each.relays else ''}",
                "estimate" if each.stage == "arithmetic" else each.stage,
                each.reason,
            )
            for each in self.plan.rejected
        ]
        for option in reversed(self.plan.failed):
            stage = (option.failure or option.evidence[-1]).stage
            rows.append((f"{label(option.deployment)}, {money(option.cost)}", stage, option.reason))
        return TextTable(("deployment", "test", "why it was rejected"), rows, 3)

    def cautions(self) -> list[str]:
        """Return what a reader must know before relying on the best deployment."""
        if (best := self.plan.best) is None:
            return []
        return [*cautions(self.scenario, self.request, self.plan), *best.cost.remarks]
