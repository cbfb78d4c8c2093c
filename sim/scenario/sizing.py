"""What a scenario's validators need in memory and on disk, and the machines that they run on.

A validator whose scenario names no machine type for its provider gets an assumed one, which has at
least the bandwidth and cores that are simulated, until a run shows what it needs (`cost.fitting`).
The needs are estimates. Exceeding one fails a verdict, but only links between clouds slow a run.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from sim.protocol.units import SECOND_NS
from sim.scenario import spikes
from sim.scenario.demand import at_fullest, at_mean, busiest_times, serving
from sim.scenario.gateways import gateways_and_regions
from sim.scenario.hardware import Hardware, hardware_of
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import view_s
from sim.scenario.notes.offered import offered_requests, online_share
from sim.scenario.sections.chain import Crypto
from sim.scenario.sections.state_sync import application_bytes
from sim.scenario.sections.validators import Workers
from sim.settings.quantities import plural
from sim.world.agents.settings import Messages, Transactions
from sim.world.cloud.limits import (
    RegionRates,
    Volumes,
    gateway_bits_per_s,
    most_connections,
    most_volumes,
    provider_limit,
    volumes_for,
)
from sim.world.cloud.machine_types import machine_types
from sim.world.cloud.machines import GIB, Disk, Machine
from sim.world.cloud.settings import Tunnels
from sim.world.cloud.tunnels import CloudLink, links_between, pair_rates, region_of
from sim.world.cloud.zones import is_offered
from sim.world.crypto import schemes
from sim.world.crypto.costs import load_costs
from sim.world.crypto.suites import PUBLIC_KEY_BYTES

DAY_S = 86_400
RETENTION_S = 2 * DAY_S
"""What a validator keeps by default. Sui recommends two epochs, of a day each, for validators."""
_FEWEST_BLOCKS = 16
"""The lowest `consensus.store_blocks`, which snapshots need."""
SYSTEM_DISK_GIB = 200
"""The disk of each machine for its operating system, images and logs (assumption)."""
VOLUME_STEP_GIB = 100
"""Volumes are sized in multiples of this."""
VOLUME_MARGIN = 1.25
"""Volumes and tunnels are this much larger and faster than they must be (assumption)."""
BURST_FACTOR = 10
"""A link of this many times a second's traffic passes it without delay even as a single burst,
since it absorbs 100 ms at its rate."""
BASE_MEMORY_BYTES = 4 * GIB
"""Memory for the operating system and a validator without load (assumption)."""
_MEMORY_PRECISION = 1.01
"""The estimate of the memory fails a machine only if it is above this many times its size."""
ASSUMED = (
    "An assumed machine type is the provider's smallest general-purpose type with the simulated "
    "bandwidth and cores; set `validators.machine` to choose another."
)
FITTED = (
    "An assumed machine type is the cheapest that holds the run's peak load plus a quarter, and "
    "any stated bandwidth and workers. The run did not use it, so its latencies are a lower "
    "bound; set `validators.machine` to confirm them."
)
EDGES_ASSUMED = (
    "Edge gateways are not simulated: the hop to their validator takes no time and they never fail "
    "independently, so latency and availability are optimistic. Their machine type is assumed, "
    "with one core per `ingress` and `egress` server."
)
_USUAL_FAMILIES = ("aws:m6i.", "az:Standard_D")
"""The general-purpose families from which a type is assumed, on Azure those of version 5."""


@dataclass(frozen=True, slots=True)
class Growth:
    """How fast the committed chain grows on each validator's disk."""

    blocks_per_s: float
    block_bytes_per_s: float
    """The blocks themselves, with their certificates."""
    payload_bytes_per_s: float
    """The transaction batches that the blocks refer to."""

    @property
    def bytes_per_s(self) -> float:
        """Blocks and batches together."""
        return self.block_bytes_per_s + self.payload_bytes_per_s


@dataclass(frozen=True, slots=True)
class MachineGroup:
    """The validators of one region that run on the same type of machine.

    `machine` is None if no type is known for the region's provider. `simulated` is the bandwidth
    and the workers that each of the validators has in a run or, with `is_fitted`, needed in one.
    """

    region: str
    machine: Machine | None
    is_assumed: bool
    simulated: Hardware
    count: int
    is_fitted: bool = False


