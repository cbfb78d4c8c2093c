"""Offer the candidates for one demand, the cheapest first, and run pilots only where they matter.

A shape is a number of validators, with or without relays for transaction batches. Its pilots show
what it needs, from which arithmetic makes one candidate per block interval and machine type. More
validators send more bytes, so the pilots of small shapes bound the cost of large ones from below.
Coded blocks need more bytes and less time, so a shape is tried with them only if slow blocks rule
out machines that would make it the cheapest.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence, Sized
from dataclasses import dataclass, field, replace
from functools import partial
from math import inf
from typing import NamedTuple

from sim.analysis.cost.bill import price_usage
from sim.analysis.cost.prices import Prices
from sim.analysis.cost.usage import Usage, usage_of
from sim.analysis.formatting import time_text
from sim.answers.errors import Unworkable
from sim.scenario.model import Scenario
from sim.scenario.notes import estimate
from sim.scenario.sizing import volume_shortage, volumes
from sim.search.capacity.resources import require_valid
from sim.search.plan import costs, obstacles, pauses, tolerance
from sim.search.plan.connections import ConnectionNeeds, with_ample_edges
from sim.search.plan.records import Deployment, Rejection, Stage
from sim.search.plan.runs import PlanBench, TestedPoint
from sim.search.plan.short_runs import short_pilot
from sim.search.plan.sizing import Candidate, MachineNeeds, ample, offers, short_timer_ns
from sim.search.plan.variants import agents_of, skipping_lost_leaders, with_coded_blocks, with_shape
from sim.world.cloud.limits import provider_limit

_WORTH_SLOWING = 0.01
"""Slower blocks are considered only if they save this share of the cost without machines."""
_SHAPES_AHEAD = 3
"""Spare workers begin the pilots of so many shapes. The first pilot rules out most of the rest."""


class Shape(NamedTuple):
    """A number of validators, whether batches are relayed, and whether blocks are coded."""

    validators: int
    relays: bool
    coded: bool = False

    @classmethod
    def of(cls, deployment: Deployment) -> Shape:
        """Return the shape of a deployment."""
        return cls(deployment.validators, deployment.relays, deployment.coded)

    def __str__(self) -> str:
        options = " and ".join(["relays"] * self.relays + ["coded blocks"] * self.coded)
        return f"{self.validators} validators{options and f' with {options}'}"

    def rejection(self, stage: Stage, reason: str, setting: str) -> Rejection:
        """Return the record that no deployment of this shape can work."""
        text = f"with coded blocks, {reason}" if self.coded else reason
        return Rejection(self.validators, self.relays, stage, text, setting)


@dataclass(slots=True)
class Catalogue:
    """The candidates for `design`, the scenario at the peak of the demand plus its headroom.

    Costs are those of `usual`, the scenario at the demand. Every pilot loses the heaviest place,
    and the `suspects` that a candidate has not survived.
    """

    design: Scenario
    usual: Scenario
    sizes: Sequence[int]
    suspects: Sequence[str]
    prices: Prices
    bench: PlanBench
    skipping_from: int | None = None
    """The fewest validators that have needed leader reputation to outlive a loss."""
    may_add_edges: bool = False
    is_lenient: bool = False
    """Whether a shape gets candidates although it has failed, so that the nearest can be named."""
    on_estimate: Callable[[Candidate], None] | None = None
    """Gets a first candidate as soon as a pilot has passed, before any loss is tested."""
    candidates: list[Candidate] = field(default_factory=list)
    rejected: list[Rejection] = field(default_factory=list)
    usages: dict[tuple[Shape, int], Usage] = field(default_factory=dict)
    """The predicted usage at the demand, by shape and block interval."""
    _floors: dict[Shape, float] = field(default_factory=dict)
    """A lower bound on the cost without machines, for each shape that has had no pilot yet."""
    _machines_usd: dict[int, float] = field(default_factory=dict)

    def __post_init__(self) -> None:
        has_batches = agents_of(self.design).workload.transactions is not None
        for size in self.sizes:
            made = with_shape(self.design, size, relays=False)
            if not self.is_lenient and (rejection := self._rejection(made)):
                self.rejected.append(rejection)
                continue
            cheapest = (min(each.values()) for each in offers(made, self.prices).values())
            self._machines_usd[size] = sum(cheapest)
            regions = made.validators.regions()
            if has_batches and 1 < len(set(regions)) < len(regions):
                self._floors[Shape(size, True)] = 0.0
            self._floors[Shape(size, False)] = 0.0

    def _rejection(self, scenario: Scenario) -> Rejection | None:
        """Return why a number of validators cannot work, without any pilot."""
        size = scenario.validators.count
        rejection = partial(Rejection, size, None)
        try:
            require_valid(scenario, f"{size} validators")
        except Unworkable as error:
            return rejection("arithmetic", str(error), "validators.count")
        for name, own in volumes(scenario).items():
            most = provider_limit(name, "volumes")
            if why := volume_shortage(own, most, f"a machine on {name}"):
                why += "; shorten `validators.disk.retention`, or set `payload: false` on that disk"
                return rejection("arithmetic", why, obstacles.RETENTION)
        if why := _lacking_memory(offers(scenario, self.prices)):
            return rejection("arithmetic", why, obstacles.STORE)
        if halt := tolerance.worst_halt(scenario, self.bench.survive, only_if_expected=True):
            why = f"with {halt.place} down, {halt.reason}"
            return rejection("pilot" if halt.is_confirmed else "arithmetic", why, halt.setting)
        return None

    def allows(self, validators: int) -> bool:
        """Return whether a number of validators was asked for, and passes the arithmetic."""
        return validators in self._machines_usd

    def losses(self, scenario: Scenario) -> list[str]:
        """Return the places whose loss every candidate with these validators is tested against."""
        places = list(tolerance.places(scenario, self.bench.survive))
        return [place for place in places if place == places[0] or place in self.suspects]

    def cheapest(
        self, is_open: Callable[[Candidate], bool], skip: Sequence[int] = ()
    ) -> Candidate | None:
        """Return the cheapest open candidate, after the pilots of all shapes that could beat it.

        The numbers of validators in `skip` are not considered.
        """
        while True:
            best = self.cheapest_known(is_open, skip)
            floors = {
                shape: usd + self._machines_usd[shape.validators]
                for shape, usd in self._floors.items()
                if shape.validators not in skip
            }
            shape = min(floors, key=floors.__getitem__, default=None)
            if shape is None or floors[shape] >= (inf if best is None else best.usd):
                return best
            rivals = [each for each in floors if best is None or floors[each] < best.usd]
            self.bench.expect(self._pilot_studies(sorted(rivals, key=floors.__getitem__)))
            del self._floors[shape]
            self._pilot(shape)

    def cheapest_known(
        self, is_open: Callable[[Candidate], bool], skip: Sequence[int] = ()
    ) -> Candidate | None:
        """Return the cheapest open candidate of the shapes whose pilots have run."""
        found = (each for each in self.candidates if each.deployment.validators not in skip)
        return min(filter(is_open, found), key=lambda each: each.usd, default=None)

    def _pilot_studies(self, shapes: Sequence[Shape]) -> Iterator[Scenario]:
        """Yield the pilots of the first shapes, with the view that arithmetic expects of each."""
        for shape in shapes[:_SHAPES_AHEAD]:
            scenario = self._with_allowed_edges(self._on_ample_hardware(shape))
            yield from self.bench.studies(short_pilot(scenario), "pilot")
            if places := self.losses(scenario):
                quick, is_paused = self._for_losses(scenario, estimate.usual_view_s(scenario))
                skips = is_paused or self._skips(shape.validators)
                asked = skipping_lost_leaders(quick) if skips else quick
                yield from self.bench.studies(asked, "pilot", places)

    def _design_of(self, shape: Shape) -> Scenario:
        return with_coded_blocks(self.design) if shape.coded else self.design

    def _on_ample_hardware(self, shape: Shape) -> Scenario:
        return ample(self._design_of(shape), shape.validators, relays=shape.relays)

    def _with_allowed_edges(self, scenario: Scenario) -> Scenario:
        return with_ample_edges(scenario) if self.may_add_edges else scenario

    def _for_losses(self, scenario: Scenario, view_s: float) -> tuple[Scenario, bool]:
        """Return a pilot with a short view timer, and whether it needs leader reputation too."""
        timer_ns = short_timer_ns(scenario, view_s, scenario.consensus.min_block_interval_ns)
        quick = replace(scenario, consensus=replace(scenario.consensus, timer_base_ns=timer_ns))
        if quick.consensus.leader_reputation:
            return quick, False
        share = max(tolerance.places(quick, self.bench.survive).values())
        return quick, pauses.per_hour(quick, share, view_s) > pauses.TOLERATED_PER_HOUR

    def _pilot(self, shape: Shape) -> None:
        """Run a shape on ample hardware, and add its candidates or the reason why it has none."""
        design = self._design_of(shape)
        least = self._on_ample_hardware(shape)
        scenario = self._with_allowed_edges(least)
        tests = self._measure(scenario, shape)
        usage = costs.at_demand(usage_of(tests[0].run), self.design, self.usual, tests[0].scale)
        self._raise_bounds(shape, least, usage)
        view_s = 1 / (usage.growth.blocks_per_s or 1e-9)
        places = self.losses(scenario)
        plain = with_shape(design, shape.validators, relays=shape.relays)
        if self.on_estimate and not tests[0].evidence.missed and not self.candidates:
            self._estimate(
                plain, MachineNeeds(plain, tests[0].works, view_s, has_losses=False), usage
            )
        if not tests[0].evidence.missed and places:
            quick, is_paused = self._for_losses(scenario, view_s)
            if is_paused:
                self.skip_leaders(shape)
            tests += self._lose(quick, shape, places)
        failed = next((each.evidence for each in tests if each.evidence.missed), None)
        if (failed and not self.is_lenient) or not usage.growth.blocks_per_s:
            why = failed.reason if failed else "no block was committed"
            self.rejected.append(shape.rejection("pilot", why, failed.setting if failed else ""))
            full = {kind for test in tests for kind in test.evidence.full}
            if full & {"fixed", "connections"} and not self.design.clouds:
                # Relays relieve links and tunnels, but not a gateway's rate limit or connections.
                self._floors.pop(Shape(shape.validators, not shape.relays), None)
            if not full and shape.validators > self.design.validators.count:
                # More validators share the load, but do not mend a failure with room to spare.
                self._floors = {s: usd for s, usd in self._floors.items() if s[0] <= shape[0]}
            return
        works = [work for each in tests for work in each.works]
        connections = ConnectionNeeds(plain, works, self.prices, may_add_edges=self.may_add_edges)
        needs = MachineNeeds(plain, works, view_s, has_losses=bool(places))
        types = offers(plain, self.prices, needs.memory_bytes)
        if why := _lacking_memory(types):
            self.rejected.append(shape.rejection("arithmetic", why, obstacles.STORE))
            if not self.is_lenient:
                return
            types = offers(plain, self.prices)
        last_usd = inf
        made = list[Candidate]()
        for pace_ns in needs.paces_ns():
            paced = list(map(connections.fitted, needs.candidates(types, pace_ns, 0)))
            fitting = [each for each in paced if not each.shortage]
            slow_s = min(fitting, key=lambda each: each.usd).view_s if fitting else pace_ns / 1e9
            slowed = costs.at_pace(usage, view_s / max(slow_s, view_s))
            self.usages[shape, pace_ns] = slowed
            if (usd := self._non_machine_usd(plain, slowed)) <= last_usd * (1 - _WORTH_SLOWING):
                made += [replace(each, usd=each.usd + usd) for each in paced]
                last_usd = usd
        made = [replace(c, deployment=replace(c.deployment, coded=shape.coded)) for c in made]
        self.candidates += map(self._with_leader_reputation, made)
        slow = [each.usd for each in made if needs.is_only_slow(each)]
        if slow and design.consensus.dissemination.kind == "star":
            self._floors[shape._replace(coded=True)] = min(slow) - self._machines_usd[shape[0]]
        if all(each.shortage for each in made):
            why = f"no instance type is large enough: {made[-1].shortage}"
            self.rejected.append(shape.rejection("arithmetic", why, made[-1].obstacle))

    def _estimate(self, plain: Scenario, needs: MachineNeeds, usage: Usage) -> None:
        """Call `on_estimate` with the cheapest candidate that fits at the stated block interval."""
        types = offers(plain, self.prices, needs.memory_bytes)
        found = needs.candidates(types, needs.paces_ns()[0], self._non_machine_usd(plain, usage))
        best = min((c for c in found if not c.shortage), key=lambda c: c.usd, default=None)
        if best is not None and self.on_estimate is not None:
            self.on_estimate(best)

    def _measure(self, scenario: Scenario, shape: Shape) -> list[TestedPoint]:
        """Run the pilot without a loss. Only one of full length can rule a shape out."""
        short = short_pilot(scenario)
        if short is not scenario:
            text = f"{shape}, first {time_text(short.duration_ns)}"
            tests = self.bench.test(short, "pilot", text)
            if not tests[0].evidence.missed:
                return tests
        return self.bench.test(scenario, "pilot", str(shape))

    def _lose(self, scenario: Scenario, shape: Shape, places: list[str]) -> list[TestedPoint]:
        """Run pilots with each place lost, and retry with leader reputation if that may help."""
        asked = skipping_lost_leaders(scenario) if self._skips(shape.validators) else scenario
        tests = self.bench.test(asked, "pilot", str(shape), places)
        is_asked = any(test.evidence.asks_for_reputation for test in tests)
        is_mended = is_asked and self.skip_leaders(shape)
        return self._lose(scenario, shape, places) if is_mended else tests

    def skip_leaders(self, shape: Shape) -> bool:
        """Give leader reputation to this and all larger shapes. Return True if this one lacked it.

        No machine shortens the pause while one lost leader after another times out.
        """
        if self._skips(shape.validators) or skipping_lost_leaders(self.design) is self.design:
            return False
        self.skipping_from = shape.validators
        self.candidates = list(map(self._with_leader_reputation, self.candidates))
        return True

    def _skips(self, validators: int) -> bool:
        """Return whether a network of this size gets leader reputation."""
        return self.skipping_from is not None and validators >= self.skipping_from

    def _with_leader_reputation(self, candidate: Candidate) -> Candidate:
        skips = self._skips(candidate.deployment.validators)
        return replace(candidate, deployment=replace(candidate.deployment, leader_reputation=skips))

    def _raise_bounds(self, shape: Shape, scenario: Scenario, usage: Usage) -> None:
        """Raise the lower bounds of the shapes that send at least as many bytes as this one."""
        least = costs.at_pace(usage, 0)
        relayed = self._non_machine_usd(scenario, least)
        direct = self._non_machine_usd(scenario, costs.without_relays(least, scenario))
        for other, usd in self._floors.items():
            if other.validators >= shape.validators and (shape.relays or not other.relays):
                is_dearer = shape.relays and not other.relays
                self._floors[other] = max(usd, direct if is_dearer else relayed)

    def _non_machine_usd(self, scenario: Scenario, usage: Usage) -> float:
        return costs.without_machines_usd(price_usage(scenario, usage, self.prices))


def _lacking_memory(types: Mapping[str, Sized]) -> str:
    """Name the providers that have no machine type on offer, or return ""."""
    lacking = [name for name, offered in types.items() if not offered]
    return f"no {' or '.join(lacking)} instance type has enough memory" if lacking else ""
