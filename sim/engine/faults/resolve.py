"""Resolve a scenario's faults and link rules to the validators that they affect, and when."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import groupby, product
from operator import attrgetter
from typing import Any

from sim.attacks.same_kind import EntryPeriod, SameKind
from sim.attacks.twins import Twins
from sim.engine.agents.parameters import region_names, registration_bytes, shard_hosts
from sim.engine.genesis import Census
from sim.faults.base import AgentTargets, Injection, OwnFault, Span, ValidatorFault
from sim.faults.kinds import Incidents, LinkFault, OnLinks, Outage, Partition
from sim.faults.places import in_place, members, names_of, places_of
from sim.faults.rollout import Rollout
from sim.scenario.coalitions import places_of_same_kind
from sim.scenario.files.incidents import IncidentSetting, injections_of
from sim.scenario.model import Scenario
from sim.settings.selection import End, RunningVersion
from sim.settings.user_code.own import instance
from sim.world.cloud.settings import Clouds
from sim.world.network.links import LinkRule, NodeGroup


def ends(end: End, census: Census) -> tuple[int, ...]:
    """Return the identities at one end of a link rule or in one group of a partition."""
    return members(end, census.regions, census.labels)


def link_rules(
    scenario: Scenario, census: Census, injections: Iterable[Injection]
) -> tuple[LinkRule, ...]:
    """Return the rules of cloud firewalls, `network.rules`, faults and twins, each with its cause.

    Their effects combine. Only within `network.rules` does the first match decide.
    """
    firewalls = firewall_rules(scenario.clouds, census.regions)
    rules = [replace(rule, cause="firewall") for rule in firewalls]
    for rule in scenario.network.rules:
        if not rule.probability_ppb:
            continue
        ends_of = _link_ends(rule, census)
        made = rule.link_rule(rule.kind, ends_of, rule.start_ns, rule.end_ns)
        rules.append(replace(made, shields=True))
    for index, occurrences in groupby(injections, attrgetter("index")):
        draws = fault_key(scenario, index)
        for number, injection in enumerate(occurrences):
            cause = f"{draws}/{number}"
            rules.extend(replace(r, cause=cause) for r in injection.fault.link_rules(injection))
    for index, attack in enumerate(scenario.adversaries):
        if isinstance(attack, Twins):
            twins = same_kind_as(scenario, census, index)
            select = partial(ends, census=census)
            cuts = attack.link_rules(twins, len(census.regions), select, scenario.duration_ns)
            rules.extend(replace(rule, cause=attack_key(index)) for rule in cuts)
    return tuple(rules)


def fault_order(scenario: Scenario) -> list[int]:
    """Return the indices of the faults, ordered by `at` and then by their settings.

    Faults are numbered for their random draws and carried out in this order, so their order in the
    file has no effect.
    """
    faults = scenario.faults
    return sorted(range(len(faults)), key=lambda i: (faults[i].at_ns, repr(faults[i])))


def fault_key(scenario: Scenario, index: int) -> str:
    """Return the name that seeds the random numbers of the fault at `index`."""
    name = scenario.faults[index].name
    return f"fault/{fault_order(scenario).index(index) if name is None else name}"


def version_of(scenario: Scenario, selection: Any) -> int | None:
    """Return the index of the rollout whose version an adversary controls, or None."""
    if not isinstance(selection, RunningVersion):
        return None
    return [fault.name for fault in scenario.faults].index(selection.rollout)


def members_of(scenario: Scenario, census: Census, index: int) -> tuple[int, ...]:
    """Return the validators that the adversary at `index` controls.

    For an adversary in a software version, these are all validators that the rollout is meant to
    reach, in ascending order.
    """
    adversary: Any = scenario.adversaries[index]
    place = version_of(scenario, adversary.nodes)
    if place is None:
        return census.select(adversary.nodes, attack_key(index))
    rollout: Any = scenario.faults[place]
    return census.select(rollout.nodes, fault_key(scenario, place))


def same_kind_as(scenario: Scenario, census: Census, index: int) -> SameKind:
    """Return the entries that have the kind and the coalition of the adversary at `index`."""
    places = places_of_same_kind(scenario.adversaries, index)
    entries = []
    for place in places:
        attack = scenario.adversaries[place]
        nodes = members_of(scenario, census, place)
        entries.append(EntryPeriod(nodes, attack.start_ns, attack.end_ns))
    return SameKind(entries, census.key(attack_key(places[0])))


def attack_key(index: int) -> str:
    """Return the name that seeds the random numbers of the adversary at `index`."""
    return f"adversary/{index}"


def _link_ends(rule: OnLinks, census: Census) -> tuple[tuple[int, ...], ...]:
    """Return the validators at each end of a rule's links. An empty end means all of them."""
    both = rule.between or (rule.source, rule.target)
    return tuple(() if end is None else ends(end, census) for end in both)