def expected_growth(scenario: Scenario, *, at_peak: bool = False) -> Growth:
    """Return the growth of the chain at the scenario's mean or highest load, without a run.

    Every validator is taken to sign every block, which overstates the size of certificates.
    """
    scenario = spikes.at_peak(busiest_times(scenario)[0].scenario) if at_peak else at_mean(scenario)
    blocks_per_s = 1 / view_s(scenario)
    costs = load_costs(scenario.crypto.costs, scenario.crypto.suite)
    sizes = schemes.sizes_and_costs(scenario.signatures, costs)[0]
    signatures = 2 if sizes.aggregated else scenario.validators.count + 1
    blocks = blocks_per_s * signatures * sizes.signature
    payload = 0.0
    if scenario.agents is not None and (sent := scenario.agents.workload.transactions):
        payload = _bytes_per_s(scenario, "transactions", sent)
    if (clients := scenario.clients) is not None:
        payload += clients.profile().mean_nhz(0, scenario.duration_ns) / 1e9 * clients.size_bytes
    return Growth(blocks_per_s, blocks, payload)


def _bytes_per_s(scenario: Scenario, name: str, flow: Messages | Transactions) -> float:
    per_s = offered_requests(scenario)[name] * SECOND_NS / scenario.duration_ns
    return per_s * (flow.size_bytes + flow.size_spread_bytes / 2)


def state_bytes(scenario: Scenario) -> int:
    """Return the state on a validator's disk, which is what a snapshot holds."""
    ledger = len(scenario.validators.regions()) * PUBLIC_KEY_BYTES
    return ledger + application_bytes(scenario.consensus.state_sync, scenario.agents)


def retention_s(scenario: Scenario) -> float:
    """Return how long a validator keeps a block on its own disk."""
    return ((scenario.validators.disk or Disk()).retention_ns or 0) / SECOND_NS or RETENTION_S


def history_s(scenario: Scenario) -> float:
    """Return how long a block stays available from validators, archive nodes or object storage."""
    history = scenario.clouds.history if scenario.clouds else None
    return max(retention_s(scenario), history.retention_ns / SECOND_NS if history else 0)


def served_blocks(scenario: Scenario) -> int:
    """Return how many blocks a simulated validator keeps for its peers.

    A retention that ends within the run is converted to blocks at the expected block time, as an
    operator does for `min-retain-blocks` of the Cosmos SDK.
    """
    most = scenario.consensus.store_blocks
    stated_ns = (scenario.validators.disk or Disk()).retention_ns
    if stated_ns is None or stated_ns >= scenario.duration_ns:
        return most
    return min(most, max(_FEWEST_BLOCKS, math.ceil(retention_s(scenario) / view_s(scenario))))


def retaining(scenario: Scenario, seconds: float, **changes: Any) -> Scenario:
    """Return the scenario with another retention, and other `changes`, on the validators' disks."""
    retention_ns = max(1, round(seconds * SECOND_NS))
    disk = replace(scenario.validators.disk or Disk(), retention_ns=retention_ns, **changes)
    return replace(scenario, validators=replace(scenario.validators, disk=disk))


def _as_stated(scenario: Scenario) -> Scenario:
    """Return a scenario whose disks must hold only the retention that it states or simulates.

    The default retention is an assumption of the bill, and must not fail a verdict.
    """
    if (scenario.validators.disk or Disk()).retention_ns:
        return scenario
    return retaining(scenario, scenario.consensus.store_blocks * view_s(scenario))


def kept_streams(scenario: Scenario, growth: Growth) -> list[tuple[float, float]]:
    """Return the bytes per second of blocks and of batches, each with the seconds that it stays."""
    kept_s = payload_s = retention_s(scenario)
    if not (scenario.validators.disk or Disk()).payload and growth.blocks_per_s:
        payload_s = min(kept_s, scenario.consensus.store_blocks / growth.blocks_per_s)
    return [(growth.block_bytes_per_s, kept_s), (growth.payload_bytes_per_s, payload_s)]


def kept_bytes(scenario: Scenario, growth: Growth) -> float:
    """Return a validator's use of its disk once old blocks are deleted as fast as new ones come."""
    return state_bytes(scenario) + sum(rate * span for rate, span in kept_streams(scenario, growth))


def _expected_bytes(scenario: Scenario) -> float:
    """Return the most that a disk will hold. A history of less than a day may be all peak.

    A spike fills only as much of the history as it lasts.
    """
    retention_ns = round(retention_s(scenario) * SECOND_NS)
    scenario = spikes.at_fullest(scenario, retention_ns)
    if retention_ns < DAY_S * SECOND_NS:
        return kept_bytes(scenario, expected_growth(scenario, at_peak=True))
    return kept_bytes(scenario, expected_growth(at_fullest(scenario, retention_ns)))


