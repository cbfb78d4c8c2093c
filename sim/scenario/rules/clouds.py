"""Checks of the `clouds` section: networks, firewall rules, key custody and recovery sites."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Network
from itertools import combinations, pairwise
from typing import Any

from sim.faults.effects import FaultEffect, stated_effects
from sim.faults.kinds import KmsThrottle
from sim.protocol.adaptive_quorum import quorum_weight
from sim.scenario.geography import genesis_regions, placed_regions
from sim.scenario.notes.exposure import ids_of
from sim.scenario.rules.faults import unknown_figure
from sim.scenario.rules.rulebook import Finding, expecting, hint, needs
from sim.scenario.sections.checks import needing
from sim.scenario.sections.validators import DEALT_STAKES, Validators
from sim.scenario.stakes import WeightRules, genesis_weights
from sim.settings.quantities import DURATION, SHARE
from sim.world.cloud.deployment import PROVIDERS, default_blocks, has_enough_addresses, partition_of
from sim.world.cloud.settings import (
    ANYWHERE,
    Clouds,
    MetricsTraffic,
    OperatorTraffic,
    Recovery,
    ServiceKeys,
    ValidatorTraffic,
    entry_at,
)
from sim.world.cloud.tunnels import links_between
from sim.world.network.regions import provider_of, zones_of


def refers_to_nobody(name: str, regions: dict[str, int]) -> str | None:
    """Return an error message unless `name` is a region with validators, or the provider of one."""
    names = [*regions, *dict.fromkeys(region.partition(":")[0] for region in regions)]
    if name in names:
        return None
    meant = hint(name, names, f"validators are in {', '.join(regions)}", cutoff=0.6)
    return f"`{name}` has no validators; {meant}"


@needs("clouds", "validators")
def _providers(clouds: Any, validators: Any) -> Iterator[Finding]:
    """Refuse `clouds` if validators run at a provider that deployment plans do not support."""
    if clouds is None:
        return
    for region in placed_regions(validators):
        if region.partition(":")[0] not in PROVIDERS:
            yield (
                ("validators", "placement"),
                f"deployment plans do not support the provider of {region} (supported: "
                f"{', '.join(PROVIDERS)}): place the validators elsewhere, or remove `clouds`",
            )


@needs("clouds", "validators")
def _networks(clouds: Any, validators: Any) -> Iterator[Finding]:
    """Refuse CIDR blocks that name no region in use, are too small, or overlap."""
    if clouds is None:
        return
    regions = placed_regions(validators)
    blocks = default_blocks(list(regions))
    for region, block in clouds.networks.items():
        where = ("clouds", "networks", region)
        unknown = refers_to_nobody(region, regions)
        if unknown or region not in regions:
            yield where, unknown or f"`{region}` is a provider, but networks are defined per region"
            continue
        blocks[region] = block
        zones = len(zones_of(region))
        if not has_enough_addresses(block, zones, regions[region]):
            yield (
                where,
                f"{block} cannot fit {regions[region]} validators in {zones} "
                f"zone{'s' if zones > 1 else ''}: each zone needs a subnet from /28 to /16, in "
                "which the provider reserves 5 addresses; use a /22",
            )
    for (region, block), (other, its) in combinations(blocks.items(), 2):
        if IPv4Network(block).overlaps(IPv4Network(its)):
            key = other if other in clouds.networks else region
            yield (
                ("clouds", "networks", key),
                f"the address ranges of {region} ({block}) and {other} ({its}) overlap, so peering "
                "and tunnels cannot route between them; change one of the ranges",
            )


@needs("clouds", "validators")
def _allowances(clouds: Any, validators: Any) -> Iterator[Finding]:
    """Refuse firewall rules with unknown places, public admin ports or no consensus traffic.

    Also refuse two services on the same port.
    """
    if clouds is None:
        return
    regions = placed_regions(validators)
    for index, each in enumerate(clouds.allow):
        where = ("clouds", "allow", index)
        if isinstance(each, ValidatorTraffic):
            for key, names in (("from", each.source), ("to", each.target)):
                for place, name in enumerate(names):
                    unknown = refers_to_nobody(name, regions)
                    if unknown:
                        yield (*where, key, place), unknown
        elif isinstance(each, OperatorTraffic | MetricsTraffic):
            for place, block in enumerate(each.networks):
                if block == ANYWHERE:
                    yield (
                        (*where, "networks", place),
                        f"{each.kind} traffic cannot be allowed from anywhere, because "
                        "administrative ports must not be public; list the source networks",
                    )
    if not any(isinstance(each, ValidatorTraffic) for each in clouds.allow):
        yield (
            ("clouds", "allow"),
            "no traffic between validators is allowed, so consensus is impossible: add "
            "`{kind: validators}`",
        )
    ports = clouds.ports
    taken = (ports.validators, ports.agents, ports.metrics, ports.administration)
    if len(set(taken)) < len(taken):
        yield ("clouds", "ports"), f"two services use the same port: {', '.join(map(str, taken))}"


@needs("clouds", "validators")
def _tunnels_are_used(clouds: Clouds | None, validators: Validators) -> Iterator[Finding]:
    """Refuse `clouds.tunnels` if no traffic between validators crosses clouds."""
    if clouds is None or clouds.tunnels is None:
        return
    if not links_between(clouds.tunnels, regions := validators.regions()):
        yield (
            ("clouds", "tunnels"),
            f"all validators run on {regions[0].partition(':')[0]}, so no traffic crosses a tunnel "
            "between clouds: place some on another provider, or remove this key",
        )


@needs("clouds", "validators")
def _replicas(clouds: Any, validators: Any) -> Iterator[Finding]:
    """Refuse storage replication between regions that are unknown, equal or not supported."""
    if clouds is None:
        return
    regions = placed_regions(validators)
    for region, target in clouds.replicas.items():
        where = ("clouds", "replicas", region)
        unknown = refers_to_nobody(region, regions) or refers_to_nobody(target, regions)
        if unknown or region not in regions or target not in regions:
            yield where, unknown or "both the replication source and its target must be regions"
        elif region.startswith("az:"):
            yield where, f"Azure always replicates {region} to its paired region: remove this entry"
        elif region == target:
            yield where, f"a replica in {region} would fail with that region: choose another"
        elif partition_of(region) != partition_of(target):
            yield (
                where,
                f"{region} is in {partition_of(region)} and {target} in {partition_of(target)}, "
                "but storage cannot be replicated across clouds; use a region in the same cloud",
            )


@needs("clouds", "validators")
def _history_has_a_place(clouds: Clouds | None, validators: Validators) -> Iterator[Finding]:
    """Refuse `clouds.history` with unknown regions, no store, or more copies than regions."""
    if clouds is None or (history := clouds.history) is None:
        return
    where = ("clouds", "history")
    regions = placed_regions(validators)
    for index, region in enumerate(history.regions):
        if region not in regions:
            unknown = refers_to_nobody(region, regions)
            yield (*where, "regions", index), unknown or f"`{region}` is a provider: name a region"
    if not history.archive_nodes and not history.object_storage:
        yield where, "nothing stores the history: add `object_storage: 2` or `archive_nodes: 2`"
    if history.object_storage > (most := len(set(history.regions or regions))):
        message = f"each copy needs its own region, so the limit is {most}"
        yield (*where, "object_storage"), f"{message}, got {history.object_storage}"


@needs("clouds", "validators", "faults", "compliance")
def _trails_have_records(
    clouds: Any, validators: Any, faults: Any, compliance: Any
) -> Iterator[Finding]:
    """Refuse audit delivery with unknown places or distributions, or no records to deliver."""
    if clouds is None or not clouds.audit.delivery:
        return
    regions = placed_regions(validators)
    wrong: list[Finding] = []
    for place, drawn in clouds.audit.delivery.items():
        where = ("clouds", "audit", "delivery", place)
        unknown = refers_to_nobody(place, regions)
        wrong += [(where, unknown)] if unknown else []
        wrong += unknown_figure(where, drawn)
    yield from wrong
    signed = any(isinstance(each, ServiceKeys) for each in clouds.custody.values())
    if not wrong and not faults and not signed and compliance is None:
        yield (
            ("clouds", "audit", "delivery"),
            "this run produces no audit records to deliver: add faults, a key service "
            "(`clouds.custody`) or `compliance`, or remove this key",
        )


@needs("clouds", "expect")
def _trails_are_measured(clouds: Any, expect: Any) -> Iterator[Finding]:
    """Refuse expectations about cloud audit trails if no delivery is simulated."""
    if clouds is None or not clouds.audit.delivery:
        for path, metric in expecting(expect, needing("trails")):
            yield (
                path,
                f"`{metric}` requires a simulated cloud audit trail: add "
                "`clouds: {audit: {delivery: ...}}`, or remove the expectation",
            )


# -- who holds consensus keys --------------------------------------------------------------------


@needs("clouds", "validators")
def _services_are_used(clouds: Clouds | None, validators: Validators) -> Iterator[Finding]:
    """Refuse key custody in places without validators, or a p99 latency below the median."""
    if clouds is None:
        return
    regions = placed_regions(validators)
    for place, custody in clouds.custody.items():
        where = ("clouds", "custody", place)
        unknown = refers_to_nobody(place, regions)
        if unknown:
            yield where, unknown
        if isinstance(custody, ServiceKeys) and custody.latency_p99_ns < custody.latency_ns:
            yield (
                (*where, "latency_p99"),
                f"must be at least the median ({DURATION.format(custody.latency_ns)}), got "
                f"{DURATION.format(custody.latency_p99_ns)}",
            )


@needs("clouds", "validators", "weight_rules", "faults")
def _key_faults_meet_services(
    clouds: Clouds | None, validators: Validators, weight_rules: WeightRules, faults: Any
) -> Iterator[Finding]:
    """Refuse faults of key services on validators that hold their own keys, by `clouds.custody`."""
    if clouds is None or not clouds.custody:
        return
    homes = validators.placement.each(validators.count)
    remote = {
        region: isinstance(entry_at(clouds.custody, region), ServiceKeys)
        for region in dict.fromkeys(homes)
    }
    for index, fault in enumerate(faults):
        effects = stated_effects(fault)
        if not effects.has(FaultEffect.NO_KEYS, FaultEffect.SLOW_KEYS):
            continue
        where = ("faults", index, "nodes")
        struck = ids_of(fault.nodes, validators, weight_rules)
        if struck is None:
            if not all(remote.values()):
                local = ", ".join(region for region, held in remote.items() if not held)
                yield (
                    where,
                    f"may select validators in {local}, which do not use a key service: select by "
                    "`region` or `provider`",
                )
            struck = []
        for region in dict.fromkeys(homes[node] for node in struck):
            if not remote[region]:
                yield (
                    where,
                    f"validators in {region} do not use a key service, so this fault cannot affect "
                    "them: select others, or change `clouds.custody`",
                )
            elif effects.has(FaultEffect.SLOW_KEYS):
                inside = sum(homes[n] == region for n in struck)
                all_of = homes.count(region)
                if inside < all_of:
                    yield (
                        where,
                        f"affects only {inside} of the {all_of} validators in {region}, which "
                        "share one key service: select the whole region",
                    )
        if isinstance(fault, KmsThrottle) and fault.quota_nhz and fault.per != "region":
            yield (
                ("faults", index),
                "a quota applies per account and region, so the region's validators share it: add "
                "`per: region`",
            )


@needs("clouds", "validators", "expect")
def _services_are_measured(
    clouds: Clouds | None, validators: Validators, expect: Any
) -> Iterator[Finding]:
    """Refuse expectations about key services if no validator keeps its key in one."""
    held = clouds is not None and any(
        isinstance(entry_at(clouds.custody, region), ServiceKeys)
        for region in placed_regions(validators)
    )
    if not held:
        for path, metric in expecting(expect, needing("keys")):
            yield (
                path,
                f"`{metric}` requires a key service, but no validator uses one: add "
                "`clouds: {custody: {aws: {kind: service}}}`, or remove the expectation",
            )


# -- sites where lost regions come up again ------------------------------------------------------

_RECOVERY = ("clouds", "recovery")
_WHOLE = 1_000_000
_ONLY_WITH_SITES = (
    ("survives", "survives"),
    ("records", "records"),
    ("fail_back", "fail_back"),
)


def _sites(clouds: Any) -> Mapping[str, str]:
    return {} if clouds is None else clouds.recovery.sites


@needs("clouds")
def _nothing_to_copy_to(clouds: Any) -> Iterator[Finding]:
    """Refuse recovery settings that lack their standby or sites, and unordered `records`."""
    if clouds is None:
        return
    recovery = clouds.recovery
    if recovery.sites and recovery.standby == "none":
        message = "the sites have no standby: add `standby: warm` or `standby: backup`"
        yield (*_RECOVERY, "sites"), message
    elif recovery.standby == "none" and recovery.stream_bits_per_s != Recovery().stream_bits_per_s:
        yield (*_RECOVERY, "stream"), "there is no standby: add `standby`, or remove this key"
    for name, key in _ONLY_WITH_SITES:
        if not recovery.sites and getattr(recovery, name) != getattr(Recovery(), name):
            message = "has no effect without recovery sites: add `sites`, or remove this key"
            yield (*_RECOVERY, key), message
    times = [each.at_ns for each in recovery.records]
    for place, (earlier, later) in enumerate(pairwise(times)):
        if later <= earlier:
            yield (
                (*_RECOVERY, "records", place + 1, "at"),
                f"{DURATION.format(later)} is not after {DURATION.format(earlier)}: list the "
                "records in time order",
            )


@needs("clouds", "validators")
def _sites_are_elsewhere(clouds: Any, validators: Validators) -> Iterator[Finding]:
    """Refuse recovery sites in unknown regions, or in the failure domain that they protect."""
    regions = list(dict.fromkeys(genesis_regions(validators)))
    for region, site in _sites(clouds).items():
        where = (*_RECOVERY, "sites", region)
        strange = next((name for name in (region, site) if name not in regions), None)
        if strange is not None:
            meant = hint(strange, regions, f"validators are in {', '.join(regions)}", cutoff=0.6)
            yield (
                where,
                f"there are no validators in `{strange}`, and a site uses the links of the "
                f"validators in its region; {meant}",
            )
        elif region == site:
            yield where, f"a site in {region} would fail with that region: choose another"
        elif clouds.recovery.survives == "provider" and provider_of(region) == provider_of(site):
            yield (
                where,
                f"{site} and {region} would both fail in an outage of {provider_of(region)}, which "
                "the site must survive: choose a region of another provider",
            )


@needs("clouds", "validators", "weights", "quorum", "ledger", "protocol")
def _copies_outlast_what_they_are_for(
    clouds: Any, validators: Validators, weights: Any, quorum: Any, ledger: Any, protocol: Any
) -> Iterator[Finding]:
    """Refuse a region without a recovery site if losing it, or its provider, leaves no quorum."""
    sites = _sites(clouds)
    if not sites or isinstance(validators.stake, DEALT_STAKES):
        # If stakes are assigned at random, the weight of a region is not known yet.
        return
    if not WeightRules(weights, ledger).are_known(validators):
        return
    table = genesis_weights(validators, weights, ledger=ledger if protocol.has_ledger else None)
    needed = quorum_weight(table.total, quorum.initial_level, quorum.levels_ppm)
    regions = genesis_regions(validators)
    homes = regions
    if clouds.recovery.survives == "provider":
        homes = [provider_of(region) for region in regions]
    for lost in dict.fromkeys(homes):
        gone = [node for node, home in enumerate(homes) if home == lost]
        left = table.total - sum(table.weights[node] for node in gone)
        if left >= needed:
            continue
        for region in dict.fromkeys(regions[node] for node in gone):
            if region not in sites:
                share = SHARE.format(left * _WHOLE // table.total)
                yield (
                    (*_RECOVERY, "sites"),
                    f"an outage of {lost} leaves {share} of the weight, which is not a quorum, and "
                    f"{region} has no recovery site: add one, or place the validators so that a "
                    "quorum survives",
                )


@needs("clouds")
def _keys_move(clouds: Any) -> Iterator[Finding]:
    """Refuse a recovery site for a region whose keys are in its regional key service."""
    for region, site in _sites(clouds).items():
        if isinstance(entry_at(clouds.custody, region), ServiceKeys):
            yield (
                (*_RECOVERY, "sites", region),
                f"the keys for {region} are in its regional key service and cannot be used in "
                f"{site}: store them on the validators, or remove this site",
            )


@needs("clouds", "agents", "adversaries", "compliance")
def _only_validators_move(
    clouds: Any, agents: Any, adversaries: Any, compliance: Any
) -> Iterator[Finding]:
    """Refuse recovery sites together with agents, adversaries or compliance."""
    if not _sites(clouds):
        return
    where = (*_RECOVERY, "sites")
    if agents is not None:
        yield (
            where,
            "agents cannot fail over to a recovery site with their validators: remove `agents`",
        )
    if adversaries:
        message = "Byzantine validators cannot fail over to a recovery site: remove `adversaries`"
        yield where, message
    if compliance is not None:
        yield where, "compliance services cannot fail over to a recovery site: remove `compliance`"


@needs("clouds", "validators", "consensus", "duration")
def _copies_are_whole(
    clouds: Any, validators: Validators, consensus: Any, duration: int
) -> Iterator[Finding]:
    """Refuse recovery sites unless validators retain every block of the run."""
    if not _sites(clouds):
        return
    if validators.disk and (validators.disk.retention_ns or duration) < duration:
        yield (
            ("validators", "disk", "retention"),
            "a validator at a recovery site needs every block of the run: set at least "
            f"{DURATION.format(duration)}",
        )
    interval = consensus.min_block_interval_ns
    kept = consensus.store_blocks
    if interval * kept < duration:
        blocks = f"{-(-duration // interval):,}" if interval else "any number"
        advice = "set `consensus.min_block_interval`"
        if interval:
            advice = f"set `consensus.store_blocks: {-(-duration // interval)}`"
        yield (
            (*_RECOVERY, "sites"),
            f"a validator at a recovery site needs every block of the run, but {blocks} could be "
            f"committed in {DURATION.format(duration)} and validators keep only {kept:,}: {advice}",
        )
