"""The line items of a month: machines, transfer, storage and services, by region."""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import cycle, islice

from sim.analysis.cost.price_rows import UNITS
from sim.analysis.cost.prices import HOURS_PER_MONTH, Prices, Tiers, mean_usd, price_table
from sim.analysis.cost.usage import REPLICATION, TO_AGENTS, Usage
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario import demand, sizing
from sim.scenario.model import Scenario
from sim.scenario.notes.offered import online_share
from sim.scenario.sizing import MachineGroup
from sim.world.cloud.custody import custody_of
from sim.world.cloud.deployment import PROVIDERS, endpoints, partition_of
from sim.world.cloud.limits import (
    Volumes,
    gateway_bits_per_s,
    most_volumes,
    needs_transit,
    tunnel_counts,
    tunnel_units,
    volumes_for,
)
from sim.world.cloud.machines import GIB
from sim.world.cloud.settings import ChainHistory, Clouds
from sim.world.cloud.zones import zone_count
from sim.world.network.regions import spread_over_zones

MONTH_S = HOURS_PER_MONTH * 3_600
ITEMS = (
    "machines",
    "egress between zones",
    "egress between regions",
    "egress between clouds",
    "egress to agents",
    "disks",
    "backups",
    "archive nodes",
    "object storage",
    "key services",
    "tunnels",
    "clusters",
    "load balancers",
    "edge gateways",
)
"""The kinds of lines, in the order of a bill."""
MACHINES, ZONES, REGIONS, CLOUDS, AGENTS, DISKS, BACKUPS, ARCHIVES, OBJECTS = ITEMS[:9]
KEYS, TUNNELS, CLUSTERS, BALANCERS, EDGES = ITEMS[9:]
STORAGE = (DISKS, BACKUPS, ARCHIVES, OBJECTS)
EGRESS = (ZONES, REGIONS, CLOUDS, AGENTS)
_CONNECTIONS_PER_UNIT = 100_000
"""AWS charges as much for an hour of so many connections as for one GiB, if that is more (AWS,
"Elastic Load Balancing pricing")."""
TRAFFIC = {
    "batches": "transaction batches",
    "consensus": "consensus",
    "gateways": "messages and directory",
    "services": "services",
    REPLICATION: "replication to standbys",
    TO_AGENTS: "messages and answers to agents",
}
"""The lanes of the table `traffic` in words."""


@dataclass(frozen=True, slots=True)
class BillLine:
    """What one region pays for one thing in a month.

    `detail` is the machine type or the kind of traffic, and `to` the region that receives a
    transfer between regions. `usd_per_unit` is the mean over all tiers, or None if the price is
    missing. `priced_as` is the item of the price table, and `tiers` are its rows.
    """

    item: str
    region: str
    detail: str
    quantity: float
    usd_per_unit: float | None
    priced_as: str
    tiers: Tiers
    to: str = ""
    machine_type: str = ""
    reserved_share: float = 1.0
    """The share of the amount that remains with a one-year reservation."""

    @property
    def unit(self) -> str:
        """The unit of the quantity."""
        return UNITS[self.priced_as]

    @property
    def usd(self) -> float | None:
        """The amount, or None if the price is missing."""
        return None if self.usd_per_unit is None else self.quantity * self.usd_per_unit

    @property
    def is_assumed(self) -> bool:
        """Whether the line uses a price that has no source."""
        return any(tier.is_assumed for tier in self.tiers)

    @property
    def source(self) -> str:
        """The source of the price, or what is assumed about it."""
        if not self.tiers:
            return "missing"
        tier = next((tier for tier in self.tiers if tier.is_assumed), self.tiers[0])
        return tier.source or ": ".join(filter(None, ("assumption", tier.note)))


def _priced_line(
    item: str, region: str, detail: str, amount: float, kind: str, prices: Prices
) -> BillLine:
    tiers = prices.find(kind, region)
    return BillLine(item, region, detail, amount, mean_usd(tiers, amount), kind, tiers)


def _volume_line(region: str, role: str, count: int, bought: Volumes, prices: Prices) -> BillLine:
    """Return the line item for `count` machines that each have the volumes `bought`."""
    detail = f"{role}: {bought.number} x {bought.kind}"
    gib = count * bought.number * bought.gib
    line = _priced_line(DISKS, region, detail, gib, "disk", prices)
    return replace(line, usd_per_unit=line.usd_per_unit and line.usd_per_unit * bought.price_factor)