def fault_injections(scenario: Scenario, census: Census) -> list[Injection]:
    """Return the faults of a scenario with the validators that they affect, and when.

    Those whose course depends on the run are left out; see `../rollouts.py` and `triggered.py`.
    """
    found: list[Injection] = []
    order = fault_order(scenario)
    for index in order:
        fault = scenario.faults[index]
        if (
            isinstance(fault, Rollout)
            or fault.depends_on_run
            or fault.at_ns >= scenario.duration_ns
        ):
            continue
        if isinstance(fault, Incidents):
            setting = IncidentSetting(fault, scenario.network, scenario.validators)
            found += injections_of(setting, index, scenario.duration_ns)
            continue
        if isinstance(fault, OwnFault):
            fault = instance(fault, ValidatorFault)
        draws = fault_key(scenario, index)
        injections = _injections(fault, index, draws, census, scenario.duration_ns)
        if scenario.agents is None:
            found.extend(injections)
            continue
        alike = [i for i in order if scenario.faults[i].kind == scenario.faults[index].kind]
        agents = AgentTargets(
            regions=region_names(scenario),
            registration_bytes=registration_bytes(scenario.agents),
            shards=len(shard_hosts(scenario, census)),
            validators=len(census.regions),
            select=partial(census.select, purpose=draws),
            rank=alike.index(index),
        )
        for injection in injections:
            begin, end = (fault.agent_change(agents, injection, on=on) for on in (True, False))
            found.append(replace(injection, changes=(begin, end)))
    return found


def _injections(
    fault: Any, index: int, draws: str, census: Census, duration_ns: int
) -> Iterator[Injection]:
    """Yield a fault's occurrences: on all targets at once, on each separately, or on one."""

    def sample_periods(name: str) -> list[Span]:
        return list(fault.spans(census.stream(f"{draws}/{name}"), duration_ns))

    targets = [Injection(fault, index, *target) for target in _targets(fault, draws, census)]
    strikes = getattr(fault, "strikes", "all")
    if strikes == "each":
        for target in targets:
            for span in sample_periods(f"times/{target.target or target.nodes[0]}"):
                yield replace(target, **span._asdict())
    elif strikes == "one":
        rng = census.stream(f"{draws}/whom")
        for span in sample_periods("times"):
            yield replace(targets[int(rng.integers(len(targets)))], **span._asdict())
    else:
        if isinstance(fault, ValidatorFault):
            everybody = tuple(node for target in targets for node in target.nodes)
            targets = [Injection(fault, index, everybody)]
        together = sample_periods("times")
        for target in targets:
            for span in together:
                yield replace(target, **span._asdict())


def _targets(fault: Any, draws: str, census: Census) -> Iterator[tuple[Any, ...]]:
    """Yield the validators, the name and the groups of each possible target of a fault."""
    if isinstance(fault, ValidatorFault):
        yield from (((node,),) for node in census.select(fault.nodes, draws))
    elif isinstance(fault, Outage):
        for name, place in zip(names_of(fault)[1], places_of(fault), strict=True):
            yield tuple(in_place(place, census.regions)), name
    elif isinstance(fault, LinkFault):
        both = fault.between is not None
        first, second = map(_end_text, fault.between or (fault.source, fault.target))
        yield (), f"{first} {'-' if both else '>'} {second}", _link_ends(fault, census)
    elif isinstance(fault, Partition):
        groups = tuple(ends(group, census) for group in fault.groups)
        yield tuple(sorted(node for group in groups for node in group)), "", groups
    else:
        yield (), fault.part


def _end_text(end: End | None) -> str:
    return "all" if end is None else ",".join(map(str, names_of(end)[1]))


def firewall_rules(clouds: Clouds | None, sites: Sequence[str]) -> tuple[LinkRule, ...]:
    """Return the link rules that drop what security groups would refuse.

    `sites` gives each validator's region or zone. No other rule can open a link that the firewall
    closes. The source addresses of agents, operators and metrics matter only for deployment plans,
    since a run has no addresses outside the validators' networks.
    """
    if clouds is None:
        return ()
    # This applies within a region too: machines in one network also need an allow rule.
    regions = [site.partition("/")[0] for site in sites]
    return tuple(
        LinkRule(
            "drop", NodeGroup(regions=(source,)), NodeGroup(regions=(target,)), both_ways=False
        )
        for source, target in product(dict.fromkeys(regions), repeat=2)
        if not clouds.connects(source, target)
    )