def volume_gib(scenario: Scenario) -> int:
    """Return the size of each validator's volume: the stated one, or one that is large enough."""
    stated = (scenario.validators.disk or Disk()).size_bytes
    if stated is not None:
        return -(-stated // GIB)
    needed = VOLUME_MARGIN * _expected_bytes(scenario) / GIB
    return max(1, math.ceil(needed / VOLUME_STEP_GIB)) * VOLUME_STEP_GIB


def write_bytes_per_s(scenario: Scenario) -> int:
    """Return the speed of each validator's disk: the stated one, or one that takes the peak."""
    needed = VOLUME_MARGIN * expected_growth(scenario, at_peak=True).bytes_per_s
    stated = (scenario.validators.disk or Disk()).write_per_second_bytes
    return stated or math.ceil(needed / 1e6) * 10**6


def volumes(scenario: Scenario) -> dict[str, Volumes]:
    """Return the volumes of one validator at each provider, those of standbys included."""
    gib = volume_gib(scenario)
    speed = write_bytes_per_s(scenario)
    sites = scenario.clouds.recovery.sites.values() if scenario.clouds else ()
    providers = (region.partition(":")[0] for region in (*scenario.validators.regions(), *sites))
    return {name: volumes_for(name, gib, speed) for name in dict.fromkeys(providers)}


def volume_shortage(bought: Volumes, most: float, machine: str) -> str:
    """Say that a machine cannot attach so many volumes, or return "" if it can."""
    return (
        f"{machine} attaches at most {most:g} volumes, but the disk's size and speed require "
        f"{bought.number:,} volumes of {bought.gib:,} GiB ({bought.kind})"
    ) * (bought.number > most)


def stated_tunnels(scenario: Scenario) -> Tunnels | None:
    """Return `clouds.tunnels`, or None if the scenario does not state it."""
    return None if scenario.clouds is None else scenario.clouds.tunnels


def has_largest_vpn(scenario: Scenario) -> bool:
    """Return whether traffic between clouds is limited by the largest VPN that is on sale."""
    return scenario.network.between_clouds == "limited" and stated_tunnels(scenario) is None


def cloud_links(scenario: Scenario, sites: Iterable[str] = ()) -> list[CloudLink]:
    """Return the links between the clouds of the validators, or of `sites`, that a run has."""
    stated = stated_tunnels(scenario)
    if stated is None and not has_largest_vpn(scenario):
        return []
    return links_between(stated, sites or scenario.validators.regions())


def tunnel_rates(scenario: Scenario, peaks: RegionRates | None) -> RegionRates:
    """Return the rates for which tunnels are bought, given the peak traffic if it is known.

    A pair of regions gets the link that it has in a run. Unless that link is stated for the pair,
    a smaller one that would delay nothing suffices. Without a link, the peak is bought.
    """
    rates = pair_rates(cloud_links(scenario))
    stated = stated_tunnels(scenario)
    used = defaultdict[tuple[str, str], float](float)
    for (here, there), rate in (peaks or {}).items():
        used[region_of(here), region_of(there)] += rate
    if peaks is not None and (stated is None or stated.between == "providers"):
        rates = {pair: min(most, BURST_FACTOR * used[pair]) for pair, most in rates.items()}
    return {pair: VOLUME_MARGIN * rate for pair, rate in used.items()} | rates


class ProviderUse(NamedTuple):
    """A limit of a provider in words, with a region and the share of the limit that it uses."""

    name: str
    region: str
    used: float
    is_of_connections: bool = False


def provider_uses(
    scenario: Scenario, connections: Mapping[str, float], rates: RegionRates
) -> Iterator[ProviderUse]:
    """Yield the use of each limit of a provider, given the `connections` of one machine by region.

    A limit that the scenario states takes the place of the provider's. A VPN gateway is left out
    if the run enforces its limit.
    """
    if connections and not scenario.validators.max_connections:
        for region, most in _connection_limits(scenario).items():
            if most < math.inf and region in connections:
                name = f"limit of {most:,.0f} connections per machine"
                yield ProviderUse(name, region, connections[region] / most, is_of_connections=True)
    for region, rate in gateway_bits_per_s({} if cloud_links(scenario) else rates).items():
        if (most := provider_limit(region, "gateway_bits_per_s")) < math.inf:
            name = f"limit of {most / 1e9:g} Gbit/s per VPN gateway"
            yield ProviderUse(name, region, rate / most)


def _connection_limits(scenario: Scenario) -> dict[str, float]:
    """Return each region's limit for its edge gateways, or else for its smallest validator."""
    limits: dict[str, float] = {}
    for group in fleet(scenario):
        most = most_connections(group.region, group.machine)
        limits[group.region] = min(most, limits.get(group.region, math.inf))
    for group in edge_fleet(scenario):
        limits[group.region] = most_connections(group.region, group.machine)
    return limits


def exceeded_limits(uses: Iterable[ProviderUse]) -> list[str]:
    """Name the busiest region that exceeds each limit of `provider_uses`."""
    over = {use.name: use for use in sorted(uses, key=lambda use: use.used) if use.used > 1}
    return [f"{use.region} needs {use.used * 100:.0f} % of the {use.name}" for use in over.values()]


def crowding_notes(scenario: Scenario) -> list[str]:
    """Name the limits on connections that the online agents exceed even if no gateway fails."""
    if (agents := scenario.agents) is None:
        return []
    validators = Counter(scenario.validators.regions())
    gateways = serving(scenario)
    connections = defaultdict[str, float](float)
    homes = zip(agents.placement.regions, agents.placement.counts(agents.count), strict=True)
    for home, count in homes:
        region = gateways[home]
        machines = validators[region] * max(1, agents.edges_in(region))
        connections[region] += count * online_share(agents) / machines
    return [
        f"{text} (estimated)" for text in exceeded_limits(provider_uses(scenario, connections, {}))
    ]


def local_disk_bytes(scenario: Scenario, machine: Machine | None) -> int:
    """Return the size of the machine's local disk if it takes the place of a volume, else 0."""
    is_stated = (scenario.validators.disk or Disk()).size_bytes is not None
    return 0 if is_stated or machine is None else machine.disk_bytes


def disk_bytes(scenario: Scenario, groups: Iterable[MachineGroup]) -> int:
    """Return the size of the smallest disk on which one of the validators keeps its chain."""
    volume = volume_gib(scenario) * GIB
    return min(local_disk_bytes(scenario, group.machine) or volume for group in groups)


def memory_bytes(scenario: Scenario) -> int:
    """Return the memory that a validator needs if agents are spread evenly over all validators.

    It holds its shares of the directory and of the messages for offline agents, and the transaction
    batches that arrive during the longest view, both at the busiest time.
    """
    scenario = spikes.at_peak(busiest_times(scenario)[0].scenario)
    waiting_s = scenario.consensus.longest_timer_ns / SECOND_NS
    needed = expected_growth(scenario, at_peak=True).payload_bytes_per_s * waiting_s
    if (agents := scenario.agents) is not None:
        regions = gateways_and_regions(agents, scenario.validators)[1]
        records = agents.count * agents.directory.replica_slots(regions)
        needed += records * agents.directory.record_bytes / scenario.validators.count
    if agents is not None and (sent := agents.workload.messages):
        away = 1 - online_share(agents)
        store = agents.store
        stored = away * agents.count * store.messages_per_agent
        stored *= sent.size_bytes + sent.size_spread_bytes / 2
        if store.ttl_ns:
            arriving = away * _bytes_per_s(scenario, "messages", sent)
            stored = min(stored, arriving * store.ttl_ns / SECOND_NS)
        needed += stored / scenario.validators.count
    return BASE_MEMORY_BYTES + round(needed)


def fleet(scenario: Scenario) -> list[MachineGroup]:
    """Return the machines of all validators and candidates, grouped by region and type."""
    validators = scenario.validators
    memory = memory_bytes(scenario)
    types = machine_types(validators.machine_types)
    each = zip(validators.regions(), hardware_of(scenario.network, validators), strict=True)
    groups = []
    for (region, simulated), count in Counter(each).items():
        provider = region.partition(":")[0]
        machine = simulated.machine
        is_assumed = machine is None or not runs_in(machine, provider)
        if is_assumed:
            machine = _default_type(types, provider, simulated, memory)
        groups.append(MachineGroup(region, machine, is_assumed, simulated, count))
    return groups


def edge_fleet(scenario: Scenario) -> list[MachineGroup]:
    """Return the edge gateways of each region, on an assumed type."""
    if (agents := scenario.agents) is None or agents.edge_gateways is None:
        return []
    types = machine_types(scenario.validators.machine_types)
    groups = []
    hardware = hardware_of(scenario.network, scenario.validators)
    placed = scenario.validators.regions()
    for region, count in Counter(placed).items():
        if each := agents.edges_in(region):
            links = (
                h.bandwidth_bits_per_s
                for h, at in zip(hardware, placed, strict=True)
                if at == region
            )
            needed = edge_hardware(max(links), agents.ingress.servers + agents.egress.servers, each)
            machine = edge_machine(types, region, needed)
            groups.append(MachineGroup(region, machine, True, needed, count * each))
    return groups


def edge_hardware(bits_per_s: int, servers: int, edges: int) -> Hardware:
    """Return what each edge gateway needs: its share of a validator's bandwidth and servers."""
    return Hardware(math.ceil(bits_per_s / edges), 0, math.ceil(servers / edges))


def edge_machine(types: Mapping[str, Machine], region: str, needed: Hardware) -> Machine | None:
    """Return the type that is assumed for an edge gateway."""
    return _default_type(types, region.partition(":")[0], needed, BASE_MEMORY_BYTES)


def move_group(scenario: Scenario, group: MachineGroup, region: str) -> MachineGroup:
    """Return the machines that the same validators would have in another region."""
    provider = region.partition(":")[0]
    if group.machine is not None and runs_in(group.machine, provider):
        return replace(group, region=region)
    types = machine_types(scenario.validators.machine_types)
    machine = _default_type(types, provider, group.simulated, memory_bytes(scenario))
    return replace(group, region=region, machine=machine, is_assumed=True)


def runs_in(machine: Machine, provider: str) -> bool:
    """Return whether a provider has a type. One without a provider runs outside AWS and Azure."""
    return machine.provider == provider if machine.provider else provider not in ("aws", "az")


def _default_type(
    types: Mapping[str, Machine], provider: str, simulated: Hardware, memory: int
) -> Machine | None:
    """Return a provider's smallest type that suffices, or else its fastest.

    General-purpose types come first, because all regions have them.
    """
    there = [machine for machine in types.values() if runs_in(machine, provider)]
    enough = [machine for machine in there if not any(lacks(machine, simulated, memory))]
    if not enough:
        return max(there, key=lambda m: (m.bandwidth_bits_per_s or 0, m.cores), default=None)
    return min(enough, key=lambda m: (not _is_usual(m), m.is_arm, m.cores, m.memory_bytes or 0))


def _is_usual(machine: Machine) -> bool:
    return machine.name.startswith(_USUAL_FAMILIES) and not machine.name.endswith(("ls_v5", "v6"))


def lacks(machine: Machine, simulated: Hardware, memory: int) -> Iterator[str]:
    """Yield each way in which a machine is smaller than what a validator has or needs."""
    workers = simulated.consensus_workers + simulated.agent_workers
    if machine.cores < workers:
        yield (
            f"has {plural(machine.cores, 'physical core')}, but the scenario simulates {workers} "
            "workers with one core each"
        )
    rate = machine.bandwidth_bits_per_s or machine.burst_bits_per_s
    if rate is not None and rate < simulated.bandwidth_bits_per_s:
        yield (
            f"sustains {rate / 1000000000.0:g} Gbit/s, but the scenario simulates "
            f"{simulated.bandwidth_bits_per_s / 1000000000.0:g} Gbit/s"
        )
    if machine.memory_bytes is not None and machine.memory_bytes < memory:
        yield (
            f"has {machine.memory_bytes / GIB:,.3g} GiB of memory, but a validator needs about "
            f"{math.ceil(10 * memory / GIB) / 10:,} GiB"
        )


def shortfalls(scenario: Scenario, *, of_workers: bool = True) -> list[str]:
    """Return a sentence for each way in which a machine or a disk is too small, or not sold.

    Without `of_workers`, a machine may have fewer cores than workers, which then share them.
    """
    groups = fleet(scenario)
    memory = memory_bytes(scenario)
    ignored: dict[str, Any] = {} if of_workers else {"consensus_workers": 0, "agent_workers": 0}
    found = [
        f"{group.machine.name} {lack}"
        for group in groups
        if group.machine is not None
        for lack in lacks(group.machine, replace(group.simulated, **ignored), memory)
    ]
    sites = scenario.clouds.recovery.sites if scenario.clouds else {}
    standbys = [
        move_group(scenario, each, sites[each.region]) for each in groups if each.region in sites
    ]
    found += [
        f"the machine type {group.machine.type} is not available in {group.region}"
        for group in groups + standbys
        if group.machine is not None and not is_offered(group.region, group.machine.type)
    ]
    return list(dict.fromkeys(found + volume_shortages(scenario)))


def exhausted(scenario: Scenario) -> list[str]:
    """Return a sentence for each machine type that runs out of memory, volumes or disk space."""
    memory = memory_bytes(scenario)
    named = dict.fromkeys(each.machine for each in fleet(scenario) if not each.is_assumed)
    found = [
        f"a validator needs {memory / each.memory_bytes * 100:.0f} % of the memory of {each.name}"
        for each in named
        if each and each.memory_bytes and memory > _MEMORY_PRECISION * each.memory_bytes
    ]
    return [*found, *volume_shortages(_as_stated(scenario)), *full_disk(scenario)]


def volume_shortages(scenario: Scenario) -> list[str]:
    """Return a sentence for each machine type that cannot attach its volumes."""
    found = []
    bought = volumes(scenario)
    for group in fleet(scenario):
        if (machine := group.machine) and not local_disk_bytes(scenario, machine):
            own = bought[group.region.partition(":")[0]]
            found.append(volume_shortage(own, most_volumes(machine), machine.name))
    return list(dict.fromkeys(filter(None, found)))


def machine_warnings(scenario: Scenario) -> list[str]:
    """Return the warnings about the machines and disks that a scenario states."""
    validators = scenario.validators
    named = [each.machine for each in hardware_of(scenario.network, validators) if each.machine]
    found = []
    asked = validators.workers.consensus + validators.workers.agents
    # The default workers only give the ratio in which a machine's cores are divided.
    is_stated = validators.workers != Workers()
    for machine in dict.fromkeys(named):
        if is_stated and machine.cores < asked:
            found.append(
                f"{machine.name} has {plural(machine.cores, 'physical core')}, fewer than the "
                f"{asked} `validators.workers`; its cores are divided among them"
            )
        if machine.is_arm and scenario.crypto.costs == Crypto().costs:
            found.append(
                f"{machine.name} has Arm cores, but signature costs were measured on x86; supply "
                "Arm costs in `crypto.costs`"
            )
        if machine.bandwidth_bits_per_s is None:
            burst = machine.burst_bits_per_s
            found.append(
                f"{machine.name} sustains an unknown part of its {burst / 1e9:g} Gbit/s, so "
                "`network.bandwidth` applies up to that rate"
                if burst
                else f"no bandwidth is listed for {machine.name}, so `network.bandwidth` applies"
            )
    if named:
        roster = validators.roster
        has_own_cores = any(row.cores for row in roster.entries) if roster else False
        found += shortfalls(scenario, of_workers=is_stated or has_own_cores)
        found += crowding_notes(scenario)
    found = [f"validators.machine: {text}" for text in found]
    return found + [f"validators.disk: {text}" for text in full_disk(scenario)]


def full_disk(scenario: Scenario) -> Iterator[str]:
    """Yield a warning if the disks that a scenario states cannot hold its history."""
    validators = scenario.validators
    if validators.disk or any(each.machine for each in hardware_of(scenario.network, validators)):
        scenario = _as_stated(scenario)
        size = disk_bytes(scenario, fleet(scenario))
        kept = _expected_bytes(scenario)
        if kept > size:
            has = f"its disk has only {size / GIB:,.0f} GiB"
            yield f"a validator stores about {kept / GIB:,.0f} GiB, but {has}"


def assumptions(groups: Iterable[MachineGroup]) -> list[str]:
    """Return a note for each way in which the types of some machines were assumed."""
    assumed = (each for each in groups if each.is_assumed and each.machine)
    return list(dict.fromkeys(FITTED if each.is_fitted else ASSUMED for each in assumed))


def fleet_lines(groups: Iterable[MachineGroup]) -> list[str]:
    """Return one line for each machine type: its number, its size, and whether it is assumed."""
    counts = Counter[tuple[Machine | None, bool]]()
    for group in groups:
        counts[group.machine, group.is_assumed] += group.count
    return [
        f"{count} x {machine.name} ({machine.description}){', assumed' if is_assumed else ''}"
        if machine
        else f"{count} x unknown machine type"
        for (machine, is_assumed), count in counts.items()
    ]