def _with_standbys(
    scenario: Scenario, groups: Sequence[MachineGroup]
) -> Iterator[tuple[str, MachineGroup, bool]]:
    """Yield each group with the region that pays for it, and whether it is a warm standby."""
    yield from ((group.region, group, False) for group in groups)
    if scenario.clouds is None or (recovery := scenario.clouds.recovery).standby != "warm":
        return
    for group in groups:
        if (
            site := recovery.sites.get(group.region) if recovery.sites else group.region
        ) is not None:
            yield site, sizing.move_group(scenario, group, site), True


def machine_lines(
    scenario: Scenario, groups: Sequence[MachineGroup], prices: Prices
) -> Iterator[BillLine]:
    """Yield the machines of validators, candidates and warm standbys, which run all month."""
    for region, group, is_standby in _with_standbys(scenario, groups):
        yield _machine_line(MACHINES, region, group, ", standby" * is_standby, prices)


def _machine_line(
    item: str, region: str, group: MachineGroup, role: str, prices: Prices
) -> BillLine:
    """Return the line item for a month of instance hours of a group of machines."""
    machine = group.machine
    hours = group.count * HOURS_PER_MONTH
    name, kind = (machine.name, machine.type) if machine else ("unknown type",) * 2
    tiers = prices.find("machine", region, type=kind) if machine else ()
    usd = mean_usd(tiers, hours)
    # A user's own price may already be that of a contract.
    is_listed = usd == mean_usd(price_table().find("machine", region, type=kind), hours)
    share = (is_listed and mean_usd(prices.find("reserved", region), 1)) or 1.0
    return BillLine(item, region, name + role, hours, usd, "machine", tiers, "", kind, share)


def edge_lines(scenario: Scenario, prices: Prices) -> Iterator[BillLine]:
    """Yield the edge gateways and their system disks."""
    for group in sizing.edge_fleet(scenario):
        system = volumes_for(group.region, sizing.SYSTEM_DISK_GIB)
        yield _machine_line(EDGES, group.region, group, "", prices)
        yield _volume_line(group.region, "edge system", group.count, system, prices)


def balancer_lines(scenario: Scenario, usage: Usage, prices: Prices) -> Iterator[BillLine]:
    """Yield each region's load balancer for agents, and what passes it in both directions."""
    if (agents := scenario.agents) is None:
        return
    serving = demand.serving(scenario)
    online = agents.count * online_share(agents)
    sent = sum(rate * size for rate, size in demand.mean_flows(scenario).values())
    shares = defaultdict[str, float](float)
    delivered = defaultdict[str, float](float)
    for home, count in zip(agents.placement.regions, agents.placement.counts(PPM), strict=True):
        shares[serving[home]] += count / PPM
    for (lane, _, target), rate in usage.bytes_per_s.items():
        delivered[serving.get(target, target)] += rate * (lane == TO_AGENTS)
    for region in dict.fromkeys(scenario.validators.regions()):
        if _provider(region) in PROVIDERS:
            gib = (sent * shares[region] + delivered[region]) * MONTH_S / GIB
            if _provider(region) == "aws":
                gib = max(gib, online * shares[region] / _CONNECTIONS_PER_UNIT * HOURS_PER_MONTH)
            yield _priced_line(BALANCERS, region, "hours", HOURS_PER_MONTH, "balancer", prices)
            yield _priced_line(BALANCERS, region, "traffic", gib, "balanced", prices)


def storage_lines(
    scenario: Scenario,
    groups: Sequence[MachineGroup],
    growth: sizing.Growth,
    prices: Prices,
    age_s: float = math.inf,
) -> Iterator[BillLine]:
    """Yield the disks, backups, archive nodes and object storage of a chain of some age.

    Volumes of no stated size are enlarged as the chain grows.
    """
    chains = sizing.volumes(sizing.retaining(scenario, min(age_s, sizing.retention_s(scenario))))
    for region, group, is_standby in _with_standbys(scenario, groups):
        is_local = sizing.local_disk_bytes(scenario, group.machine)
        chain = None if is_local else chains[_provider(region)]
        yield from _disk_lines(region, "standby " * is_standby, group.count, chain, prices)
    yield from _backup_lines(scenario, growth, prices, age_s)
    for group, chain in archive_nodes(scenario, groups, age_s):
        region = group.region
        yield _machine_line(ARCHIVES, region, group, "", prices)
        disks = _disk_lines(region, "", group.count, chain, prices)
        yield from (replace(line, item=ARCHIVES) for line in disks)
        # A validator of the region feeds each node, and is taken to be in another zone.
        fed = group.count * growth.bytes_per_s * MONTH_S / GIB
        yield _priced_line(ARCHIVES, region, "transfer", fed, "zone", prices)
    if scenario.clouds and (history := scenario.clouds.history):
        stored = growth.bytes_per_s * min(age_s, history.retention_ns / SECOND_NS) / GIB
        # Each block is one object. An upload within the region has no charge for transfer.
        writes = growth.blocks_per_s * MONTH_S / 10_000
        for region in _spread_over_regions(scenario, history, history.object_storage):
            yield _priced_line(OBJECTS, region, "chain", stored, "object", prices)
            yield _priced_line(OBJECTS, region, "writes", writes, "write", prices)


