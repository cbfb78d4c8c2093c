"""Checks of the `faults` section: which validators and links a fault affects, and when.

Rollouts, and attacks by the software version of a rollout, are checked here too.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import combinations
from typing import Any

from sim.attacks.twins import Twins
from sim.faults.base import Fault, TimedFault, ValidatorFault
from sim.faults.effects import NOT_RUNNING, FaultEffect, sample_nodes, stated_effects
from sim.faults.kinds import LinkFault, Outage, Partition
from sim.faults.places import in_place, members, names_of, places_of
from sim.faults.rollout import Rollout
from sim.scenario.notes.exposure import ids_of
from sim.scenario.rules.rulebook import Finding, each, hint, needs
from sim.scenario.sections.alerts import rules_in_force, shipped_rules
from sim.scenario.sections.validators import Validators
from sim.scenario.stakes import WeightRules
from sim.settings.alerting import METRIC
from sim.settings.distributions import BuiltInDistribution, figures
from sim.settings.errors import Path
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION, SHARE
from sim.settings.selection import InZone, OfProvider, RunningVersion

MOST_OCCURRENCES = 10_000
"""The most times that one fault may be expected to occur in a run. Each occurrence costs a row for
every validator, and an event or two."""
_OF_AGENTS = ("no_lost_message", "no_lost_registration")
"""Monitors that have nothing to watch without agents."""


# -- who and where --------------------------------------------------------------------------------


@needs("faults", "validators")
def _groups_are_apart(faults: Any, validators: Validators) -> Iterator[Finding]:
    """Refuse a partition with no groups, or with overlapping ones."""
    regions = validators.regions()
    for path, fault in each("faults", faults, Partition):
        if not fault.groups:
            yield (*path, "groups"), "a partition needs at least one group"
        seen: dict[Any, None] = {}
        for rank, group in enumerate(fault.groups):
            names = names_of(group)[1]
            nodes = members(group, regions, validators.labels)
            twice = [name for name in names if name in seen]
            twice += [i for i in nodes if i in seen and i not in names][: not twice]
            for what in twice:
                yield (*path, "groups", rank), f"`{what}` is in two groups"
            seen.update(dict.fromkeys([*names, *nodes]))


def nobody_there(path: Path, end: Any, regions: list[str]) -> Iterator[Finding]:
    """Yield a finding for each place at an end of a link that has no validators."""
    key, names = names_of(end)
    if not names and key != "ids":
        yield (*path, key), "must not be empty"
    for rank, place in enumerate(places_of(end)):
        yield from empty_place((*path, key, rank), place, regions)


def empty_place(path: Path, place: Any, regions: list[str]) -> Iterator[Finding]:
    """Yield a finding if no validator runs in a place. Another rule reports unknown regions."""
    from sim.world.network.regions import known_regions, provider_of, zones_of

    if in_place(place, regions):
        return
    if isinstance(place, OfProvider):
        there = list(dict.fromkeys(provider_of(region) for region in regions))
        yield path, f"no validator runs on `{place.provider}`; providers: {', '.join(there)}"
        return
    name = place.zone if isinstance(place, InZone) else place.region
    region = name.rpartition("/")[0] if isinstance(place, InZone) else name
    if region in regions and name not in zones_of(region):
        yield path, f"`{region}` has {len(zones_of(region))} zone(s)"
    elif region in regions or region in known_regions():
        yield path, f"no validator runs in `{name}`"


@needs("faults", "validators")
def _outages_strike_somebody(faults: Any, validators: Validators) -> Iterator[Finding]:
    """Refuse an outage with no location, a repeated one, or one without validators."""
    regions = validators.regions()
    for path, fault in each("faults", faults, Outage):
        key = names_of(fault)[0]
        places = places_of(fault)
        if not places:
            yield (*path, key), "must list at least one location"
        for rank, place in enumerate(places):
            if place in places[:rank]:
                yield (*path, key, rank), "is listed twice"
            yield from empty_place((*path, key, rank), place, regions)


# -- when -----------------------------------------------------------------------------------------


@needs("faults", "duration")
def _faults_end(faults: Any, duration: int) -> Iterator[Finding]:
    """Refuse faults that need an end or a restart but lack it, and a one-off with `strikes`."""
    for path, fault in each("faults", faults, TimedFault):
        if fault.every is not None and fault.lasting is None:
            yield path, "recurs at random but never ends: add `lasting`"
        if fault.every is not None or fault.lasting is not None:
            continue
        if getattr(fault, "strikes", "all") != "all":
            yield (*path, "strikes"), "applies only to recurring faults: add `every` and `lasting`"
        if fault.until_ns is None and fault.must_end:
            yield path, fault.must_end
        if stated_effects(fault).has(FaultEffect.DATA_LOST):
            if fault.until_ns is None:
                yield path, "the validator never restarts, so data loss has no effect: add `until`"
            elif fault.until_ns >= duration:
                yield (
                    (*path, "until"),
                    "must be before the end of the run: losing data has no effect unless the "
                    "validator restarts",
                )


@needs("faults")
def _triggers_and_restart_rules_apply(faults: Any) -> Iterator[Finding]:
    """Refuse `at_height` and `resume_at` on faults that cannot support them."""
    for path, fault in each("faults", faults, ValidatorFault):
        if not fault.depends_on_run:
            continue
        where = (*path, "resume_at" if fault.at_height is None else "at_height")
        effects = stated_effects(fault)
        if fault.every is not None or fault.strikes == "one":
            yield where, "strikes each of `nodes` once: remove `every` and `strikes`"
        if effects.link_rules or type(fault).agent_change is not Fault.agent_change:
            yield where, "faults of links and agents need times that are known in advance"
        if not fault.awaited_ppm:
            continue
        if fault.lasting is None:
            yield (*path, "resume_at"), "no validator is ever patched: add `lasting`"
        elif effects.is_known and not effects.has(*NOT_RUNNING):
            yield (*path, "resume_at"), "applies only to faults that crash or freeze validators"


@needs("faults", "duration", "validators", "weight_rules")
def _rates_are_bounded(
    faults: Any, duration: int, validators: Validators, weight_rules: WeightRules
) -> Iterator[Finding]:
    """Refuse unknown distributions, and recurring faults that would occur too often."""
    for path, fault in each("faults", faults, TimedFault):
        wrong = [
            *unknown_figure((*path, "every"), fault.every),
            *unknown_figure((*path, "lasting"), fault.lasting),
        ]
        yield from wrong
        if wrong or fault.every is None or fault.lasting is None:
            continue
        end_ns = duration if fault.until_ns is None else min(duration, fault.until_ns)
        cycle_ns = fault.every.mean_ns + fault.lasting.mean_ns
        processes = _times_over(fault, validators, weight_rules)
        times = processes * (end_ns - fault.at_ns) // max(1, cycle_ns)
        if times > MOST_OCCURRENCES:
            yield (
                (*path, "every"),
                f"would occur about {times:,} times in the run, above the limit of "
                f"{MOST_OCCURRENCES:,}: increase `every`",
            )


def unknown_figure(path: Path, drawn: Any) -> Iterator[Finding]:
    """Yield a finding if a distribution of kind `known` names no built-in distribution."""
    if isinstance(drawn, BuiltInDistribution) and drawn.figure not in figures():
        yield (*path, "figure"), f"unknown figure `{drawn.figure}`; {hint(drawn.figure, figures())}"


def _times_over(fault: Any, validators: Validators, weight_rules: WeightRules) -> int:
    """Return the number of independent random processes that a fault has."""
    if getattr(fault, "strikes", "all") != "each":
        return 1
    if isinstance(fault, Outage):
        return len(places_of(fault))
    return _how_many(fault.nodes, validators, weight_rules)


def _how_many(selection: Any, validators: Validators, weight_rules: WeightRules) -> int:
    """Return how many validators a selection chooses, or an upper bound if a draw decides."""
    chosen = ids_of(selection, validators, weight_rules)
    if chosen is not None:
        return len(chosen)
    return next((n for n in to_plain(selection).values() if isinstance(n, int)), validators.count)


@needs("faults")
def _names_differ(faults: Any) -> Iterator[Finding]:
    """Refuse two faults with the same name, which would share a random stream."""
    names = [fault.name for fault in faults]
    for index, name in enumerate(names):
        if name is not None and name in names[:index]:
            first = names.index(name)
            yield (
                ("faults", index, "name"),
                f"fault {first} is also named `{name}`, so both would use the same random numbers",
            )


@needs("faults", "validators", "weight_rules", "duration")
def _crashes_do_not_overlap(
    faults: Any, validators: Validators, weight_rules: WeightRules, duration: int
) -> Iterator[Finding]:
    """Refuse a crash of a validator that is certain to be down already.

    Random crashes may overlap, and count once. Amnesia during a crash is allowed, and means that
    the disk was wiped in the meantime.
    """
    crashes = [
        (path, fault, ids_of(fault.nodes, validators, weight_rules) or [])
        for path, fault in each("faults", faults, ValidatorFault)
        if not (fault.every or fault.lasting or fault.at_height) and _only_crashes(fault)
    ]
    for (path, first, down), (other, second, more) in combinations(crashes, 2):
        common = [node for node in down if node in more]
        ends = [duration if f.until_ns is None else f.until_ns for f in (first, second)]
        together = first.at_ns < ends[1] and second.at_ns < ends[0]
        if not (common and together):
            continue
        if stated_effects(first).on_any_node == stated_effects(second).on_any_node:
            yield (
                (*other, "at"),
                f"validator {common[0]} is already down at that time: fault {path[1]} "
                f"({first.kind}) lasts from {DURATION.format(first.at_ns)} to "
                f"{DURATION.format(ends[0])}",
            )


def _only_crashes(fault: Any) -> bool:
    """Return whether a fault crashes all its validators, and does nothing else but erase data."""
    effects = stated_effects(fault)
    is_down = effects.nodes_with(FaultEffect.DOWN) == sample_nodes(fault)
    return is_down and effects.on_any_node <= {FaultEffect.DOWN, FaultEffect.DATA_LOST}


# -- what -----------------------------------------------------------------------------------------


@needs("faults")
def _faults_do_something(faults: Any) -> Iterator[Finding]:
    """Refuse faults with invalid link ends or an invalid combination of fields."""
    for path, fault in each("faults", faults):
        if isinstance(fault, LinkFault):
            yield from which_links(path, fault)
        yield from ((path, problem) for problem in fault.problems())


def which_links(path: Path, rule: Any) -> Iterator[Finding]:
    """Yield what is wrong with the ends of a link rule, or of a fault of links."""
    one_way = rule.source is not None or rule.target is not None
    if rule.between is not None and one_way:
        yield path, "`between` cannot be combined with `from` or `to`"
    elif rule.between is None and not one_way:
        yield path, "selects no links: add `between`, `from` or `to`"


# -- rollouts: plans that fit, what can call one off, and who has a bad version -------------------


@needs("faults", "duration", "validators", "weight_rules")
def _rollouts_can_be(
    faults: Any, duration: int, validators: Validators, weight_rules: WeightRules
) -> Iterator[Finding]:
    """Refuse a rollout that outlasts the run, or whose waves do not fit its validators."""
    for path, fault in each("faults", faults, Rollout):
        nodes = _how_many(fault.nodes, validators, weight_rules)
        waves = fault.waves(range(nodes))
        ends_ns = waves[-1].up_ns if waves else fault.at_ns + fault.downtime_ns
        noticed = fault.bad_version is not None and fault.bad_version.noticed_after_ns is not None
        if ends_ns > duration and not noticed and fault.abort_on is None:
            yield (
                (*path, "strategy"),
                f"the rollout would end at {DURATION.format(ends_ns)}, after the run ends at "
                f"{DURATION.format(duration)}: use larger waves, or shorter pauses or downtime",
            )
        wave = getattr(fault.strategy, "wave", 1)
        if wave > nodes:
            yield (*path, "strategy", "wave"), f"a wave of {wave} exceeds the {nodes} validators"
        share = getattr(fault.strategy, "share_ppm", None)
        if share is not None and nodes < 2:
            message = f"{SHARE.format(share)} of a single validator is the whole rollout"
            yield (*path, "strategy", "share"), message


@needs("faults", "alerts", "agents", "compliance", "clouds")
def _aborts_can_come(
    faults: Any, alerts: Any, agents: Any, compliance: Any, clouds: Any
) -> Iterator[Finding]:
    """Refuse an `abort_on` that is empty, repeats a name, or names what cannot fire."""
    there = {"": True, "agents": agents, "compliance": compliance, "clouds": clouds}
    for place, fault in each("faults", faults, Rollout):
        if fault.abort_on is None:
            continue
        path = (*place, "abort_on")
        abort = fault.abort_on
        if not abort.alerts and not abort.monitors and abort.no_commit_for_ns is None:
            message = "nothing would abort the rollout: add `alerts`, `monitors` or `no_commit_for`"
            yield path, message
        for rank, name in enumerate(abort.alerts):
            problem = _cannot_fire(name, alerts, there)
            if problem:
                yield (*path, "alerts", rank), problem
        for rank, name in enumerate(abort.monitors):
            if name in _OF_AGENTS and agents is None:
                yield (*path, "monitors", rank), f"`{name}` requires an `agents` section"
        for key, names in (("alerts", abort.alerts), ("monitors", abort.monitors)):
            twice = next((i for i, name in enumerate(names) if name in names[:i]), None)
            if twice is not None:
                yield (*path, key, twice), f"`{names[twice]}` is listed twice"


def _cannot_fire(name: str, alerts: Any, there: Mapping[str, Any]) -> str | None:
    """Return why an alert rule cannot fire, or None if it can."""
    rules = {rule.name: rule for rule in rules_in_force(alerts)}
    if name in rules:
        part = METRIC[rules[name].metric].part
        return f"`{name}` requires the `{part}` section" if there[part] is None else None
    if not rules:
        return f"`{name}` cannot fire: alerting is disabled"
    if name in shipped_rules():
        return f"`{name}` cannot fire: it is disabled in `alerts.changes`"
    return f"unknown alert rule `{name}`; {hint(name, rules)}"


@needs("adversaries", "faults")
def _versions_come(adversaries: Any, faults: Any) -> Iterator[Finding]:
    """Refuse an attack by a software version that is not rolled out, or that cannot start."""
    rollouts = {fault.name: fault for _, fault in each("faults", faults, Rollout) if fault.name}
    for path, adversary in each("adversaries", adversaries):
        nodes = getattr(adversary, "nodes", None)
        if not isinstance(nodes, RunningVersion):
            continue
        where = (*path, "nodes", "rollout")
        fault = rollouts.get(nodes.rollout)
        if fault is None:
            meant = hint(nodes.rollout, rollouts) if rollouts else "set that `name` on a rollout"
            yield where, f"unknown rollout `{nodes.rollout}`; {meant}"
        elif fault.bad_version is not None and fault.bad_version.factor_micro is None:
            yield (
                where,
                f"the new version in `{nodes.rollout}` fails to start, so no validator runs it: "
                "add a `factor` to its `bad_version`",
            )
        elif isinstance(adversary, Twins) and adversary.cut:
            message = (
                "a software version cannot cut links: set `cut: false`, and add the partition to "
                "`network.rules`"
            )
            yield (*path, "cut"), message