def _disk_lines(
    region: str, whose: str, count: int, chain: Volumes | None, prices: Prices
) -> Iterator[BillLine]:
    """Yield line items for `count` machines' system disks, chain disks and extra throughput."""
    system = volumes_for(region, sizing.SYSTEM_DISK_GIB)
    yield _volume_line(region, f"{whose}system", count, system, prices)
    if chain is not None:
        yield _volume_line(region, f"{whose}chain", count, chain, prices)
        if extra := count * chain.number * chain.extra_mib_per_s:
            yield _priced_line(DISKS, region, f"{whose}throughput", extra, "throughput", prices)


def _backup_lines(
    scenario: Scenario, growth: sizing.Growth, prices: Prices, age_s: float
) -> Iterator[BillLine]:
    """Yield the backups of the disks on AWS, or anywhere if the scenario has `clouds`.

    Backups are incremental: the newest holds all that a disk keeps, and each earlier one what was
    pruned before the next.
    """
    backups = (scenario.clouds or Clouds()).backups
    every_s = backups.every_ns / SECOND_NS
    most = max(0, backups.keep_ns // backups.every_ns - 1)
    stored = float(sizing.state_bytes(scenario))
    for rate, kept_s in sizing.kept_streams(scenario, growth):
        earlier = min(most, max(0, age_s - kept_s) / every_s)
        stored += rate * (min(age_s, kept_s) + earlier * min(every_s, kept_s))
    for region, count in backups.counts(scenario.validators.regions()).items():
        if scenario.clouds is not None or _provider(region) == "aws":
            yield _priced_line(BACKUPS, region, "chain", count * stored / GIB, "backup", prices)


def _spread_over_regions(scenario: Scenario, history: ChainHistory, count: int) -> Counter[str]:
    regions = dict.fromkeys(history.regions or scenario.validators.regions())
    return Counter(islice(cycle(regions), count))


def archive_nodes(
    scenario: Scenario, groups: Sequence[MachineGroup], age_s: float = math.inf
) -> Iterator[tuple[MachineGroup, Volumes]]:
    """Yield the archive nodes of each region, with the volumes of one."""
    if scenario.clouds and (history := scenario.clouds.history) and history.archive_nodes:
        kept_s = min(age_s, history.retention_ns / SECOND_NS)
        bought = sizing.volumes(sizing.retaining(scenario, kept_s, size_bytes=None, payload=True))
        for region, count in _spread_over_regions(scenario, history, history.archive_nodes).items():
            group = next(each for each in groups if each.region == region)
            yield replace(group, count=count), bought[_provider(region)]


def archive_shortages(scenario: Scenario, groups: Sequence[MachineGroup]) -> list[str]:
    """Return a sentence for each type of archive node that cannot attach its volumes."""
    found = (
        sizing.volume_shortage(own, most_volumes(machine), f"an archive node on {machine.name}")
        for group, own in archive_nodes(scenario, groups)
        if (machine := group.machine)
    )
    return list(dict.fromkeys(filter(None, found)))


def key_lines(scenario: Scenario, usage: Usage, prices: Prices) -> Iterator[BillLine]:
    """Yield the keys and signatures of the regions in which a key service signs."""
    for region, count in Counter(scenario.validators.regions()).items():
        if custody_of(scenario.clouds, region) is not None:
            signatures = usage.signatures_per_s.get(region, 0) * MONTH_S / 10_000
            yield _priced_line(KEYS, region, "keys", count, "key", prices)
            yield _priced_line(KEYS, region, "signatures", signatures, "signature", prices)


def cluster_lines(
    scenario: Scenario, groups: Sequence[MachineGroup], prices: Prices
) -> Iterator[BillLine]:
    """Yield what the exported template of each region has besides machines and disks."""
    for region, machine in {group.region: group.machine for group in groups}.items():
        if machine is not None and _provider(region) in PROVIDERS:
            yield _priced_line(CLUSTERS, region, "Kubernetes", HOURS_PER_MONTH, "cluster", prices)
            yield _priced_line(CLUSTERS, region, "key of the disks", 1, "key", prices)
        if machine is not None and _provider(region) == "aws":
            services = endpoints(custody_of(scenario.clouds, region))
            hours = len(services) * zone_count(region, machine.type) * HOURS_PER_MONTH
            yield _priced_line(CLUSTERS, region, "endpoints", hours, "endpoint", prices)


def tunnel_lines(scenario: Scenario, usage: Usage, prices: Prices) -> Iterator[BillLine]:
    """Yield the tunnels between regions that cannot be peered; see `sizing.tunnel_rates`.

    A transit gateway of AWS charges for the attachment of the network and of each tunnel, and for
    the bytes in both directions.
    """
    rates = usage.tunnel_rates(scenario)
    counts = tunnel_counts(rates)
    carried = gateway_bits_per_s(rates)
    for region, units in tunnel_units(rates, is_vpn=sizing.has_largest_vpn(scenario)).items():
        detail = f"{units} x 1.25 Gbit/s"
        yield _priced_line(TUNNELS, region, detail, units * HOURS_PER_MONTH, "tunnel", prices)
        if needs_transit(region, units, carried[region]):
            pairs = [{region, there} for there in counts[region]]
            rate = sum(r for (_, *pair), r in usage.bytes_per_s.items() if set(pair) in pairs)
            hours = (units + 1) * HOURS_PER_MONTH
            gib = rate * MONTH_S / GIB
            yield _priced_line(TUNNELS, region, "transit gateway", hours, "attachment", prices)
            yield _priced_line(TUNNELS, region, "transit gateway's traffic", gib, "transit", prices)


def transfer_lines(scenario: Scenario, usage: Usage, prices: Prices) -> Iterator[BillLine]:
    """Yield the bytes that leave a zone, by the region that sends them.

    Bytes to another provider or to agents cross the internet. Both count toward the same tiers.
    On Azure, the receiver pays too for what comes through a peering. A standby without a
    named site is taken to be in another region of the same provider.
    """
    validators = Counter(scenario.validators.regions())
    serving = demand.serving(scenario)
    amounts = defaultdict[tuple[str, str, str, str], float](float)
    is_zoned = scenario.agents is not None and scenario.agents.has_zone_relays
    for (lane, source, target), rate in usage.bytes_per_s.items():
        detail = TRAFFIC.get(lane, lane)
        amount = rate * MONTH_S / GIB
        if lane == TO_AGENTS:
            amounts[AGENTS, serving.get(target, target), detail, ""] += amount
        elif source == target:
            share = _crossing(source, validators[source], once=is_zoned and lane == "batches")
            amounts[ZONES, source, detail, ""] += amount * share
        elif not target or _provider(source) == _provider(target):
            amounts[REGIONS, source, detail, target] += amount
        else:
            amounts[CLOUDS, source, detail, ""] += amount
    internet = defaultdict[str, float](float)
    for (item, region, _, _), amount in amounts.items():
        internet[region] += amount * (item in (CLOUDS, AGENTS))
    for (item, region, detail, to), amount in amounts.items():
        if amount > 0:
            kind = {ZONES: "zone", REGIONS: "region"}.get(item, "internet")
            whole = internet[region] if kind == "internet" else amount
            tiers = tuple(t for t in prices.find(kind, region, to) if t.above_gib < whole)
            yield BillLine(item, region, detail, amount, mean_usd(tiers, whole), kind, tiers, to)
            if _provider(to) == "az" and partition_of(to) == partition_of(region):
                yield _priced_line(item, to, detail, amount, "peering", prices)


def _provider(region: str) -> str:
    """Return a region's provider. A place outside the clouds is a provider of its own."""
    return region.partition(":")[0]


def _crossing(region: str, validators: int, *, once: bool) -> float:
    """Return the share of the bytes between a region's validators that leave their zone.

    All pairs send alike, unless what goes to all validators enters each zone only `once`.
    """
    if validators < 2:
        return 0.0
    zones = Counter(spread_over_zones([region] * validators)).values()
    if once:
        return (len(zones) - 1) / (validators - 1)
    return 1 - sum(n * (n - 1) for n in zones) / (validators * (validators - 1))
